#include "resources/model/cloud/view.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

// True when a host has started the instance since, which is possible only after the cut-off.
bool has_successor(const ClusterState& cluster, const CloudLaunch& launch) {
  return std::ranges::any_of(cluster.observed, [&](const Observed& seen) {
    return seen.name == launch.instance && seen.incarnation > launch.incarnation;
  });
}

// True when some host forwards the traffic of an ending launch or may do so.
// (rule 27.4: cut-off launches)
bool may_be_connected(const ClusterState& cluster, const CloudLaunch& launch) {
  if (has_successor(cluster, launch)) return false;
  const InstanceName& name = launch.instance;
  return std::ranges::any_of(cluster.hosts, [&](const HostView& host) {
    if (!may_be_gateway(host)) return false;
    const auto will_connect = [&](const InFlight& command) {
      const auto* set = std::get_if<SetGateway>(&command.action.work);
      return set && command.action.on == host.id &&
             std::ranges::count(set->peers, name, &GatewayPeer::instance) > 0;
    };
    return !host.inventory_known ||
           std::ranges::count(host.gateway.guests, name, &Observed::name) > 0 ||
           std::ranges::any_of(cluster.in_flight, will_connect);
  });
}

Observed observe_launch(const CloudLaunch& launch, const HostView* gateway) {
  Observed vm;
  if (gateway && StateIndex::answers(*gateway) && !launch.is_ending()) {
    const auto* found =
        find_by(gateway->gateway.guests, &Observed::incarnation, launch.incarnation);
    if (found) vm = *found;
  }
  vm.name = launch.instance;
  vm.host = HostId{};
  vm.resource = launch.resource;
  vm.incarnation = launch.incarnation;
  vm.new_disk = launch.replaces;
  return vm;
}

// Counts the launches that keep their place if the role has too many. Those are the oldest.
int count_older_launches(const ClusterState& cluster, const CloudLaunch& launch) {
  return static_cast<int>(std::ranges::count_if(cluster.cloud.launches, [&](const auto& entry) {
    const CloudLaunch& other = entry.second;
    return other.resource == launch.resource && other.role == launch.role &&
           other.cloud == launch.cloud && !other.is_ending() &&
           other.incarnation < launch.incarnation;
  }));
}

}  // namespace

void derive_cloud_vms(ClusterState& cluster) {
  CloudState& cloud = cluster.cloud;
  const auto open = std::ranges::find_if(cluster.hosts, [](const HostView& host) {
    return may_be_gateway(host) && host.gateway.open;
  });
  const HostView* gateway = open == cluster.hosts.end() ? nullptr : &*open;
  cloud.gateway = gateway ? gateway->id : HostId{};
  cloud.vms.clear();
  for (const auto& [name, launch] : cloud.launches) {
    if (launch.is_ending() && !may_be_connected(cluster, launch)) continue;
    cloud.vms.emplace(name, observe_launch(launch, gateway));
  }
}

const CloudLaunch* find_launch(const ClusterState& cluster, const InstanceName& name) {
  return find_value(cluster.cloud.launches, name);
}

const RoleName* find_overflow_role(const Resource& resource, const Instance& instance) {
  for (const auto& [name, role] : resource.roles) {
    if (role.overflows() && std::ranges::count(instance.roles, name) > 0) return &name;
  }
  return nullptr;
}

const Overflow* find_overflow(const Resource& resource, const Instance& instance) {
  const RoleName* role = find_overflow_role(resource, instance);
  return role ? &resource.role(*role).overflow.front() : nullptr;
}

const Overflow* find_overflow(const Resource& resource, const Instance& instance,
                              const std::string& cloud) {
  const RoleName* role = find_overflow_role(resource, instance);
  return role ? find_overflow_for_cloud(resource.role(*role).overflow, cloud) : nullptr;
}

bool needs_cloud(const Resource& resource, const Instance& instance) {
  const auto* overflow = find_overflow(resource, instance);
  return overflow && (overflow->only || resource.in_cloud.contains(instance.name));
}

std::string launch_difference(const ClusterState& cluster, const Resource& resource,
                              const Instance& instance, const CloudLaunch& launch) {
  const auto* entry = find_overflow(resource, instance, launch.cloud);
  if (!entry) {
    return "its role no longer overflows to cloud " + launch.cloud;
  }
  const Overflow& overflow = *entry;
  const LaunchRequest& request = launch.request;
  if (overflow.image != request.image) return "image " + request.image + " -> " + overflow.image;
  if (overflow.spot != request.spot) return "overflow.spot changed";
  if (std::ranges::count(overflow.types, request.type) == 0) {
    return "overflow.types no longer has " + request.type;
  }
  if (instance.address != launch.address) {
    return "address " + launch.address + " -> " + instance.address;
  }
  return count_older_launches(cluster, launch) >= overflow.max ? "overflow.max was lowered" : "";
}

std::string describe_launch(const CloudLaunch& launch) {
  return (launch.id.empty() ? "its instance" : launch.id) + " in cloud " + launch.cloud;
}

}  // namespace cierzo
