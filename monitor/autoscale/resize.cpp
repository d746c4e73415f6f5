#include "monitor/autoscale/resize.hpp"

#include <algorithm>

#include "manifests/join.hpp"
#include "monitor/autoscale/reading.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"

namespace cierzo {
namespace {

// Returns why the cluster cannot take the changed resource, or an empty string.
std::string growth_obstacle(ClusterState cluster, std::size_t index, const Resource& grown,
                            const CapacityShortage& before) {
  DesiredResource& desired = cluster.desired[index];
  desired = make_desired(std::make_shared<const Resource>(grown), desired.type, desired.outputs);
  const CapacityShortage after = capacity_shortage(std::move(cluster));
  if (after.unplaced > before.unplaced) return after.why_unplaced.text;
  if (after.unprotected <= before.unprotected) return {};
  const std::string& example = after.why_unprotected.text;
  return "the remaining capacity is reserved for failover" +
         (example.empty() ? "" : "; another instance would leave " + example);
}

// Returns how many instances must stay so that no busy one is removed. Running jobs cannot be
// packed onto fewer instances, and a drain would end them at its deadline.
int count_busy(const DesiredResource& desired, const RoleName& role, const Loads& loads) {
  const auto known = loads.find(role);
  if (desired.resource->role(role).autoscale.value().kind != PolicyKind::queue ||
      known == loads.end()) {
    return 0;
  }
  int busy = 0, unknown = 0;  // An instance without a load may be busy too.
  for (const Instance& instance : desired.instances) {
    if (position_in_role(instance, role) == 0) continue;
    const auto load = known->second.find(instance.name);
    if (load == known->second.end()) ++unknown;
    if (load != known->second.end() && load->second > 0) ++busy;
  }
  return busy == 0 ? 0 : busy + unknown;
}

// Ranks the instances that do not serve, or that clients cannot reach, below all others. They would
// otherwise stay at the cost of those that serve. A queue's worker must also be known to be idle.
void rank_unready_last(const ClusterState& cluster, std::size_t resource, const RoleName& role,
                       Loads& loads) {
  const DesiredResource& desired = cluster.desired[resource];
  const bool is_queue = desired.resource->role(role).autoscale.value().kind == PolicyKind::queue;
  const StateIndex index(cluster);
  const RoleType& type = *desired.type->role(role);
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& instance = desired.instances[which];
    if (position_in_role(instance, role) == 0) continue;
    const Observed* vm = index.copies(resource, which).current_vm();
    if (is_queue && (!vm || role_of(*vm, role).load != 0)) continue;
    const bool serves_now =
        vm && is_serving(type, *vm) &&
        reconciler::describe_network_fault(cluster, index, instance, *vm).empty();
    if (!serves_now) loads[role][instance.name] = load_of_absent;
  }
}

// Returns the loads with which scale() adds a slot that has no VM on a host. It would otherwise
// prefer a warm VM, which must be discarded to free its address. A slot with a cloud instance comes
// first.
Loads prefer_slot_for_cloud(const StateIndex& index, const Resource& resource,
                            const RoleName& role) {
  const std::set<int> used = wanted_positions(resource, role);
  Loads preferred;
  for (const Slot& slot : resource.role(role).slots) {
    if (used.contains(slot.position)) continue;
    const InstanceName name = instance_name(resource.name, role, slot);
    const Observed* vm = index.may_run(name);
    if (vm && vm->host == HostId{}) return {{role, {{name, 0}}}};
    if (!vm) preferred[role][name] = 0;
  }
  return preferred;
}

// Adds instances that skip the hosts, whose remaining capacity is reserved for failover.
void grow_in_cloud(const ClusterState& cluster, std::size_t index, const RoleName& role,
                   int recommended, const CapacityShortage& before, Resized& best) {
  const StateIndex vms(cluster);
  while (best.count < recommended) {
    Resource grown = best.resource;
    const Type& type = *cluster.desired[index].type;
    const Loads loads = prefer_slot_for_cloud(vms, grown, role);
    if (!scale(grown, type, {{role.value, best.count + 1}}, loads).empty()) return;
    const std::set<int> old = wanted_positions(best.resource, role);
    const std::set<int> now = wanted_positions(grown, role);
    for (const Slot& slot : grown.role(role).slots) {
      if (now.contains(slot.position) && !old.contains(slot.position)) {
        grown.in_cloud.insert(instance_name(grown.name, role, slot));
      }
    }
    best.limit = growth_obstacle(cluster, index, grown, before);
    if (!best.limit.empty()) return;
    best.resource = std::move(grown);
    ++best.count;
  }
}

bool has_rescue(const ClusterState& cluster, const DesiredResource& desired, const RoleName& role) {
  const StateIndex index(cluster);
  return std::ranges::any_of(desired.instances, [&](const Instance& instance) {
    const Observed* vm = index.may_run(instance.name);
    return std::ranges::count(instance.roles, role) > 0 &&
           ((vm && vm->is_in_rescue()) || find_rescue_request(cluster, instance.name));
  });
}

}  // namespace

