// One pass over the open jobs, and the steps that all kinds of jobs take in the same way. Main loop
// only.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/leader/computation.hpp"
#include "agent/proto/jobs/records.hpp"

namespace cierzo {

class JobCoordinator;
struct JobDependencies;

// How the tasks of a job's parts are started.
struct PartTasks {
  std::function<jobs::Task(int part)> make;
  // Returns whether a part may start while these earlier ones have not ended. Empty allows all.
  std::function<bool(int part, std::span<const int> unfinished)> may_start{};
  // Returns the memory that the test VMs of a task on that host may use. Empty allows none.
  std::function<std::uint64_t(HostId)> free_memory_kib{};
};

struct PolledParts {
  std::vector<jobs::Status> statuses;   // One for each part.
  std::vector<std::string> warnings{};  // Those of all parts.
  std::string error{};                  // That of the first part that has failed, with its host.
  bool all_succeeded = true;
};

// A round begins only while no write is pending, and its decisions are stored in one write.
struct JobRound {
  JobCoordinator& coordinator;
  const JobDependencies& deps;
  const election::Catalog& catalog;  // The committed one.
  JobRecords jobs;                   // The committed jobs, with the changes of this round applied.
  // The catalog changes of this round, by key. An empty optional deletes the entry.
  std::map<std::string, std::optional<std::string>> changes{};
  std::vector<jobs::Job> ended{};  // The jobs whose end is announced once `changes` are committed.
  SharedCluster state{};  // Built by the first shared_cluster(). It does not reflect `changes`.

  const SharedCluster& shared_cluster();
  const ClusterState& cluster() { return *shared_cluster(); }
  // Runs `work` for the job on another thread, and returns its result in a later round; see
  // Computation::poll(). The job's record is always part of the inputs, so `inputs` covers only
  // other data. If the work fails, the job is canceled.
  template <class Work>
  [[nodiscard]] auto compute(const jobs::Job& job, Work work, const std::string& inputs = {});

  // Returns the resource that the job was created for, even a quarantined one, or null if that is
  // deleted. (rule 39.2: identity of the resource)
  [[nodiscard]] const DesiredResource* resource_of(const jobs::Job& job) const;
  // True if `changes` already store a new revision of a resource. A job that needs another revision
  // must then wait for the next round, because revise() works from the committed catalog.
  [[nodiscard]] bool has_revision() const;
  // Starts, stops or deletes the job's resource by a new revision, whose history shows `why`.
  // A deletion purges. Precondition: resource_of() is not null, and has_revision() is false.
  void set_ensure(const jobs::Job& job, Ensure ensure, const std::string& why);
  void store(const DiskRecord& record);

  // Starts or polls the task of each part. No task is started once one has failed.
  [[nodiscard]] PolledParts poll_parts(const jobs::Job& job, const PartTasks& tasks);

  // Cancels the job's tasks, and returns true once they have cleaned up. After some time, it adds a
  // warning to `job` and returns true all the same.
  [[nodiscard]] bool end_tasks(jobs::Job& job);

  // Adds the job's new record to `changes` and to `jobs`.
  void put(jobs::Job job);
  // Copies the last lines of the task's output to the record, which outlasts the task.
  void save_task_output(jobs::Job& job) const;
  // Ends the job with the state SUCCEEDED or FAILED, and with its result or its error.
  void finish(jobs::Job job, jobs::State end, const std::string& message);
};

}  // namespace cierzo
