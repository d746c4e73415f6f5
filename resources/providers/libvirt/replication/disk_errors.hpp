// Remembers the VMs whose own disk has failed beneath a quorum. Only QEMU's event QUORUM_REPORT_BAD
// shows that: a failed write pauses the VM whichever side has failed, and a failed read is served
// by the replica. Any thread may use it.
#pragma once
#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace cierzo::libvirt {

// The node names of the NBD clients begin with this.
inline constexpr const char* peer_node_prefix = "cz-peer-";

class OwnDiskErrors {
 public:
  using Clock = std::chrono::steady_clock;

  // A file system can have space again before the agent looks, for example because the program
  // that filled it has failed too. It counts as full long enough for the leader to fail over, but
  // not forever, so that a VM that cannot fail over is resumed.
  static constexpr auto full_hold_time = std::chrono::seconds(15);

  // `details` is the event's JSON.
  void take_event(const std::string& domain, std::string_view details, Clock::time_point now) {
    const auto has = [&](std::string_view text) { return details.find(text) != details.npos; };
    if (has(peer_node_prefix)) return;
    const std::lock_guard lock(mutex_);
    Clock::time_point& until = failing_until_[domain];
    until = std::max(until, has("No space left") ? now + full_hold_time : Clock::time_point::max());
  }
  // Returns a message for the administrator; empty when the disk does not count as failing.
  [[nodiscard]] std::string problem(const std::string& domain, Clock::time_point now) const {
    const std::lock_guard lock(mutex_);
    const auto found = failing_until_.find(domain);
    if (found == failing_until_.end() || now >= found->second) return {};
    return found->second == Clock::time_point::max()
               ? "the disk had an I/O error; check the storage of its host"
               : "the disk's file system was full; check the free space on its host";
  }
  void forget(const std::string& domain) {
    const std::lock_guard lock(mutex_);
    failing_until_.erase(domain);
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, Clock::time_point> failing_until_;
};

}  // namespace cierzo::libvirt
