#include "tests/support/drivers/replication.hpp"

#include <algorithm>

#include "resources/common/digest.hpp"
#include "resources/os/error.hpp"
#include "resources/storage/reasons.hpp"
#include "tests/support/drivers/call.hpp"

namespace cierzo {
namespace {

using LinkIs = ReplicaLink::State;
using ReplicaStep = Replicate::Step;

constexpr Duration attached_timeout = std::chrono::seconds(10);
constexpr Duration copy_timeout = std::chrono::seconds(60);
constexpr std::uint64_t fake_disk_bytes = 64 << 20;
constexpr std::uint16_t fake_port = 7700;

bool is_connected(LinkIs state) {
  return state == LinkIs::copying || state == LinkIs::copied || state == LinkIs::attached;
}

std::string retained_id(const InstanceName& name, std::uint64_t generation) {
  return sha256_of({name.value, "replica", std::to_string(generation)}).substr(0, 8);
}

}  // namespace

Outcome FakeReplication::perform(const InstanceName& name, const Replicate& step) {
  const Call call(host_, action_name(step), name.value);
  if (call.failed()) return call.failure();
  const auto kill_agent = std::exchange(interrupt_, {});
  const bool halfway = static_cast<bool>(kill_agent);
  const bool on_primary = step.step == ReplicaStep::copy || step.step == ReplicaStep::attach ||
                          step.step == ReplicaStep::detach;
  const Outcome outcome =
      on_primary ? change_link(name, step, halfway) : change_replica(name, step, halfway);
  if (!halfway) return outcome;
  kill_agent();
  return {FailureKind::other, "the step was interrupted"};
}

// ---- The primary

FakeReplication::Peer FakeReplication::reach(const Link& link) const {
  FakeProvider* const other = host_.config_.reach_replica(link.address);
  if (other == nullptr) return {.hangs = true};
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
  Link& link = vm->link;
  const bool is_linked = link.state != LinkIs::none;
  // The agent dies while the VM is paused and its devices are parked.
  const auto leave_parked = [&] {
    link.state = LinkIs::failed;
    link.holds_writes = true;
    if (!std::exchange(vm->paused, true)) host_.queue_event(VmEvent::What::paused, name);
  };
  Outcome outcome;
  if (step.step == ReplicaStep::detach) {
    if (is_linked && link.generation < step.generation) {  // rule 25.2
      const bool pauses = link.holds_writes;
      if (halfway && pauses) {
        leave_parked();
      } else {
        link = {};
        if (pauses) resume_after_step(name, *vm);
      }
    }
  } else if (is_linked && link.generation != step.generation) {
    outcome = {FailureKind::other, "the VM has another replica"};
  } else if (step.step == ReplicaStep::copy) {
    if (!is_linked) outcome = copy(*vm, step);
    if (!is_linked && halfway) link.state = LinkIs::failed;
  } else if (link.state == LinkIs::copied) {
    if (halfway) leave_parked();
    if (!halfway) outcome = attach(name, *vm);
  } else if (link.state != LinkIs::attached) {
    outcome = {FailureKind::other, "the copy to the replica has not caught up"};
  }
  remember(name, *vm);
  if (!outcome.ok() && link.state == LinkIs::failed) vm->known_link->error = outcome.text;
  return outcome;
}

Outcome FakeReplication::copy(Vm& vm, const Replicate& step) {
  vm.link = {LinkIs::failed, step.generation, step.address, step.key, host_.now_()};
  if (reach(vm.link).replica == nullptr) {
    return {FailureKind::unreachable, "cannot connect to the replica on " + step.address};
  }
  vm.link.state = LinkIs::copying;
  vm.link.connected = true;
  return {};
}

// The data reaches the replica only here, because a copy is worthless until it has ended.
Outcome FakeReplication::attach(const InstanceName& name, Vm& vm) {
  const Peer peer = reach(vm.link);
  const auto disk = host_.disks_.overlays.find(name);
  vm.link.holds_writes = true;
  resume_after_step(name, vm);
  if (!peer.replica || peer.full || !vm.link.connected || disk == host_.disks_.overlays.end()) {
    vm.link.state = LinkIs::failed;
    return {FailureKind::other, "the copy to the replica failed: Input/output error"};
  }
  vm.link.state = LinkIs::attached;
  FakeDisks::Overlay& replica = peer.replica->disk;
  if (!ignores(5) || replica.data.empty()) replica.data = disk->second.data;
  replica.unflushed = ignores(7) ? replica.data.size() : 0;
  return {};
}

// A step resumes a VM that it found running, or paused by a disk error.
void FakeReplication::resume_after_step(const InstanceName& name, Vm& vm) {
  if (!std::exchange(vm.write_failed, false) || host_.faults_[name].disk_fails) return;
  vm.paused = false;
  host_.queue_event(VmEvent::What::resumed, name);
}

void FakeReplication::pause_on_error(const InstanceName& name, Vm& vm) {
  vm.link.waiting_since.reset();
  if (std::exchange(vm.paused, true)) return;
  vm.write_failed = true;
  host_.queue_event(VmEvent::What::paused, name);
}

bool FakeReplication::write(const InstanceName& name, std::uint64_t write, bool flush) {
  Vm& vm = *host_.find(name);
  Link& link = vm.link;
  if (!link.holds_writes && !is_connected(link.state)) return true;
  const Peer peer = link.connected && is_connected(link.state) ? reach(link) : Peer{};
  if (peer.hangs && !link.waiting_since) link.waiting_since = host_.now_();
  if (peer.hangs) return false;
  link.waiting_since.reset();
  if (!link.holds_writes) return true;
  if (peer.replica == nullptr || peer.full) {
    host_.disks_.overlays.at(name).write(write, flush);  // From now on the disks differ.
    pause_on_error(name, vm);
    return false;
  }
  // The guest's writes go to its disks in turn.
  const bool on_volume = write / 2 % (1 + vm.metadata.volumes.size()) != 0;
  if (!on_volume || !ignores(7)) peer.replica->disk.write(write, flush);
  return true;
}

void FakeReplication::advance() {
  for (auto& [name, vm] : host_.vms_) {
    Link& link = vm.link;
    if (!is_connected(link.state) || vm.stopped) continue;
    const Peer peer = link.connected ? reach(link) : Peer{};
    if (peer.hangs) {
      if (link.state == LinkIs::copying && !link.waiting_since) link.waiting_since = host_.now_();
      continue;
    }
    link.connected = peer.replica != nullptr;
    if (link.state == LinkIs::attached) {
      if (!link.connected && link.waiting_since) pause_on_error(name, vm);
    } else if (!link.connected || peer.full || host_.faults_[name].disk_fails) {
      link.state = LinkIs::failed;
    } else if (host_.now_() - link.began >= host_.config_.replica_sync) {
      link.state = LinkIs::copied;
    }
    link.waiting_since.reset();
  }
}

void FakeReplication::remember(const InstanceName& name, Vm& vm) {
  const Link& link = vm.link;
  // The hypervisor does not show that a link has failed for one of check_link()'s reasons.
  if (vm.known_link && vm.known_link->state == LinkIs::failed && is_connected(link.state) &&
      vm.known_link->generation == link.generation) {
    return;
  }
  ReplicaLink seen{link.state, link.generation};
  if (link.state == LinkIs::failed) seen.error = "the sync was interrupted";
  if (link.state == LinkIs::copying) {
    const auto whole = static_cast<std::uint64_t>(host_.config_.replica_sync.count());
    const auto part = static_cast<std::uint64_t>((host_.now_() - link.began).count());
    seen.bytes = fake_disk_bytes;
    seen.done = fake_disk_bytes / 16 * std::min<std::uint64_t>(16 * part / whole, 15);
  }
  if (const auto disk = host_.disks_.overlays.find(name); disk != host_.disks_.overlays.end()) {
    seen.layout.id = disk->second.id;
    seen.layout.image_sample = host_.images_.all()[disk->second.image];
  }
  seen.layout.sizes[""] = seen.layout.used_bytes = fake_disk_bytes;
  for (const auto& [volume, settings] : vm.metadata.volumes) {
    seen.layout.sizes[volume] = fake_disk_bytes;
  }
  vm.known_link = std::move(seen);
}

void FakeReplication::refresh(const InstanceName& name) {
  const Call call(host_, "refresh_link", name.value);
  Vm* const vm = host_.find(name);
  if (!call.failed() && vm != nullptr && !vm->stopped) remember(name, *vm);
}

void FakeReplication::disconnect(const InstanceName& name, std::uint64_t generation) {
  const Call call(host_);
  Vm* const vm = host_.find(name);
  if (vm && vm->known_link && vm->known_link->generation < generation) vm->link.connected = false;
}

void FakeReplication::check_link(const InstanceName& name, Vm& vm, bool disk_error) {
  ReplicaLink& seen = *vm.known_link;
  const bool can_write = !host_.faults_[name].disk_fails && !host_.disks_.full;
  if (can_write) seen.own_disk_fails = false;
  if (!is_connected(seen.state)) return;
  const bool write_failed = seen.state == LinkIs::attached && disk_error;
  const Duration timeout = seen.state == LinkIs::copying ? copy_timeout : attached_timeout;
  if (write_failed && !can_write) {
    seen.error = "the host cannot write to the disk; check its free space";
    seen.own_disk_fails = true;
  } else if (!vm.link.connected) {
    seen.error = "the connection to the replica was lost";
  } else if (write_failed) {
    seen.error = "a write to the replica failed; check the free space on its host";
  } else if (vm.link.waiting_since && host_.now_() - *vm.link.waiting_since >= timeout) {
    seen.error = "the replica does not respond";
    vm.link.connected = false;
  } else {
    return;
  }
  seen.state = LinkIs::failed;
  seen.bytes = seen.done = 0;
}

void FakeReplication::fill(HostPoll& poll) {
  if (!host_.config_.reach_replica) return;
  poll.host.capabilities[Capability::replication] = "";
  poll.host.replicas = replicas();
  for (PolledVm& polled : poll.vms) {
    if (!storage_traits(polled.metadata.disk).replicated) continue;
    Vm& vm = *host_.find(polled.metadata.instance);
    polled.link.state = LinkIs::unknown;
    if (!vm.known_link) continue;
    check_link(polled.metadata.instance, vm, polled.disk_fails);
    polled.link = *vm.known_link;
  }
}

// ---- The replica's host

Outcome FakeReplication::serve(const InstanceName& name, const Replicate& step) {
  if (replicas_.contains({name, step.generation})) return {};  // rule 25.4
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
  stored.disk.was_replica = true;
  for (const auto& [key, older] : replicas_) {
    if (ignores(5) && key.first == name) stored.disk.data = older.disk.data;
  }
  replicas_[{name, step.generation}] = std::move(stored);
  return {};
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
    return {};
  }
  const std::string id = retained_id(name, step.generation);
  if (found != replicas_.end()) {
    Stored& stored = found->second;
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
    const bool keeps_serving = promotes && ignores(4);
    if (!keeps_serving) stored.listed.port = 0;
    if (keeps_serving) stored.listed.generation = 0;  // It is no longer listed.
    if (!keeps_serving && step.step != ReplicaStep::stop && !inspects) replicas_.erase(found);
  }
  if (!promotes || halfway) return {};
  return guarded([&] { host_.disks_.restore(name, {id, step.incarnation}); });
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

void FakeReplication::lose_power() {
  for (auto& [key, stored] : replicas_) {
    stored.disk.lose_unflushed();
    stored.listed.port = 0;
    stored.listed.samples.clear();
  }
}

void FakeReplication::kill_servers() {
  const Call call(host_);
  if (!ignores(4)) return lose_power();
  for (auto& [key, stored] : replicas_) stored.disk.lose_unflushed();  // A new process serves it.
}

void FakeReplication::break_links() {
  const Call call(host_);
  for (auto& [name, vm] : host_.vms_) vm.link.connected = false;
}

void FakeReplication::set_full(bool is) {
  const Call call(host_);
  full_ = is;
}

void FakeReplication::forget_links() {
  const std::lock_guard lock(host_.mutex_);
  for (auto& [name, vm] : host_.vms_) vm.known_link.reset();
}

void FakeReplication::interrupt_next_step(std::function<void()> kill_agent) {
  const std::lock_guard lock(host_.mutex_);
  interrupt_ = std::move(kill_agent);
}

}  // namespace cierzo
