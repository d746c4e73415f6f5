// The revision history of resources: the user, the time and the content of each change. It is
// stored in the catalog, so every leader has it. Pure.
//
// The catalog must fit into one message, so the history is limited per resource and in total,
// including the types that it refers to. The revisions of a deleted resource stay until newer ones
// displace them, so the resource can be restored.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/codec.hpp"
#include "election/catalog/catalog.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The catalog keys are history/NAME/NUMBER.
inline constexpr const char* history_prefix = "history/";
inline constexpr std::size_t revisions_max = 10;               // For each resource.
inline constexpr std::size_t history_bytes_max = 1024 * 1024;  // In total.

// Returns the readable revisions of the resource, newest first.
[[nodiscard]] std::vector<Revision> history_of(const election::Catalog& catalog,
                                               const ResourceName& name);

// Returns the changes that store each resource with a new revision and prune old revisions. The
// input has the resources with their secrets, and no revision numbers yet.
[[nodiscard]] std::vector<election::CatalogChange> revise(const election::Catalog& catalog,
                                                          std::vector<Revision> changed);

// Returns the changes that give the revisions of `from` to `to`, in place of any that it has.
[[nodiscard]] std::vector<election::CatalogChange> move_history(const election::Catalog& catalog,
                                                                const ResourceName& from,
                                                                const ResourceName& to);

// Adds the deletion of all revisions to `changes`, except for those that `changes` writes. Used
// when the catalog is full.
void drop_history(const election::Catalog& catalog, std::vector<election::CatalogChange>& changes);

}  // namespace cierzo
