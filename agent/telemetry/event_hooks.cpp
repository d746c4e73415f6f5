#include "agent/telemetry/event_hooks.hpp"

#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <sstream>
#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t lines_max = 20;  // Lines of output that are logged for each run.

bool is_ignored_name(const std::string& name) {
  return name.starts_with('.') || name.ends_with('~') || name.contains(".dpkg-");
}

void log_result(const std::string& program, const HookEvent& event, const HookResult& end) {
  const std::string name = fs::path(program).filename();
  const log::Fields fields = {{"hook", name}, {"event", event.event}};
  std::istringstream lines(end.output);
  std::string line;
  for (std::size_t i = 0; i < lines_max && std::getline(lines, line); ++i) {
    log::info("hook " + name + ": " + line, fields);
  }
  if (!end.ok) log::warning("hook " + name + " failed on event " + event.event, fields);
}

class HookDirectory final : public HookPrograms {
 public:
  explicit HookDirectory(std::string path)
      : path_(std::move(path)), stop_timer_(::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)) {}

  std::vector<std::string> list() override { return hook_programs(path_); }
  HookResult run(const std::string& program, const HookEvent& event) override {
    return run_hook(program, event, stop_timer_.get());
  }
  void stop() override {
    itimerspec once{};
    once.it_value.tv_sec =
        std::chrono::duration_cast<std::chrono::seconds>(hook_stop_grace).count();
    ::timerfd_settime(stop_timer_.get(), 0, &once, nullptr);
  }

 private:
  const std::string path_;
  const UniqueFd stop_timer_;  // Becomes readable when the running programs must be killed.
};

}  // namespace

std::vector<std::string> hook_programs(const std::string& directory) {
  std::vector<std::string> found;
  std::error_code error;
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string path = entry->path();
    std::error_code ignored;
    if (is_ignored_name(entry->path().filename()) || !entry->is_regular_file(ignored)) continue;
    if (::access(path.c_str(), X_OK) != 0) continue;
    if (others_may_write(path) || others_may_write(directory)) {
      log::warning("hook " + path +
                   " is skipped because it or its directory is writable by users other than root; "
                   "fix that with chown root and chmod go-w");
      continue;
    }
    found.push_back(path);
  }
  std::sort(found.begin(), found.end());
  return found;
}

std::vector<std::string> hook_environment(const HookEvent& event) {
  std::vector<std::string> environment{
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
      "LANG=C.UTF-8",
      "CIERZO_EVENT=" + event.event,
      "CIERZO_TIME=" + event.time,
      "CIERZO_AGENT=" + event.agent,
      "CIERZO_TERM=" + std::to_string(event.term),
      "CIERZO_HOST=" + event.host,
      "CIERZO_INSTANCE=" + event.instance,
      "CIERZO_ROLE=" + event.role,
      "CIERZO_MESSAGE=" + event.message};
  if (!event.resource.empty()) environment.push_back("CIERZO_RESOURCE=" + event.resource);
  return environment;
}

HookResult run_hook(const std::string& program, const HookEvent& event, int stop_fd) {
  api::HookView input;
  input.set_event(event.event);
  input.set_occurred_at(event.time);
  input.set_agent(event.agent);
  input.set_term(api::to_number(event.term));
  input.set_host(event.host);
  input.set_instance(event.instance);
  input.set_role(event.role);
  input.set_message(event.message);
  input.set_resource(event.resource);
  const ProgramResult end = run_program(
      {program}, hook_limit, api::to_json(input) + "\n",
      {.environment = hook_environment(event), .low_priority = true, .cancel_fd = stop_fd});
  if (end.ok || !end.output.empty()) return {end.ok, end.output};
  return {false, "exit status " + std::to_string(end.status)};
}

std::shared_ptr<HookPrograms> hook_directory(const std::string& directory) {
  return std::make_shared<HookDirectory>(directory);
}

EventHooks::EventHooks(Executor& executor, std::shared_ptr<HookPrograms> programs)
    : executor_(executor), programs_(std::move(programs)) {}

EventHooks::~EventHooks() { programs_->stop(); }

void EventHooks::run(const HookEvent& event) {
  if (!admit()) return;
  // The directory is read on another thread, because its disk may hang.
  offload<std::vector<std::string>>(
      executor_, {Pool::hook, "hook "}, hook_queue_timeout,
      [hooks = programs_] { return hooks->list(); },
      lifetime_.bind([this, event](const auto& programs) {
        ended();
        if (!programs) return;
        for (const std::string& program : *programs) begin(program, event);
      }));
}

void EventHooks::begin(const std::string& program, const HookEvent& event) {
  if (!admit()) return;
  offload<HookResult>(
      executor_, {Pool::hook, "hook " + program}, hook_queue_timeout,
      [hooks = programs_, program, event] { return hooks->run(program, event); },
      lifetime_.bind([this, program, event](const std::optional<HookResult>& end) {
        ended();
        log_result(program, event, end ? *end : HookResult{false, "timed out in the queue"});
      }));
}

bool EventHooks::admit() {
  if (waiting_ < hooks_waiting_max) {
    ++waiting_;
    return true;
  }
  if (dropped_++ == 0) {
    log::warning("hooks: " + std::to_string(waiting_) +
                 " runs are queued; further runs are dropped");
  }
  return false;
}

void EventHooks::ended() {
  if (--waiting_ > 0 || dropped_ == 0) return;
  log::warning("hooks: " + std::to_string(std::exchange(dropped_, 0)) + " runs were dropped");
}

}  // namespace cierzo
