#include "agent/worker/guest_sessions.hpp"

#include <algorithm>
#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/worker/worker.hpp"
#include "resources/common/text.hpp"
#include "resources/guest/exec.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr const char* cloud_console_text =
    "the console of a cloud instance is in the cloud; read it with the provider's own tools";
constexpr int commands_max = 16;  // Concurrent exec commands; each polls a guest agent.
constexpr Duration exec_timeout_default = 60s;  // Applies if the request has no time limit.
constexpr Duration logs_limit = 10s;            // For reading the logs in the guest.
constexpr int lines_max = 10'000;
constexpr Duration console_deadline = 8s;   // For one hypervisor call.
constexpr Duration console_poll = 20ms;     // How often to check for new output.
constexpr Duration console_wait = 200ms;    // How long a request waits for output.
constexpr Duration vnc_wait = 40ms;         // The same; the pointer cannot move meanwhile.
constexpr Duration console_long_wait = 2s;  // The same for ConsoleRequest.long_poll.
// A console without data for `console_quiet` is checked less often.
constexpr Duration console_quiet = 5s, console_quiet_poll = 100ms;
constexpr int status_locked = 423;
constexpr Duration vnc_idle = 5s;
constexpr Duration console_idle = 30s;  // An idle session is closed after this time.

api::ApiResponse ok(std::string body) { return {200, std::move(body)}; }

Strand console_strand(const InstanceName& name) { return {Pool::console, "console " + name.value}; }

api::ApiResponse unresponsive(const InstanceName& name) {
  return api::refused(
      "the guest of " + name.value + " is not responding", {},
      "check its output: agentctl logs " + name.value + ", or agentctl console " + name.value);
}

std::string why_no_commands(const GuestMonitor& guest) {
  return guest.access() == GuestAccess::none
             ? "it has `channel: none`"
             : "its guest agent blocks guest-exec, or it has no /bin/sh";
}

// A viewer's client asks all the time, and does not close its session when it is interrupted.
Duration idle_limit(const ConsoleName& console) { return console.is_vnc ? vnc_idle : console_idle; }

api::ApiResponse session_lost(const ConsoleName& console) {
  const InstanceName& name = console.vm;
  return api::refused("the console of " + name.value +
                          " was taken over by another session, or was idle for " +
                          format_duration(idle_limit(console)),
                      {}, "open it again: agentctl console " + name.value);
}

// Truncates the output to the limit. Returns whether it was longer.
bool truncate_output(std::string& output) {
  if (output.size() <= exec_output_max) return false;
  output.resize(exec_output_max);
  return true;
}

void add_log(api::LogsView& view, const std::string& source, const std::string& text,
             std::uint64_t next) {
  api::LogPart& part = *view.add_parts();
  part.set_source(source);
  part.set_text(text);
  part.set_offset(api::to_number(next));
}

void add_missing_scripts(api::LogsView& view, const std::string& why) {
  if (!view.warning().empty()) view.mutable_warning()->append("; ");
  view.mutable_warning()->append("script logs are unavailable: " + why);
}

api::ApiResponse console_response(const std::string& session, const std::string& host,
                                  std::string output) {
  api::ConsoleView view;
  view.set_session(session);
  view.set_host(host);
  view.set_output(std::move(output));
  return ok(api::to_json(view));
}

const Outcome no_consoles{FailureKind::other, "this hypervisor does not support consoles"};

}  // namespace

GuestSessions::GuestSessions(Executor& executor, Console* consoles, std::string host,
                             const Worker& worker, std::function<std::string()> random_id)
    : executor_(executor),
      consoles_(consoles),
      host_(std::move(host)),
      worker_(worker),
      random_id_(std::move(random_id)) {}

