// The index: what a cluster stores about its disks in the pool itself, as the metadata of the empty
// image PREFIX.index. Pure. (docs/design/STORAGE.md, "Ceph RBD")
//
//   cluster/ID        the cluster that owns the prefix; the value identifies the index
//   disks/INSTANCE/V  an ImageSet of the instance; the version V of the latest command is current
//   deleted/INSTANCE/V  its resource was deleted, so no start uses disks of a lower version
//   retained/ID       a Retained disk set
//   writer/ID         the Writer of a VM that may exist
//   trash/IMAGE       an image that is deleted once no disk set has it
//
// The keys and their JSON values are a stored format.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/storage/disk_rules.hpp"
#include "resources/storage/rbd/pool.hpp"

namespace cierzo::rbd {

struct Device {
  std::string name;  // Of the RBD image. It never changes.
  std::uint64_t bytes = 0;
  bool operator==(const Device&) const = default;
};

// The disks of one instance.
struct ImageSet {
  std::string id;     // Identifies the root disk: eight random hexadecimal digits.
  std::string image;  // The root disk's base image, as the manifest named it.
  Device root;        // It has no name in a retained set that has only volumes.
  std::map<std::string, Device> volumes;
  bool fresh = false;  // RootDisk::fresh
  bool operator==(const ImageSet&) const = default;
};

struct Retained {
  InstanceName instance;
  ImageSet disks;
  RetentionCause cause = RetentionCause::replaced;
  bool stateful = false;
  std::int64_t at = 0;  // Seconds since 1970.
  std::string reason;
  VolumePaths left_in_use{};  // The volumes that stayed when its root disk was retained.
  std::string version{};      // version_of() the command that retained it, if it may return.
};

// The Ceph clients of one QEMU process.
struct Writer {
  InstanceName instance;
  std::string cluster, host;  // The cluster ID and the host's state ID.
  Incarnation incarnation;
  Clients clients;
};

inline constexpr const char* cluster_key = "cluster/";
inline constexpr const char* deleted_key = "deleted/";
inline constexpr const char* disks_key = "disks/";
inline constexpr const char* retained_key = "retained/";
inline constexpr const char* writer_key = "writer/";
inline constexpr const char* trash_key = "trash/";

// The maps are ordered by the part of the key after the slash.
struct Index {
  std::map<std::string, std::string> clusters;
  std::map<InstanceName, std::vector<std::string>> deleted_keys;
  std::map<InstanceName, ImageSet> disks;
  std::map<InstanceName, std::vector<std::string>> disks_keys;  // The current one is last.
  std::map<std::string, Retained> retained;  // Without entries that are also current.
  // The entries of `retained/` that have only volumes, all of which are current again.
  std::map<std::string, InstanceName> restored_volumes;
  std::map<std::string, Writer> writers;
  std::set<std::string> trash;  // Without the images of any disk set.
};

// Throws Refused for an entry that cannot be read, because an omitted disk would be replaced.
[[nodiscard]] Index read_index(const Metadata& metadata);

// The last part of a version, which names the command that has written it.
struct Author {
  std::string cluster;
  Incarnation incarnation;
};

// Returns the key for the instance's next ImageSet. Ceph's tools have no compare-and-swap, so a
// host that was lost during a start can write long after its successor. Its version then loses,
// because it has the lower incarnation.
[[nodiscard]] std::string next_disks_key(const Index& index, const InstanceName& name,
                                         const Author& author);

// Returns a key with the number 0, which yields to the other versions of the same command.
[[nodiscard]] std::string fallback_disks_key(const InstanceName& name, const Author& author);

// The version of a command, as the last part of a key.
[[nodiscard]] std::string version_of(const Author& author);

// True when a later command of the author's cluster has written a version.
[[nodiscard]] bool has_newer_version(const Index& index, const InstanceName& name,
                                     const Author& author);

[[nodiscard]] std::string encode(const ImageSet& disks);
[[nodiscard]] std::string encode(const Retained& retained);
[[nodiscard]] std::string encode(const Writer& writer);

[[nodiscard]] std::set<std::string> images_of(const ImageSet& disks);

}  // namespace cierzo::rbd
