// Decides to which addresses each interface of a VM is pinned. Pure. (docs/design/NETWORKS.md)
#pragma once
#include <map>
#include <optional>
#include <vector>

#include "resources/model/vm_metadata.hpp"

namespace cierzo {

// By the number of the tap device. An interface without an entry is not pinned.
using PortFilters = std::map<int, PortFilter>;

// The first two arguments are those of the VM's metadata, and `networks` are its host's.
[[nodiscard]] PortFilters port_filters(const std::optional<PortFilter>& short_form,
                                       const DeclaredInterfaces& declared,
                                       const std::vector<NetworkConfig>& networks);

}  // namespace cierzo
