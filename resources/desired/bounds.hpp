// The checks for a resource that has not come through the manifest parser: one from the API or from
// a backup. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

inline constexpr std::size_t cluster_addresses_max = 10'000;
// The error for manifests that exceed it, which are not read to their end.
[[nodiscard]] std::string too_many_addresses();

// Returns an error if these resources have more addresses than a cluster may have, or else an empty
// string.
[[nodiscard]] std::string find_too_many_addresses(const std::vector<const Resource*>& resources);

// Returns an error if a name of the resource, of an instance or of a volume could lead out of the
// directory of a host's disks; otherwise an empty string.
[[nodiscard]] std::string find_unsafe_name(const DesiredResource& desired);

}  // namespace cierzo
