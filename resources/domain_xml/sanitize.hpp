// Adapts a domain template to a new VM. Most templates are the `virsh dumpxml` output of another
// VM, often a running one. Only this directory uses this.
#pragma once
#include "resources/model/instance.hpp"

namespace pugi {
class xml_node;
}

namespace cierzo {

// Removes the settings of the original VM that would clash or dangle: its ID, labels, aliases and
// CPU pinning, and the host's ends of its interfaces, sockets and terminals.
void remove_original_settings(pugi::xml_node domain);

// Sets the instance's memory and vCPUs, and removes the settings that depend on the old sizes: NUMA
// cells, memory modules and limits, and the states and pinning of single vCPUs.
void set_size(pugi::xml_node domain, const Instance& instance);

// Prepares the VM for more memory and vCPUs, up to its maximum. An emulated PC gets room for at
// least two vCPUs. The domain must have its final type, machine type and CPU model.
void allow_memory_and_cpu_hotplug(pugi::xml_node domain, const Instance& instance);

// Removes the features that need KVM. Without KVM, QEMU would not start with them.
void remove_kvm_features(pugi::xml_node domain);

}  // namespace cierzo
