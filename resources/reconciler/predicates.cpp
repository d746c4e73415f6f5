#include "resources/reconciler/predicates.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

std::string outdated_spec(const Instance& instance, const Observed& vm) {
  return needs_restart(vm.spec, instance.spec) ? spec_difference(vm.spec, instance.spec) : "";
}

}  // namespace

const RoleObserved& role_of(const Observed& vm, const RoleName& role) {
  static const RoleObserved nothing;
  const auto found = vm.roles.find(role);
  return found == vm.roles.end() ? nothing : found->second;
}

const RoleType* find_booting_role(const DesiredResource& desired, const Instance& instance,
                                  const Observed& vm) {
  if (vm.readiness != Readiness::booting) return nullptr;
  const RoleType* booting = nullptr;
  for (const RoleName& name : instance.roles) {
    const RoleType* role = desired.type->role(name);
    if (!role || !role->has_host_check()) continue;
    const RoleObserved& seen = role_of(vm, name);
    if (seen.health == Health::failing || seen.unchecked) return nullptr;
    if (!booting && seen.health == Health::unknown) booting = role;
  }
  return booting;
}

bool is_started(const RoleType& role, const Observed& vm, const std::string& inputs) {
  if (!role.start) return true;
  const RoleObserved& seen = role_of(vm, role.name);
  return seen.configured_digest == inputs && seen.stopped_digest.empty();
}

bool is_role_serving(const RoleType& role, const Observed& vm) {
  if (!role.check) return true;
  const Health health = role_of(vm, role.name).health;
  return health == Health::passing || health == Health::flapping;
}

bool is_taken_down(const Observed& vm) {
  return std::ranges::any_of(vm.roles, [](const auto& role) {
    return role.second.draining != Draining::no || !role.second.stopped_digest.empty();
  });
}

bool ends_service(const ActionSpec& work) {
  const auto* script = std::get_if<RunScript>(&work);
  if (!script) return std::holds_alternative<StopVm>(work);
  return script->kind == ScriptKind::stop || script->kind == ScriptKind::drain;
}

bool has_volumes_or_snapshots(const HostView& host, const Instance& instance) {
  return !instance.volumes.empty() ||
         find_by(host.snapshot_holders, &SnapshotHolder::instance, instance.name) != nullptr;
}

// Only a start connects a VM to another network, or gives cloud-init a new seed.
std::string address_difference(const HostView& host, const Instance& instance,
                               const std::string& from) {
  // Interfaces are part of the VmSpec.
  if (!instance.interfaces.empty() || from.empty() || from == instance.address) return {};
  if (instance.network == NetworkBy::cloud_init)
    return "address " + from + " -> " + instance.address;
  return network_difference(host.networks, from, instance.address);
}

std::string outdated_settings(const HostView& host, const Instance& instance, const Observed& vm) {
  if (vm.is_in_rescue()) return {};
  const std::string spec = outdated_spec(instance, vm);
  const std::string network = outdated_network(host, instance, vm);
  return spec + (spec.empty() || network.empty() ? "" : ", ") + network;
}

std::string outdated_settings(const ClusterState& cluster, const DesiredResource& desired,
                              const Instance& instance, const Observed& vm) {
  if (vm.is_in_rescue()) return {};  // The start that ends the rescue applies all changes.
  const Resource& resource = *desired.resource;
  if (const CloudLaunch* launch = vm.host == HostId{} ? find_launch(cluster, vm.name) : nullptr) {
    return launch_difference(cluster, resource, instance, *launch);
  }
  const auto* overflow = find_overflow(resource, instance);
  if (overflow && overflow->only) return "its role runs only in the cloud";
  // The search for the host would be the largest part of this frequent call.
  if (vm.started_with_address.empty() || vm.started_with_address == instance.address)
    return outdated_spec(instance, vm);
  const auto host = std::ranges::find(cluster.hosts, vm.host, &HostView::id);
  return outdated_settings(host == cluster.hosts.end() ? HostView{} : *host, instance, vm);
}

std::string restart_reason(const ClusterState& cluster, const DesiredResource& desired,
                           const Instance& instance, const Observed& vm) {
  if (desired.resource->defers_restart(instance.name)) return {};
  // A recovered catalog may be older than the VMs, so the resource must be applied first.
  // (rule 22: bootstrap and recovery)
  if (cluster.may_be_newer_than_catalog(desired.resource->name)) return {};
  const std::string differs = outdated_settings(cluster, desired, instance, vm);
  return differs.empty() ? differs : "outdated: " + differs;
}

const CircuitBreaker* find_breaker_for_vm(const ClusterState& cluster, const InstanceName& instance,
                                          const RoleName& role, const Observed& vm,
                                          const std::string& inputs) {
  if (cluster.breakers.empty()) return nullptr;  // Building the key would allocate.
  const auto found = cluster.breakers.find({instance, role});
  if (found == cluster.breakers.end()) return nullptr;
  const CircuitBreaker& breaker = found->second;
  // A breaker is ahead of a VM that is about to be resumed with the breaker's incarnation.
  const bool applies = breaker.incarnation >= vm.incarnation && breaker.inputs == inputs;
  return applies && !breaker.reset ? &breaker : nullptr;
}

bool predates_recovery(const Observed& seen, const std::optional<Recovered>& recovered) {
  if (!recovered || seen.incarnation.term >= recovered->first_term) return false;
  return !recovered->settled.contains(seen.resource);
}

std::set<ResourceName> find_obsolete_settlements(const ClusterState& cluster) {
  if (!cluster.recovered) return {};
  std::set<ResourceName> names = cluster.recovered->settled;
  for (const DesiredResource* desired : cluster.declared()) names.erase(desired->resource->name);
  for (const Observed& seen : cluster.observed) names.erase(seen.resource);
  for (const HostView& host : cluster.hosts) {
    if (host.state != HostState::online || !host.inventory_known) return {};
    for (const Replica& replica : host.replicas) names.erase(replica.resource);
  }
  return names;
}

}  // namespace cierzo
