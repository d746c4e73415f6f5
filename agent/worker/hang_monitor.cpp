#include "agent/worker/hang_monitor.hpp"

#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

constexpr Duration inspection_interval = std::chrono::seconds(1);  // At least.

}  // namespace

void HangMonitor::update(LocalInstance& local, const OutgoingMigration* migration,
                         PoolAccess pool) {
  if (!local.vm) return;
  const PolledVm& vm = *local.vm;
  HangDetector::Signs signs;
  signs.uses_ssh = vm.metadata.spec.access == GuestAccess::ssh;
  signs.writes_when_left_frozen = vm.writes_when_left_frozen;
  signs.address = network_.last_answer(vm.metadata.instance);
  signs.is_excused =
      !local.guest_monitor || local.waits_for_storage(pool) ||
      (migration != nullptr && migration->state == OutgoingMigration::State::in_progress);
  if (local.guest_monitor) {
    signs.agent_answers = local.guest_monitor->agent_shows_life();
    signs.agent_answered_at = local.guest_monitor->last_answer();
  }
  if (!signs.agent_answers && !signs.is_excused) {
    const std::vector<NetworkState> states = network_.networks(executor_.now());
    const NetworkState& state =
        state_of_network(states, local.current_address(), vm.metadata.interfaces.all);
    signs.is_excused = state.suspect || !state.fault.empty();
  }
  if (!local.hang.observe(signs)) return;
  // A guest that has suspended to idle looks hung. A key could stop a boot loader's countdown.
  const bool has_booted = local.hang.agent_has_answered() || local.hang.address_has_answered();
  const Silence::Phase phase = local.hang.silence().phase;
  inspect_silent_guest(
      vm, has_booted && phase != Silence::Phase::none && phase != Silence::Phase::frozen);
}

void HangMonitor::inspect_silent_guest(const PolledVm& vm, bool wakes) {
  const InstanceName& name = vm.metadata.instance;
  if (!inspected_.insert(name).second) return;
  activity_.read(name, vm.metadata.resource,
                 lifetime_.bind([this, name,
                                 process = vm.process](const std::optional<GuestActivity>& result) {
                   executor_.after(inspection_interval,
                                   lifetime_.bind([this, name] { inspected_.erase(name); }));
                   LocalInstance* local = find_(name);
                   if (local == nullptr || !local->vm || local->vm->process != process) return;
                   const Silence before = local->hang.silence();
                   local->hang.take(result, executor_.now());
                   if (local->hang.silence() != before) trigger_.report_soon();
                 }),
                 wakes);
}

}  // namespace cierzo
