// The values that describe a replicated disk: the catalog's record, the reports of its hosts,
// and the leader's commands. Rule 25 (disk replication) says how they are used. Pure.
//
// The primary is the host that has the instance's disk and runs its VM. A replica is a copy of
// the root disk and all volumes on another host. Each attempt to make a replica has a generation of
// its own, which is never used again.
#pragma once
#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/common/secret.hpp"

namespace cierzo {

enum class ReplicationState {
  none,       // The disk is not replicated.
  degraded,   // No replica is current, so the VM may write to its own disk alone.
  syncing,    // The disk is being copied to its only replica.
  in_sync,    // A replica has every write that the guest has seen acknowledged.
  promoting,  // A replica is about to become the instance's disk. No VM may run until it has.
};

// Returns the enumerator's name, which is stable in JSON and metrics.
[[nodiscard]] inline std::string_view to_string(ReplicationState state) {
  constexpr std::array names = {"none", "degraded", "syncing", "in_sync", "promoting"};
  return names.at(static_cast<std::size_t>(state));
}

// How a disk with `disk_mode: replicated` is to be replicated.
struct ReplicationPolicy {
  int copies = 2;  // The disk itself and its replicas: 2 or 3.
  // How long a disk waits for the host of a former copy before it gets a new replica elsewhere.
  // None selects a time by the size of the disk.
  std::optional<Duration> timeout{};
  Duration scrub_interval = std::chrono::days(30);  // Zero turns periodic scrubs off.
  bool operator==(const ReplicationPolicy&) const = default;
};

// The blocks that a primary has saved before a resync removed their differences.
// (rule 25.15: saved blocks)
struct ResyncFindings {
  std::uint64_t id = 0;  // Replicate::audit; 0 if there are none.
  std::uint64_t saved_blocks = 0;
  std::uint64_t suspect_blocks = 0;  // The saved blocks that no known write explains.
  std::uint64_t agreed_blocks = 0;   // The suspect ones on which two other copies agreed.
  bool is_partial = false;           // More blocks may have differed.
  bool is_outdated = false;          // The saved data may lack acknowledged writes.
  bool operator==(const ResyncFindings&) const = default;
};

struct SavedResync {
  ResyncFindings found{};
  std::string host{};    // The name of the host that has the blocks.
  bool settled = false;  // The blocks were restored or dismissed.

