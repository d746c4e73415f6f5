// The interfaces to the storage of one host. Every call blocks. Calls may come from several threads
// at once, but only one at a time changes the disk of an instance.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/common/outcome.hpp"
#include "resources/common/secret.hpp"
#include "resources/model/action.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/image.hpp"
#include "resources/model/storage/disk.hpp"
#include "resources/model/storage/storage_class.hpp"
#include "resources/model/vm_metadata.hpp"
#include "resources/storage/disk_rules.hpp"
#include "resources/storage/retention.hpp"

namespace cierzo {

class TaskControl;

// Prefix of the identity of a file whose directory has no marker yet. It is good for finding two
// names of one file on one host, but no VM is started on it.
inline constexpr const char* unmarked_identity = "unmarked:";

struct ClassUsage {
  DiskSpace space{};
  std::uint64_t promised_bytes = 0;  // The part of `space.free` that declared sizes may still take.
  // Why the class is unavailable; usually empty. Only its current disks are listed then.
  std::string problem{};
  std::string file_server{};  // As in ClassCapacity.
};
using ClassUsages = std::map<std::string, ClassUsage>;  // By storage class.

struct DiskInventory {
  std::map<InstanceName, DiskUse> overlays;  // The managed disks, with or without a VM.
  std::vector<RetainedDisk> retained;        // `expires_at` is not filled in.
  ClassUsages classes;
  std::int64_t wall_time = 0;  // Seconds since 1970, on the clock of RetainedDisk::retained_at.
  PoolContents pool{};
  RetentionAges retention_ages{};  // From the last HostStorage::store_retention_ages().
  std::map<InstanceName, DiskFacts> facts{};
  std::vector<std::string> unknown_files{};  // As in HostInventory.
  UnreadableFiles unreadable_files{};
};

// The details that a hypervisor needs to attach a VM's root disk and its volumes.
struct RootDisk {
  std::string path, format;
  std::string nvram_path;             // The place for the working copy of the UEFI variables.
  bool fresh = false;                 // The disk was created in place of another one.
  std::vector<VolumeDisk> volumes{};  // One for each of the instance's volumes, ordered by name.
  std::optional<CephLogin> ceph{};    // With it, the paths are "POOL/IMAGE".
  Secret ceph_key{};
  std::vector<BackingFile> backing{};  // The files below the root disk, nearest first.
};

// The parts of a disk that may have data: the length in bytes at each offset.
using AllocatedRanges = std::map<std::uint64_t, std::uint64_t>;

// What a backup needs to know about an instance's disks, apart from their content.
struct BackupSource {
  std::string root_file;        // Empty if the root disk is not a file.
  std::string shared_format;    // The format of a shared disk; otherwise empty.
  std::string disk_id;          // DiskOwner::id; empty if the disk has none.
  std::string base_identity{};  // The identity changes with the images below the root disk.
};

// The disks of an instance from a backup, as raw files in a work directory. Without a root disk,
// only the volumes are restored.
struct FetchedDisks {
  std::map<std::string, std::string> files;  // By volume. The root disk has the empty name.
  std::string disk_id, shared_format;        // As in BackupSource.
};

// Identifies a host in storage that several clusters may share.
struct StorageOwner {
  std::string cluster;  // The cluster ID; empty until the host has joined a cluster.
  std::string host;     // The state ID.
  std::vector<std::string> former_clusters{};  // The IDs from which the cluster was recovered.
  bool operator==(const StorageOwner&) const = default;
};

// How a VM came to be paused when it claims its disks.
enum class Claim { created, arrived, paused };

// The storage operations that the agent calls directly, because they concern no VM. None throws.
class HostStorage {
 public:
  HostStorage() = default;
  HostStorage(const HostStorage&) = delete;
  HostStorage& operator=(const HostStorage&) = delete;
  virtual ~HostStorage() = default;

  // Deletes a retained disk. Fails with `not_found` when there is no such disk.
  [[nodiscard]] virtual Outcome purge(const InstanceName& instance, const std::string& id) = 0;

  // Stores the ages of all retained disks on this host, also of those in the Ceph pool. A failure
  // is ignored, because the disks are then only kept longer.
  virtual void store_retention_ages(const RetentionAges& /*ages*/) {}

  // The identity of the storage behind the source of an external disk; empty when the host has no
  // such disk. A local or unmarked identity lacks the host's id, which the caller adds. Only with
  // `mark` may the call create a marker file. It hangs as long as the storage does.
  [[nodiscard]] virtual std::string identify(const std::string& source, bool mark) = 0;
  // True if a VM that is killed on this host could still write to a source that other hosts share.
  // It hangs as long as the storage does.
  [[nodiscard]] virtual bool allows_late_writes(const std::string& /*source*/) { return false; }

  // Sets the identity under which this host uses the Ceph pool. It does not block.
  virtual void set_owner(const StorageOwner& /*owner*/) {}
  // Fences the instance's VMs, and retains or deletes its disk in the Ceph pool. Succeeds when
  // there is none.
  [[nodiscard]] virtual Outcome remove_ceph_disk(const InstanceName& /*name*/,
                                                 const RemoveDisk& /*removal*/,
                                                 const RetentionReason& /*reason*/) {
    return {};
  }
};

// A storage driver provides the root disks of one or more kinds (storage_traits.hpp) to a compute
// driver. The methods declared here throw Refused (resources/os/error.hpp) when they fail. Those
// that change a disk require that no VM has it, except for note_use(), set_root_size_reserved() and
// finish_incoming_migration().
class StorageDriver : public HostStorage {
 public:
  // Adds this driver's disks. It fails rather than omit one, because a missing disk is replaced.
  virtual void list(DiskInventory& disks) const = 0;

