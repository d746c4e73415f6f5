// The requests of `agentctl disk`.
#include <algorithm>
#include <set>
#include <vector>

#include "agent/api/deletion/review.hpp"
#include "agent/api/deletion/undo.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/deletion/kept_disks.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/storage/records.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo::api {
namespace {

ApplyAnswer answer_of(const std::string& instance, ChangeKind::Value change,
                      const std::string& effect) {
  ApplyAnswer accepted = accepted_answer(instance, change);
  accepted.mutable_changes(0)->add_effects(effect);
  return accepted;
}

ApiResponse purged(const DiskRequest& request) {
  return {200, to_json(answer_of(request.instance(), ChangeKind::purged,
                                 "retained disk " + request.id() + " is deleted"))};
}

bool is_restoring(const ClusterState& cluster, const RetainedDisk& disk) {
  const auto record = cluster.disk_records.find(disk.instance);
  return record != cluster.disk_records.end() && record->second.restore == disk.id;
}

void add_replicas(const ClusterState& cluster, const std::vector<HostFacts>& hosts,
                  DisksView& view) {
  for (const DiskRedundancy& disk : cierzo::plan(cluster).redundancy) {
    *view.add_replicated() = replication_row(disk, hosts);
  }
  for (const HostView& host : cluster.hosts) {
    for (const Replica& replica : host.replicas) {
      ReplicaRow& row = *view.add_replicas();
      row.set_instance(replica.instance.value);
      row.set_host(host.name);
      row.set_state(replica_state(cluster, host.id, replica));
      row.set_size_bytes(to_number(replica.bytes));
    }
  }
}

// True when another host with the same Ceph pool does not list the disk. Hosts read the pool at
// different times, and a disk that was just restored or purged must not be shown again.
bool is_disputed(const ClusterState& cluster, const HostView& lister, const RetainedDisk& disk) {
  const std::string* pool = storage_identity_on(lister, pool_source);
  return pool && std::ranges::any_of(cluster.hosts, [&](const HostView& other) {
           const std::string* own = storage_identity_on(other, pool_source);
           const bool is_fresher = own && (*own == *pool || !why_unavailable(*pool).empty()) &&
                                   own->starts_with("rbd:");
           return StateIndex::answers(other) && is_fresher && !find_retained(&other, disk.id);
         });
}

struct ListedDisk {
  const HostView* host;
  const RetainedDisk* disk;
};

// Puts the newest disk first. Dates order the disks of one host, but the clocks of two hosts may
// differ, so the last VMs decide between them where both are known. The two criteria are no strict
// weak ordering, so this merges the hosts' lists instead of sorting by both.
void order_newest_first(std::vector<ListedDisk>& disks) {
  std::stable_sort(disks.begin(), disks.end(), [](const ListedDisk& a, const ListedDisk& b) {
    return a.disk->retained_at > b.disk->retained_at;
  });
  for (auto next = disks.begin(); next != disks.end(); ++next) {
    if (next->disk->last == Incarnation{}) continue;
    auto newest = next;
    std::set<const HostView*> seen;
    for (auto other = next; other != disks.end(); ++other) {
      if (other->disk->instance != next->disk->instance || !seen.insert(other->host).second)
        continue;
      if (newest->disk->last < other->disk->last) newest = other;
    }
    std::rotate(next, newest, newest + 1);
  }
}

// Stores the decision. `change` is its kind in the response.
void record_decision(const Call& call, Leader& leader, const DiskRequest& request,
                     const DiskDecision& decision, ChangeKind::Value change) {
  const InstanceName name{request.instance()};
  switch (decision.outcome) {
    case DiskDecision::Outcome::unknown_name:
      return call.answer(not_found(decision.text, decision.next));
    case DiskDecision::Outcome::refused:
      return call.answer(refused(decision.text, {}, decision.next));
    case DiskDecision::Outcome::unchanged:
      return call.reply(answer_of(name.value, ChangeKind::unchanged, decision.text));
    case DiskDecision::Outcome::changed:
      break;
  }
  // Abandoning and promoting a disk stay possible, because a job may be waiting for them.
  if (change == ChangeKind::restored) {
    const Intent intent{Use::swaps_disk, decision.record.resource.value, name.value};
    if (const JobMeeting met = meet_open_jobs({intent}, leader.jobs().records()); !met)
      return call.answer(met.error());
  }
  ApplyAnswer accepted = answer_of(name.value, change, decision.text);
  const DesiredResource* desired = leader.desired().find(decision.record.resource);
  const Instance* instance = desired ? find_instance_or_surplus(*desired, name) : nullptr;
  if (instance && (change != ChangeKind::promoted || request.force())) {
    if (auto refusal = refuse_if_protected(*desired->resource)) return call.answer(*refusal);
    accepted.mutable_changes(0)->set_removes_disks(true);
    if (request.dry_run()) {
      const ClusterState cluster = leader.cluster();
      const DataReview data(cluster, leader.backups().records(), leader.wall_seconds());
      accepted.mutable_changes(0)->add_effects(data.describe(*instance));
    }
  }
  if (request.dry_run()) return call.reply(accepted);
  store_changes(with_disk_event(call, name.value, decision.text),
                {store_disk_record(decision.record)}, to_json(accepted));
}

// A retained disk may have the only data of an instance that is scaled in.
std::optional<ApiResponse> refuse_purge_of_protected(const ClusterState& cluster,
                                                     const RetainedDisk& disk) {
  for (const DesiredResource* desired : cluster.declared()) {
    if (!disk.stateful || disk.spare || !desired->resource->is_protected) continue;
    for (const HostedDisk& own : find_retained_disks(cluster, *desired->resource)) {
      if (own.disk->id == disk.id) return refuse_if_protected(*desired->resource);
    }
  }
  return std::nullopt;
}

DisksView disks_view(const ClusterState& cluster, const std::vector<HostFacts>& hosts,
                     const DataReview& data) {
  DisksView view;
  std::set<std::string> pooled;
  std::vector<ListedDisk> listed;
  for (const HostView& host : cluster.hosts) {
    if (!StateIndex::answers(host)) {
      view.add_warnings(host.name + " is offline, so its retained disks may not be listed");
      view.add_offline_hosts(host.name);
    }
    for (auto disk = host.retained.rbegin(); disk != host.retained.rend(); ++disk) {
      if (disk->pooled && (is_disputed(cluster, host, *disk) || !pooled.insert(disk->id).second))
        continue;
      listed.push_back({&host, &*disk});
    }
  }
  order_newest_first(listed);
  const auto kept = find_kept_disks(cluster);
  for (const auto& [host, disk] : listed) {
    DiskRow& row = *view.add_disks();
    row.set_id(disk->id);
    row.set_instance(disk->instance.value);
    row.set_host(disk->pooled ? "Ceph" : host->name);
    row.set_image(disk->image);
    row.set_stateful(disk->stateful);
    if (!disk->storage_class.empty()) row.set_storage_class(disk->storage_class);
    row.set_size_bytes(to_number(disk->bytes));
    row.set_retained_at(format_wall_time(disk->retained_at));
    if (const KeptDisk* last_copy = find_value(kept, disk->id)) {
      row.set_kept_for(describe_kept_disk(*last_copy));
    } else {
      row.set_expires_at(format_wall_time(disk->expires_at));
    }
    row.set_reason(disk->reason);
    if (disk->switched) row.set_reason_code(DiskReason::switched);
    if (disk->outdated_replica) row.set_reason_code(DiskReason::outdated_replica);
    row.set_restoring(is_restoring(cluster, *disk));
    if (disk->stateful) row.set_backup(data.describe_backup(disk->instance));
  }
  add_replicas(cluster, hosts, view);
  add_deletion_rows(cluster, view);
  return view;
}

}  // namespace

