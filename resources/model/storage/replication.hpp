// The values that describe a replicated disk: the catalog's record, the reports of its two hosts,
// and the leader's commands. docs/design/LEADERSHIP.md, rule 25, says how they are used. Pure.
//
// The primary is the host that has the instance's disk and runs its VM. The replica is a copy of
// the root disk and all volumes on another host. Each attempt to make a replica has a generation of
// its own, which is never used again.
#pragma once
#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "resources/common/ids.hpp"

namespace cierzo {

enum class ReplicationState {
  none,       // The disk is not replicated.
  degraded,   // No replica is current, so the VM may write to its own disk alone.
  syncing,    // The disk is being copied to the replica.
  in_sync,    // The replica has every write that the guest has seen acknowledged.
  promoting,  // The replica is about to become the instance's disk. No VM may run until it has.
};

// Returns the enumerator's name, which is stable in JSON and metrics.
[[nodiscard]] inline std::string_view to_string(ReplicationState state) {
  constexpr std::array names = {"none", "degraded", "syncing", "in_sync", "promoting"};
  return names.at(static_cast<std::size_t>(state));
}

// The part of a DiskRecord that decides whether a replica may be promoted.
struct ReplicationRecord {
  ReplicationState state = ReplicationState::none;
  std::uint64_t generation = 0;  // It rises with every change of state but that to `in_sync`.
  HostId replica{};              // The replica's host; while degraded, that of the last replica.
  // While promoting, the generation of that replica. While degraded for a start, the generation
  // that was in sync, until a VM has run. Otherwise 0.
  std::uint64_t promoted = 0;
  // The generation before the last start of a VM. Replicas up to this one are free of any damage
  // that the disk suffered at rest, so they are retained. (rule 25.10)
  std::uint64_t before_start = 0;
  bool operator==(const ReplicationRecord&) const = default;
};

// Describes an instance's disks well enough for another host to create an empty replica.
struct DiskLayout {
  std::string id;            // StorageDriver::disk_id()
  std::string image_sample;  // The fingerprint of the image on which the root disk was created.
  // The size of each disk as the guest sees it, in bytes, by volume. The root disk has no name.
  std::map<std::string, std::uint64_t> sizes;
  std::uint64_t used_bytes = 0;  // The space that they occupy, rounded up.
  bool operator==(const DiskLayout&) const = default;
};

// A summary of one file of a disk at rest. It is equal for two copies that got the same writes.
struct DiskSample {
  std::uint64_t clusters = 0;  // The number of clusters with data.
  std::string digest;          // Of their positions and the first of their data. Empty: unknown.
  bool operator==(const DiskSample&) const = default;
};
using DiskSamples = std::map<std::string, DiskSample>;  // By volume. The root disk has no name.

// True when the disk may lack writes of its replica. A disk with more data is ahead of it instead.
[[nodiscard]] inline bool is_behind(const DiskSample& disk, const DiskSample& replica) {
  return !disk.digest.empty() && !replica.digest.empty() && disk.digest != replica.digest &&
         disk.clusters <= replica.clusters;
}

// A VM's connection to its replica, as the primary reports it.
struct ReplicaLink {
  enum class State {
    none,      // The VM writes to its own disk alone.
    unknown,   // The host has not asked the hypervisor yet.
    copying,   // The disk is being copied. A failure of the replica does not stop the VM.
    copied,    // The copy has caught up, and follows the VM's writes.
    attached,  // A write or flush succeeds only if it succeeds on both hosts.
    failed,    // The replica no longer gets the writes. An attached VM cannot write.
  };
  State state = State::none;
  std::uint64_t generation = 0;
  std::uint64_t bytes = 0, done = 0;  // The progress of the copy.
  std::string error{};                // Why it has failed.
  bool own_disk_fails = false;        // It has failed because of the primary's own disk.
  DiskLayout layout{};                // Set for every VM with `disk: replicated`, unless unknown.
  bool operator==(const ReplicaLink&) const = default;
};

// A replica, as its host reports it.
struct Replica {
  InstanceName instance;
  ResourceName resource;
  std::uint64_t generation = 0;
  std::string disk_id;      // DiskLayout::id
  bool complete = false;    // It has been in sync, so it is a consistent disk, however old.
  std::uint64_t bytes = 0;  // The space that it occupies, rounded up.
  // The port of its NBD server. It is 0 once the server has ended, which never starts again.
  std::uint16_t port = 0;
  // The TLS pre-shared key of that server, until the replica is complete. It is valid for this
  // generation only, and never appears in logs, status, events or process arguments.
  std::string key;
  DiskSamples samples{};  // Empty unless `inspect` has found it intact, and it is unchanged since.
  bool operator==(const Replica&) const = default;
};

// A host's settings for replication.
struct ReplicationConfig {
  std::string address{};  // Where the servers of replicas listen; empty for all addresses.
  std::uint16_t first_port = 7700, last_port = 7899;  // Each replica takes one.
  std::uint64_t rate = 100 << 20;  // The limit of a disk's sync in bytes per second; 0 means none.
};

// The action for one step of replication. Every step is idempotent and ends within seconds. The
// steps of an instance run in order, but do not wait for its other actions, because those may hang
// on a disk that only `detach` can free.
struct Replicate {
  static constexpr bool loads_host = true;
  enum class Step {
    // On the primary.
    copy,    // Begins to copy the disks to the replica.
    attach,  // Ends the copy, flushes the replica, and makes every write depend on it.
    detach,  // Makes the VM continue without a replica of a lower generation than the command's.
    // On the replica's host.
    serve,    // Creates an empty replica and starts its server.
    confirm,  // Records that the replica is complete.
    stop,     // Ends the server.
    erase,    // Ends the server and deletes the replica.
    retain,   // Ends the server and moves the replica to the retention area.
    promote,  // Ends the server and makes the replica the instance's disk on that host.
    inspect,  // Ends the server, checks the replica, and reports Replica::samples.
  };
  Step step = Step::detach;
  std::uint64_t generation = 0;
  // For `serve`. The host sets `layout.used_bytes` aside for the replica.
  ResourceName resource{};
  std::string image{};
  DiskLayout layout{};
  // For `copy`: the address of the replica's agent, and Replica::port and Replica::key. For
  // `serve`: the address of the primary's agent, whose host alone may connect.
  std::string address{};
  std::uint16_t port = 0;
  std::string key{};
  bool with_image = false;  // The hosts' images may differ, so their content is copied too.
  // For `promote`. The disk counts as last used by it, which makes it the newest.
  Incarnation incarnation{};
  bool verify = false;  // For `promote`. It fails if the replica is damaged.
  bool spare = false;   // For `retain`. Becomes RetainedDisk::spare.
};

}  // namespace cierzo
