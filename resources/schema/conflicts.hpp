// Finds addresses, MACs and names that two resources use. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// A resource to check. `places` is null if the resource is already in the catalog.
struct ConflictCandidate {
  const Resource* resource = nullptr;
  const Places* places = nullptr;
};

// Returns one error per conflict, naming both users: "web.yaml:5:20: 10.77.1.11: used by
// myweb-server-1 (a.yaml:3:12) and by other-server-2". Conflicts between two resources of the
// catalog are ignored, because the current request does not cause them.
[[nodiscard]] std::vector<std::string> conflicts(const std::vector<ConflictCandidate>& candidates);

}  // namespace cierzo
