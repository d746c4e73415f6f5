// Base images, and the qcow2 overlays that instances write to. All state is in files.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resources/model/action.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/image.hpp"
#include "resources/os/named_lock.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/retention_area.hpp"

namespace cierzo {

// The methods throw Refused when a file operation fails. Several threads may call them, but only
// one at a time for each instance.
//
// Each overlay NAME.qcow2 has an owner file NAME.owner, which is created before it and removed
// after it. The owner file identifies the disk and the last VM that used it. A file without one is
// foreign, and is never listed, used or removed.
//
// The volumes in NAME.volumes/ belong to the overlay. Whenever it moves to the retention area they
// are linked there too, even if they stay in use, so that a crash never separates them from it.
//
// All files of a disk are in one storage class. While that is unavailable, every call for the
// instance fails, even one that only returns a path.
class Disks {
 public:
  // Creates disks/, console/, seeds/ and nvram/ in the state directory. Cleans up after an earlier
  // process, or leaves that to overlays() if the disks are not mounted yet. Precondition: no other
  // process uses the directory. `host` is as for DirectoryClaims.
  Disks(std::string images_directory, std::string state_directory,
        const ClassDirectories& classes = {}, const std::string& host = {});

  // Maps the name and the absolute path of each image (*.qcow2, *.raw, *.img) to its
  // file_identity().
  [[nodiscard]] std::map<std::string, std::string> images() const;

  // Resolves a name in the image directory or an absolute path, or refuses with `not_found`. The
  // sidecar of `web.qcow2` is `web.qcow2.yaml`, and may set `kernel`, `initrd` (relative paths) and
  // `cmdline`. An empty `format` stands for format_of() the file.
  [[nodiscard]] Image find(const std::string& name, const std::string& format = {}) const;
  // The file that find() looks for, which need not exist.
  [[nodiscard]] std::string image_path(const std::string& name) const;
  // Like find(), for the shared disk that an instance is about to write to. It records the format.
  [[nodiscard]] Image find_shared(const Instance& instance) const;

  // Lists all overlays or throws, because a disk that is not listed counts as missing. An
  // overlay whose owner file cannot be read is listed as such, and added to `unreadable`.
  [[nodiscard]] std::map<InstanceName, DiskUse> overlays(
      UnreadableFiles* unreadable = nullptr) const;
  [[nodiscard]] std::string overlay_path(const InstanceName& name) const;
  // Maps the name of each volume that the instance has here to its file,
  // DISKS/INSTANCE.volumes/VOLUME.qcow2.
  [[nodiscard]] std::map<std::string, std::string> volumes(const InstanceName& name) const;
  // Like volumes(), but includes the overlay, which has the empty name. `attached` limits the
  // volumes.
  [[nodiscard]] VolumePaths files(const InstanceName& name,
                                  const Volumes* attached = nullptr) const;
  // The file with the stamp that the disk's files must have (disk_check.hpp). It is removed when
  // one of them is replaced on purpose.
  [[nodiscard]] std::string stamp_path(const InstanceName& name) const;
  [[nodiscard]] std::string console_path(const InstanceName& name) const;
  // The working copy of the UEFI variables. Each start replaces it.
  [[nodiscard]] std::string nvram_path(const InstanceName& name) const;

  // Carries out plan_start(), and returns true when the overlay is new. The files have mode 0600.
  // It also refuses when a foreign file has the overlay's name, and when the image was changed
  // under the disk, which holds only the blocks that differ from it.
  bool prepare(const StartVm& start, const Image& image) const;

  // Records durably that this incarnation is about to run on the overlay. Does nothing if a later
  // one is recorded, or if there is no overlay.
  void note_use(const InstanceName& name, const Incarnation& incarnation) const;
  // Sets DiskOwner::sized.
  void set_root_size_reserved(const InstanceName& name, bool is_promised) const;

  // Records durably that a rollback is about to change the files, or that the one with this ID has
  // finished. In between, require_complete() and prepare() refuse.
  void note_rollback(const InstanceName& name, const std::optional<std::string>& finished) const;
  void require_complete(const InstanceName& name) const;
  // Prepares for an incoming live migration, with an empty disk of size `bytes` if the disk is
  // copied. Until finish_incoming_migration(), overlays() omits that disk and prepare() replaces
  // it. Refuses if the instance already has a regular disk here.
  void prepare_incoming_migration(const Instance& instance, const Image& image,
                                  std::optional<std::uint64_t> bytes) const;
  // Hard-links these files as the disk of an incoming migration that copies no disk. Removing that
  // disk leaves the original files unchanged.
  void link_files_for_migration(const Instance& instance, VolumePaths files, DiskOwner owner) const;
  [[nodiscard]] bool has_incoming_migration(const InstanceName& name) const;
  // Records durably that the migration is complete. The disk gets its ID from the source, also in
  // the cloud-init seed.
  void finish_incoming_migration(const InstanceName& name, const std::string& disk_id) const;
  [[nodiscard]] std::vector<InstanceName> list_incoming_migrations() const;
  // The overlay's size as the guest sees it; 0 if there is none.
  [[nodiscard]] std::uint64_t size(const InstanceName& name) const;
  // The bytes that the volumes, and the overlays of a declared size, may still allocate.
  [[nodiscard]] std::uint64_t promised_bytes(const std::string& storage_class = {}) const;

