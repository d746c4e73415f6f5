#include "resources/reconciler/mass_failure.hpp"
#include <algorithm>

namespace cierzo {
namespace {

constexpr std::size_t names_shown_max = 8;  // The rest is in `agentctl host list`.

std::string reason_of(const MassFailure& failure, const std::vector<std::string>& names) {
  std::string listed;
  for (std::size_t i = 0; i < names.size() && i < names_shown_max; ++i) listed += " " + names[i];
  if (names.size() > names_shown_max) listed += " ...";
  return "mass-failure protection has suspended failover: " + std::to_string(failure.failed_hosts) +
         " of " + std::to_string(failure.counted_hosts) + " hosts are lost or unreachable. If " +
         (names.size() == 1 ? "the host is" : "they are") +
         " powered off, run: agentctl host confirm-lost" + listed;
}

}  // namespace

MassFailure assess_mass_failure(const std::vector<HostView>& hosts, double share) {
  MassFailure assessed;
  std::vector<std::string> names;
  bool any_lost = false;
  for (const HostView& host : hosts) {
    if (host.state == HostState::stopped || host.maintenance ||
        (host.confirmed_lost && !host.in_mass_failure))
      continue;
    ++assessed.counted_hosts;
    if (host.state == HostState::online) continue;
    ++assessed.failed_hosts;
    if (host.confirmed_lost) continue;
    assessed.unconfirmed.push_back(host.id);
    names.push_back(host.name);
    any_lost = any_lost || host.state == HostState::lost;
  }
  assessed.exceeds_threshold = static_cast<double>(assessed.failed_hosts) >
                               share * static_cast<double>(assessed.counted_hosts);
  assessed.is_active = assessed.exceeds_threshold && any_lost;
  if (assessed.is_active) assessed.reason = reason_of(assessed, names);
  return assessed;
}

ClusterState assume_confirmed_lost(ClusterState assumed, const std::vector<HostId>& hosts) {
  const bool mass_failure =
      assess_mass_failure(assumed.hosts, assumed.policy.mass_failure_share).is_active;
  for (HostView& host : assumed.hosts) {
    if (std::find(hosts.begin(), hosts.end(), host.id) == hosts.end()) continue;
    host.state = HostState::lost;
    host.fencing_status = FencingStatus::proven;
    host.confirmed_lost = true;
    host.in_mass_failure = mass_failure;
    host.boot_grace_end = {};
  }
  return assumed;
}

}  // namespace cierzo
