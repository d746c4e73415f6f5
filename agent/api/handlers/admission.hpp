// What a request to apply or to plan declares, beside what the catalog has. Pure.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/network.hpp"

namespace cierzo {

// The resources and types of a request, checked again: what the catalog holds must be usable by
// every leader.
struct Declared {
  std::vector<DesiredResource> resources;
  std::vector<api::ChangeRow> changes;  // Beside `resources`: what becomes of each.
  std::map<std::string, std::map<std::string, std::string>> type_files;  // By digest.
  std::vector<std::string> errors, warnings;
};

// With what stays of the resources that the catalog has: scaled numbers, secrets, what has been
// said, what leaves. `world` is the cluster as it is now: what it lacks is warned of. A mistake,
// too: what was planned when a resource was another, and disks that must not be put aside unasked.
[[nodiscard]] Declared declared(const Declarations& request, const Desired& desired,
                                const ClusterAddresses& cluster_addresses,
                                const ClusterState& cluster,
                                const std::function<std::string()>& fresh_secret);

// The sources of the request's external disks and base images that hosts must identify before
// declared() can find every disk that two VMs would share.
[[nodiscard]] std::vector<std::string> storage_to_probe(const Declarations& request,
                                                        const Desired& desired);

}  // namespace cierzo
