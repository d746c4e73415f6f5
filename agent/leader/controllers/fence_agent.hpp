// Runs fence agents, the programs that power a host off and so prove that nothing runs there
// (rule 14: lost and stopped hosts). They have the interface of the package fence-agents:
// `key=value` lines on standard input and no arguments, so that no secret appears in the process
// list.
#pragma once
#include <functional>
#include <map>
#include <set>
#include <string>

#include "agent/config/fence_device.hpp"
#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

using FenceSecrets = std::map<std::string, std::string>;  // By the fence agent's option.

// Returns the fence agent's input: the action, the options and the secrets.
[[nodiscard]] std::string fence_input(const FenceDevice& device, const std::string& action,
                                      const FenceSecrets& secrets);

struct FenceResult {
  bool off = false;   // The fence agent succeeded, and a status query confirmed it.
  std::string error;  // Otherwise the reason, without secrets.
};

// Powers the host off, then asks the device whether it is off. Blocks for at most fence_deadline.
[[nodiscard]] FenceResult run_fence(const FenceDevice& device);
inline constexpr Duration fence_deadline = std::chrono::seconds(90);

// run_fence() or a fake. It is called on a thread of the executor.
using FenceRun = std::function<FenceResult(const FenceDevice&)>;

// The interface through which a Fencer learns about hosts and reports its results. Main loop only.
class FenceTargets {
 public:
  virtual ~FenceTargets() = default;

  // Returns null if the host has no fence device.
  [[nodiscard]] virtual const FenceDevice* device_of(HostId host) const = 0;
  // Returns whether the host may be powered off now. It is called immediately before each attempt.
  [[nodiscard]] virtual bool may_fence(HostId host) const = 0;
  virtual void fencing_began(HostId host) = 0;
  virtual void fencing_succeeded(HostId host) = 0;
  // `message` is Fencer::progress().
  virtual void fencing_failed(HostId host, const std::string& message) = 0;
};

// After this many failed attempts for one host, an administrator must act.
inline constexpr int fence_tries_max = 6;
inline constexpr std::size_t concurrent_fences_max = 2;  // The number of fence agents at a time.
// Returns how long to wait after `tries` failed attempts.
[[nodiscard]] Duration fence_retry_delay(int tries);

// Decides when to run which fence agent, with retries and backoff. Main loop only.
class Fencer {
 public:
  // Nothing is fenced if `run` is empty.
  Fencer(Executor& executor, FenceTargets& targets, FenceRun run);

  // Sets the hosts to fence, as of the last plan. The attempts for any other host are forgotten.
  void set_hosts_to_fence(const std::set<HostId>& hosts);
  // Returns a text such as "fence_ipmilan is powering the host off", or an empty one.
  [[nodiscard]] std::string progress(HostId host) const;

 private:
  // The attempts to fence one host.
  struct Attempts {
    int failed = 0;
    bool running = false;
    Time next{};  // The earliest time for the next attempt.
    std::string error;
  };
  void begin_due_attempts();
  void begin_attempt(HostId host, const FenceDevice& device);
  void finish_attempt(HostId host, const FenceResult& how);

  Executor& executor_;
  FenceTargets& targets_;
  const FenceRun run_;
  std::map<HostId, Attempts> attempts_;
  std::set<HostId> running_;  // The hosts whose fence agent runs, even if they no longer need it.
  Lifetime lifetime_;
};

}  // namespace cierzo
