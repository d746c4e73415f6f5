#include "monitor/health/guest_monitor.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/model/restart_policy.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration ping_every =
    250ms;  // During a boot. It determines how soon the guest is configured.
constexpr Duration ping_every_slow = 2s;  // After `slow_ping_after` without a response.
constexpr Duration slow_ping_after = 60s;
constexpr Duration slow_ping = 500ms;
// The interval after a refused login. sshd logs each attempt, and may lock out frequent ones.
constexpr Duration ping_every_refused = 10s;
// A probe detects a reboot that no event of the guest agent announced. With health checks it can be
// rarer, because an unanswered check triggers a probe.
constexpr Duration probe_every = 5s, probe_every_checked = 15s;
constexpr Duration probe_every_in_cloud_init = 1s;  // The guest's roles wait for its end.
constexpr Duration call_deadline = 8s;              // For one call to the guest agent.
constexpr Duration probe_timeout = 10s;
constexpr Duration poll_first = 40ms, poll_slowest = 500ms;
constexpr Duration poll_grace = 10s;   // Added to the timeout that the guest enforces.
constexpr int metrics_missed_max = 3;  // Metrics expire after this many intervals.
// A guest agent that refuses so many probes has no shell. An administrator may still allow them.
constexpr int refused_probes_max = 3;
constexpr Backoff refused_probe_backoff{2s, 30s};
// The grace period of a guest that had booted before it was paused or came to this process.
constexpr Duration booted_grace = 20s;
// A guest agent answers nothing while it flushes the file systems for another program's backup.
constexpr Duration agent_flush_limit = 35s;
// A guest whose service still works this long after its agent has ended is not shutting down.
constexpr Duration shutdown_ruled_out_after = 10s;
constexpr Duration thaw_poll = 100ms;
constexpr Duration host_turn_every = 1s;  // At least, so that a role that has started is noticed.

GuestProgress failed(Outcome outcome) {
  GuestProgress progress;
  progress.outcome = std::move(outcome);
  return progress;
}

GuestProgress no_answer(const std::string& text) { return failed({FailureKind::timeout, text}); }

GuestCommand command_of(const RoleCheck& check, std::string script, const char* log_suffix) {
  return make_role_command(std::move(script), check.input, check.role.value + log_suffix,
                           check.timeout);
}

// Compares everything except the uptime.
bool same_facts(const ProbeResult& result, const ProbeResult& other) {
  const auto facts = [](const ProbeResult& of) {
    return std::tie(of.network_digest, of.configured, of.outputs, of.stopped, of.drained, of.joined,
                    of.cloud_init);
  };
  return facts(result) == facts(other);
}

// A check may have a shorter timeout of its own. curl then exits with 28, and BusyBox's `timeout`
// with 143.
bool has_timed_out(const GuestProgress& progress) {
  return was_killed(progress) || progress.exit_code == 28 || progress.exit_code == 143 ||
         progress.last_lines.contains("timed out");
}

}  // namespace

GuestMonitor::GuestMonitor(Executor& executor, GuestChannel& channel, SendCheck send_check, Vm vm,
                           std::function<void()> changed)
    : executor_(executor),
      channel_(channel),
      send_check_(std::move(send_check)),
      name_(std::move(vm.name)),
      resource_(std::move(vm.resource)),
      access_(vm.access),
      booted_(vm.booted),
      changed_(std::move(changed)),
      answers_since_(executor.now()) {}

template <class Call>
auto GuestMonitor::while_running(Call call) {
  return [weak = weak_from_this(), call](const auto&... result) {
    if (const auto self = weak.lock(); self && !self->stopped_) call(result...);
  };
}

void GuestMonitor::note_agent_connection(bool is_open) {
  agent_has_ended_ = !is_open;
  probe_now();
}

void GuestMonitor::probe_now() {
  probe_due_ = executor_.now();
  schedule_next_step(0ms);
}

void GuestMonitor::schedule_next_step(Duration delay) {
  const unsigned number = ++turns_;
  executor_.after(delay, while_running([this, number] {
                    if (turns_ == number) run_next_step();
                  }));
}

