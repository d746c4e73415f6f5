// Who changed a resource, when and how, and what it was: revisions, kept in the catalog beside the
// resource, so that every leader has them. Pure; the time comes from the caller.
//
// They are bounded, since the whole catalog must fit into one message: the newest of each resource,
// and of all together the newest that fit, with the types that only they name. Those of a resource
// that was deleted stay until others push them out: it can be declared again as it was.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/codec.hpp"
#include "election/catalog/catalog.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

namespace api {
class HistoryView;
}  // namespace api

// The catalog's entries of this kind: history/NAME/NUMBER.
inline constexpr const char* history_prefix = "history/";
inline constexpr std::size_t revisions_max = 10;               // of one resource
inline constexpr std::size_t history_bytes_max = 1024 * 1024;  // of all, of the catalog's 6 MiB

// Those of the resource that can be read, the newest first.
[[nodiscard]] std::vector<Revision> history_of(const election::Catalog& catalog,
                                               const ResourceName& name);
[[nodiscard]] api::HistoryView history_view(const std::vector<Revision>& revisions);

// What is to be written where a person has changed these resources, all at once: each under its
// next revision, with that revision, and what has to go for it. Of each the `resource` has its
// secrets still, and `number` is not set yet.
[[nodiscard]] std::vector<election::CatalogChange> revise(const election::Catalog& catalog,
                                                          std::vector<Revision> changed);

// Has all of it deleted with `changes`, but for what these write: where there is no room for both.
// Returns how many bytes that frees.
std::size_t drop_history(const election::Catalog& catalog,
                         std::vector<election::CatalogChange>& changes);

}  // namespace cierzo
