// Builds the request that agentctl would send for a manifest.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo::simulation {

struct Applied {
  std::string body;                                        // The request's body.
  std::map<std::string, std::set<InstanceName>> declared;  // By resource.
  std::set<InstanceName> stateful;                         // Stateful instances with local disks.
  std::set<InstanceName> autoscaled;  // They come and go with their disks, without a request.
  std::vector<std::string> errors;
  std::vector<DesiredResource> resources;  // As they are parsed.
};

// Caches the result, because many simulated clusters apply the same manifest.
[[nodiscard]] const Applied& applied(const std::string& manifest);

// The names above are those of a new resource. This returns the ones that the leader will choose.
[[nodiscard]] Applied with_stored_names(const Applied& asked, const ClusterState& cluster);

}  // namespace cierzo::simulation