void GuestSessions::exec(const InstanceName& name, const api::ExecRequest& request,
                         Duration timeout, const api::Answer& answer) {
  if (request.command().empty()) return answer(api::usage("no command was given"));
  std::string why;
  const auto guest = worker_.find_guest_monitor(name, why);
  if (!guest) return answer(api::refused(name.value + " " + why, {}, "see: agentctl status"));
  if (guest->access() == GuestAccess::none || (guest->agent_answers() && !guest->answers())) {
    return answer(api::refused(
        "the guest of " + name.value + " runs no commands, because " + why_no_commands(*guest), {},
        "use its console: agentctl console " + name.value));
  }
  if (guest->is_booting()) {  // The client repeats the request.
    return answer(api::failure(429, "the guest of " + name.value + " is still booting",
                               "if it has booted, check that it runs the QEMU guest agent: "
                               "agentctl console " +
                                   name.value));
  }
  if (!guest->answers()) return answer(unresponsive(name));
  if (worker_.awaits_volumes(name)) {  // The mount would hide what the command has written.
    return answer(api::failure(429, "the volumes of " + name.value + " are not mounted yet",
                               "see: agentctl status"));
  }
  if (commands_ >= commands_max) {
    return answer(
        api::failure(429, "too many exec commands are running on " + host_, "try again later"));
  }
  const Duration limit = timeout > Duration::zero() ? timeout : exec_timeout_default;
  GuestCommand command;
  command.script = exec_script({request.command().begin(), request.command().end()}, limit);
  command.timeout = limit;
  command.separate_streams = true;
  command.input = request.input();
  ++commands_;
  const Time began = executor_.now();
  guest->ask(std::move(command), [this, name, limit, began, answer](GuestProgress progress) {
    --commands_;
    if (!progress.outcome.ok()) {
      return answer(api::outcome_unknown(name.value + ": " + progress.outcome.text));
    }
    api::ExecView view;
    view.set_instance(name.value);
    view.set_host(host_);
    view.set_exit_code(progress.exit_code);
    view.set_output(std::move(progress.output));
    view.set_errors(std::move(progress.errors));
    view.set_output_truncated(truncate_output(*view.mutable_output()));
    view.set_errors_truncated(truncate_output(*view.mutable_errors()));
    view.set_timed_out(was_killed(progress) && executor_.now() - began >= limit);
    answer(ok(api::to_json(view)));
  });
}

// ---- Logs

void GuestSessions::logs(const InstanceName& name, const api::LogsRequest& request,
                         const api::Answer& answer) {
  api::LogsView view;
  view.set_instance(name.value);
  view.set_host(host_);
  if (worker_.is_cloud_guest(name)) view.set_warning(cloud_console_text);
  if (!request.role().empty() || worker_.is_cloud_guest(name))
    return answer_with_script_logs(request, std::move(view), answer);
  std::optional<std::uint64_t> from;
  const auto mark = request.offsets().find("console");
  if (mark != request.offsets().end()) from = api::to_integer(mark->second);
  offload<ConsoleText>(
      executor_, console_strand(name), console_deadline,
      [consoles = consoles_, name, from] {
        if (consoles) return consoles->read_log(name, from);
        return ConsoleText{no_consoles, {}, 0};
      },
      [this, request, view = std::move(view), from,
       answer](std::optional<ConsoleText> console) mutable {
        if (!console) console = ConsoleText{{FailureKind::timeout, "reading it timed out"}, {}, 0};
        if (!console->outcome.ok()) {
          view.set_warning("the console log is unavailable: " + console->outcome.text);
        } else if (!console->text.empty()) {
          const std::string text = strip_control_characters(console->text);
          const int lines = std::clamp<int>(request.lines(), 0, lines_max);
          add_log(view, "console", from ? text : std::string(tail_of(text, lines)), console->next);
        }
        answer_with_script_logs(request, std::move(view), answer);
      });
}

void GuestSessions::answer_with_script_logs(const api::LogsRequest& request, api::LogsView view,
                                            const api::Answer& answer) {
  const InstanceName name{view.instance()};
  std::string why;
  const auto guest = worker_.find_guest_monitor(name, why);
  if (!guest || !guest->answers()) {
    if (!guest) {
      add_missing_scripts(view, name.value + " " + why);
    } else if (guest->access() != GuestAccess::none || !request.role().empty()) {
      const bool is_closed = guest->access() == GuestAccess::none || guest->agent_answers();
      add_missing_scripts(view,
                          is_closed ? why_no_commands(*guest) : "the guest is not responding");
    }
    return answer(ok(api::to_json(view)));
  }
  LogQuery wanted;
  wanted.role.value = request.role();
  wanted.lines = std::clamp<int>(request.lines(), 0, lines_max);
  for (const auto& [source, mark] : request.offsets())
    wanted.offsets[source] = api::to_integer(mark);
  wanted.continues = !request.offsets().empty();
  const std::string token = random_id_();
  GuestCommand command;
  command.script = logs_script(wanted, token);
  command.timeout = logs_limit;
  command.separate_streams = true;
  guest->ask(std::move(command),
             [view = std::move(view), token, answer](const GuestProgress& progress) mutable {
               if (!progress.outcome.ok()) {
                 add_missing_scripts(view, progress.outcome.text);
               }
               for (GuestLog& log : read_logs(progress.output, token)) {
                 add_log(view, readable(log.file), strip_control_characters(log.text), log.next);
               }
               answer(ok(api::to_json(view)));
             });
}

