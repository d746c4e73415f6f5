#include "agent/ctl/wait.hpp"

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <climits>
#include <csignal>
#include <thread>

#include "agent/ctl/output/format.hpp"
#include "resources/common/text.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration poll_timeout_min = std::chrono::seconds(1);
constexpr std::size_t live_columns = 79;

const char* reached_text(Ensure goal) {
  if (goal == Ensure::absent) return "deleted";
  return goal == Ensure::running ? "running" : "stopped";
}

std::string interruption_note;  // The note does not change while the handler is installed.

void print_note_and_end(int number) {
  [[maybe_unused]] const ssize_t written =
      ::write(STDERR_FILENO, interruption_note.data(), interruption_note.size());
  std::signal(number, SIG_DFL);
  std::raise(number);
}

}  // namespace

InterruptionNote::InterruptionNote(const std::string& line) {
  interruption_note = "\n" + line + "\n";
  former_handler_ = std::signal(SIGINT, print_note_and_end);
  if (former_handler_ == SIG_IGN) std::signal(SIGINT, SIG_IGN);
}

InterruptionNote::~InterruptionNote() { std::signal(SIGINT, former_handler_); }

Option no_wait_option(WaitOptions& options) {
  return {"--no-wait", &options.no_wait, "Return once the change is stored"};
}

Option timeout_option(WaitOptions& options) {
  return Option("--timeout TIME", &options.timeout, "Time to wait, or off for no limit")
      .accept_time_or_off()
      .accept_range(0, INT_MAX)
      .show_default("10m");
}

void Waiting::clear() {
  if (overwritten_) out_ << "\r\x1b[K" << std::flush;
  overwritten_ = false;
}

void Waiting::print_line(const std::string& text) {
  clear();

  const auto s = std::chrono::duration_cast<std::chrono::seconds>(elapsed()).count();
  out_ << fmt::format("{:4} s  {}", s, text) << std::endl;
}

void Waiting::overwrite(const std::string& text) {
  if (!context_.live || context_.output != Output::table) return;
  clear();
  out_ << text.substr(0, live_columns) << std::flush;
  overwritten_ = true;
}

void Waiting::report_problem(const std::string& text) {
  if (text != last_problem_ && !text.empty()) print_line(text);
  last_problem_ = text;
}

Duration Waiting::poll_deadline() const {
  if (limit_ == Duration::zero()) return poll_timeout_max;
  return std::clamp(limit_ - elapsed(), poll_timeout_min, poll_timeout_max);
}

bool Waiting::again() {
  if (limit_ > Duration::zero() && elapsed() >= limit_) return false;
  // The API has no notification for state changes, so agentctl polls.
  std::this_thread::sleep_for(context_.poll);
  return true;
}

api::ApplyOutcome::Value await_goals(Context& context, const WaitOptions& options,
                                     Progress& progress) {
  const InterruptionNote note("the change is stored and continues; see: agentctl status");
  Waiting waiting(context, options.timeout);
  do {
    const auto view = waiting.poll<api::StatusView>("GET", "/v1/status");
    if (!view) continue;
    waiting.report_problem(view->local_view() ? "waiting for a leader: " + view->no_leader() : "");
    if (view->local_view()) continue;
    for (const std::string& line : progress.update(*view, waiting.elapsed()))
      waiting.print_line(line);
    if (progress.reached()) return api::ApplyOutcome::converged;
    if (!progress.superseded().empty()) {
      throw Refusal{exit_failed,
                    "another command has started, stopped or deleted " + progress.superseded() +
                        " in the meantime",
                    "see: agentctl events"};
    }
    if (progress.failed()) return api::ApplyOutcome::failed;
    waiting.overwrite(progress.summary());
  } while (waiting.again());
  return api::ApplyOutcome::timed_out;
}

int finish_change(Context& context, const WaitOptions& options, api::ApplyAnswer answer,
                  const Goals& goals, bool shown) {
  if (!shown) context.messages() << show_changes(answer) << std::flush;
  if (options.no_wait) {
    return print_answer(context, answer,
                        changes_nothing(answer.changes())
                            ? "already stored; to see the progress, run: agentctl status\n"
                            : "stored; to see the progress, run: agentctl status\n");
  }
  Progress progress(goals, options.needs_replicas);
  const auto begin = std::chrono::steady_clock::now();
  answer.set_outcome(await_goals(context, options, progress));
  const Duration waited = std::chrono::steady_clock::now() - begin;
  answer.set_waited_seconds(std::chrono::duration<double>(waited).count());
  api::append(*answer.mutable_repairs(), progress.repairs());
  api::append(*answer.mutable_warnings(), progress.warnings());
  if (answer.outcome() == api::ApplyOutcome::converged) {
    const auto s = std::chrono::duration_cast<std::chrono::seconds>(waited).count();
    std::string text;
    for (const auto& [name, goal] : goals)
      text +=
          name + ": " + reached_text(progress.stays_stopped(name) ? Ensure::stopped : goal) + "\n";
    text += "done in " + std::to_string(s) + " s";
    if (!progress.repairs().empty())
      text += ", after " + counted(progress.repairs().size(), "repair") + "; see: agentctl events";
    return print_answer(context, answer, text + "\n");
  }
  for (const std::string& line : progress.open()) context.err << line << "\n";
  context.err << context.subcommand << " failed: "
              << (progress.failed()
                      ? progress.failure()
                      : "not converged within " + std::to_string(options.timeout.count()) + " s")
              << "; the change is stored, and "
              << (progress.is_quarantined()
                      ? "takes effect when the quarantine ends\n"
                      : "the cluster keeps retrying unless a circuit breaker is open\n")
              << "see: agentctl status\n";
  for (const api::ChangeRow& row : answer.changes()) {
    if (row.change() != api::ChangeKind::changed || row.details().empty()) continue;
    context.err << "to undo the change, run: agentctl rollback " << quote_argument(row.name())
                << "\n";
  }
  print(context, answer, {});
  return progress.failed() ? exit_failed : exit_timed_out;
}

int change_resource(Context& context, const ResourceOptions& options, const std::string& method,
                    const std::string& suffix, Ensure goal) {
  const auto answer =
      ask_view<api::ApplyAnswer>(context, method, resource_path(options.name) + suffix);
  return finish_change(context, options, value_or_throw(answer), {{options.name, goal}});
}

}  // namespace cierzo::ctl
