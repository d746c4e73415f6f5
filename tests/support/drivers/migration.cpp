#include "tests/support/drivers/migration.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/os/error.hpp"
#include "tests/support/drivers/call.hpp"
#include "tests/support/drivers/replication.hpp"

namespace cierzo {

using What = VmEvent::What;

Outcome FakeMigration::prepare_incoming_migration(const StartVm& like, std::uint64_t disk_bytes,
                                                  std::uint64_t replica, std::string& destination) {
  const Instance& instance = like.instance;
  const Call call(host_, "expect", instance.name.value);
  if (call.failed()) return call.failure();
  if (host_.find(instance.name) != nullptr || host_.names_taken_.contains(instance.name)) {
    return {FailureKind::already_exists, "a VM named " + instance.name.value + " already exists"};
  }
  if (!host_.has(instance.image)) {
    return {FailureKind::not_found, "image " + instance.image + " not found"};
  }
  host_.standbys_.erase(instance.name);
  const Outcome outcome = guarded([&] {
    host_.driver_of(instance.disk).prepare_incoming_migration(instance, {}, disk_bytes);
    if (storage_traits(instance.disk).replicated) host_.replication_->lend(instance.name, replica);
  });
  if (!outcome.ok()) return outcome;
  expected_.insert_or_assign(instance.name, like);
  destination = "simulated";
  ++host_.changes_;
  return {};
}

// Their data arrives with the VM, because only the source's driver can reach the other host.
Outcome FakeMigration::copy_snapshots(const InstanceName& name, HostId /*from*/,
                                      const std::set<std::string>& ids, TaskControl& /*control*/) {
  const Call call(host_, "copy_snapshots", name.value);
  if (call.failed()) return call.failure();
  FakeDisks::Overlay* const disk = find_value(host_.disks_.overlays, name);
  if (disk == nullptr) return {FailureKind::not_found, "this host does not expect " + name.value};
  for (const std::string& id : ids) disk->snapshots[id];
  return {};
}

Outcome FakeMigration::disk_size(const InstanceName& name, std::uint64_t& bytes) {
  const Call call(host_, "disk_size", name.value);
  if (call.failed()) return call.failure();
  bytes = host_.disks_.migrated_disk_size(name);
  return {};
}

Outcome FakeMigration::migrate(const InstanceName& name, const Incarnation& incarnation,
                               const MigrationSockets& tunnel, const std::string& /*there*/) {
  const Call call(host_, "migrate", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  const Vm* const vm = host_.find(name, incarnation, outcome);
  if (vm == nullptr) return outcome;
  if (const auto last = migrations_.find(name); last != migrations_.end() && *last->second.active) {
    return {FailureKind::already_exists, name.value + " is already being migrated"};
  }
  FakeProvider* const destination =
      host_.config_.reach ? host_.config_.reach(tunnel.hypervisor) : nullptr;
  if (destination == nullptr)
    return {FailureKind::unreachable, "the destination's hypervisor does not respond"};
  Transfer migration{incarnation,
                     tunnel.hypervisor,
                     host_.now_(),
                     host_.now_() + host_.config_.migration,
                     std::make_shared<bool>(true),
                     {}};
  migration.progress.bytes = vm->memory_kib * 1024;
  outcome = destination->migration_->begin_arrival(name, *vm, migration.active);
  if (outcome.ok()) migrations_[name] = std::move(migration);
  return outcome;
}

MigrationProgress FakeMigration::progress(const InstanceName& name) {
  const Call call(host_, "migration", name.value);
  const auto found = migrations_.find(name);
  if (found == migrations_.end()) {
    return {{FailureKind::not_found, "no migration of this VM was started"}, false, 0, 0};
  }
  return found->second.progress;
}

void FakeMigration::abort(const InstanceName& name) {
  const Call call(host_, "abort_migration", name.value);
  const auto found = migrations_.find(name);
  if (call.failed() || found == migrations_.end() || !*found->second.active) return;
  fail(found->second, {FailureKind::other, "the migration was aborted"});
}

void FakeMigration::abort_jobs_for_replica_detach(const InstanceName& name) {
  Transfer* migration = find_value(migrations_, name);
  if (migration && *migration->active)
    fail(*migration, {FailureKind::other, "the migration was aborted"});
}

void FakeMigration::fail(Transfer& migration, Outcome outcome) {
  *migration.active = false;
  migration.progress.outcome = std::move(outcome);
  ++host_.changes_;
}

void FakeMigration::advance() {
  std::erase_if(host_.vms_, [&](const auto& entry) {  // Incoming VMs whose migration failed.
    const bool stale = entry.second.arrival == Arrival::coming && !*entry.second.active;
    if (stale) host_.queue_event(What::stopped, entry.first);
    return stale;
  });
  const Time now = host_.now_();
  for (auto& [name, migration] : migrations_) {
    if (!*migration.active) continue;
    Vm* const vm = host_.find(name);
    if (vm == nullptr || vm->metadata.incarnation != migration.incarnation) {
      fail(migration, {FailureKind::not_found, "the VM has stopped"});
      continue;
    }
    FakeProvider* const destination = host_.config_.reach(migration.tunnel);
    if (destination == nullptr) {
      fail(migration, {FailureKind::unreachable, "the migration tunnel failed"});
      continue;
    }
    if (vm->write_failed && !has(host_.config_.mutations, Mutation::rule_25_13_dropped_replica)) {
      fail(migration, {FailureKind::other, "a disk write has failed"});
      continue;
    }
    if (vm->stopped) continue;  // A stopped process sends nothing.
    const auto part = static_cast<double>((now - migration.begun).count()) /
                      static_cast<double>((migration.ends - migration.begun).count());
    migration.progress.done = static_cast<std::uint64_t>(
        std::min(part, 1.0) * static_cast<double>(migration.progress.bytes));
    if (now >= migration.ends) hand_over(name, migration, *destination->migration_);
  }
}

void FakeMigration::hand_over(const InstanceName& name, Transfer& migration,
                              FakeMigration& destination) {
  const Outcome flushed = host_.replication_->flush_all(name);
  if (flushed.kind == FailureKind::timeout) return;
  if (!flushed.ok()) return fail(migration, flushed);
  const Outcome arrived = destination.end_arrival(name, host_.vms_.at(name), host_.now_(),
                                                  find_value(host_.disks_.overlays, name));
  if (arrived.kind == FailureKind::timeout) return;  // Try again later.
  if (!arrived.ok()) return fail(migration, arrived);
  if (auto& injected = host_.failures_["hand_over"]; !injected.empty()) {
    destination.note_source_kept_running(name);
    fail(migration, injected.front());
    injected.erase(injected.begin());
    return;
  }
  *migration.active = false;
  migration.progress.finished = true;
  host_.vms_.erase(name);
  host_.queue_event(What::stopped, name);
}

void FakeMigration::lose_power() {
  for (const auto& [name, migration] : migrations_) *migration.active = false;
  migrations_.clear();
}

// ---- Calls on the destination, while the source holds its own mutex

Outcome FakeMigration::begin_arrival(const InstanceName& name, const Vm& vm,
                                     const std::shared_ptr<bool>& active) {
  const Call call(host_, "begin_arrival", name.value);
  if (call.failed()) return call.failure();
  if (host_.find(name) != nullptr || !host_.disks_.arriving.contains(name)) {
    return {FailureKind::already_exists, name.value + " is not expected on the destination"};
  }
  Vm coming;
  coming.metadata = vm.metadata;
  coming.platform = vm.platform;
  coming.memory_kib = vm.memory_kib;
  coming.vcpus = vm.vcpus;
  coming.process.pid = host_.next_process_++;
  coming.arrival = Arrival::coming;
  coming.active = active;
  coming.pool_client = host_.open_disks(expected_.at(name));
  host_.vms_[name] = std::move(coming);
  host_.queue_event(What::started, name);
  return {};
}

Outcome FakeMigration::end_arrival(const InstanceName& name, const Vm& vm, Time source_now,
                                   const FakeDisks::Overlay* disk) {
  const Call call(host_);
  Vm* const here = host_.find(name);
  if (here == nullptr || here->arrival != Arrival::coming) {
    return {FailureKind::not_found, "the destination aborted the migration"};
  }
  if (!host_.hypervisor_answers_ || here->stopped) return {FailureKind::timeout, {}};
  const Duration shift = host_.now_() - source_now;  // Each host has a clock of its own.
  here->connected = vm.connected;
  if (vm.answers_from) here->answers_from = *vm.answers_from + shift;
  here->guest = vm.guest;
  here->guest.booted += shift;
  for (auto& [pid, command] : here->guest.commands) command.ends += shift;
  here->arrival = Arrival::whole;
  if (const auto copy = host_.disks_.overlays.find(name);
      disk != nullptr && copy != host_.disks_.overlays.end()) {
    if (!storage_traits(vm.metadata.disk).replicated) copy->second.data = disk->data;
    for (auto& [id, data] : copy->second.snapshots) data = value_or(disk->snapshots, id, data);
    copy->second.id = disk->id;
    copy->second.volumes = disk->volumes;
    copy->second.attached = disk->attached;
  }
  host_.queue_event(What::paused, name);
  return {};
}

void FakeMigration::note_source_kept_running(const InstanceName& name) {
  const Call call(host_);
  if (Vm* const here = host_.find(name)) here->source_kept_running = true;
}

}  // namespace cierzo
