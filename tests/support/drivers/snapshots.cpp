#include "tests/support/drivers/snapshots.hpp"

#include <stdexcept>

#include "resources/common/lookup.hpp"
#include "tests/support/drivers/replication.hpp"

namespace cierzo {
namespace {

[[noreturn]] void refuse_blocking_call() {
  throw std::logic_error("a fake host takes and exports no snapshot on a thread");
}

}  // namespace

FakeDisks::Overlay* FakeSnapshots::find_disk(const InstanceName& name, std::uint64_t replica) {
  return replica == 0 ? find_value(host_.disks().overlays, name)
                      : host_.replication().find_disk(name, replica);
}

Outcome FakeSnapshots::remove(const InstanceName& name, const DeleteSnapshot& work) {
  if (FakeDisks::Overlay* disk = find_disk(name, work.replica)) disk->snapshots.erase(work.id);
  return {};
}

Outcome FakeSnapshots::roll_back(const InstanceName& name, const RollBackDisk& work) {
  FakeDisks::Overlay* disk = find_disk(name, 0);
  if (disk == nullptr || !disk->snapshots.contains(work.snapshot))
    return {FailureKind::not_found, name.value + " has no such snapshot"};
  if (host_.vms().contains(name))
    return {FailureKind::already_exists, "VM " + name.value + " still exists"};
  if (std::exchange(disk->rolled_back, work.rollback) == work.rollback) return {};
  disk->data = disk->snapshots.at(work.snapshot);
  disk->unflushed = 0;
  disk->bitmaps.clear();
  return {};
}

std::vector<SnapshotHolder> FakeSnapshots::list(const HostPoll& /*poll*/) {
  std::vector<SnapshotHolder> holders;
  const auto add = [&](SnapshotHolder holder, const FakeDisks::Overlay& disk) {
    if (disk.snapshots.empty()) return;
    holder.image = disk.image;
    holder.rolled_back = disk.rolled_back;
    for (const auto& [id, data] : disk.snapshots) holder.snapshots[id].volumes = {""};
    holders.push_back(std::move(holder));
  };
  for (const auto& [name, disk] : host_.disks().overlays) add({.instance = name}, disk);
  for (const FakeDisks::Retained& disk : host_.disks().retained)
    add({.instance = disk.listed.instance, .retained = disk.listed.id}, disk.overlay);
  for (const Replica& replica : host_.replication().replicas()) {
    add({.instance = replica.instance, .replica = replica.generation},
        *find_disk(replica.instance, replica.generation));
  }
  return holders;
}

SnapshotBlocks FakeSnapshots::read(const SnapshotRequest& /*request*/) { refuse_blocking_call(); }

bool FakeSnapshots::create(const SnapshotOrder& /*order*/, TaskControl& /*control*/) {
  refuse_blocking_call();
}

void FakeSnapshots::create_on_replica(const InstanceName& /*name*/, std::uint64_t /*generation*/,
                                      const std::string& /*id*/, bool /*running*/,
                                      const std::function<void()>& /*await_instant*/) {
  refuse_blocking_call();
}

VolumePaths FakeSnapshots::export_disks(const ExportOrder& /*order*/, TaskControl& /*control*/) {
  refuse_blocking_call();
}

}  // namespace cierzo
