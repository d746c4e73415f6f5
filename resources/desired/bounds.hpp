// The checks for a resource that has not come through the manifest parser: one from the API or from
// a backup. Pure.
#pragma once
#include <cstdint>
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// What expanding resources costs. Every instance gets a copy of its template and its user data.
struct ExpansionSize {
  std::uint64_t addresses = 0, bytes = 0;

  void add(const Resource& resource);
  // Returns why no cluster may have so much, or an empty string.
  [[nodiscard]] std::string problem() const;
  // True when work on it takes long enough to disturb the main loop.
  [[nodiscard]] bool is_large() const { return addresses > 200 || bytes > 512 * 1024; }
};

[[nodiscard]] bool is_large_cluster(const ClusterState& cluster);

// Returns an error if a name of the resource, of an instance or of a volume could lead out of the
// directory of a host's disks; otherwise an empty string.
[[nodiscard]] std::string find_unsafe_name(const DesiredResource& desired);

}  // namespace cierzo
