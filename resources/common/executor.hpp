// The interface through which the worker runs timers and blocking calls. The agent implements it
// with an io_context and thread pools. Tests use virtual time.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "resources/common/ids.hpp"
#include "resources/common/outcome.hpp"
#include "resources/common/work_scope.hpp"

namespace cierzo {

// The thread pools for blocking calls. A call that hangs takes a thread only from its own pool, so
// choose by what the call may wait for. agent/runtime/call_queue.cpp has the sizes.
enum class Pool {
  // The pools for recovery. A call in one of them may have to unblock a call in another, so they
  // share no threads.
  disconnect,
  kill,
  resume,  // Ends the guard's pause, without waiting for the VM's process.
  cpus,    // Pauses or continues a VM's CPUs.
  detach,
  promote,
  fence,
  // The other calls of a host's drivers.
  poll,
  start,
  vm,    // Calls that wait for a VM's process.
  disk,  // Calls about a VM, its disks or its replicas that do not involve its process.
  replication,
  bitmap,
  migration,
  guest,
  silent_guest,
  console,
  snapshot,
  storage,  // Probes of mounts and external disks.
  space,
  image,
  network,
  usage,
  // The rest.
  hook,
  notify,
  login,
  cloud,
  upgrade,
  doctor,
  parser,  // Calls that wait for a process that parses untrusted input.
  planning,
};

// Where a blocking call runs.
struct Strand {
  Strand(Pool its_pool, std::string its_name, std::string its_owner = {})
      : pool(its_pool), name(std::move(its_name)), owner(std::move(its_owner)) {}

  Pool pool;
  // Calls with the same name run one at a time and in order, even in different pools.
  std::string name;
  // The resource or the cloud for which a driver is called, if any. One owner never gets all
  // threads of a pool.
  std::string owner;
  bool is_action = false;  // See action_strand().
};

// Returns the strand for a call that an action of the resource causes. It runs in the resource's
// WorkScope. Periodic calls get none, because a quarantine of the resource would not end them.
[[nodiscard]] inline Strand action_strand(Pool pool, std::string name,
                                          const ResourceName& resource) {
  Strand strand(pool, std::move(name), resource.value);
  strand.is_action = !resource.value.empty();
  return strand;
}

// The names of strands that several files use.
inline constexpr const char* poll_strand = "host poll";
[[nodiscard]] inline std::string guest_strand(const InstanceName& name) {
  return "guest " + name.value;
}
[[nodiscard]] inline std::string unresponsive_guest_strand(const InstanceName& name) {
  return "silent " + name.value;
}

// Unless a call has `returned`, its effect is unknown.
enum class CallEnd { returned, threw, overdue };

// The queues of Executor::compute(), each with a thread of its own. A reader's work thus delays no
// change, and no request delays a failover.
enum class Lane { convergence, jobs, status, preview, change };
using ComputeDone = std::function<void(const std::optional<InternalError>&)>;

class Executor {
 public:
  Executor() = default;
  Executor(const Executor&) = delete;
  Executor& operator=(const Executor&) = delete;
  virtual ~Executor() = default;

  // Reads the monotonic clock; see Time.
  [[nodiscard]] virtual Time now() const = 0;

  // Runs `then` on the main loop, after everything that was posted earlier. Thread-safe.
  virtual void post(std::function<void()> then) = 0;

  // Runs `then` on the main loop after at least `delay`.
  virtual void after(Duration delay, std::function<void()> then) = 0;

  // Runs `call` in a thread pool after the earlier calls of its strand. Then calls `done` once on
  // the main loop, at the latest after `deadline`. A call that has not started by then is dropped.
  // The deadline begins again whenever a StallTimer of the call sees progress.
  // An overdue call keeps running and blocks its strand. An exception is logged. Main loop only.
  virtual void offload(const Strand& strand, Duration deadline, std::function<void()> call,
                       std::function<void(CallEnd)> done) = 0;

  // Runs pure `work` on another thread, after the earlier work of its lane. It may use only what it
  // owns, and must take no lock and write no log. Then calls `done` once on the main loop, with the
  // error if the work has thrown, crashed or run for longer than `limit`; its results must not be
  // used then. Work that has waited for `limit` never begins. The default catches only exceptions.
  virtual void compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done);
};

// Offloads a call that has a result. `done` receives none if it threw or is overdue.
template <class Result, class Call>
void offload(Executor& executor, const Strand& strand, Duration deadline, Call call,
             std::function<void(std::optional<Result>)> done) {
  // Shared, because an overdue call still writes its result after `done` has run.
  auto slot = std::make_shared<std::optional<Result>>();
  executor.offload(
      strand, deadline, [slot, call = std::move(call)]() mutable { *slot = call(); },
      [slot, done = std::move(done)](CallEnd end) {
        done(end == CallEnd::returned ? std::move(*slot) : std::optional<Result>());
      });
}

// Offloads a driver's call. If the deadline passes, `done` receives a `timeout` with that text. An
// exception is a `timeout` too, because the outcome is just as unknown, but has a text of its own.
void offload_call(Executor& executor, const Strand& strand, Duration deadline,
                  const std::string& timeout_text, std::function<Outcome()> call,
                  std::function<void(Outcome)> done);

}  // namespace cierzo
