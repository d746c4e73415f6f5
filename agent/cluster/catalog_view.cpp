#include "agent/cluster/catalog_view.hpp"

#include <utility>

#include "agent/cluster/revisions.hpp"
#include "agent/proto/api.pb.h"
#include "manifests/number.hpp"
#include "resources/desired/desired.hpp"
#include "resources/schema/type_parser.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

constexpr const char* resource_prefix = "resource/";
constexpr const char* type_prefix = "type/";
constexpr const char* breaker_prefix = "breaker/";
constexpr const char* instances_at_stop_prefix = "stopped-instances/";
constexpr const char* instance_stop_prefix = "instance-stopped/";
constexpr const char* drain_prefix = "drained/";
constexpr const char* maintenance_prefix = "maintenance/";
constexpr const char* shutdown_prefix = "shutdown/";

// Calls `call` with the host ID and the value of each entry "`prefix`ID".
template <class Call>
void for_hosts(const election::Catalog& catalog, const std::string& prefix, Call call) {
  for (const CatalogEntry& entry : entries_under(catalog, prefix)) {
    if (const auto id = manifests::parse_number<std::uint32_t>(entry.name))
      call(HostId{*id}, entry.value);
  }
}

}  // namespace

std::vector<CatalogEntry> entries_under(const election::Catalog& catalog,
                                        const std::string& prefix) {
  std::vector<CatalogEntry> found;
  for (auto entry = catalog.entries.lower_bound(prefix);
       entry != catalog.entries.end() && entry->first.starts_with(prefix); ++entry) {
    found.push_back({entry->first, entry->first.substr(prefix.size()), entry->second});
  }
  return found;
}

std::string resource_key(const ResourceName& name) { return resource_prefix + name.value; }

std::string type_key(const std::string& digest) { return type_prefix + digest; }

std::string breaker_key(const CircuitBreakerKey& key) {
  return breaker_prefix + key.first.value + "/" + key.second.value;
}

std::string outputs_key(const RoleKey& key) {
  return outputs_prefix + key.first.value + "/" + key.second.value;
}

election::CatalogChange store_disk_record(const DiskRecord& record) {
  const std::string key = disk_prefix + record.instance.value;
  if (is_blank(record)) return {key, std::nullopt};
  return {key, encode_record(record)};
}

std::string instances_at_stop_key(HostId host) {
  return instances_at_stop_prefix + std::to_string(host.value);
}

std::string instance_stop_key(const InstanceName& name) {
  return instance_stop_prefix + name.value;
}

std::string drain_key(HostId host) { return drain_prefix + std::to_string(host.value); }

std::string maintenance_key(HostId host) { return maintenance_prefix + std::to_string(host.value); }

std::string shutdown_key(HostId host) { return shutdown_prefix + std::to_string(host.value); }

HostMaintenance maintenance_of(const election::Catalog& catalog) {
  HostMaintenance maintenance;
  std::string error;
  for_hosts(catalog, drain_prefix, [&](HostId host, const std::string& bytes) {
    maintenance.drained[host] = decode_drain(bytes, error).value_or(HostDrain::keep_disks);
  });
  for_hosts(catalog, maintenance_prefix, [&](HostId host, const std::string& bytes) {
    maintenance.maintenance[host] =
        decode_record<MaintenanceRecord>(bytes, error).value_or(MaintenanceRecord{});
  });
  const auto move = catalog.entries.find(move_key);
  if (move != catalog.entries.end()) maintenance.move = decode_record<Move>(move->second, error);
  for_hosts(catalog, shutdown_prefix, [&](HostId host, const std::string& bytes) {
    maintenance.shutdowns[host] =
        decode_record<HostShutdownRecord>(bytes, error).value_or(HostShutdownRecord{});
  });
  if (const auto all = catalog.entries.find(cluster_shutdown_key); all != catalog.entries.end())
    maintenance.cluster_shutdown = decode_record<ClusterShutdownRecord>(all->second, error);
  return maintenance;
}

