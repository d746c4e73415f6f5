#include "resources/reconciler/snapshots/rollback.hpp"

#include <algorithm>

#include "resources/common/text.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

using SourcePlace = SnapshotCopy::Place;

constexpr int rollback_attempts_max = 3;

RollbackPlan impossible(std::string problem, std::string hint = {}) {
  return {.problem = std::move(problem), .hint = std::move(hint)};
}

RollbackPlan outgrown(std::string problem) {
  return {.problem = std::move(problem), .needs_earlier_manifest = true};
}

std::string describe_suspect_copy(const HostView& host) {
  return "the snapshot on " + host.name + " may have the damage that a scrub has found there";
}

// Plans the rollback of one instance.
class InstanceRollback {
 public:
  InstanceRollback(const ClusterState& cluster, const StateIndex& index, const Instance& instance,
                   const DiskRecord& record, const std::string& id)
      : cluster_(cluster),
        index_(index),
        instance_(instance),
        record_(record),
        id_(id),
        copies_(find_snapshot_copies(cluster, index, instance, record)) {}

  // What to do with a copy in which a scrub has found damage.
  enum class SuspectCopies { refuse, accept };

  // The best copy decides on the problem, if no copy can be used.
  [[nodiscard]] RollbackPlan plan(SuspectCopies suspect) const {
    std::optional<RollbackPlan> refusal;
    for (const SnapshotCopy& copy : copies_) {
      const SnapshotCopy* rest = find_rest(copy);
      if (!copy.holder->snapshots.contains(id_) || !(copy.has(id_) || (rest && rest->has(id_))))
        continue;
      RollbackPlan from = check_content(copy, rest);
      if (from.problem.empty() && suspect == SuspectCopies::refuse &&
          is_suspect_snapshot(cluster_, id_, instance_.name, copy.host->id)) {
        from = impossible(describe_suspect_copy(*copy.host) + ", and no other copy is available",
                          "restore a backup instead, or accept the damage with --force");
      }
      if (from.problem.empty()) from = check_host(copy);
      if (from.problem.empty()) from = put_into_use(copy);
      if (from.problem.empty()) {
        describe_damage(from.warnings);
        describe_later_volumes(from.warnings);
        return from;
      }
      // A retained volume may supply what the disk lacks, and then its problem is the real one.
      if (!refusal || (refusal->needs_earlier_manifest && !from.needs_earlier_manifest))
        refusal = std::move(from);
    }
    if (refusal) return *refusal;
    if (std::ranges::all_of(cluster_.hosts, StateIndex::answers))
      return impossible("no disk has the snapshot any more");
    return impossible("no online host has the snapshot", "see: agentctl host list");
  }

 private:
  // A retained disk may be only a root disk or only volumes. The disk beside it has the rest.
  [[nodiscard]] const SnapshotCopy* find_rest(const SnapshotCopy& copy) const {
    const auto rest = std::ranges::find_if(copies_, [&](const SnapshotCopy& other) {
      return other.place == SourcePlace::disk && other.host == copy.host &&
             other.holder->snapshots.contains(id_);
    });
    return copy.place == SourcePlace::retained_disk && rest != copies_.end() ? &*rest : nullptr;
  }

  [[nodiscard]] bool is_in_snapshot(const std::string& volume) const {
    if (cluster_.jobs.snapshots &&
        cluster_.jobs.snapshots->volumes.contains({id_, instance_.name.value + "/" + volume}))
      return true;
    return std::ranges::any_of(copies_, [&](const SnapshotCopy& copy) {
      return value_or(copy.holder->snapshots, id_).volumes.contains(volume);
    });
  }

  void describe_damage(std::vector<std::string>& warnings) const {
    for (const HostView& host : cluster_.hosts) {
      if (is_suspect_snapshot(cluster_, id_, instance_.name, host.id))
        warnings.push_back(instance_.name.value + ": " + describe_suspect_copy(host));
    }
    if (std::string open = damage_warning(cluster_, instance_.name); !open.empty())
      warnings.push_back(std::move(open));
  }

