#include "resources/reconciler/instances/protection_changes.hpp"

#include <algorithm>
#include <map>
#include <memory>
#include <set>

#include "resources/common/lookup.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/instances/size_changes.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

// True when a new VM would open external disks without waiting until the old one is killed. After
// any other change of `disk`, it either waits or has no external disk.
bool ends_wait_for_kill(const Instance& was, const Instance& now) {
  return was.disk != now.disk && has_local_data(now) && !now.external_disks.empty() &&
         !fails_over_with_external_disks(now);
}

// A VM keeps the fencing with which it was started. Returns an empty string if no VM is in the way.
std::string why_fencing_is_fixed(const Instance& was, const Instance& now,
                                 const StateIndex& index) {
  const Copies copies = index.copies(was);
  if (copies.launch) return {};
  if (copies.live.empty() && !copies.unknown.empty())
    return "while its state is unknown: " + copies.unknown;
  const auto differs = [&](const Observed* vm) {
    return vm->on_isolation != now.on_isolation || vm->disk != now.disk;
  };
  if (std::ranges::none_of(copies.live, differs) && !index.in_flight<StartVm>(was.name)) return {};
  return "while the VM runs. Stop it first: agentctl stop " + was.resource.value;
}

// Returns an offline host that may have the instance's disk without the leader's knowledge.
const HostView* find_unlisted_host(const Instance& was, const ClusterState& cluster,
                                   const StateIndex& index) {
  if (storage_traits(was.disk).survives_host_loss || index.may_run(was.name)) return nullptr;
  for (const HostView& host : cluster.hosts) {
    if (host.inventory_known || host.added || host.state == HostState::online) continue;
    const bool has_list = host.state == HostState::stopped || host.vacated;
    if (!has_list || host.instances_at_stop.contains(was.name)) return &host;
  }
  return nullptr;
}

}  // namespace

std::vector<std::string> find_unsafe_protection_changes(const DesiredResource& before,
                                                        const DesiredResource& after,
                                                        const ClusterState& cluster, bool new_disks,
                                                        const Places& places) {
  std::vector<std::string> errors;
  // A deletion gives up the disks. Its VMs may run on a host that is cut off, so they keep their
  // fencing.
  const bool keeps_disks = !new_disks && before.resource->ensure != Ensure::absent &&
                           after.resource->ensure != Ensure::absent;
  std::map<InstanceName, const Instance*> earlier;
  for (const Instance* one : before.instances_and_surplus()) earlier[one->name] = one;
  std::unique_ptr<StateIndex> index;  // Few changes need it.
  std::set<RoleName> reported;
  for (const Instance* now : after.instances_and_surplus()) {
    const Instance* was = value_or(earlier, now->name);
    if (!was) continue;
    const auto report = [&](const std::string& setting, const std::string& why) {
      if (why.empty() || !reported.insert(now->roles.front()).second) return;
      errors.push_back(place_of_setting(places, *now, setting) + now->name.value + ": `" + setting +
                       "` cannot change " + why);
    };
    const bool changes_isolation = was->on_isolation != now->on_isolation;
    if (changes_isolation || ends_wait_for_kill(*was, *now)) {
      if (!index) index = std::make_unique<StateIndex>(cluster);
      report(changes_isolation ? "on_isolation" : "disk", why_fencing_is_fixed(*was, *now, *index));
    }
    if (!keeps_disks || was->stateful || !has_local_data(*now)) continue;
    if (before.surplus.contains(was->name)) continue;
    if (!index) index = std::make_unique<StateIndex>(cluster);
    if (const HostView* host = find_unlisted_host(*was, cluster, *index)) {
      report("stateful", "while its disk may be on " + host->name +
                             ", which is offline. Bring that host back, or add --new-disks to "
                             "accept an empty disk");
    }
  }
  return errors;
}

}  // namespace cierzo
