// Remembers the VMs whose own disk has failed beneath a quorum. Only QEMU's event QUORUM_REPORT_BAD
// shows that: a failed write pauses the VM whichever side has failed, and a failed read is served
// by the replica. Any thread may use it.
#pragma once
#include <mutex>
#include <set>
#include <string>
#include <string_view>

namespace cierzo::libvirt {

// The node names of the NBD clients begin with this.
inline constexpr const char* peer_node_prefix = "cz-peer-";

class OwnDiskErrors {
 public:
  // `details` is the event's JSON. A full file system is left out, because it can recover.
  void take_event(const std::string& domain, std::string_view details) {
    const auto has = [&](std::string_view text) { return details.find(text) != details.npos; };
    if (has(peer_node_prefix) || has("No space left")) return;
    const std::lock_guard lock(mutex_);
    domains_.insert(domain);
  }
  [[nodiscard]] bool has(const std::string& domain) const {
    const std::lock_guard lock(mutex_);
    return domains_.contains(domain);
  }
  void forget(const std::string& domain) {
    const std::lock_guard lock(mutex_);
    domains_.erase(domain);
  }

 private:
  mutable std::mutex mutex_;
  std::set<std::string> domains_;
};

}  // namespace cierzo::libvirt
