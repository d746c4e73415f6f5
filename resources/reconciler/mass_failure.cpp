#include "resources/reconciler/mass_failure.hpp"
#include <algorithm>

namespace cierzo {
namespace {

constexpr std::size_t names_shown_max = 8;  // The rest is in `agentctl host list`.

std::string reason_of(const MassFailure& failure, const std::vector<std::string>& names) {
  std::string listed;
  for (std::size_t i = 0; i < names.size() && i < names_shown_max; ++i) listed += " " + names[i];
  if (names.size() > names_shown_max) listed += " ...";
  return "mass-failure protection has suspended failover: " + std::to_string(failure.gone) +
         " of " + std::to_string(failure.known) + " hosts are lost or unreachable. If " +
         (names.size() == 1 ? "the host is" : "they are") +
         " powered off, run: agentctl host confirm-lost" + listed;
}

}  // namespace

MassFailure assess_mass_failure(const std::vector<HostView>& hosts, double share) {
  MassFailure made;
  std::vector<std::string> names;
  bool any_lost = false;
  for (const HostView& host : hosts) {
    if (host.state == HostState::stopped || host.maintenance ||
        (host.confirmed_lost && !host.in_mass_failure))
      continue;
    ++made.known;
    if (host.state == HostState::online) continue;
    ++made.gone;
    if (host.confirmed_lost) continue;
    made.away.push_back(host.id);
    names.push_back(host.name);
    any_lost = any_lost || host.state == HostState::lost;
  }
  made.too_many = static_cast<double>(made.gone) > share * static_cast<double>(made.known);
  made.on = made.too_many && any_lost;
  if (made.on) made.reason = reason_of(made, names);
  return made;
}

ClusterState assume_confirmed_lost(ClusterState assumed, const std::vector<HostId>& hosts) {
  const bool mass_failure = assess_mass_failure(assumed.hosts, assumed.mass_failure_share).on;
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
