#include "resources/providers/libvirt/snapshots/driver.hpp"

#include <algorithm>
#include <filesystem>

#include "resources/model/storage/metadata_cache.hpp"
#include "resources/os/files.hpp"
#include "resources/os/space_reserve.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/snapshot/local_snapshots.hpp"
#include "resources/storage/snapshot/qcow2_snapshots.hpp"

namespace cierzo::libvirt {
namespace {

// Both come from the network, and become parts of paths and of programs' arguments.
void check_snapshot_names(const InstanceName& name, const std::string& id) {
  if (!is_file_name(name.value)) refuse("'" + name.value + "' is not a valid disk name");
  if (!is_snapshot_id(id)) refuse("'" + id + "' is not the ID of a snapshot");
}

// No request of the guest reaches a node from its snapshot until the end of the transaction, so all
// nodes get the same instant even if the guest runs.
void snapshot_nodes(virDomainPtr domain, const std::vector<std::string>& nodes,
                    const std::string& id) {
  Json actions = Json::array();
  for (const std::string& node : nodes) {
    actions.push_back({{"type", "blockdev-snapshot-internal-sync"},
                       {"data", {{"device", node}, {"name", snapshot_tag(id)}}}});
  }
  call_monitor(domain, "transaction", {{"actions", actions}});
}

std::vector<std::string> find_rbd_nodes(virDomainPtr domain, const VolumePaths& images) {
  const Json devices = call_monitor(domain, "query-block");
  std::vector<std::string> nodes;
  for (const auto& image : images) {
    const auto found = std::find_if(devices.begin(), devices.end(), [&](const Json& device) {
      const std::string file = device.value("inserted", Json::object()).value("file", "");
      return file.contains(image.second);
    });
    if (found == devices.end()) refuse("the VM does not use the RBD image " + image.second);
    nodes.push_back(found->at("inserted").at("node-name").get<std::string>());
  }
  return nodes;
}

}  // namespace

bool LibvirtSnapshots::create(const SnapshotOrder& order, TaskControl& control) {
  check_snapshot_names(order.instance.name, order.id);
  Disk kind = order.instance.disk;
  // The VM may have been started with another kind than is declared now.
  if (const auto vm = hypervisor_.find(order.instance.name); vm && vm->metadata)
    kind = vm->metadata->disk;
  return storage_traits(kind).pooled ? create_pooled(order, control) : create_local(order, control);
}

bool LibvirtSnapshots::create_local(const SnapshotOrder& order, TaskControl& control) {
  const InstanceName& name = order.instance.name;
  const VolumePaths files = files_for_snapshot(disks_, name);
  disks_.require_complete(name);
  if (const auto seconds = snapshot_pause_seconds(total_length(files));
      order.running && seconds > 0) {
    control.begin_step("taking the snapshot of " + name.value + ", which pauses it for about " +
                       std::to_string(seconds) + " s");
  }
  prepare_snapshot(files, order.id);
  SnapshotChange change(files.at(""));
  if (order.running) change.announce();
  const auto snapshot_vm = [&](BlockNodes& graph) {
    std::vector<std::string> nodes;
    for (const GraphDisk& disk : graph.disks) {
      if (disk.has_snapshot) refuse(name.value + " has an external snapshot");
      nodes.push_back(disk.top);
    }
    order.signal_replicas();
    change.run([&] { snapshot_nodes(graph.domain, nodes, order.id); });
    order.await_replicas();
  };
  const auto work = [&](const DomainFound* vm) {
    if (vm != nullptr && run_state(vm->handle) != RunState::running)
      refuse(name.value + " is paused; try again");
    if (vm != nullptr)
      return replication_.run_without_quorum_nodes(*vm, order.replicas, snapshot_vm);
    order.signal_replicas();
    snapshot_disk(disks_, name, order.id);
    order.await_replicas();
  };
  return capturer_.run_with_guest_frozen(name, order.running, order.scripts, order.directory,
                                         control, work);
}

bool LibvirtSnapshots::create_pooled(const SnapshotOrder& order, TaskControl& control) {
  const InstanceName& name = order.instance.name;
  const VolumePaths images = order.running ? pooled_.announce(name, order.id) : VolumePaths{};
  const auto work = [&](const DomainFound* vm) {
    if (vm == nullptr) return pooled_.create(name, order.id);
    snapshot_nodes(vm->handle.get(), find_rbd_nodes(vm->handle.get(), images), order.id);
  };
  return capturer_.run_with_guest_frozen(name, order.running, order.scripts, order.directory,
                                         control, work);
}

void LibvirtSnapshots::create_on_replica(const InstanceName& name, std::uint64_t generation,
                                         const std::string& id, bool running,
                                         const std::function<void()>& await_instant) {
  check_snapshot_names(name, id);
  const ReplicaDirectory replica = replication_.replicas().directory_of(name, generation);
  prepare_snapshot(replica.files(), id);
  SnapshotChange change(replica.file(""));
  if (running) change.announce();
  await_instant();
  const auto no_step = replication_.lock_replication_steps(name);
  snapshot_replica(replica, id, running, change);
}

VolumePaths LibvirtSnapshots::export_disks(const ExportOrder& order, TaskControl& control) {
  const InstanceName& name = order.instance;
  if (!order.pooled || !order.id.empty()) check_snapshot_names(name, order.id);
  const VolumePaths sources =
      order.pooled         ? pooled_.find_sources(name, order.id)
      : order.replica != 0 ? replication_.replicas().directory_of(name, order.replica).files()
                           : find_snapshot_files(disks_, name, order.id);
  VolumePaths written = order.targets;
  std::erase_if(written, [&](const auto& target) { return !sources.contains(target.first); });
  for (const auto& [volume, to] : written) {
    if (order.pooled) {
      write_whole_file(to, "");  // Creating the file first makes it private from the start.
      run_to_end({"qemu-img", "convert", "-f", "raw", "-O", "raw", sources.at(volume), to}, control,
                 std::filesystem::path(to).parent_path());
    } else {
      export_snapshot(sources.at(volume), snapshot_tag(order.id), to, control);
    }
  }
  return written;
}

SnapshotBlocks LibvirtSnapshots::read(const SnapshotRequest& request) {
  const InstanceName& name = request.instance;
  if (!is_file_name(name.value)) refuse("'" + name.value + "' is not a valid disk name");
  const VolumePaths files = disks_.files(name);
  if (!files.contains(request.volume))
    refuse(FailureKind::not_found, name.value + " has no volume " + request.volume);
  return read_snapshot_blocks(files.at(request.volume), request);
}

void LibvirtSnapshots::remove_from_vm(const DomainFound& vm, const std::string& id) {
  const InstanceName& name = vm.metadata->instance;
  VolumePaths files = files_for_snapshot(disks_, name);
  SnapshotChange change(files.at(""));
  std::erase_if(files, [&](const auto& file) {
    return !list_snapshots(file.second).contains(snapshot_tag(id));
  });
  if (files.empty()) return;
  std::map<std::string, bool> returns_space;
  for (const auto& [volume, path] : files)
    returns_space[volume] = can_return_space(path, snapshot_tag(id));
  release_reserved_space(files.begin()->second,
                         SpaceNeed::recovery);  // The pause flushes the files.
  change.announce();
  replication_.run_without_quorum_nodes(vm, {}, [&](BlockNodes& graph) {
    change.run([&] {
      for (const GraphDisk& disk : graph.disks) {
        if (!files.contains(disk.volume)) continue;
        release_reserved_space(files.at(disk.volume), SpaceNeed::recovery);
        graph.set_option(disk.top, returns_space.at(disk.volume) ? "pass-discard-snapshot=on"
                                                                 : "pass-discard-snapshot=off");
        graph.call("blockdev-snapshot-delete-internal-sync",
                   {{"device", disk.top}, {"name", snapshot_tag(id)}});
      }
    });
  });
}

Outcome LibvirtSnapshots::remove(const InstanceName& name, const DeleteSnapshot& work) {
  return guarded([&] {
    check_snapshot_names(name, work.id);
    if (work.pooled) return pooled_.remove(name, work.id);
    if (work.replica != 0) {
      const auto no_step = replication_.lock_replication_steps(name);
      return delete_replica_snapshot(replication_.replicas().directory_of(name, work.replica),
                                     work.id);
    }
    const auto vm = hypervisor_.find(name);
    if (vm && vm->metadata) return remove_from_vm(*vm, work.id);
    delete_disk_snapshot(disks_, name, work.id);
  });
}

Outcome LibvirtSnapshots::roll_back(const InstanceName& name, const RollBackDisk& work) {
  return guarded([&] {
    check_snapshot_names(name, work.snapshot);
    check_snapshot_names(name, work.rollback);
    if (hypervisor_.find(name))
      refuse(FailureKind::already_exists, "VM " + name.value + " still exists");
    hypervisor_.block_jobs.release_disks(name, "the rollback");
    if (work.pooled) return pooled_.roll_back(name, work);
    roll_back_disk(disks_, name, work);
  });
}

std::vector<SnapshotHolder> LibvirtSnapshots::list(const HostPoll& poll) {
  std::vector<SnapshotHolder> holders =
      list_snapshot_holders(disks_, poll.disks, poll.host.replicas, [this](const Replica& replica) {
        return replication_.replicas().directory_of(replica.instance, replica.generation);
      });
  for (SnapshotHolder& holder : pooled_.list()) holders.push_back(std::move(holder));
  return holders;
}

}  // namespace cierzo::libvirt
