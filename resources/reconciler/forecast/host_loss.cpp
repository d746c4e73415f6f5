#include "resources/reconciler/forecast/host_loss.hpp"

#include <algorithm>
#include <utility>

#include "resources/model/late_writes.hpp"
#include "resources/reconciler/forecast/assumed_state.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

// A failover takes a plan for each delay, image, promotion and level of start dependencies.
constexpr int forecast_plans_max = 32;
// Enough for the loss of each of 100 hosts that have 1,000 replicated VMs.
constexpr std::size_t forecast_work_max = 1'000'000;
// Hosts times instances. In a larger cluster, the placement of new replicas would take most of
// the time.
constexpr std::size_t detailed_forecast_size_max = 2'000;

bool is_placement_failure(ReasonCode code) {
  return (code >= ReasonCode::no_eligible_host && code <= ReasonCode::unknown_pool_host) ||
         code == ReasonCode::image_unusable || code == ReasonCode::capacity_reserved;
}

bool has_other_host_with_storage(const ClusterState& cluster, const Instance& instance,
                                 const HostView* home) {
  const DiskRecord record = value_or(cluster.disk_records, instance.name);
  return std::ranges::any_of(cluster.hosts, [&](const HostView& host) {
    return &host != home && storage_problem(instance, record, host, false).empty();
  });
}

// Completes the effect if the plan makes its instance run. Returns whether it does.
bool note_planned_start(const ClusterState& cluster, const Plan& planned, const Instance& instance,
                        LossEffect& effect) {
  const StorageTraits storage = storage_traits(instance.disk);
  for (const Action& action : planned.actions) {
    if (action.instance != instance.name) continue;
    const auto* start = std::get_if<StartVm>(&action.work);
    if (!start && !std::holds_alternative<Resume>(action.work)) continue;
    const HostView& host = *find_by(cluster.hosts, &HostView::id, action.on);
    const std::string& fault =
        state_of_network(host.network_states, instance.address, instance.interfaces).client_fault();
    if (!fault.empty()) {
      effect.kind = LossEffect::Kind::blocked;
      effect.reason =
          "it would start on " + host.name + ", where clients cannot reach it: " + fault;
      return true;
    }
    const bool keeps_disk =
        !start || storage.survives_host_loss || (storage.replicated && !start->new_disk);
    effect.kind = keeps_disk ? LossEffect::Kind::restart : LossEffect::Kind::replace;
    effect.to = host.name;
    effect.uses_standby = start && start->standby != Incarnation{};
    if (start && keeps_disk && storage.replicated) effect.reason = "its replica there is promoted";
    return true;
  }
  return false;
}

}  // namespace

LossForecast::LossForecast(ClusterState cluster, std::set<HostId> with_fence_agent)
    : cluster_(std::move(cluster)), with_fence_agent_(std::move(with_fence_agent)) {
  locate_instances();
  all_desired_.swap(cluster_.desired);  // The elements keep their addresses.
}

void LossForecast::locate_instances() {
  const StateIndex index(cluster_);
  const CapacityLedger ledger(cluster_, index);
  for (const Observed& seen : cluster_.observed) newest_ = std::max(newest_, seen.incarnation);
  const auto add = [&](const DesiredResource& desired, const Instance& instance) -> Location& {
    const DiskRecord& record = ledger.records().of(instance);
    newest_ = std::max({newest_, record.incarnation, instance.since});
    Location& location = locations_.emplace_back();
    location.desired = &desired;
    location.instance = &instance;
    location.reserved = ledger.reserved_for(instance);
    return location;
  };
  for (const DesiredResource& desired : cluster_.desired) {
    const Resource& resource = *desired.resource;
    if (resource.ensure == Ensure::absent) continue;
    if (ledger.affinity().concerns(resource.name) || !desired.warm.empty() ||
        resource.any_role(&RoleSpec::overflows))
      influential_.insert(&desired);
    for (const Instance& instance : desired.instances) {
      Location& location = add(desired, instance);
      const DiskRecord& record = ledger.records().of(instance);
      const Observed* vm = index.may_run(instance.name);
      const Action* start = index.in_flight<StartVm>(instance.name);
      if (start || vm) {
        location.host = start ? start->on : vm->host;
      } else if (has_local_data(instance) || storage_traits(instance.disk).replicated) {
        location.host = record.next_host != HostId{} ? record.next_host : record.host;
      }
      const HostView* host = index.host(location.host);
      location.replication = record.replication;
      location.is_wanted = cluster_.desired_state_of(desired, instance.name) == Ensure::running;
      location.has_vm = vm != nullptr;
      location.is_pending =
          location.is_wanted &&
          (!vm || start || index.in_flight<StopVm>(instance.name) ||
           (host && (host->drain != HostDrain::no || !StateIndex::answers(*host))));
    }
  }
  // A quarantined instance takes no steps, but its replicas keep their reserve.
  for (const auto& [name, quarantined] : cluster_.quarantined) {
    for (const Instance& instance : quarantined.desired.instances)
      add(quarantined.desired, instance);
  }
}

