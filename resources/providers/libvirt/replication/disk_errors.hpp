// Remembers which children of a VM's quorums have failed. Only QEMU's event QUORUM_REPORT_BAD shows
// that: a failed write pauses the VM whichever side has failed, and a failed read is served by a
// replica. Any thread may use it.
#pragma once
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>

namespace cierzo::libvirt {

// The node names of the NBD clients begin with this.
inline constexpr const char* peer_node_prefix = "cz-peer-";

// Returns the start of the names of a link's nodes. Hexadecimal digits keep them short enough.
[[nodiscard]] inline std::string link_node_prefix(const char* kind, std::uint64_t generation) {
  std::ostringstream name;
  name << kind << std::hex << generation << '-';
  return name.str();
}

class OwnDiskErrors {
 public:
  using Clock = std::chrono::steady_clock;

  // A file system can have space again before the agent looks, for example because the program
  // that filled it has failed too. It counts as full long enough for the leader to fail over, but
  // not forever, so that a VM that cannot fail over is resumed.
  static constexpr auto full_hold_time = std::chrono::seconds(15);

  // `details` is the event's JSON.
  void take_event(const std::string& domain, std::string_view details, Clock::time_point now) {
    const auto has = [&](std::string_view text) { return details.contains(text); };
    const std::lock_guard lock(mutex_);
    if (has(peer_node_prefix)) {
      failed_peer_[domain] = details;
      return;
    }
    Clock::time_point& until = failing_until_[domain];
    until = std::max(until, has(no_space_text) ? now + full_hold_time : Clock::time_point::max());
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
  // True when the last request that has failed on a replica was one of this link.
  [[nodiscard]] bool blames(const std::string& domain, std::uint64_t generation) const {
    const std::lock_guard lock(mutex_);
    const auto found = failed_peer_.find(domain);
    return found != failed_peer_.end() &&
           found->second.contains(link_node_prefix(peer_node_prefix, generation));
  }
  void forget(const std::string& domain) {
    const std::lock_guard lock(mutex_);
    failing_until_.erase(domain);
    failed_peer_.erase(domain);
  }

  struct DomainsWithErrors {
    std::set<std::string> any;
    std::set<std::string> io;  // A request of the guest has failed, and not for lack of space.
  };

  // Notes a disk error of any kind, also outside a quorum. `event` is the name of QEMU's event, and
  // `details` its JSON.
  void note_error(const std::string& domain, std::string_view event, std::string_view details) {
    const std::lock_guard lock(mutex_);
    with_errors_.any.insert(domain);
    if (event == "BLOCK_IO_ERROR" && !details.contains(no_space_text))
      with_errors_.io.insert(domain);
  }
  // Returns the domains that note_error() has named since the last call.
  [[nodiscard]] DomainsWithErrors take_domains_with_errors() {
    const std::lock_guard lock(mutex_);
    return std::exchange(with_errors_, {});
  }

 private:
  static constexpr std::string_view no_space_text = "No space left";

  mutable std::mutex mutex_;
  std::map<std::string, Clock::time_point> failing_until_;
  std::map<std::string, std::string> failed_peer_;  // The last such event.
  DomainsWithErrors with_errors_;
};

}  // namespace cierzo::libvirt
