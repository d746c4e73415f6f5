#include "agent/worker/network_monitor.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

constexpr Duration network_probe_deadline = std::chrono::seconds(5);

// A small guest has booted by then, and is spared the broadcasts.
constexpr Duration first_probe_after = std::chrono::seconds(10);

bool has_address_to_probe(const LocalInstance& local) {
  return value_or(local.vm->metadata.spec.settings, "link") != "down" &&
         !local.current_address().empty();
}

// A guest counts as booting until its address is configured or has answered, and again when its
// agent stops responding. The loss of SSH is no such sign, because a network fault causes it too.
std::optional<NetworkHealth::Vm> vm_to_probe(const LocalInstance& local, Time now) {
  if (!local.vm || !local.guest_monitor || local.run != RunState::running) return std::nullopt;
  Observed seen;
  local.guest_monitor->describe(seen);
  const Time since = std::max(local.since, local.guest_monitor->answers_since());
  const VmMetadata& metadata = local.vm->metadata;
  if (!has_address_to_probe(local)) return std::nullopt;
  const bool may_be_up = seen.takes_commands() || metadata.spec.access == GuestAccess::ssh;
  const HangDetector& hang = local.hang;
  const bool is_due = (!seen.network_digest.empty() && may_be_up) ||
                      (hang.address_has_answered() &&
                       (!hang.agent_has_answered() || seen.readiness == Readiness::up));
  const bool was_up = hang.address_has_answered() && hang.agent_has_answered();
  if (!is_due && !was_up && hang.boot_began() && now - since < first_probe_after)
    return std::nullopt;
  const std::string address = local.current_address();
  const auto fails = [](const auto& role) { return role.second.failures > 0; };
  return {{{metadata.instance, address, local.vm->ports, !seen.takes_commands() && !was_up},
           is_due && std::ranges::any_of(seen.roles, fails),
           !is_due}};
}

}  // namespace

bool NetworkMonitor::can_probe(const LocalInstance& local) const {
  return probe_ != nullptr && has_address_to_probe(local) &&
         !health_.was_left_out(local.vm->metadata.instance);
}

void NetworkMonitor::update(const std::vector<const LocalInstance*>& instances) {
  if (probe_ == nullptr) return;
  const Time now = executor_.now();
  std::vector<NetworkHealth::Vm> vms;
  for (const LocalInstance* local : instances) {
    auto vm = vm_to_probe(*local, now);
    if (!vm) continue;
    if (const Interface* declared = main_interface(local->vm->metadata.interfaces.all))
      vm->target.declared = *declared;
    vms.push_back(*std::move(vm));
  }
  health_.set_vms(vms, now);
  if (probing_) return;
  const std::optional<NetworkQuery> request = health_.begin_probe(now);
  if (!request) return;
  probing_ = true;
  offload<NetworkFindings>(
      executor_, {Pool::network, "network probe"}, network_probe_deadline,
      [probe = probe_, request] { return probe->probe(*request); },
      lifetime_.bind(
          [this, sends_arp = request->sends_arp](const std::optional<NetworkFindings>& result) {
            probing_ = false;
            const std::vector<NetworkState> before = health_.networks(executor_.now());
            health_.take(result.value_or(NetworkFindings{}), executor_.now());
            const std::vector<NetworkState> after = health_.networks(executor_.now());
            if (sends_arp || before != after || health_.awaits_probe()) trigger_.report_soon();
          }));
}

}  // namespace cierzo
