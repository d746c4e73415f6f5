// A manifest as agentctl would send it: parsed, and with the built-in types in the request.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo::simulation {

struct Applied {
  std::string body;                                        // Of the request.
  std::map<std::string, std::set<InstanceName>> declared;  // By resource.
  std::set<InstanceName> stateful;                         // Those with local disks.
  std::vector<std::string> errors;
};

// Made once for each text: many clusters are told the same.
[[nodiscard]] const Applied& applied(const std::string& manifest);

}  // namespace cierzo::simulation
