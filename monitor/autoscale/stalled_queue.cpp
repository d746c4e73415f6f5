#include "monitor/autoscale/stalled_queue.hpp"

#include <algorithm>

#include "resources/desired/desired.hpp"
#include "resources/reconciler/predicates.hpp"

namespace cierzo {
namespace {

// The time for a batch scheduler to start a job on a ready node. Slurm can take a minute.
constexpr Duration stall_grace = std::chrono::minutes(2);

}  // namespace

int count_loaded_instances(const ClusterState& cluster, const StateIndex& index,
                           std::size_t resource, const RoleName& role) {
  const std::vector<Instance>& instances = cluster.desired[resource].instances;
  int loaded = 0;
  for (std::size_t which = 0; which < instances.size(); ++which) {
    if (position_in_role(instances[which], role) == 0) continue;
    const Observed* vm = index.copies(resource, which).current_vm();
    if (vm && role_of(*vm, role).load.value_or(0) > 0) ++loaded;
  }
  return loaded;
}

double measure_unusable_capacity(const AutoscalePolicy& policy, const ScalingInput& input,
                                 int loaded, Time now, QueueStall& stall) {
  if (input.complete && input.value && *input.value <= policy.high_water) stall.loaded.reset();
  // Without `running`, a long queue adds instances anyway.
  const bool waits = policy.running && input.value.value_or(0) > policy.high_water &&
                     input.complete && input.ready >= input.desired;
  if (!waits) {
    stall.since.reset();
    return 0;
  }
  if (!stall.since) stall.since = now;
  if (now - *stall.since < stall_grace) return 0;
  if (!stall.loaded) stall.loaded = loaded;
  return std::max(std::min(loaded, *stall.loaded) * policy.target - input.running, policy.target);
}

}  // namespace cierzo
