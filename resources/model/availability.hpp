// Decides whether planned work may touch a VM or a host. Placement, migrations, drills, updates and
// jobs all ask here, so a new mode of a VM or a host changes only this file. Pure.
#pragma once
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns why the VM is not in ordinary service, as a phrase that follows "it is". The result is
// empty if the VM runs from its own disk. `may_be_paused` is for work that needs no running guest.
[[nodiscard]] inline std::string why_vm_is_busy(const Observed& vm, bool may_be_paused = false) {
  if (vm.run != RunState::running && !may_be_paused) return "not running";
  return vm.is_in_rescue() ? "in rescue" : "";
}

[[nodiscard]] inline bool is_vm_busy(const Observed& vm) { return !why_vm_is_busy(vm).empty(); }

// Returns why the host takes no new VM, disk or task, as a phrase that follows its name. Its own
// VMs may still restart there. With `instance`, a drain that exempts that instance does not count.
[[nodiscard]] inline std::string why_host_is_closed(const HostView& host,
                                                    const Instance* instance = nullptr) {
  if (instance ? host.is_drained_for(*instance) : host.drain != HostDrain::no)
    return describe_drain(host);
  return host.maintenance ? "is in maintenance" : "";
}

// The same for work that a maintenance of the whole cluster forbids too.
[[nodiscard]] inline std::string why_host_is_closed(const ClusterState& cluster,
                                                    const HostView& host,
                                                    const Instance* instance = nullptr) {
  std::string why = why_host_is_closed(host, instance);
  return why.empty() && cluster.maintenance ? "is in maintenance" : why;
}

[[nodiscard]] inline bool is_host_closed(const HostView& host, const Instance* instance = nullptr) {
  return !why_host_is_closed(host, instance).empty();
}

// Returns the command that opens a closed host for the instance, with the words that introduce it.
[[nodiscard]] inline std::string advice_to_open(const HostView& host, const Instance& instance) {
  return host.is_drained_for(instance) ? "undrain it first: agentctl host undrain " + host.name
                                       : "end the maintenance first: agentctl maintenance off";
}

}  // namespace cierzo