  [[nodiscard]] bool is_open() const { return found.suspect_blocks > 0 && !settled; }
};

// What the catalog knows of the scrubs of one disk. Times are seconds since 1970, or 0 for never.
struct ScrubRecord {
  // The last scrub that came to a result. A block has 64 KiB.
  std::int64_t finished_at = 0;
  std::uint64_t repaired_blocks = 0, unresolved_blocks = 0;
  std::string result{};
  std::uint64_t generation = 0;  // The highest among its replicas.
  // The end of the last scrub of any outcome, and why it came to no result.
  std::int64_t attempted_at = 0;
  std::string error{};
  // `generation` of the first scrub that has left the present differences; 0 without any.
  std::uint64_t disputed = 0;
  std::vector<SavedResync> resyncs{};  // The open ones and the last, by ID.
};

// A replica to which the VM is, or may become, attached.
struct RecordedReplica {
  HostId host;
  std::uint64_t generation = 0;
  bool in_sync = false;
  bool operator==(const RecordedReplica&) const = default;
};

// A copy that was current once, and has no acknowledged write that the disk lacks. The next replica
// on its host may use it up. (rule 25.11: dirty bitmaps)
struct FormerCopy {
  HostId host;
  // The generation of the replica. For a former primary's disk, that of the replica that has
  // replaced it.
  std::uint64_t generation = 0;
  bool is_disk = false;       // The copy is the disk of a former primary.
  std::uint64_t dropped = 0;  // ReplicationRecord::generation after it ceased to be current.
  // DiskRecord::incarnation when the copy was given up for the present or the next VM, if it was
  // current until then. Otherwise zero. (rule 25.15: saved blocks)
  Incarnation current_after{};
  // The copy was current until an earlier VM began, whose writes it lacks.
  bool missed_a_run = false;
  bool operator==(const FormerCopy&) const = default;
};

// A working replica that was given up, because its host's disk held up the guest.
// (rule 25.16: slow replicas)
struct SlowReplica {
  HostId host;
  std::uint64_t generation = 0;
  bool operator==(const SlowReplica&) const = default;
};

// The part of a DiskRecord that decides whether a replica may be promoted. Only the functions of
// resources/storage/promotion.hpp change its replicas.
struct ReplicationRecord {
  ReplicationState state = ReplicationState::none;
  // The generation rises whenever a replica is added, dropped or promoted.
  std::uint64_t generation = 0;
  // The host of the first of `replicas`, or of `promoted`. Otherwise that of the last replica.
  HostId replica{};
  // While promoting, the generation of that replica. While degraded for a start or for the end of a
  // live migration, a generation that was in sync, until a VM has run. Otherwise 0.
  std::uint64_t promoted = 0;
  // The generation before the last start of a VM. Replicas up to this one are free of any damage
  // that the disk suffered at rest, so they are retained unless they catch up.
  // (rule 25.10: damaged or outdated disks)
  std::uint64_t before_start = 0;
  // Only the last one can be out of sync. While promoting, these are the other replicas in sync.
  std::vector<RecordedReplica> replicas{};
  std::vector<FormerCopy> former{};  // At most one for each host, until the disk has all replicas.
  HostId failed{};                   // The host of the replica that was last given up.
  // A slow replica's entry stays for at least a day, and rules out another one.
  std::optional<SlowReplica> slow{};
  bool operator==(const ReplicationRecord&) const = default;
};

// Describes an instance's disks well enough for another host to create an empty replica.
struct DiskLayout {
  std::string id;            // StorageDriver::disk_id()
  std::string image_sample;  // The fingerprint of the image on which the root disk was created.
  // The size of each disk as the guest sees it, in bytes, by volume. The root disk has no name.
  std::map<std::string, std::uint64_t> sizes;
  std::uint64_t used_bytes = 0;                      // The space that they occupy, rounded up.
  std::map<std::string, std::uint64_t> allocated{};  // The same for each, with the keys of `sizes`.
  bool operator==(const DiskLayout&) const = default;
};

// A summary of one file of a disk at rest. It is equal for two copies that got the same writes.
struct DiskSample {
  std::uint64_t clusters = 0;  // The number of clusters with data.
  // The digest of the clusters' positions and the first of their data. Empty: unknown.
  std::string digest;
  std::uint64_t zeroed = 0;  // The number of clusters that a trim or a write of zeros has freed.
  bool operator==(const DiskSample&) const = default;
};
using DiskSamples = std::map<std::string, DiskSample>;  // By volume. The root disk has no name.

// True when the disk may lack writes of its replica. A disk with more data is ahead of it instead,
// unless trims that only the replica has explain the difference.
[[nodiscard]] inline bool is_behind(const DiskSample& disk, const DiskSample& replica) {
  const std::uint64_t trimmed = replica.zeroed > disk.zeroed ? replica.zeroed - disk.zeroed : 0;
  return !disk.digest.empty() && !replica.digest.empty() && disk.digest != replica.digest &&
         disk.clusters <= replica.clusters + trimmed;
}

// How a new replica gets the content of the disk. (rule 25.11: dirty bitmaps)
enum class SyncMethod {
  full,        // The replica begins empty, and gets all data.
  bitmap,      // The replica was a current copy, and gets the blocks that a dirty bitmap marks.
  comparison,  // Both hosts hash their files, and it gets the blocks that differ.
};

// What a replica's host knows of the earlier copy from which it has made the replica.
struct CopyHistory {
  std::uint64_t generation = 0;  // As in FormerCopy; 0 if there was none.
  // The volumes that have the earlier copy's content. The root disk has no name.
  std::set<std::string> volumes{};
  std::set<std::string> idle{};  // The volumes that got no write after the primary's last flush.
  // The earlier copy may have lost writes, or have some that failed elsewhere.
  bool has_crashed = false;
  bool missed_a_run = false;  // As in FormerCopy. The leader sets it.
  bool operator==(const CopyHistory&) const = default;
};

// A VM's connection to one replica, as the primary reports it.
struct ReplicaLink {
  enum class State {
    hashing,   // The primary reads its disk for a comparison. The VM is not connected yet.
    hashed,    // The primary has the digests, and tracks the writes since.
    copying,   // Blocks are being sent. Unless the sync is `full`, each write needs the replica.
    copied,    // The replica has caught up, and follows the VM's writes.
    attached,  // The replica is flushed. A write or flush succeeds only if it succeeds there too.
    failed,    // The replica no longer gets the writes. A VM that depends on it cannot write.
  };
  State state = State::failed;
  std::uint64_t generation = 0;
  std::uint64_t bytes = 0, done = 0;  // The progress of the hashing or the copy.
  std::string error{};                // Why it has failed.
  bool operator==(const ReplicaLink&) const = default;
};

// What a primary reports of a VM with `disk_mode: replicated`. It is empty for all other VMs.
struct PrimaryState {
  bool unknown = false;  // The host has not asked the hypervisor yet, and the rest is empty.
  std::vector<ReplicaLink> links{};  // By generation. Without any, the VM writes to its disk alone.
  bool own_disk_fails = false;       // The links have failed because of the primary's own disk.
  DiskLayout layout{};
  // The generations of the copies for which the disk has a valid dirty bitmap.
  // (rule 25.11: dirty bitmaps)
  std::set<std::uint64_t> bitmaps{};
  // When the VM appeared, or last gained or lost an attached replica. Hosts send an age.
  Time since{};
  ResyncFindings findings{};  // The newest that this host has for the disk.
  // The VM has an attached replica, and its writes have kept waiting for about a second or more.
  bool writes_wait = false;
  bool operator==(const PrimaryState&) const = default;

