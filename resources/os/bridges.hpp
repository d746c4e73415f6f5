// The host's network bridges, and the VM interfaces attached to them.
#pragma once
#include <string>

#include "resources/domain_xml/inspect.hpp"

namespace cierzo {

// True when the host has an interface of that name. An Open vSwitch bridge has one too.
[[nodiscard]] bool is_interface(const std::string& name);

// Reattaches an interface that is on no bridge, and returns true if it did. Recreating a bridge, as
// `systemctl restart networking` does, silently disconnects its VMs. libvirt repairs that only when
// it starts.
[[nodiscard]] bool attach_to_bridge(const BridgePort& plug);

}  // namespace cierzo
