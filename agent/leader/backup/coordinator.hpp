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

class BackupCoordinator final : public JobKind {
 public:
  using JobKind::JobKind;

  void catalog_changed(const election::Catalog& catalog) override;
  void fill_cluster_state(ClusterState& cluster) const override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;
  void begin_round(JobRound& round) override;
  void advance(JobRound& round, jobs::Job job) override;
  void end_round(JobRound& round) override;
  void announce_end(const jobs::Job& job) const override;
  void describe(const jobs::Job& job, api::JobRow& row) const override;

  [[nodiscard]] const BackupRecords& records() const { return records_; }
  // Returns the label of this cluster's backups: the ID that it had before any recovery.
  [[nodiscard]] const std::string& cluster_id() const {
    return original_id_.empty() ? deps_.cluster_id : original_id_;
  }
  // Returns a job that waits to begin. The caller stores it under job_key().
  [[nodiscard]] jobs::Job make_job(const std::string& id, jobs::Kind kind,
                                   const std::string& resource,
                                   const std::string& repository) const;

 private:
  void put_history(JobRound& round, const std::string& resource, const backup::History& history);
  void end_lineages(JobRound& round);
  void compensate_clock_jump(JobRound& round);
  void create_due_jobs(JobRound& round);
  [[nodiscard]] bool is_backup_due(JobRound& round, const DesiredResource& desired,
                                   const backup::History& history, std::int64_t now) const;
  void assign_hosts(JobRound& round, jobs::Job job);
  void poll_tasks(JobRound& round, jobs::Job job);
  void switch_disks(JobRound& round, jobs::Job job);
  void await_switch(JobRound& round, jobs::Job job);
  void finish_job(JobRound& round, jobs::Job job, const std::string& error,
                  const jobs::Status& result = {});
  void set_ensure(JobRound& round, const jobs::Job& job, Ensure ensure) const;
  [[nodiscard]] jobs::Task task_of(JobRound& round, const jobs::Job& job, int part) const;

  BackupRecords records_;
  BackupRecords edited_;       // The same, with the changes of the current round.
  election::Catalog catalog_;  // For the revisions of a restore. It is empty without one.
  std::set<InstanceName> without_capacity_;  // The instances that lacked capacity in the last plan.
  std::set<std::string> emptied_;  // The resources whose next backup begins a new lineage.
  std::string original_id_;        // Empty unless the cluster was recovered from a known one.
  std::optional<std::int64_t> clock_offset_;  // The wall clock minus the monotonic one, in seconds.
};

}  // namespace cierzo
