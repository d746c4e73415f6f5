#include "resources/storage/local/standby/disks.hpp"

#include "resources/os/files.hpp"
#include "resources/storage/disk_lineage.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"

namespace cierzo {

std::string StandbyDisks::directory(const InstanceName& name) const {
  return disks_.disks_directory_ + "/standbys/" + name.value;
}

std::string StandbyDisks::disk_path(const InstanceName& name) const {
  return directory(name) + "/disk.qcow2";
}

DiskOwner StandbyDisks::owner_of(const InstanceName& name) const {
  return read_owner(directory(name) + "/owner");
}

std::map<InstanceName, Incarnation> StandbyDisks::list() const {
  std::map<InstanceName, Incarnation> found;
  for (const std::filesystem::path& path : list_directory(directory({}))) {
    const InstanceName name{path.filename()};
    found[name] = owner_of(name).last;
  }
  return found;
}

void StandbyDisks::create(
    const StartStandby& start, const Image& image, const std::string& replica_id,
    const std::function<void(const RootDisk&, const std::string&)>& open) const {
  const InstanceName& name = start.instance.name;
  RootDisk disk{disks_.overlay_path(name), "qcow2", disks_.nvram_path(name)};
  disks_.check_mounted();
  if (path_exists(disk.path) || path_exists(disks_.owner_path(name)) || disks_.is_expected(name))
    refuse(FailureKind::already_exists, "this host still has a disk of " + name.value);
  disk.backing = image.chain();
  for (const auto& [volume, declared] : start.instance.volumes)
    disk.volumes.push_back({volume, disks_.volumes_path(name) + "/" + volume + ".qcow2", "qcow2"});

  DiskOwner owner;
  owner.id = continue_lineage(replica_id, new_disk_id());
  owner.samples[image.path] = sample_of(image.path);
  owner.last = start.incarnation;
  make_private_directory(directory({}));
  make_private_directory(directory(name));
  write_owner(directory(name) + "/owner", name, owner);
  sync_directory(directory({}));
  create_qcow2(disk.path, &image, {}, "the disk of the standby");
  grow_disk(disk.path, start.instance.disk_bytes);
  if (storage_traits(start.instance.disk).replicated) add_bitmap(disk.path, standby_bitmap);
  open(disk, name.value + "-" + owner.id);
  rename_file(disk.path, disk_path(name));
}

void StandbyDisks::remove(const InstanceName& name) const {
  if (!path_exists(directory(name))) return;
  // A root disk that is the instance's own has an owner file.
  if (!path_exists(disks_.owner_path(name))) {
    if (!path_exists(disk_path(name))) remove_file(disks_.overlay_path(name));
    disks_.remove_vm_files(name);
  }
  remove_tree(directory(name));
}

void StandbyDisks::undo_takeover(const InstanceName& name, const std::string& disk_id) const {
  if (disks_.disk_id(name) == disk_id) return;
  const std::vector<RetainedDisk> retained = disks_.retention().list();
  for (auto disk = retained.rbegin(); disk != retained.rend(); ++disk) {
    if (disk->instance != name || !disk->partial || !disk->only_volumes.empty()) continue;
    if (name.value + "-" + disks_.retention().owner(name, disk->id).id == disk_id)
      return disks_.restore(name, {disk->id, {}});
  }
}

}  // namespace cierzo
