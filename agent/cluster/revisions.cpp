#include "agent/cluster/revisions.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {
namespace {

std::string prefix_of(const ResourceName& name) { return history_prefix + name.value + "/"; }

std::string key_of(const ResourceName& name, std::uint32_t number) {
  return prefix_of(name) + std::to_string(number);
}

// What the catalog has of history, to find out what must go.
struct Kept {
  std::string time, key, type;
  ResourceName resource;
  std::uint32_t number = 0;
  std::size_t bytes = 0;
};

// One that cannot be read has no time, and goes.
std::vector<Kept> all_kept(const election::Catalog& catalog) {
  std::vector<Kept> all;
  for (const CatalogEntry& entry : entries_under(catalog, history_prefix)) {
    std::string error;
    const auto revision = decode_revision(entry.value, error);
    Kept kept{{}, entry.key, {}, {}, 0, entry.key.size() + entry.value.size()};
    if (revision) {
      kept.time = revision->time;
      kept.type = revision->resource.type_digest;
      kept.resource = revision->resource.name;
      kept.number = revision->number;
    }
    all.push_back(std::move(kept));
  }
  return all;
}

}  // namespace

std::vector<Revision> history_of(const election::Catalog& catalog, const ResourceName& name) {
  std::vector<Revision> revisions;
  for (const CatalogEntry& entry : entries_under(catalog, prefix_of(name))) {
    std::string error;
    if (auto revision = decode_revision(entry.value, error)) {
      revisions.push_back(std::move(*revision));
    }
  }
  std::sort(revisions.begin(), revisions.end(),
            [](const Revision& a, const Revision& b) { return a.number > b.number; });
  return revisions;
}

api::HistoryView history_view(const std::vector<Revision>& revisions) {
  api::HistoryView view;
  for (const Revision& one : revisions) {
    api::RevisionRow& row = *view.add_revisions();
    row.set_revision(one.number);
    row.set_time(one.time);
    row.set_user(one.who);
    row.set_change(one.what);
    api::append(*row.mutable_details(), one.details);
  }
  return view;
}

std::vector<election::CatalogChange> revise(const election::Catalog& catalog,
                                            std::vector<Revision> changed) {
  std::vector<election::CatalogChange> changes;
  std::vector<Kept> all = all_kept(catalog);
  for (Revision& one : changed) {
    // A resource that was deleted and declared again goes on counting.
    const ResourceName name = one.resource.name;
    std::uint32_t newest = one.resource.revision;
    for (const Kept& kept : all) {
      if (kept.resource == name) newest = std::max(newest, kept.number);
    }
    one.number = one.resource.revision = newest + 1;
    changes.push_back({resource_key(name), encode_resource(one.resource)});
    copy_secrets(Resource{}, one.resource);  // A revision keeps no secrets.
    changes.push_back({key_of(name, one.number), encode_revision(one)});
    const std::size_t bytes = changes.back().key.size() + changes.back().value->size();
    all.push_back(
        {one.time, changes.back().key, one.resource.type_digest, name, one.number, bytes});
  }
  std::sort(all.begin(), all.end(), [](const Kept& a, const Kept& b) {  // The newest first.
    return std::tie(a.time, a.number, a.key) > std::tie(b.time, b.number, b.key);
  });
  std::map<ResourceName, std::size_t> count;
  std::set<std::string> types;
  std::size_t bytes = 0;
  for (const Kept& kept : all) {
    bytes += kept.bytes;
    if (types.insert(kept.type).second) {
      const auto files = catalog.entries.find(type_key(kept.type));
      if (files != catalog.entries.end()) bytes += files->second.size();
    }
    if (++count[kept.resource] > revisions_max || bytes > history_bytes_max || kept.time.empty()) {
      changes.push_back({kept.key, std::nullopt});
    }
  }
  return changes;
}

std::size_t drop_history(const election::Catalog& catalog,
                         std::vector<election::CatalogChange>& changes) {
  std::map<std::string, bool> touched;  // Is it deleted?
  for (const election::CatalogChange& change : changes) touched[change.key] = !change.value;
  std::size_t bytes = 0;
  for (const CatalogEntry& entry : entries_under(catalog, history_prefix)) {
    const auto found = touched.find(entry.key);
    if (found != touched.end() && !found->second) continue;
    bytes += entry.key.size() + entry.value.size();
    if (found == touched.end()) changes.push_back({entry.key, std::nullopt});
  }
  return bytes;
}

}  // namespace cierzo
