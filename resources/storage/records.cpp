#include "resources/storage/records.hpp"

#include <algorithm>
#include <set>

#include "resources/common/lookup.hpp"
#include "resources/model/late_writes.hpp"
#include "resources/model/spec.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

constexpr HostId no_host{};
// A restore is canceled after this many failures, so that the VM starts on its current disk again.
constexpr int restore_attempts = 3;

bool answers(const HostView* host) { return host != nullptr && StateIndex::answers(*host); }

DiskRecord blank_record(const InstanceName& instance) {
  DiskRecord record;
  record.instance = instance;
  return record;
}

bool needs_record(const Instance& instance) {
  return has_local_data(instance) || !instance.external_disks.empty();
}

// True when the report proves that a VM with this incarnation has run. A paused VM proves nothing,
// because every VM is created paused and may be destroyed before it runs, unless the guard has
// paused it after it has used its disk. A recovered catalog may not know of that VM.
bool has_run(const Observed& seen) {
  if (seen.arrival != Arrival::no) return false;
  if (seen.presence != Presence::absent) {
    const bool was_serving = seen.paused_under != 0 && seen.has_used_disk;
    return (seen.run != RunState::paused || was_serving) && seen.incarnation != Incarnation{};
  }
  return !storage_traits(seen.disk).managed || (seen.has_local_disk && !seen.disk_unused);
}

// True when the disk goes with a deleted resource. If the resource is declared again meanwhile, it
// must not wait for that disk.
bool is_being_erased(const ClusterState& cluster, const Observed& seen) {
  return std::any_of(cluster.in_flight.begin(), cluster.in_flight.end(), [&](const InFlight& sent) {
    if (sent.action.on != seen.host || sent.action.instance != seen.name) return false;
    const auto* stop = std::get_if<StopVm>(&sent.action.work);
    const auto* remove = std::get_if<RemoveDisk>(&sent.action.work);
    return (stop && stop->remove_disk && stop->disposal == Disposal::erase) ||
           (remove && remove->disposal == Disposal::erase);
  });
}

// The newest retained disk on the record's host that has all of the instance's data, or nullptr.
const RetainedDisk* find_recorded_disk(const HostView& host, const DiskRecord& record) {
  const RetainedDisk* newest = nullptr;
  for (const RetainedDisk& disk : host.retained) {
    if (disk.instance != record.instance) continue;
    if (disk.last < record.incarnation && !is_undeleted_disk(record, disk)) continue;
    if (!newest || disk.retained_at > newest->retained_at) newest = &disk;
  }
  return newest;
}

// True when the record's host answers and has the recorded disk, in use or retained.
bool is_disk_available(const StateIndex& index, const DiskRecord& record) {
  const HostView* host = index.host(record.host);
  if (record.abandoned || !answers(host)) return false;
  const auto is_recorded = [&](const Observed* seen) {
    return seen->host == record.host && seen->incarnation >= record.incarnation &&
           (seen->presence != Presence::absent || seen->has_local_disk);
  };
  return std::ranges::any_of(index.observed(record.instance), is_recorded) ||
         find_recorded_disk(*host, record) != nullptr;
}

void update_volumes(const Instance& instance, const Observed* newest, DiskRecord& record) {
  std::erase_if(record.volumes, [&](const auto& name) { return !instance.volumes.contains(name); });
  // The next disk may be older than some of the volumes.
  if (record.abandoned || !record.restore.empty()) return record.volumes.clear();
  if (!newest || newest->incarnation != record.incarnation) return;
  if (!has_mounted_volumes(*newest, instance)) return;
  for (const auto& [name, volume] : instance.volumes) record.volumes.insert(name);
}

// Makes the record name a newer VM, which has run on the disk that counts from now on.
void advance_to(DiskRecord& record, const Observed& vm) {
  record.host = vm.host;
  record.incarnation = vm.incarnation;
  record.next_host = no_host;
  if (!record.left_behind.empty() && record.left_behind.back().until == Incarnation{})
    record.left_behind.back().until = vm.incarnation;
}

std::string describe_host(const HostView* host) {
  if (host == nullptr) return "a host that was removed from the cluster";
  return host->name + ", which is " +
         (host->state == HostState::lost ? describe_loss(*host) : "offline");
}

}  // namespace

bool is_blank(const DiskRecord& record) {
  return record.host == no_host && record.next_host == no_host && !record.abandoned &&
         record.storage.empty() && record.restore.empty() && !record.reset &&
         record.replication.state == ReplicationState::none && record.last_rewind.empty();
}