Resized resize_role(const ClusterState& cluster, const ResourceName& resource, const RoleName& role,
                    int recommended) {
  const DesiredResource* desired = cluster.find_desired(resource);
  const auto index = static_cast<std::size_t>(desired - cluster.desired.data());
  const int current = wanted_count(*desired->resource, role);
  Resized best{*desired->resource, current};
  if (cluster.maintenance) {
    if (recommended > current) best.limit = "the cluster is in maintenance";
    return best;
  }
  // A VM in rescue does not serve, so a scale-in would remove it first.
  if (recommended < current && has_rescue(cluster, *desired, role)) return best;
  Loads loads = loads_of(cluster, resource);
  if (recommended < current) rank_unready_last(cluster, index, role, loads);
  const CloudRanks borrowed = cloud_instances(cluster, resource);
  const auto scaled_to = [&](int count) {
    Resized made{*desired->resource, count};
    const auto errors =
        scale(made.resource, *desired->type, {{role.value, count}}, loads, borrowed);
    if (!errors.empty()) made = {*desired->resource, current, manifests::join(errors, "; ")};
    return made;
  };
  if (recommended <= current) {
    return scaled_to(std::max(recommended, count_busy(*desired, role, loads)));
  }
  // The failovers that are suspended will need the capacity.
  best.limit = assess_mass_failure(cluster.hosts, cluster.policy.mass_failure_share).reason;
  if (!best.limit.empty()) return best;
  const CapacityShortage before = capacity_shortage(cluster);
  // A binary search, which begins with the usual case that everything fits.
  std::string limit;
  for (int count = recommended, too_many = recommended + 1; count > best.count;
       count = (best.count + too_many) / 2) {
    Resized tried = scaled_to(count);
    if (tried.limit.empty()) tried.limit = growth_obstacle(cluster, index, tried.resource, before);
    if (tried.limit.empty()) {
      best = std::move(tried);
    } else {
      too_many = count;
      limit = std::move(tried.limit);
    }
  }
  best.limit = std::move(limit);
  if (desired->resource->role(role).overflows()) {
    grow_in_cloud(cluster, index, role, recommended, before, best);
  }
  return best;
}

std::vector<InstanceName> find_unlaunched_cloud_instances(const ClusterState& cluster,
                                                          const Resource& resource,
                                                          const RoleName& role) {
  std::vector<InstanceName> names;
  if (resource.in_cloud.empty()) return names;
  const CloudRanks launched = cloud_instances(cluster, resource.name);
  for (const Slot& slot : resource.role(role).slots) {
    const InstanceName name = instance_name(resource.name, role, slot);
    if (resource.in_cloud.contains(name) && !launched.contains(name)) names.push_back(name);
  }
  return names;
}

std::optional<Resource> return_to_hosts(ClusterState cluster, const ResourceName& resource,
                                        const RoleName& role) {
  if (cluster.maintenance ||
      assess_mass_failure(cluster.hosts, cluster.policy.mass_failure_share).is_active) {
    return std::nullopt;
  }
  // The planner replaces an ending launch as soon as it is gone, so this looks ahead to that time.
  CloudState& cloud = cluster.cloud;
  std::erase_if(cloud.launches, [](const auto& entry) { return entry.second.is_ending(); });
  std::erase_if(cloud.vms, [&](const auto& vm) { return !cloud.launches.contains(vm.first); });
  const DesiredResource* desired = cluster.find_desired(resource);
  const auto index = static_cast<std::size_t>(desired - cluster.desired.data());
  const CapacityShortage before = capacity_shortage(cluster);
  std::optional<Resource> best;
  Resource tried = *desired->resource;
  for (const InstanceName& name :
       find_unlaunched_cloud_instances(cluster, *desired->resource, role)) {
    tried.in_cloud.erase(name);
    if (!growth_obstacle(cluster, index, tried, before).empty()) break;
    best = tried;
  }
  return best;
}

}  // namespace cierzo
