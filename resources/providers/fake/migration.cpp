// Domains that move from one simulated host to another while they run.
#include <algorithm>
#include <utility>

#include "resources/providers/fake/call.hpp"
#include "resources/providers/fake/provider.hpp"

namespace cierzo {

using What = DomainEvent::What;

Outcome FakeProvider::expect(const StartVm& like, std::uint64_t disk_bytes, std::string& there) {
  const Instance& instance = like.instance;
  const Call call(*this, "expect", instance.name.value);
  if (call.failed()) return call.failure();
  const bool marked = expected_.contains(instance.name);
  if (find(instance.name) != nullptr || names_taken_.contains(instance.name)) {
    return {FailureKind::already_exists, "there is a domain " + instance.name.value + " already"};
  }
  if (!marked && overlays_.contains(instance.name)) {
    return {FailureKind::already_exists, "there is a disk of " + instance.name.value + " already"};
  }
  if (!has(instance.image)) {
    return {FailureKind::not_found, "there is no image " + instance.image};
  }
  if (disk_bytes > 0) {
    if (disk_full_) return {FailureKind::other, "no space is left for the disk"};
    overlays_[instance.name] = {instance.image, ++disks_made_, false, {}, instance.stateful};
  }
  expected_.insert(instance.name);
  there = "simulated";
  ++changes_;
  return {};
}

Outcome FakeProvider::disk_size(const InstanceName& name, std::uint64_t& bytes) {
  const Call call(*this, "disk_size", name.value);
  if (call.failed()) return call.failure();
  bytes = overlays_.contains(name) ? config_.image_bytes : 0;
  return {};
}

Outcome FakeProvider::migrate(const InstanceName& name, const Incarnation& copy,
                              const MigrationWay& way, const std::string& /*there*/) {
  const Call call(*this, "migrate", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  const Domain* const domain = find(name, copy, outcome);
  if (domain == nullptr) return outcome;
  if (const auto last = migrations_.find(name); last != migrations_.end() && *last->second.flows) {
    return {FailureKind::already_exists, name.value + " is being migrated already"};
  }
  FakeProvider* const there = config_.reach ? config_.reach(way.hypervisor) : nullptr;
  if (there == nullptr) return {FailureKind::unreachable, "the other hypervisor does not answer"};
  Migration migration{
      copy, way.hypervisor, now_(), now_() + config_.migration, std::make_shared<bool>(true), {}};
  migration.progress.bytes = domain->memory_kib * 1024;
  outcome = there->begin_arrival(name, *domain, migration.flows);
  if (outcome.ok()) migrations_[name] = std::move(migration);
  return outcome;
}

MigrationProgress FakeProvider::migration(const InstanceName& name) {
  const Call call(*this, "migration", name.value);
  const auto found = migrations_.find(name);
  if (found == migrations_.end()) {
    return {{FailureKind::not_found, "no migration of it was begun"}, false, 0, 0};
  }
  return found->second.progress;
}

void FakeProvider::abort_migration(const InstanceName& name) {
  const Call call(*this, "abort_migration", name.value);
  const auto found = migrations_.find(name);
  if (call.failed() || found == migrations_.end() || !*found->second.flows) return;
  fail(found->second, {FailureKind::other, "the migration was aborted"});
}

void FakeProvider::fail(Migration& migration, Outcome outcome) {
  *migration.flows = false;
  migration.progress.outcome = std::move(outcome);
  ++changes_;
}

void FakeProvider::settle_migrations() {
  std::erase_if(domains_, [&](const auto& entry) {  // The other end of what is broken.
    const bool stale = entry.second.arrival == Arrival::coming && !*entry.second.flows;
    if (stale) remember(What::stopped, entry.first);
    return stale;
  });
  const Time now = now_();
  for (auto& [name, migration] : migrations_) {
    if (!*migration.flows) continue;
    Domain* const domain = find(name);
    if (domain == nullptr || domain->metadata.incarnation != migration.copy) {
      fail(migration, {FailureKind::not_found, "its domain has ended"});
      continue;
    }
    FakeProvider* const there = config_.reach(migration.way);
    if (there == nullptr) {
      fail(migration, {FailureKind::unreachable, "the way to the other host broke"});
      continue;
    }
    if (domain->stopped) continue;  // It sends nothing.
    const auto part = static_cast<double>((now - migration.begun).count()) /
                      static_cast<double>((migration.ends - migration.begun).count());
    migration.progress.done = static_cast<std::uint64_t>(
        std::min(part, 1.0) * static_cast<double>(migration.progress.bytes));
    if (now >= migration.ends) hand_over(name, migration, *there);
  }
}

void FakeProvider::hand_over(const InstanceName& name, Migration& migration, FakeProvider& there) {
  const auto disk = overlays_.find(name);
  const Outcome arrived =
      there.end_arrival(name, domains_.at(name), now_(),
                        disk == overlays_.end() ? std::vector<std::uint64_t>{} : disk->second.data);
  if (arrived.kind == FailureKind::timeout) return;  // It is waited for.
  if (!arrived.ok()) return fail(migration, arrived);
  if (auto& ordered = failures_["hand_over"]; !ordered.empty()) {
    there.note_outrun(name);
    fail(migration, ordered.front());
    ordered.erase(ordered.begin());
    return;
  }
  *migration.flows = false;
  migration.progress.finished = true;
  domains_.erase(name);
  remember(What::stopped, name);
}

// ---- At the other host, while this one holds its own mutex.

Outcome FakeProvider::begin_arrival(const InstanceName& name, const Domain& domain,
                                    const std::shared_ptr<bool>& flows) {
  const Call call(*this, "begin_arrival", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr || !expected_.contains(name)) {
    return {FailureKind::already_exists, name.value + " is not expected there"};
  }
  Domain coming;
  coming.metadata = domain.metadata;
  coming.memory_kib = domain.memory_kib;
  coming.vcpus = domain.vcpus;
  coming.process.pid = next_process_++;
  coming.arrival = Arrival::coming;
  coming.flows = flows;
  domains_[name] = std::move(coming);
  remember(What::started, name);
  return {};
}

Outcome FakeProvider::end_arrival(const InstanceName& name, const Domain& domain, Time now_there,
                                  std::vector<std::uint64_t> data) {
  const Call call(*this, "", {});
  Domain* const here = find(name);
  if (here == nullptr || here->arrival != Arrival::coming) {
    return {FailureKind::not_found, "the other host has ended it"};
  }
  if (!hypervisor_answers_ || here->stopped) return {FailureKind::timeout, {}};
  const Duration shift = now_() - now_there;  // Each host has a clock of its own.
  here->connected = domain.connected;
  if (domain.answers_from) here->answers_from = *domain.answers_from + shift;
  here->guest = domain.guest;
  here->guest.booted += shift;
  for (auto& [pid, command] : here->guest.commands) command.ends += shift;
  here->arrival = Arrival::whole;
  if (overlays_.contains(name)) overlays_.at(name).data = std::move(data);
  remember(What::paused, name);
  return {};
}

void FakeProvider::note_outrun(const InstanceName& name) {
  const Call call(*this, "", {});
  if (Domain* const here = find(name)) here->outrun = true;
}

}  // namespace cierzo
