#include "agent/leader/jobs/operations.hpp"

namespace cierzo {

std::vector<Operation> find_operations(const ClusterState& cluster, const Plan& plan) {
  std::vector<Operation> found;
  for (const Leaving& vm : plan.leaving) {
    if (vm.live && vm.state == Leaving::State::in_progress)
      found.push_back({"migration", vm.instance.value, vm.host, vm.reason});
  }
  for (const DiskRedundancy& disk : plan.redundancy) {
    if (disk.target == HostId{}) continue;
    found.push_back({"replication", disk.instance.value, disk.target,
                     disk.reason.empty() ? "syncing" : disk.reason, disk.bytes, disk.done});
  }
  for (const auto& [instance, launch] : cluster.cloud.launches) {
    const auto vm = cluster.cloud.vms.find(instance);
    const bool is_up = vm != cluster.cloud.vms.end() && vm->second.presence == Presence::present;
    if (launch.phase <= LaunchPhase::launched && !is_up)
      found.push_back({"launch", instance.value, {}, "launching in cloud " + launch.cloud});
  }
  for (const HostView& host : cluster.hosts) {
    for (const ImageCopy& copy : host.copies) {
      if (copy.in_progress)
        found.push_back({"copy", copy.image, host.id, "copying", copy.bytes, copy.done});
    }
  }
  return found;
}

}  // namespace cierzo
