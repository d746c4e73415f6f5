#include "agent/api/deletion/undo.hpp"

#include <algorithm>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/composer.hpp"
#include "agent/api/handlers/cost.hpp"
#include "agent/api/manifests/record.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/backup_records.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/proto/jobs/records.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "manifests/join.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo::api {
namespace {

// Returns the newest retained set that has only volumes, and one of `volumes` among them, or null.
// A set from before `removed_at`, a time in RFC 3339, has older data of the same name.
const RetainedDisk* find_removed_volumes(const ClusterState& cluster, const InstanceName& instance,
                                         const std::set<std::string>& volumes,
                                         const std::string& removed_at) {
  constexpr std::int64_t clock_tolerance = 2;  // Seconds.
  const auto is_wanted = [&](const std::string& name) { return volumes.contains(name); };
  const RetainedDisk* newest = nullptr;
  for (const HostView& host : cluster.hosts) {
    for (const RetainedDisk& disk : host.retained) {
      if (disk.instance != instance || std::ranges::none_of(disk.only_volumes, is_wanted) ||
          format_wall_time(disk.retained_at + clock_tolerance) < removed_at)
        continue;
      if (!newest || disk.retained_at >= newest->retained_at) newest = &disk;
    }
  }
  return newest;
}

// True while the instance is between two VMs. A start that is blocked does not count.
bool is_restarting(const ClusterState& cluster, const Instance& instance) {
  const StateIndex index(cluster);
  const InstanceName& name = instance.name;
  if (index.copies(instance).current_vm())
    return index.in_flight<StartVm>(name) || index.in_flight<StopVm>(name);
  return index.in_flight(name) ||
         std::ranges::count(plan(cluster).actions, name, &Action::instance) > 0;
}

// A removed volume stays with its VM until the next start. No host reports the volumes of a disk
// without a VM, so those count as kept only if no VM can have started since the removal.
bool has_kept_volumes(const ClusterState& cluster, const Instance& with_volumes,
                      bool has_stayed_stopped) {
  const Observed* vm = StateIndex(cluster).copies(with_volumes).current_vm();
  return vm ? has_same_volumes(vm->spec, with_volumes.spec) : has_stayed_stopped;
}

// True when a removed instance that is declared again continues with its disk.
bool has_disk_to_return_to(const ClusterState& cluster, const Instance& instance) {
  const StorageTraits storage = storage_traits(instance.disk);
  if (!storage.pooled) return !storage.managed || cluster.disk_records.contains(instance.name);
  const auto is_resumable = [&](const RetainedDisk& disk) {
    return disk.instance == instance.name && disk.resumable;
  };
  return std::ranges::any_of(cluster.hosts, [&](const HostView& host) {
    return std::ranges::count(host.pool.disks, instance.name) > 0 ||
           std::ranges::any_of(host.retained, is_resumable);
  });
}

ApiResponse explain_no_single_deletion(const std::string& name,
                                       const std::vector<const Deletion*>& deletions) {
  if (deletions.empty()) {
    return not_found("there is no deletion of " + name + " to undo",
                     "see: agentctl disk list. For a disk that is listed without its resource, "
                     "apply the manifest, and then run: agentctl disk restore INSTANCE --id ID");
  }
  std::vector<std::string> choices;
  for (const Deletion* deletion : deletions) {
    choices.push_back("deleted at " + format_wall_time(deletion->deleted_at) + " by " +
                      deletion->user + ": " + undelete_command(*deletion));
  }
  return refused("choose one of the deletions of " + name, choices);
}

Verdict decide_undelete(const ResourceName& name, const UndeleteRequest& request,
                        const AdmissionState& state, const JudgeDeclarations& judge) {
  const DesiredResource* stored = state.desired.find_declared(name);
  const bool exists = stored && stored->resource->ensure != Ensure::absent;
  const std::vector<const Deletion*> all = find_deletions(state.cluster, name);
  std::vector<const Deletion*> named = all;
  std::erase_if(
      named, [&](const Deletion* other) { return request.id() != 0 && other->id != request.id(); });
  if (exists && all.empty()) {
    ApplyAnswer unchanged = accepted_answer(name.value, ChangeKind::unchanged);
    unchanged.add_warnings(name.value + " exists, and has no deletion to undo");
    return ApiResponse{200, to_json(unchanged)};
  }
  if (named.size() != 1) return explain_no_single_deletion(name.value, all);
  const Deletion& deletion = *named.front();
  if (exists && std::ranges::any_of(deletion.disk_records, &DiskRecord::local) &&
      find_retained_disks(state.cluster, deletion).empty()) {
    return refused("another resource has the name " + name.value +
                       " now, and no host lists a disk of the deleted one",
                   {}, "see: agentctl disk list");
  }
  if (exists) {
    return refused("another resource has the name " + name.value + " now; nothing was changed", {},
                   "delete it, which retains its disks too: agentctl delete " + name.value +
                       " && " + undelete_command(deletion));
  }

  Resource returning = deletion.resource;
  if (std::ranges::all_of(state.cluster.hosts, StateIndex::answers))
    returning.inherited_disks.clear();
  for (const auto& [host, disk] : find_retained_disks(state.cluster, deletion))
    returning.inherited_disks.insert(disk->id);
  Verdict verdict = judge({.resources = {returning}, .undeletes = true});
  if (verdict.response.status != 200) return verdict;
  const DesiredResource& admitted = state.admitted.front();
  const UndeletePlan plan = plan_undelete(state.cluster, deletion, admitted);
  if (!plan.wait_reason.empty())
    return failure(429, plan.wait_reason, "try again; see: agentctl status " + name.value);
  if (!plan.missing.empty() && !request.partial()) {
    return refused(name.value + " cannot get all of its disks back; nothing was changed",
                   plan.missing,
                   "bring back what is offline, or add --partial. These VMs then wait for their "
                   "host, or until you restore a retained replica or a backup; see: "
                   "agentctl disk list");
  }
  std::erase_if(verdict.changes,
                [&](const auto& change) { return deletion.entries.contains(change.key); });
  for (const auto& [key, value] : deletion.entries) verdict.changes.push_back({key, value});
  for (const DiskRecord& record : plan.records)
    verdict.changes.push_back(store_disk_record(record));
  verdict.changes.push_back({deletion_key(deletion), std::nullopt});
  if (request.dry_run()) verdict.changes.clear();
  ApplyAnswer answer = accepted_answer(name.value, ChangeKind::restored);
  answer.mutable_changes(0)->set_ensure(desired_state(admitted.resource->ensure));
  append(*answer.mutable_changes(0)->mutable_effects(), plan.effects);
  append(*answer.mutable_warnings(), plan.missing);
  verdict.response.body = to_json(answer);
  return verdict;
}

}  // namespace