// Performs the next step of the cycle: ping, probe, health checks.
void GuestMonitor::run_next_step() {
  if (stopped_ || asking_) return;
  if (is_freezing()) return schedule_next_step(thaw_poll);
  const Time now = executor_.now();
  if (!answers_) return ping();
  if (commands_ > 0) return;  // The last command to end schedules the next turn.
  if (probe_due_ <= now) return probe();
  for (const RoleCheck& check : checks_.take_due_checks(checked_roles(false), now))
    run_check(check);
  for (const RoleCheck& metrics_check : metrics_.take_due_checks(configured_roles(), now))
    run_metrics(metrics_check);
  Time next = probe_due_;
  next = std::min(next, checks_.next_due(checked_roles(false)).value_or(next));
  next = std::min(next, metrics_.next_due(configured_roles()).value_or(next));
  schedule_next_step(std::max<Duration>(next - now, 20ms));
}

// A ping fails at once without a guest agent, but takes seconds if the guest hangs. A hanging guest
// is pinged less often, and on a strand where it delays only other hanging guests.
void GuestMonitor::ping() {
  asking_ = true;
  const Time asked = executor_.now();
  offload<Outcome>(
      executor_,
      slow_ ? Strand{Pool::silent_guest, unresponsive_guest_strand(name_), resource_.value}
            : strand(false),
      call_deadline, [&channel = channel_, name = name_] { return channel.ping(name); },
      while_running([this, asked](std::optional<Outcome> outcome) {
        asking_ = false;
        const Time now = executor_.now();
        const Duration took = now - asked;
        const bool answers = outcome && outcome->ok();
        if (answers) last_answer_ = asked;
        slow_ = !answers && took >= slow_ping;
        const bool is_lasting = outcome && outcome->kind == FailureKind::other;
        is_frozen_ = outcome && outcome->kind == FailureKind::frozen;
        const std::string error = is_lasting || is_frozen_ ? outcome->text : "";
        if (std::exchange(error_, error) != error) changed_();
        set_agent_answers_without_shell(lacks_shell() && (answers || is_frozen_));
        const bool may_probe =
            access_ != GuestAccess::none && (!lacks_shell() || now >= probe_due_);
        if (answers) return may_probe ? probe() : schedule_next_step(ping_every_slow);
        if (is_lasting) return schedule_next_step(ping_every_refused);
        // Nothing waits for the agent of a guest that Cierzo does not enter, and most have none.
        const bool is_awaited = access_ != GuestAccess::none || last_answer_;
        const bool booting = is_awaited && now - answers_since_ < slow_ping_after;
        schedule_next_step(std::max(booting ? ping_every : ping_every_slow, 2 * took));
      }));
}

void GuestMonitor::probe() {
  asking_ = true;
  GuestCommand command;
  command.script = probe_script();
  command.timeout = probe_timeout;
  const Time asked = executor_.now();
  start_command(std::move(command),
                while_running([this, asked, changes = changes_](const GuestProgress& progress) {
                  asking_ = false;
                  if (progress.outcome.ok()) last_answer_ = asked;
                  handle_probe_result(progress, changes);
                }));
}

void GuestMonitor::handle_probe_result(const GuestProgress& progress, unsigned changes) {
  const Time now = executor_.now();
  if (changes != changes_) return run_next_step();
  ProbeResult knowledge;
  if (progress.outcome.ok() && progress.finished) knowledge = read_probe(progress.last_lines);
  if (knowledge.boot.empty()) {
    const bool is_refused = progress.finished || progress.outcome.kind == FailureKind::other;
    if (is_refused && knowledge_.boot.empty() && access_ == GuestAccess::qemu_agent)
      ++refused_probes_;
    probe_due_ = now + refused_probe_backoff.after(refused_probes_ - refused_probes_max + 1);
    set_guest_answers(false);
    return schedule_next_step(ping_every);
  }
  refused_probes_ = 0;
  answers_without_shell_ = had_agent_without_shell_ = false;
  const bool rebooted = !knowledge_.boot.empty() && knowledge_.boot != knowledge.boot;
  if (rebooted) {
    booted_ = false;
    forget_results({});
  }
  const bool was_awaited = std::exchange(awaits_cloud_init_result_, false);
  const bool same = answers_ && !rebooted && !was_awaited && same_facts(knowledge_, knowledge);
  knowledge_ = std::move(knowledge);
  known_at_ = now;
  probe_due_ = now + (checks_.has_checks() ? probe_every_checked : probe_every);
  if (is_cloud_init_pending()) probe_due_ = now + probe_every_in_cloud_init;
  set_guest_answers(true);
  if (!same) changed_();
  run_next_step();
}

