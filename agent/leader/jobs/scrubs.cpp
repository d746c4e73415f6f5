#include "agent/leader/jobs/scrubs.hpp"

#include <algorithm>
#include <utility>

#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/scrubber.hpp"

namespace cierzo {
namespace {

// For a new leader to get the reports, or for a new replica to be confirmed.
constexpr Duration scrub_wait_limit = std::chrono::minutes(1);
constexpr const char* scrub_yield_note = "waiting for a sync, a start or a migration on its hosts";

bool is_open_scrub(const jobs::Job& job) {
  return job.kind() == jobs::SCRUB && !has_ended(job.state());
}

bool handles_saved_blocks(const jobs::Scrub& scrub) {
  return scrub.saved() != jobs::Scrub::SAVED_UNSPECIFIED;
}

ScrubRecord decode_scrub_record(const jobs::ScrubResult& from) {
  ScrubRecord record{from.finished_at(), from.repaired_blocks(), from.unresolved_blocks(),
                     from.result(),      from.generation(),      from.attempted_at(),
                     from.error(),       from.disputed()};
  for (const jobs::ScrubResult::Resync& resync : from.resyncs()) {
    record.resyncs.push_back({{resync.id(), resync.saved_blocks(), resync.suspect_blocks(),
                               resync.agreed_blocks(), resync.is_partial(), resync.is_outdated()},
                              resync.host(),
                              resync.settled()});
  }
  return record;
}

void store_scrub_record(JobRound& round, const std::string& instance, const ScrubRecord& record) {
  jobs::ScrubResult to;
  to.set_finished_at(record.finished_at);
  to.set_repaired_blocks(record.repaired_blocks);
  to.set_unresolved_blocks(record.unresolved_blocks);
  to.set_result(record.result);
  to.set_generation(record.generation);
  to.set_attempted_at(record.attempted_at);
  to.set_error(record.error);
  to.set_disputed(record.disputed);
  for (const SavedResync& resync : record.resyncs) {
    jobs::ScrubResult::Resync& stored_resync = *to.add_resyncs();
    stored_resync.set_id(resync.found.id);
    stored_resync.set_saved_blocks(resync.found.saved_blocks);
    stored_resync.set_suspect_blocks(resync.found.suspect_blocks);
    stored_resync.set_agreed_blocks(resync.found.agreed_blocks);
    stored_resync.set_is_partial(resync.found.is_partial);
    stored_resync.set_is_outdated(resync.found.is_outdated);
    stored_resync.set_host(resync.host);
    stored_resync.set_settled(resync.settled);
  }
  round.changes[scrub_key(instance)] = to.SerializeAsString();
}

// Returns an open scrub of the same disk, or a running one on one of its hosts, or nullptr.
const jobs::Job* find_rival_scrub(const JobRecords& all, const jobs::Scrub& scrub,
                                  const std::string& except = {}) {
  for (const auto& [id, job] : all) {
    if (!is_open_scrub(job) || id == except) continue;
    if (except.empty() && job.scrub().instance() == scrub.instance()) return &job;
    for (const jobs::Scrub::Copy& copy : job.scrub().copies()) {
      if (find_by(scrub.copies(), &jobs::Scrub::Copy::host, copy.host())) return &job;
    }
  }
  return nullptr;
}

// The record decides, because a new leader lacks the reports for a moment.
bool has_recorded_copies(const JobRound& round, const jobs::Scrub& scrub) {
  const DiskRecord* record =
      find_value(round.deps.desired.disk_records(), InstanceName{scrub.instance()});
  std::vector<RecordedReplica> replicas;
  for (const jobs::Scrub::Copy& copy : scrub.copies()) {
    if (copy.generation() != 0) replicas.push_back({{copy.host()}, copy.generation(), true});
  }
  return record && record->replication.state == ReplicationState::in_sync &&
         record->host.value == scrub.copies(0).host() && record->replication.replicas == replicas;
}

// A snapshot shares its blocks with the disk, and a repair gives only the disk new ones.
void mark_suspect_snapshots(JobRound& round, jobs::Job& job) {
  const jobs::Scrub& scrub = job.scrub();
  const auto& repaired = scrub.result().repaired_hosts();
  if (repaired.empty()) return;
  std::vector<std::string> names;
  for (const jobs::Snapshot* stored : round.coordinator.snapshots().list({})) {
    if (std::ranges::count(stored->instances(), scrub.instance()) == 0) continue;
    // An earlier job of this round may have changed or deleted the record.
    auto& bytes = round.changes.try_emplace(snapshot_key(stored->id()), stored->SerializeAsString())
                      .first->second;
    jobs::Snapshot snapshot;
    if (!bytes || !snapshot.ParseFromString(*bytes)) continue;
    for (const jobs::Scrub::Copy& copy : scrub.copies()) {
      const auto is_marked = [&](const jobs::Snapshot::Copy& mark) {
        return mark.host() == copy.host() && mark.instance() == scrub.instance();
      };
      if (std::ranges::count(repaired, copy.name()) == 0 ||
          std::ranges::any_of(snapshot.suspect(), is_marked))
        continue;
      jobs::Snapshot::Copy& mark = *snapshot.add_suspect();
      mark.set_instance(scrub.instance());
      mark.set_host(copy.host());
    }
    bytes = snapshot.SerializeAsString();
    names.push_back(snapshot.name());
  }
  if (names.empty()) return;
  job.add_warnings("these snapshots may still be damaged on " + manifests::join(repaired, ", ") +
                   ", so a rollback uses another copy: " + manifests::join(names, ", "));
}

// Adds the parts of a step. Returns false if it has none.
bool begin_scrub_step(jobs::Job& job, jobs::Scrub::Step step) {
  jobs::Scrub& scrub = *job.mutable_scrub();
  scrub.set_step(step);
  scrub.set_first_part(job.parts_size());
  for (const jobs::Scrub::Copy& copy : scrub.copies()) {
    if (step == jobs::Scrub::HASH ||
        (step == jobs::Scrub::CONFIRM ? copy.unverified() : copy.generation() == 0)) {
      job.add_parts()->set_host(copy.host());
    }
  }
  return job.parts_size() > scrub.first_part();
}

}  // namespace

void Scrubs::catalog_changed(const election::Catalog& catalog) {
  records_.clear();
  for (const auto& [name, result] : records_under<jobs::ScrubResult>(catalog, scrub_key(""))) {
    records_[{name}] = decode_scrub_record(result);
  }
}

void Scrubs::fill_cluster_state(ClusterState& cluster) const { cluster.jobs.scrubs = records_; }

void Scrubs::after_plan(const ClusterState& cluster, const Plan& plan) {
  candidates_.clear();
  busy_hosts_.clear();
  if (plan.redundancy.empty()) return;
  for (const InFlight& sent : cluster.in_flight) {
    if (loads_host(sent.action.work)) busy_hosts_.insert(sent.action.on);
    if (const auto* move = std::get_if<MigrateVm>(&sent.action.work)) busy_hosts_.insert(move->to);
  }
  const StateIndex index(cluster);
  for (const DiskRedundancy& disk : plan.redundancy) {
    if (disk.target != HostId{}) busy_hosts_.insert({disk.primary, disk.target});
    Candidate& candidate = candidates_[disk.instance];
    const Observed* vm = nullptr;
    for (const Observed* seen : index.observed(disk.instance)) {
      if (seen->host == disk.primary && seen->presence == Presence::present) vm = seen;
    }
    if (vm) candidate.reported = {vm->primary.findings, index.host_name(disk.primary)};
    const DesiredResource* desired = vm ? cluster.find_desired(vm->resource) : nullptr;
    const Instance* instance =
        desired ? find_instance_or_surplus(*desired, disk.instance) : nullptr;
    const DiskRecord* record = find_value(cluster.disk_records, disk.instance);
    if (!instance || !record || vm->run != RunState::running) {
      candidate.obstacle = "its VM is not running";
      continue;
    }
    if (disk.in_sync.empty() || disk.in_sync.size() != record->replication.replicas.size()) {
      candidate.obstacle = "its disk is not in sync";
      continue;
    }
    candidate.interval = instance->replication.scrub_interval;
    // No scrub is scheduled while the cluster is in maintenance.
    candidate.stable_since = cluster.maintenance ? cluster.now : vm->primary.since;
    candidate.is_ready = vm->primary.is_settled();
    candidate.scrub.set_instance(disk.instance.value);
    const auto add_copy = [&](HostId host) {
      jobs::Scrub::Copy* copy = candidate.scrub.add_copies();
      copy->set_host(host.value);
      copy->set_name(index.host_name(host));
      return copy;
    };
    add_copy(disk.primary);
    for (const RecordedReplica& replica : record->replication.replicas) {
      const HostedReplica* found = find_replica(index, disk.instance, replica);
      const bool is_served = found && StateIndex::answers(*found->host) &&
                             found->replica->complete && found->replica->port != 0;
      candidate.is_ready = candidate.is_ready && is_served;
      jobs::Scrub::Copy* copy = add_copy(replica.host);
      copy->set_generation(replica.generation);
      copy->set_unverified(found && found->replica->unverified);
    }
  }
}

std::string Scrubs::obstacle(const jobs::Scrub& request) const {
  const InstanceName name{request.instance()};
  const std::string& keep = request.keep();
  const Candidate* candidate = find_value(candidates_, name);
  if (!candidate) return "it has no replicated disk";
  if (request.saved() == jobs::Scrub::DISMISS) return {};
  if (handles_saved_blocks(request) && candidate->obstacle.empty()) {
    const std::vector<SavedResync> saved = select_resyncs(value_or(records_, name));
    if (saved.empty()) return "no resync has saved blocks of its disk";
    if (saved.front().found.is_outdated)
      return "the saved blocks may lack later writes, so restore a retained replica instead";
    if (find_by(saved, &SavedResync::host, candidate->reported.host)) return {};
    return "the saved blocks are on " + saved.front().host + ", so first run: agentctl migrate " +
           name.value + " --to " + saved.front().host;
  }
  if (!candidate->obstacle.empty() || keep.empty()) return candidate->obstacle;
  const bool has_copy = find_by(candidate->scrub.copies(), &jobs::Scrub::Copy::name, keep);
  return has_copy ? "" : keep + " has no current copy of its disk";
}

bool Scrubs::has_busy_host(const jobs::Scrub& scrub) const {
  return std::ranges::any_of(scrub.copies(), [&](const jobs::Scrub::Copy& copy) {
    return busy_hosts_.contains({copy.host()});
  });
}

void Scrubs::advance(JobRound& round, jobs::Job job) {
  if (const std::string why = jobs_.cancel_reason(job); !why.empty())
    return finish_job(round, job, why);
  if (job.state() == jobs::WAITING) return begin_job(round, std::move(job));
  poll_tasks(round, std::move(job));
}

void Scrubs::end_round(JobRound& round) {
  record_findings(round);
  const auto is_waiting = [](const auto& job) {
    return job.second.has_scrub() && job.second.state() == jobs::WAITING;
  };
  if (std::ranges::none_of(round.jobs, is_waiting)) create_due_jobs(round);
  for (const auto& [name, last] : records_) {
    const DiskRecord* disk = find_value(round.deps.desired.disk_records(), name);
    if (!disk || disk->replication.state == ReplicationState::none)
      round.changes[scrub_key(name.value)] = std::nullopt;
  }
}

// The catalog keeps the findings, because the damage outlasts the VM and moves with it.
void Scrubs::record_findings(JobRound& round) const {
  for (const auto& [name, candidate] : candidates_) {
    const SavedResync& reported = candidate.reported;
    if (reported.found.id == 0 || round.changes.contains(scrub_key(name.value))) continue;
    const DiskRecord* disk = find_value(round.deps.desired.disk_records(), name);
    ScrubRecord record = value_or(records_, name);
    if (!disk || disk->replication.state == ReplicationState::none ||
        !record_resync_findings(record, reported.found, reported.host))
      continue;
    store_scrub_record(round, name.value, record);
    deps_.events.add(
        "disk", name.value,
        (reported.is_open() ? "warning: " : "") + name.value + ": " + describe_findings(reported));
  }
}

// Adds the job of the disk that has waited longest, and only if that job can begin at once.
void Scrubs::create_due_jobs(JobRound& round) const {
  if (candidates_.empty() || !round.changes.empty()) return;
  const std::int64_t now = round.deps.wall_seconds();
  const Candidate* next = nullptr;
  std::int64_t oldest = 0;
  for (const auto& [name, candidate] : candidates_) {
    const ScrubRecord last = value_or(records_, name);
    if (!candidate.is_ready || (next && last.attempted_at >= oldest)) continue;
    std::vector<ScrubbedCopy> copies;
    for (const jobs::Scrub::Copy& copy : candidate.scrub.copies())
      copies.push_back({{}, copy.generation(), copy.unverified()});
    const Duration stable_for = round.deps.executor.now() - candidate.stable_since;
    if (!is_scrub_due(last, copies, candidate.interval, stable_for, now) ||
        has_busy_host(candidate.scrub) || find_rival_scrub(round.jobs, candidate.scrub)) {
      continue;
    }
    next = &candidate;
    oldest = last.attempted_at;
  }
  if (!next) return;
  jobs::Job job = jobs_.make_job(round.deps.random_id(), jobs::SCRUB);
  job.mutable_scrub()->set_instance(next->scrub.instance());
  round.put(job);
}

void Scrubs::begin_job(JobRound& round, jobs::Job job) const {
  const InstanceName name{job.scrub().instance()};
  const ScrubRecord last = value_or(records_, name);
  jobs::Scrub& scrub = *job.mutable_scrub();
  if (scrub.saved() == jobs::Scrub::DISMISS) {
    for (const SavedResync& resync : last.resyncs) scrub.add_audits(resync.found.id);
    scrub.mutable_result()->set_result("the disk keeps its present data");
    return finish_job(round, job, {});
  }
  const std::string why = obstacle(scrub);
  if (!why.empty() || !candidates_.at(name).is_ready) {
    const std::string reason = why.empty() ? "its replica is not ready" : why;
    if (jobs_.record_wait(job, reason, scrub_wait_limit)) finish_job(round, job, reason);
    return;
  }
  const jobs::Scrub& found = candidates_.at(name).scrub;
  JobCoordinator::TransientState& transient = jobs_.transient_state(job);
  transient = {};
  // Handling saved blocks is urgent, and takes seconds.
  const bool restores = handles_saved_blocks(scrub);
  if (const jobs::Job* rival = restores ? nullptr : find_rival_scrub(round.jobs, found, job.id())) {
    transient.note =
        "waiting for the scrub of " + rival->scrub().instance() + ", job " + rival->id();
  } else if (!restores && has_busy_host(found)) {
    transient.note = scrub_yield_note;
  } else {
    *scrub.mutable_copies() = found.copies();
    scrub.set_disputed(last.disputed);
    for (const SavedResync& resync : select_resyncs(last)) {
      if (restores && !resync.found.is_outdated && resync.host == found.copies(0).name())
        scrub.add_audits(resync.found.id);
    }
    begin_scrub_step(job, restores ? jobs::Scrub::RESTORE : jobs::Scrub::HASH);
    job.set_state(jobs::RUNNING);
    job.set_started_at(round.deps.wall_seconds());
    round.put(job);
  }
}

void Scrubs::poll_tasks(JobRound& round, jobs::Job job) const {
  jobs::Scrub& scrub = *job.mutable_scrub();
  if (!has_recorded_copies(round, scrub))
    return finish_job(round, job, "it gave way to a change of the disk's copies");
  JobCoordinator::TransientState& transient = jobs_.transient_state(job);
  transient.yields = !handles_saved_blocks(scrub) && has_busy_host(scrub);
  transient.note = transient.yields ? scrub_yield_note : "";
  const jobs::Status* last = nullptr;
  bool has_all = true;
  for (int part = scrub.first_part(); part < job.parts_size(); ++part) {
    const auto copy =
        std::ranges::find(scrub.copies(), job.parts(part).host(), &jobs::Scrub::Copy::host);
    const auto make_task = [&] {
      jobs::Task task;
      task.set_id(task_id(job, part));
      task.set_kind(jobs::SCRUB);
      task.set_part_index(static_cast<std::uint32_t>(copy - scrub.copies().begin()));
      *task.mutable_scrub() = scrub;
      return task;
    };
    last = &jobs_.start_or_poll_task(task_id(job, part), {copy->host()}, make_task, 0,
                                     transient.yields);
    if (last->state() == jobs::FAILED)
      return finish_job(round, job, copy->name() + ": " + last->message());
    has_all = has_all && last->state() == jobs::SUCCEEDED;
  }
  if (!has_all || !last) return;
  if (scrub.step() == jobs::Scrub::HASH) {
    begin_scrub_step(job, jobs::Scrub::COMPARE);
    return round.put(job);
  }
  if (scrub.step() == jobs::Scrub::RESTORE) *scrub.mutable_result() = last->scrub();
  if (scrub.step() == jobs::Scrub::COMPARE) {
    *scrub.mutable_result() = last->scrub();
    *job.mutable_output() = last->output();
    if (scrub.result().unresolved_blocks() == 0 && begin_scrub_step(job, jobs::Scrub::CONFIRM))
      return round.put(job);
  }
  finish_job(round, job, {});
}

void Scrubs::finish_saved_blocks_job(JobRound& round, jobs::Job job,
                                     const std::string& error) const {
  if (!error.empty()) return round.finish(std::move(job), jobs::FAILED, error);
  const jobs::Scrub scrub = job.scrub();
  const bool restores = scrub.saved() != jobs::Scrub::DISMISS;
  ScrubRecord record = value_or(records_, InstanceName{scrub.instance()});
  for (SavedResync& resync : record.resyncs) {
    if (std::ranges::count(scrub.audits(), resync.found.id) == 0) continue;
    resync.settled = true;
    if (restores && resync.found.is_partial) {
      job.add_warnings(
          "not all differences were saved; if the guest still finds damage, restore the retained "
          "replica: agentctl disk list " +
          scrub.instance());
    }
  }
  if (!record.resyncs.empty()) store_scrub_record(round, scrub.instance(), record);
  if (restores)
    job.set_hint("the guest may have cached the former data; run: agentctl restart " +
                 scrub.instance());
  round.finish(std::move(job), jobs::SUCCEEDED, scrub.result().result());
}

// A result counts even if a later step fails. Without one, the record keeps the last.
void Scrubs::finish_job(JobRound& round, jobs::Job job, const std::string& error) const {
  const jobs::Scrub scrub = job.scrub();
  if (!error.empty()) jobs_.cancel_tasks(job);
  mark_suspect_snapshots(round, job);
  if (handles_saved_blocks(scrub)) return finish_saved_blocks_job(round, std::move(job), error);
  const ScrubRecord last = value_or(records_, InstanceName{scrub.instance()});
  ScrubRecord record = scrub.has_result() ? decode_scrub_record(scrub.result()) : last;
  record.attempted_at = round.deps.wall_seconds();
  if (!scrub.has_result()) {
    record.error = error;
    store_scrub_record(round, scrub.instance(), record);
    return round.finish(std::move(job), jobs::FAILED, error);
  }
  record.finished_at = record.attempted_at;
  for (const jobs::Scrub::Copy& copy : scrub.copies())
    record.generation = std::max(record.generation, copy.generation());
  record.resyncs = last.resyncs;
  for (SavedResync& resync : record.resyncs) {
    resync.settled = !resync.is_open();  // What a crash explains is no longer shown.
    if (resync.is_open())
      job.add_warnings("all copies may be damaged: " + describe_findings(resync));
  }
  if (!error.empty()) job.add_warnings("a replica remains unverified: " + error);
  if (record.unresolved_blocks > 0) {
    record.disputed = last.disputed != 0 ? last.disputed : record.generation;
    job.set_hint("name the host with the right data: agentctl disk scrub " + scrub.instance() +
                 " --keep HOST");
  }
  store_scrub_record(round, scrub.instance(), record);
  round.finish(std::move(job), record.unresolved_blocks > 0 ? jobs::FAILED : jobs::SUCCEEDED,
               record.result);
}

void Scrubs::announce_end(const jobs::Job& job) const {
  const std::string& name = job.scrub().instance();
  const char* outcome = job.scrub().has_result() ? ": scrub: " : ": scrub did not finish: ";
  deps_.events.add("disk", name, name + outcome + job.message());
}

void Scrubs::describe(const jobs::Job& job, api::JobRow& row) const {
  row.set_subject(job.scrub().instance());
  if (!job.scrub().has_result()) return;
  const jobs::ScrubResult& found = job.scrub().result();
  row.mutable_scrub()->set_result(found.result());
  row.mutable_scrub()->set_repaired_blocks(api::to_number(found.repaired_blocks()));
  row.mutable_scrub()->set_unresolved_blocks(api::to_number(found.unresolved_blocks()));
}

}  // namespace cierzo
