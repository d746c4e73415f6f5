#include "agent/leader/selftest/jobs.hpp"

#include <algorithm>

#include "agent/leader/rehearsal/assignment.hpp"
#include "agent/leader/selftest/plan.hpp"
#include "agent/proto/api.pb.h"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

// An append-only repository keeps each backup, and every marker prolongs each later cleanup.
constexpr std::size_t selftest_markers_max = 8;
constexpr Duration selftest_wait_limit = std::chrono::minutes(1);

api::SelftestReport selftest_report_of(const jobs::Job& job) {
  api::SelftestReport report;
  report.ParseFromString(job.selftest().report());
  return report;
}

void conclude_selftest(jobs::Job& job, const std::string& error) {
  api::SelftestReport report = selftest_report_of(job);
  report.set_job(job.id());
  report.set_version(CIERZO_VERSION);
  selftest::conclude(report, error);
  if (const auto* failed =
          find_by(report.steps(), &api::SelftestStep::result, api::SelftestResult::failed);
      failed && error.empty())
    job.set_hint(failed->hint());
  job.mutable_selftest()->set_report(report.SerializeAsString());
}

void finish_selftest(JobRound& round, const jobs::Job& job) {
  const api::SelftestReport report = selftest_report_of(job);
  round.finish(job, report.passed() ? jobs::SUCCEEDED : jobs::FAILED, report.message());
}

api::SelftestReport describe_tour(const ClusterState& cluster, const selftest::Tour& tour) {
  api::SelftestReport report;
  const auto add = [&](HostId id, const std::string& skip_reason) {
    const HostView& host = *find_by(cluster.hosts, &HostView::id, id);
    api::SelftestHost& row = *report.add_hosts();
    row.set_name(host.name);
    row.set_skip_reason(skip_reason);
    row.set_virtualization(host.platform.virtualization);
    row.set_cpu_model(host.platform.cpu.model);
    row.set_qemu_version(host.platform.qemu_version);
    row.set_libvirt_version(host.platform.libvirt_version);
  };
  for (const HostId id : tour.hosts) add(id, {});
  for (const auto& [id, why] : tour.skipped) add(id, why);
  return report;
}

jobs::Task make_selftest_task(const jobs::Job& job, int part) {
  jobs::Task task;
  task.set_id(task_id(job, part));
  task.set_kind(job.kind());
  task.set_part_index(static_cast<std::uint32_t>(part));
  *task.mutable_selftest() = job.selftest();
  for (std::uint32_t index = 0; const backup::Part& partner : job.parts())
    (*task.mutable_partners())[index++] = partner;
  return task;
}

}  // namespace

void SelftestJobs::catalog_changed(const election::Catalog& catalog) {
  markers_ = records_under<jobs::SelftestMarker>(catalog, selftest_key(""));
}

void SelftestJobs::fill_cluster_state(ClusterState& cluster) const {
  for (const auto& [id, job] : jobs_.records()) {
    const jobs::Selftest& test = job.selftest();
    if (test.resource().empty() || has_ended(job.state())) continue;
    const DesiredResource* declared = deps_.desired.find({test.resource()});
    HostView* host = find_by(cluster.hosts, &HostView::id, HostId{test.only_host()});
    if (host && (!declared || declared->resource->temporary))
      host->drain_exemption = {test.resource()};
  }
}

std::string SelftestJobs::why_canceled(const JobRound& round, const jobs::Job& job) const {
  const jobs::Job* upgrade = find_value(round.jobs, job.selftest().upgrade_job());
  return upgrade && has_ended(upgrade->state()) ? "its upgrade has ended"
                                                : jobs_.cancel_reason(job);
}

void SelftestJobs::advance(JobRound& round, jobs::Job job) {
  if (job.parts().empty()) return choose_hosts(round, std::move(job));
  mark_backup(round, job.selftest().resource());
  if (job.state() == jobs::DELETING) return clean_up(round, std::move(job));
  follow_test(round, std::move(job));
}

void SelftestJobs::choose_hosts(JobRound& round, jobs::Job job) {
  const auto fail = [&](const std::string& why) {
    conclude_selftest(job, why);
    finish_selftest(round, job);
  };
  if (const std::string why = why_canceled(round, job); !why.empty()) return fail(why);
  if (awaits_first_reports(round.cluster()) &&
      !jobs_.record_wait(job, "not all hosts have reported", selftest_wait_limit))
    return;
  const auto tour =
      round.compute(job, [only = HostId{job.selftest().only_host()}](const ClusterState& then) {
        return selftest::plan_tour(then, only);
      });
  if (!tour) return;
  if (!tour->obstacle.empty()) {
    job.set_hint(round.cluster().maintenance ? "to end that, run: agentctl maintenance off"
                                             : "see: agentctl host list");
    return fail(tour->obstacle);
  }
  jobs::SelftestMarker marker;
  marker.set_resource("selftest-" + job.id());
  marker.set_sequence(job.sequence());
  round.changes[selftest_key(marker.resource())] = marker.SerializeAsString();
  job.mutable_selftest()->set_resource(marker.resource());
  job.mutable_selftest()->set_report(describe_tour(round.cluster(), *tour).SerializeAsString());
  for (const HostId host : tour->hosts) {
    if (job.parts_size() < 2) job.add_parts()->set_host(host.value);
  }
  jobs_.transient_state(job) = {};
  round.put(job);
}

