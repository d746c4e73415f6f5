// The kinds of jobs. Each member of the oneof Job.details has one class with all its behavior and
// its texts, and one row in kinds.cpp. conflicts.cpp says what it holds and needs. Main loop only.
// (docs/design/JOBS.md)
#pragma once
#include <map>
#include <memory>
#include <string>

#include "agent/leader/controller.hpp"
#include "agent/leader/jobs/assignment.hpp"
#include "agent/proto/jobs/records.hpp"

namespace cierzo {

class JobCoordinator;
struct JobDependencies;
struct JobRound;
namespace api {
class JobRow;
}

// The coordinator passes on catalog_changed(), fill_cluster_state() and the calls that follow a
// plan.
class JobKind : public Controller {
 public:
  JobKind(JobCoordinator& coordinator, const JobDependencies& dependencies)
      : jobs_(coordinator), deps_(dependencies) {}

  // Takes the next step of an open job, twice a second and after each commit. It stores its changes
  // with JobRound::put(). The job is of this cluster, has the resource that it needs, is not
  // canceled and waits for no other job, or else it is DELETING.
  virtual void advance(JobRound& round, jobs::Job job) = 0;
  // Is called instead of advance() for a job that must end, until it has ended or is DELETING. Its
  // resource may be gone; see JobRound::resource_of(). The default is for a kind that has to follow
  // its work to the end: it calls advance(), which finds the error in cancel_reason().
  virtual void abort(JobRound& round, jobs::Job job, const std::string& error);
  // Is called once for a job of a former cluster, which takes no more steps, before it ends.
  virtual void end_for_recovery(JobRound& /*round*/, const jobs::Job& /*job*/) {}
  // Returns the message of a job that fails with this error.
  [[nodiscard]] virtual std::string describe_failure(const jobs::Job& /*job*/,
                                                     const std::string& error) const {
    return error;
  }
  // These two are called before and after the steps of all jobs, for schedules and cleanup.
  virtual void begin_round(JobRound& /*round*/) {}
  virtual void end_round(JobRound& /*round*/) {}
  // Takes a message that is not about a task.
  virtual void received(HostId /*from*/, const jobs::Message& /*message*/) {}

  // Emits the events for a job whose end is committed.
  virtual void announce_end(const jobs::Job& job) const;
  // Adds the job's details to a row that has the common fields.
  virtual void describe(const jobs::Job& /*job*/, api::JobRow& /*row*/) const {}

 protected:
  // Stores the job with a new state, and resets its progress note and the time that it has waited.
  void enter_state(JobRound& round, jobs::Job& job, jobs::State state);
  // Returns true if `state` has a wait reason, which becomes the job's progress note. It aborts the
  // job if that reason is permanent, or if the job has waited for longer than `limit`.
  [[nodiscard]] bool wait_or_abort(JobRound& round, const jobs::Job& job, const Assignment& state,
                                   Duration limit);
  // Returns whether JobRound::set_ensure() may start the job's resource in this round.
  [[nodiscard]] bool may_start_resource(JobRound& round, const jobs::Job& job);

  JobCoordinator& jobs_;
  const JobDependencies& deps_;
};

using JobKinds = std::map<jobs::Job::DetailsCase, std::unique_ptr<JobKind>>;
[[nodiscard]] JobKinds make_job_kinds(JobCoordinator& coordinator,
                                      const JobDependencies& dependencies);

// The factories of the kinds whose class needs no header.
using JobKindFactory = std::unique_ptr<JobKind>(JobCoordinator&, const JobDependencies&);
JobKindFactory make_clone_jobs, make_drill_jobs, make_image_jobs, make_instance_jobs,
    make_rebalance_jobs, make_rehearsal_jobs;

}  // namespace cierzo
