#include "agent/ctl/images/build_vm.hpp"

#include <algorithm>
#include <condition_variable>
#include <mutex>

#include "resources/common/text.hpp"
#include "resources/guest/exec.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration renew_every = std::chrono::seconds(3);  // A tenth of the leader's lease.
constexpr int call_seconds = 120;
// A guest may be silent for this long, for example while a script upgrades its agent.
constexpr Duration guest_silence_max = std::chrono::minutes(2);
constexpr Duration shutdown_timeout = std::chrono::minutes(2);
constexpr int shown_lines = 20;  // Of a log in an error.
constexpr std::size_t kept_output_bytes = 16 * 1024;

volatile std::sig_atomic_t interrupted = 0;

void renew_until_stopped(const std::stop_token& stop, const Context& context,
                         const std::string& target) {
  std::mutex mutex;
  std::condition_variable_any stopped;
  std::unique_lock lock(mutex);
  while (!stopped.wait_for(lock, stop, renew_every, [&] { return stop.stop_requested(); })) {
    (void)ask_text(context, "POST", target, {}, renew_every);
  }
}

const api::InstanceRow* find_build_instance(const api::StatusView& status,
                                            const std::string& name) {
  for (const api::ResourceRow& resource : status.resources()) {
    if (resource.name() != name || resource.ensure() == api::DesiredState::absent) continue;
    if (!resource.instances().empty()) return &resource.instances(0);
  }
  return nullptr;
}

Refusal build_vm_deleted(const std::string& name) {
  return {exit_failed, name + " was deleted during the build", "see: agentctl events"};
}

}  // namespace

Interruption::Interruption() {
  interrupted = 0;
  struct sigaction action {};
  action.sa_handler = [](int) { interrupted = 1; };
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    ::sigaction(number, nullptr, &former_[number]);
    if (former_[number].sa_handler != SIG_IGN) ::sigaction(number, &action, nullptr);  // nohup
  }
}

Interruption::~Interruption() {
  for (const auto& [number, action] : former_) ::sigaction(number, &action, nullptr);
  interrupted = 0;
}

void Interruption::check() {
  if (interrupted != 0) throw Refusal{exit_failed, "interrupted"};
}

BuildVm::BuildVm(Context& context, StepPrinter& printer, Declarations request)
    : context_(context),
      printer_(printer),
      request_(std::move(request)),
      name_(request_.resources.front().name.value),
      instance_(name_ + "-" + build_role + "-1") {}

BuildVm::~BuildVm() {
  renewer_ = {};
  if (!may_exist_) return;
  interrupted = 0;
  const auto is_ours = [&](const api::ResourceRow& row) { return row.name() == name_; };
  Waiting waiting(context_, shutdown_timeout);
  do {
    const auto answer = waiting.ask<api::StatusView>("GET", "/v1/status");
    const auto* status = std::get_if<api::StatusView>(&answer);
    if (!status || status->local_view()) break;
    if (std::ranges::none_of(status->resources(), is_ours)) return;
    printer_.print("deleting the build VM; a guest that does not shut down delays this by 30 s");
    if (find_build_instance(*status, name_))
      (void)waiting.ask<api::ApplyAnswer>("DELETE", resource_path(name_));
  } while (interrupted == 0 && waiting.again());
  context_.err << "warning: " << name_ << " still exists; the cluster will delete it\n";
}

void BuildVm::boot(Duration timeout) {
  may_exist_ = true;  // Even a request that fails may have taken effect.
  (void)api_post(context_, "/v1/apply", to_request(request_));
  renewer_ =
      std::jthread(renew_until_stopped, std::cref(context_), resource_path(name_) + "/renew");
  printer_.print("waiting for the guest to boot and answer" +
                 (timeout == Duration::zero() ? "" : ", for up to " + format_duration(timeout)));
  (void)wait_until(Ensure::running, timeout);
  call(calls_.begin());
}

api::InstanceRow BuildVm::wait_until(Ensure goal, Duration timeout) {
  Progress progress({{name_, goal}});
  Waiting waiting(context_, timeout);
  do {
    Interruption::check();
    const auto answer = waiting.ask<api::StatusView>("GET", "/v1/status");
    const auto* status = std::get_if<api::StatusView>(&answer);
    if (!status || status->local_view()) {
      printer_.print("waiting for the cluster");
      continue;
    }
    const api::InstanceRow* row = find_build_instance(*status, name_);
    if (!row) throw build_vm_deleted(name_);
    for (const std::string& line : progress.update(*status, waiting.elapsed()))
      printer_.print(line);
    if (progress.reached()) return *row;
  } while (!progress.failed() && waiting.again());
  printer_.print("gave up waiting for the build VM");
  std::vector<std::string> details = console_tail();
  for (std::string& line : progress.open()) details.push_back(std::move(line));
  if (goal != Ensure::running) throw Refusal{exit_failed, "the build VM did not stop", {}, details};
  throw Refusal{exit_failed, "the build VM did not become ready",
                "the base image needs the QEMU guest agent, or the recipe `network: cloud-init`",
                details};
}

