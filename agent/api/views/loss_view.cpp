#include "agent/api/views/loss_view.hpp"

#include <algorithm>
#include <utility>

#include "agent/leader/recovery_row.hpp"
#include "agent/problems/problems.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/late_writes.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

constexpr std::size_t tried_losses_max = 300;
constexpr const char* quorum_loss_text =
    "the cluster would lose quorum, and nothing would fail over";
constexpr const char* too_many_losses = "the cluster is too large to try every loss";

constexpr api::LossEffect::Value loss_effect_of(LossEffect::Kind kind) {
  return api::in_same_order(kind, api::LossEffect::restart);
}
static_assert(loss_effect_of(LossEffect::Kind::blocked) == api::LossEffect::Value_MAX);

bool would_stay_down(const LossEffect& effect) {
  return effect.to.empty() && effect.kind != LossEffect::Kind::degraded;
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

api::NextLossView next_loss_of(api::Survival::Value survival, std::string reason) {
  api::NextLossView view;
  view.set_survival(survival);
  view.set_reason(std::move(reason));
  return view;
}

}  // namespace

std::string describe_manual_failover(const ClusterState& cluster, const DesiredResource& desired,
                                     const std::set<HostId>& with_fence_agent) {
  if (desired.resource->ensure == Ensure::absent || cluster.hosts.size() < 2) return {};
  for (const Instance& instance : desired.instances) {
    const std::string source = find_late_write_source(cluster, instance);
    if (source.empty()) continue;
    std::vector<std::string> hosts;
    for (const HostView& host : cluster.hosts) {
      if (pool_rank(instance, host) && !with_fence_agent.contains(host.id))
        hosts.push_back(host.name);
    }
    if (hosts.empty()) continue;
    return instance.name.value + " fails over only after `agentctl host confirm-lost`: " + source +
           " does not exclude late writes, and there is no fence agent for " +
           problems::abbreviate_names(hosts);
  }
  return {};
}

LossViews::LossViews(const FailoverFacts& facts, const ClusterState& cluster)
    : facts_(facts), cluster_(cluster) {}

std::string LossViews::name_hosts(const std::set<HostId>& hosts, const char* separator) const {
  return manifests::join(hosts, separator, [&](HostId id) { return facts_.members.name(id); });
}

// Returns what would keep the leader from failing over at all. The election decides the first two,
// and the planner then never learns of the loss.
std::vector<std::string> LossViews::list_obstacles(const std::set<HostId>& lost) {
  std::vector<std::string> obstacles;
  if (facts_.in_network_maintenance)
    obstacles.emplace_back("nothing would fail over until the network maintenance ends");
  if (!facts_.quorum_loss_without(lost).empty()) {
    obstacles.emplace_back(quorum_loss_text);
  } else if (std::ranges::any_of(forecast_.predict(lost), &LossEffect::awaits_confirmation)) {
    obstacles.push_back(
        "mass-failure protection would suspend the failover until you run: agentctl host "
        "confirm-lost " +
        name_hosts(lost, " "));
  }
  return obstacles;
}

std::map<ResourceName, RecoveryTimeline> LossViews::predict_recoveries(
    const std::set<HostId>& lost) {
  auto all = predictor_.predict(forecast_.predict(lost));
  const std::vector<std::string> obstacles = list_obstacles(lost);
  for (auto& [name, recovery] : all) {
    if (!obstacles.empty() && recovery.state != RecoveryTimeline::State::never)
      recovery = {RecoveryTimeline::State::never, obstacles.front()};
  }
  return all;
}

api::LossView LossViews::describe(const std::set<HostId>& lost) {
  api::LossView view;
  for (const HostFacts& host : facts_.hosts) {
    if (lost.contains(host.id)) view.add_hosts(host.name);
  }
  api::append(*view.mutable_warnings(), list_obstacles(lost));
  if (!facts_.quorum_loss_without(lost).empty()) {
    view.mutable_warnings()->rbegin()->append(
        ". The remaining hosts would pause their VMs, except for stateful ones with a local disk "
        "and those with `on_isolation: ignore`");
  }
  const std::vector<LossEffect>& effects = forecast_.predict(lost);
  for (const LossEffect& effect : effects) {
    api::LossRow& row = *view.add_instances();
    row.set_instance(effect.instance.value);
    row.set_host(effect.host);
    row.set_effect(loss_effect_of(effect.kind));
    row.set_to(effect.to);
    row.set_reason(effect.reason);
  }
  view.set_survives(view.warnings().empty() && std::ranges::none_of(effects, would_stay_down));
  const std::string hosts = manifests::join(view.hosts(), " and ");
  for (const auto& [name, recovery] : predict_recoveries(lost))
    *view.add_recoveries() = recovery_row(*cluster_.find_desired(name), hosts, recovery);
  return view;
}

