// Lists, shows, stores and cancels jobs of all kinds.
#include <algorithm>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/backup_records.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "resources/common/digest.hpp"

namespace cierzo::api {
namespace {

constexpr std::ptrdiff_t open_jobs_max = 256;

void set_progress(JobRow& row, std::uint64_t done, std::uint64_t bytes) {
  row.set_total_bytes(to_number(bytes));
  row.set_done_bytes(to_number(done));
  if (done > 0 && bytes > 0) row.set_progress(progress(done, bytes));
}

// Answers the call if there is no such job.
const jobs::Job* find_job(const Call& call, const Leader& leader) {
  const auto found = leader.jobs().records().find(call.target.name);
  if (found != leader.jobs().records().end()) return &found->second;
  call.answer(
      not_found("there is no job " + call.target.name,
                "see: agentctl job list. An operation without an ID cannot be shown or canceled"));
  return nullptr;
}

}  // namespace

JobRow job_row(const Leader& leader, const jobs::Job& job) {
  const jobs::Status current = leader.jobs().progress(job);
  JobRow row;
  row.set_id(job.id());
  row.set_kind(kind_name(job.kind()));
  row.set_subject(subject_of(job));
  row.set_resource(job.resource());
  if (job.parts_size() == 1 && job.parts(0).host() != 0)
    row.set_host(leader.host_name({job.parts(0).host()}));
  row.set_state(job.state() == jobs::WAITING              ? JobState::waiting
                : job.state() == jobs::SUCCEEDED          ? JobState::succeeded
                : leader.jobs().is_shown_as_canceled(job) ? JobState::canceled
                : job.state() == jobs::FAILED             ? JobState::failed
                                                          : JobState::running);
  row.set_message(has_ended(job.state()) ? job.message() : current.message());
  row.set_hint(job.hint());
  row.set_progress(current.progress());
  set_progress(row, current.done_bytes(), current.bytes());
  *row.mutable_warnings() = job.warnings();
  row.set_created_at(format_wall_time(job.created_at()));
  row.set_user(job.user());
  leader.jobs().kind_of(job).describe(job, row);
  return row;
}

jobs::Job make_user_job(const Call& call, const Leader& leader, jobs::Kind kind) {
  jobs::Job job = leader.jobs().make_job(sha256(call.host.random_id()), kind);
  job.set_user(call.request.user);
  job.set_is_by_limited_token(!call.request.identity.resources.empty());
  return job;
}

void submit_job(const Call& call, const Leader& leader, const jobs::Job& job,
                const std::function<std::string(const JobRow&)>& make_body,
                std::vector<election::CatalogChange> changes) {
  const JobRecords& records = leader.jobs().records();
  if (const auto known = records.find(job.id()); known != records.end())
    return call.answer({200, make_body(job_row(leader, known->second))});
  const auto is_open = [](const auto& entry) { return !has_ended(entry.second.state()); };
  if (std::ranges::count_if(records, is_open) >= open_jobs_max)
    return call.answer(refused("too many jobs are waiting", {}, "see: agentctl job list"));
  // Other jobs may have been stored while the handler was planning.
  const jobs::Job newest = leader.jobs().make_job(job.id(), job.kind());
  jobs::Job stored = job;
  stored.set_number(newest.number());
  stored.set_sequence(newest.sequence());
  leader.jobs().add_claim(stored);
  // A job that is WAITING says by itself what it waits for.
  std::vector<Collision> collisions = find_collisions(stored, records);
  if (!has_begun(stored)) {
    std::erase_if(collisions,
                  [](const Collision& met) { return met.answer == CollisionAnswer::waits; });
  }
  const JobMeeting met =
      meet_open_jobs(collisions, "the " + kind_name(job.kind()) + " was not begun");
  if (!met) return call.answer(met.error());
  stored.mutable_warnings()->Add(met->begin(), met->end());
  changes.push_back({job_key(job.id()), stored.SerializeAsString()});
  write_changes(call, std::move(changes), make_body(job_row(leader, stored)));
}

void list_jobs(const Call& call, Leader& leader) {
  JobsView view;
  for (const std::string& id : leader.jobs().ordered_ids())
    *view.add_jobs() = job_row(leader, leader.jobs().records().at(id));
  for (const Operation& operation : leader.jobs().operations()) {
    JobRow& row = *view.add_jobs();
    row.set_kind(operation.kind);
    row.set_subject(operation.subject);
    if (operation.host != HostId{}) row.set_host(leader.host_name(operation.host));
    row.set_state(JobState::running);
    row.set_message(operation.step);
    set_progress(row, operation.done, operation.bytes);
  }
  call.reply(view);
}

void get_job(const Call& call, Leader& leader) {
  const jobs::Job* job = find_job(call, leader);
  if (job == nullptr) return;
  JobRow row = job_row(leader, *job);
  const jobs::Output output = output_after(leader.jobs().output(*job), call.target.after);
  *row.mutable_output() = output.lines();
  *row.mutable_errors() = job->errors();
  if (!job->image().result().empty()) row.mutable_image()->ParseFromString(job->image().result());
  // A new leader may not have fetched the lines that the client has.
  row.set_output_end(to_number(std::max(output.end(), call.target.after)));
  call.reply(row);
}

void feed_job(const Call& call, Leader* /*leader*/) {
  call.host.feed_task(
      call.target.name + ".0", call.target.after, call.request.body,
      [answer = call.answer, id = call.target.name](bool is_taken) {
        answer(is_taken ? ApiResponse{200, "{}"}
                        : refused("job " + id + " does not wait for this piece on this host", {},
                                  "see: agentctl job show " + id));
      });
}

// The task has made the JSON, which would take too long on the main loop.
void get_job_files(const Call& call) {
  if (auto piece = call.host.take_task_result(call.target.name + ".0", call.target.after))
    return call.answer({200, std::move(*piece)});
  FilePiece none;
  none.set_pending(true);
  call.reply(none);
}

// The request is stored, so that the next leader also follows it.
void cancel_job(const Call& call, Leader& leader) {
  const jobs::Job* found = find_job(call, leader);
  if (found == nullptr) return;
  jobs::Job job = *found;
  const JobRow row = job_row(leader, job);
  if (has_ended(job.state()) || !job.canceled().empty()) return call.reply(row);
  job.set_canceled("it was canceled by " + call.request.user);
  store_changes(call, {{job_key(job.id()), job.SerializeAsString()}}, to_json(row));
}

}  // namespace cierzo::api