void note_data_rollback(DiskRecord& record, const Instance& instance, const std::string& event) {
  if (instance.os == GuestOs::windows && instance.stateful) record.last_rewind = event;
}

void note_lost_writes(const ClusterState& cluster, DiskRecord& record) {
  constexpr std::uint32_t left_behind_level = 2;
  const bool is_noted =
      !record.left_behind.empty() && record.left_behind.back().until == Incarnation{};
  if (cluster.format_level >= left_behind_level && !is_noted)
    record.left_behind.push_back({record.incarnation});
}

bool has_local_data(const Instance& instance) {
  return instance.stateful && !storage_traits(instance.disk).survives_host_loss;
}

bool has_mounted_volumes(const Observed& vm, const Instance& instance) {
  return !vm.network_digest.empty() && has_same_volumes(vm.spec, instance.spec);
}

bool is_undeleted_disk(const DiskRecord& record, const RetainedDisk& disk) {
  if (record.undeleted.empty() || disk.instance != record.instance) return false;
  return disk.id == record.undeleted ||
         (!disk.outdated_replica && disk.last != Incarnation{} &&
          disk.last >= record.undeleted_from && disk.last < record.undeleted_until);
}

bool is_abandoned(const DiskRecord& record, const Observed& disk) {
  return record.abandoned && disk.host == record.host && disk.incarnation <= record.incarnation;
}

const RetainedDisk* find_retained(const HostView* host, const std::string& id) {
  return host ? find_by(host->retained, &RetainedDisk::id, id) : nullptr;
}

const DiskRecord& DiskRecords::of(const Instance& instance) const {
  static const DiskRecord blank;
  if (!needs_record(instance) && !cluster_.disk_records.contains(instance.name)) {
    const auto edited = records_.find(instance.name);
    return edited == records_.end() ? blank : edited->second;
  }
  const auto [found, added] = records_.try_emplace(instance.name);
  if (added) found->second = derive(instance);
  return found->second;
}

DiskRecord DiskRecords::derive(const Instance& instance) const {
  const auto stored = cluster_.disk_records.find(instance.name);
  const bool is_stored = stored != cluster_.disk_records.end() &&
                         !is_from_deleted_resource(instance, stored->second.incarnation);
  DiskRecord record = is_stored ? stored->second : blank_record(instance.name);
  record.resource = instance.resource;
  ReplicationRecord& replication = record.replication;
  const bool untrusted = replication.generation < first_trusted_generation(cluster_);
  const bool replaced = (record.abandoned || !record.restore.empty()) &&
                        !has(cluster_.mutations, Mutation::rule_25_9_keep_generation);
  const bool promotes = replication.state == ReplicationState::promoting;
  if ((has_replica(replication) && (untrusted || replaced)) ||
      (promotes && (untrusted || record.next_host != replication.replica))) {
    degrade(cluster_, index_, record);
  }
  if (untrusted || replaced) replication.former.clear();
  if (replaced) record.undeleted.clear();
  if (replication.state == ReplicationState::promoting) {
    apply_promotion_result(record);
    return record;
  }
  // An available disk is retained when it is replaced, and has all the data of its replicas.
  if (replaced && !is_disk_available(index_, record)) begin_timeline(replication);
  apply_reports(instance, is_stored, record);
  const std::string restore = record.restore;
  // The same disk may be restored again after a VM has run.
  if (!restore.empty())
    note_data_rollback(record, instance, restore + "-" + to_string(record.incarnation));
  const HostView* restorer = index_.host(record.restore_host);
  end_finished_steps(record);
  // No report dates a disk in the pool, so the next start would replace the restored one. A host
  // that does not answer may have finished the restore.
  if (storage_traits(instance.disk).pooled && record.restore != restore &&
      !(answers(restorer) && find_retained(restorer, restore))) {
    record.abandoned = false;
  }
  const bool needed = needs_record(instance) || !record.restore.empty() || record.reset ||
                      replication.state != ReplicationState::none;
  return needed ? record : blank_record(instance.name);
}

// Only the new disk counts during a promotion. The former primary may be back with its VM.
void DiskRecords::apply_promotion_result(DiskRecord& record) const {
  const HostId to = record.replication.replica;
  const auto is_waiting = [&](const HostedReplica& hosted) {
    return hosted.host->id == to && hosted.replica->generation == record.replication.promoted;
  };
  if (std::ranges::any_of(index_.replicas(record.instance), is_waiting)) return;
  for (const Observed* seen : index_.observed(record.instance)) {
    if (seen->host != to || !has_run(*seen) || seen->incarnation <= record.incarnation) continue;
    degrade_for_start(cluster_, index_, record, seen->incarnation);
    advance_to(record, *seen);
    record.local = true;
    // The start that follows then needs no further write to the catalog.
    record.replication.before_start = record.replication.generation;
  }
}

