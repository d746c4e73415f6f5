// The host's bridges, and what guests have on them.
#pragma once
#include <string>

#include "resources/domain_xml/inspect.hpp"

namespace cierzo {

// Is there an interface of that name? An Open vSwitch has one, too.
[[nodiscard]] bool is_interface(const std::string& name);

// True: the interface was on no bridge, and is on its own again. Whoever makes a bridge anew, as
// `systemctl restart networking` does, leaves guests without a network that notice nothing of it;
// libvirt mends that only when it starts itself.
[[nodiscard]] bool attach_to_bridge(const BridgePort& plug);

}  // namespace cierzo
