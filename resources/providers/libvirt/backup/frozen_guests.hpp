// Knows the guests that a capture is freezing or thawing, and records those that it could not thaw.
// (rule B2: harmless capture)
//
// A record is a file, so it outlasts the agent. It belongs to one boot of one QEMU process.
// Thread-safe.
#pragma once
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/providers/libvirt/process_watch.hpp"

namespace cierzo::libvirt {

class FrozenGuests {
 public:
  explicit FrozenGuests(std::string directory) : directory_(std::move(directory)) {}

  // Call it before a freeze. It forgets the record and the reboots of the guest. Throws Refused.
  void note_freeze(const InstanceName& name);
  // Makes is_freezing() true until note_thaw() or a reboot, but for at most `limit` from now.
  void allow_freeze_for(const InstanceName& name, Duration limit);
  void note_thaw(const InstanceName& name);
  // As GuestChannel::is_freezing(). A request to such a guest's agent would wait for up to 30 s,
  // and keep a thread of this process and one of libvirtd from the other guests.
  [[nodiscard]] bool is_freezing(const InstanceName& name) const;
  // Refuses with `frozen` while is_freezing().
  void require_no_freeze(const InstanceName& name) const;
  // Ends the record, and the freeze that is in progress. It does not block.
  void note_reboot(const InstanceName& name);
  [[nodiscard]] bool has_rebooted_since_freeze(const InstanceName& name) const;

  // add() and remove() throw Refused. `disk_writes` is GuestActivity::disk_writes.
  void add(const ProcessName& vm, std::uint64_t disk_writes) const;
  void remove(const InstanceName& name) const;
  // Returns the `disk_writes` of the record, or none unless this VM's guest is left frozen.
  [[nodiscard]] std::optional<std::uint64_t> find(const ProcessName& vm) const;
  // Returns the names of all records, including obsolete ones.
  [[nodiscard]] std::vector<InstanceName> list() const;

 private:
  const std::string directory_;
  mutable std::mutex mutex_;
  std::set<InstanceName> rebooted_;
  std::map<InstanceName, std::chrono::steady_clock::time_point> freezing_until_;
};

}  // namespace cierzo::libvirt
