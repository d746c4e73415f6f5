#include "tests/simulation/cluster/mass_failure_checker.hpp"

#include <algorithm>

namespace cierzo::simulation {

void MassFailureWatch::loses_power(Time now, HostIndex host, const FakeProvider& hypervisor) {
  if (!hosts_[host].away_since) hosts_[host].away_since = now;
  // VMs of an earlier boot may already be known to be gone.
  std::erase_if(ran_on_, [&](const auto& ran) { return ran.second == host; });
  for (const auto& [name, copy] : hypervisor.vms()) {
    if (copy.runs) ran_on_[name] = host;
  }
}

void MassFailureWatch::undeclared(const std::set<InstanceName>& names) {
  for (const InstanceName& name : names) ran_on_.erase(name);
}

void MassFailureWatch::ordered(Time now, const Command& command) {
  if (!std::holds_alternative<StartVm>(command.action.work)) return;
  // Check a repeated command only when it is first sent.
  if (!judged_.insert(command.id).second) return;
  const auto ran = ran_on_.find(command.action.instance);
  if (ran == ran_on_.end() || !counts(now, hosts_[ran->second])) return;
  const auto away = static_cast<std::size_t>(std::count_if(
      hosts_.begin(), hosts_.end(), [&](const Host& host) { return counts(now, host); }));
  if (2 * away <= hosts_.size()) return;
  fail_("rule 19: " + command.action.instance.value + " of host " +
        std::to_string(ran->second + 1) + " is replaced while " + std::to_string(away) + " of " +
        std::to_string(hosts_.size()) + " hosts are without power");
}

}  // namespace cierzo::simulation
