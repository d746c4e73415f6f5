// Templates are mostly what `virsh dumpxml` printed of a machine, often while it ran. Used by
// domain.cpp alone.
#pragma once
#include "resources/model/instance.hpp"

namespace pugi {
class xml_node;
}

namespace cierzo {

// Takes out what belongs to the machine the XML was dumped from, and would clash or point nowhere
// here: its id, labels and aliases, where its parts ran on that host, and the host's ends of its
// interfaces, sockets and terminals.
void forget_vm(pugi::xml_node domain);

// Memory and processors of the instance. What divides the old ones up goes: NUMA cells, modules of
// memory, states and places of single processors.
void set_size(pugi::xml_node domain, const Instance& instance);

// What only KVM can give a guest, where there is none: QEMU would not start.
void forget_kvm(pugi::xml_node domain);

}  // namespace cierzo
