#include "agent/leader/snapshots/recovered.hpp"

#include <algorithm>
#include <sstream>

#include "agent/cluster/catalog_view.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

constexpr const char* unsearched_prefix = "unsearched/";

jobs::Snapshot make_recovered_snapshot(const std::string& id, const ResourceName& resource,
                                       std::int64_t now) {
  jobs::Snapshot snapshot;
  snapshot.set_id(id);
  snapshot.set_name("recovered-" + id);
  snapshot.set_resource(resource.value);
  snapshot.set_created_at(now);
  snapshot.set_unfrozen(true);
  snapshot.set_description("found after a recovery; its name and its time are unknown");
  return snapshot;
}

}  // namespace

std::map<ResourceName, std::set<HostId>> read_unsearched_hosts(const election::Catalog& catalog) {
  std::map<ResourceName, std::set<HostId>> all;
  for (const CatalogEntry& entry : entries_under(catalog, unsearched_prefix)) {
    std::set<HostId>& hosts = all[{entry.name}];
    std::istringstream text(entry.value);
    for (HostId host; text >> host.value;) hosts.insert(host);
  }
  return all;
}

election::CatalogChange store_unsearched_hosts(const ResourceName& resource,
                                               const std::set<HostId>& hosts) {
  std::string text;
  for (const HostId host : hosts) text += (text.empty() ? "" : " ") + std::to_string(host.value);
  return {unsearched_prefix + resource.value, hosts.empty() ? std::nullopt : std::optional(text)};
}

bool may_have_unlisted_snapshots(const ClusterState& cluster, HostId host) {
  const HostView* view = find_by(cluster.hosts, &HostView::id, host);
  if (view == nullptr) return false;
  const PoolAccess pool = view->pool.access;
  // After a boot, a host reports its disks without their snapshots until libvirtd answers.
  return !StateIndex::answers(*view) || view->may_have_unlisted_disks() ||
         (pool != PoolAccess::none && pool != PoolAccess::usable);
}

std::vector<election::CatalogChange> search_for_snapshots(
    const DesiredResource& desired, const ClusterState& cluster, const std::set<HostId>& hosts,
    const std::map<std::string, jobs::Snapshot>& stored, std::int64_t now) {
  std::map<std::string, std::set<std::string>> instances;  // By the ID of the snapshot.
  for (const HostView& host : cluster.hosts) {
    if (!hosts.contains(host.id)) continue;
    for (const SnapshotHolder& holder : host.snapshot_holders) {
      if (!holder.retained.empty() || !find_instance_or_surplus(desired, holder.instance)) continue;
      for (const auto& [id, files] : holder.snapshots) instances[id].insert(holder.instance.value);
    }
  }
  std::vector<election::CatalogChange> changes;
  for (auto& [id, names] : instances) {
    jobs::Snapshot snapshot = make_recovered_snapshot(id, desired.resource->name, now);
    if (cluster.jobs.snapshots->names.contains(id)) {
      const jobs::Snapshot* earlier = find_value(stored, id);
      if (earlier == nullptr || earlier->name() != snapshot.name()) continue;
      snapshot = *earlier;
      names.insert(earlier->instances().begin(), earlier->instances().end());
    }
    snapshot.mutable_instances()->Assign(names.begin(), names.end());
    changes.push_back({snapshot_key(id), snapshot.SerializeAsString()});
  }
  return changes;
}

std::vector<election::CatalogChange> adopt_recovered_snapshots(const DesiredResource& desired,
                                                               const ClusterState& cluster,
                                                               std::int64_t now) {
  if (!cluster.jobs.snapshots || !cluster.may_be_newer_than_catalog(desired.resource->name))
    return {};
  std::set<HostId> all, unsearched;
  for (const HostView& host : cluster.hosts) {
    all.insert(host.id);
    if (may_have_unlisted_snapshots(cluster, host.id)) unsearched.insert(host.id);
  }
  auto changes = search_for_snapshots(desired, cluster, all, {}, now);
  if (!unsearched.empty())
    changes.push_back(store_unsearched_hosts(desired.resource->name, unsearched));
  return changes;
}

}  // namespace cierzo
