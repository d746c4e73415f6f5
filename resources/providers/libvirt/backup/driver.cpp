#include "resources/providers/libvirt/backup/driver.hpp"

#include <sys/stat.h>

#include <filesystem>

#include "resources/common/json.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/libvirt/backup/bitmaps.hpp"
#include "resources/providers/libvirt/backup/departure.hpp"
#include "resources/providers/libvirt/backup/sandbox.hpp"
#include "resources/storage/local/retention_area.hpp"

namespace cierzo::libvirt {
namespace {

std::string parent_of(const std::string& path) { return std::filesystem::path(path).parent_path(); }

// The copy appears complete or not at all, and never replaces a file.
void install_file(const std::string& from, const std::string& to, std::uint32_t mode,
                  const TaskControl& control) {
  require_free_space(parent_of(to), allocated_size(from));
  const std::string draft = to + ".restoring-" + random_hex(8);
  const Outcome outcome = guarded([&] {
    run_to_end({"cp", "--sparse=always", from, draft}, control, parent_of(to));
    sync_with_mode(draft, mode);
    if (::link(draft.c_str(), to.c_str()) != 0 && errno != EEXIST) refuse_errno(to);
  });
  remove_file(draft);
  if (!outcome.ok()) throw Refused{outcome};
  sync_directory(parent_of(to));
}

}  // namespace

LibvirtBackup::LibvirtBackup(const LibvirtConfig& config, Hypervisor& hypervisor,
                             const StorageDrivers& storage, const StorageClasses& classes,
                             GuestChannel& guests)
    : config_(config),
      hypervisor_(hypervisor),
      storage_(storage),
      capturer_(config, hypervisor, storage, guests),
      classes_(classes) {}

ClassDirectories LibvirtBackup::clear_work_directories() {
  const std::lock_guard lock(clearing_);
  ClassDirectories available = classes_.available();
  for (const auto& [name, directory] : available) {
    std::error_code ignored;
    if (cleared_.insert(name).second) std::filesystem::remove_all(directory + "/backup", ignored);
  }
  return available;
}

void LibvirtBackup::recover() {
  capturer_.recover();
  (void)guarded([&] { clear_work_directories(); });
}

std::string LibvirtBackup::make_work_directory(const std::string& name,
                                               const std::optional<std::string>& storage_class) {
  const ClassDirectories available = clear_work_directories();
  if (!is_file_name(name)) refuse("'" + name + "' is not a valid name");
  if (available.empty()) refuse("this host has no storage class that is mounted");
  const auto best = std::ranges::max_element(available, {}, [&](const auto& entry) {
    return std::pair(entry.first == storage_class, space_in(entry.second).free);
  });
  make_qemu_directory(best->second + "/backup");
  const std::string path = best->second + "/backup/" + name;
  if (::mkdir(path.c_str(), 0700) != 0) {
    if (errno == EEXIST) refuse("an earlier task still uses " + path + "; try again");
    refuse_errno(path);
  }
  make_qemu_directory(path);
  return path;
}

std::map<std::string, std::string> LibvirtBackup::identify_disks(const InstanceName& name,
                                                                 const std::string& disk_id) {
  const auto domain = hypervisor_.find(name);
  if (!domain || !domain->metadata) refuse(name.value + " is not on this host");
  TrackedDisks disks(*domain, storage_.of(domain->metadata->disk));
  disks.source.disk_id = disk_id;  // The disk gets it only when the VM resumes.
  std::map<std::string, std::string> identities;
  for (const auto& [volume, target] : disks.targets)
    identities[volume] = disk_identity(volume, target.source, disks.source);
  return identities;
}

std::string LibvirtBackup::image_path(const std::string& name) const {
  if (!name.starts_with('/') && !is_file_name(name)) refuse("'" + name + "' is not an image name");
  return name.starts_with('/') ? name : config_.images_directory + "/" + name;
}

void LibvirtBackup::install_image(const std::string& name, const Image& files, std::uint32_t mode,
                                  TaskControl& control) {
  const std::lock_guard lock(installing_);
  const std::string path = image_path(name), sidecar = path + ".yaml";
  if (path_exists(path)) return;
  if (!path_exists(parent_of(path)))
    refuse("the directory of " + path + " does not exist; create or mount it");
  // The disk comes last, because it makes the image appear.
  if (files.kernel && !path_exists(sidecar)) {
    std::string text = "cmdline: " + json_string(files.kernel->cmdline) + "\n";
    const std::string suffix = "-" + random_hex(8);
    for (const auto& [key, file] :
         {std::pair<std::string, std::string>{"kernel", files.kernel->kernel},
          {"initrd", files.kernel->initrd}}) {
      if (file.empty()) continue;
      const std::filesystem::path copy = path + "." + key + suffix;
      install_file(file, copy, mode, control);
      text += key + ": " + json_string(copy.filename().string()) + "\n";
    }
    write_whole_file(sidecar, text);
    sync_with_mode(sidecar, mode);
  }
  if (!files.path.empty()) install_file(files.path, path, mode, control);
}

std::unique_ptr<Sandbox> LibvirtBackup::make_sandbox(const std::string& directory,
                                                     TaskControl& control) {
  return libvirt::make_sandbox(config_, hypervisor_, directory, control);
}

}  // namespace cierzo::libvirt
