// The catalog's entries about backups, and the declaration that a backup includes. Pure.
//
//   backup/repository/NAME   backup::Repository
//   backup/resource/NAME     backup::History
#pragma once
#include <map>
#include <optional>
#include <string>

#include "agent/proto/jobs/records.hpp"
#include "election/catalog/catalog.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

[[nodiscard]] std::string repository_key(const std::string& name);
[[nodiscard]] std::string backup_history_key(const std::string& resource);

// An entry that cannot be decoded is left out.
struct BackupRecords {
  std::map<std::string, backup::Repository> repositories;
  std::map<std::string, backup::History> histories;
};
[[nodiscard]] BackupRecords read_backup_records(const election::Catalog& catalog);

// The declaration has the resource's secrets.
[[nodiscard]] backup::Declaration to_declaration(const DesiredResource& desired);
// Returns none and sets `error` if this version cannot read it.
[[nodiscard]] std::optional<DesiredResource> from_declaration(
    const backup::Declaration& declaration, std::string& error);

// Returns null if the resource has no such desired instance.
[[nodiscard]] const Instance* find_instance(const DesiredResource& desired,
                                            const std::string& name);

// Returns the name of what a job for snapshots or backups works on: an instance or a resource.
[[nodiscard]] inline const std::string& subject_of(const jobs::Job& job) {
  return job.only_instance().empty() ? job.resource() : job.only_instance();
}

// False for the instances of its resource that such a job leaves alone.
[[nodiscard]] inline bool includes_instance(const jobs::Job& job, const std::string& instance) {
  return job.only_instance().empty() || job.only_instance() == instance;
}

// Sets Task::former_names, by which a host finds the backups of renamed resources.
inline void set_former_names(jobs::Task& task, const BackupRecords& records) {
  for (const auto& [owner, history] : records.histories) {
    for (const backup::FormerName& former : history.former_names())
      (*task.add_former_names() = former).set_owner(owner);
  }
}

// Sets Task::keep from the policy of the resource.
inline void set_keep_counts(jobs::Task& task, const Resource& resource) {
  if (resource.backup)
    task.mutable_keep()->Assign(resource.backup->keep.begin(), resource.backup->keep.end());
}

}  // namespace cierzo