void GuestMonitor::set_guest_answers(bool answers) {
  if (answers == answers_) return;
  answers_ = answers;
  answers_since_ = executor_.now();
  outlives_agent_ = false;
  if (!answers) forget_results(checks_.roles_from_host());
  changed_();
}

bool GuestMonitor::lacks_shell() const {
  return access_ == GuestAccess::none || refused_probes_ >= refused_probes_max;
}

bool GuestMonitor::is_cloud_init_pending() const {
  return awaits_cloud_init_result_ ||
         (knowledge_.cloud_init.state == CloudInitResult::State::running &&
          !has_network_and_volumes_set_up());
}

void GuestMonitor::set_agent_answers_without_shell(bool answers) {
  if (std::exchange(answers_without_shell_, answers) == answers) return;
  had_agent_without_shell_ = true;
  answers_since_ = executor_.now();
  outlives_agent_ = false;
  changed_();
}

void GuestMonitor::forget_results(const std::set<RoleName>& kept) {
  checks_.forget(executor_.now(), kept);
  metrics_.forget(executor_.now());
  samples_.clear();
}

void GuestMonitor::run_check(const RoleCheck& check) {
  start_command(command_of(check, check_script(check), "-check"),
                while_running([this, role = check.role, changes = changes_,
                               sent = executor_.now()](const GuestProgress& progress) {
                  if (changes_ != changes) {
                    checks_.discard_running_check(role, executor_.now());
                  } else {
                    handle_check_result(role, progress, sent);
                  }
                  run_next_step();
                }));
}

void GuestMonitor::handle_check_result(const RoleName& role, const GuestProgress& progress,
                                       Time sent) {
  Checks::Result result;
  result.text = quote_output(brief(progress.last_lines));
  if (!progress.outcome.ok() || !progress.finished) {
    result.kind = Checks::Result::Kind::unanswered;
    result.text = "the guest is not responding: " + progress.outcome.text;
    probe_due_ = executor_.now();
  } else if (progress.exit_code == 0) {
    result.kind = Checks::Result::Kind::passed;
    result.problem = quote_output(brief(read_tagged_line(progress.last_lines, problem_tag)));
  } else {
    result.kind = Checks::Result::Kind::failed;
    if (was_killed(progress)) {
      result.text =
          "killed, probably by its timeout" + (result.text.empty() ? "" : ": " + result.text);
    } else if (result.text.empty()) {
      result.text = "exit status " + std::to_string(progress.exit_code) + ", no output";
    }
    if (has_timed_out(progress)) stalls_.excuse_timeout_if_host_stalled(result, sent);
  }
  finish_check(role, result);
}