void list_disks(const Call& call, Leader& leader) {
  answer_computed(
      call, Lane::status,
      [cluster = leader.cluster(), hosts = call.cluster.hosts(),
       backups = leader.backups().records(), now = leader.wall_seconds()] {
        return ApiResponse{200, to_json(disks_view(cluster, hosts, {cluster, backups, now}))};
      });
}

void purge_retained_disk(const Call& call, const DiskRequest& request) {
  call.host.purge_disk(
      {request.instance()}, request.id(), call.guard([call, request](const Outcome& outcome) {
        if (outcome.ok()) return call.answer(purged(request));
        if (outcome.kind == FailureKind::not_found) return call.answer(not_found(outcome.text));
        if (outcome.kind == FailureKind::timeout) return call.answer(outcome_unknown(outcome.text));
        call.answer(refused("disk " + request.id() + " cannot be deleted: " + outcome.text, {}));
      }));
}

void restore_retained_disk(const Call& call, Leader& leader, const DiskRequest& request) {
  record_decision(call, leader, request,
                  request_restore(leader.cluster(), {request.instance()}, request.id()),
                  ChangeKind::restored);
}

void abandon_missing_disk(const Call& call, Leader& leader, const DiskRequest& request) {
  record_decision(call, leader, request, abandon_disk(leader.cluster(), {request.instance()}),
                  ChangeKind::abandoned);
}

void promote_disk(const Call& call, Leader& leader, const DiskRequest& request) {
  record_decision(call, leader, request,
                  request_promotion(leader.cluster(), {request.instance()}, request.force()),
                  ChangeKind::promoted);
}

void locate_retained_disk(const Call& call, Leader& leader, const Located& then) {
  const auto asked = read_body<DiskRequest>(call);
  if (!asked) return;
  const ClusterState cluster = leader.cluster();
  for (const HostView& host : cluster.hosts) {
    const RetainedDisk* disk = find_retained(&host, asked->id());
    if (disk == nullptr || disk->instance.value != asked->instance()) continue;
    if (const JobMeeting met =
            meet_open_jobs({{.uses = Use::purges_disk, .object = disk->id}},
                           leader.jobs().records(), "disk " + disk->id + " was not deleted");
        !met)
      return call.answer(met.error());
    if (is_restoring(cluster, *disk)) {
      return call.answer(refused("disk " + disk->id + " is being restored", {}));
    }
    if (auto refusal = refuse_purge_of_protected(cluster, *disk)) return call.answer(*refusal);
    if (asked->dry_run()) return call.answer(purged(*asked));
    for (const HostFacts& facts : call.cluster.hosts()) {
      if (facts.id == host.id) return then({asked->instance(), facts});
    }
  }
  return call.answer(not_found(asked->instance() + " has no retained disk " + asked->id(),
                               "list its disks with: agentctl disk list " + asked->instance()));
}

}  // namespace cierzo::api
