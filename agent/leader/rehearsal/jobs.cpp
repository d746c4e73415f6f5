// The job of `agentctl apply --rehearse`. It only reports, and its client applies the change.
// (docs/design/CLONES.md, "Rehearsals")
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/leader/rehearsal/assignment.hpp"

namespace cierzo {
namespace {

// How long a job waits for a VM or for a report. Waiting for other jobs has no limit.
constexpr Duration rehearsal_wait_limit = std::chrono::minutes(10);
constexpr Duration rehearsal_capacity_interval = std::chrono::seconds(3);

class Rehearsals final : public JobKind {
 public:
  using JobKind::JobKind;

  void advance(JobRound& round, jobs::Job job) override {
    if (job.state() == jobs::DELETING) return await_cleanup(round, job);
    if (const std::string why = find_obstacle(round, job); !why.empty())
      return conclude(round, job, why);
    job.state() == jobs::WAITING ? assign_hosts(round, job) : follow_tasks(round, job);
  }

  void abort(JobRound& round, jobs::Job job, const std::string& error) override {
    conclude(round, job, error);
  }

  [[nodiscard]] std::string describe_failure(const jobs::Job& job,
                                             const std::string& error) const override {
    return "the rehearsal of " + job.resource() +
           (job.canceled().empty() ? " failed: " : " has ended: ") + error;
  }

  void announce_end(const jobs::Job& job) const override {
    deps_.events.add("job", job.resource(), job.message());
  }

 private:
  // The last result of watch_capacity(). Only one rehearsal runs at a time.
  struct CapacityCheck {
    std::string job{};
    Time at{};
    bool may_boot = false;
  };

  // Returns why the job must fail now, or an empty string.
  static std::string find_obstacle(JobRound& round, const jobs::Job& job) {
    if (std::string why = why_unusable(round.cluster().unreadable, job.resource()); !why.empty())
      return why;
    const DesiredResource* stored = find_declared(round.cluster(), job.resource());
    if ((stored ? stored->resource->revision : 0) != job.rehearsal().revision())
      return "the resource has changed meanwhile; see: agentctl describe --history " +
             job.resource();
    for (const HostView& host : round.cluster().hosts) {
      if (host.drain != HostDrain::no && job.parts_size() > 0 &&
          job.parts(0).host() == host.id.value)
        return host.name + " " + describe_drain(host);
    }
    return {};
  }

  void assign_hosts(JobRound& round, jobs::Job& job) {
    const auto result = round.compute(job, [job](const ClusterState& then) {
      jobs::Rehearsal details = job.rehearsal();
      const Assignment parts = assign_rehearsal(then, details);
      return std::pair(parts, details);
    });
    if (!result || wait_or_abort(round, job, result->first, rehearsal_wait_limit)) return;
    const Assignment& assigned = result->first;
    job.mutable_parts()->Assign(assigned.parts.begin(), assigned.parts.end());
    add_job_warnings(job, assigned.warnings);
    *job.mutable_rehearsal() = result->second;
    job.set_started_at(deps_.wall_seconds());
    enter_state(round, job, jobs::RUNNING);
  }

  // Returns whether the test VMs may boot now, and cancels the job if their capacity is needed.
  // (rule H3: spare capacity only)
  bool watch_capacity(JobRound& round, const jobs::Job& job) {
    if (awaits_first_reports(round.cluster())) return false;
    const Time now = deps_.executor.now();
    const HostId host{job.parts(0).host()};
    if (checked_.job != job.id() || now - checked_.at >= rehearsal_capacity_interval) {
      const auto result = round.compute(job, [job, host](const ClusterState& then) {
        return check_rehearsal_capacity(then, host, job.rehearsal());
      });
      if (result == RehearsalCapacity::needed)
        jobs_.cancel(job, "it was canceled because the cluster lacks failover capacity");
      if (result) checked_ = {job.id(), now, result == RehearsalCapacity::spare};
    }
    // A VM may have been placed on the host since that check.
    return checked_.job == job.id() && checked_.may_boot &&
           now - checked_.at < 2 * rehearsal_capacity_interval &&
           spare_memory_kib(round.cluster(), host) >= job.rehearsal().memory_kib();
  }

  void follow_tasks(JobRound& round, jobs::Job& job) {
    const std::uint64_t memory_kib = watch_capacity(round, job) ? job.rehearsal().memory_kib() : 0;
    const PolledParts polled =
        round.poll_parts(job, {.make = [&](int part) { return make_task(round, job, part); },
                               .free_memory_kib = [&](HostId) { return memory_kib; }});
    // Only conclude() stores them.
    job.mutable_warnings()->Add(polled.warnings.begin(), polled.warnings.end());
    // The first task comes last, because the failure of another one would be the cause of its own.
    for (int i = job.parts_size(); i-- > 0;) {
      const jobs::Status& status = polled.statuses[static_cast<std::size_t>(i)];
      if (!has_ended(status.state())) continue;
      if (i == 0 && status.state() == jobs::SUCCEEDED) return conclude(round, job, {});
      *job.mutable_errors() = status.errors();
      const std::string host = StateIndex(round.cluster()).host_name({job.parts(i).host()});
      return conclude(round, job, "on " + host + ": " + status.message());
    }
  }

  static jobs::Task make_task(JobRound& round, const jobs::Job& job, int part) {
    jobs::Task task;
    task.set_id(task_id(job, part));
    task.set_kind(jobs::REHEARSAL);
    *task.mutable_part() = job.parts(part);
    task.set_part_index(static_cast<std::uint32_t>(part));
    for (int i = 0; i < job.parts_size(); ++i)
      (*task.mutable_partners())[static_cast<std::uint32_t>(i)] = job.parts(i);
    if (part == 0) *task.mutable_rehearsal() = job.rehearsal();
    const DesiredResource* stored = find_declared(round.cluster(), job.resource());
    // The first task starts the running services before it changes them.
    if (stored &&
        (part == 0 ? stored->resource->ensure == Ensure::running : !task.part().source().empty()))
      *task.mutable_source() = to_declaration(*stored);
    return task;
  }

  // Stores the result before any task is canceled, so that the next leader has the same one.
  void conclude(JobRound& round, jobs::Job& job, const std::string& error) {
    job.set_message(error.empty() ? "the rehearsal of " + job.resource() + " passed"
                                  : describe_failure(job, error));
    job.mutable_rehearsal()->Clear();
    job.mutable_rehearsal()->set_passed(error.empty());
    round.save_task_output(job);
    enter_state(round, job, jobs::DELETING);
  }

  // A task ends only when its VMs and files are gone. (rule H4: rehearsal cleanup)
  void await_cleanup(JobRound& round, jobs::Job& job) {
    if (!round.end_tasks(job)) return;
    round.finish(job, job.rehearsal().passed() ? jobs::SUCCEEDED : jobs::FAILED, job.message());
  }

  CapacityCheck checked_;
};

}  // namespace

std::unique_ptr<JobKind> make_rehearsal_jobs(JobCoordinator& coordinator,
                                             const JobDependencies& deps) {
  return std::make_unique<Rehearsals>(coordinator, deps);
}

}  // namespace cierzo