// Checks from the host have a cycle of their own, because they must go on while the guest agent
// hangs.
void GuestMonitor::send_host_checks() {
  const unsigned number = ++host_turns_;
  if (checks_.roles_from_host().empty()) return;
  const Time now = executor_.now();
  const std::set<RoleName> roles = commands_ > 0 ? std::set<RoleName>{} : checked_roles(true);
  const std::vector<RoleCheck> due = checks_.take_due_checks(roles, now);
  const Duration delay = checks_.next_due(roles).value_or(now + host_turn_every) - now;
  executor_.after(std::clamp<Duration>(delay, 20ms, host_turn_every), while_running([this, number] {
                    if (host_turns_ == number) send_host_checks();
                  }));
  for (const RoleCheck& check : due) {
    const auto take = [this, check, changes = changes_, sets = check_sets_,
                       now](Checks::Result result) {
      if (sets != check_sets_) return;
      if (changes != changes_) return checks_.discard_running_check(check.role, executor_.now());
      if (executor_.now() - now >= check.timeout)
        stalls_.excuse_timeout_if_host_stalled(result, now, check.timeouts.hang);
      handle_host_check_result(check, result);
      send_host_checks();
    };
    send_check_(name_, check, while_running(take));
  }
}

void GuestMonitor::handle_host_check_result(const RoleCheck& check, Checks::Result result) {
  using Kind = Checks::Result::Kind;
  if (result.kind == Kind::failed) {
    if (const std::string why = explain_intended_downtime(check); !why.empty())
      result = {Kind::excused, result.text + ", but " + why};
    if (answers_) probe_now();  // The guest may be frozen or shutting down.
  }
  finish_check(check.role, result);
  if (result.kind != Kind::passed) return;
  outlives_agent_ = executor_.now() - answers_since_ >= shutdown_ruled_out_after;
  if (!checks_.awaits_boot() && !std::exchange(booted_, true)) changed_();
}

// Returns why the guest agent suggests that a service is down on purpose, or an empty string. A
// guest that hangs meanwhile is reset for its silence (hang_detector.hpp).
std::string GuestMonitor::explain_intended_downtime(const RoleCheck& check) const {
  if (is_frozen_ || is_freezing()) return "the file systems of the guest are frozen";
  if (readiness() != Readiness::unresponsive || outlives_agent_) return {};
  const Duration limit = agent_has_ended_ ? check.timeouts.shutdown : agent_flush_limit;
  if (executor_.now() - answers_since_ >= limit) return {};
  return "the guest has ceased to answer, and may be shutting down. See: agentctl logs " +
         name_.value;
}

void GuestMonitor::finish_check(const RoleName& role, const Checks::Result& result) {
  const auto reported = [this, &role] {
    std::map<RoleName, RoleObserved> roles;
    checks_.describe(roles);
    const RoleObserved& seen = roles[role];
    return std::tuple(seen.health, seen.failures, seen.restarts, seen.unchecked,
                      seen.problem.empty(), are_all_roles_stably_healthy());
  };
  const auto before = reported();
  checks_.record_check_result(role, result, executor_.now());
  if (reported() != before) changed_();
}

void GuestMonitor::run_metrics(const RoleCheck& metrics) {
  GuestCommand command = command_of(metrics, metrics_script(metrics), "-metrics");
  command.secrets.clear();  // The output is parsed, and a number may contain a short secret.
  start_command(std::move(command), while_running([this, metrics](const GuestProgress& progress) {
                  handle_metrics_result(metrics, progress);
                  run_next_step();
                }));
}

// A failed script makes all of its metrics unknown.
void GuestMonitor::handle_metrics_result(const RoleCheck& metrics, const GuestProgress& progress) {
  const RoleName& role = metrics.role;
  const Time now = executor_.now();
  metrics_.record_check_result(role, {Checks::Result::Kind::passed, {}}, now);
  const bool ended = progress.outcome.ok() && progress.finished && progress.exit_code == 0;
  // A role that was drained or stopped meanwhile has no metrics.
  if (!ended || !configured_roles().contains(role)) {
    if (samples_.erase(role) > 0) changed_();
    return;
  }
  Sample& last = samples_[role];
  // New health checks run the script early. A rate over so short a time would be mostly noise.
  const bool has_counter =
      std::ranges::any_of(last.values, [](const auto& value) { return is_counter(value.first); });
  if (has_counter && now - last.at < metrics.every / 2) return;
  Sample sample{read_load(progress.last_lines), parse_metrics(progress.last_lines), now};
  // With its other metrics, an instance whose load is invalid would pass for an idle one.
  if (!sample.load && ("\n" + progress.last_lines).contains("\nload="))
    std::erase_if(sample.values, [](const auto& value) { return value.first != cpu_counter; });
  add_rates(sample.values, last.values, now - last.at);
  const bool same = sample.load == last.load && sample.values == last.values;
  last = std::move(sample);
  if (!same) changed_();
  // A long `start` keeps the script from running, and old values must not cause a scale-in.
  const Duration lifetime = metrics_missed_max * metrics.every + metrics.timeout;
  executor_.after(lifetime, while_running([this, role, now] {
                    const auto found = samples_.find(role);
                    if (found == samples_.end() || found->second.at != now) return;
                    samples_.erase(found);
                    changed_();
                  }));
}

