#include "resources/storage/local/standby/disks.hpp"

#include "resources/os/files.hpp"
#include "resources/storage/disk_lineage.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"

namespace cierzo {

std::string StandbyDisks::directory(const InstanceName& name) const {
  const std::string entry = "standbys/" + name.value;
  const auto found = disks_.classes().find(entry);
  return found ? *found : disks_.directory_of(name) + "/" + entry;
}

std::string StandbyDisks::disk_path(const InstanceName& name) const {
  return directory(name) + "/disk.qcow2";
}

DiskOwner StandbyDisks::owner_of(const InstanceName& name) const {
  return read_owner(directory(name) + "/owner");
}

std::map<InstanceName, Incarnation> StandbyDisks::list(UnreadableFiles* unreadable) const {
  std::map<InstanceName, Incarnation> found;
  for (const std::filesystem::path& path : disks_.classes().list("standbys")) {
    const InstanceName name{path.filename()};
    Incarnation& last = found[name];
    try_read_entry(name, unreadable, [&] { last = read_owner(path / "owner").last; });
  }
  return found;
}

void StandbyDisks::create(
    const StartStandby& start, const Image& image, const std::string& replica_id,
    const std::function<void(const RootDisk&, const std::string&)>& open) const {
  const InstanceName& name = start.instance.name;
  disks_.classes().choose(name, start.instance.storage_class);
  RootDisk disk{disks_.overlay_path(name), "qcow2", disks_.nvram_path(name)};
  const std::string root = disks_.directory_of(name) + "/standbys";
  if (path_exists(disk.path) || path_exists(disks_.owner_path(name)) ||
      disks_.has_incoming_migration(name))
    refuse(FailureKind::already_exists, "this host still has a disk of " + name.value);
  disk.backing = image.chain();
  for (const auto& [volume, declared] : start.instance.volumes)
    disk.volumes.push_back({volume, disks_.volumes_path(name) + "/" + volume + ".qcow2", "qcow2"});

  DiskOwner owner;
  owner.id = continue_lineage(replica_id, new_disk_id());
  owner.samples[image.path] = fingerprint_image(image.path);
  owner.last = start.incarnation;
  make_private_directory(root);
  make_private_directory(directory(name));
  write_owner(directory(name) + "/owner", name, owner);
  sync_directory(root);
  create_qcow2(disk.path, &image, {}, "the disk of the standby");
  grow_disk(disk.path, start.instance.disk_bytes);
  if (storage_traits(start.instance.disk).replicated) add_bitmap(disk.path, standby_bitmap);
  open(disk, name.value + "-" + owner.id);
  rename_file(disk.path, disk_path(name));
}

void StandbyDisks::remove(const InstanceName& name) const {
  const auto found = disks_.classes().find("standbys/" + name.value);
  if (!found) return;
  require_no_writer({{"", disk_path(name)}});
  const std::string own = std::filesystem::path(*found).parent_path().replace_filename(name.value);
  // A root disk that is the instance's own has an owner file.
  if (!path_exists(own + ".owner") && !path_exists(disk_path(name))) remove_file(own + ".qcow2");
  if (!disks_.classes().find(name.value + ".owner")) disks_.remove_vm_files(name);
  remove_tree(*found);
}

void StandbyDisks::undo_takeover(const InstanceName& name, const std::string& disk_id) const {
  if (disks_.disk_id(name) == disk_id) return;
  disks_.retention().require_readable(name);
  const std::vector<RetainedDisk> retained = disks_.retention().list();
  for (auto disk = retained.rbegin(); disk != retained.rend(); ++disk) {
    if (disk->instance != name || !disk->partial || !disk->only_volumes.empty()) continue;
    if (name.value + "-" + disks_.retention().owner(name, disk->id).id == disk_id)
      return disks_.restore(name, {disk->id, {}});
  }
}

}  // namespace cierzo
