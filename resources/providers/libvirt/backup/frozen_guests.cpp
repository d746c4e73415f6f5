#include "resources/providers/libvirt/backup/frozen_guests.hpp"

#include <filesystem>
#include <sstream>

#include "resources/os/files.hpp"

namespace cierzo::libvirt {

void FrozenGuests::note_freeze(const InstanceName& name) {
  remove(name);
  const std::lock_guard lock(mutex_);
  rebooted_.erase(name);
}

void FrozenGuests::allow_freeze_for(const InstanceName& name, Duration limit) {
  const std::lock_guard lock(mutex_);
  freezing_until_[name] = std::chrono::steady_clock::now() + limit;
}

void FrozenGuests::note_thaw(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  freezing_until_.erase(name);
}

bool FrozenGuests::is_freezing(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  const auto until = freezing_until_.find(name);
  return until != freezing_until_.end() && std::chrono::steady_clock::now() < until->second &&
         !rebooted_.contains(name);
}

void FrozenGuests::require_no_freeze(const InstanceName& name) const {
  if (!is_freezing(name)) return;
  refuse(FailureKind::frozen, "a backup or a snapshot is freezing or thawing the file systems of " +
                                  name.value + "; try again when it has ended");
}

void FrozenGuests::note_reboot(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  rebooted_.insert(name);
}

bool FrozenGuests::has_rebooted_since_freeze(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  return rebooted_.contains(name);
}

void FrozenGuests::add(const ProcessName& vm, std::uint64_t disk_writes) const {
  make_qemu_directory(directory_);
  write_whole_file(directory_ + "/" + vm.domain,
                   vm.uuid + " " + std::to_string(vm.id) + " " + std::to_string(disk_writes));
}

void FrozenGuests::remove(const InstanceName& name) const {
  remove_file(directory_ + "/" + name.value);
}

std::optional<std::uint64_t> FrozenGuests::find(const ProcessName& vm) const {
  std::istringstream in(file_text(directory_ + "/" + vm.domain));
  ProcessName recorded{vm.domain, {}};
  std::uint64_t disk_writes = 0;
  in >> recorded.uuid >> recorded.id >> disk_writes;
  if (!in || recorded != vm || has_rebooted_since_freeze({vm.domain})) return std::nullopt;
  return disk_writes;
}

std::vector<InstanceName> FrozenGuests::list() const {
  std::vector<InstanceName> names;
  for (const std::filesystem::path& file : try_list_directory(directory_)) {
    if (!file.has_extension()) names.push_back({file.filename().string()});
  }
  return names;
}

}  // namespace cierzo::libvirt