void Desired::update(const election::Catalog& catalog) {
  maintenance_ = maintenance_of(catalog);
  errors_.clear();
  unreadable_.clear();
  update_types(catalog);
  update_breakers(catalog);
  update_disk_records(catalog);
  stopped_instances_.clear();
  for (const CatalogEntry& entry : entries_under(catalog, instance_stop_prefix))
    stopped_instances_[{entry.name}] = entry.value;
  update_recovered(catalog);
  update_outputs(catalog);
  update_history(catalog);
  for (auto seen = seen_.begin(); seen != seen_.end();) {
    const auto now = catalog.entries.find(seen->first);
    const bool same = now != catalog.entries.end() && now->second == seen->second.bytes;
    if (same && seen->second.outputs == outputs_[seen->second.name]) {
      ++seen;
      continue;
    }
    resources_.erase(seen->second.name);
    seen = seen_.erase(seen);
  }
  for (const CatalogEntry& entry : entries_under(catalog, resource_prefix)) {
    if (!seen_.contains(entry.key)) update_resource(entry);
  }
}

template <class Record>
std::optional<Record> Desired::decode_entry(const CatalogEntry& entry) {
  std::string error;
  auto record = decode_record<Record>(entry.value, error);
  if (!record) errors_.push_back("catalog entry " + entry.key + ": " + error);
  return record;
}

void Desired::update_types(const election::Catalog& catalog) {
  std::map<std::string, std::shared_ptr<const Type>> types;
  for (const CatalogEntry& entry : entries_under(catalog, type_prefix)) {
    const std::string& digest = entry.name;
    if (const auto known = types_.find(digest); known != types_.end()) {
      types.insert(*known);
      continue;
    }
    std::string error;
    const auto files = decode_type_files(entry.value, error);
    auto read = files ? read_type(*files, entry.key) : TypeRead{};
    if (!read.type) {
      errors_.push_back("catalog entry " + entry.key + ": " +
                        (files ? "this version cannot use the stored type" : error));
      continue;
    }
    types.emplace(digest, std::make_shared<const Type>(std::move(*read.type)));
  }
  types_ = std::move(types);
}

// An unreadable circuit breaker counts as closed. It opens again if its role still fails.
void Desired::update_breakers(const election::Catalog& catalog) {
  breakers_.clear();
  for (const CatalogEntry& entry : entries_under(catalog, breaker_prefix)) {
    if (const auto breaker = decode_entry<CircuitBreaker>(entry))
      breakers_[{breaker->instance, breaker->role}] = *breaker;
  }
}

// A record that cannot be read becomes one that points to no host of the cluster. Its instance then
// needs a disk that a host reports, or an administrator's decision.
void Desired::update_disk_records(const election::Catalog& catalog) {
  disk_records_.clear();
  for (const CatalogEntry& entry : entries_under(catalog, disk_prefix)) {
    const InstanceName name{entry.name};
    auto record = decode_entry<DiskRecord>(entry);
    if (!record) {
      record.emplace().host.value = ~0U;
      record->local = true;
    }
    record->instance = name;
    disk_records_[name] = std::move(*record);
  }
}

// Unreadable outputs count as missing, so they are collected again.
void Desired::update_outputs(const election::Catalog& catalog) {
  outputs_.clear();
  for (const CatalogEntry& entry : entries_under(catalog, outputs_prefix)) {
    if (auto decoded = decode_entry<RoleOutputs>(entry))
      outputs_[decoded->resource][decoded->key] = std::move(decoded->outputs);
  }
}

