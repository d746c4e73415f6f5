// The leader's part of snapshots: their records, and the jobs that take them, roll back to them and
// delete them. docs/design/SNAPSHOTS.md has the rules. The JobCoordinator owns it and calls it.
// Main loop only.
#pragma once
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "agent/leader/jobs/coordinator.hpp"
#include "resources/reconciler/snapshots/rollback.hpp"

namespace cierzo {

// The maximum number of snapshots of one resource. The snapshot that a rollback takes for its undo
// counts toward the limit, but is taken even if it exceeds it.
inline constexpr std::size_t snapshots_max = 32;

// Calls plan_rollback() for this snapshot. If the rollback needs the manifest of that time, it adds
// a hint with the command that restores that manifest.
[[nodiscard]] RollbackPlan plan_rollback_to(const ClusterState& cluster, const StateIndex& index,
                                            const DesiredResource& desired,
                                            const jobs::Snapshot& snapshot,
                                            const std::string& only_instance, bool accepts_damage);

class SnapshotCoordinator final : public JobKind {
 public:
  using JobKind::JobKind;

  void catalog_changed(const election::Catalog& catalog) override;
  void fill_cluster_state(ClusterState& cluster) const override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;
  void advance(JobRound& round, jobs::Job job) override;
  void abort(JobRound& round, jobs::Job job, const std::string& error) override;
  [[nodiscard]] std::string describe_failure(const jobs::Job& job,
                                             const std::string& error) const override;
  void end_round(JobRound& round) override;
  void announce_end(const jobs::Job& job) const override;

  // Returns the snapshots of a resource, or all for an empty name. The oldest is first.
  [[nodiscard]] std::vector<const jobs::Snapshot*> list(const std::string& resource) const;
  // Returns null if there is no such snapshot.
  [[nodiscard]] const jobs::Snapshot* find(const std::string& resource,
                                           const std::string& name) const;
  // Returns why the resource cannot get a snapshot of that name; empty if it can.
  [[nodiscard]] std::string check_new_name(const std::string& resource,
                                           const std::string& name) const;

 private:
  // One step of an open job whose resource is declared.
  struct Step {
    JobRound& round;
    jobs::Job job;
    const DesiredResource& desired;
  };

  void search_returned_hosts(JobRound& round) const;
  void await_deletion(Step& step, bool is_canceled);
  void begin_job(Step& step);
  void begin_tasks(Step& step, const Assignment& assignment);
  [[nodiscard]] jobs::Task make_task(const Step& step, int index) const;
  // Returns true once all tasks have succeeded and their hosts report the snapshot.
  [[nodiscard]] bool poll_tasks(Step& step);
  void store_snapshot(Step& step) const;
  void prepare_rollback(Step& step);
  void await_rollback(Step& step);
  void fail(JobRound& round, jobs::Job job, const std::string& error);
  // Fails a rollback that may have changed some disks, and leaves its VMs stopped.
  void stop_and_fail(JobRound& round, jobs::Job job, const std::string& error);
  // Returns `stem`, or "STEM-N" if the resource has a snapshot of that name or if `is_numbered`.
  [[nodiscard]] std::string unused_name(const std::string& resource, const std::string& stem,
                                        bool is_numbered) const;

  std::map<std::string, jobs::Snapshot> records_;        // By ID.
  std::shared_ptr<const SnapshotCatalog> for_planner_;   // JobDemands::snapshots
  std::map<ResourceName, std::set<HostId>> unsearched_;  // See read_unsearched_hosts().
  bool is_search_due_ = false;  // The last plan has seen that one of those hosts has reported.
};

}  // namespace cierzo
