// The leader's part of backups: it creates the jobs that the policies call for, gives their tasks
// to hosts, and records the results. docs/design/BACKUPS.md has the rules. The JobCoordinator owns
// it and calls it. Main loop only.
#pragma once
#include <optional>
#include <set>
#include <string>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/backup/stale_locks.hpp"
#include "agent/leader/jobs/coordinator.hpp"

namespace cierzo {

class BackupCoordinator final : public JobKind {
 public:
  using JobKind::JobKind;

  void catalog_changed(const election::Catalog& catalog) override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;
  void begin_round(JobRound& round) override;
  void advance(JobRound& round, jobs::Job job) override;
  void abort(JobRound& round, jobs::Job job, const std::string& error) override;
  [[nodiscard]] std::string describe_failure(const jobs::Job& job,
                                             const std::string& error) const override;
  void end_round(JobRound& round) override;
  void announce_end(const jobs::Job& job) const override;
  void describe(const jobs::Job& job, api::JobRow& row) const override;

  [[nodiscard]] const BackupRecords& records() const { return records_; }
  // Returns the cluster ID with which backups are labeled. After a cluster recovery this is still
  // the original ID, so that the earlier backups count as this cluster's.
  [[nodiscard]] const std::string& cluster_id() const {
    return original_id_.empty() ? deps_.cluster_id : original_id_;
  }
  // Returns a new job in the state WAITING. The caller stores it under job_key().
  [[nodiscard]] jobs::Job make_job(const std::string& id, jobs::Kind kind,
                                   const std::string& resource,
                                   const std::string& repository) const;

 private:
  void put_history(JobRound& round, const std::string& resource, const backup::History& history);
  // Ends the lineages of `lineages_to_end_`. A lineage is a series of backups of the same data. A
  // new one begins after a disk was emptied, so that its backups do not displace the earlier ones.
  void end_lineages(JobRound& round);
  // Shifts the stored times after a jump of the cluster's clock, so that the schedule is
  // unaffected.
  void compensate_clock_jump(JobRound& round);
  void create_due_jobs(JobRound& round);
  [[nodiscard]] bool is_backup_due(JobRound& round, const DesiredResource& desired,
                                   const backup::History& history, std::int64_t now) const;
  void assign_hosts(JobRound& round, jobs::Job job);
  void poll_tasks(JobRound& round, jobs::Job job);
  // Lets a backup that has given way to a sync or a migration wait again, under a new ID.
  void repeat_backup(JobRound& round, jobs::Job job, const std::string& cause);
  void switch_disks(JobRound& round, jobs::Job job);
  // `canceled` is the reason of a job that is to end, and is usually empty.
  void await_switch(JobRound& round, jobs::Job job, const std::string& canceled);
  void finish_job(JobRound& round, jobs::Job job, const std::string& error,
                  const jobs::Status& result = {});
  [[nodiscard]] jobs::Task make_task_for_part(JobRound& round, const jobs::Job& job,
                                              int part) const;

  BackupRecords records_;                    // The committed repositories and histories.
  BackupRecords edited_;                     // `records_` with the changes of the current round.
  std::set<InstanceName> without_capacity_;  // The instances that lacked capacity in the last plan.
  // The resources that have lost a disk or are being deleted.
  std::set<std::string> lineages_to_end_;
  StaleLocks stale_locks_;
  std::string original_id_;  // The cluster's ID before its first recovery; usually empty.
  std::optional<std::int64_t> clock_offset_;  // The wall clock minus the monotonic one, in seconds.
};

}  // namespace cierzo
