#include "resources/storage/snapshot/local_snapshots.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

#include "resources/common/json.hpp"
#include "resources/os/files.hpp"
#include "resources/os/space_reserve.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/snapshots.hpp"
#include "resources/storage/replica/nbd_server.hpp"
#include "resources/storage/snapshot/qcow2_snapshots.hpp"

namespace cierzo {
namespace {

constexpr auto rollback_repair_limit = std::chrono::hours(6);

// Adds the holder if one of the files has a snapshot of ours.
void add_holder(std::vector<SnapshotHolder>& holders, SnapshotHolder holder,
                const std::function<VolumePaths()>& list_files,
                const std::function<DiskOwner()>& find_owner) {
  (void)guarded([&] {
    for (const auto& [volume, path] : list_files()) {
      for (const std::string& tag : list_snapshots(path)) {
        if (!tag.starts_with(snapshot_tag_prefix)) continue;
        const std::string id = tag.substr(snapshot_tag_prefix.size());
        if (is_snapshot_id(id)) holder.snapshots[id].volumes.insert(volume);
      }
    }
    if (holder.snapshots.empty()) return;
    const DiskOwner owner = find_owner();
    holder.image = owner.image;
    holder.rolled_back = owner.rolled_back;
    holder.is_rolling_back = owner.is_rolling_back;
    holders.push_back(std::move(holder));
  });
}

bool has_snapshot(const std::string& path, const std::string& id) {
  return list_snapshots(path).contains(snapshot_tag(id));
}

// qemu-img would create a second snapshot of the same name.
void require_new_snapshot(const VolumePaths& files, const std::string& id) {
  for (const auto& [volume, path] : files) {
    if (has_snapshot(path, id))
      refuse(FailureKind::already_exists, "an earlier attempt was interrupted; try again");
  }
}

void delete_from_file(const std::string& path, const std::string& tag) {
  delete_snapshot(path, tag, can_return_space(path, tag));
}

// A start waits for the SnapshotChange, so that must last until the seal is renewed.
void change_disk(const Disks& disks, const InstanceName& name,
                 const std::function<void()>& change) {
  SnapshotChange(disks.overlay_path(name)).run([&] { change_at_rest(disks, name, change); });
}

// Creates or deletes the snapshot on those files of the replica that need it.
void change_replica(const ReplicaDirectory& replica, const std::string& id, bool creates,
                    bool needs_server, SnapshotChange& change) {
  if (!replica.marker().value_or(ReplicaMarker{}).complete)
    refuse(FailureKind::not_found, "this host no longer has that replica");
  const VolumePaths files = replica.files();
  const std::string tag = snapshot_tag(id);
  if (creates) require_new_snapshot(files, id);
  if (is_nbd_server_running(replica.path)) {
    return change.run([&] {
      std::size_t position = 0;
      for (const auto& [volume, path] : files) {
        const std::string node = nbd_node_name(position++);
        if (!creates && !has_snapshot(path, id)) continue;
        const std::string snapshot =
            R"({"device":)" + json_string(node) + R"(,"name":)" + json_string(tag) + "}";
        if (creates) {
          call_nbd_server(replica.path, "blockdev-snapshot-internal-sync", snapshot);
          continue;
        }
        const bool returns_space = can_return_space(path, tag);
        release_reserved_space(path, SpaceNeed::recovery);
        if (returns_space) set_snapshot_discard_passthrough(replica.path, node, true);
        const Outcome deleted = guarded([&] {
          call_nbd_server(replica.path, "blockdev-snapshot-delete-internal-sync", snapshot);
        });
        if (returns_space) set_snapshot_discard_passthrough(replica.path, node, false);
        require_ok(deleted);
      }
    });
  }
  if (needs_server) refuse("the replica's server has ended; try again when the disk is in sync");
  // The notes that are written afterward vouch for the files.
  replica.require_unchanged();
  replica.require_plain_headers();
  if (replica.is_rolled_back()) refuse(FailureKind::unfit, replica.path + " is outdated");
  const bool was_closed_in_order = replica.was_closed_in_order();
  replica.reopen();
  change.run([&] {
    for (const auto& [volume, path] : files)
      (creates ? create_snapshot : delete_from_file)(path, tag);
  });
  replica.note_closed(was_closed_in_order);
}

// Like files_for_snapshot(), but refuses a directory that another host uses too.
VolumePaths files_to_overwrite(const Disks& disks, const InstanceName& name) {
  (void)disks.classes().directory(disks.classes().locate(name));
  return files_for_snapshot(disks, name);
}

}  // namespace

std::vector<SnapshotHolder> list_snapshot_holders(
    const Disks& disks, const DiskInventory& inventory, const std::vector<Replica>& replicas,
    const std::function<ReplicaDirectory(const Replica&)>& directory_of) {
  std::vector<SnapshotHolder> holders;
  for (const auto& overlay : inventory.overlays) {
    const InstanceName& name = overlay.first;
    add_holder(
        holders, {name}, [&] { return disks.files(name); }, [&] { return disks.owner_of(name); });
  }
  for (const Replica& replica : replicas) {
    add_holder(
        holders, {replica.instance, replica.generation},
        [&] { return directory_of(replica).files(); },
        [&] { return read_owner(directory_of(replica).owner_path()); });
  }
  const RetentionArea& retention = disks.retention();
  for (const RetainedDisk& disk : inventory.retained) {
    if (disk.pooled) continue;
    const auto list_files = [&] {
      VolumePaths files = retention.volumes(disk.instance, disk.id);
      files[""] = retention.disk_path(disk.instance, disk.id);
      return files;
    };
    add_holder(holders, {disk.instance, 0, disk.id}, list_files,
               [&] { return retention.owner(disk.instance, disk.id); });
  }
  return holders;
}

void prepare_snapshot(const VolumePaths& files, const std::string& id) {
  require_free_space(std::filesystem::path(files.at("")).parent_path());
  require_new_snapshot(files, id);
  for (const auto& [volume, path] : files) {
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file || ::fdatasync(file.get()) != 0) refuse_errno(path);
  }
}

