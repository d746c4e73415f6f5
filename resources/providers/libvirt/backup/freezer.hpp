// Freezes and thaws the file systems of guests, which may take minutes each. The guest agent
// answers nothing else meanwhile. (pitfall L43: slow freezes) Thread-safe.
#pragma once
#include <chrono>
#include <functional>
#include <future>
#include <map>
#include <mutex>
#include <string>

#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

// The time for a freeze, and again for its thaw. A longer one would prolong the outage of a guest
// that deadlocks, which looks the same from outside.
inline constexpr std::chrono::minutes freeze_limit{10};

class Freezer {
 public:
  // Called several times a second during a wait. It may throw to end the wait.
  using Watch = std::function<void()>;

  explicit Freezer(Hypervisor& hypervisor) : hypervisor_(hypervisor) {}

  // Returns why the guest did not freeze, or an empty string. After a failure or an exception it
  // may freeze all the same. `watch` must enforce `freeze_limit`.
  [[nodiscard]] std::string freeze(const DomainFound& domain, const Watch& watch);
  // Returns an empty string if the guest confirms that it was frozen until now, and otherwise why
  // not. After a failure or an exception it may still be frozen.
  [[nodiscard]] std::string thaw(const DomainFound& domain, const Watch& watch);
  // Thaws a guest that is frozen, and waits only for seconds. Returns true if it is certainly
  // thawed.
  [[nodiscard]] bool try_thaw(const DomainFound& domain);

 private:
  using Request = std::function<FreezeReply(const DomainFound&)>;
  // Makes the request on a thread of its own, because a call to libvirt cannot be canceled.
  FreezeReply ask(const DomainFound& domain, Request request, const Watch& watch);

  Hypervisor& hypervisor_;
  std::mutex mutex_;
  std::map<std::string, std::shared_future<FreezeReply>> requests_;  // By the domain's UUID.
};

}  // namespace cierzo::libvirt
