// Finds the files that a running VM has open, and that are no longer in their place.
// (docs/design/STORAGE.md, "Lost files")
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "resources/model/vm_metadata.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

// True when any process has a file open that was deleted at this path. It reads all of /proc.
[[nodiscard]] bool is_deleted_but_open(const std::string& path);
// True when a running QEMU was started with a disk at this path. The file may have moved since.
[[nodiscard]] bool is_disk_of_qemu_process(const std::string& path);

// Any thread may use this class. Its calls block, and do not throw.
class LostFileFinder {
 public:
  // `disks` must outlive this object.
  explicit LostFileFinder(const Disks& disks) : disks_(disks) {}

  // `vm` has local or replicated disks. A file that cannot be examined does not count as lost.
  [[nodiscard]] LostFiles find(const VmMetadata& vm, int pid) const;

 private:
  [[nodiscard]] std::string find_changed_image(const InstanceName& name) const;

  struct ImageSample {
    std::string identity, sample;
  };

  const Disks& disks_;
  mutable std::mutex mutex_;  // For `samples_`. It is never held during I/O.
  mutable std::map<std::string, ImageSample> samples_;  // By the path of the image.
};

}  // namespace cierzo