VolumePaths files_for_snapshot(const Disks& disks, const InstanceName& name) {
  if (!disks.overlays().contains(name))
    refuse(FailureKind::not_found, "this host has no disk of " + name.value);
  const VolumePaths files = disks.files(name);
  for (const auto& [volume, path] : files) {
    if (snapshots_on(path).empty()) continue;
    refuse(name.value +
           " has an external snapshot; commit it with virsh blockcommit, or restart the VM");
  }
  return files;
}

VolumePaths find_snapshot_files(const Disks& disks, const InstanceName& name,
                                const std::string& id) {
  VolumePaths found;
  const auto add = [&](const VolumePaths& files) {
    for (const auto& file : files) {
      if (path_exists(file.second) && has_snapshot(file.second, id)) found.insert(file);
    }
  };
  add(disks.files(name));
  for (const RetainedDisk& disk : disks.retention().list()) {
    if (disk.instance != name) continue;
    add({{"", disks.retention().disk_path(name, disk.id)}});
    add(disks.retention().volumes(name, disk.id));
  }
  return found;
}

void snapshot_disk(const Disks& disks, const InstanceName& name, const std::string& id) {
  const VolumePaths files = files_for_snapshot(disks, name);
  require_new_snapshot(files, id);
  change_disk(disks, name, [&] {
    for (const auto& [volume, path] : files) create_snapshot(path, snapshot_tag(id));
  });
}

void delete_disk_snapshot(const Disks& disks, const InstanceName& name, const std::string& id) {
  const VolumePaths files = files_to_overwrite(disks, name);
  change_disk(disks, name, [&] {
    for (const auto& [volume, path] : files) delete_from_file(path, snapshot_tag(id));
  });
}

void roll_back_disk(const Disks& disks, const InstanceName& name, const RollBackDisk& work) {
  VolumePaths files = files_to_overwrite(disks, name);
  const DiskOwner owner = disks.owner_of(name);
  if (owner.rolled_back == work.rollback) return;
  std::erase_if(files, [&](const auto& file) { return !has_snapshot(file.second, work.snapshot); });
  if (!files.contains("") || select_volumes(files, work.volumes).size() != work.volumes.size())
    refuse(FailureKind::not_found, "the disk of " + name.value + " does not have the snapshot");
  repair_after_snapshot_change(disks.files(name), rollback_repair_limit);
  disks.note_rollback(name, std::nullopt);
  change_disk(disks, name, [&] {
    for (const auto& [volume, path] : files)
      roll_back_file(path, snapshot_tag(work.snapshot), !owner.is_rolling_back);
  });
  std::set<std::string> later = work.mounted;
  for (const auto& [volume, path] : files) later.erase(volume);
  if (!later.empty()) disks.give_up_volumes(name, later, later_volume_reason);
  disks.note_rollback(name, work.rollback);
}

void snapshot_replica(const ReplicaDirectory& replica, const std::string& id, bool running,
                      SnapshotChange& change) {
  change_replica(replica, id, true, running, change);
}

void delete_replica_snapshot(const ReplicaDirectory& replica, const std::string& id) {
  SnapshotChange change(replica.file(""));
  change_replica(replica, id, false, false, change);
}

}  // namespace cierzo
