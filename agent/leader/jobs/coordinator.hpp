// The leader's part of jobs: it keeps their records, polls their tasks, and lets each kind decide
// its next step. docs/design/JOBS.md has the rules. Main loop only.
//
// A job and its hosts are in the catalog before any task is sent, and tasks are named after their
// job. A new leader therefore finds the tasks of its predecessor by polling for them.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/cluster/catalog_writer.hpp"
#include "agent/leader/computation.hpp"
#include "agent/leader/controller.hpp"
#include "agent/leader/dependencies.hpp"
#include "agent/leader/jobs/kinds.hpp"
#include "agent/leader/jobs/operations.hpp"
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
  std::function<bool()> may_act;  // (rule 10: leader lease check)
  std::function<ClusterState()> cluster;
  std::function<std::int64_t()> wall_seconds;
  std::function<std::string()> random_id;  // At least eight hexadecimal digits.
  const ElectionView* election = nullptr;  // Only upgrades need it.
};

// One pass over the open jobs. It begins only while no write is pending, and its decisions are
// stored in one write.
struct JobRound {
  JobCoordinator& coordinator;
  const JobDependencies& deps;
  JobRecords jobs;  // The committed ones, with `changes`.
  std::map<std::string, std::optional<std::string>> changes{};  // By key; none deletes the entry.
  std::vector<jobs::Job> ended{};  // They get their events once `changes` are committed.
  SharedCluster state{};           // Made on first use. It lacks `changes`.

  const SharedCluster& shared_cluster();
  const ClusterState& cluster() { return *shared_cluster(); }
  // Plans for the job on another thread, as Computation::poll() does. `inputs` need not cover the
  // job's record. A failure cancels the job.
  template <class Work>
  [[nodiscard]] auto compute(const jobs::Job& job, Work work, const std::string& inputs = {});
  // True if `changes` revise a resource. revise() can run only once on the committed catalog.
  [[nodiscard]] bool has_revision() const;
  void put(jobs::Job job);
  // Copies the last lines of the task's output to the record, which outlasts the task.
  void save_task_output(jobs::Job& job) const;
  // Ends the job with the state SUCCEEDED or FAILED, and with its result or its error.
  void finish(jobs::Job job, jobs::State end, const std::string& message);
};

class JobCoordinator final : public Controller {
 public:
  // What this leader knows of an open job, besides its record. The next leader starts without it.
  struct Live {
    std::string note{};                   // The current step, unless a task reports one.
    std::optional<Time> waiting_since{};  // Set by the first record_wait().
    std::string canceled{};               // Why the leader itself wants it to end.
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
  void received(HostId from, const JobMessage& message);

  // ---- For the API

  [[nodiscard]] const JobRecords& records() const { return records_; }
  // Returns the IDs in the order in which the jobs were created.
  [[nodiscard]] std::vector<std::string> ordered_ids() const;
  // Returns the long operations of the reconciler, as of the last plan.
  [[nodiscard]] const std::vector<Operation>& operations() const { return operations_; }
  // Returns the code that runs the job, which must have its `details`.
  [[nodiscard]] JobKind& kind_of(const jobs::Job& job) const {
    return *kinds_.at(job.details_case());
  }
  [[nodiscard]] BackupCoordinator& backups() const;
  [[nodiscard]] const SnapshotCoordinator& snapshots() const;
  [[nodiscard]] const Scrubs& scrubs() const;
  [[nodiscard]] const SelftestJobs& selftests() const;
  [[nodiscard]] Upgrades& upgrades() const;
  // Returns a job that waits to begin. The caller sets its details, and stores it under job_key().
  [[nodiscard]] jobs::Job make_job(const std::string& id, jobs::Kind kind) const;
  // Returns the current step and the progress of a job that has not ended.
  [[nodiscard]] jobs::Status progress(const jobs::Job& job) const;
  // Returns the output of the job's task, or else that in its record.
  [[nodiscard]] const jobs::Output& output(const jobs::Job& job) const;
  // Runs a task that belongs to no job, once for each ID. Returns null until it has ended, so the
  // caller asks again. The result is kept for a minute after the last call.
  [[nodiscard]] const jobs::Status* run_query_task(HostId host, jobs::Task task);

  // ---- For the kinds of jobs

  // Begins a round without waiting for the next tick.
  void advance_soon();
  [[nodiscard]] Live& transient_state(const jobs::Job& job) { return live_[job.id()]; }
  [[nodiscard]] Computation& computation(const jobs::Job& job);
  // Makes cancel_reason() return the reason, unless it has one.
  void cancel(const jobs::Job& job, const std::string& reason);
  // Returns why the job is to end early, or an empty string.
  [[nodiscard]] std::string cancel_reason(const jobs::Job& job);
  // Notes what the job waits for. Returns true once it has waited for longer than `limit`.
  bool record_wait(const jobs::Job& job, const std::string& wait_reason, Duration limit);
  // Starts or polls the task, and returns what is known of it. Without `make_task` it only polls.
  const jobs::Status& start_or_poll_task(const std::string& id, HostId host,
                                         const std::function<jobs::Task()>& make_task,
                                         std::uint64_t free_memory_kib = 0, bool yields = false);
  // True if the host of a tracked task has answered that it has no such task.
  [[nodiscard]] bool is_unknown_to_host(const std::string& id) const;
  // Tells the hosts to cancel all tasks of the job.
  void cancel_tasks(const jobs::Job& job);

 private:
  // What this leader knows of a task.
  struct Tracked {
    HostId host;                // No other host's status counts.
    jobs::Status status{};      // It has all lines so far, and never changes once it has ended.
    Time answered{};            // When the host last answered, or else when tracking began.
    Time wanted{};              // When start_or_poll_task() was last called.
    bool has_answered = false;  // The task starts only after its host reports it as unknown.
  };

  // The steps of a job that have ended with an exception.
  struct FailedSteps {
    int count = 0;
    Time last{};
  };

  void run_round();
  [[nodiscard]] bool take_step(JobRound& round, const jobs::Job& job);
  void expire_jobs(JobRound& round) const;

  const JobDependencies deps_;
  const JobKinds kinds_;
  JobRecords records_;
  std::map<std::string, Tracked> tasks_;
  // These three are for the open jobs, by ID.
  std::map<std::string, Live> live_;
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

}  // namespace cierzo
