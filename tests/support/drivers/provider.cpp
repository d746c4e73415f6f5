#include "tests/support/drivers/provider.hpp"

#include <algorithm>
#include <sstream>
#include <utility>

#include "resources/common/ipv4.hpp"
#include "resources/domain_xml/devices/platform.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"
#include "resources/os/error.hpp"
#include "tests/support/ceph/fake_ceph.hpp"
#include "tests/support/drivers/call.hpp"
#include "tests/support/drivers/migration.hpp"
#include "tests/support/drivers/replication.hpp"
#include "tests/support/drivers/snapshots.hpp"

namespace cierzo {

using What = VmEvent::What;

FakeProvider::FakeProvider(FakeConfig config, std::function<Time()> now)
    : config_(std::move(config)),
      now_(std::move(now)),
      images_(config_.images, config_.image_bytes),
      migration_(std::make_unique<FakeMigration>(*this)),
      replication_(std::make_unique<FakeReplication>(*this)) {
  if (config_.make_pool_driver) pool_ = config_.make_pool_driver(disks_);
}

FakeProvider::~FakeProvider() = default;

HostDrivers FakeProvider::drivers() {
  HostDrivers all{*this, *this, images_, *this, migration_.get(), this};
  all.replication = config_.reach_replica ? replication_.get() : nullptr;
  all.snapshots = config_.takes_snapshots ? &snapshots() : nullptr;
  all.space_watch = this;
  all.checks = this;
  if (config_.reach_replica) all.disk_watch = this;
  return all;
}

// ---- Time

void FakeProvider::advance() {
  migration_->advance();
  if (config_.reach_replica) replication_->advance();
  const Time now = now_();
  for (auto& [name, standby] : standbys_) {
    if (standby.vm) advance_guest(name, *standby.vm);
  }
  for (auto at = vms_.begin(); at != vms_.end();) {
    auto& [name, vm] = *at;
    // Scripts and shutdowns hang on a stalled disk.
    if (vm.stopped || vm.is_stalled()) {
      ++at;
      continue;
    }
    advance_guest(name, vm);
    if (vm.gone_at && *vm.gone_at <= now) {
      queue_event(What::stopped, name);
      at = vms_.erase(at);
    } else {
      ++at;
    }
  }
}

void FakeProvider::advance_guest(const InstanceName& name, Vm& vm) {
  const Time now = now_();
  for (auto& [pid, command] : vm.guest.commands) {
    if (!command.ended && command.ends <= now) end_command(vm.guest, command);
  }
  if (!vm.connected && vm.answers_from && *vm.answers_from <= now) {
    vm.connected = true;
    queue_event(What::guest_connected, name);
  }
}

void FakeProvider::boot(Vm& vm) {
  vm.guest = {};
  vm.guest.boot = "boot-" + std::to_string(++boots_);
  vm.guest.booted = now_();
  vm.connected = false;
  vm.answers_from = now_() + config_.boot;
}

void FakeProvider::end_command(Guest& guest, Command& command) {
  command.ended = true;
  const auto& [kind, role, digest, member] = command.purpose;
  using Kind = ScriptPurpose::Kind;
  const std::string up = std::to_string(
      std::chrono::duration_cast<std::chrono::seconds>(now_() - guest.booted).count());
  if (kind == Kind::drain && !guest.facts[role].starts_with("drain")) {
    guest.facts[role] = "drain " + role.value + " " + up;
  }
  if (kind == Kind::leave) {
    const auto known = guest.joined.find({role, member.name, member.role});
    if (known != guest.joined.end()) known->second.replace(0, known->second.find(' '), "-");
  }
  if (kind == Kind::start && command.result.exit_code == refused_setting_status)
    guest.facts[role] = "start " + role.value + " unfinished";
  if (command.result.exit_code != 0) return;
  switch (kind) {
    case Kind::configure:
      guest.network_digest = digest;
      break;
    case Kind::start:
      guest.facts[role] = "start " + role.value + " " + digest;
      guest.outputs[role] = command.result.output;
      break;
    case Kind::stop:
      guest.facts[role] = "stop " + role.value + " " + digest;
      break;
    case Kind::drain: {
      std::string& fact = guest.facts[role];
      if (!fact.starts_with("drained ")) fact.insert(5, "ed");
      break;
    }
    case Kind::join:
      guest.joined[{role, member.name, member.role}] = digest + " " + member.name.value + " " +
                                                       member.role.value + " " + member.address +
                                                       " " + std::to_string(member.index);
      break;
    case Kind::leave:
      guest.joined.erase({role, member.name, member.role});
      break;
    case Kind::probe: {
      std::string text = "up " + up + "\n";
      for (const auto& [member_key, rest] : guest.joined) {
        text += "member " + std::get<0>(member_key).value + " " + rest + "\n";
      }
      for (const auto& [of, fact] : guest.facts) {
        text += fact + "\n";
        std::istringstream output_lines(fact.starts_with("start ") ? guest.outputs[of] : "");
        for (std::string line; std::getline(output_lines, line);) {
          text += "output " + of.value + " " + line + "\n";
        }
      }
      if (!guest.network_digest.empty()) text += "network " + guest.network_digest + "\n";
      command.result.output = text + "boot " + guest.boot + "\n";
      break;
    }
    case Kind::metrics:
      for (const auto& [name, rate] : command.result.counters) {
        auto& [value, read] = guest.counters.try_emplace(name, 0.0, now_()).first->second;
        value += rate * std::chrono::duration<double>(now_() - std::exchange(read, now_())).count();
        command.result.output.insert(0, name + "=" + std::to_string(value) + "\n");
      }
      break;
    case Kind::check:
    case Kind::prepare_standby:
    case Kind::other:
      break;
  }
}

void FakeProvider::queue_event(What what, const InstanceName& name,
                               const Incarnation& incarnation) {
  ++changes_;
  events_.push_back({what, name, incarnation});
}

// ---- Queries

FakeProvider::Vm* FakeProvider::find(const InstanceName& name) {
  const auto found = vms_.find(name);
  return found == vms_.end() ? nullptr : &found->second;
}

FakeProvider::Vm* FakeProvider::find(const InstanceName& name, const Incarnation& incarnation,
                                     Outcome& outcome) {
  Vm* const vm = find(name);
  if (vm != nullptr && vm->metadata.incarnation == incarnation) return vm;
  outcome = {FailureKind::not_found, "VM " + name.value + " does not exist with that incarnation"};
  return nullptr;
}

bool FakeProvider::answers(const InstanceName& name, const Vm& vm) const {
  const auto faults = faults_.find(name);
  const bool silent = faults != faults_.end() && faults->second.silent;
  return vm.connected && !vm.paused && !vm.stopped && !silent && !vm.guest.hangs &&
         !vm.guest.is_left_frozen;
}

// A booted guest gets an address that follows from its MAC address, as most servers arrange it.
std::vector<ObservedInterface> FakeProvider::learn_leases(Vm& vm) const {
  const bool asks = vm.asks_for_leases && vm.answers_from && *vm.answers_from <= now_();
  std::vector<ObservedInterface> all;
  for (const Interface& interface : vm.metadata.interfaces.all) {
    const auto last = static_cast<std::uint32_t>(parse_mac(interface.mac).value_or(0) & 0xfff);
    if (asks && interface.addressing == Addressing::dhcp)
      vm.leases[interface.mac] = {print_ipv4(0x0a018000 | last), 3600};
    all.push_back({interface.mac, value_or(vm.leases, interface.mac)});
  }
  return all;
}

HostPoll FakeProvider::poll() {
  const Call call(*this, "poll", {});
  HostPoll poll;
  poll.outcome = call.failure();
  disks_.list(poll.disks);
  if (pool_) pool_->list(poll.disks);
  poll.disks_known = true;
  if (call.failed()) return poll;
  for (const InstanceName& name : disks_.arriving) {
    if (!vms_.contains(name)) poll.unarrived.push_back(name);
  }
  for (const InstanceName& name : names_taken_) poll.host.foreign_vms.push_back(name.value);
  if (config_.reach) poll.host.capabilities[Capability::live_migration] = "";
  poll.host.platform = platform_;
  for (const auto& [name, vm] : vms_) {
    if (platform_.is_probed()) poll.host.vm_platforms.push_back({vm.platform, {name}});
  }
  poll.images = images_.list();
  poll.host.capacity.memory_total_kib = config_.memory_total_kib;
  poll.host.capacity.cpus_total = config_.cpus_total;
  poll.memory_used_kib = foreign_memory_kib_;
  poll.cpus_used = foreign_vcpus_;
  for (auto& [name, vm] : vms_) {
    const auto run = vm.gone_at  ? RunState::stopping
                     : vm.paused ? RunState::paused
                                 : RunState::running;
    const auto faults = faults_.find(name);
    const bool disk_fails = faults != faults_.end() && faults->second.disk_fails;
    poll.vms.push_back({vm.metadata, run, vm.memory_kib, vm.vcpus, vm.process, vm.arrival,
                        vm.paused && (disk_fails || vm.write_failed)});
    poll.vms.back().interfaces = learn_leases(vm);
    if (vm.guest.is_left_frozen) poll.vms.back().writes_when_left_frozen = 0;
    if (const auto* disk = find_value(disks_.overlays, name); disk && disk->is_moved_away)
      poll.vms.back().lost_files.disks["/disks/" + name.value + ".qcow2"];
    poll.memory_used_kib += vm.memory_kib;
    poll.cpus_used += vm.vcpus;
  }
  poll.host.standbys = list_standbys();
  for (const auto& [name, standby] : standbys_) {
    if (standby.vm) poll.standby_vms[name] = standby.vm->metadata;
  }
  replication_->fill(poll);
  poll.host.capacity.memory_returning_kib =
      poll.host.capacity.memory_total_kib -
      std::min(poll.host.capacity.memory_total_kib, poll.memory_used_kib);
  return poll;
}

bool FakeProvider::has(const std::string& image) const {
  return images_.has(image) || images_.has_path(image);
}

// ---- VMs

Outcome FakeProvider::create(const StartVm& start) {
  const auto& instance = start.instance;
  const Call call(*this, "create", instance.name.value);
  if (call.failed()) return call.failure();
  if (find(instance.name) != nullptr || names_taken_.contains(instance.name)) {
    return {FailureKind::already_exists, "a VM named " + instance.name.value + " already exists"};
  }
  if (!has(instance.image)) {
    return {FailureKind::not_found, "image " + instance.image + " not found"};
  }
  const std::optional<Vm> standby = take_over(start);
  StartVm to_boot = start;
  to_boot.standby = {};
  bool fresh = false;
  const Outcome prepared = guarded([&] {
    StorageDriver& storage = driver_of(instance.disk);
    const Image image = storage.image_to_start(instance);
    if (!standby) storage.prepare(to_boot, image);
    fresh = storage.root_disk(start, image).fresh;
  });
  if (!prepared.ok()) return prepared;
  Vm vm = standby.value_or(Vm{});
  vm.paused = true;
  vm.metadata = {instance.name,
                 start.instance.resource,
                 instance.roles,
                 start.incarnation,
                 instance.spec,
                 instance.on_isolation,
                 instance.disk,
                 fresh,
                 fails_over_with_external_disks(instance)};
  vm.metadata.disk_bytes = instance.disk_bytes;
  vm.metadata.volumes = instance.volumes;
  if (instance.interfaces.empty()) {
    vm.metadata.address = instance.address;
    vm.metadata.port_filter = PortFilter{instance.mac, instance.address};
  }
  vm.metadata.interfaces = declared_interfaces(instance);
  vm.asks_for_leases = true;
  vm.memory_kib = instance.memory_kib;
  vm.vcpus = instance.vcpus;
  vm.process.pid = next_process_++;
  vm.platform = {platform_.virtualization, versioned_machine_type("q35", instance),
                 instance.cpu_model == host_cpu_model, instance.common_cpu.model,
                 instance.common_cpu.features};
  vm.pool_client = open_disks(start);
  vms_[instance.name] = std::move(vm);
  queue_event(What::started, instance.name);
  return claim_disks(instance.name, start.incarnation, Claim::created);
}

StorageDriver& FakeProvider::driver_of(Disk kind) {
  return pool_ && kind == Disk::rbd ? *pool_ : disks_;
}

std::shared_ptr<void> FakeProvider::open_disks(const StartVm& start) {
  if (&driver_of(start.instance.disk) != pool_.get()) return nullptr;
  return config_.open_pooled(pool_->root_disk(start, {}));
}

// Follows LibvirtCompute::claim_disks().
Outcome FakeProvider::claim_disks(const InstanceName& name, const Incarnation& incarnation,
                                  Claim claim) {
  return guarded([&] {
    if (driver_of(vms_.at(name).metadata.disk).claim(name, incarnation, claim)) return;
    vms_.erase(name);
    queue_event(What::stopped, name);
    refuse(FailureKind::not_found, "the VM no longer had access to its disks, and was destroyed");
  });
}

Outcome FakeProvider::find_process(const InstanceName& name, const Incarnation& incarnation,
                                   HypervisorProcess& found) {
  const Call call(*this, "find_process", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  if (const Vm* const vm = find(name, incarnation, outcome)) found = vm->process;
  return outcome;
}

// A request to a stopped process waits in its socket, and takes effect when the process continues.
Outcome FakeProvider::run(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "run", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  if (Vm* const vm = find(name, incarnation, outcome); vm != nullptr) {
    disks_.note_use(name, incarnation);
    if (!vm->answers_from) boot(*vm);
    if (std::exchange(vm->paused, false)) queue_event(What::resumed, name);
    vm->write_failed = false;
    vm->paused = faults_[name].disk_fails;
    if (vm->paused) queue_event(What::paused, name);
    if (vm->stopped) outcome = {FailureKind::timeout, "the VM's process does not respond"};
  }
  return outcome;
}

Outcome FakeProvider::suspend(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "suspend", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  Vm* const vm = find(name, incarnation, outcome);
  if (vm != nullptr && !std::exchange(vm->paused, true)) queue_event(What::paused, name);
  return outcome;
}

Outcome FakeProvider::renew(const InstanceName& name, const Resume& resume) {
  const Call call(*this, "renew", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  Vm* vm = find(name);
  const bool renewed = vm != nullptr && vm->metadata.incarnation == resume.incarnation;
  if (!renewed) vm = find(name, resume.paused, outcome);
  if (vm == nullptr) return outcome;
  outcome = claim_disks(name, resume.incarnation,
                        disks_.has_incoming_migration(name) ? Claim::arrived : Claim::paused);
  if (!outcome.ok()) return outcome;
  if (disks_.has_incoming_migration(name) && storage_traits(vm->metadata.disk).replicated)
    replication_->hand_over(name, resume.replicas);
  vm->metadata.incarnation = resume.incarnation;
  vm->leases.insert(resume.leases.begin(), resume.leases.end());
  vm->arrival = Arrival::no;
  disks_.arriving.erase(name);
  disks_.note_use(name, resume.incarnation);
  ++changes_;
  return {};
}

Outcome FakeProvider::set_clock(const InstanceName& name) {
  const Call call(*this, "set_clock", name.value);
  if (call.failed()) return call.failure();
  const Vm* const vm = find(name);
  if (vm != nullptr && answers(name, *vm)) return {};
  return {FailureKind::unreachable, "the guest agent of " + name.value + " does not respond"};
}

Outcome FakeProvider::shutdown(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "shutdown", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  Vm* const vm = find(name, incarnation, outcome);
  if (vm != nullptr && vm->stopped) {
    return {FailureKind::timeout, "the VM's process does not respond"};
  }
  if (vm != nullptr && !vm->paused && !vm->gone_at && !faults_[name].ignores_shutdown) {
    vm->gone_at = now_() + config_.shutdown;
  }
  return outcome;
}

Outcome FakeProvider::destroy(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "destroy", name.value);
  if (call.failed()) return call.failure();
  Outcome ignored;  // Destroying an absent VM succeeds.
  if (find(name, incarnation, ignored) == nullptr) return {};
  vms_.erase(name);
  queue_event(What::stopped, name);
  return {};
}

Outcome FakeProvider::reset(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "reset", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  if (Vm* const vm = find(name, incarnation, outcome); vm != nullptr) boot(*vm);
  return outcome;
}

Outcome FakeProvider::reboot(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "reboot", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  Vm* const vm = find(name, incarnation, outcome);
  if (vm == nullptr || vm->guest.hangs || faults_[name].ignores_shutdown) return outcome;
  boot(*vm);
  queue_event(What::rebooted, name);
  return outcome;
}

Outcome FakeProvider::note_reset(const InstanceName& name, const ResetVm& reset) {
  const Call call(*this, "note_reset", name.value);
  if (call.failed()) return call.failure();
  if (Vm* const vm = find(name)) vm->metadata.last_reset = reset.request;
  return {};
}

Outcome FakeProvider::resize(const InstanceName& name, const ResizeVm& sizes) {
  const Call call(*this, "resize", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  Vm* const vm = find(name, sizes.incarnation, outcome);
  if (vm == nullptr) return outcome;
  const auto grows = [](const auto& size) { return size.second != 0; };
  if (std::ranges::any_of(sizes.disk_sizes, grows) && !vm->links.empty())
    return {FailureKind::other, "a replica is still attached to " + name.value};
  const auto* client = static_cast<const test::FakeCeph::Client*>(vm->pool_client.get());
  if (client != nullptr && client->ceph->blocklist.contains(client->address))
    return {FailureKind::other, "Ceph has fenced " + name.value};
  for (const auto& [volume, bytes] : sizes.disk_sizes) {
    if (volume.empty()) continue;  // The size of a root disk is not simulated.
    std::uint64_t& size = client != nullptr ? client->ceph->images[client->images.at(volume)]
                                            : disks_.overlays.at(name).volumes[volume].bytes;
    size = std::max(size, bytes);
  }
  note_resize(vm->metadata, sizes);
  vm->memory_kib = vm->metadata.spec.memory_kib;
  vm->vcpus = vm->metadata.spec.vcpus;
  ++changes_;
  return {};
}

Outcome FakeProvider::mark_booted(const InstanceName& name, const Incarnation& incarnation,
                                  bool booted) {
  const Call call(*this, "mark_booted", name.value);
  if (call.failed()) return call.failure();
  Outcome outcome;
  if (Vm* const vm = find(name, incarnation, outcome); vm != nullptr) vm->metadata.booted = booted;
  return outcome;
}

// The network works without the hypervisor, and a missing reply takes no time.
void FakeProvider::send(const CheckRequest& request, std::function<void(const CheckReply&)> done) {
  CheckReply reply{CheckReply::Kind::no_reply, request.address + " did not reply"};
  {
    const Call call(*this);
    const Vm* const vm = find(request.instance);
    const bool is_up = vm != nullptr && vm->answers_from && *vm->answers_from <= now_() &&
                       !vm->paused && !vm->stopped && !vm->guest.hangs;
    const CheckReply& set = faults_[request.instance].check_reply;
    if (is_up || set.kind == CheckReply::Kind::not_sent) reply = set;
  }
  done(reply);
}

std::optional<GuestActivity> FakeProvider::read_activity(const InstanceName& name) {
  const Call call(*this, "read_activity", name.value);
  const Vm* const vm = find(name);
  if (call.failed() || vm == nullptr) return std::nullopt;
  Faults& faults = faults_[name];
  if (faults.disk_busy) ++faults.disk_requests;
  return GuestActivity{faults.disk_requests, faults.storage_stalled, vm->connected, 0,
                       vm->guest.writes_since_freeze};
}

CheckLoss FakeProvider::trace(const CheckRequest& request) {
  const Call call(*this);
  return faults_[request.instance].check_loss;
}

void FakeProvider::set_check_loss(const InstanceName& name, CheckLoss loss) {
  const Call call(*this);
  faults_[name].check_loss = loss;
}

void FakeProvider::set_storage_stalled(const InstanceName& name, bool is) {
  const Call call(*this);
  faults_[name].storage_stalled = is;
}

void FakeProvider::set_disk_busy(const InstanceName& name, bool is) {
  const Call call(*this);
  faults_[name].disk_busy = is;
}

// ---- Standbys

Outcome FakeProvider::start_standby(const StartStandby& start) {
  const Instance& instance = start.instance;
  const InstanceName& name = instance.name;
  const Call call(*this, "start_standby", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr || names_taken_.contains(name))
    return {FailureKind::already_exists, "a VM named " + name.value + " already exists"};
  if (!has(instance.image))
    return {FailureKind::not_found, "image " + instance.image + " not found"};
  standbys_.erase(name);
  if (disks_.overlays.contains(name) || disks_.has_incoming_migration(name))
    return {FailureKind::already_exists, "this host still has a disk of " + name.value};
  if (disks_.full) return {FailureKind::other, "no space is left for the disk"};
  Vm vm;
  vm.metadata = {name, instance.resource, instance.roles, start.incarnation, instance.spec};
  vm.metadata.volumes = instance.volumes;
  vm.paused = false;
  boot(vm);
  standbys_[name] = {{name, start.incarnation, instance.spec, instance.address, instance.mac}, vm};
  queue_event(What::started, name);
  return {};
}

Outcome FakeProvider::stop_standby(const InstanceName& name, const Incarnation& incarnation) {
  const Call call(*this, "stop_standby", name.value);
  if (call.failed()) return call.failure();
  const StandbyVm* const standby = find_value(standbys_, name);
  if (standby == nullptr || incarnation < standby->listed.incarnation) return {};
  standbys_.erase(name);
  queue_event(What::stopped, name);
  return {};
}

// Follows Standbys::take_over().
std::optional<FakeProvider::Vm> FakeProvider::take_over(const StartVm& start) {
  const InstanceName& name = start.instance.name;
  const auto entry = standbys_.extract(name);
  if (!entry) return std::nullopt;
  const auto& [listed, vm] = entry.mapped();
  if (listed.incarnation != start.standby || listed.spec != start.instance.spec || !vm ||
      !answers(name, *vm) || !guarded([&] { disks_.prepare(start, {}); }).ok()) {
    return std::nullopt;
  }
  calls_.push_back("take_over " + name.value);
  std::vector<Outcome>& injected = failures_["take_over"];
  if (injected.empty()) return vm;
  injected.pop_back();
  return std::nullopt;
}

FakeProvider::Vm* FakeProvider::find_guest(const InstanceName& name) {
  StandbyVm* const standby = find_value(standbys_, name);
  return standby != nullptr && standby->vm ? &*standby->vm : find(name);
}

std::vector<Standby> FakeProvider::list_standbys() const {
  std::vector<Standby> all;
  for (const auto& [name, standby] : standbys_) {
    Standby& listed = all.emplace_back(standby.listed);
    if (standby.vm && !standby.vm->paused) continue;
    listed.state = Standby::State::failed;
    listed.error = standby.vm ? "its VM does not run" : "its VM has ended";
  }
  return all;
}

std::vector<Standby> FakeProvider::standbys() const {
  const std::lock_guard lock(mutex_);
  return list_standbys();
}

// ---- Disks

Outcome FakeProvider::remove_disk(const InstanceName& name, Disposal disposal,
                                  const RetentionReason& reason) {
  const Call call(*this, "remove_disk", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr) {
    return {FailureKind::already_exists, "VM " + name.value + " still exists"};
  }
  if (Outcome removed = guarded([&] { disks_.remove(name, disposal, reason); }); !removed.ok())
    return removed;
  if (pool_) pool_->remove(name, disposal, reason);
  return {};
}

Outcome FakeProvider::restore_disk(const InstanceName& name, const RestoreDisk& restore) {
  const Call call(*this, "restore_disk", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr) {
    return {FailureKind::already_exists, "VM " + name.value + " still exists"};
  }
  const Outcome outcome = guarded([&] { disks_.restore(name, restore); });
  if (!pool_ || outcome.kind != FailureKind::not_found) return outcome;
  return guarded([&] { pool_->restore(name, restore); });
}

Outcome FakeProvider::move_disk(const InstanceName& name, const MoveDisk& move) {
  const Call call(*this, "move_disk", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr)
    return {FailureKind::already_exists, "VM " + name.value + " still exists"};
  return guarded([&] { disks_.move(name, move); });
}

Outcome FakeProvider::remove_ceph_disk(const InstanceName& name, const RemoveDisk& removal,
                                       const RetentionReason& reason) {
  const Call call(*this);
  return pool_ ? pool_->remove_ceph_disk(name, removal, reason) : Outcome{};
}

void FakeProvider::set_owner(const StorageOwner& owner) {
  const std::lock_guard lock(mutex_);
  if (pool_) pool_->set_owner(owner);
}

Outcome FakeProvider::purge(const InstanceName& instance, const std::string& id) {
  const Call call(*this, "purge", instance.value);
  if (call.failed()) return call.failure();
  const Outcome outcome = disks_.purge(instance, id);
  return pool_ && outcome.kind == FailureKind::not_found ? pool_->purge(instance, id) : outcome;
}

std::string FakeProvider::identify(const std::string& source, bool mark) {
  const Call call(*this);
  return driver_of(source == pool_source ? Disk::rbd : Disk::shared).identify(source, mark);
}

void FakeProvider::store_retention_ages(const RetentionAges& ages) {
  const Call call(*this);
  disks_.retention_ages = ages;
}

void FakeProvider::set_clock_error(std::int64_t seconds) {
  const Call call(*this);
  disks_.clock_error = seconds;
}

void FakeProvider::set_free_space(std::uint64_t bytes) {
  const Call call(*this);
  disks_.free_bytes = bytes;
}

void FakeProvider::set_ceph_answers(bool answers) {
  const Call call(*this);
  disks_.pool_access = answers ? PoolAccess::usable : PoolAccess::timed_out;
  disks_.identities.erase(pool_source);
  if (!answers) disks_.identities[pool_source] = std::string(unavailable_identity) + "no answer";
}

void FakeProvider::set_storage(const std::string& source, const std::string& identity) {
  const Call call(*this);
  disks_.identities[source] = identity;
}

bool FakeProvider::write_data(const InstanceName& name, std::uint64_t write, bool flush) {
  std::unique_lock lock(mutex_);
  const Vm* const vm = find(name);
  const auto disk = disks_.overlays.find(name);
  if (vm == nullptr || vm->paused || vm->stopped || disk == disks_.overlays.end()) return false;
  if (disk_hangs_) return false;
  if (replication_->write(name, write, flush)) {
    disk->second.write(write, flush);
    return true;
  }
  lock.unlock();
  tick();  // The write may have paused the VM.
  return false;
}

FakeSnapshots& FakeProvider::snapshots() {
  if (!snapshots_) snapshots_ = std::make_unique<FakeSnapshots>(*this);
  return *snapshots_;
}

Outcome FakeProvider::pin_address(const InstanceName& name, const Incarnation& /*incarnation*/,
                                  const std::string& address) {
  const std::lock_guard lock(mutex_);
  if (Vm* const vm = find(name); vm != nullptr && vm->metadata.port_filter)
    vm->metadata.port_filter->address = address;
  return {};
}

std::vector<std::string> FakeProvider::addresses(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  const auto& filter = vms_.at(name).metadata.port_filter;
  return filter ? std::vector{filter->address, filter->mac} : std::vector<std::string>{};
}

std::vector<std::uint64_t> FakeProvider::data(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  const auto disk = disks_.overlays.find(name);
  return disk == disks_.overlays.end() ? std::vector<std::uint64_t>{} : disk->second.data;
}

// ---- Guests

Outcome FakeProvider::ping(const InstanceName& name) {
  const Call call(*this, "ping", name.value);
  const Vm* const vm = find_guest(name);
  if (call.failed() || vm == nullptr || !answers(name, *vm)) return {FailureKind::unreachable, {}};
  return faults_[name].frozen ? Outcome{FailureKind::frozen, "the guest is frozen"} : Outcome{};
}

ScriptResult FakeProvider::result_of(const InstanceName& name, const ScriptPurpose& purpose) const {
  for (const auto& member_key : {name, InstanceName{}}) {
    const auto found = scripts_.find({member_key, purpose.kind, purpose.role});
    if (found != scripts_.end()) return found->second;
  }
  return {};
}

Outcome FakeProvider::start_command(const InstanceName& name, const GuestCommand& command,
                                    GuestHandle& handle) {
  const Call call(*this, "start_command", name.value + " " + command.log);
  if (call.failed()) return call.failure();
  Vm* const vm = find_guest(name);
  if (vm == nullptr)
    return {FailureKind::not_found, "VM " + name.value + " does not exist on this host"};
  if (const auto error = command_error(command)) return {FailureKind::other, *error};
  if (!answers(name, *vm)) {
    return {FailureKind::unreachable, "the guest agent of " + name.value + " does not respond"};
  }
  if (faults_[name].lacks_shell || faults_[name].frozen)
    return {FailureKind::other, "the command guest-exec has been disabled"};
  Command started{command, script_purpose(command.script), {}, {}, false};
  started.result = result_of(name, started.purpose);
  if (started.result.takes > command.timeout) {
    started.result.takes = command.timeout;
    started.result.exit_code = 137;
  }
  started.ends = now_() + started.result.takes;
  handle = {next_pid_++, {}, command.log.empty(), command.separate_streams};
  vm->guest.commands.emplace(handle.pid, std::move(started));
  return {};
}

GuestProgress FakeProvider::command_progress(const InstanceName& name, const GuestHandle& handle) {
  const Call call(*this, "command_progress", name.value);
  GuestProgress progress;
  progress.outcome = call.failure();
  if (call.failed()) return progress;
  Vm* const vm = find_guest(name);
  if (vm != nullptr && !answers(name, *vm)) {
    progress.outcome = {FailureKind::unreachable, "the guest agent does not respond"};
    return progress;
  }
  if (vm == nullptr || vm->guest.commands.count(handle.pid) == 0) {
    progress.outcome = {FailureKind::not_found, "the guest has no record of this command"};
    return progress;
  }
  const Command& command = vm->guest.commands.at(handle.pid);
  if (!command.ended) return progress;
  progress.finished = true;
  progress.exit_code = command.result.exit_code;
  progress.last_lines = last_lines(command.result.output, handle.whole);
  if (handle.separate_streams) progress.output = command.result.output + command.command.input;
  vm->guest.commands.erase(handle.pid);  // The real guest agent also reports the end only once.
  return progress;
}

ConsoleText FakeProvider::read_log(const InstanceName& name, std::optional<std::uint64_t> from) {
  const Call call(*this, "console_text", name.value);
  if (call.failed()) return {call.failure(), {}, 0};
  const Vm* const vm = find(name);
  if (vm == nullptr) return {{FailureKind::not_found, "the VM has no console on this host"}, {}, 0};
  const std::string text = vm->guest.boot + " of " + name.value + "\n";
  return {{}, text.substr(std::min<std::size_t>(from.value_or(0), text.size())), text.size()};
}

Outcome FakeProvider::open(const ConsoleName& console, bool take) {
  const InstanceName& name = console.vm;
  const Call call(*this, "console_open", name.value);
  if (call.failed()) return call.failure();
  if (find(name) == nullptr)
    return {FailureKind::not_found, "VM " + name.value + " does not exist on this host"};
  if (!consoles_.try_emplace(console).second && !take) {
    return {FailureKind::already_exists, "the console of " + name.value + " is in use"};
  }
  return {};
}

Outcome FakeProvider::exchange(const ConsoleName& console, const std::string& input,
                               std::string* output) {
  const InstanceName& name = console.vm;
  const Call call(*this, "console_talk", name.value);
  if (call.failed()) return call.failure();
  if (find(name) == nullptr || !consoles_.contains(console)) {
    return {FailureKind::not_found, "the console of " + name.value + " is closed"};
  }
  consoles_[console] += input;
  if (output != nullptr) *output = std::exchange(consoles_[console], {});
  return {};
}

void FakeProvider::close(const ConsoleName& console) {
  const Call call(*this, "console_close", console.vm.value);
  consoles_.erase(console);
}

void FakeProvider::listen(std::function<void(VmEvent)> listener) {
  const Call call(*this);
  listener_ = std::move(listener);
}

// ---- Fault injection

void FakeProvider::tick() { const Call call(*this); }

void FakeProvider::fail_next(const std::string& name, Outcome outcome, int times) {
  const Call call(*this);
  for (int i = 0; i < times; ++i) failures_[name].push_back(outcome);
}

void FakeProvider::forget_failures() {
  const Call call(*this);
  failures_.clear();
}

void FakeProvider::set_hypervisor_answers(bool is) {
  const Call call(*this);
  if (std::exchange(hypervisor_answers_, is) == is) return;
  queue_event(is ? What::hypervisor_back : What::hypervisor_gone, {});
}

void FakeProvider::set_disk_hangs(bool is, bool with_polls) {
  disk_hangs_ = is;
  polls_hang_ = with_polls;
  if (is) return;
  for (const auto& [name, process] : std::exchange(fenced_, {})) kill(name, process);
}

ClassReadings FakeProvider::take_readings() {
  return {{"",
           {DiskReading{.latency = disk_latency_,
                        .pending = disk_hangs_ ? disk_probe_interval : Duration{}}}}};
}

void FakeProvider::set_space_left(std::optional<std::uint64_t> bytes) {
  const std::lock_guard lock(mutex_);
  space_left_ = bytes;
  disks_.free_bytes = bytes ? 0 : FakeDisks::disk_space_bytes;  // Placement omits the margin.
  excess_.clear();
}

// Each disk and replica grows by 4 GiB in eight readings.
std::optional<SpaceReadings> FakeProvider::measure_space() {
  const std::lock_guard lock(mutex_);
  SpaceReading reading{"/var/lib/cierzo/disks", FakeDisks::disk_space_bytes,
                       space_left_.value_or(FakeDisks::disk_space_bytes)};
  const auto add = [&](const SpaceUser& user, bool writes) {
    std::uint64_t& excess = excess_[user];
    if (writes && reading.free > 0 && excess < 4ULL << 30) excess += 512 << 20;
    reading.excess[user] = excess;
  };
  if (space_left_) {
    for (const auto& [name, vm] : vms_) add({name}, !vm.paused && !vm.stopped);
    for (const Replica& replica : replication_->replicas())
      add({replica.instance, replica.generation}, replica.port != 0);
  }
  return SpaceReadings{{"", reading}};
}

Outcome FakeProvider::fence(const PolledVm& polled) {
  const InstanceName& name = polled.metadata.instance;
  if (!disk_hangs_) kill(name, polled.process);
  const Call call(*this);
  if (Vm* const vm = find(name); vm != nullptr && vm->process == polled.process) {
    vm->paused = true;
    fenced_[name] = vm->process;
    ++changes_;
  }
  return {};
}

void FakeProvider::set_disk_full(bool is) {
  const Call call(*this);
  disks_.full = is;
}

void FakeProvider::lose_disks() {
  const Call call(*this);
  standbys_.clear();
  disks_.overlays.clear();
  disks_.retained.clear();
  replication_->lose_disks();
  disks_.arriving.clear();
  ++changes_;
}

void FakeProvider::lose_power() {
  const Call call(*this);
  ++changes_;
  for (const auto& [name, vm] : vms_) replication_->lose_bitmaps(name);
  vms_.clear();
  for (auto& [name, standby] : standbys_) standby.vm.reset();
  if (pool_) pool_ = config_.make_pool_driver(disks_);
  migration_->lose_power();
  replication_->lose_power();
  for (auto& [name, overlay] : disks_.overlays) overlay.lose_unflushed();
  faults_.clear();
  disk_hangs_ = false;
  foreign_memory_kib_ = 0;
  foreign_vcpus_ = 0;
}

void FakeProvider::add_foreign_vm(std::uint64_t memory_kib, int vcpus) {
  const Call call(*this);
  foreign_memory_kib_ += memory_kib;
  foreign_vcpus_ += vcpus;
}

void FakeProvider::set_platform(HostPlatform platform) {
  const Call call(*this);
  platform_ = std::move(platform);
}

void FakeProvider::set_name_taken(const InstanceName& name, bool is) {
  const Call call(*this);
  if (is) names_taken_.insert(name);
  if (!is) names_taken_.erase(name);
}

void FakeProvider::crash(const InstanceName& name) {
  const Call call(*this);
  const Vm* const vm = find_guest(name);
  if (vm == nullptr) return;
  queue_event(What::died, name, vm->metadata.incarnation);
  if (StandbyVm* const standby = find_value(standbys_, name)) return standby->vm.reset();
  replication_->lose_bitmaps(name);
  vms_.erase(name);
}

void FakeProvider::pause(const InstanceName& name) {
  const Call call(*this);
  Vm* const vm = find_guest(name);
  if (vm != nullptr && !std::exchange(vm->paused, true)) queue_event(What::paused, name);
}

void FakeProvider::set_disk_fails(const InstanceName& name, bool is) {
  {
    const Call call(*this);
    faults_[name].disk_fails = is;
  }
  if (is) pause(name);
}

void FakeProvider::roll_back_disk(const InstanceName& name) {
  const Call call(*this);
  FakeDisks::Overlay& disk = disks_.overlays.at(name);
  disk.lose_unflushed();
  disk.data.resize(disk.data.size() / 2);
  disk.bitmaps.clear();
}

void FakeProvider::set_stopped(const InstanceName& name, const HypervisorProcess& process,
                               bool is) {
  const Call call(*this);
  Vm* const vm = find(name);
  if (vm == nullptr || vm->process != process) return;
  // The hypervisor's daemon does not notice: no event.
  if (std::exchange(vm->stopped, is) != is) ++changes_;
}

void FakeProvider::kill(const InstanceName& name, const HypervisorProcess& process) {
  const Call call(*this);
  const Vm* const vm = find(name);
  if (vm == nullptr || vm->process != process) return;
  queue_event(What::died, name, vm->metadata.incarnation);
  replication_->lose_bitmaps(name);
  vms_.erase(name);
}

void FakeProvider::reboot_guest(const InstanceName& name) {
  const Call call(*this);
  Vm* const vm = find_guest(name);
  if (vm == nullptr) return;
  if (vm->connected) queue_event(What::guest_gone, name);
  boot(*vm);
}

void FakeProvider::set_guest_silent(const InstanceName& name, bool is) {
  const Call call(*this);
  faults_[name].silent = is;
}

void FakeProvider::set_lacks_shell(const InstanceName& name, bool is) {
  const Call call(*this);
  faults_[name].lacks_shell = is;
}

void FakeProvider::set_frozen(const InstanceName& name, bool is) {
  const Call call(*this);
  faults_[name].frozen = is;
}

void FakeProvider::leave_frozen(const InstanceName& name, bool writes) {
  const Call call(*this);
  Vm* const vm = find_guest(name);
  if (vm == nullptr) return;
  vm->guest.is_left_frozen = true;
  vm->guest.writes_since_freeze = writes ? 1 : 0;
}

void FakeProvider::set_check_reply(const InstanceName& name, CheckReply reply) {
  const Call call(*this);
  faults_[name].check_reply = std::move(reply);
}

void FakeProvider::hang_guest(const InstanceName& name) {
  const Call call(*this);
  if (Vm* const vm = find_guest(name); vm != nullptr) vm->guest.hangs = true;
}

void FakeProvider::set_ignores_shutdown(const InstanceName& name, bool is) {
  const Call call(*this);
  faults_[name].ignores_shutdown = is;
}

void FakeProvider::set_script(const InstanceName& name, ScriptPurpose::Kind kind,
                              const RoleName& role, ScriptResult result) {
  const Call call(*this);
  scripts_[{name, kind, role}] = std::move(result);
}

std::vector<std::string> FakeProvider::calls() const {
  const std::lock_guard lock(mutex_);
  return calls_;
}

std::map<InstanceName, FakeProvider::VmSnapshot> FakeProvider::vms() const {
  const std::lock_guard lock(mutex_);
  const Time now = now_();
  std::map<InstanceName, VmSnapshot> copies;
  for (const auto& [name, vm] : vms_) {
    const bool stalled = vm.is_stalled();
    if (vm.gone_at && *vm.gone_at <= now && !vm.stopped && !stalled) continue;
    const auto overlay = disks_.overlays.find(name);
    copies[name] = {vm.metadata.incarnation,
                    vm.process,
                    !vm.paused && !vm.stopped,
                    vm.metadata.new_disk,
                    overlay == disks_.overlays.end() ? 0 : overlay->second.number,
                    vm.arrival,
                    vm.source_kept_running,
                    overlay != disks_.overlays.end() && overlay->second.was_replica,
                    stalled,
                    {},
                    vm.pool_client};
    for (const auto& [generation, link] : vm.links) {
      if (link.state == ReplicaLink::State::attached) copies[name].attached.insert(generation);
    }
  }
  return copies;
}

std::map<InstanceName, std::uint64_t> FakeProvider::overlays() const {
  const std::lock_guard lock(mutex_);
  std::map<InstanceName, std::uint64_t> numbers;
  for (const auto& [name, overlay] : disks_.overlays) {
    if (!disks_.arriving.contains(name)) numbers[name] = overlay.number;
  }
  return numbers;
}

std::uint64_t FakeProvider::changes() const {
  const std::lock_guard lock(mutex_);
  return changes_;
}

}  // namespace cierzo
