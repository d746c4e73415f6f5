// The values that describe disks: external disks, retained disks and the catalog's disk records.
// docs/design/STORAGE.md states the rules that use them.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/storage/replication.hpp"

namespace cierzo {

// A writable disk that Cierzo neither creates nor copies: the image of `disk_mode: shared`, or a
// further disk of the domain template. The source has one of these forms:
//
//   /dev/vg/data, /srv/data.raw   a block device, file or directory of the host
//   data.qcow2                    a file in the host's images directory
//   network:rbd://mon1/pool/data  a network disk, which is the same storage on every host
//   ceph:                         pool_source
//   volume:default/data           anything else; it is local to its host, and contains a slash
struct ExternalDisk {
  std::string source;
  bool shareable = false;  // Several VMs may write to it.
  bool operator==(const ExternalDisk&) const = default;
};

// True when the source names the same storage on every host, so that no host has to be asked.
[[nodiscard]] inline bool is_network_source(const std::string& source) {
  return source.starts_with("network:");
}

// Maps the source of an external disk to the identity of the storage behind it. Equal identities
// mean the same storage, on any host. An empty identity means that the host has no such disk.
using StorageIdentities = std::map<std::string, std::string>;
// Prefix of an identity that no other host can have: "local:HOST-ID:...".
inline constexpr const char* local_identity = "local:";
// Prefix of the identity of a source that `storage.shared` declares to be the same on all hosts.
inline constexpr const char* declared_identity = "declared:";
// Every instance with `disk_mode: rbd` has this source. Its identity is that of the pool's index,
// so the instance runs only on hosts that reach the pool with its data.
inline constexpr const char* pool_source = "ceph:";
// Prefix of the identity of pool_source on a host that cannot use Ceph. The reason follows.
inline constexpr const char* unavailable_identity = "unavailable:";

// How a hypervisor reaches the Ceph pool, except for the key.
struct CephLogin {
  std::vector<std::string> monitors;  // See CephConfig.
  std::string user;
};

// The result of a host's last check of the Ceph pool. The values are sent between agents.
enum class PoolAccess {
  none,  // The host has no Ceph.
  usable,
  unusable,   // The pool is not checked yet, or a setting is wrong. Running VMs may be unaffected.
  timed_out,  // Ceph does not answer, so the disk I/O of the host's VMs hangs.
};

// A host's last view of the Ceph pool. It is empty on a host without Ceph.
struct PoolContents {
  std::vector<InstanceName> disks;          // The instances with a disk that is not retained.
  std::optional<std::uint64_t> free_bytes;  // None if it is unknown.
  PoolAccess access = PoolAccess::none;     // A host that cannot use the pool lists no `disks`.
  std::vector<InstanceName> importing{};    // The instances with volumes of an unfinished import.
};

// What a host knows of one of its current disks, with or without a VM.
struct DiskFacts {
  std::uint64_t root_bytes = 0;  // The size of the root disk as the guest sees it; 0 if unknown.
  bool stateful = false;         // A stateful VM has used this local disk last.
  bool operator==(const DiskFacts&) const = default;
};

// Maps an instance to the error of one of the small files that describe its disk, replicas,
// retained disks or standby on a host. Such a replica or retained disk is not listed, but it is not
// missing.
using UnreadableFiles = std::map<InstanceName, std::string>;

// What a running VM has open, but would not find at its next start.
struct LostFiles {
  // Maps the path of each writable disk that was deleted, moved or replaced to the link below /proc
  // that still leads to its data. The link is empty unless the file is known to be deleted.
  std::map<std::string, std::string> disks{};
  std::string changed_image{};  // The path of its base image, if that has other content now.
  bool operator==(const LostFiles&) const = default;
};

// A volume as a storage driver provides it to the hypervisor.
struct VolumeDisk {
  std::string name;  // A key of VmSettings::volumes.
  std::string path, format;
};

// What happens to the local disk that an action removes.
enum class Disposal {
  retain,           // The disk moves to the host's retention area.
  retain_stateful,  // The disk moves to the retention area, and is never evicted to free space.
  erase,  // The disk is deleted: an administrator asked for it, or all its data is elsewhere.
};

// Why a disk is moved to the retention area.
struct RetentionReason {
  std::string text;       // For `agentctl disk list`.
  bool switched = false;  // See RetainedDisk::switched.
};

// A superseded disk in the retention area of a host.
struct RetainedDisk {
  std::string id;  // Eight random hexadecimal digits.
  InstanceName instance;
  std::string image;  // The base image, as the manifest named it.
  bool stateful = false;
  Incarnation last;         // The last VM that ran on it.
  std::uint64_t bytes = 0;  // Space that it occupies.
  // Seconds since 1970 on the host's wall clock. A later disk of an instance never has an earlier
  // `retained_at`, and `expires_at` moves when the clock is set (RetentionTimers).
  std::int64_t retained_at = 0, expires_at = 0;
  std::string reason;
  // The disk was retained because another existing disk took its place, usually through `disk
  // restore`. That command never chooses such a disk by itself, because a retry would undo the
  // restore. The RBD disks of a deleted resource are marked too.
  bool switched = false;
  bool pooled = false;  // The disk is in the Ceph pool, and every host with Ceph lists it.
  // The entry is a local root disk without its volumes, or the reverse. A restore needs the rest
  // beside it.
  bool partial = false;
  // The disk is a replica from before a start, and is needed only if the disk turns out to be
  // damaged.
  bool spare = false;
  bool outdated_replica = false;  // The disk may lack the latest writes, so a restore needs its ID.
  std::set<std::string> only_volumes{};  // The names of its volumes, if it has no root disk.
  std::string storage_class{};
  bool resumable = false;  // The next start of the instance takes this disk of the pool back.
  bool operator==(const RetainedDisk&) const = default;
};

// Size and free space of the file system that holds a host's disks, in bytes.
struct DiskSpace {
  std::uint64_t total = 0, free = 0;
};

// The VMs whose latest writes an instance has continued without. Their incarnations are in
// [from, until). `until` is zero until the next VM has run.
struct LeftBehind {
  Incarnation from{}, until{};
  bool operator==(const LeftBehind&) const = default;
};

// The catalog's record of where an instance has written data. It lets a leader without a report
// from a host distinguish a new instance from one whose disk is on that host. Only stateful
// instances, instances with external disks and instances with a pending restore have one.
struct DiskRecord {
  InstanceName instance;
  ResourceName resource;
  // The newest VM that is known to have run, and its host. Both are zero before the first one.
  HostId host;
  Incarnation incarnation;
  bool local = false;  // The VM of `incarnation` had a local disk.
  // The host where a newer VM may have run. It is stored before the start or resume is sent.
  HostId next_host;
  bool abandoned = false;     // An administrator has given up the local disk on `host`.
  StorageIdentities storage;  // The external storage that the instance has written to.
  // One of its sources that a host has reported as open to late writes. A new leader has no report
  // from a lost host.
  std::string late_writes{};
  // The retained disk that an administrator wants back, and its host; empty when there is none.
  std::string restore;
  HostId restore_host;
  ReplicationRecord replication{};
  bool reset = false;  // An administrator wants the disk retained and replaced by a new one.
  // The declared volumes that a VM has mounted, so that their data has left the root disk.
  std::set<std::string> volumes{};
  // The instance is surplus, and its disk has not been seen since `host` was last offline. A
  // missing disk then counts as lost, and not as purged or expired.
  bool may_be_lost = false;
  // Identifies the last event that may have set the data back in time. See note_data_rollback().
  std::string last_rewind{};
  // The ID of the retained disk that `agentctl undelete` gives back, until a VM has run on it.
  std::string undeleted{};
  // If the host of that disk was offline, its ID is unknown. Its last VM is then in [from, until).
  Incarnation undeleted_from{}, undeleted_until{};
  std::vector<LeftBehind> left_behind{};  // The retained disks of these VMs do not expire.

  bool operator==(const DiskRecord&) const = default;
};

}  // namespace cierzo
