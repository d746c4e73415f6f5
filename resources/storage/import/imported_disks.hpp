// Hands the disks of an imported VM to the agent of this host, as a retained disk. The planner
// puts that into use (docs/design/STORAGE.md, "Imported VMs"). The calls throw Refused.
#pragma once
#include <map>
#include <string>

#include "resources/common/ids.hpp"
#include "resources/storage/import/staged_file.hpp"

namespace cierzo {

class ImportedDisks {
 public:
  // `id` is the imported_disk_id().
  ImportedDisks(const std::string& disks_directory, InstanceName instance, const std::string& id);

  // Where the volumes must be staged.
  [[nodiscard]] const std::string& staging_directory() const { return disks_; }

  // True if an earlier store() with this origin has finished.
  [[nodiscard]] bool has(const std::string& origin) const;
  // Deletes what an earlier import has left.
  void discard() const;
  // Makes the retained disk: an empty overlay of the image at `image_path`, and these qcow2 files
  // as its volumes. It appears at once or not at all. `origin` is a digest of the source.
  void store(const std::string& image_path, const std::map<std::string, StagedFile>& volumes,
             const std::string& origin) const;

 private:
  InstanceName instance_;
  std::string disks_;
  std::string entry_;  // Relative to `disks_`.
};

}  // namespace cierzo
