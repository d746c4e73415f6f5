// The leader's part of backups: it creates the jobs that the policies call for, gives their tasks
// to hosts, and records the results. docs/design/BACKUPS.md has the rules. The JobCoordinator owns
// it and calls it. Main loop only.
#pragma once
#include <optional>
#include <set>
#include <string>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/jobs/coordinator.hpp"

namespace cierzo {

class BackupCoordinator {
 public:
  BackupCoordinator(JobCoordinator& coordinator, const JobDependencies& dependencies)
      : jobs_(coordinator), deps_(dependencies) {}

  // These two are as in Controller.
  void catalog_changed(const election::Catalog& catalog);
  void after_plan(const ClusterState& cluster, const Plan& plan);
  // Takes the next step of each job that uses a repository, and creates the jobs that are due.
  void advance(JobRound& all);

  [[nodiscard]] const BackupRecords& records() const { return records_; }
  [[nodiscard]] const std::string& cluster_id() const { return deps_.cluster_id; }
  // Returns a job that waits to begin. The caller stores it under job_key().
  [[nodiscard]] jobs::Job make_job(const std::string& id, jobs::Kind kind,
                                   const std::string& resource,
                                   const std::string& repository) const;

 private:
  struct Round;

  void end_lineages(Round& round);
  void follow_clock(Round& round);
  void schedule(Round& round);
  [[nodiscard]] bool is_backup_due(Round& round, const DesiredResource& desired,
                                   const backup::History& history, std::int64_t now) const;
  void assign_hosts(Round& round, jobs::Job job);
  void follow_tasks(Round& round, jobs::Job job);
  void switch_disks(Round& round, jobs::Job job);
  void await_switch(Round& round, jobs::Job job);
  void finish(Round& round, jobs::Job job, const std::string& error,
              const jobs::Status& result = {});
  void set_ensure(Round& round, const jobs::Job& job, Ensure ensure) const;
  [[nodiscard]] jobs::Task task_of(Round& round, const jobs::Job& job, int part) const;

  JobCoordinator& jobs_;
  const JobDependencies& deps_;
  BackupRecords records_;
  election::Catalog catalog_;  // For the revisions of a restore. It is empty without one.
  std::set<InstanceName> without_capacity_;  // The instances that lacked capacity in the last plan.
  std::set<std::string> emptied_;  // The resources whose next backup begins a new lineage.
  std::optional<std::int64_t> clock_offset_;  // The wall clock minus the monotonic one, in seconds.
  bool has_policies_ = false;
};

}  // namespace cierzo
