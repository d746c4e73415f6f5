#include "agent/worker/network_monitor.hpp"

#include <algorithm>

#include "resources/model/restart_policy.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

constexpr Duration network_probe_deadline = std::chrono::seconds(5);

// Returns none unless the guest should answer by now. One whose guest agent is missing or has
// stopped responding gets as long as any guest gets to boot. The loss of SSH does not pause the
// probes, because a network fault causes it too.
std::optional<NetworkHealth::Vm> vm_to_probe(const LocalInstance& local, Time now) {
  if (!local.vm || !local.watch || local.run != RunState::running) return std::nullopt;
  Observed seen;
  local.watch->describe(seen);
  const Time since = std::max(local.since, local.watch->answers_since());
  const VmMetadata& metadata = local.vm->metadata;
  const bool may_be_up = seen.guest_answers || is_managed_by_ssh(metadata.spec_digest);
  const bool is_due = (!seen.network_digest.empty() && may_be_up) || now - since >= boot_timeout;
  const std::string& address = local.address.empty() ? metadata.address : local.address;
  if (!is_due || address.empty()) return std::nullopt;
  const auto fails = [](const auto& role) { return role.second.failures > 0; };
  return {{{metadata.instance, address, local.vm->ports, !seen.guest_answers},
           std::ranges::any_of(seen.roles, fails)}};
}

}  // namespace

void NetworkMonitor::update(const std::vector<const LocalInstance*>& instances) {
  if (probe_ == nullptr) return;
  const Time now = executor_.now();
  std::vector<NetworkHealth::Vm> vms;
  for (const LocalInstance* local : instances) {
    if (auto vm = vm_to_probe(*local, now)) vms.push_back(*std::move(vm));
  }
  health_.set_vms(vms, now);
  if (probing_) return;
  const std::optional<NetworkQuery> request = health_.begin_probe(now);
  if (!request) return;
  probing_ = true;
  offload<NetworkFindings>(
      executor_, "network probe", network_probe_deadline,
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
