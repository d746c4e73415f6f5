// The part of plan and apply that renames resources and roles. One write of the catalog stores the
// declaration and moves everything that refers to the old names. Pure.
#pragma once

#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/declarations.hpp"
#include "agent/proto/jobs/records.hpp"
#include "resources/desired/renaming.hpp"

namespace cierzo::api {

// Returns the renames that the request makes, and puts the stored resources of `desired` and
// `cluster` under their new names. The rest of the admission then sees ordinary changes.
// Resource::renamed_from stays set only in the declarations that rename a resource now.
[[nodiscard]] std::vector<Rename> admit_renames(Declarations& request, Desired& desired,
                                                ClusterState& cluster,
                                                std::vector<std::string>& errors,
                                                std::vector<std::string>& warnings);

// Returns the changes that make the catalog's other entries follow a rename. The caller adds the
// resource itself. `stored` is the result of admit_renames(), and `backups` is the former name as
// the backups of this cluster that exist by now have it.
[[nodiscard]] std::vector<election::CatalogChange> rename_in_catalog(
    const election::Catalog& catalog, const Rename& rename,
    const std::vector<DesiredResource>& stored, const backup::FormerName& backups);

}  // namespace cierzo::api
