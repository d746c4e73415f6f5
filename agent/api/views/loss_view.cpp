#include "agent/api/views/loss_view.hpp"

#include <algorithm>
#include <utility>

#include "agent/leader/recovery_row.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/mass_failure.hpp"

namespace cierzo {
namespace {

constexpr std::size_t tried_losses_max = 300;
constexpr const char* quorum_loss_text =
    "the cluster would lose quorum, and nothing would fail over";
constexpr const char* too_many_losses = "the cluster is too large to try every loss";

constexpr api::LossEffect::Value loss_effect_of(LossEffect::Kind kind) {
  return api::in_same_order(kind, api::LossEffect::restart);
}
static_assert(loss_effect_of(LossEffect::Kind::degraded) == api::LossEffect::Value_MAX);

bool would_stay_down(const api::LossRow& row) {
  return row.effect() == api::LossEffect::no_host || row.effect() == api::LossEffect::unavailable;
}

// Adds what would keep the leader from failing over at all. Leaves `cluster` as it was.
void add_failover_obstacles(const FailoverFacts& facts, ClusterState& cluster,
                            const std::set<HostId>& lost, api::LossView& view) {
  std::vector<std::pair<HostView*, HostState>> real;
  for (HostView& host : cluster.hosts) {
    if (!lost.contains(host.id)) continue;
    real.emplace_back(&host, std::exchange(host.state, HostState::lost));
    if (!host.maintenance) continue;
    view.add_warnings("the VMs of " + host.name +
                      " would not fail over until its maintenance ends");
  }
  const bool is_mass_failure = assess_mass_failure(cluster.hosts, cluster.mass_failure_share).on;
  for (const auto& [host, state] : real) host->state = state;
  if (facts.in_network_maintenance)
    view.add_warnings("nothing would fail over until the network maintenance ends");
  if (!facts.quorum_loss_without(lost).empty()) {
    view.add_warnings(
        std::string(quorum_loss_text) +
        ". The remaining hosts would "
        "pause their VMs, except for stateful ones with a local disk and those with `on_isolation: "
        "ignore`");
  } else if (is_mass_failure) {
    view.add_warnings(
        "mass-failure protection would suspend the failover until you run: agentctl host "
        "confirm-lost " +
        manifests::join(view.hosts(), " "));
  }
  if (cluster.maintenance)
    view.add_warnings("nothing would fail over until the maintenance of the cluster ends");
}

api::LossView judge_loss(const FailoverFacts& facts, ClusterState& cluster,
                         const std::set<HostId>& lost, const std::vector<LossEffect>& effects) {
  api::LossView view;
  std::set<std::string> unfenced;
  for (const HostFacts& host : facts.hosts) {
    if (!lost.contains(host.id)) continue;
    view.add_hosts(host.name);
    if (host.state != HostState::lost && !facts.with_fence_agent.contains(host.id))
      unfenced.insert(host.name);
  }
  add_failover_obstacles(facts, cluster, lost, view);
  for (const LossEffect& effect : effects) {
    api::LossRow& row = *view.add_instances();
    row.set_instance(effect.instance.value);
    row.set_host(effect.host);
    row.set_effect(loss_effect_of(effect.kind));
    row.set_to(effect.to);
    row.set_reason(effect.reason);
    if (!effect.is_unguarded || effect.to.empty() || unfenced.erase(effect.host) == 0) continue;
    view.add_warnings(row.instance() +
                      " would not fail over until you confirm the loss, because neither a guard "
                      "nor a fence agent would stop it on " +
                      effect.host);
  }
  view.set_survives(view.warnings().empty() &&
                    std::ranges::none_of(view.instances(), would_stay_down));
  return view;
}

std::map<ResourceName, RecoveryTimeline> predict_recoveries(const FailoverFacts& facts,
                                                            ClusterState& cluster,
                                                            const RecoveryPredictor& predictor,
                                                            const std::set<HostId>& lost,
                                                            std::vector<LossEffect> effects) {
  for (LossEffect& effect : effects) {
    if (!effect.is_unguarded || effect.to.empty()) continue;
    const HostFacts* host = find_by(facts.hosts, &HostFacts::name, effect.host);
    if (host && facts.with_fence_agent.contains(host->id)) continue;
    effect.to.clear();
    effect.reason = "neither a guard nor a fence agent would stop it on " + effect.host;
  }
  auto all = predictor.predict(lost, effects);
  const api::LossView obstacles = judge_loss(facts, cluster, lost, {});
  for (auto& [name, recovery] : all) {
    if (!obstacles.survives() && recovery.state != RecoveryTimeline::State::never)
      recovery = {RecoveryTimeline::State::never, obstacles.warnings(0)};
  }
  return all;
}

// Returns the sets of `number` remaining hosts, but at most one more than tried_losses_max.
std::vector<std::set<HostId>> list_next_losses(const FailoverFacts& facts, std::size_t number) {
  std::vector<HostId> left;
  for (const HostFacts& host : facts.hosts) {
    if (host.state != HostState::lost && !host.vacated) left.push_back(host.id);
  }
  std::string chosen(number, '1');
  chosen.resize(left.size(), '0');
  std::vector<std::set<HostId>> losses;
  do {
    std::set<HostId>& lost = losses.emplace_back();
    for (std::size_t i = 0; i < left.size(); ++i) {
      if (chosen[i] == '1') lost.insert(left[i]);
    }
  } while (losses.size() <= tried_losses_max && std::ranges::prev_permutation(chosen).found);
  return losses;
}

std::string describe_fatal_loss(const api::LossView& loss) {
  const std::string condition = "if " + manifests::join(loss.hosts(), " and ") + " were lost, ";
  if (!loss.warnings().empty()) {
    const std::string& first = loss.warnings(0);
    return condition + (first.starts_with(quorum_loss_text) ? quorum_loss_text : first);
  }
  const api::LossRow& first = *std::ranges::find_if(loss.instances(), would_stay_down);
  return condition + first.instance() + " would stay down (" + first.reason() + ")";
}

api::NextLossView next_loss_of(api::Survival::Value survival, std::string reason) {
  api::NextLossView view;
  view.set_survival(survival);
  view.set_reason(std::move(reason));
  return view;
}

}  // namespace

api::LossView loss_view(const FailoverFacts& facts, const ClusterState& cluster,
                        const std::set<HostId>& lost) {
  ClusterState assumed = cluster;
  const std::vector<LossEffect> effects = simulate_host_loss(cluster, lost);
  api::LossView view = judge_loss(facts, assumed, lost, effects);
  const RecoveryPredictor predictor(cluster);
  const std::string hosts = manifests::join(view.hosts(), " and ");
  for (const auto& [name, recovery] : predict_recoveries(facts, assumed, predictor, lost, effects))
    *view.add_recoveries() = recovery_row(*cluster.find_desired(name), hosts, recovery);
  return view;
}

std::map<ResourceName, api::RecoveryRow> worst_recoveries(const FailoverFacts& facts,
                                                          ClusterState& cluster,
                                                          const ResourceName& only) {
  const StateIndex index(cluster);
  std::map<HostId, std::set<ResourceName>> untried;
  std::set<HostId> with_goal;
  for (const DesiredResource& desired : cluster.desired) {
    const Resource& resource = *desired.resource;
    if (resource.ensure != Ensure::running || (!only.value.empty() && only != resource.name))
      continue;
    for (const Instance& instance : desired.instances) {
      const Observed* vm = index.may_run(instance.name);
      if (!vm || vm->host == HostId{}) continue;
      untried[vm->host].insert(resource.name);
      if (resource.recover_within > Duration::zero()) with_goal.insert(vm->host);
    }
  }
  // The work has a limit, so the hosts of the resources with a goal come first.
  std::vector<std::set<HostId>> losses;
  for (const auto& [host, names] : untried) losses.emplace_back().insert(host);
  std::ranges::stable_partition(
      losses, [&](const std::set<HostId>& lost) { return with_goal.contains(*lost.begin()); });
  std::map<ResourceName, std::pair<HostId, RecoveryTimeline>> worst;
  const auto consider = [&](const ResourceName& name, HostId host, const RecoveryTimeline& one) {
    auto& kept = worst.try_emplace(name, host, one).first->second;
    if (kept.second.keep_worst(one)) kept.first = host;
  };
  const RecoveryPredictor predictor(cluster);
  (void)simulate_each_host_loss(
      cluster, losses, [&](const std::set<HostId>& lost, const std::vector<LossEffect>& effects) {
        const auto tried = untried.extract(*lost.begin());
        for (const auto& [name, one] :
             predict_recoveries(facts, cluster, predictor, lost, effects)) {
          if (tried.mapped().contains(name)) consider(name, tried.key(), one);
        }
        return true;
      });
  for (const auto& [host, names] : untried) {
    for (const ResourceName& name : names)
      consider(name, host, {RecoveryTimeline::State::unknown, too_many_losses});
  }
  // Without quorum the VMs pause, even if the lost host has none of them.
  for (const HostFacts& host : facts.hosts) {
    if (facts.quorum_loss_without({host.id}).empty()) continue;
    for (const auto& entry : worst)
      consider(entry.first, host.id,
               {RecoveryTimeline::State::never, "the cluster would lose quorum"});
    break;
  }
  std::map<ResourceName, api::RecoveryRow> rows;
  for (const DesiredResource& desired : cluster.desired) {
    if (const auto* one = find_value(worst, desired.resource->name))
      rows[desired.resource->name] =
          recovery_row(desired, index.host_name(one->first), one->second);
  }
  return rows;
}

api::NextLossView next_loss_view(const FailoverFacts& facts, ClusterState& cluster) {
  using api::Survival;
  const int number = host_losses_to_survive(cluster);
  if (number <= 0) return {};
  const auto losses = list_next_losses(facts, static_cast<std::size_t>(number));
  std::string fatal;
  const bool is_complete = simulate_each_host_loss(
      cluster, losses, [&](const std::set<HostId>& lost, std::vector<LossEffect> effects) {
        std::erase_if(effects, [&](const LossEffect& effect) {
          return effect.to.empty() && cluster.is_temporary(effect.instance);
        });
        const api::LossView loss = judge_loss(facts, cluster, lost, effects);
        if (!loss.survives()) fatal = describe_fatal_loss(loss);
        return loss.survives();
      });
  if (!fatal.empty()) return next_loss_of(Survival::at_risk, fatal);
  for (const HostView& host : cluster.hosts) {
    if (host.state != HostState::lost && !StateIndex::answers(host))
      return next_loss_of(Survival::unknown, "the state of " + host.name + " is unknown");
  }
  if (!is_complete || losses.size() > tried_losses_max)
    return next_loss_of(Survival::unknown, too_many_losses);
  return next_loss_of(Survival::safe, {});
}

}  // namespace cierzo