  [[nodiscard]] const ReplicaLink* link(std::uint64_t generation) const {
    for (const ReplicaLink& candidate : links) {
      if (candidate.generation == generation) return &candidate;
    }
    return nullptr;
  }
  [[nodiscard]] bool has_link(ReplicaLink::State state) const {
    return std::ranges::count(links, state, &ReplicaLink::state) > 0;
  }
  // True when all replica links are attached, so that QEMU's block graph is not about to change.
  [[nodiscard]] bool is_settled() const {
    return !unknown && std::ranges::all_of(links, [](const ReplicaLink& link) {
      return link.state == ReplicaLink::State::attached;
    });
  }
};

// A replica, as its host reports it.
struct Replica {
  InstanceName instance;
  ResourceName resource;
  std::uint64_t generation = 0;
  std::string disk_id;    // DiskLayout::id
  bool complete = false;  // The replica has been in sync, so it is a consistent disk, however old.
  std::uint64_t bytes = 0;  // The space that it occupies, rounded up.
  // The port of its NBD server. It is 0 while the replica is `preparing`, and once the server has
  // ended, which never starts again.
  std::uint16_t port = 0;
  // The TLS pre-shared key of that server, until the replica is complete. It is valid for this
  // generation only.
  Secret key;
  DiskSamples samples{};  // Empty unless `inspect` has found it intact, and it is unchanged since.
  SyncMethod method = SyncMethod::full;
  // The generation whose bitmap covers all differences between the disk and this copy, apart from
  // those that the copy lists itself. It is 0 if there is none, and `generation` once confirmed.
  std::uint64_t base = 0;
  // The replica is incomplete, and `revert` makes it the complete copy that it was.
  bool reverts = false;
  bool preparing = false;  // The replica's files are being copied or hashed for a comparison.
  std::uint64_t hashing_bytes = 0, hashed = 0;  // The progress of that.
  // The replica has caught up by bitmap after its server had died, and no scrub has compared it
  // since.
  bool unverified = false;
  std::string storage_class{};
  CopyHistory history{};  // Until it is complete.
  // Replicate::audit of its last `digest`, or else `generation`. It is 0 if it cannot be hashed.
  std::uint64_t digested_for = 0;
  bool digesting = false;  // The hashing for `digested_for` has not ended.
  // The replica grows beyond its reservation, and its host has no space for that.
  bool outgrown = false;
  bool operator==(const Replica&) const = default;
};

// A host's settings for replication.
struct ReplicationConfig {
  std::string address{};  // Where the servers of replicas listen; empty for all addresses.
  std::uint16_t first_port = 7700, last_port = 7899;  // Each replica takes one.
  // What a comparison and a scrub may read, in bytes per second; 0 means no limit.
  std::uint64_t hash_rate = 0, scrub_rate = 50 << 20;
};

// The action for one step of replication. Every step is idempotent and ends within seconds. The
// steps of an instance run in order, but do not wait for its other actions, because those may hang
// on a disk that only `detach` can free.
struct Replicate {
  static constexpr bool loads_host = true;
  enum class Step {
    // On the primary.
    hash,    // Begins to read the disks for a comparison.
    copy,    // Begins to send the blocks that the replica needs.
    attach,  // Ends the copy, flushes the replica, and makes every write depend on it.
    detach,  // Makes the VM continue without the replicas of a lower generation than the command's.
    // On the replica's host.
    serve,    // Creates a replica, from an earlier copy if it can, and starts its server.
    confirm,  // Records that the replica is complete.
    revert,   // Ends the server and undoes an unfinished catch-up.
    stop,     // Ends the server.
    erase,    // Ends the server and deletes the replica.
    retain,   // Ends the server and moves the replica to the retention area.
    promote,  // Ends the server and makes the replica the instance's disk on that host.
    inspect,  // Ends the server, checks the replica, and reports Replica::samples.
    digest,   // Begins to hash a replica that is in sync, for the audit of another one.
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
  Secret key{};
  bool with_image = false;  // The hosts' images may differ, so their content is copied too.
  // For `promote`. It is recorded as the disk's last user, which makes this disk the newest.
  Incarnation incarnation{};
  bool hurries = false;  // For `promote`. A large replica in use gets only a short check.
  bool spare = false;    // For `retain`. Becomes RetainedDisk::spare.
  // For `detach`: the replicas that stay. For `serve`: PrimaryState::bitmaps. For `copy`: the
  // attached replicas that were hashed for the audit.
  std::set<std::uint64_t> generations{};
  // For `copy` and `attach`: Replica::method and Replica::base. For `serve`, `comparison` rules out
  // `full`, which is not possible beside another replica.
  SyncMethod method = SyncMethod::full;
  std::uint64_t base = 0;
  // For `serve`: the copy on that host that the replica may use up. It is a replica of that
  // generation, or the instance's disk if `reuses_disk` is set; 0 means none. It is used up if a
  // bitmap covers it or if the host `lacks_space`, and is only read otherwise.
  std::uint64_t reuses = 0;
  bool reuses_disk = false, lacks_space = false;
  std::string storage_class{};  // For `serve`.
  // For `copy` and `digest`: the ID of the audit, a generation that rises with each.
  // (rule 25.15: saved blocks)
  std::uint64_t audit = 0;
  // For `copy`: the ID of the oldest audit whose suspect blocks were neither restored nor
  // dismissed; 0 if there is none.
  std::uint64_t first_open_audit = 0;
  // For `copy`: Replica::history, if that copy is to be audited.
  CopyHistory history{};
  // For `serve`: the keys of `layout.sizes` whose full size is reserved.
  std::set<std::string> reserved_disks{};
  // For `serve`: the IDs of the snapshots that the replica is to have, and the host of the disk.
  std::set<std::string> snapshots{};
  HostId primary{};
};

}  // namespace cierzo
