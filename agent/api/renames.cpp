#include "agent/api/renames.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "agent/cluster/backup_records.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/cluster/shared_state.hpp"

namespace cierzo::api {
namespace {

// Returns the stored resource that the declaration gives another name, or null. A manifest can keep
// its `renamed_from`, even after a new resource has taken the old name.
const DesiredResource* find_renamed(const Resource& declared, const Declarations& request,
                                    const Desired& desired, std::string& error) {
  const ResourceName& from = declared.renamed_from;
  const DesiredResource *old = desired.find(from), *present = desired.find(declared.name);
  const bool is_done = present && std::ranges::count(present->resource->former_names, from) > 0;
  if (from == declared.name || is_done || declared.ensure == Ensure::absent) return nullptr;
  if (desired.unreadable().contains(from) || desired.unreadable().contains(declared.name)) {
    error = "the stored declaration cannot be read; install the version that stored it";
  } else if (old == nullptr || old->resource->ensure == Ensure::absent) {
    return nullptr;
  } else if (present != nullptr) {
    error = "both " + from.value + " and " + declared.name.value +
            " exist; delete one of them, and wait until it is gone";
  } else if (old->resource->type != declared.type || old->resource->temporary) {
    error = from.value + " is not a resource of type " + declared.type;
  } else if (std::ranges::count(request.resources, from, &Resource::name) > 0 ||
             request.rollback.contains(from.value)) {
    error = from.value + " is still declared; remove that declaration, or apply it afterward";
  } else if (std::ranges::count(request.resources, from, &Resource::renamed_from) > 1) {
    error = "another resource is also renamed from " + from.value;
  }
  return error.empty() ? old : nullptr;
}

// Calls `change` with each record below the prefix, and adds those that it changes.
template <class Record, class Change>
void rewrite_records(const election::Catalog& catalog, const std::string& prefix, Change change,
                     std::vector<election::CatalogChange>& changes) {
  for (const CatalogEntry& entry : entries_under(catalog, prefix)) {
    std::string error;
    auto record = decode_record<Record>(entry.value, error);
    if (record && change(*record)) changes.push_back({entry.key, encode_record(*record)});
  }
}

void move_outputs(const election::Catalog& catalog, const Rename& rename,
                  std::vector<election::CatalogChange>& changes) {
  for (const CatalogEntry& entry : entries_under(catalog, outputs_prefix)) {
    std::string error;
    auto record = decode_record<RoleOutputs>(entry.value, error);
    if (!record || record->resource != rename.from) continue;
    record->resource = rename.to;
    record->key.second = value_or(rename.roles, record->key.second, record->key.second);
    changes.push_back({entry.key, std::nullopt});
    changes.push_back({outputs_key(record->key), encode_record(*record)});
  }
}

void move_backups_and_snapshots(const election::Catalog& catalog, const Rename& rename,
                                const backup::FormerName& backups,
                                std::vector<election::CatalogChange>& changes) {
  BackupRecords records = read_backup_records(catalog);
  if (backup::History* history = find_value(records.histories, rename.from.value)) {
    auto& former = *history->mutable_former_names();
    if (std::cmp_greater_equal(former.size(), former_names_max)) former.erase(former.begin());
    *former.Add() = backups;
    changes.push_back({backup_history_key(rename.from.value), std::nullopt});
    changes.push_back({backup_history_key(rename.to.value), history->SerializeAsString()});
  }
  for (auto& [id, snapshot] : records_under<jobs::Snapshot>(catalog, snapshot_key(""))) {
    if (snapshot.resource() != rename.from.value) continue;
    snapshot.set_resource(rename.to.value);
    changes.push_back({snapshot_key(id), snapshot.SerializeAsString()});
  }
}

// A token must not get access to a later resource of the old name.
void move_token_scopes(const election::Catalog& catalog, const Rename& rename,
                       std::vector<election::CatalogChange>& changes) {
  for (ApiToken& token : api_tokens(catalog)) {
    if (std::erase(token.resources, rename.from.value) == 0) continue;
    std::erase(token.resources, rename.to.value);
    token.resources.push_back(rename.to.value);
    changes.push_back({api_token_prefix + token.name, encode_api_token(token)});
  }
}

}  // namespace

std::vector<Rename> admit_renames(Declarations& request, Desired& desired, ClusterState& cluster,
                                  std::vector<std::string>& errors,
                                  std::vector<std::string>& warnings) {
  std::vector<Rename> renames;
  for (Resource& declared : request.resources) {
    const std::string place = value_or(request.places, declared.name.value).title;
    const std::string path =
        (place.empty() ? "" : place + ": ") + declared.type + "." + declared.name.value + ".";
    const DesiredResource* stored = desired.find(declared.name);
    if (!declared.renamed_from.value.empty()) {
      std::string error;
      const DesiredResource* old = find_renamed(declared, request, desired, error);
      if (!error.empty()) errors.push_back(path + "renamed_from: " + error);
      if (error.empty() && !old && !stored && declared.ensure != Ensure::absent) {
        warnings.push_back(path + "renamed_from: there is no resource " +
                           declared.renamed_from.value + ", so this one is new");
        // After a recovery, the hosts may have VMs of that name. (rule 22: bootstrap and recovery)
        if (!cluster.find_desired(declared.renamed_from) &&
            (cluster.recovered ||
             std::ranges::count(cluster.observed, declared.renamed_from, &Observed::resource) > 0))
          declared.former_names = {declared.renamed_from};
      }
      if (old) stored = old;
      if (!old) declared.renamed_from = {};
    }
    Rename rename{declared.name, declared.name};
    if (stored && stored->resource->type == declared.type) {
      std::vector<std::string> found;
      rename = find_rename(*stored->resource, declared, found);
      for (const std::string& error : found) errors.push_back(path + error);
    }
    if (!rename.changes_nothing()) {
      desired.assume_renamed(rename.from, under_new_names(*stored, rename));
      stored = desired.find(declared.name);
      renames.push_back(rename);
    }
    if (stored) declared.former_names = stored->resource->former_names;
    if (declared.former_names.size() > former_names_max)
      declared.former_names.resize(former_names_max);
    for (auto& [role, spec] : declared.roles) {
      if (stored) spec.renamed_from = stored->resource->role(role).renamed_from;
      if (!stored && !cluster.recovered) spec.renamed_from = {};
    }
    for (const auto& [from, to] : rename.roles) declared.roles.at(to).renamed_from = from;
  }
  if (!renames.empty()) {
    cluster.desired = desired.list();
    replace_former_names(cluster);
  }
  std::vector<Rename> past = past_renames(cluster.desired);
  for (const Rename& rename : renames) past.push_back({rename.to, rename.to, rename.roles});
  for (Resource& declared : request.resources) {
    for (const Rename& rename : past) {
      if (rename.from != rename.to &&
          std::ranges::count(request.resources, rename.from, &Resource::name) > 0) {
        continue;
      }
      for (const std::string& change :
           update_affinity_after_rename(declared, rename, cluster.desired)) {
        warnings.push_back(declared.type + "." + declared.name.value + "." + change +
                           "; update the manifest");
      }
    }
  }
  return renames;
}

std::vector<election::CatalogChange> rename_in_catalog(const election::Catalog& catalog,
                                                       const Rename& rename,
                                                       const std::vector<DesiredResource>& stored,
                                                       const backup::FormerName& backups) {
  std::vector<election::CatalogChange> changes;
  rewrite_records<Resource>(
      catalog, resource_key({}),
      [&](Resource& other) { return !update_affinity_after_rename(other, rename, stored).empty(); },
      changes);
  move_outputs(catalog, rename, changes);
  if (rename.from == rename.to) return changes;
  changes.push_back({resource_key(rename.from), std::nullopt});
  std::ranges::move(move_history(catalog, rename.from, rename.to), std::back_inserter(changes));
  rewrite_records<DiskRecord>(
      catalog, disk_prefix,
      [&](DiskRecord& record) { return std::exchange(record.resource, rename.to) == rename.from; },
      changes);
  move_backups_and_snapshots(catalog, rename, backups, changes);
  move_token_scopes(catalog, rename, changes);
  return changes;
}

}  // namespace cierzo::api