std::vector<std::string> BuildVm::console_tail() const {
  api::LogsRequest request;
  request.set_lines(shown_lines);
  const auto answer = ask_view<api::LogsView>(
      context_, "POST", "/v1/instances/" + instance_ + "/logs", api::to_request_json(request));
  const auto* logs = std::get_if<api::LogsView>(&answer);
  return logs && !logs->parts().empty() ? list_elements(logs->parts(0).text())
                                        : std::vector<std::string>{};
}

// Returns the command's output.
std::string BuildVm::call(const GuestCall& call) {
  api::ExecRequest request;
  api::append(*request.mutable_command(), call.command);
  request.set_input(call.input);
  const std::string target =
      "/v1/instances/" + instance_ + "/exec?wait=" + std::to_string(call_seconds);
  for (Waiting waiting(context_, guest_silence_max);;) {
    Interruption::check();
    const auto answer =
        ask_view<api::ExecView>(context_, "POST", target, api::to_request_json(request),
                                std::chrono::seconds(call_seconds) + 2 * answer_deadline);
    if (const auto* ended = std::get_if<api::ExecView>(&answer)) {
      if (ended->exit_code() == 0) return ended->output();
      if (ended->exit_code() != guest_restarted_status) {
        throw Refusal{exit_failed,
                      "in the build VM: " + brief(strip_control_characters(ended->errors()))};
      }
      throw Refusal{exit_failed, "the build VM has restarted",
                    "a step must not reboot the guest; for other causes see: agentctl events"};
    }
    const auto status = waiting.ask<api::StatusView>("GET", "/v1/status");
    const auto* view = std::get_if<api::StatusView>(&status);
    if (view && !view->local_view() && !find_build_instance(*view, name_))
      throw build_vm_deleted(name_);
    if (!waiting.again()) throw Refusal{exit_failed, std::get<Refusal>(answer).message};
  }
}

void BuildVm::run(const RecipeStep& step, std::size_t number) {
  try {
    for (const RecipeFile& file : step.files) {
      for (const GuestCall& part : calls_.write(file)) call(part);
    }
    if (step.script.empty()) return;
    for (const GuestCall& part : calls_.start(number, step.script)) call(part);
    follow_script(step, number);
  } catch (Refusal& refusal) {
    refusal.message =
        to_string(step.at) + ": step " + std::to_string(number) + ": " + refusal.message;
    throw;
  }
}

void BuildVm::follow_script(const RecipeStep& step, std::size_t number) {
  std::string unfinished_line, recent;
  std::uint64_t offset = 0;
  const auto fail = [&](const std::string& what, const std::string& hint = {}) {
    // The output has been printed, but perhaps to a file that nobody reads.
    const std::string tail(context_.live ? "" : tail_of(recent, shown_lines));
    throw Refusal{exit_failed, what, hint, list_elements(strip_control_characters(tail))};
  };
  for (Waiting waiting(context_, step.timeout);;) {
    const ScriptPoll poll = read_script_poll(call(calls_.poll(number, offset)));
    offset += poll.output.size();
    recent += poll.output;
    recent.erase(0, recent.size() - std::min(recent.size(), kept_output_bytes));
    unfinished_line += poll.output;
    const bool is_done = poll.ended && poll.output.empty();
    const bool is_late = !poll.ended && !waiting.again();
    const bool flushes = is_done || is_late || unfinished_line.size() > kept_output_bytes;
    const std::size_t whole = flushes ? unfinished_line.size() : unfinished_line.rfind('\n') + 1;
    for (const std::string& line :
         list_elements(std::string_view(unfinished_line).substr(0, whole)))
      printer_.print_line("| " + strip_control_characters(line));
    unfinished_line.erase(0, whole);
    if (is_late) {
      fail("the script did not end within " + format_duration(step.timeout),
           "to allow more time, set `timeout` in the step");
    }
    // A daemon that the script has started may write to the log forever.
    if (!is_done && !(poll.ended && waiting.elapsed() > step.timeout)) continue;
    if (!poll.status) fail("the script was killed");
    if (*poll.status != 0) fail("the script exited with status " + std::to_string(*poll.status));
    return;
  }
}

void BuildVm::seal() {
  printer_.print("removing the machine ID and the SSH host keys");
  const std::string incarnation = wait_until(Ensure::running, shutdown_timeout).incarnation();
  call(calls_.generalize());
  printer_.print("shutting down");
  (void)value_or_throw(
      ask_view<api::ApplyAnswer>(context_, "POST", resource_path(name_) + "/stop"));
  const std::string last = wait_until(Ensure::stopped, shutdown_timeout).incarnation();
  if (last.empty() || last == incarnation) return;
  throw Refusal{exit_failed, "the build VM has restarted during its shutdown", "build it again"};
}

}  // namespace cierzo::ctl
