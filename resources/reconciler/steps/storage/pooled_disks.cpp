#include "resources/reconciler/steps/storage/pooled_disks.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "resources/reconciler/steps/scale_in.hpp"

namespace cierzo::reconciler {
namespace {

// Maps each instance with a disk in the pool to a host that lists it, if possible one that can act.
std::map<InstanceName, HostId> find_pooled_disks(const ClusterState& cluster) {
  std::map<InstanceName, HostId> found;
  for (const bool in_maintenance : {false, true}) {
    for (const HostView& host : cluster.hosts) {
      if (!StateIndex::answers(host) || host.maintenance != in_maintenance) continue;
      for (const InstanceName& name : host.pool.disks) found.emplace(name, host.id);
    }
  }
  return found;
}

bool may_use_pooled_disk(const Context& ctx, const Instance& instance) {
  const Copies copies = ctx.index.copies(instance);
  const auto is_pooled = [](const Observed* vm) { return storage_traits(vm->disk).pooled; };
  return !copies.unknown.empty() || ctx.index.in_flight(instance.name) ||
         std::ranges::any_of(copies.live, is_pooled) || !copies.arrivals.empty() ||
         std::ranges::count(ctx.plan.actions, instance.name, &Action::instance) > 0 ||
         std::ranges::count(ctx.plan.blocked, instance.name, &Blocked::instance) > 0;
}

}  // namespace

void remove_pooled_disks(Context& ctx) {
  const auto listed = find_pooled_disks(ctx.cluster);
  if (listed.empty()) return;
  for (const DesiredResource& desired : ctx.cluster.desired) {
    const bool deleted = desired.resource->ensure == Ensure::absent;
    const auto remove = [&](const Instance& instance, const std::string& why) {
      const auto host = listed.find(instance.name);
      if (host == listed.end() || may_use_pooled_disk(ctx, instance)) return;
      const RemoveDisk work{deleted ? Disposal::erase : retention_of(instance), false, true};
      (void)ctx.emit(instance.name, host->second, work,
                     deleted ? "its resource is being deleted" : why);
    };
    for (const Instance& instance : desired.instances) {
      if (deleted || !storage_traits(instance.disk).pooled)
        remove(instance, "the manifest no longer says disk: rbd");
    }
    for (const auto& [name, surplus] : desired.surplus)
      remove(surplus, surplus_reason(desired, surplus));
  }
}

}  // namespace cierzo::reconciler
