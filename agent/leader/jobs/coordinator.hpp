// The leader's part of jobs. A job is a long operation with a record in the catalog, such as a
// backup. A task is the work that one host does for a job. A job is open until it has ended. The
// coordinator keeps the records, polls the tasks and owns the life cycle of every job, so that a
// JobKind implements only its own work. docs/design/JOBS.md has the rules. Main loop only.
//
// A job and its hosts are in the catalog before any task is sent, and tasks are named after their
// job. A new leader therefore finds the tasks of its predecessor by polling for them.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/cluster/catalog_writer.hpp"
#include "agent/leader/computation.hpp"
#include "agent/leader/controller.hpp"
#include "agent/leader/dependencies.hpp"
#include "agent/leader/jobs/kinds.hpp"
#include "agent/leader/jobs/operations.hpp"
#include "agent/leader/jobs/round.hpp"
#include "agent/proto/jobs/records.hpp"
#include "agent/runtime/lifetime.hpp"
#include "monitor/status/status.hpp"

namespace cierzo {

class BackupCoordinator;
class Scrubs;
class SelftestJobs;
class SnapshotCoordinator;
class Upgrades;

// The references outlive the coordinator.
struct JobDependencies {
  Executor& executor;
  PeerSender& peers;
  CatalogWriter& catalog;
  EventSink& events;
  LeaderObserver& observer;
  const Desired& desired;
  std::string cluster_id;
  // Returns whether jobs may take steps at this instant. (rule 10: leader lease check)
  std::function<bool()> may_act;
  std::function<ClusterState()> cluster;
  std::function<std::int64_t()> wall_seconds;
  std::function<std::string()> random_id;  // At least eight hexadecimal digits.
  const ElectionView* election = nullptr;  // Only upgrades need it.
  Mutations mutations{};                   // For tests only.
};

class JobCoordinator final : public Controller {
 public:
  // What this leader knows of an open job, besides its record. The next leader starts without it.
  struct TransientState {
    std::string note{};                   // The current step, unless a task reports one.
    std::optional<Time> waiting_since{};  // Set by the first record_wait().
    std::string canceled{};  // Why the leader itself has canceled the job; usually empty.
    bool yields = false;     // Its tasks wait for more urgent work, which `note` names.
    std::string progress{};  // The details of `note`, which may change all the time.
  };

  explicit JobCoordinator(JobDependencies dependencies);
  ~JobCoordinator() override;

  void catalog_changed(const election::Catalog& catalog) override;
  void fill_cluster_state(ClusterState& cluster) const override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;
  void after_status(const ClusterState& cluster, const Plan& plan,
                    const std::vector<ResourceStatus>& status) override;
  void tick() override;
  // Handles a host's message: the status of a task, or a message for one of the kinds of jobs.
  void received(HostId from, const JobMessage& message);

  // ---- For the API

  // The jobs of a former cluster are FAILED here, even before that is stored.
  // (rule 39.1: jobs of a former cluster)
  [[nodiscard]] const JobRecords& records() const { return records_; }
  // Returns the IDs in the order in which the jobs were created.
  [[nodiscard]] std::vector<std::string> ordered_ids() const;
  // Returns the migrations and other long operations that are not jobs, as of the last plan.
  [[nodiscard]] const std::vector<Operation>& operations() const { return operations_; }
  // Returns the JobKind that runs the job. Precondition: the job's `details` are set.
  [[nodiscard]] JobKind& kind_of(const jobs::Job& job) const {
    return *kinds_.at(job.details_case());
  }
  [[nodiscard]] BackupCoordinator& backups() const;
  [[nodiscard]] const SnapshotCoordinator& snapshots() const;
  [[nodiscard]] const Scrubs& scrubs() const;
  [[nodiscard]] const SelftestJobs& selftests() const;
  [[nodiscard]] Upgrades& upgrades() const;
  // Returns a new job in the state WAITING. The caller sets its details, and stores it under
  // job_key().
  [[nodiscard]] jobs::Job make_job(const std::string& id, jobs::Kind kind) const;
  // Gives a record that is about to be stored its claim, if the format level allows that.
  void add_claim(jobs::Job& job) const;
  // True if a user has canceled the job, and all hosts know the state `canceled`.
  [[nodiscard]] bool is_shown_as_canceled(const jobs::Job& job) const;
  // Returns the current step and the progress of a job that has not ended.
  [[nodiscard]] jobs::Status progress(const jobs::Job& job) const;
  // Returns the output of the job's task, or else that in its record.
  [[nodiscard]] const jobs::Output& output(const jobs::Job& job) const;
  // Runs a task that belongs to no job, such as listing backups. Calls with the same task ID share
  // one run. Returns null until the task has ended, so the caller must call again. The result is
  // kept for a minute after the last call.
  [[nodiscard]] const jobs::Status* run_query_task(HostId host, jobs::Task task);