void GuestMonitor::run(GuestCommand command, std::function<void(GuestProgress)> done) {
  ++commands_;
  ++changes_;
  start_command(
      std::move(command),
      [weak = weak_from_this(), done = std::move(done)](GuestProgress progress) {
        if (const auto self = weak.lock()) {
          --self->commands_;
          ++self->changes_;
          self->schedule_next_step(0ms);
        }
        done(std::move(progress));
      },
      /*is_action=*/true);
}

Strand GuestMonitor::strand(bool is_action) const {
  if (is_action) return action_strand(Pool::guest, guest_strand(name_), resource_);
  return {Pool::guest, guest_strand(name_), resource_.value};
}

void GuestMonitor::start_command(GuestCommand command, std::function<void(GuestProgress)> done,
                                 bool is_action, Duration waited) {
  // An action waits for the whole freeze, because its failure would count against the guest.
  const bool may_wait = is_action || waited < command.timeout;
  const auto start_later = [self = shared_from_this(), is_action, waited](
                               GuestCommand later, std::function<void(GuestProgress)> then) {
    self->executor_.after(thaw_poll, [=, later = std::move(later), then = std::move(then)] {
      if (self->stopped_) return then(no_answer("the VM no longer exists"));
      self->start_command(later, then, is_action, waited + thaw_poll);
    });
  };
  if (may_wait && is_freezing()) return start_later(std::move(command), std::move(done));
  struct Started {
    Outcome outcome;
    GuestHandle handle;
  };
  Asking asking;
  asking.started = executor_.now();
  asking.give_up = asking.started + command.timeout + poll_grace;
  asking.log = command.log;
  asking.is_action = is_action;
  asking.pause = value_or(usual_, command.log, poll_first);
  offload<Started>(
      executor_, strand(is_action), call_deadline,
      [&channel = channel_, name = name_, command] {
        Started started;
        started.outcome = channel.start_command(name, command, started.handle);
        return started;
      },
      [self = shared_from_this(), asking = std::move(asking), done = std::move(done), command,
       may_wait, start_later](std::optional<Started> started) mutable {
        if (!started) return done(no_answer("the guest did not accept the command in time"));
        if (may_wait && started->outcome.kind == FailureKind::frozen)
          return start_later(std::move(command), std::move(done));
        if (!started->outcome.ok()) return done(failed(started->outcome));
        asking.handle = std::move(started->handle);
        self->poll(std::move(asking), std::move(done));
      });
}

