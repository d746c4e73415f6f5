// Images, and the overlays that instances write to. Files only: no hypervisor, no state in memory.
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
#include "resources/storage/local/retention_area.hpp"

namespace cierzo {

// Throw Refused where a file cannot be looked at, read or made. May be called from several threads,
// but for one instance by one only.
//
// Beside each overlay NAME.qcow2 that is made here stands NAME.owner, made before it and removed
// after it. A file of the folder without one is somebody else's, whatever its name: it is not
// listed, not used and never removed. It says which disk it is, and which copy had it last.
//
// The folder may be a file system of its own, and not be mounted yet, or not any more. What is seen
// then is not the absence of disks: where it was one when an agent started, everything is refused
// until it is one again.
class Disks {
 public:
  // Makes state_directory/disks, /console, /seeds and /nvram where they are missing, 0711: QEMU
  // runs as a user of its own (Debian: libvirt-qemu) and must pass through. Clears away what an
  // earlier process was making when it ended; where the folder is not mounted yet overlays() does
  // that. Precondition: no other process uses the folder.
  Disks(std::string images_directory, std::string state_directory);

  // Every image of the folder (*.qcow2, *.raw, *.img), by name and by absolute path. The digest is
  // of size, time of change and inode.
  [[nodiscard]] std::map<std::string, std::string> images() const;

  // A name in the folder or an absolute path, with its sidecar: beside `web.qcow2` the file
  // `web.qcow2.yaml` may name `kernel`, `initrd` (paths relative to it) and `cmdline`.
  // Refuses with not_found where there is no such image.
  [[nodiscard]] Image find(const std::string& name) const;

  // Whole, or Refused: a disk that is not listed counts as not there.
  [[nodiscard]] std::map<InstanceName, DiskUse> overlays() const;
  [[nodiscard]] std::string overlay_path(const InstanceName& name) const;
  [[nodiscard]] std::string console_path(const InstanceName& name) const;
  // Of the variables of UEFI. libvirt makes the file; it goes with the disk that it belongs to.
  [[nodiscard]] std::string nvram_path(const InstanceName& name) const;

  // Makes sure that the instance has an overlay of the image, with mode 0600. Returns true when the
  // overlay is new: there was none, `new_disk` asks for one, or the manifest names another image.
  // The disk that a new one supersedes is retained. When the manifest goes back to an earlier
  // image, the retained disk of that image is used again.
  //
  // Refuses when a foreign file has the overlay's name, when `existing_disk` is not met, and when
  // the image was changed under the disk, which holds only the blocks that differ from it.
  bool prepare(const StartVm& start, const Image& image) const;

  // That copy is about to run on the overlay. On the disk when this returns; nothing where a later
  // one is known, or the instance has no overlay here.
  void note_use(const InstanceName& name, const Incarnation& copy) const;

  // Makes ready for a domain that is on its way here, with or without a disk of its own (`bytes`:
  // its size). Until arrived(), what there is of it counts as nothing: overlays() lacks it, and
  // prepare() begins anew. Refuses where there is a disk that did not come so.
  void expect(const Instance& instance, const Image& image,
              std::optional<std::uint64_t> bytes) const;
  [[nodiscard]] bool is_expected(const InstanceName& name) const;
  // Durable when it returns: from now on its disk is the true one, and has the name that it had
  // where it comes from, also for the cloud-init of its next boot.
  void arrived(const InstanceName& name, const std::string& disk_id) const;
  [[nodiscard]] std::vector<InstanceName> expected() const;
  // Of its overlay, as its guest sees it; 0: there is none.
  [[nodiscard]] std::uint64_t size(const InstanceName& name) const;

  // Was the overlay made in place of another one, on this host or a lost one? Its owner says so, as
  // long as it is there: also of the next domain that is made on it.
  [[nodiscard]] bool is_fresh(const InstanceName& name) const;

  // Names the overlay that is there now: another one has another, and one that comes back its own.
  // Of an instance without any, whose disk is the image itself, it is the same on every host.
  [[nodiscard]] std::string disk_id(const InstanceName& name) const;

  // Makes the disk that a cloud-init reads (nocloud_seed.hpp) of these files, anew, and returns its
  // path. Only its owner can read it: libvirt makes that the user QEMU runs as.
  [[nodiscard]] std::string make_seed(const InstanceName& name,
                                      const std::map<std::string, std::string>& files) const;

  // Deletes overlay, seed and console. Success when there are none of ours.
  void remove(const InstanceName& name) const;
  // Like remove(), but moves an overlay that a VM has run on into the retention area.
  void retain(const InstanceName& name, bool stateful, const RetentionReason& reason) const;
  // Exchanges the overlay, if there is one, for a retained disk.
  void restore(const InstanceName& name, const RestoreDisk& restore) const;
  [[nodiscard]] const RetentionArea& retention() const { return retention_; }

 private:
  [[nodiscard]] std::string owner_path(const InstanceName& name) const;
  [[nodiscard]] std::string seed_path(const InstanceName& name) const;
  [[nodiscard]] std::string expected_path(const InstanceName& name) const;
  // Of the files that end so.
  [[nodiscard]] std::vector<InstanceName> named(std::string_view suffix) const;
  void make_overlay(const Image& image, std::optional<std::uint64_t> bytes,
                    const std::string& path) const;
  [[nodiscard]] DiskOwner owner_of(const InstanceName& name) const;
  // Reads the owner file, and writes what `change` makes of it.
  void change_owner(const InstanceName& name, const std::function<void(DiskOwner&)>& change) const;
  [[nodiscard]] bool reuse_overlay(const StartVm& start, const Image& image,
                                   const std::string& sample) const;
  void set_aside(const InstanceName& name, bool stateful, const RetentionReason& reason,
                 bool image_changed) const;
  void bring_back(const InstanceName& name, const std::string& id, const Incarnation& last) const;
  void follow_image(const InstanceName& name, const Image& image, const std::string& sample) const;
  void check_mounted() const;
  void clear_unfinished() const;

  std::string state_folder_;
  std::string images_folder_, disks_folder_, console_folder_, seeds_folder_, nvram_folder_;
  RetentionArea retention_;
  mutable std::mutex owners_;  // While one is changed: a survey notes which copies run.
  mutable std::mutex clearing_;
  mutable bool cleared_ = false;
};

// Could a file of this name in the images' folder be an image? *.qcow2, *.raw, *.img; no path.
[[nodiscard]] bool is_image_name(const std::string& name);

// Size, time of change and inode of a file: another one where it was changed. Empty: there is none.
[[nodiscard]] std::string file_identity(const std::string& path);

// What a qcow2 file says it is an overlay of; empty: nothing, or it is no qcow2 file.
[[nodiscard]] std::string backing_file(const std::string& path);

}  // namespace cierzo