void Desired::update_resource(const CatalogEntry& entry) {
  const ResourceName name{entry.name};
  const auto skip = [&](const std::string& why) {
    errors_.push_back(name.value + ": " + why + "; its VMs are left untouched");
    unreadable_.insert(name);
    // Its VMs have the name under which they were started.
    if (wire::ResourceRecord record; record.ParseFromString(entry.value)) {
      for (const std::string& former : record.former_names()) unreadable_.insert({former});
    }
  };
  std::string error;
  auto resource = decode_record<Resource>(entry.value, error);
  if (!resource) return skip("its catalog entry cannot be read: " + error);
  if (resource->name != name) {
    return skip("its catalog entry contains the resource " + resource->name.value);
  }
  const auto type = types_.find(resource->type_digest);
  if (type == types_.end()) {
    return skip("its type " + resource->type + " is missing from the catalog or unusable");
  }
  seen_[entry.key] = {entry.value, name, outputs_[name]};
  resources_.insert_or_assign(
      name, make_desired(std::make_shared<const Resource>(std::move(*resource)), type->second,
                         outputs_[name]));
}

void Desired::update_history(const election::Catalog& catalog) {
  history_types_.clear();
  auto known = std::exchange(type_of_revision_, {});
  for (const CatalogEntry& entry : entries_under(catalog, history_prefix)) {
    if (type_of_revision_.insert(known.extract(entry.value)).inserted) continue;
    std::string error;
    const auto revision = decode_record<Revision>(entry.value, error);
    if (revision) type_of_revision_[entry.value] = revision->resource.type_digest;
  }
  for (const auto& [bytes, type] : type_of_revision_) history_types_.insert(type);
}

std::vector<election::CatalogChange> Desired::settlement_changes(const ResourceName& name) const {
  if (!recovered_ || recovered_->settled.contains(name)) return {};
  return {{election::settled_key(name.value), std::string()}};
}

std::vector<ResourceName> Desired::stopped_by_shutdown() const {
  std::vector<ResourceName> names;
  if (!maintenance_.cluster_shutdown) return names;
  for (const auto& [name, revision] : maintenance_.cluster_shutdown->revisions) {
    const DesiredResource* found = find(name);
    if (found && found->resource->ensure == Ensure::stopped &&
        found->resource->revision == revision)
      names.push_back(name);
  }
  return names;
}

std::vector<election::CatalogChange> Desired::cluster_startup_changes() const {
  if (!maintenance_.cluster_shutdown) return {};
  std::vector<election::CatalogChange> changes{{cluster_shutdown_key, std::nullopt}};
  for (const ResourceName& name : stopped_by_shutdown()) {
    Resource resource = *resources_.at(name).resource;
    resource.ensure = Ensure::running;
    changes.push_back({resource_key(name), encode_record(resource)});
  }
  return changes;
}

void Desired::update_recovered(const election::Catalog& catalog) {
  recovered_.reset();
  const auto since = election::first_term(catalog);
  if (!since) return;
  recovered_ = Recovered{*since, {}};
  for (const CatalogEntry& entry : entries_under(catalog, election::settled_prefix))
    recovered_->settled.insert(ResourceName{entry.name});
}

void Desired::assume_renamed(const ResourceName& from, DesiredResource renamed) {
  resources_.erase(from);
  const ResourceName to = renamed.resource->name;
  resources_.insert_or_assign(to, std::move(renamed));
}

std::vector<DesiredResource> Desired::list() const {
  std::vector<DesiredResource> list;
  list.reserve(resources_.size());
  for (const auto& [name, resource] : resources_) list.push_back(resource);
  return list;
}

std::vector<HostId> stopped_hosts(const election::Catalog& catalog) {
  std::vector<HostId> hosts;
  for_hosts(catalog, instances_at_stop_prefix,
            [&](HostId host, const std::string&) { hosts.push_back(host); });
  return hosts;
}

StoppedHostRecord stopped_host_record(const election::Catalog& catalog, HostId host) {
  const auto entry = catalog.entries.find(instances_at_stop_key(host));
  if (entry == catalog.entries.end()) return {};
  std::string error;
  return decode_record<StoppedHostRecord>(entry->second, error).value_or(StoppedHostRecord{});
}

}  // namespace cierzo