void GuestMonitor::poll(Asking asking, std::function<void(GuestProgress)> done) {
  const Duration pause = asking.pause;
  executor_.after(pause, [self = shared_from_this(), asking = std::move(asking),
                          done = std::move(done)]() mutable {
    if (self->stopped_) return done(no_answer("the VM no longer exists"));
    if (self->is_freezing()) return self->poll_after_freeze(std::move(asking), std::move(done));
    const GuestHandle handle = asking.handle;
    offload<GuestProgress>(
        self->executor_, self->strand(asking.is_action), call_deadline,
        [&channel = self->channel_, name = self->name_, handle] {
          return channel.command_progress(name, handle);
        },
        [self, asking, done](std::optional<GuestProgress> progress) mutable {
          const bool has_failed = !progress || !progress->outcome.ok();
          if ((has_failed && self->is_freezing()) ||
              (progress && progress->outcome.kind == FailureKind::frozen)) {
            return self->poll_after_freeze(std::move(asking), std::move(done));
          }
          if (!progress) return done(no_answer("the guest stopped responding"));
          const Time now = self->executor_.now();
          if (progress->finished) {
            self->adapt_first_poll_delay(asking.log, now - asking.started, asking.first);
            return done(std::move(*progress));
          }
          if (!progress->outcome.ok()) return done(std::move(*progress));
          if (now >= asking.give_up) {
            return done(no_answer("the command timed out, and the guest could not kill it"));
          }
          // The end is noticed at most 25 % late, or 10 % if the next step of a start waits for it.
          const Duration late = (now - asking.started) / (asking.is_action ? 10 : 4);
          asking.pause = std::clamp(late, poll_first, poll_slowest);
          asking.first = false;
          self->poll(std::move(asking), std::move(done));
        });
  });
}

void GuestMonitor::poll_after_freeze(Asking asking, std::function<void(GuestProgress)> done) {
  ++changes_;  // A health check that the freeze has held up proves nothing.
  asking.pause = thaw_poll;
  asking.give_up = std::max(asking.give_up, executor_.now() + poll_grace);
  poll(std::move(asking), std::move(done));
}

// Adapts the delay of the first poll. If the command had already ended, the next poll comes a
// little earlier, so that the delay can also shrink.
void GuestMonitor::adapt_first_poll_delay(const std::string& log, Duration took,
                                          bool at_first_question) {
  const Duration guess = at_first_question ? took * 9 / 10 : took;
  usual_[log] = std::clamp(guess, poll_first, poll_slowest);
}

void GuestMonitor::set_checks(const SetHealthChecks& action) {
  checks_.set_checks(action, executor_.now());
  metrics_.set_checks({action.incarnation, action.metrics, action.digest, {}}, executor_.now());
  if (booted_) checks_.limit_boot_grace(executor_.now() + booted_grace);
  ++check_sets_;
  send_host_checks();
  schedule_next_step(0ms);
}

void GuestMonitor::note_guest_configured(const std::string& network_digest) {
  knowledge_.network_digest = network_digest;
}

void GuestMonitor::note_role_started(const RoleName& role, const std::string& digest, bool ok) {
  checks_.note_service_start(role, is_role_failing(role), executor_.now());
  knowledge_.drained.erase(role);
  if (!ok) return refresh_outputs();  // The probe also shows whether the former start still counts.
  knowledge_.stopped.erase(role);
  knowledge_.configured[role] = digest;
  send_host_checks();
}

void GuestMonitor::await_cloud_init_result() {
  awaits_cloud_init_result_ = true;
  probe_now();
}

void GuestMonitor::refresh_outputs() { probe_due_ = executor_.now(); }

void GuestMonitor::note_role_drained(const RoleName& role, bool done) {
  knowledge_.configured.erase(role);
  samples_.erase(role);
  const Duration up = knowledge_.up + (executor_.now() - known_at_);
  const auto drained = knowledge_.drained.try_emplace(role).first;
  if (drained->second.asked_at == Duration::zero()) drained->second.asked_at = up;
  drained->second.done = done;
}

void GuestMonitor::note_member_script_result(const RunScript& run, bool ok) {
  auto& joined = knowledge_.joined;
  const bool joins = run.kind == ScriptKind::join;
  const auto known = std::ranges::find_if(joined, [&run](const Joined& record) {
    return record.on == run.role && record.member.same_as(run.member);
  });
  if (!joins) {
    if (known == joined.end()) return;
    known->digest.clear();
    if (ok) joined.erase(known);
    return;
  }
  const Joined now{run.role, run.member, ok ? run.input.digest : "", {}};
  if (known == joined.end()) {
    joined.push_back(now);
  } else {
    *known = now;
  }
}

void GuestMonitor::note_role_stopped(const RoleName& role, const std::string& digest) {
  knowledge_.configured.erase(role);
  samples_.erase(role);
  knowledge_.drained.erase(role);
  knowledge_.stopped[role] = digest;
}