bool LossForecast::can_afford(const std::set<HostId>& lost) const {
  return work_ < forecast_work_max || predicted_.contains(lost);
}

const std::vector<LossEffect>& LossForecast::predict(const std::set<HostId>& lost) {
  const auto [known, is_new] = predicted_.try_emplace(lost);
  std::vector<LossEffect>& effects = known->second;
  if (!is_new) return effects;
  const auto is_lost = [&](const RecordedReplica& replica) { return lost.contains(replica.host); };
  const auto survives = [&](const RecordedReplica& replica) {
    const HostView* host = find_by(cluster_.hosts, &HostView::id, replica.host);
    return replica.in_sync && !is_lost(replica) && host && host->state != HostState::lost;
  };
  PlanScope scope;
  scope.places_all_replicas =
      cluster_.hosts.size() * locations_.size() <= detailed_forecast_size_max;
  std::vector<Failover> failovers;
  std::set<const DesiredResource*> resources = influential_;
  for (const Location& location : locations_) {
    const Instance& instance = *location.instance;
    const auto& replicas = location.replication.replicas;
    const auto lost_replica = std::ranges::find_if(replicas, is_lost);
    const bool loses_replica = lost_replica != replicas.end();
    const bool loses_host = lost.contains(location.host);
    if (location.is_wanted && (loses_host || (loses_replica && !location.has_vm))) {
      const HostView* home = find_by(cluster_.hosts, &HostView::id, location.host);
      LossEffect effect{instance.name, host_name(location.host)};
      effect.needs_power_fencing = instance.on_isolation == OnIsolation::ignore ||
                                   (home && !home->guard_error.empty()) ||
                                   !find_late_write_source(cluster_, instance).empty();
      failovers.push_back({&location, std::move(effect)});
    } else if (loses_host && has_local_data(instance) && std::ranges::none_of(replicas, survives)) {
      effects.push_back({instance.name, host_name(location.host), LossEffect::Kind::unavailable, "",
                         "it is stopped, and no other host has a current copy of its disk"});
    } else if (loses_replica && !loses_host) {
      effects.push_back({instance.name, host_name(location.host), LossEffect::Kind::degraded, "",
                         "its replica is on " + host_name(lost_replica->host)});
    }
    // A new replica and a pending start compete with the failovers for capacity.
    const bool needs_replica =
        loses_replica && (scope.places_all_replicas || instance.standby || !location.has_vm);
    if (location.is_wanted && (loses_host || needs_replica || location.is_pending)) {
      scope.instances.insert(instance.name);
      resources.insert(location.desired);
    } else {
      scope.other_replicas.insert(scope.other_replicas.end(), location.reserved.begin(),
                                  location.reserved.end());
    }
  }
  cluster_.desired.clear();
  for (const DesiredResource* desired : resources) cluster_.desired.push_back(*desired);
  if (!failovers.empty()) run_planner(lost, scope, failovers);
  for (Failover& failover : failovers) effects.push_back(std::move(failover.effect));
  add_quarantined(lost, effects);
  std::ranges::sort(effects, {}, &LossEffect::instance);
  return effects;
}

