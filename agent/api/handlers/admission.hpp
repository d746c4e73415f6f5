// Validates an apply or plan request against the catalog and the cluster. Pure.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/config/config.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/desired/identity.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/network/network.hpp"
#include "resources/storage/conflicts.hpp"

namespace cierzo {

// The validated resources and types of a request. The leader checks them again, because every
// future leader must be able to use the catalog.
struct Declared {
  std::vector<DesiredResource> resources;
  std::vector<api::ChangeRow> changes;  // One for each element of `resources`.
  std::map<std::string, std::map<std::string, std::string>> type_files;  // By digest.
  std::vector<std::string> errors, warnings;
};

// Merges the request with the stored resources, which keep their VMs, scaled counts, secrets,
// outputs, kinds of disk and pending scale-in. Missing hosts and images cause warnings. An outdated
// plan is an error, and so is replacing a stateful disk without --new-disks.
[[nodiscard]] Declared declared(const Declarations& request, const Desired& desired,
                                const ClusterAddresses& cluster_addresses,
                                const ClusterState& cluster,
                                const std::function<std::string()>& generate_secret,
                                IdentityScope identities);

// The sources of the request's external disks and base images that hosts must identify before
// declared() can find every disk that two VMs would share.
[[nodiscard]] HostQuestions storage_to_probe(const Declarations& request, const Desired& desired);

[[nodiscard]] OperatorAllowances operator_allowances(const Config& config,
                                                     const ClusterAddresses& addresses);

}  // namespace cierzo