DiskRecord& DiskRecords::edit(const Instance& instance) {
  (void)of(instance);
  DiskRecord& record = records_.try_emplace(instance.name).first->second;
  record.instance = instance.name;
  record.resource = instance.resource;
  return record;
}

void DiskRecords::apply_reports(const Instance& instance, bool stored, DiskRecord& record) const {
  // While the host of a newer VM is unreachable, a disk on another host may be out of date.
  const HostId writer = record.next_host != no_host ? record.next_host
                        : record.abandoned          ? no_host
                                                    : record.host;
  // So may any disk while a VM is about to run there, such as that of a canceled promotion.
  const Action* start = index_.in_flight<StartVm>(instance.name);
  if (!start) start = index_.in_flight<Resume>(instance.name);
  const bool writer_known =
      writer == no_host || (answers(index_.host(writer)) && (!start || start->on != writer));
  std::vector<const Observed*> reports = index_.observed(instance.name);
  std::erase_if(reports, [&](const Observed* seen) {
    return is_from_deleted_resource(instance, seen->incarnation);
  });
  const Observed* newest = nullptr;
  for (const Observed* seen : reports) {
    const bool counts = writer_known || seen->presence != Presence::absent ||
                        seen->host == writer || seen->host == record.restore_host;
    if (!counts || !has_run(*seen) || (!stored && is_being_erased(cluster_, *seen))) continue;
    if (!newest || seen->incarnation > newest->incarnation) newest = seen;
  }
  // An undelete records the next incarnation, which a restore on another host may then get.
  const bool is_first_restore = newest && newest->host == record.restore_host &&
                                newest->host != record.host && instance.since != Incarnation{} &&
                                record.incarnation == instance.since;
  if (newest && (record.host == no_host || newest->incarnation > record.incarnation ||
                 (is_first_restore && newest->incarnation == record.incarnation))) {
    advance_to(record, *newest);
    record.local = !storage_traits(newest->disk).survives_host_loss;
    record.abandoned = false;
    record.undeleted.clear();
    record.replication.promoted = 0;
  }
  update_volumes(instance, newest, record);
  for (const Observed* seen : reports) {
    // Without a stored record, these steps were not written ahead.
    if (stored || seen->incarnation < record.incarnation || is_being_erased(cluster_, *seen))
      continue;
    if (seen->outgoing_migration.state == OutgoingMigration::State::left)
      record.next_host = seen->outgoing_migration.to;
    const bool paused = seen->presence != Presence::absent && seen->run == RunState::paused;
    if (paused && seen->arrival == Arrival::no) record.next_host = seen->host;
  }
  record_late_writes(cluster_, instance, record);
  const HostView* host = index_.host(record.host);
  if (host == nullptr) return;
  // A VM that runs with another template or image does not have the declared disks. The last report
  // of an unreachable host must not bring back storage that an administrator has given up.
  const bool has_declared_disks = newest && newest->host == record.host &&
                                  (!stored || newest->presence == Presence::present) &&
                                  (newest->presence == Presence::absent ||
                                   has_same_external_disks(newest->spec, instance.spec));
  update_identities(instance, *host, has_declared_disks, record.storage);
}

void DiskRecords::end_finished_steps(DiskRecord& record) const {
  if (!record.restore.empty()) {
    const HostView* host = index_.host(record.restore_host);
    const Failure* failure =
        cluster_.failure_of(record.instance, record.restore_host, RestoreDisk{record.restore, {}});
    if (!failure)
      failure =
          cluster_.failure_of(record.instance, record.restore_host, MoveDisk{{}, record.restore});
    const bool failed = host == nullptr || host->state == HostState::lost ||
                        (failure && failure->count >= restore_attempts);
    const bool done = answers(host) && !find_retained(host, record.restore) &&
                      !host->unreadable_files.contains(record.instance);
    if (failed || (done && !index_.in_flight(record.instance))) {
      record.restore.clear();
      record.restore_host = no_host;
    }
  }
  if (!answers(index_.host(record.next_host)) || index_.in_flight(record.instance)) return;
  const auto reports = index_.observed(record.instance);
  const bool has_vm = std::any_of(reports.begin(), reports.end(), [&](const Observed* seen) {
    return seen->host == record.next_host && seen->presence != Presence::absent;
  });
  if (has_vm) return;
  record.next_host = no_host;  // The VM did not run there.
  if (record.host == no_host) record.storage.clear();
}