void LossForecast::run_planner(const std::set<HostId>& lost, const PlanScope& scope,
                               std::vector<Failover>& failovers) {
  reconciler::AssumedState assumed(cluster_, newest_);
  assumed.lose_hosts(lost);
  assumed.finish_pending_work(scope.instances);
  std::vector<Failover*> down;
  for (Failover& failover : failovers) down.push_back(&failover);
  // A plan during the failover delay would find that every instance waits.
  const auto has_usual_delay = [](const Failover* failover) {
    const Instance& instance = *failover->location->instance;
    return !instance.standby && !instance.failover_delay;
  };
  if (down.size() == scope.instances.size() && std::ranges::all_of(down, has_usual_delay))
    assumed.wait_until(cluster_.now + cluster_.failover_delay);
  Plan planned;
  for (int round = 0; round < forecast_plans_max; ++round) {
    cluster_.scope = &scope;
    planned = plan(cluster_);
    cluster_.scope = nullptr;
    work_ += cluster_.observed.size() + cluster_.hosts.size() * scope.instances.size();
    std::erase_if(down, [&](Failover* failover) {
      return note_planned_start(cluster_, planned, *failover->location->instance, failover->effect);
    });
    if (down.empty()) return;
    bool is_waiting = false, needs_confirmation = false;
    for (Failover* failover : down) {
      const Blocked* blocked =
          find_by(planned.blocked, &Blocked::instance, failover->effect.instance);
      if (!blocked) continue;
      const ReasonCode code = blocked->reason.code;
      is_waiting = is_waiting || (blocked->waiting && code != ReasonCode::cloud_launch);
      if (code == ReasonCode::mass_failure)
        needs_confirmation = failover->effect.awaits_confirmation = true;
    }
    if (needs_confirmation) assumed.confirm_loss();
    if (assumed.carry_out(planned, with_fence_agent_) || needs_confirmation) continue;
    if (!planned.requeue_at || !is_waiting) break;
    assumed.wait_until(*planned.requeue_at);
  }
  for (Failover* failover : down) explain_outage(planned, *failover);
}

// The planner's reason stands, unless it gives advice that would be harmful before the loss.
void LossForecast::explain_outage(const Plan& last, Failover& failover) const {
  using Kind = LossEffect::Kind;
  LossEffect& effect = failover.effect;
  // No launch is stored, so the last plan has them all, and counts them against overflow.max.
  for (const LaunchOrder& order : last.cloud.launches) {
    if (order.instance.name != effect.instance) continue;
    effect.kind = Kind::replace;
    effect.to = "cloud " + order.overflow.cloud;
    return;
  }
  const Blocked* blocked = find_by(last.blocked, &Blocked::instance, effect.instance);
  const Reason reason = blocked ? blocked->reason : Reason{{}, "its failover cannot be predicted"};
  const HostView* home = find_by(cluster_.hosts, &HostView::id, failover.location->host);
  const Instance& instance = *failover.location->instance;
  const std::string late_writes = find_late_write_source(cluster_, instance);
  effect.kind = is_placement_failure(reason.code) ? Kind::no_host : Kind::blocked;
  effect.reason = reason.text;
  if (reason.code == ReasonCode::disk_unavailable) {
    effect.kind = Kind::unavailable;
    effect.reason = describe_missing_disk(*failover.location);
  } else if (reason.code == ReasonCode::storage_mismatch ||
             (!late_writes.empty() && !has_other_host_with_storage(cluster_, instance, home))) {
    effect.kind = Kind::unavailable;
    effect.reason = "no other host is known to have the same storage as " + effect.host;
  } else if (reason.code == ReasonCode::host_unreachable && effect.needs_power_fencing && home &&
             home->is_loss_assumed && !home->maintenance &&
             home->fencing_status != FencingStatus::proven) {
    const Location& location = *failover.location;
    const bool has_only_disk = !fails_over(instance) && !needs_replica_host(instance);
    effect.kind = has_only_disk ? Kind::unavailable : Kind::blocked;
    effect.reason =
        has_only_disk ? describe_missing_disk(location)
        : with_fence_agent_.contains(home->id)
            ? "a maintenance or a mass failure would keep " + effect.host + " from being fenced"
        : !late_writes.empty()
            ? "it would wait for `agentctl host confirm-lost " + effect.host + "`, because " +
                  late_writes + " does not exclude late writes and the host has no fence agent"
            : "neither a guard nor a fence agent would stop it on " + effect.host;
  }
}

std::string LossForecast::describe_missing_disk(const Location& location) const {
  const std::string host = host_name(location.host);
  if (!needs_replica_host(*location.instance)) return "its only disk is on " + host;
  return "its disk is on " + host +
         (location.replication.state == ReplicationState::in_sync
              ? " and its replica on " + host_name(location.replication.replica)
              : " and has no replica that is in sync");
}

void LossForecast::add_quarantined(const std::set<HostId>& lost,
                                   std::vector<LossEffect>& effects) const {
  if (cluster_.quarantined.empty()) return;
  for (const Observed& vm : cluster_.observed) {
    if (vm.presence == Presence::absent || !lost.contains(vm.host) ||
        !cluster_.quarantined.contains(vm.resource))
      continue;
    effects.push_back({vm.name, host_name(vm.host), LossEffect::Kind::blocked, "",
                       vm.resource.value + " is quarantined, and does not fail over"});
  }
}

std::string LossForecast::host_name(HostId id) const {
  const HostView* host = find_by(cluster_.hosts, &HostView::id, id);
  return host ? host->name : "host " + std::to_string(id.value);
}

}  // namespace cierzo