std::vector<election::CatalogChange> record_deletion(const DesiredResource& stored,
                                                     const DeletionOrder& order,
                                                     const ClusterState& cluster,
                                                     const election::Catalog& catalog,
                                                     ChangeRow& row) {
  const Resource& resource = *stored.resource;
  if (resource.ensure == Ensure::absent || resource.purge || resource.temporary) return {};
  // The revisions of a name go on across its deletions, so an old command finds no later deletion.
  Deletion deletion{resource, resource.revision + 1, order.user, order.now, order.upcoming};
  for (const Deletion* earlier : find_deletions(cluster, resource.name))
    deletion.id = std::max(deletion.id, earlier->id + 1);
  std::vector<std::string> keys{manifest_key(resource.name),
                                backup_history_key(resource.name.value)};
  for (const auto& [id, snapshot] : records_under<jobs::Snapshot>(catalog, snapshot_key(""))) {
    if (snapshot.resource() == resource.name.value) keys.push_back(snapshot_key(id));
  }
  for (const Instance* instance : stored.instances_and_surplus()) {
    keys.push_back(instance_stop_key(instance->name));
    if (const DiskRecord* record = find_value(cluster.disk_records, instance->name))
      deletion.disk_records.push_back(*record);
  }
  for (const std::string& key : keys) {
    if (const std::string* value = find_value(catalog.entries, key)) deletion.entries[key] = *value;
  }
  row.set_undo(undelete_command(deletion));
  std::vector<election::CatalogChange> changes{{deletion_key(deletion), encode_record(deletion)}};
  // A pipeline that declares and deletes stateless VMs all day must not fill the catalog.
  constexpr std::size_t stateless_deletions_max = 3;
  std::vector<const Deletion*> stateless = find_deletions(cluster, resource.name);
  std::erase_if(stateless, [](const Deletion* earlier) { return !earlier->disk_records.empty(); });
  if (stateless.size() >= stateless_deletions_max)
    changes.push_back({deletion_key(*stateless.front()), std::nullopt});
  return changes;
}

