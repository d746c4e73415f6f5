#include "agent/leader/jobs/round.hpp"

#include <algorithm>
#include <utility>

#include "agent/cluster/revisions.hpp"
#include "agent/leader/jobs/claims.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/runtime/clock.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

// A job that has ended keeps this many lines in the catalog.
constexpr std::uint64_t stored_lines_max = 20;
constexpr Duration cleanup_limit = std::chrono::minutes(2);

}  // namespace

const SharedCluster& JobRound::shared_cluster() {
  if (!state) state = std::make_shared<const ClusterState>(deps.cluster());
  return state;
}

const DesiredResource* JobRound::resource_of(const jobs::Job& job) const {
  return find_claimed(coordinator.claim_of(job), job.resource(), deps.desired);
}

bool JobRound::has_revision() const {
  return std::ranges::any_of(
      changes, [](const auto& change) { return change.first.starts_with(history_prefix); });
}

void JobRound::set_ensure(const jobs::Job& job, Ensure ensure, const std::string& why) {
  Resource resource = *resource_of(job)->resource;
  if (std::exchange(resource.ensure, ensure) == ensure) return;
  resource.purge = ensure == Ensure::absent;
  const char* change = ensure == Ensure::running   ? "started"
                       : ensure == Ensure::stopped ? "stopped"
                                                   : "deleted";
  const Revision revision{0, wall_clock(), job.user(), change, {why}, std::move(resource)};
  for (auto& [key, value] : revise(catalog, {revision})) changes[key] = std::move(value);
}

void JobRound::store(const DiskRecord& record) {
  election::CatalogChange change = store_disk_record(record);
  changes[change.key] = std::move(change.value);
}

PolledParts JobRound::poll_parts(const jobs::Job& job, const PartTasks& tasks) {
  PolledParts polled;
  std::vector<int> unfinished;
  for (int part = 0; part < job.parts_size(); ++part) {
    const HostId host{job.parts(part).host()};
    const bool may_start =
        polled.error.empty() && (!tasks.may_start || tasks.may_start(part, unfinished));
    // The other tasks are polled too, because an earlier leader may have started them.
    std::function<jobs::Task()> make;
    if (may_start) make = [&] { return tasks.make(part); };
    const jobs::Status& status = polled.statuses.emplace_back(coordinator.start_or_poll_task(
        task_id(job, part), host, make, tasks.free_memory_kib ? tasks.free_memory_kib(host) : 0));
    if (may_start && !has_ended(status.state())) unfinished.push_back(part);
    if (status.state() == jobs::FAILED && polled.error.empty())
      polled.error = "on " + StateIndex(cluster()).host_name(host) + ": " + status.message();
    polled.all_succeeded = polled.all_succeeded && status.state() == jobs::SUCCEEDED;
    polled.warnings.append_range(status.warnings());
  }
  return polled;
}

// A host that is lost cleans up by itself, when no leader polls the task.
bool JobRound::end_tasks(jobs::Job& job) {
  coordinator.cancel_tasks(job);
  std::string open;
  for (int part = 0; part < job.parts_size(); ++part) {
    const HostView* host = find_by(cluster().hosts, &HostView::id, HostId{job.parts(part).host()});
    if (host == nullptr || host->state == HostState::lost) continue;
    const std::string id = task_id(job, part);
    if (!has_ended(coordinator.start_or_poll_task(id, host->id, nullptr).state()) &&
        !coordinator.is_unknown_to_host(id))
      open = host->name + " is still cleaning up";
  }
  if (open.empty()) return true;
  if (!coordinator.record_wait(job, open, cleanup_limit)) return false;
  job.add_warnings(open);
  return true;
}

void JobRound::put(jobs::Job job) {
  if (has_ended(job.state())) {
    job.clear_claim();
    job.set_ended_at(deps.wall_seconds());
    for (const auto& [id, other] : jobs)
      job.set_end_number(std::max(job.end_number(), other.end_number() + 1));
  } else {
    coordinator.add_claim(job);
  }
  changes[job_key(job.id())] = job.SerializeAsString();
  jobs[job.id()] = job;
}

void JobRound::save_task_output(jobs::Job& job) const {
  const jobs::Output& all = coordinator.output(job);
  *job.mutable_output() = output_after(all, all.end() - std::min(all.end(), stored_lines_max));
}

void JobRound::finish(jobs::Job job, jobs::State end, const std::string& message) {
  job.set_state(end);
  job.set_message(message);
  save_task_output(job);
  put(job);
  ended.push_back(std::move(job));
}

}  // namespace cierzo