// ---- Console

void GuestSessions::console(const InstanceName& instance, const api::ConsoleRequest& request,
                            const api::Answer& answer) {
  const ConsoleName name{instance, request.vnc()};
  if (worker_.is_cloud_guest(instance)) {
    return answer(api::refused(cloud_console_text, {},
                               "use: agentctl exec " + name.vm.value + " -- COMMAND"));
  }
  if (request.session().empty()) return open_console(name, request, answer);
  if (!is_open(name, request.session())) return answer(session_lost(name));
  sessions_.at(name).last_request = executor_.now();
  if (!request.close()) {
    const Duration wait = request.long_poll() ? console_long_wait
                          : name.is_vnc       ? vnc_wait
                                              : console_wait;
    const auto until = request.input_only() ? std::nullopt : std::optional(executor_.now() + wait);
    return relay_console(name, request.session(), request.input(), until, answer);
  }
  close_console(name);
  answer(console_response(request.session(), host_, {}));
}

void GuestSessions::open_console(const ConsoleName& name, const api::ConsoleRequest& request,
                                 const api::Answer& answer) {
  const auto current = sessions_.find(name);
  const bool is_used = current != sessions_.end();
  const bool take = request.force() || (is_used && !request.client().empty() &&
                                        request.client() == current->second.client);
  // The old session ends first, or its pending request would read the output of the new one.
  if (take && is_used) close_console(name);
  offload<Outcome>(
      executor_, console_strand(name.vm), console_deadline,
      [consoles = consoles_, name, take] {
        return consoles ? consoles->open(name, take) : no_consoles;
      },
      [this, name, client = request.client(), answer](std::optional<Outcome> outcome) {
        if (!outcome)
          return answer(api::refused("the hypervisor of " + host_ + " is not responding", {}));
        if (!outcome->ok()) {
          const bool taken = outcome->kind == FailureKind::already_exists;
          const std::string hint = "take it over: agentctl console --force " + name.vm.value +
                                   (name.is_vnc ? " --vnc SOCKET" : "");
          return answer(taken ? api::failure(status_locked, outcome->text, hint)
                              : api::refused(outcome->text, {}));
        }
        const std::string id = random_id_();
        sessions_[name] = {id, client, executor_.now(), executor_.now()};
        close_console_if_idle(name, id);
        answer(console_response(id, host_, {}));
      });
}

void GuestSessions::relay_console(const ConsoleName& name, const std::string& session,
                                  const std::string& input, std::optional<Time> until,
                                  const api::Answer& answer) {
  struct Written {
    Outcome outcome;
    std::string output;
  };
  offload<Written>(
      executor_, console_strand(name.vm), console_deadline,
      [consoles = consoles_, name, input, reads = until.has_value()] {
        Written result;
        result.outcome = consoles->exchange(name, input, reads ? &result.output : nullptr);
        return result;
      },
      [this, name, session, until, has_input = !input.empty(),
       answer](std::optional<Written> result) {
        if (!result)
          return answer(api::refused("the console of " + name.vm.value + " is not responding", {}));
        if (!result->outcome.ok()) return answer(api::refused(result->outcome.text, {}));
        if (!is_open(name, session)) return answer(session_lost(name));
        const Time now = executor_.now();
        Time& last_data = sessions_.at(name).last_data;
        if (has_input || !result->output.empty()) last_data = now;
        if (result->output.empty() && until && now < *until) {
          const Duration poll = now - last_data < console_quiet ? console_poll : console_quiet_poll;
          return executor_.after(std::min(poll, *until - now),
                                 [this, name, session, until, answer] {
                                   if (!is_open(name, session)) return answer(session_lost(name));
                                   relay_console(name, session, {}, until, answer);
                                 });
        }
        answer(console_response(session, host_, std::move(result->output)));
      });
}

void GuestSessions::close_console(const ConsoleName& name) {
  sessions_.erase(name);
  executor_.offload(
      console_strand(name.vm), console_deadline,
      [consoles = consoles_, name] { consoles->close(name); }, [](CallEnd) {});
}

bool GuestSessions::is_open(const ConsoleName& name, const std::string& session) const {
  const auto found = sessions_.find(name);
  return found != sessions_.end() && found->second.id == session;
}

void GuestSessions::close_console_if_idle(const ConsoleName& name, const std::string& session) {
  executor_.after(idle_limit(name), [this, name, session] {
    if (!is_open(name, session)) return;
    if (executor_.now() - sessions_.at(name).last_request < idle_limit(name))
      return close_console_if_idle(name, session);
    close_console(name);
  });
}

}  // namespace cierzo
