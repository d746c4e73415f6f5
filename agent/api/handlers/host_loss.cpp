// Previews the loss of hosts, for `agentctl plan --assume-lost`.
#include <algorithm>

#include "agent/api/child.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/common/lookup.hpp"
#include "resources/reconciler/mass_failure.hpp"

namespace cierzo::api {
namespace {

constexpr LossEffect::Value loss_effect_of(cierzo::LossEffect::Kind kind) {
  return in_same_order(kind, LossEffect::restart);
}
static_assert(loss_effect_of(cierzo::LossEffect::Kind::degraded) == LossEffect::Value_MAX);

// Adds what would keep the leader from failing over at all.
void add_failover_obstacles(const Call& call, const ClusterState& cluster,
                            const std::set<HostId>& lost, LossView& view) {
  const std::vector<HostFacts> all = call.cluster.hosts();
  const bool has_quorum = call.cluster.members().has_quorum([&](HostId id) {
    const auto host = std::ranges::find(all, id, &HostFacts::id);
    return host != all.end() && host->state == cierzo::HostState::online && !lost.contains(id);
  });
  std::vector<HostView> hosts = cluster.hosts;
  for (HostView& host : hosts) {
    if (!lost.contains(host.id)) continue;
    host.state = cierzo::HostState::lost;
    if (!host.maintenance) continue;
    view.add_warnings(host.name +
                      " is in maintenance, so its VMs would not fail over until that ends");
  }
  if (!has_quorum) {
    view.add_warnings(
        "the cluster would lose quorum: nothing would fail over, and the remaining hosts would "
        "pause their VMs, except for stateful ones with a local disk and those with `on_isolation: "
        "ignore`");
  } else if (assess_mass_failure(hosts, cluster.mass_failure_share).on) {
    view.add_warnings(
        "mass-failure protection would suspend the failover until you run: agentctl host "
        "host confirm-lost " +
        manifests::join(view.hosts(), " "));
  }
}

LossView with_loss_effects(LossView view, const ClusterState& cluster,
                           const std::set<HostId>& lost) {
  view.set_survives(view.warnings().empty());
  for (const cierzo::LossEffect& effect : assume_lost(cluster, lost)) {
    LossRow& row = *view.add_instances();
    row.set_instance(effect.instance.value);
    row.set_host(effect.host);
    row.set_effect(loss_effect_of(effect.kind));
    row.set_to(effect.to);
    row.set_reason(effect.reason);
    if (row.effect() == LossEffect::no_host || row.effect() == LossEffect::unavailable) {
      view.set_survives(false);
    }
  }
  return view;
}

}  // namespace

void preview_host_loss(const Call& call, Leader&, const LossRequest& request) {
  const std::vector<HostFacts> hosts = call.cluster.hosts();
  std::vector<std::string> errors;
  LossView view;
  std::set<HostId> lost;
  std::set<std::string> zones;
  for (const HostFacts& host : hosts) {
    if (!host.zone.empty()) zones.insert(host.zone);
  }
  for (const std::string& name : request.hosts()) {
    if (errors.size() > hosts.size()) break;  // Each suggestion takes time.
    const bool is_host = find_by(hosts, &HostFacts::name, name) != nullptr;
    if (!is_host && !zones.contains(name)) {
      errors.push_back(name + " is not a host of this cluster; " + suggest_host(name, hosts) +
                       (zones.empty() ? "" : " (zones: " + manifests::join(zones, ", ") + ")"));
      continue;
    }
    for (const HostFacts& host : hosts) {
      if ((is_host ? host.name : host.zone) == name && lost.insert(host.id).second)
        view.add_hosts(host.name);
    }
  }
  if (request.hosts().empty()) errors.emplace_back("no host was given");
  if (!errors.empty()) return call.answer(refused("the loss cannot be simulated", errors));
  const auto prepare = [call, view, lost](Leader& leader) mutable -> Decide {
    ClusterState now = leader.cluster();
    add_failover_obstacles(call, now, lost, view);
    return [view, lost, cluster = std::move(now)](const election::Catalog&) {
      return ApiResponse{200, to_json(with_loss_effects(view, cluster, lost))};
    };
  };
  decide_in_child(call, {Lane::preview, call.executor.now() + planning_limit, prepare});
}

}  // namespace cierzo::api
