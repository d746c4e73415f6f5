#include "agent/ctl/job_follower.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "agent/ctl/output/format.hpp"
#include "resources/model/reason.hpp"

namespace cierzo::ctl {
namespace {

constexpr auto job_progress_interval = std::chrono::seconds(10);  // Without a terminal.

bool is_over(const api::JobRow& job) {
  return job.state() == api::JobState::succeeded || job.state() == api::JobState::failed ||
         job.state() == api::JobState::canceled;
}

void await_instance_health(Context& context, Duration limit, const api::JobRow& job) {
  Waiting waiting(context, limit);
  bool has_failed = false;
  do {
    const auto status = waiting.poll<api::StatusView>("GET", "/v1/status");
    if (!status || status->local_view()) continue;
    const api::ResourceRow* resource = find_named(status->resources(), job.resource());
    const auto* row = resource ? find_named(resource->instances(), job.subject()) : nullptr;
    if (!row || resource->ensure() != api::DesiredState::running || is_serving(*row)) return;
    const ReasonCode code = parse_reason_code(row->reason_code());
    if (code == ReasonCode::stopped_by_user) return;
    waiting.report_problem(row->name() + ": " + api::word(row->state()) +
                           prefixed(": ", notable_reason(*row)));
    has_failed = !row->circuit_breakers().empty();
  } while (!has_failed && waiting.again());
  throw Refusal{has_failed ? exit_failed : exit_timed_out,
                job.message() + ", but " + job.subject() + " is not healthy",
                "see: agentctl describe " + job.subject()};
}

}  // namespace

std::string job_path(const std::string& id) { return "/v1/jobs/" + encode_path_segment(id); }

std::string describe_step(const api::JobRow& job) {
  return job.message() + prefixed(": ", job.progress());
}

JobFollower::JobFollower(Context& context, api::JobRow job, std::chrono::seconds timeout)
    : context_(context),
      polling_(context),
      timeout_(timeout),
      waiting_(polling_, timeout),
      job_(std::move(job)) {
  install_note();
}

void JobFollower::install_note() {
  if (note_) return;
  note_.emplace(
      fmt::format("job {0} continues; to cancel it, run: agentctl job cancel {0}", job_.id()));
}

bool JobFollower::upload(const std::string& piece) {
  note_.reset();
  const std::string target = job_path(job_.id()) + "/input?after=" + std::to_string(pieces_sent_++);
  // The host refuses the piece until the task has started, and after it has ended.
  while (!is_over(job_)) {
    const bool is_taken = std::holds_alternative<std::string>(
        ask_text(context_, "PUT", target, piece, answer_deadline));
    if (!is_taken) pause();
    if (!is_taken || waiting_.elapsed() - polled_at_ >= context_.poll) poll();
    if (is_taken) return true;
  }
  return false;
}

std::optional<api::FilePiece> JobFollower::download() {
  note_.reset();
  const std::string target =
      job_path(job_.id()) + "/files?after=" + std::to_string(pieces_received_);
  while (!is_over(job_)) {
    auto answer = ask_view<api::FilePiece>(context_, "GET", target);
    auto* piece = std::get_if<api::FilePiece>(&answer);
    const bool is_ready = piece != nullptr && !piece->pending();
    if (!is_ready) pause();
    if (!is_ready || waiting_.elapsed() - polled_at_ >= context_.poll) poll();
    if (!is_ready) continue;
    ++pieces_received_;
    return std::move(*piece);
  }
  return std::nullopt;
}

void JobFollower::poll() {
  polled_at_ = waiting_.elapsed();
  auto answer = waiting_.ask<api::JobRow>(
      "GET", job_path(job_.id()) + "?after=" + std::to_string(api::to_integer(job_.output_end())));
  const auto* refusal = std::get_if<Refusal>(&answer);
  if (refusal && !refusal->code().is_retryable && refusal->exit != exit_outcome_unknown)
    throw *refusal;
  waiting_.report_problem(refusal ? refusal->message : "");
  if (refusal) return;
  job_ = std::get<api::JobRow>(std::move(answer));
  for (const std::string& line : job_.output()) {
    waiting_.print_line(line);
    if (line == job_.message()) step_ = line;
    printed_at_ = waiting_.elapsed();
  }
  if (is_over(job_) || job_.message().empty()) return;
  const std::string line = describe_step(job_);
  const bool is_due = !context_.live && !job_.progress().empty() &&
                      waiting_.elapsed() - printed_at_ >= job_progress_interval;
  if (std::exchange(step_, job_.message()) != job_.message() || is_due) {
    waiting_.print_line(line);
    printed_at_ = waiting_.elapsed();
  }
  if (!job_.progress().empty() && std::exchange(shown_, line) != line) waiting_.overwrite(line);
}

void JobFollower::pause() {
  // The end of a short job is noticed soon, and a long one is polled at the usual rate.
  polling_.poll =
      std::clamp(std::chrono::duration_cast<std::chrono::milliseconds>(waiting_.elapsed() / 100),
                 context_.poll / 10, context_.poll);
  if (waiting_.again()) return;
  throw Refusal{
      exit_timed_out,
      fmt::format("job {} has not ended within {} s, and continues", job_.id(), timeout_.count()),
      "see: agentctl job list"};
}

bool JobFollower::await_end_unless(const std::function<bool()>& gives_up) {
  install_note();
  for (poll(); !is_over(job_) && !gives_up(); poll()) pause();
  waiting_.clear();
  return is_over(job_);
}

bool JobFollower::cancel_unless(const std::function<bool()>& gives_up) {
  const std::string id = job_.id();
  context_.err << "\ncanceling job " << id << std::endl;
  Waiting waiting(context_, answer_deadline);
  while (!waiting.poll<api::JobRow>("POST", job_path(id) + "/cancel")) {
    if (!gives_up() && waiting.again()) continue;
    context_.err << "the job may continue; to cancel it, run: agentctl job cancel " << id << "\n";
    return false;
  }
  return await_end_unless(gives_up);
}

const api::JobRow& JobFollower::await_end() {
  (void)await_end_unless([] { return false; });
  return job_;
}

const api::JobRow& JobFollower::await_success() {
  require_success(context_, await_end());
  return job_;
}

void require_success(Context& context, const api::JobRow& ended) {
  print_warnings(context, ended.warnings());
  if (ended.state() == api::JobState::succeeded) return;
  throw Refusal{
      exit_failed, ended.message(), ended.hint(), {ended.errors().begin(), ended.errors().end()}};
}

std::string finish_or_leave_job(Context& context, const WaitOptions& options, api::JobRow& job) {
  if (options.no_wait)
    return "job " + job.id() + " was created; see: agentctl job show --wait " + job.id();
  job = JobFollower(context, job, options.timeout).await_success();
  return job.message();
}

void await_health_after(Context& context, const WaitOptions& options, const api::JobRow& job) {
  const std::string& name = job.resource();
  WaitOptions limit = options;
  if (limit.timeout.count() == 0) limit.timeout = WaitOptions{}.timeout;
  // The other instances may be waiting for their own restore.
  if (job.subject() != name) return await_instance_health(context, limit.timeout, job);
  const auto answer = ask_view<api::StatusView>(context, "GET", "/v1/status");
  // The code of that error would invite a retry, which would replace the data again.
  if (const auto* refusal = std::get_if<Refusal>(&answer)) {
    throw Refusal{
        exit_outcome_unknown,
        job.message() + ", but the health of " + name + " is unknown: " + refusal->message,
        "see: agentctl status " + name};
  }
  const api::ResourceRow* row = find_named(std::get<api::StatusView>(answer).resources(), name);
  if (row && row->ensure() == api::DesiredState::running) {
    // With JSON output, only this command's own answer may go to standard output.
    Context waiting{{context.in, context.messages(), context.err, context.interactive,
                     context.live && context.output == Output::table, context.color, context.poll},
                    context.subcommand,
                    context.socket};
    const int exit = finish_change(waiting, limit, {}, {{name, Ensure::running}}, true);
    if (exit != exit_done) throw Refusal{exit, job.message() + ", but " + name + " is not healthy"};
  }
}

api::JobRow cancel_job(Context& context, const std::string& id) {
  api::JobRow job =
      value_or_throw(ask_view<api::JobRow>(context, "POST", job_path(id) + "/cancel"));
  job.set_output_end(0x1p53);  // The job's output is not printed.
  job = JobFollower(context, job).await_end();
  job.clear_output_end();
  if (job.state() != api::JobState::succeeded) return job;
  throw Refusal{exit_failed, "job " + id + " ended before it could be canceled: " + job.message()};
}

}  // namespace cierzo::ctl
