// The drivers of one host. providers/libvirt has the real ones, and tests/support/drivers has
// scriptable ones for tests.
//
// Every call of a driver blocks, for a bounded time while the hypervisor is healthy. The agent
// makes the calls on thread pools with deadlines of its own, and a call that overruns makes its
// subject unknown. Calls come from several threads at once, but only one at a time for an instance
// and one for its guest. No call throws. The exceptions to that order are destroy(), renew(),
// find_process() and set_clock(), which must not wait for a call that hangs.
#pragma once
#include "resources/guest/channel.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/console.hpp"
#include "resources/providers/migration.hpp"
#include "resources/providers/replication.hpp"
#include "resources/storage/driver.hpp"
#include "resources/storage/image_store.hpp"

namespace cierzo {

class BackupDriver;
class CheckProbe;
class DiskWatch;
class NetworkProbe;
class RemoteSnapshots;
class ScrubDriver;
class SnapshotDriver;
class Transfers;
class SpaceWatch;
class UsageSource;

struct HostDrivers {
  ComputeDriver& compute;
  HostStorage& storage;
  ImageStore& images;
  GuestChannel& guests;
  // The optional capabilities of the compute driver. They are null when it lacks them.
  Migration* migration = nullptr;
  Console* console = nullptr;
  Replication* replication = nullptr;
  BackupDriver* backup = nullptr;               // See backup.hpp.
  NetworkProbe* network = nullptr;              // See network_probe.hpp.
  ScrubDriver* scrub = nullptr;                 // See scrub.hpp.
  SnapshotDriver* snapshots = nullptr;          // See snapshots.hpp.
  UsageSource* usage = nullptr;                 // See usage.hpp.
  CheckProbe* checks = nullptr;                 // See check_probe.hpp.
  DiskWatch* disk_watch = nullptr;              // See disk_watch.hpp.
  Transfers* transfers = nullptr;               // See os/transfers.hpp.
  SpaceWatch* space_watch = nullptr;            // See space_watch.hpp.
  RemoteSnapshots* remote_snapshots = nullptr;  // See storage/nbd/remote_snapshots.hpp.
};

}  // namespace cierzo
