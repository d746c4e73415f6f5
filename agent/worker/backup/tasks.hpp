// The work of the backup tasks (docs/design/BACKUPS.md). Everything here runs on the thread of its
// task, blocks, and throws Refused.
#pragma once
#include <atomic>
#include <map>
#include <string>

#include "agent/cluster/backup_records.hpp"
#include "agent/worker/jobs/task.hpp"
#include "resources/backup/restic/repository.hpp"
#include "resources/providers/backup.hpp"

namespace cierzo {

// Performs a task of any kind, and fills in the details of its result. `directory` is for restic
// and for the records of incremental backups.
void perform_backup_task(RunningTask& running, BackupDriver& driver, Transfers& transfers,
                         const std::string& directory);

inline constexpr std::uint32_t backup_format = 4;  // backup::Manifest::format
inline constexpr const char* backup_manifest_name = "manifest.json";

struct TaskContext {
  const jobs::Task& task;
  BackupDriver& driver;
  Restic& repository;
  TaskControl& control;
  const std::atomic<std::uint64_t>& free_memory_kib;  // From the leader's last poll.
  jobs::Status& result;
  const std::string& state_directory;  // As for perform_backup_task().
};

void back_up_vm_disks(const TaskContext& context);                     // store.cpp
void restore_vm_disks(const TaskContext& context);                     // restore.cpp
void verify_backup(const TaskContext& context);                        // verify.cpp
void extract_files(const TaskContext& context, RunningTask& running);  // extract.cpp

// A task's temporary directory, which the destructor removes.
class WorkDirectory {
 public:
  // It is in the storage class of the instance, if there is one.
  WorkDirectory(BackupDriver& driver, const std::string& name, const Instance* instance = nullptr)
      : path(driver.make_work_directory(
            name, instance ? std::optional(instance->storage_class) : std::nullopt)) {}
  WorkDirectory(const WorkDirectory&) = delete;
  WorkDirectory& operator=(const WorkDirectory&) = delete;
  ~WorkDirectory();

  const std::string path;
};

// One complete backup in the repository.
class OpenBackup {
 public:
  // Finds the task's backup, or else the newest one of its resource or instance. Those of other
  // clusters count only if this cluster has none, and if they all come from one cluster.
  explicit OpenBackup(const TaskContext& context);

  [[nodiscard]] const StoredBackup& stored() const { return stored_; }
  [[nodiscard]] const backup::Declaration& declaration() { return manifest(0).declaration(); }
  [[nodiscard]] bool has_disks(const std::string& instance) const;

  [[nodiscard]] const backup::Manifest& manifest_of(const std::string& instance) {
    return manifest(part_of(instance));
  }

  // Writes one of the instance's disks as a raw file.
  void fetch_raw_disk(const std::string& instance, const backup::Manifest::Disk& disk,
                      const std::string& file);
  // These two write files whose names begin with `prefix`.
  [[nodiscard]] FetchedDisks fetch_disks(const std::string& instance, const std::string& prefix,
                                         bool volumes_only = false);
  // `mode` receives the permissions of the image. The image of a shared disk has no path.
  [[nodiscard]] Image fetch_image(const std::string& name, const std::string& prefix,
                                  std::uint32_t& mode);
  [[nodiscard]] std::string image_of(const std::string& instance);

 private:
  const backup::Manifest& manifest(unsigned part);
  [[nodiscard]] unsigned part_of(const std::string& instance) const;

  const TaskContext& context_;
  StoredBackup stored_;
  std::map<unsigned, backup::Manifest> manifests_;
};

[[nodiscard]] DesiredResource read_desired(const backup::Declaration& declaration);
// Like read_desired(), for a declaration from a repository, which is untrusted and may be costly to
// expand.
[[nodiscard]] DesiredResource read_saved_desired(const backup::Declaration& declaration);
// Refuses a declaration from a repository if no manifest could have made it. A child process checks
// that.
void require_valid_record(const DesiredResource& saved);
[[nodiscard]] const Instance& require_instance(const DesiredResource& desired,
                                               const std::string& name);
[[nodiscard]] BackupScripts backup_scripts_of(const DesiredResource& desired,
                                              const Instance& instance, const backup::Part& part);
[[nodiscard]] backup::Listed to_listed(const StoredBackup& stored);
// "the root disk of shop-database-1"
[[nodiscard]] std::string describe_disk(const std::string& instance, const std::string& volume);

}  // namespace cierzo