void GuestMonitor::note_vm_reset(bool by_itself) {
  ++changes_;
  knowledge_ = ProbeResult{};
  set_guest_answers(false);
  const bool is_same_boot = by_itself && !booted_;
  forget_results(is_same_boot ? checks_.roles_without_start() : std::set<RoleName>{});
  booted_ = answers_without_shell_ = had_agent_without_shell_ = agent_has_ended_ = false;
  refused_probes_ = 0;
  answers_since_ = executor_.now();  // Also if the guest was already unresponsive.
  schedule_next_step(ping_every);
}

void GuestMonitor::note_reboot_requested() {
  if (!booted_) return;  // The guest has obeyed already.
  ++changes_;
  forget_results({});
  checks_.limit_boot_grace(executor_.now());
}

Readiness GuestMonitor::readiness() const {
  if (answers_) return Readiness::ready;
  // A guest agent starts before the services do, so a check that has yet to pass knows better.
  if (answers_without_shell_)
    return booted_ || !checks_.awaits_boot() ? Readiness::up : Readiness::booting;
  if (has_network_and_volumes_set_up() || had_agent_without_shell_) return Readiness::unresponsive;
  return booted_ ? Readiness::up : Readiness::booting;
}

bool GuestMonitor::is_booting() const {
  return !agent_answers() && knowledge_.boot.empty() && error_.empty() &&
         executor_.now() - answers_since_ < usual_boot_time;
}

bool GuestMonitor::are_all_roles_stably_healthy() const {
  return (answers_ || (booted_ && checks_.has_checks())) &&
         checks_.are_all_roles_stably_healthy(executor_.now());
}

bool GuestMonitor::is_role_failing(const RoleName& role) const {
  std::map<RoleName, RoleObserved> roles;
  checks_.describe(roles);
  return roles[role].health == Health::failing;
}

std::set<RoleName> GuestMonitor::configured_roles() const {
  std::set<RoleName> roles = checks_.roles_without_start();
  roles.merge(metrics_.roles_without_start());
  for (const auto& [role, digest] : knowledge_.configured) roles.insert(role);
  return roles;
}

std::set<RoleName> GuestMonitor::checked_roles(bool from_host) const {
  std::set<RoleName> roles = configured_roles();
  const std::set<RoleName> of_host = checks_.roles_from_host();
  std::erase_if(roles, [&](const RoleName& role) { return of_host.contains(role) != from_host; });
  return roles;
}

void GuestMonitor::describe(Observed& observed) const {
  observed.readiness = readiness();
  observed.guest_error = error_;
  if (!knowledge_.boot.empty()) {
    using enum GuestBoot::Stage;
    // A guest that falls silent before it is configured is usually on its way to a reboot.
    const GuestBoot::Stage stage = answers_ || has_network_and_volumes_set_up() ? up : silent;
    observed.boot = {is_cloud_init_pending() ? cloud_init : stage, knowledge_.cloud_init.error};
  }
  observed.network_digest = knowledge_.network_digest;
  observed.checks_digest = checks_.digest();
  for (const auto& [role, digest] : knowledge_.configured) {
    observed.roles[role].configured_digest = digest;
  }
  for (const auto& [role, outputs] : knowledge_.outputs) observed.roles[role].outputs = outputs;
  for (const auto& [role, digest] : knowledge_.stopped)
    observed.roles[role].stopped_digest = digest;
  for (const auto& [role, drained] : knowledge_.drained) {
    RoleObserved& seen = observed.roles[role];
    seen.draining = drained.done ? Draining::done : Draining::asked;
    seen.drain_since = known_at_ - knowledge_.up + drained.asked_at;
  }
  observed.joined = knowledge_.joined;
  for (const auto& [role, sample] : samples_) {
    observed.roles[role].load = sample.load;
    observed.roles[role].metrics = sample.values;
  }
  checks_.describe(observed.roles);
}

}  // namespace cierzo