// The record of a surplus instance lasts as long as the data that it points to.
DiskRecord DiskRecords::derive_surplus(DiskRecord record, bool declared) const {
  record.reset = false;
  record.restore.clear();
  record.restore_host = no_host;
  const auto is_unreachable = [&](HostId id) {
    const HostView* host = index_.host(id);
    return host != nullptr && (!answers(host) || host->may_have_unlisted_disks());
  };
  const auto reports = index_.observed(record.instance);
  const bool exists = std::any_of(reports.begin(), reports.end(), [](const Observed* seen) {
    return seen->presence != Presence::absent || seen->has_local_disk;
  });
  const HostView* host = index_.host(record.host);
  const ReplicationRecord& replication = record.replication;
  const auto may_be_current = [&](const RecordedReplica& recorded) {
    return recorded.in_sync &&
           (find_replica(index_, record.instance, recorded) || is_unreachable(recorded.host));
  };
  const bool has_current_replica = replication.state == ReplicationState::promoting ||
                                   std::ranges::any_of(replication.replicas, may_be_current);
  record.may_be_lost = has_current_replica && (record.may_be_lost || !answers(host)) &&
                       !is_disk_available(index_, record);
  if (exists || record.may_be_lost || index_.in_flight(record.instance) ||
      is_unreachable(record.host) || is_unreachable(record.next_host) ||
      (host && find_recorded_disk(*host, record))) {
    return record;
  }
  if (!declared || record.storage.empty()) return blank_record(record.instance);
  record.local = false;
  return record;
}

void DiskRecords::note_start(const Instance& instance, const HostView& host, bool is_new) {
  // A new VM writes to its own disk alone.
  // (rule 25.2: drop before detach; rule 25.5: keeping old replicas)
  if (is_new && has_replica(of(instance).replication) &&
      !has(cluster_.mutations, Mutation::rule_25_2_start_in_sync)) {
    DiskRecord& record = edit(instance);
    RecordedReplica current = record.replication.replicas.front();
    if (const auto* available = find_replica_with_all_writes(cluster_, index_, record))
      current = {available->host->id, available->replica->generation, true};
    degrade_for_start(cluster_, index_, record, record.incarnation);
    record.replication.replica = current.host;
    record.replication.promoted = current.in_sync ? current.generation : 0;
  }
  if (is_new && of(instance).replication.state == ReplicationState::degraded) {
    ReplicationRecord& replication = edit(instance).replication;
    replication.before_start = replication.generation;
    outdate_former_copies(replication, of(instance).incarnation);
  }
  if (!needs_record(instance)) return;
  (void)of(instance);
  DiskRecord& record = records_.at(instance.name);
  // A failover onto storage that is recorded already does not have to wait for the catalog, unless
  // the next leader must know whose late writes to fear.
  const bool moves = host.id != record.host || record.abandoned;
  const bool follows_vm =
      has_local_data(instance) || !find_late_write_source(cluster_, instance).empty();
  if (follows_vm ? moves : record.host == no_host) record.next_host = host.id;
  if (!is_new) return;
  if (record.host == no_host) record.storage.clear();
  update_identities(instance, host, true, record.storage);
  if (writers_) add_writer(instance, true);
}

std::vector<DiskRecord> DiskRecords::changes() const {
  std::vector<DiskRecord> changed;
  std::set<InstanceName> compared;
  const auto compare = [&](const DiskRecord& record) {
    if (record.instance.value.empty() || !compared.insert(record.instance).second) return;
    const auto stored = cluster_.disk_records.find(record.instance);
    const bool is_stored = stored != cluster_.disk_records.end();
    if (is_stored ? stored->second != record : !is_blank(record)) changed.push_back(record);
  };
  std::set<ResourceName> deleted;
  for (const DesiredResource& desired : cluster_.desired) {
    if (desired.resource->ensure == Ensure::absent) {
      deleted.insert(desired.resource->name);
      continue;
    }
    for (const Instance& instance : desired.instances) compare(of(instance));
    for (const auto& [name, surplus] : desired.surplus) {
      if (of(surplus).instance == name) compare(derive_surplus(of(surplus), true));
    }
  }
  for (const auto& [name, quarantined] : cluster_.quarantined) {
    const DesiredResource& desired = quarantined.desired;
    if (quarantined.is_inert || desired.resource->ensure == Ensure::absent) continue;
    for (const Instance& instance : desired.instances) {
      if (!is_blank(of(instance))) compare(of(instance));
    }
  }
  for (const auto& [name, record] : cluster_.disk_records) {
    if (compared.contains(name) || cluster_.unreadable.contains(record.resource)) continue;
    compare(deleted.contains(record.resource) ? blank_record(name) : derive_surplus(record, false));
  }
  return changed;
}

