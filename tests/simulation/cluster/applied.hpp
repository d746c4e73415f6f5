// Builds the request that agentctl would send for a manifest.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo::simulation {

struct Applied {
  std::string body;                                        // The request's body.
  std::map<std::string, std::set<InstanceName>> declared;  // By resource.
  std::set<InstanceName> stateful;                         // Stateful instances with local disks.
  std::set<InstanceName> autoscaled;  // They come and go with their disks, without a request.
  std::vector<std::string> errors;
};

// Caches the result, because many simulated clusters apply the same manifest.
[[nodiscard]] const Applied& applied(const std::string& manifest);

}  // namespace cierzo::simulation