  void describe_later_volumes(std::vector<std::string>& warnings) const {
    for (const auto& [name, volume] : instance_.volumes) {
      if (!is_in_snapshot(name))
        warnings.push_back(
            describe_later_volume(instance_, name, "snapshot", !volume.mount.empty()));
    }
  }

  // The next start would replace a root disk of another image. Each volume of the
  // snapshot must be rolled back too.
  [[nodiscard]] RollbackPlan check_content(const SnapshotCopy& copy,
                                           const SnapshotCopy* rest) const {
    const std::string& image = (copy.has(id_) ? copy : *rest).holder->image;
    if (!image.empty() && image != instance_.image)
      return outgrown("the snapshot has the image " + image + ", and not " + instance_.image);
    std::set<std::string> volumes = copy.holder->snapshots.at(id_).volumes;
    if (rest != nullptr) volumes.merge(std::set(rest->holder->snapshots.at(id_).volumes));
    for (const auto& [volume, declared] : instance_.volumes) {
      if (volumes.contains(volume) || !is_in_snapshot(volume)) continue;
      return outgrown(volume == firmware_volume
                          ? "UEFI or the TPM was replaced after the snapshot"
                          : "the volume " + volume + " was replaced after the snapshot");
    }
    return {};
  }

  [[nodiscard]] RollbackPlan check_host(const SnapshotCopy& copy) const {
    const HostView& host = *copy.host;
    const std::string on_host = "the snapshot is on " + host.name + ", which ";
    if (!StateIndex::answers(host)) return impossible(on_host + "is offline", "bring it back");
    if (cluster_.maintenance || host.maintenance) {
      return impossible(on_host + "is in maintenance",
                        "end the maintenance first: agentctl maintenance off");
    }
    if (copy.place == SourcePlace::disk || copy.holder->pooled) return {};
    if (host.is_drained_for(instance_))
      return impossible(on_host + "is drained",
                        "undrain it first: agentctl host undrain " + host.name);
    if (pool_rank(instance_, host)) return {};
    return impossible(on_host + "is not in the instance's pool",
                      "add the host to `pool` in the manifest first");
  }

  [[nodiscard]] RollbackPlan put_into_use(const SnapshotCopy& copy) const {
    const std::string& name = instance_.name.value;
    RollbackPlan from;
    if (copy.place == SourcePlace::disk) return from;
    if (copy.place == SourcePlace::older_disk) {
      from.wait_reason = "retaining the older disk of " + name + " on " + copy.host->name;
    } else if (copy.place == SourcePlace::retained_disk) {
      const DiskDecision restore = request_restore(cluster_, instance_.name, copy.holder->retained);
      if (restore.outcome != DiskDecision::Outcome::changed)
        return impossible(restore.text, restore.next);
      from.records.push_back(restore.record);
    } else {
      const HostedReplica* replica =
          find_replica(index_, instance_.name, {copy.host->id, copy.holder->replica});
      if (!replica || copy.place != SourcePlace::replica ||
          record_.replication.state != ReplicationState::in_sync) {
        return impossible(
            "the snapshot is only on the replica on " + copy.host->name + ", which is not in sync",
            "try again when the disk is in sync; see: agentctl describe " + name);
      }
      begin_promotion(cluster_, index_, from.records.emplace_back(record_), *replica, true);
    }
    if (!copy.holder->pooled)
      from.warnings.push_back(name + " continues on " + copy.host->name +
                              ", which has the snapshot");
    return from;
  }

  const ClusterState& cluster_;
  const StateIndex& index_;
  const Instance& instance_;
  const DiskRecord& record_;
  const std::string& id_;
  const SnapshotCopies copies_;
};

}  // namespace