// An instance holds the storage that it declares, and any other that its VM may still have open.
void DiskRecords::add_writer(const Instance& instance, bool wanted) const {
  for (const auto& [source, identity] : of(instance).storage) {
    const ExternalDisk* declared = find_by(instance.external_disks, &ExternalDisk::source, source);
    if (!(wanted && declared) && !index_.may_run(instance.name)) continue;
    writers_->emplace(identity, Writer{&instance, source, declared && declared->shareable});
  }
}

std::string DiskRecords::find_other_writer(const Instance& instance, const HostView& host) const {
  if (instance.external_disks.empty()) return {};
  if (!writers_) {
    writers_.emplace();
    for (const DesiredResource* declared : cluster_.declared()) {
      const DesiredResource& desired = *declared;
      const bool wanted = desired.resource->ensure != Ensure::absent;
      for (const Instance& other : desired.instances) add_writer(other, wanted);
      for (const auto& [name, surplus] : desired.surplus) add_writer(surplus, false);
    }
  }
  for (const ExternalDisk& disk : instance.external_disks) {
    const std::string* identity = storage_identity_on(host, disk.source);
    if (identity == nullptr || disk.source == pool_source) continue;
    for (auto [at, end] = writers_->equal_range(*identity); at != end; ++at) {
      const Writer& other = at->second;
      if (other.instance->name == instance.name || (other.shareable && disk.shareable)) continue;
      return "its writable disk " + disk.source + " belongs to " + other.instance->name.value +
             (other.source == disk.source ? "" : " (as " + other.source + ")") +
             "; give each VM a disk of its own";
    }
  }
  return {};
}

const Observed* find_fallback_disk(const DiskRecord& record, const Copies& copies) {
  const auto found = std::ranges::find_if(copies.disks, [&](const Observed* disk) {
    return !is_abandoned(record, *disk) && !disk->disk_unused;
  });
  return found == copies.disks.end() ? nullptr : *found;
}

std::optional<AwaitedDisk> find_awaited_disk(const ClusterState& cluster, const StateIndex& index,
                                             const DesiredResource& desired,
                                             const Instance& instance, const DiskRecord& record,
                                             const Copies& copies) {
  if (!has_local_data(instance)) return std::nullopt;
  if (const HostView* next = index.host(record.next_host);
      record.next_host != no_host && !answers(next)) {
    const bool has_older = record.host != no_host && !record.abandoned;
    return AwaitedDisk{
        (has_older ? "its newest disk may be on " : "its disk may be on ") + describe_host(next),
        record.next_host};
  }
  if (record.abandoned) return std::nullopt;
  if (record.host == no_host) {
    // The catalog has lost the record, and the replica may be all that is left.
    // (rule 25.6: replicas after a recovery)
    const HostedReplica* replica = find_complete_replica(index, instance.name);
    if (replica && copies.live.empty() && copies.disks.empty()) {
      return AwaitedDisk{"no online host has its disk", replica->host->id};
    }
    for (const HostView& host : cluster.hosts) {
      if (host.unreadable_files.contains(instance.name) && copies.live.empty() &&
          copies.disks.empty())
        return AwaitedDisk{describe_unreadable_file(host, instance.name), host.id};
    }
    // The instance may have run without a record, if the cluster was recovered from an older
    // catalog.
    const bool may_have_run = cluster.may_be_newer_than_catalog(desired.resource->name);
    if (!copies.lost || copies.lost->inventory_known || !may_have_run) return std::nullopt;
    return AwaitedDisk{"its disk may be on " + describe_host(copies.lost), copies.lost->id};
  }
  if (!record.local) return std::nullopt;
  const HostView* host = index.host(record.host);
  const std::string on_host = "its disk is on " + describe_host(host);
  if (host != nullptr && !answers(host)) return AwaitedDisk{on_host, record.host};
  const auto is_current = [&](const Observed* disk) {
    // An incomplete owner file does not say which VM used the disk last.
    const bool undated = disk->incarnation == Incarnation{} && disk->host == record.host;
    return !disk->disk_unused && (undated || disk->incarnation >= record.incarnation);
  };
  if (std::any_of(copies.disks.begin(), copies.disks.end(), is_current)) return std::nullopt;
  if (host == nullptr) return AwaitedDisk{on_host, record.host};
  return AwaitedDisk{
      "its disk is missing on " + host->name +
          (host->capacity.has_unavailable_class() ? ", where a storage class is unavailable" : ""),
      record.host, find_recorded_disk(*host, record)};
}

}  // namespace cierzo
