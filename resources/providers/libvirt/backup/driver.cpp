#include "resources/providers/libvirt/backup/driver.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>

#include "resources/common/json.hpp"
#include "resources/os/child.hpp"
#include "resources/os/files.hpp"
#include "resources/providers/libvirt/backup/sandbox.hpp"
#include "resources/storage/local/shared_restore.hpp"

namespace cierzo::libvirt {
namespace {

std::string parent_of(const std::string& path) { return std::filesystem::path(path).parent_path(); }

// Gives a finished file its mode, and makes it durable.
void sync_with_mode(const std::string& path, std::uint32_t mode) {
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file || ::fchmod(file.get(), mode) != 0 || ::fsync(file.get()) != 0) refuse_errno(path);
  sync_directory(parent_of(path));
}

void convert_raw(const std::string& from, const std::string& format, const std::string& to,
                 const TaskControl& control) {
  require_free_space(parent_of(to), allocated_size(from));
  write_whole_file(to, "");  // It is private from the start.
  const Outcome outcome = guarded([&] {
    run_to_end({"qemu-img", "convert", "-f", "raw", "-O", format, from, to}, control,
               parent_of(to));
    sync_with_mode(to, 0600);
  });
  if (outcome.ok()) return;
  remove_file(to);
  throw Refused{outcome};
}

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
                             const Disks& disks, rbd::RbdStorage& ceph, GuestChannel& guests)
    : config_(config),
      hypervisor_(hypervisor),
      disks_(disks),
      ceph_(ceph),
      capturer_(config, hypervisor, disks, guests),
      work_(config.state_directory + "/disks/backup") {}

void LibvirtBackup::clear_work_directories() {
  std::call_once(cleared_, [this] {
    std::error_code ignored;
    std::filesystem::remove_all(work_, ignored);
  });
}

void LibvirtBackup::recover() {
  capturer_.recover();
  clear_work_directories();
}

std::string LibvirtBackup::make_work_directory(const std::string& name) {
  clear_work_directories();
  if (!is_file_name(name)) refuse("'" + name + "' is not a valid name");
  (void)disks_.overlays();  // It refuses while the file system of the disks is not mounted.
  make_qemu_directory(work_);
  const std::string path = work_ + "/" + name;
  if (::mkdir(path.c_str(), 0700) != 0) {
    if (errno == EEXIST) refuse("an earlier task still uses " + path + "; try again");
    refuse_errno(path);
  }
  make_qemu_directory(path);
  return path;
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

// The root disk becomes an overlay of the image again, as live migration and replication require.
// The rebase compares the content, so it is correct even if the image differs from the backup's.
void LibvirtBackup::convert_local(const Instance& instance, const FetchedDisks& disks,
                                  const std::string& to, DiskOwner& owner,
                                  TaskControl& control) const {
  const Image image = disks_.find(instance.image);
  owner.samples[image.path] = sample_of(image.path);
  owner.sized = instance.disk_bytes != 0;
  for (const auto& [volume, file] : disks.files) {
    if (volume.empty()) {
      const std::string root = to + "/disk.qcow2";
      require_free_space(to, allocated_size(file));
      run_to_end({"qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", file, root},
                 control);
      run_to_end({"qemu-img", "rebase", "-f", "qcow2", "-F", image.format, "-b", image.path, root},
                 control, to);
      sync_with_mode(root, 0600);
    } else {
      make_qemu_directory(to + "/volumes");
      convert_raw(file, "qcow2", to + "/volumes/" + volume + ".qcow2", control);
      owner.volumes.insert(volume);
    }
    remove_file(file);
  }
  owner.volumes_only = !disks.files.contains("");
  if (owner.volumes_only) write_whole_file(to + "/disk.qcow2", "");  // As in add_volumes().
  if (!disks.nvram.empty()) write_whole_file(to + "/nvram.fd", file_text(disks.nvram));
}

void LibvirtBackup::retain(const Instance& instance, const std::string& id,
                           const FetchedDisks& disks, const std::string& reason,
                           const std::string& directory, TaskControl& control) {
  const StorageTraits storage = storage_traits(instance.disk);
  if (storage.pooled) return ceph_.adopt(instance, id, disks.files, reason);
  if (std::ranges::count(disks_.retention().list(), id, &RetainedDisk::id) > 0) return;
  const std::string entry = directory + "/retained";
  if (::mkdir(entry.c_str(), 0700) != 0) refuse_errno(entry);
  DiskOwner owner;
  // With the same ID, cloud-init does not set the guest up again. It must do that to authorize the
  // SSH key of another host.
  const bool needs_new_key = !instance.ssh.user.empty() && instance.ssh.key.empty();
  owner.id = disks.disk_id.empty() || needs_new_key ? random_hex(16) : disks.disk_id;
  owner.image = instance.image;
  owner.stateful = true;
  owner.switched = true;  // `disk restore` takes it only by its ID.
  if (storage.managed) {
    convert_local(instance, disks, entry, owner, control);
  } else {
    // The disk may be a symbolic link, which must stay one.
    const std::string shared = std::filesystem::weakly_canonical(image_path(instance.image));
    // The disk keeps its format, because the record cannot change together with the file.
    std::string format =
        instance.disk_format.empty() ? recorded_format(shared) : instance.disk_format;
    if (format.empty())
      record_format(shared, format = disks.shared_format == "raw" ? "raw" : "qcow2");
    convert_raw(disks.files.at(""), format, restored_shared_path(shared, id), control);
    point_to_shared_disk(entry, shared);
  }
  write_owner(entry + "/owner", instance.name, owner);
  disks_.retention().adopt(instance.name, id, entry, reason);
}

std::unique_ptr<Sandbox> LibvirtBackup::make_sandbox(const std::string& directory,
                                                     TaskControl& control) {
  return libvirt::make_sandbox(config_, hypervisor_, directory, control);
}

}  // namespace cierzo::libvirt