std::map<ResourceName, api::RecoveryRow> LossViews::worst_recoveries(const ResourceName& only) {
  const StateIndex index(cluster_);
  std::map<HostId, std::set<ResourceName>> with_vms;
  std::set<HostId> with_goal;
  for (const DesiredResource& desired : cluster_.desired) {
    const Resource& resource = *desired.resource;
    if (resource.ensure != Ensure::running || (!only.value.empty() && only != resource.name))
      continue;
    for (const Instance& instance : desired.instances) {
      const Observed* vm = index.may_run(instance.name);
      if (!vm || vm->host == HostId{}) continue;
      with_vms[vm->host].insert(resource.name);
      if (resource.recover_within > Duration::zero()) with_goal.insert(vm->host);
    }
  }
  // The work has a limit, so the hosts of the resources with a goal come first.
  std::vector<std::set<HostId>> losses;
  for (const auto& [host, names] : with_vms) losses.emplace_back().insert(host);
  std::ranges::stable_partition(
      losses, [&](const std::set<HostId>& lost) { return with_goal.contains(*lost.begin()); });
  std::map<ResourceName, std::pair<HostId, RecoveryTimeline>> worst;
  const auto consider = [&](const ResourceName& name, HostId host,
                            const RecoveryTimeline& timeline) {
    auto& kept = worst.try_emplace(name, host, timeline).first->second;
    if (kept.second.keep_worst(timeline)) kept.first = host;
  };
  for (const std::set<HostId>& lost : losses) {
    const HostId host = *lost.begin();
    const std::set<ResourceName>& names = with_vms.at(host);
    if (!forecast_.can_afford(lost)) {
      for (const ResourceName& name : names)
        consider(name, host, {RecoveryTimeline::State::unknown, too_many_losses});
      continue;
    }
    for (const auto& [name, recovery] : predict_recoveries(lost)) {
      if (names.contains(name)) consider(name, host, recovery);
    }
  }
  // Without quorum the VMs pause, even if the lost host has none of them.
  for (const HostFacts& host : facts_.hosts) {
    if (facts_.quorum_loss_without({host.id}).empty()) continue;
    for (const auto& entry : worst)
      consider(entry.first, host.id,
               {RecoveryTimeline::State::never, "the cluster would lose quorum"});
    break;
  }
  std::map<ResourceName, api::RecoveryRow> rows;
  for (const DesiredResource& desired : cluster_.desired) {
    if (const auto* worst_case = find_value(worst, desired.resource->name))
      rows[desired.resource->name] =
          recovery_row(desired, index.host_name(worst_case->first), worst_case->second);
  }
  return rows;
}

// Returns "" if every instance would run after the loss.
std::string LossViews::describe_fatal_loss(const std::set<HostId>& lost) {
  std::vector<std::string> outages = list_obstacles(lost);
  for (const LossEffect& effect : forecast_.predict(lost)) {
    if (!outages.empty()) break;
    if (would_stay_down(effect) && !cluster_.is_temporary(effect.instance))
      outages.push_back(effect.instance.value + " would stay down (" + effect.reason + ")");
  }
  if (outages.empty()) return {};
  return "if " + name_hosts(lost, " and ") + " were lost, " + outages.front();
}

api::NextLossView LossViews::judge_next_loss() {
  using api::Survival;
  const int number = host_losses_to_survive(cluster_);
  if (number <= 0) return {};
  const auto losses = list_next_losses(facts_, static_cast<std::size_t>(number));
  bool is_complete = true;
  for (const std::set<HostId>& lost : losses) {
    if (!forecast_.can_afford(lost)) {
      is_complete = false;
    } else if (std::string fatal = describe_fatal_loss(lost); !fatal.empty()) {
      return next_loss_of(Survival::at_risk, std::move(fatal));
    }
  }
  for (const HostView& host : cluster_.hosts) {
    if (host.state != HostState::lost && !StateIndex::answers(host))
      return next_loss_of(Survival::unknown, "the state of " + host.name + " is unknown");
  }
  if (!is_complete || losses.size() > tried_losses_max)
    return next_loss_of(Survival::unknown, too_many_losses);
  return next_loss_of(Survival::safe, {});
}

}  // namespace cierzo