RollbackPlan plan_rollback(const ClusterState& cluster, const StateIndex& index,
                           const DesiredResource& desired, const std::string& id,
                           const std::set<InstanceName>& covered, const InstanceName& only,
                           bool accepts_damage) {
  const Rollback scope{.id = {}, .snapshot = {}, .name = {}, .only = only};
  if (!only.value.empty() && !covered.contains(only))
    return impossible(only.value + " is not in the snapshot");
  const DiskRecords records(cluster, index);
  RollbackPlan all;
  std::optional<RollbackPlan> first_refusal;
  for (const Instance& instance : desired.instances) {
    const std::string& name = instance.name.value;
    if (!scope.covers(instance.name)) continue;
    if (!covered.contains(instance.name)) {
      all.warnings.push_back(name + " keeps its data: it is not in the snapshot");
      continue;
    }
    const InstanceRollback rollback(cluster, index, instance, records.of(instance), id);
    RollbackPlan of_instance = rollback.plan(InstanceRollback::SuspectCopies::refuse);
    if (!of_instance.problem.empty() && accepts_damage)
      of_instance = rollback.plan(InstanceRollback::SuspectCopies::accept);
    if (!of_instance.problem.empty()) {
      all.warnings.push_back(name + " keeps its data: " + of_instance.problem);
      of_instance.problem = name + ": " + of_instance.problem;
      if (instance.stateful) return of_instance;
      if (!first_refusal) first_refusal = std::move(of_instance);
      continue;
    }
    all.instances.insert(instance.name);
    for (std::string& text : describe_unrestored_disks(instance))
      all.warnings.push_back(std::move(text));
    all.records.insert(all.records.end(), of_instance.records.begin(), of_instance.records.end());
    all.warnings.insert(all.warnings.end(), of_instance.warnings.begin(),
                        of_instance.warnings.end());
    if (all.wait_reason.empty()) all.wait_reason = of_instance.wait_reason;
  }
  for (const InstanceName& name : covered) {
    if (scope.covers(name) && !find_by(desired.instances, &Instance::name, name))
      all.warnings.push_back(name.value + " is not rolled back: it is scaled in or was removed");
  }
  if (!all.instances.empty()) return all;
  return first_refusal.value_or(
      impossible(only.value.empty() ? "none of the snapshot's instances is declared any more"
                                    : only.value + " is scaled in or was removed"));
}

RollbackProgress check_rollback(const ClusterState& cluster, const StateIndex& index,
                                const DesiredResource& desired, const Instance& instance,
                                const DiskRecord& record, const Rollback& rollback) {
  using State = RollbackProgress::State;
  if (!record.restore.empty() || record.replication.state == ReplicationState::promoting)
    return {State::waiting, "switching to the disk that has the snapshot"};
  const SnapshotCopy* source = nullptr;
  const SnapshotCopies holders = find_snapshot_copies(cluster, index, instance, record);
  for (const SnapshotCopy& copy : holders) {
    if (copy.place != SourcePlace::disk) continue;
    if (copy.holder->rolled_back == rollback.id) return {State::finished};
    const bool is_better = !source || (source->host->maintenance && !copy.host->maintenance);
    if (is_better && copy.has(rollback.snapshot) && StateIndex::answers(*copy.host)) source = &copy;
  }
  if (const InFlight* command = index.in_flight(instance.name))
    return {State::waiting, progress_of(command->action.work, index.host_name(command->action.on))};
  const Copies copies = index.copies(instance);
  if (!copies.unknown.empty()) return {State::waiting, copies.unknown};
  if (!copies.live.empty() || !copies.arrivals.empty()) return {State::waiting, "stopping its VM"};
  if (const auto awaited = find_awaited_disk(cluster, index, desired, instance, record, copies))
    return {State::waiting, awaited->where};
  if (source == nullptr) {
    const auto has_pool = [](const HostView& host) {
      return StateIndex::answers(host) && host.pool.access == PoolAccess::usable;
    };
    if (storage_traits(instance.disk).pooled && std::ranges::none_of(cluster.hosts, has_pool))
      return {State::waiting, "no host can use Ceph"};
    return {State::failed, "its disk does not have the snapshot"};
  }
  const HostView& host = *source->host;
  // The switch to a sound copy may have been canceled.
  if (!rollback.accepts_damage &&
      is_suspect_snapshot(cluster, rollback.snapshot, instance.name, host.id))
    return {State::failed, describe_suspect_copy(host)};
  const Failure* failure = cluster.failure_of(instance.name, host.id, RollBackDisk{rollback.id});
  if (failure && failure->count >= rollback_attempts_max)
    return {State::failed, "on " + host.name + ": " + brief(failure->error)};
  return {State::due, "rolling back its disk on " + host.name, host.id};
}

}  // namespace cierzo
