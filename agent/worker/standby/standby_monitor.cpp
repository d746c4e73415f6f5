#include "agent/worker/standby/standby_monitor.hpp"

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

// A standby has nothing to lose, so no further sign of a hang is needed.
constexpr Duration standby_silence_limit = std::chrono::seconds(15);

}  // namespace

StandbyMonitor::Watched::~Watched() {
  if (guest) guest->stop();
}

void StandbyMonitor::Watched::fail(std::string why) {
  if (standby.state == Standby::State::failed) return;
  standby.state = Standby::State::failed;
  standby.error = std::move(why);
  if (guest) std::exchange(guest, nullptr)->stop();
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
    Watched& one = entry->second;
    if (is_new) one.standby = polled;
    if (has_failed) {
      one.fail(polled.error);
    } else if (is_new) {
      start_guest_monitor(one, poll.standby_vms.at(polled.instance), boot_limit);
    }
    update_readiness(one);
  }
}

void StandbyMonitor::start_guest_monitor(Watched& one, const VmMetadata& vm, Duration boot_limit) {
  one.disks = guest_disks_of(vm);
  one.ready_by = executor_.now() + boot_limit;
  // The guest monitor reports a change in the middle of its own step.
  const std::function<void()> next = one.lifetime.bind([this, &one] { update_readiness(one); });
  one.guest = std::make_shared<GuestMonitor>(
      executor_, guests_, nullptr, GuestMonitor::Vm{.name = vm.instance, .resource = vm.resource},
      [&executor = executor_, next] { executor.after(Duration::zero(), next); });
  one.guest->start();
}

void StandbyMonitor::update_readiness(Watched& one) {
  if (!one.guest) return;
  if (one.standby.state == Standby::State::ready) {
    if (one.guest->answers()) return;
    one.standby.state = Standby::State::booting;
    one.ready_by = executor_.now() + standby_silence_limit;
  } else if (executor_.now() >= one.ready_by) {
    one.fail(one.was_ready ? "its guest has ceased to answer"
                           : "its guest has not booted in time. A standby has no network, so its "
                             "image must contain the guest agent");
  } else if (one.guest->answers() && !one.is_preparing) {
    run_standby_script(one);
  }
  owner_.report_soon();
}

void StandbyMonitor::run_standby_script(Watched& one) {
  one.is_preparing = true;
  GuestCommand command;
  command.script = standby_script(one.disks);
  command.log = "standby";
  command.timeout = one.ready_by - executor_.now() + standby_silence_limit;
  one.guest->ask(std::move(command), one.lifetime.bind([this, &one](const GuestProgress& progress) {
    one.is_preparing = false;
    if (!one.guest || !progress.outcome.ok()) return;  // The next poll tries again.
    if (progress.exit_code == 0) {
      one.standby.state = Standby::State::ready;
      one.was_ready = true;
    } else {
      one.fail("its guest cannot be prepared: " + brief(progress.last_lines));
    }
    owner_.report_soon();
  }));
}

void StandbyMonitor::handle_vm_event(const VmEvent& event) {
  using What = VmEvent::What;
  Watched* const one = find_value(watched_, event.instance);
  if (one == nullptr || !one->guest) return;
  if (event.what == What::guest_connected || event.what == What::guest_gone)
    one->guest->note_agent_connection(event.what == What::guest_connected);
  // The next boot would wait for the volumes.
  if (event.what == What::rebooted && one->was_ready) one->fail("its guest has rebooted");
}

bool StandbyMonitor::is_ready(const InstanceName& name) const {
  const Watched* const one = find_value(watched_, name);
  return one != nullptr && one->standby.state == Standby::State::ready;
}

std::vector<Standby> StandbyMonitor::report() const {
  std::vector<Standby> standbys;
  for (const auto& [name, one] : watched_) standbys.push_back(one.standby);
  return standbys;
}

}  // namespace cierzo