  // True when the overlay was created in place of another one, on this host or a lost one. This
  // stays true for later VMs on the overlay.
  [[nodiscard]] bool is_replacement_disk(const InstanceName& name) const;

  // Identifies the current overlay. A restored overlay has its earlier ID again. Without an
  // overlay, as with a shared disk, the ID is the same on every host.
  [[nodiscard]] std::string disk_id(const InstanceName& name) const;

  [[nodiscard]] DiskOwner owner_of(const InstanceName& name) const;

  // The fingerprint_image() the image when the overlay was created on it; empty if that is not
  // known.
  [[nodiscard]] std::string image_sample(const InstanceName& name) const;

  // Recreates the cloud-init seed (nocloud_seed.hpp) from these files, and returns its path. Only
  // its owner can read it, and libvirt makes QEMU's user the owner.
  [[nodiscard]] std::string make_seed(const InstanceName& name,
                                      const std::map<std::string, std::string>& files) const;

  // Deletes the overlay, the volumes, the seed and the console log. Succeeds when there are none.
  void remove(const InstanceName& name) const;
  // Like remove(), but moves an overlay that a VM has run on into the retention area.
  void retain(const InstanceName& name, bool stateful, const RetentionReason& reason) const;
  // Retains those of these volumes that exist, so that the next start creates them again.
  void give_up_volumes(const InstanceName& name, const std::set<std::string>& names,
                       const std::string& reason) const;
  // Carries out plan_restore().
  void restore(const InstanceName& name, const RestoreDisk& restore) const;
  // Refuses with `not_found` when there is no such disk.
  [[nodiscard]] DiskSet describe_retained(const InstanceName& name, const std::string& id) const;
  [[nodiscard]] const RetentionArea& retention() const { return retention_; }
  [[nodiscard]] const StorageClasses& classes() const { return classes_; }
  // The directory of the class that has the instance's disk.
  [[nodiscard]] std::string directory_of(const InstanceName& name) const {
    return classes_.directory_of(name);
  }

 private:
  friend class StandbyDisks;
  friend class DiskMover;

  [[nodiscard]] std::string owner_path(const InstanceName& name) const;
  [[nodiscard]] std::string volumes_path(const InstanceName& name) const;
  [[nodiscard]] DiskFiles files_of(const InstanceName& name) const;
  [[nodiscard]] std::string seed_path(const InstanceName& name) const;
  [[nodiscard]] std::string migration_marker_path(const InstanceName& name) const;
  // Returns none without an owner file, and for a disk that has not arrived.
  [[nodiscard]] std::optional<DiskUse> use_of(const InstanceName& name) const;
  void update_note(const InstanceName& name) const;
  // Reads the owner file, and writes what `change` makes of it.
  void change_owner(const InstanceName& name, const std::function<void(DiskOwner&)>& change) const;
  [[nodiscard]] InstanceDisks describe(const InstanceName& name) const;
  void make_root_disk(const StartVm& start, const StartPlan& plan, const Image& image,
                      const std::string& sample) const;
  void retain_volumes(const InstanceName& name, const VolumePaths& paths,
                      const std::string& reason) const;
  void clear_volumes(const InstanceName& name) const;
  void restore_volumes(const InstanceName& name, const RestoreDisk& restore,
                       const DiskRestorePlan& plan) const;
  void remove_vm_files(const InstanceName& name) const;
  void remove_root_disk(const InstanceName& name) const;
  void set_aside(const InstanceName& name, bool stateful, const Supersession& why) const;
  void bring_back(const InstanceName& name, const std::string& id, const Incarnation& last) const;
  void rebase_onto_moved_image(const InstanceName& name, const Image& image,
                               const std::string& sample) const;
  void clear_unfinished() const;
  // Serializes the changes of the instance's owner file and note, which a poll also makes.
  [[nodiscard]] NamedLock lock_owner(const InstanceName& name) const;

  std::string state_directory_;
  std::string images_directory_, console_directory_, seeds_directory_, nvram_directory_;
  StorageClasses classes_;
  RetentionArea retention_{classes_};
  mutable std::mutex clearing_;
  mutable std::set<std::string> cleared_;  // Storage classes.
};

// True for a valid file name of an image: *.qcow2, *.raw or *.img, without a path.
[[nodiscard]] bool is_image_name(const std::string& name);

// Returns why no VM can boot from the file, and what to do. Empty if one can, or if it is missing.
[[nodiscard]] std::string image_file_problem(const std::string& path);

// Reads the sidecar of an image (Disks::find()); none if it does not exist. Throws Refused.
[[nodiscard]] std::optional<DirectKernel> read_sidecar(const std::string& path);

// Disks::overlay_path() in the default class, for another process than the agent.
[[nodiscard]] std::string overlay_path_in(const std::string& state_directory,
                                          const InstanceName& name);

// Returns the start of a file, or less if it is shorter or cannot be read.
[[nodiscard]] std::string first_bytes(const std::string& path, std::size_t count);

// Combines the size, modification time and inode of a file, to detect changes. Empty if it is
// missing.
[[nodiscard]] std::string file_identity(const std::string& path);

// Fingerprints an image without reading all of it: its size, samples from all over it, and the
// start of the first partition, where the file system records its last write.
[[nodiscard]] std::string fingerprint_image(const std::string& path);

// True when the path leads to the root disk or a volume of an instance. It looks only beside the
// file, so a storage class that hangs elsewhere does not block it.
[[nodiscard]] bool is_managed_disk(const std::string& path);

}  // namespace cierzo
