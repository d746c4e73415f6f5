// The environment of a simulated agent: an executor in virtual time, and a store that loses
// unsynced writes. Both end with the process, while the machine and its disk remain.
#pragma once
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/runtime/call_queue.hpp"
#include "agent/store/store.hpp"
#include "resources/common/executor.hpp"
#include "tests/simulation/cluster/timeline.hpp"
#include "tests/simulation/random.hpp"

namespace cierzo::simulation {

// A host's clock, which starts at each boot and runs at its own rate.
struct HostClock {
  Time booted{};
  std::int64_t ppm = 0;

  [[nodiscard]] Time read(Time now) const { return uptime_at_start + scaled(now - booted, ppm); }
  // Converts a length on this clock to true time, rounding up.
  [[nodiscard]] Duration true_length(Duration length) const {
    const double rate = 1.0 + static_cast<double>(ppm) / 1e6;
    return Duration{static_cast<std::int64_t>(static_cast<double>(length.count()) / rate) + 2};
  }

 private:
  static constexpr Duration uptime_at_start = std::chrono::seconds(20);
  static Duration scaled(Duration length, std::int64_t by) {
    return length + length / 1'000'000 * by + length % 1'000'000 * by / 1'000'000;
  }
};

struct Latency {
  Duration min, max;
};

// The state of a physical host, which persists across power cuts.
struct Machine {
  HostClock clock;
  Time hangs_until{};  // In true time. No hypervisor call begins before it.
  Latency sync{};      // The latency of a disk sync.
  // The longest time that a plan or an expansion takes. (rule 30: outdated plans)
  Duration computing_max{};
  bool stalls_planning = false;  // The next plan gets no CPU time. (rule 32: safe mode)
  bool disk_full = false;        // Nothing can be written.
  // The whole host is frozen (SIGSTOP or suspend): agent, guard, hypervisor and VMs. Hypervisor
  // calls in flight wait for the thaw. The clock keeps running.
  bool frozen = false;
  std::vector<std::function<void()>> waiting;
  Time frozen_since{};
  Duration frozen_in_all{};

  // Returns the time as the VMs see it, without the freezes.
  [[nodiscard]] Time vm_time(Time now) const {
    return (frozen ? frozen_since : now) - frozen_in_all;
  }
};

// One run of an agent. While it is `frozen` (SIGSTOP), its events are queued.
struct Process {
  bool alive = true, frozen = false;
  Time ended{};
  std::vector<std::function<void()>> waiting;
};

class HostExecutor : public Executor {
 public:
  // All references must outlive this object. No task runs after the process has died, except
  // hypervisor calls that had begun: they finish as long as the host has power.
  HostExecutor(Timeline& timeline, HostIndex host, Machine& machine, Latency call, Random& random,
               std::shared_ptr<Process> process)
      : timeline_(timeline),
        host_(host),
        machine_(machine),
        call_(call),
        random_(random),
        process_(std::move(process)),
        boot_(machine.clock.booted) {}

  [[nodiscard]] Time now() const override { return machine_.clock.read(timeline_.now()); }
  void post(std::function<void()> then) override { at(timeline_.now(), std::move(then)); }
  void after(Duration delay, std::function<void()> then) override;
  void offload(const Strand& strand, Duration deadline, std::function<void()> call,
               std::function<void(CallEnd)> done) override;
  void compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done) override;

  // Runs `then` in this process at a true time.
  void at(Time when, std::function<void()> then);

 private:
  struct Offloaded {
    Time gives_up;
    std::function<void()> call;  // Empty once it has a thread.
    std::function<void(CallEnd)> done;
  };
  void begin(const std::shared_ptr<Offloaded>& offloaded, CallQueue::CallId id);

  Timeline& timeline_;
  const HostIndex host_;
  Machine& machine_;
  const Latency call_;
  Random& random_;
  const std::shared_ptr<Process> process_;
  const Time boot_;
  std::map<Lane, Time> lane_free_from_;
  CallQueue calls_;
};

// A host's durable state.
struct Disk {
  bool used = false;
  StoredState state;
};

class SimulatedStore : public Store {
 public:
  // `on_write` sees each batch before it is written. `failed` ends the agent when the disk is full.
  struct Hooks {
    std::function<void(const Batch&)> on_write;
    std::function<void()> failed;
  };
  SimulatedStore(Disk& disk, const std::string& boot, HostExecutor& executor, Timeline& timeline,
                 const Machine& machine, Random& random, Hooks hooks);

  [[nodiscard]] const StoredState& loaded() const override { return loaded_; }
  void commit(Batch batch, std::function<void()> done) override;

  // Simulates a killed process: a random prefix of the unsynced batches reaches the disk.
  void cut_short();

 private:
  static void apply(const Batch& batch, StoredState& state);

  Disk& disk_;
  StoredState loaded_;
  HostExecutor& executor_;
  Timeline& timeline_;
  const Machine& machine_;
  Random& random_;
  const Hooks hooks_;
  std::deque<Batch> unsynced_;
  Time synced_until_{};
};

}  // namespace cierzo::simulation
