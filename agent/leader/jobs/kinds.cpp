#include "agent/leader/jobs/kinds.hpp"

#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/scrubs.hpp"
#include "agent/leader/selftest/jobs.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/leader/upgrade/upgrades.hpp"

namespace cierzo {
namespace {

template <class Kind>
std::unique_ptr<JobKind> make_kind(JobCoordinator& coordinator, const JobDependencies& deps) {
  return std::make_unique<Kind>(coordinator, deps);
}

constexpr std::pair<jobs::Job::DetailsCase, JobKindFactory*> job_kinds[] = {
    {jobs::Job::kBackup, make_kind<BackupCoordinator>},
    {jobs::Job::kSnapshot, make_kind<SnapshotCoordinator>},
    {jobs::Job::kImage, make_image_jobs},
    {jobs::Job::kRebalance, make_rebalance_jobs},
    {jobs::Job::kRequest, make_instance_jobs},
    {jobs::Job::kScrub, make_kind<Scrubs>},
    {jobs::Job::kUpgrade, make_kind<Upgrades>},
    {jobs::Job::kClone, make_clone_jobs},
    {jobs::Job::kDrill, make_drill_jobs},
    {jobs::Job::kRehearsal, make_rehearsal_jobs},
    {jobs::Job::kSelftest, make_kind<SelftestJobs>},
};

}  // namespace

JobKinds make_job_kinds(JobCoordinator& coordinator, const JobDependencies& dependencies) {
  JobKinds kinds;
  for (const auto& [details, make] : job_kinds) kinds[details] = make(coordinator, dependencies);
  return kinds;
}

void JobKind::announce_end(const jobs::Job& job) const {
  const std::string kind = kind_name(job.kind());
  deps_.events.add("job", kind,
                   kind + (job.state() == jobs::FAILED && !was_canceled(job) ? " failed: " : ": ") +
                       job.message());
}

void JobKind::enter_state(JobRound& round, jobs::Job& job, jobs::State state) {
  jobs_.transient_state(job) = {};
  job.set_state(state);
  round.put(job);
}

void JobKind::abort(JobRound& round, jobs::Job job, const std::string& error) {
  if (std::string& canceled = jobs_.transient_state(job).canceled; canceled.empty())
    canceled = error;
  advance(round, std::move(job));
}

bool JobKind::may_start_resource(JobRound& round, const jobs::Job& job) {
  if (!round.cluster().shutting_down) return !round.has_revision();
  jobs_.transient_state(job).note =
      "waiting: the cluster is shut down; to start it, run: agentctl cluster shutdown --cancel";
  return false;
}

bool JobKind::wait_or_abort(JobRound& round, const jobs::Job& job, const Assignment& state,
                            Duration limit) {
  if (state.wait_reason.empty()) return false;
  if (state.permanent || jobs_.record_wait(job, state.wait_reason, limit))
    abort(round, job, state.wait_reason);
  return true;
}

}  // namespace cierzo
