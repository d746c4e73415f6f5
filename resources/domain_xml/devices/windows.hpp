// The virtual hardware of `os: windows`. Pure. (docs/guides/virtual-hardware.md, "Windows")
#pragma once
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

// Adds the clock, the Hyper-V enlightenments and the VM generation ID. A clock offset, a timer or a
// <hyperv> element of the template stays. The domain must have its UUID.
void adapt_to_windows(pugi::xml_node domain, const DomainInput& input);

}  // namespace cierzo