ReturningVolumes find_returning_volumes(const DesiredResource& before, const DesiredResource& after,
                                        std::uint32_t revision, const ClusterState& cluster,
                                        const election::Catalog& catalog) {
  std::string removed_at;
  bool has_stayed_stopped = before.resource->ensure == Ensure::stopped;
  for (const Revision& later : history_of(catalog, before.resource->name)) {
    if (later.number <= revision) continue;
    removed_at = later.time;
    has_stayed_stopped = has_stayed_stopped && later.resource.ensure == Ensure::stopped;
  }
  const ClusterState changed = with_resources(cluster, {after});
  ReturningVolumes found;
  for (const Instance& now : after.instances) {
    const Instance* was = find_by(before.instances, &Instance::name, now.name);
    if (!was && now.stateful && !has_disk_to_return_to(cluster, now)) {
      found.problems.push_back(
          now.name.value +
          " would start on an empty disk; for one to restore afterward, see: agentctl disk list " +
          now.name.value);
    }
    if (!was || !now.stateful) continue;
    std::set<std::string> volumes;
    for (const auto& [name, volume] : now.volumes) {
      if (!was->volumes.contains(name)) volumes.insert(name);
    }
    if (volumes.empty()) continue;
    const std::string subject = now.name.value + ": the data of " + manifests::join(volumes, ", ");
    const RetainedDisk* disk = find_removed_volumes(cluster, now.name, volumes, removed_at);
    if (!disk && is_restarting(cluster, *was))
      return {.wait_reason = now.name.value + " is restarting, and has yet to retain its volumes"};
    if (!disk && has_kept_volumes(cluster, now, has_stayed_stopped)) continue;
    if (!disk && cluster.desired_state_of(before, now.name) == Ensure::stopped) {
      found.problems.push_back(
          subject +
          " is in no retained disk. It is gone if the VM has started since its "
          "removal, and otherwise returns with its data");
      continue;
    }
    if (!disk || !std::ranges::includes(disk->only_volumes, volumes)) {
      found.problems.push_back(subject + " is not in one retained disk; see: agentctl disk list " +
                               now.name.value);
      continue;
    }
    const DiskDecision restore = request_restore(changed, now.name, disk->id);
    if (restore.outcome != DiskDecision::Outcome::changed) {
      found.problems.push_back(restore.text + "; " + restore.next);
      continue;
    }
    found.records.push_back(restore.record);
    found.effects.push_back(subject + " returns from the retained disk " + disk->id);
  }
  return found;
}

void add_deletion_rows(const ClusterState& cluster, DisksView& view) {
  std::map<std::string, DiskRow*> disk_rows;
  for (DiskRow& row : *view.mutable_disks()) disk_rows[row.id()] = &row;
  for (const DesiredResource* desired : cluster.declared()) {
    for (const auto& [host, disk] : find_retained_disks(cluster, *desired->resource)) {
      if (DiskRow* row = value_or(disk_rows, disk->id))
        row->set_resource(desired->resource->name.value);
    }
  }
  for (const auto& deletion : cluster.deletions) {
    DeletionRow& row = *view.add_deletions();
    row.set_name(deletion->resource.name.value);
    row.set_id(deletion->id);
    row.set_user(deletion->user);
    row.set_deleted_at(format_wall_time(deletion->deleted_at));
    for (const auto& [host, disk] : find_retained_disks(cluster, *deletion)) {
      DiskRow* listed = value_or(disk_rows, disk->id);
      if (listed == nullptr) continue;
      listed->set_resource(row.name());
      listed->set_deletion(row.id());
      row.set_size_bytes(row.size_bytes() + listed->size_bytes());
      row.set_expires_at(std::max(row.expires_at(), listed->expires_at()));
    }
  }
}

void undelete_resource(const Call& call, Leader&, const UndeleteRequest& request) {
  admit_composed(call, std::bind_front(decide_undelete, ResourceName{call.target.name}, request),
                 request.dry_run(), call.executor.now() + planning_limit);
}

}  // namespace cierzo::api
