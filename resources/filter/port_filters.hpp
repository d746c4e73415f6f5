// Decides to which addresses each interface of a VM is pinned. Pure. (docs/design/NETWORKS.md)
#pragma once
#include <map>
#include <optional>
#include <vector>

#include "resources/model/vm_metadata.hpp"

namespace cierzo {

// By the number of the tap device. An interface without an entry is not pinned.
using PortFilters = std::map<int, PortFilter>;

// Returns the packet filter of each interface. `short_form` and `declared` come from the VM's
// metadata, and `networks` are those of its host.
[[nodiscard]] PortFilters port_filters(const std::optional<PortFilter>& short_form,
                                       const DeclaredInterfaces& declared,
                                       const std::vector<NetworkConfig>& networks);

}  // namespace cierzo