// Only the first task knows the acknowledged writes, so it is never started a second time. A
// canceled one is followed to its end, because it may still make something.
void SelftestJobs::follow_test(JobRound& round, jobs::Job job) {
  std::string error = why_canceled(round, job);
  if (!error.empty()) jobs_.cancel_tasks(job);
  const auto follow = [&](int part, bool may_start) {
    const std::function<jobs::Task()> make_task = [&] { return make_selftest_task(job, part); };
    return jobs_.start_or_poll_task(task_id(job, part), {job.parts(part).host()},
                                    may_start ? make_task : nullptr);
  };
  if (job.parts_size() > 1) follow(1, error.empty());
  const bool may_start = job.state() == jobs::WAITING && error.empty();
  const jobs::Status status = follow(0, may_start);
  if (status.state() == jobs::RUNNING && job.state() == jobs::WAITING) {
    job.set_state(jobs::RUNNING);
    job.set_started_at(deps_.wall_seconds());
    return round.put(job);
  }
  // The report is lost with the first host, so the job stores at least the current step.
  api::SelftestReport stored = selftest_report_of(job);
  if (status.state() == jobs::RUNNING && status.message() != stored.message()) {
    stored.set_message(status.message());
    job.mutable_selftest()->set_report(stored.SerializeAsString());
    return round.put(job);
  }
  const bool is_forgotten = !may_start && jobs_.is_unknown_to_host(task_id(job, 0));
  if (!is_forgotten && !has_ended(status.state())) return;
  if (error.empty() && status.state() != jobs::SUCCEEDED) {
    error = "on " + StateIndex(round.cluster()).host_name({job.parts(0).host()}) + ": " +
            (is_forgotten ? "the agent was restarted" : status.message());
  }
  jobs_.cancel_tasks(job);
  if (!error.empty() && status.result().empty() && !stored.message().empty())
    error += " (at the step \"" + stored.message() + "\"; earlier steps have no report)";
  if (!status.result().empty()) job.mutable_selftest()->set_report(status.result());
  job.set_hint(status.hint());
  conclude_selftest(job, error);
  job.set_state(jobs::DELETING);
  round.save_task_output(job);
  round.put(job);
}

// The round that lets the backup begin also stores its ID.
void SelftestJobs::mark_backup(JobRound& round, const std::string& resource) const {
  const jobs::SelftestMarker* stored = find_value(markers_, resource);
  const DesiredResource* declared = deps_.desired.find({resource});
  if (!stored || !stored->backup().empty() || !declared || !declared->resource->temporary) return;
  for (const auto& [id, other] : round.jobs) {
    if (other.kind() != jobs::BACKUP || other.resource() != resource) continue;
    jobs::SelftestMarker marker = *stored;
    marker.set_repository(other.backup().repository());
    marker.set_backup(other.backup().id());
    round.changes[selftest_key(resource)] = marker.SerializeAsString();
  }
}

// The cleanup covers the markers of earlier tests too, and any host can repeat it.
void SelftestJobs::clean_up(JobRound& round, jobs::Job job) {
  const std::string& resource = job.selftest().resource();
  if (round.changes.contains(selftest_key(resource))) return;
  for (const auto& [id, other] : round.jobs) {
    if (has_ended(other.state()) || other.kind() != jobs::BACKUP ||
        id != value_or(markers_, resource).backup())
      continue;
    if (jobs_.cancel_reason(other).empty()) jobs_.cancel(other, "its self-test has ended");
    return;
  }
  const HostView* host = find_by(round.cluster().hosts, &HostView::state, HostState::online);
  if (host == nullptr || markers_.empty()) {
    if (jobs_.record_wait(job, "no host can remove the test VM", selftest_wait_limit))
      finish_selftest(round, job);
    return;
  }
  const std::string id = job.id() + ".cleanup-" + std::to_string(host->id.value);
  const jobs::Status& status = jobs_.start_or_poll_task(id, host->id, [&] {
    jobs::Task task = make_selftest_task(job, 0);
    task.set_id(id);
    for (const auto& [name, marker] : markers_) *task.add_markers() = marker;
    return task;
  });
  jobs_.transient_state(job).note = status.message();
  if (!has_ended(status.state())) return;
  *job.mutable_warnings() = status.warnings();
  if (status.state() == jobs::FAILED)
    job.add_warnings("the cleanup on " + host->name + " has failed: " + status.message());
  for (const std::string& name : status.removed()) round.changes[selftest_key(name)] = std::nullopt;
  if (status.removed().empty() && markers_.size() > selftest_markers_max) {
    const auto oldest = std::ranges::min_element(
        markers_, {}, [](const auto& entry) { return entry.second.sequence(); });
    job.add_warnings("no later self-test tries to remove what is left of " + oldest->first);
    round.changes[selftest_key(oldest->first)] = std::nullopt;
  }
  finish_selftest(round, job);
}

void SelftestJobs::describe(const jobs::Job& job, api::JobRow& row) const {
  row.set_subject(job.selftest().resource());
  if (!has_ended(job.state())) return;
  *row.mutable_selftest() = selftest_report_of(job);
  row.mutable_selftest()->set_message(job.message());
  *row.mutable_selftest()->mutable_warnings() = job.warnings();
}

}  // namespace cierzo
