// The directories of a host's storage classes, and which of them has an instance's disk.
// (docs/design/STORAGE.md, "Storage classes")
//
// All functions block, throw Refused, and may be called from any thread.
#pragma once
#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "resources/model/observed.hpp"
#include "resources/model/storage/disk.hpp"
#include "resources/model/storage/storage_class.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/local/directory_claims.hpp"

namespace cierzo {

// Returns the directory of the disks of each class. `configured` is `storage.classes`.
[[nodiscard]] ClassDirectories directories_of_classes(const std::string& state_directory,
                                                      ClassDirectories configured);
// True when such a directory has been a mount point, and is none now. It does not throw.
[[nodiscard]] bool is_unmounted(const std::string& directory);
// Returns why the class must be neither written to nor listed, and what to do; usually empty.
[[nodiscard]] std::string class_problem(const ClassDirectories& directories,
                                        const std::string& storage_class);
// Like class_problem(), for a directory of `storage.classes` that an agent may not have set up yet.
[[nodiscard]] std::string configured_class_problem(const std::string& name,
                                                   const std::string& directory);
// Returns zeros if the file system cannot be measured.
[[nodiscard]] DiskSpace space_in(const std::string& directory);

class StorageClasses {
 public:
  // `host` is as for DirectoryClaims. A class whose directory another host uses is unavailable.
  StorageClasses(const std::string& state_directory, const ClassDirectories& configured,
                 const std::string& host = {});

  // Sets up the classes that are mounted for the first time, and claims them. Call it regularly.
  void notice_mounts() const;
  // Makes exactly these classes unavailable, without touching them. It does not block.
  void suspend(std::set<std::string> classes) const;
  // Maps every class that is configured or has a noted disk to its class_problem().
  [[nodiscard]] std::map<std::string, std::string> problems() const;
  // Returns the classes without a problem. Refuses if nothing says which disks an unavailable
  // default class has, or if there is no other class and the default one is not merely unmounted.
  [[nodiscard]] ClassDirectories available() const;
  // Returns the directory of the first available class. Refuses if there is none.
  [[nodiscard]] std::string first_directory() const;
  // Refuses if the class is unavailable.
  [[nodiscard]] std::string directory(const std::string& storage_class) const;
  // Like directory(locate(name)), but a note proves that a disk in a shared directory is this
  // host's. Its running VM needs the files to be resumed, or detached from a replica.
  [[nodiscard]] std::string directory_of(const InstanceName& name) const;
  // Returns the class of a path below one of the directories.
  [[nodiscard]] std::string class_of(const std::string& path) const;
  // Returns the path of that entry in the first available class that has it, or none.
  [[nodiscard]] std::optional<std::string> find(const std::string& entry) const;
  // Returns the entries of that subdirectory in all available classes.
  [[nodiscard]] Paths list(const std::string& subdirectory) const;

  // Returns the class that has the instance's disk, even if it is unavailable. Without a disk, it
  // returns an available one if there is one.
  [[nodiscard]] std::string locate(const InstanceName& name) const;
  // Makes locate() return this class while the instance has no disk, for at least a day.
  // Refuses if it is unavailable.
  void choose(const InstanceName& name, const std::string& storage_class) const;

  // True if the state directory has a note for each disk, from which the disks of an unavailable
  // class are listed. A host keeps none if its only class is no file system of its own.
  [[nodiscard]] bool keeps_disk_notes() const { return keeps_notes_; }
  [[nodiscard]] std::map<InstanceName, DiskUse> notes() const;
  [[nodiscard]] std::optional<DiskUse> note_of(const InstanceName& name) const;
  // Stores or removes a note durably. Calls for one instance must not overlap.
  void note(const InstanceName& name, const std::optional<DiskUse>& use) const;
  // Records that the class has been in use, and that each of its disks has a note.
  void mark_class_inventoried(const std::string& storage_class) const;

 private:
  struct Choice {
    std::string storage_class;
    std::chrono::steady_clock::time_point made_at;
  };

  [[nodiscard]] bool is_suspended(const std::string& storage_class) const;
  [[nodiscard]] std::string problem_of(const std::string& storage_class) const;
  [[nodiscard]] std::string listed_path(const std::string& storage_class) const;

  const ClassDirectories directories_;
  const std::string notes_directory_;
  const DirectoryClaims claims_;
  bool keeps_notes_ = false;
  mutable std::mutex mutex_;  // For the members below. It is never held during I/O.
  mutable std::map<InstanceName, DiskUse> notes_;
  mutable std::map<InstanceName, Choice> chosen_;
  mutable std::set<std::string> suspended_;
};

}  // namespace cierzo
