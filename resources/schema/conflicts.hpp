// Finds addresses, MACs and titles that two resources claim. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// One of the resources that are to stand side by side. `places` is null for what the catalog has
// already.
struct ConflictCandidate {
  const Resource* resource = nullptr;
  const Places* places = nullptr;
};

// Mistakes that only show beside the other resources: an address, MAC or title used twice over all
// of the catalog. One text each, naming both: "web.yaml:5:20: 10.77.1.11: used by myweb-server-1
// (a.yaml:3:12) and by other-server-2". Between two that are in the catalog already nothing is
// found: what is asked for now does not cause it.
[[nodiscard]] std::vector<std::string> conflicts(const std::vector<ConflictCandidate>& claimants);

}  // namespace cierzo
