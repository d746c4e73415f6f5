// The snapshots of a fake host. A simulated task adds them to the disks itself, because a
// simulation has no threads for the blocking calls of the driver.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "resources/providers/snapshots.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo {

class FakeSnapshots final : public SnapshotDriver {
 public:
  explicit FakeSnapshots(FakeProvider& host) : host_(host) {}

  // Returns the instance's disk, or its replica of that generation. Null if the host has none.
  [[nodiscard]] FakeDisks::Overlay* find_disk(const InstanceName& name, std::uint64_t replica);

  Outcome remove(const InstanceName& name, const DeleteSnapshot& work) override;
  Outcome roll_back(const InstanceName& name, const RollBackDisk& work) override;
  std::vector<SnapshotHolder> list(const HostPoll& poll) override;

  // These four throw.
  SnapshotBlocks read(const SnapshotRequest& request) override;
  bool create(const SnapshotOrder& order, TaskControl& control) override;
  void create_on_replica(const InstanceName& name, std::uint64_t generation, const std::string& id,
                         bool running, const std::function<void()>& await_instant) override;
  VolumePaths export_disks(const ExportOrder& order, TaskControl& control) override;

 private:
  FakeProvider& host_;
};

}  // namespace cierzo