  // Resolves the name of an image in a manifest. Refuses with `not_found` when there is none.
  [[nodiscard]] virtual Image find_image(const std::string& name) const = 0;
  // Like find_image(), for the image that the instance is about to be started on.
  [[nodiscard]] virtual Image image_to_start(const Instance& instance) const {
    return find_image(instance.image);
  }
  // Makes sure that the instance has a root disk, and retains a disk that a new one supersedes.
  virtual void prepare(const StartVm& start, const Image& image) = 0;
  // Describes the disk that prepare() or prepare_incoming_migration() provided.
  [[nodiscard]] virtual RootDisk root_disk(const StartVm& start, const Image& image) const = 0;
  // Returns the whole content of a small volume of a RootDisk, which a paused VM may have open.
  [[nodiscard]] virtual std::string read_volume(const VolumeDisk& volume) const = 0;
  // Identifies the instance's current disk. A restored disk has its earlier id again.
  [[nodiscard]] virtual std::string disk_id(const InstanceName& name) const = 0;
  // Writes these files to a new NoCloud disk for cloud-init, and returns its path.
  [[nodiscard]] virtual std::string make_seed(const InstanceName& name,
                                              const std::map<std::string, std::string>& files) = 0;
  // Called for a paused VM that has opened its disks, before each start or resume of its CPUs. It
  // makes sure that a later VM can fence this one. Returns false if this one must never run again.
  [[nodiscard]] virtual bool claim(const InstanceName& /*name*/, const Incarnation& /*incarnation*/,
                                   Claim /*claim*/) {
    return true;
  }
  // Records durably that this incarnation is about to write to the disk.
  virtual void note_use(const InstanceName& name, const Incarnation& incarnation) = 0;
  // Called when a running VM has got or lost its `disk_size`. See ClassUsage::promised_bytes.
  virtual void set_root_size_reserved(const InstanceName& /*name*/, bool /*is_promised*/) {}
  // Checks the files of a VM whose process has this ID. It does not throw.
  [[nodiscard]] virtual LostFiles find_lost_files(const VmMetadata& /*vm*/, int /*pid*/) const {
    return {};
  }
  // Called when the instance's VM has just been stopped. It does not throw.
  virtual void note_stop(const InstanceName& /*name*/) {}

  // Retains or deletes the disk, and succeeds when there is none. A disk on which no VM has run is
  // always deleted. `agentctl disk list` shows the `reason`.
  virtual void remove(const InstanceName& name, Disposal disposal,
                      const RetentionReason& reason) = 0;
  // Exchanges the disk for a retained one. Refuses with `not_found` when that is not this driver's.
  virtual void restore(const InstanceName& name, const RestoreDisk& restore) = 0;
  // Continues a move to another storage class. A driver without classes does nothing.
  virtual void move(const InstanceName& /*name*/, const MoveDisk& /*move*/) {}

  // Returns the files of a retained disk, or refuses like restore(). A driver without files
  // returns none.
  [[nodiscard]] virtual std::optional<DiskSet> find_retained_files(
      const InstanceName& /*name*/, const std::string& /*id*/) const {
    return std::nullopt;
  }

  // Describes the disks of a VM for a backup. Only the name, kind, image and format are read.
  [[nodiscard]] virtual BackupSource backup_source(const Instance& instance) const = 0;
  // Returns the qcow2 files of an instance that has no VM, by volume. Returns none unless they are
  // on this host, because another host could otherwise start a VM on them meanwhile.
  [[nodiscard]] virtual std::map<std::string, std::string> files_of_stopped_vm(
      const Instance&) const {
    return {};
  }
  // Finds the data of a disk whose holes QEMU cannot see, and returns none for any other. `path` is
  // as in RootDisk. It ends soon after the task is canceled.
  [[nodiscard]] virtual std::optional<AllocatedRanges> find_allocated(const std::string& /*path*/,
                                                                      const TaskControl&) const {
    return std::nullopt;
  }
  // Makes the files a retained disk with this ID, which only restore() puts into use. It changes
  // nothing else, and succeeds if that disk exists. It may consume the files, and blocks for as
  // long as the copy takes. `directory` is scratch space on the file system of the disks.
  virtual void adopt(const Instance& instance, const std::string& id, const FetchedDisks& disks,
                     const std::string& reason, const std::string& directory,
                     TaskControl& control) = 0;

  // The source of a live migration: the size of the disk that is copied, as the guest sees it, and
  // its path. The size is zero when this driver has no such disk.
  [[nodiscard]] virtual std::uint64_t migrated_disk_size(const InstanceName& name) const = 0;
  [[nodiscard]] virtual std::string migrated_disk_path(const InstanceName& name) const = 0;
  // For the destination of a live migration: prepare_incoming_migration() records durably that a VM
  // is arriving, and creates an empty disk if the disk is copied. That disk counts as missing until
  // finish_incoming_migration() gives it the source's id.
  virtual void prepare_incoming_migration(const Instance& instance, const Image& image,
                                          std::uint64_t bytes) = 0;
  [[nodiscard]] virtual bool has_incoming_migration(const InstanceName& name) const = 0;
  [[nodiscard]] virtual std::vector<InstanceName> list_incoming_migrations() const = 0;
  virtual void finish_incoming_migration(const InstanceName& name, const std::string& disk_id) = 0;
};

}  // namespace cierzo
