#include "agent/cluster/revisions.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "agent/cluster/catalog_view.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {
namespace {

std::string prefix_of(const ResourceName& name) { return history_prefix + name.value + "/"; }

std::string key_of(const ResourceName& name, std::uint32_t number) {
  return prefix_of(name) + std::to_string(number);
}

// The summary of a stored revision that pruning needs.
struct StoredRevision {
  std::string time, key, type;
  ResourceName resource;
  std::uint32_t number = 0;
  std::size_t bytes = 0;
};

// An unreadable revision gets an empty time, which makes revise() delete it.
std::vector<StoredRevision> stored_revisions(const election::Catalog& catalog) {
  std::vector<StoredRevision> all;
  for (const CatalogEntry& entry : entries_under(catalog, history_prefix)) {
    std::string error;
    const auto revision = decode_record<Revision>(entry.value, error);
    StoredRevision stored{{}, entry.key, {}, {}, 0, entry.key.size() + entry.value.size()};
    if (revision) {
      stored.time = revision->time;
      stored.type = revision->resource.type_digest;
      stored.resource = revision->resource.name;
      stored.number = revision->number;
    }
    all.push_back(std::move(stored));
  }
  return all;
}

}  // namespace

std::vector<Revision> history_of(const election::Catalog& catalog, const ResourceName& name) {
  std::vector<Revision> revisions;
  for (const CatalogEntry& entry : entries_under(catalog, prefix_of(name))) {
    std::string error;
    if (auto revision = decode_record<Revision>(entry.value, error)) {
      revisions.push_back(std::move(*revision));
    }
  }
  std::sort(revisions.begin(), revisions.end(),
            [](const Revision& a, const Revision& b) { return a.number > b.number; });
  return revisions;
}

std::vector<election::CatalogChange> revise(const election::Catalog& catalog,
                                            std::vector<Revision> changed) {
  std::vector<election::CatalogChange> changes;
  std::vector<StoredRevision> all = stored_revisions(catalog);
  for (Revision& one : changed) {
    // The numbers continue if a resource is deleted and applied again.
    const ResourceName name = one.resource.name;
    std::uint32_t newest = one.resource.revision;
    for (const StoredRevision& stored : all) {
      if (stored.resource == name) newest = std::max(newest, stored.number);
    }
    one.number = one.resource.revision = newest + 1;
    changes.push_back({resource_key(name), encode_record(one.resource)});
    if (one.resource.temporary) continue;
    copy_secrets(Resource{}, one.resource);  // A revision keeps no secrets.
    one.resource.rollout = {};
    changes.push_back({key_of(name, one.number), encode_record(one)});
    const std::size_t bytes = changes.back().key.size() + changes.back().value->size();
    all.push_back(
        {one.time, changes.back().key, one.resource.type_digest, name, one.number, bytes});
  }
  std::sort(all.begin(), all.end(),
            [](const StoredRevision& a, const StoredRevision& b) {  // The newest first.
              return std::tie(a.time, a.number, a.key) > std::tie(b.time, b.number, b.key);
            });
  std::map<ResourceName, std::size_t> count;
  std::set<std::string> types;
  std::size_t bytes = 0;
  for (const StoredRevision& stored : all) {
    bytes += stored.bytes;
    if (types.insert(stored.type).second) {
      const auto files = catalog.entries.find(type_key(stored.type));
      if (files != catalog.entries.end()) bytes += files->second.size();
    }
    if (++count[stored.resource] > revisions_max || bytes > history_bytes_max ||
        stored.time.empty()) {
      changes.push_back({stored.key, std::nullopt});
    }
  }
  return changes;
}

std::vector<election::CatalogChange> move_history(const election::Catalog& catalog,
                                                  const ResourceName& from,
                                                  const ResourceName& to) {
  std::vector<election::CatalogChange> changes;
  for (const ResourceName& name : {from, to}) {
    for (const CatalogEntry& entry : entries_under(catalog, prefix_of(name)))
      changes.push_back({entry.key, std::nullopt});
  }
  for (Revision& one : history_of(catalog, from)) {
    // A rollback that declares the resource again after its deletion needs the original name.
    one.resource.former_names.push_back(std::exchange(one.resource.name, to));
    changes.push_back({key_of(to, one.number), encode_record(one)});
  }
  return changes;
}

std::size_t drop_history(const election::Catalog& catalog,
                         std::vector<election::CatalogChange>& changes) {
  std::map<std::string, bool> touched;  // The value is true for a deletion.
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
