#include "tests/support/drivers/replication.hpp"

#include <algorithm>

#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/os/error.hpp"
#include "resources/storage/reasons.hpp"
#include "tests/support/drivers/call.hpp"
#include "tests/support/drivers/migration.hpp"

namespace cierzo {
namespace {

using LinkIs = ReplicaLink::State;
using ReplicaStep = Replicate::Step;

constexpr Duration attached_timeout = std::chrono::seconds(10);
constexpr Duration copy_timeout = std::chrono::seconds(60);
constexpr Duration fake_shrink_interval = std::chrono::seconds(10);
// How much faster than a full copy the hashing and a catch-up are.
constexpr int hashing_speedup = 4, catch_up_speedup = 20;
constexpr std::uint64_t fake_disk_bytes = 64 << 20;
constexpr std::uint16_t fake_port = 7700;

bool is_connected(LinkIs state) {
  return state == LinkIs::copying || state == LinkIs::copied || state == LinkIs::attached;
}

// A resource that is declared again repeats its generations. As in ReplicaStore, a promotion never
// has the ID of an outdated replica that was retained.
std::string retained_id(const InstanceName& name, std::uint64_t generation, bool promotes) {
  const char* kind = promotes ? "promotion" : "replica";
  return sha256_of({name.value, kind, std::to_string(generation)}).substr(0, 8);
}

}  // namespace

Outcome FakeReplication::perform(const InstanceName& name, const Replicate& step) {
  const Call call(host_, action_name(step), name.value);
  if (call.failed()) return call.failure();
  const auto kill_agent = std::exchange(interrupt_, {});
  const bool halfway = static_cast<bool>(kill_agent);
  const bool on_primary = step.step <= ReplicaStep::detach;
  const Outcome outcome =
      on_primary ? change_link(name, step, halfway) : change_replica(name, step, halfway);
  if (!halfway) return outcome;
  kill_agent();
  return {FailureKind::other, "the step was interrupted"};
}

// ---- The primary

FakeReplication::Peer FakeReplication::reach(const Link& link) const {
  FakeProvider* const other = host_.config_.reach_replica(link.address);
  if (other == nullptr || other->disk_hangs_) return {.hangs = true};
  for (auto& [key, stored] : other->replication_->replicas_) {
    if (stored.listed.port == 0 || stored.listed.key != link.key) continue;
    return {false, &stored, other->replication_->full_ || other->disks_.full};
  }
  return {};
}

Outcome FakeReplication::change_link(const InstanceName& name, const Replicate& step,
                                     bool halfway) {
  Vm* const vm = host_.find(name);
  if (vm == nullptr || !storage_traits(vm->metadata.disk).replicated) {
    return {FailureKind::not_found,
            "this host has no VM " + name.value + " with a replicated disk"};
  }
  if (vm->stopped) return {FailureKind::timeout, "the VM's process does not respond"};
  Link* const link = find_value(vm->links, step.generation);
  const auto is_other = [&](const auto& entry) {
    return entry.first != step.generation &&
           (entry.second.state != LinkIs::attached ||
            (step.step == ReplicaStep::copy && step.method == SyncMethod::full));
  };
  Outcome outcome;
  if (step.step == ReplicaStep::detach) {
    detach(name, *vm, step, halfway);
  } else if (std::ranges::any_of(vm->links, is_other)) {
    outcome = {FailureKind::other, "the VM has another replica"};
  } else if (step.step == ReplicaStep::hash) {
    if (!link) vm->links[step.generation] = {LinkIs::hashing, {}, {}, host_.now_()};
  } else if (step.step == ReplicaStep::copy) {
    const bool begins = !link || link->state == LinkIs::hashed;
    if (begins) outcome = copy(name, *vm, step);
    if (begins && halfway && outcome.ok()) vm->links.at(step.generation).state = LinkIs::failed;
  } else if (link && link->state == LinkIs::copied) {
    if (halfway) leave_parked(name, *vm);
    if (!halfway) outcome = attach(name, *vm, step);
  } else if (!link || link->state != LinkIs::attached) {
    outcome = {FailureKind::other, "the copy to the replica has not caught up"};
  }
  remember(name, *vm);
  for (ReplicaLink& seen : vm->known->links) {
    if (!outcome.ok() && seen.state == LinkIs::failed) seen.error = outcome.text;
  }
  return outcome;
}

// The agent dies while the VM is paused and its devices are parked.
void FakeReplication::leave_parked(const InstanceName& name, Vm& vm) {
  for (auto& [generation, link] : vm.links) {
    link.state = LinkIs::failed;
    link.holds_writes = true;
  }
  if (!std::exchange(vm.paused, true)) host_.queue_event(VmEvent::What::paused, name);
}

void FakeReplication::detach(const InstanceName& name, Vm& vm, const Replicate& step,
                             bool halfway) {
  const auto leaves = [&](const auto& entry) { return is_detached_by(step, entry.first); };
  const auto holds = [](const auto& entry) { return entry.second.holds_writes; };
  if (std::ranges::none_of(vm.links, leaves)) return;
  if (!is_mutated(Mutation::rule_25_13_dropped_replica))
    host_.migration_->abort_jobs_for_replica_detach(name);
  const bool pauses = std::ranges::any_of(vm.links, holds);
  if (halfway && pauses) return leave_parked(name, vm);
  FakeDisks::Overlay* const disk = find_value(host_.disks_.overlays, name);
  for (auto& [generation, link] : vm.links) {
    if (is_detached_by(step, generation) && is_mutated(Mutation::rule_25_11_late_bitmap) && disk &&
        disk->bitmaps.contains(generation))
      disk->bitmaps[generation] = disk->data.size();
  }
  std::erase_if(vm.links, leaves);
  if (pauses) resume_after_step(name, vm);
}

Outcome FakeReplication::copy(const InstanceName& name, Vm& vm, const Replicate& step) {
  if (step.method == SyncMethod::comparison && !vm.links.contains(step.generation))
    return {FailureKind::other, "the disk has not been hashed"};
  Link& link =
      vm.links[step.generation] = {LinkIs::failed, step.address, step.key.reveal(), host_.now_()};
  link.method = step.method;
  Stored* const replica = reach(link).replica;
  FakeDisks::Overlay* const disk = find_value(host_.disks_.overlays, name);
  if (!replica || !disk)
    return {FailureKind::unreachable, "cannot connect to the replica on " + step.address};
  if (step.method != SyncMethod::full) {
    std::size_t first = 0;
    if (step.method == SyncMethod::bitmap) {
      if (!disk->bitmaps.contains(step.base))
        return {FailureKind::other, "the record of the disk's changes is lost"};
      first = std::min({disk->bitmaps.at(step.base), replica->own_changes, disk->data.size()});
    }
    disk->bitmaps[step.generation] = first;
    replica->disk.data.resize(first);  // The rest is a mix of old and new until the attach.
    replica->disk.unflushed = 0;
    link.holds_writes = true;
  }
  link.state = LinkIs::copying;
  link.connected = true;
  return {};
}

// The data reaches the replica only here, because a copy is worthless until it has ended.
Outcome FakeReplication::attach(const InstanceName& name, Vm& vm, const Replicate& step) {
  Link& link = vm.links.at(step.generation);
  const Peer peer = reach(link);
  FakeDisks::Overlay* const disk = find_value(host_.disks_.overlays, name);
  resume_after_step(name, vm);
  if (!peer.replica || peer.full || !link.connected || !disk) {
    link.state = LinkIs::failed;
    link.holds_writes = false;
    return {FailureKind::other, "the copy to the replica failed: Input/output error"};
  }
  link.state = LinkIs::attached;
  link.holds_writes = true;
  link.shrunk_at = host_.now_();
  std::vector<std::uint64_t>& data = peer.replica->disk.data;
  if (link.method == SyncMethod::full) disk->bitmaps[step.generation] = disk->data.size();
  if (!is_mutated(Mutation::rule_25_5_reuse_files) || data.empty()) {
    const auto kept = std::min(std::ssize(data), std::ssize(disk->data));
    data.resize(static_cast<std::size_t>(kept));
    data.insert(data.end(), disk->data.begin() + kept, disk->data.end());
  }
  peer.replica->disk.unflushed = is_mutated(Mutation::rule_25_7_attach_unflushed) ? data.size() : 0;
  disk->bitmaps.erase(step.base);
  return {};
}

// A step resumes a VM that it found running, or paused by a disk error.
void FakeReplication::resume_after_step(const InstanceName& name, Vm& vm) {
  if (!std::exchange(vm.write_failed, false) || host_.faults_[name].disk_fails) return;
  vm.paused = false;
  host_.queue_event(VmEvent::What::resumed, name);
}

void FakeReplication::pause_on_error(const InstanceName& name, Vm& vm) {
  for (auto& [generation, link] : vm.links) link.waiting_since.reset();
  if (std::exchange(vm.paused, true)) return;
  vm.write_failed = true;
  host_.queue_event(VmEvent::What::paused, name);
}

bool FakeReplication::write(const InstanceName& name, std::uint64_t write, bool flush) {
  Vm& vm = *host_.find(name);
  std::vector<Stored*> reached;
  bool hangs = false, fails = false;
  for (auto& [generation, link] : vm.links) {
    if (!link.holds_writes && !is_connected(link.state)) continue;
    const Peer peer = link.connected && is_connected(link.state) ? reach(link) : Peer{};
    if (peer.hangs && !link.waiting_since) link.waiting_since = host_.now_();
    if (!peer.hangs) link.waiting_since.reset();
    hangs = hangs || peer.hangs;
    if (peer.hangs || !link.holds_writes) continue;
    link.has_failed_write = peer.replica == nullptr || peer.full;
    fails = fails || link.has_failed_write;
    if (!link.has_failed_write && link.state == LinkIs::attached) reached.push_back(peer.replica);
  }
  const bool has_majority = is_mutated(Mutation::rule_25_14_one_of_two) && !reached.empty();
  if (hangs && !has_majority) return false;
  // The guest's writes go to its disks in turn.
  const bool on_volume = write / 2 % (1 + vm.metadata.volumes.size()) != 0;
  for (Stored* replica : reached) {
    if (!on_volume || !is_mutated(Mutation::rule_25_7_attach_unflushed))
      replica->disk.write(write, flush);
  }
  if (!fails || has_majority) return true;
  host_.disks_.overlays.at(name).write(write, flush);  // From now on the copies differ.
  pause_on_error(name, vm);
  return false;
}

Outcome FakeReplication::flush_all(const InstanceName& name) {
  for (auto& [generation, link] : host_.find(name)->links) {
    const Peer peer = link.connected && link.state == LinkIs::attached ? reach(link) : Peer{};
    if (peer.hangs && !link.waiting_since) link.waiting_since = host_.now_();
    if (peer.hangs) return {FailureKind::timeout, {}};
    if (!peer.replica) return {FailureKind::other, "cannot flush the replica"};
    peer.replica->disk.unflushed = 0;
  }
  return {};
}

void FakeReplication::advance() {
  const Duration full_copy = host_.config_.replica_sync;
  for (auto& [key, stored] : replicas_) {
    if (!stored.listed.preparing || host_.now_() < stored.prepared_at) continue;
    stored.listed.preparing = false;
    stored.listed.port = fake_port;
  }
  for (auto& [name, vm] : host_.vms_) {
    for (auto& [generation, link] : vm.links) {
      const Duration elapsed = host_.now_() - link.began;
      if (link.state == LinkIs::hashing && elapsed >= full_copy / hashing_speedup)
        link.state = LinkIs::hashed;
      if (!is_connected(link.state) || vm.stopped) continue;
      const Peer peer = link.connected ? reach(link) : Peer{};
      if (peer.hangs) {
        if (link.state == LinkIs::copying && !link.waiting_since) link.waiting_since = host_.now_();
        continue;
      }
      link.connected = peer.replica != nullptr;
      if (link.holds_writes && !link.connected && link.waiting_since) pause_on_error(name, vm);
      link.waiting_since.reset();
      if (link.state == LinkIs::attached) continue;
      if (!link.connected || peer.full || host_.faults_[name].disk_fails) {
        link.state = LinkIs::failed;
        continue;
      }
      const bool has_data = link.method == SyncMethod::bitmap || !peer.replica->snapshot.empty();
      if (elapsed >=
          (has_data ? host_.config_.catch_up.value_or(full_copy / catch_up_speedup) : full_copy))
        link.state = LinkIs::copied;
    }
  }
}

void FakeReplication::remember(const InstanceName& name, Vm& vm) {
  const PrimaryState before = vm.known.value_or(PrimaryState{});
  PrimaryState state;
  for (const auto& [generation, link] : vm.links) {
    ReplicaLink& seen = state.links.emplace_back(ReplicaLink{link.state, generation});
    if (link.state == LinkIs::failed) seen.error = "the sync was interrupted";
    if (link.state == LinkIs::copying && link.method != SyncMethod::bitmap) {
      const auto whole = static_cast<std::uint64_t>(host_.config_.replica_sync.count());
      const auto part = static_cast<std::uint64_t>((host_.now_() - link.began).count());
      seen.bytes = fake_disk_bytes;
      seen.done = fake_disk_bytes / 16 * std::min<std::uint64_t>(16 * part / whole, 15);
    }
    // The hypervisor does not show that a link has failed for one of check_links()'s reasons.
    const ReplicaLink* known = before.link(generation);
    if (known && known->state == LinkIs::failed) seen = *known;
    state.own_disk_fails = before.own_disk_fails;
  }
  if (const FakeDisks::Overlay* disk = find_value(host_.disks_.overlays, name)) {
    state.layout.id = disk->id;
    state.layout.image_sample = host_.images_.all()[disk->image];
    for (const auto& [generation, first] : disk->bitmaps) state.bitmaps.insert(generation);
  }
  state.layout.used_bytes = fake_disk_bytes;
  state.layout.sizes = vm.metadata.spec.disk_sizes;
  state.layout.sizes.emplace("", 1);  // Any `disk_size` is larger than the image.
  vm.known = std::move(state);
}

void FakeReplication::refresh(const InstanceName& name) {
  const Call call(host_, "refresh_link", name.value);
  Vm* const vm = host_.find(name);
  if (!call.failed() && vm != nullptr && !vm->stopped) remember(name, *vm);
}

void FakeReplication::clear_replicated_bits_of_disks(const InstanceName& name) {
  const Call call(host_);
  Vm* const vm = host_.find(name);
  FakeDisks::Overlay* const disk = find_value(host_.disks_.overlays, name);
  if (!vm || !disk || vm->stopped || vm->paused || vm->is_stalled()) return;
  for (auto& [generation, link] : vm->links) {
    if (link.state != LinkIs::attached || !link.connected) continue;
    if (host_.now_() - link.shrunk_at < fake_shrink_interval) continue;
    Stored* const replica = reach(link).replica;
    if (!replica) continue;
    link.shrunk_at = host_.now_();
    replica->disk.unflushed = 0;
    disk->bitmaps[generation] = disk->data.size();
  }
}

void FakeReplication::disconnect(const InstanceName& name, const Replicate& detach) {
  const Call call(host_);
  Vm* const vm = host_.find(name);
  if (!vm || !vm->known) return;
  for (auto& [generation, link] : vm->links) {
    if (is_detached_by(detach, generation)) link.connected = false;
  }
}

void FakeReplication::check_links(const InstanceName& name, Vm& vm, bool disk_error) {
  PrimaryState& state = *vm.known;
  const bool can_write = !host_.faults_[name].disk_fails && !host_.disks_.full;
  if (can_write) state.own_disk_fails = false;
  for (ReplicaLink& seen : state.links) {
    if (!is_connected(seen.state)) continue;
    Link& link = vm.links.at(seen.generation);
    const bool write_failed = link.holds_writes && disk_error;
    const bool mirrors = seen.state == LinkIs::copying && !link.holds_writes;
    if (write_failed && !can_write) {
      seen.error = "the host cannot write to the disk; check its free space";
      state.own_disk_fails = true;
    } else if (!link.connected) {
      seen.error = "the connection to the replica was lost";
    } else if (write_failed && (link.has_failed_write || vm.links.size() == 1)) {
      seen.error = "a write to the replica failed; check the free space on its host";
    } else if (link.waiting_since &&
               host_.now_() - *link.waiting_since >= (mirrors ? copy_timeout : attached_timeout)) {
      seen.error = "the replica does not respond";
      link.connected = false;
    } else {
      continue;
    }
    seen.state = LinkIs::failed;
    seen.bytes = seen.done = 0;
  }
}

void FakeReplication::fill(HostPoll& poll) {
  if (!host_.config_.reach_replica) return;
  poll.host.capabilities[Capability::replication] = "";
  poll.host.replicas = replicas();
  for (PolledVm& polled : poll.vms) {
    if (!storage_traits(polled.metadata.disk).replicated) continue;
    Vm& vm = *host_.find(polled.metadata.instance);
    polled.primary.unknown = true;
    if (!vm.known) continue;
    check_links(polled.metadata.instance, vm, polled.disk_fails);
    polled.primary = *vm.known;
    for (const auto& [generation, link] : vm.links) {
      if (link.state != LinkIs::attached) continue;  // A link that is hashing has no address.
      const FakeProvider* other = host_.config_.reach_replica(link.address);
      polled.primary.writes_wait |=
          other && std::max(host_.disk_latency_, other->disk_latency_) >= std::chrono::seconds(1);
    }
  }
}

// ---- The replica's host

// Follows ReplicaStore::serve(). Returns false if the host has no earlier copy.
bool FakeReplication::reuse_copy(const InstanceName& name, const Replicate& step, Stored& into) {
  const FakeDisks::Overlay* copy = nullptr;
  const Stored* const old = find_value(replicas_, {name, step.reuses});
  if (step.reuses_disk && !host_.disks_.has_incoming_migration(name)) {
    copy = find_value(host_.disks_.overlays, name);
    if (copy && copy->bitmaps.contains(step.reuses)) {
      into.listed.base = step.reuses;
      into.own_changes = copy->bitmaps.at(step.reuses);
    }
  } else if (old && !step.reuses_disk) {
    copy = &old->disk;
    into.listed.base = old->listed.complete ? old->listed.base : 0;
    into.own_changes = old->own_changes;
  }
  if (!copy) return false;
  into.snapshot = copy->data;
  const bool is_covered = step.generations.contains(into.listed.base) && copy->id == step.layout.id;
  if (is_covered) into.disk.data = copy->data;
  into.listed.method = is_covered ? SyncMethod::bitmap : SyncMethod::comparison;
  into.listed.reverts = is_covered;
  if (!is_covered) into.listed.base = 0;
  if (!is_covered && !step.lacks_space) return true;
  if (step.reuses_disk) host_.disks_.remove(name, Disposal::erase, {});
  if (!step.reuses_disk) replicas_.erase({name, step.reuses});
  return true;
}

Outcome FakeReplication::serve(const InstanceName& name, const Replicate& step) {
  // rule 25.4 (one server per generation)
  if (replicas_.contains({name, step.generation})) return {};
  if (step.reuses_disk && host_.find(name) != nullptr)
    return {FailureKind::already_exists, "VM " + name.value + " still exists"};
  if (!host_.has(step.image)) return {FailureKind::not_found, "image " + step.image + " not found"};
  if (host_.images_.all()[step.image] != step.layout.image_sample) {
    return {FailureKind::other, step.image + " differs from the image on which the disk of " +
                                    name.value + " was created; put the same file on both hosts"};
  }
  if (full_ || host_.disks_.full) return {FailureKind::other, "no space is left for the replica"};
  Stored stored{{name, step.resource, step.generation, step.layout.id, false, fake_disk_bytes,
                 fake_port, "secret-replica-key-" + std::to_string(++keys_)},
                {step.image, ++host_.disks_.made, false, {}, true}};
  stored.disk.id = step.layout.id;
  stored.listed.storage_class = stored.disk.use.storage_class = step.storage_class;
  stored.disk.was_replica = true;
  for (const auto& [volume, bytes] : step.layout.sizes) {
    if (volume.empty()) continue;
    stored.disk.volumes[volume].bytes = bytes;
    stored.disk.attached.insert(volume);
  }
  if (!reuse_copy(name, step, stored)) stored.listed.method = step.method;
  FakeProvider* const primary =
      step.snapshots.empty() ? nullptr : host_.config_.reach_replica(step.address);
  if (const auto* disk = primary ? find_value(primary->disks_.overlays, name) : nullptr) {
    for (const auto& snapshot : disk->snapshots) {
      if (step.snapshots.contains(snapshot.first)) stored.disk.snapshots.insert(snapshot);
    }
  }
  if (stored.listed.method == SyncMethod::comparison) {
    stored.listed.preparing = true;
    stored.listed.port = 0;
    stored.prepared_at = host_.now_() + host_.config_.replica_sync / hashing_speedup;
  }
  replicas_[{name, step.generation}] = std::move(stored);
  return {};
}

void FakeReplication::lend(const InstanceName& name, std::uint64_t generation) {
  const Stored* const stored = find_value(replicas_, {name, generation});
  if (!stored || !stored->listed.complete || stored->listed.port == 0)
    refuse("the replica of " + name.value + " is not in sync");
  host_.disks_.overlays[name] = stored->disk;
  host_.disks_.overlays[name].number = ++host_.disks_.made;
  lent_[name] = generation;
}

// The data comes from the replica as it is now, whatever the source has written.
void FakeReplication::hand_over(const InstanceName& name, const std::set<std::uint64_t>& replicas) {
  FakeDisks::Overlay& disk = host_.disks_.overlays.at(name);
  const auto lent = replicas_.find({name, lent_.at(name)});
  if (lent != replicas_.end()) {
    disk.data = lent->second.disk.data;
    disk.unflushed = 0;
    if (!is_mutated(Mutation::rule_25_9_keep_generation)) replicas_.erase(lent);
  }
  for (const std::uint64_t generation : replicas) disk.bitmaps[generation] = disk.data.size();
}

Outcome FakeReplication::change_replica(const InstanceName& name, const Replicate& step,
                                        bool halfway) {
  if (step.step == ReplicaStep::serve) return serve(name, step);
  const bool promotes = step.step == ReplicaStep::promote;
  if (promotes && host_.find(name) != nullptr) {
    return {FailureKind::already_exists, "VM " + name.value + " still exists"};
  }
  const auto found = replicas_.find({name, step.generation});
  if (step.step == ReplicaStep::confirm) {
    if (found == replicas_.end()) return {FailureKind::not_found, "the replica is missing"};
    found->second.listed.complete = true;
    found->second.listed.reverts = false;
    found->second.listed.base = step.generation;
    found->second.own_changes = SIZE_MAX;
    return {};
  }
  std::string id = retained_id(name, step.generation, promotes);
  // A generation can repeat after an undelete, but the real store draws each ID at random.
  const auto has_id = [&](const FakeDisks::Retained& disk) { return disk.listed.id == id; };
  while (!promotes && std::ranges::any_of(host_.disks_.retained, has_id))
    id = sha256(id).substr(0, id.size());
  bool is_own_base = false;
  if (found != replicas_.end()) {
    Stored& stored = found->second;
    stored.listed.preparing = false;
    is_own_base = !stored.listed.complete || stored.listed.base == step.generation;
    if (step.step == ReplicaStep::revert && std::exchange(stored.listed.reverts, false)) {
      stored.disk.data = stored.snapshot;
      stored.disk.unflushed = 0;
      stored.listed.complete = true;
    }
    if (promotes || step.step == ReplicaStep::retain) {
      host_.disks_.retained.push_back(
          {{id,
            name,
            stored.disk.image,
            true,
            {},
            FakeDisks::retained_bytes,
            host_.disks_.wall_time(),
            0,
            promotes ? "a replica that was being promoted" : outdated_replica_reason,
            false},
           stored.disk});
      host_.disks_.retained.back().listed.spare = step.spare;
      host_.disks_.retained.back().listed.outdated_replica = !promotes;
    }
    const bool inspects = step.step == ReplicaStep::inspect;
    if (inspects) stored.listed.samples[""] = stored.disk.sample();
    const bool keeps_serving = promotes && is_mutated(Mutation::rule_25_4_server_survives);
    if (!keeps_serving) stored.listed.port = 0;
    if (keeps_serving) stored.listed.generation = 0;  // It is no longer listed.
    const bool stays =
        step.step == ReplicaStep::stop || step.step == ReplicaStep::revert || inspects;
    if (!keeps_serving && !stays) replicas_.erase(found);
  }
  if (!promotes || halfway) return {};
  return guarded([&] {
    host_.disks_.restore(name, {id, step.incarnation});
    FakeDisks::Overlay& disk = host_.disks_.overlays.at(name);
    if (is_own_base) disk.bitmaps[step.generation] = disk.data.size();
  });
}

std::vector<Replica> FakeReplication::replicas() const {
  std::vector<Replica> all;
  for (const auto& [key, stored] : replicas_) {
    if (stored.listed.generation == 0) continue;
    Replica& replica = all.emplace_back(stored.listed);
    if (replica.complete || replica.port == 0) replica.key.clear();
  }
  return all;
}

std::vector<std::uint64_t> FakeReplication::flushed_data(const Replica& replica) const {
  FakeDisks::Overlay disk = replicas_.at({replica.instance, replica.generation}).disk;
  disk.lose_unflushed();
  return disk.data;
}

// ---- Fault injection

// The file keeps what QEMU stored before the start, which lacks the writes since.
void FakeReplication::lose_bitmaps(const InstanceName& name) {
  FakeDisks::Overlay* const disk = find_value(host_.disks_.overlays, name);
  if (!disk) return;
  for (auto& [generation, first] : disk->bitmaps) first = disk->data.size();
  if (!is_mutated(Mutation::rule_25_12_trust_bitmap)) disk->bitmaps.clear();
}

void FakeReplication::lose_power() {
  for (auto& [key, stored] : replicas_) {
    stored.disk.lose_unflushed();
    stored.listed.port = 0;
    stored.listed.preparing = false;
    stored.listed.samples.clear();
  }
}

void FakeReplication::kill_servers() {
  const Call call(host_);
  if (!is_mutated(Mutation::rule_25_4_server_survives)) return lose_power();
  for (auto& [key, stored] : replicas_) stored.disk.lose_unflushed();  // A new process serves it.
}

void FakeReplication::break_links() {
  const Call call(host_);
  for (auto& [name, vm] : host_.vms_) {
    for (auto& [generation, link] : vm.links) link.connected = false;
  }
}

void FakeReplication::set_full(bool is) {
  const Call call(host_);
  full_ = is;
}

void FakeReplication::forget_links() {
  const std::lock_guard lock(host_.mutex_);
  for (auto& [name, vm] : host_.vms_) {
    vm.known.reset();
    std::erase_if(vm.links, [](const auto& entry) { return entry.second.state <= LinkIs::hashed; });
  }
  for (auto& [key, stored] : replicas_) stored.listed.preparing = false;
}

void FakeReplication::interrupt_next_step(std::function<void()> kill_agent) {
  const std::lock_guard lock(host_.mutex_);
  interrupt_ = std::move(kill_agent);
}

}  // namespace cierzo
