#include "agent/worker/standby/standby_monitor.hpp"

#include "agent/worker/action_runner.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/model/type.hpp"

namespace cierzo {
namespace {

// A standby has nothing to lose, so no further sign of a hang is needed.
constexpr Duration standby_silence_limit = std::chrono::seconds(15);
// A script that reboots or breaks its guest may have ended before that shows.
constexpr Duration script_suspicion = std::chrono::minutes(1);

}  // namespace

StandbyMonitor::Watched::~Watched() {
  if (guest) guest->stop();
}

void StandbyMonitor::fail(Watched& watched, std::string why) {
  Standby& standby = watched.standby;
  if (standby.state == Standby::State::failed) return;
  standby.state = Standby::State::failed;
  standby.error = std::move(why);
  if (watched.is_running_scripts || executor_.now() < watched.scripts_suspect_until)
    harmed_by_scripts_.insert(standby.instance);
  if (watched.guest) std::exchange(watched.guest, nullptr)->stop();
}

void StandbyMonitor::update(const HostPoll& poll, const std::map<Stamp, Action>& unfinished) {
  std::erase_if(watched_, [&](const auto& entry) {
    const Standby* polled = find_by(poll.host.standbys, &Standby::instance, entry.first);
    return polled == nullptr || polled->incarnation != entry.second.standby.incarnation;
  });
  for (const Standby& polled : poll.host.standbys) {
    Duration boot_limit = GuestTimeouts{}.boot;
    bool is_changing = false;
    for (const auto& [id, action] : unfinished) {
      if (action.instance != polled.instance) continue;
      const auto* start = std::get_if<StartStandby>(&action.work);
      if (start != nullptr) boot_limit = start->instance.timeouts.boot;
      is_changing |= is_for_standby(action.work) || std::holds_alternative<StartVm>(action.work);
    }
    const bool has_failed = polled.state == Standby::State::failed;
    if (has_failed && is_changing) continue;  // A step in progress looks like an interrupted one.
    const auto [entry, is_new] = watched_.try_emplace(polled.instance);
    Watched& watched = entry->second;
    if (is_new) watched.standby = polled;
    if (has_failed) {
      fail(watched, polled.error);
    } else if (is_new) {
      start_guest_monitor(watched, poll.standby_vms.at(polled.instance), boot_limit);
    }
    update_readiness(watched);
  }
}

void StandbyMonitor::start_guest_monitor(Watched& watched, const VmMetadata& vm,
                                         Duration boot_limit) {
  watched.disks = guest_disks_of(vm);
  watched.ready_by = executor_.now() + boot_limit;
  // The guest monitor reports a change in the middle of its own step.
  const std::function<void()> next =
      watched.lifetime.bind([this, &watched] { update_readiness(watched); });
  watched.guest = std::make_shared<GuestMonitor>(
      executor_, guests_, nullptr, GuestMonitor::Vm{.name = vm.instance, .resource = vm.resource},
      [&executor = executor_, next] { executor.after(Duration::zero(), next); });
  watched.guest->start();
}

void StandbyMonitor::update_readiness(Watched& watched) {
  if (!watched.guest) return;
  if (watched.standby.state == Standby::State::ready) {
    if (watched.guest->answers()) {
      if (watched.standby.has_pending_scripts && !watched.is_running_scripts)
        run_next_role_script(watched);
      return;
    }
    watched.standby.state = Standby::State::booting;
    watched.ready_by = executor_.now() + standby_silence_limit;
  } else if (executor_.now() >= watched.ready_by) {
    fail(watched, watched.was_ready
                      ? "its guest has ceased to answer"
                      : "its guest has not booted in time. A standby has no network, so its "
                        "image must contain the guest agent");
  } else if (watched.guest->answers() && !watched.is_preparing) {
    run_standby_script(watched);
  }
  owner_.report_soon();
}

void StandbyMonitor::run_standby_script(Watched& watched) {
  watched.is_preparing = true;
  GuestCommand command;
  command.script = standby_script(watched.disks);
  command.log = "standby";
  command.timeout = watched.ready_by - executor_.now() + standby_silence_limit;
  watched.guest->ask(
      std::move(command), watched.lifetime.bind([this, &watched](const GuestProgress& progress) {
        watched.is_preparing = false;
        if (!watched.guest || !progress.outcome.ok()) return;  // The next poll tries again.
        if (progress.exit_code == 0) {
          watched.standby.state = Standby::State::ready;
          watched.was_ready = true;
        } else {
          fail(watched,
               "its guest cannot be prepared: " + quote_output(brief(progress.last_lines)));
        }
        owner_.report_soon();
      }));
}

void StandbyMonitor::set_scripts(const InstanceName& name, const PrepareStandby& prepare) {
  Watched* const watched = find_value(watched_, name);
  if (watched == nullptr || watched->standby.incarnation != prepare.incarnation) return;
  Standby& standby = watched->standby;
  const bool is_skipped = harmed_by_scripts_.erase(name) > 0 && !prepare.scripts.empty();
  standby.scripts_digest = prepare.digest;
  standby.has_pending_scripts = !is_skipped;
  standby.script_error =
      is_skipped ? "prepare_standby was skipped, because the last standby failed after it" : "";
  watched->scripts = prepare.scripts;
  watched->is_running_scripts = false;
  ++watched->scripts_version;
  update_readiness(*watched);
}

// The command that cleans up comes last, also after a script that was killed.
void StandbyMonitor::run_next_role_script(Watched& watched) {
  const bool is_last = watched.scripts.empty();
  GuestCommand command{standby_cleanup_script(watched.disks), {}, "standby", Program{}.timeout};
  std::string subject = "the cleanup after prepare_standby";
  if (!is_last) {
    const StandbyScript& script = watched.scripts.front();
    command =
        make_role_command(standby_role_script(script, watched.standby.scripts_digest), script.input,
                          script.role.value + "-prepare-standby", script.timeout);
    subject = "prepare_standby of " + script.role.value;
    watched.scripts.erase(watched.scripts.begin());
  }
  watched.is_running_scripts = true;
  const auto note_result = [this, &watched, is_last, subject, limit = command.timeout,
                            version = watched.scripts_version](const GuestProgress& progress) {
    if (version != watched.scripts_version || !watched.guest) return;
    Standby& standby = watched.standby;
    if ((!progress.outcome.ok() || progress.exit_code != 0) && standby.script_error.empty()) {
      const Outcome outcome =
          progress.outcome.ok() ? script_failure_outcome(progress, limit) : progress.outcome;
      standby.script_error = subject + " failed: " + outcome.text;
    }
    standby.has_pending_scripts = !is_last;
    watched.is_running_scripts = false;
    watched.scripts_suspect_until = executor_.now() + script_suspicion;
    update_readiness(watched);
    owner_.report_soon();
  };
  watched.guest->ask(std::move(command), watched.lifetime.bind(note_result));
}

void StandbyMonitor::handle_vm_event(const VmEvent& event) {
  using What = VmEvent::What;
  Watched* const watched = find_value(watched_, event.instance);
  if (watched == nullptr || !watched->guest) return;
  if (event.what == What::guest_connected || event.what == What::guest_gone)
    watched->guest->note_agent_connection(event.what == What::guest_connected);
  // The next boot would wait for the volumes.
  if (event.what == What::rebooted && watched->was_ready) fail(*watched, "its guest has rebooted");
}

bool StandbyMonitor::is_ready(const InstanceName& name) const {
  const Watched* const watched = find_value(watched_, name);
  return watched != nullptr && watched->standby.state == Standby::State::ready;
}

std::vector<Standby> StandbyMonitor::report() const {
  std::vector<Standby> standbys;
  for (const auto& [name, watched] : watched_) standbys.push_back(watched.standby);
  return standbys;
}

}  // namespace cierzo