  // ---- For the kinds of jobs

  // Returns the claim of an open job, which may be ahead of its record. (claims.hpp)
  [[nodiscard]] const jobs::Claim& claim_of(const jobs::Job& job) const;
  // Begins a round without waiting for the next tick.
  void advance_soon();
  [[nodiscard]] TransientState& transient_state(const jobs::Job& job) {
    return transient_states_[job.id()];
  }
  [[nodiscard]] Computation& computation(const jobs::Job& job);
  // Cancels the job: cancel_reason() returns `reason` from now on, unless there is an earlier
  // reason. The job's kind then ends it.
  void cancel(const jobs::Job& job, const std::string& reason);
  // Returns why the job is to end early, or an empty string.
  [[nodiscard]] std::string cancel_reason(const jobs::Job& job);
  // Records what the job waits for, as its progress note. Returns true once the job has waited for
  // longer than `limit`, so that the caller can give up.
  bool record_wait(const jobs::Job& job, const std::string& wait_reason, Duration limit);
  // Polls the task, or starts it if its host has answered that it has no such task. Returns the
  // last known status. With an empty `make_task` it only polls. `free_memory_kib` tells the task
  // how much memory its test VMs may use, and `yields` tells it to pause for more urgent work.
  const jobs::Status& start_or_poll_task(const std::string& id, HostId host,
                                         const std::function<jobs::Task()>& make_task,
                                         std::uint64_t free_memory_kib = 0, bool yields = false);
  // True if the host of a tracked task has answered that it has no such task.
  [[nodiscard]] bool is_unknown_to_host(const std::string& id) const;
  // Tells the hosts to cancel all tasks of the job.
  void cancel_tasks(const jobs::Job& job);

 private:
  // What this leader knows of a task.
  struct TrackedTask {
    HostId host;                // No other host's status counts.
    jobs::Status status{};      // The task's status with all output; final once the task has ended.
    Time answered{};            // When the host last answered, or else when tracking began.
    Time wanted{};              // The last call of start_or_poll_task(). Unused entries expire.
    bool has_answered = false;  // The host has answered, which it must before a start is sent.
  };

  // Counts the steps of a job that have thrown an exception.
  struct FailedSteps {
    int count = 0;
    Time last{};
  };

  void run_round();
  // Calls take_step(). Returns false if that has thrown; the round must then be discarded.
  [[nodiscard]] bool take_contained_step(JobRound& round, const jobs::Job& job);
  void take_step(JobRound& round, const jobs::Job& job);
  // Returns why the job must end now, whatever its kind is, or an empty string.
  [[nodiscard]] std::string find_obstacle(const JobRound& round, const jobs::Job& job);
  void end_former_jobs(JobRound& round);
  void release_instances(JobRound& round) const;
  void hold_instances(const jobs::Job& job, bool is_former, ClusterState& cluster) const;
  void expire_jobs(JobRound& round) const;

  const JobDependencies deps_;
  const JobKinds kinds_;
  const election::Catalog* catalog_ = nullptr;  // The committed one, from catalog_changed().
  JobRecords records_;
  JobRecords former_jobs_;  // The stored records of the jobs that a recovery has interrupted.
  std::map<std::string, TrackedTask> tasks_;
  // These four are for the open jobs, by ID.
  std::map<std::string, jobs::Claim> claims_;
  std::map<std::string, TransientState> transient_states_;
  std::map<std::string, Computation> computations_;
  std::map<std::string, FailedSteps> failed_steps_;
  std::vector<Operation> operations_;
  bool advance_pending_ = false;
  Lifetime lifetime_;
};

template <class Work>
auto JobRound::compute(const jobs::Job& job, Work work, const std::string& inputs) {
  return coordinator.computation(job).poll(shared_cluster(), job.SerializeAsString() + inputs,
                                           std::move(work));
}

// Returns the resources whose VMs an open job keeps from booting from their disks: a restore, a
// rollback, the filling of a clone, or a rescue.
[[nodiscard]] std::set<ResourceName> find_resources_held_by_jobs(const election::Catalog& catalog);

}  // namespace cierzo
