#include "resources/reconciler/forecast/assumed_state.hpp"

#include <algorithm>
#include <utility>

#include "resources/scheduler/placement.hpp"
#include "resources/storage/records.hpp"

namespace cierzo::reconciler {
namespace {

// Makes the guest of a new VM serve, so that the roles that depend on it can start.
void assume_guest_serves(const DesiredResource& desired, Observed& vm) {
  const Instance* instance = find_by(desired.instances, &Instance::name, vm.name);
  if (!instance) return;
  const DesiredDigests& wanted =
      desired.wanted[static_cast<std::size_t>(instance - desired.instances.data())];
  vm.readiness = Readiness::ready;
  vm.network_digest = wanted.network_digest;
  vm.checks_digest = wanted.checks_digest;
  for (std::size_t i = 0; i < instance->roles.size(); ++i) {
    RoleObserved& role = vm.roles[instance->roles[i]];
    role.configured_digest = wanted.start_digests[i];
    role.health = Health::passing;
    role.outputs = value_or(desired.outputs, {vm.name, instance->roles[i]});
  }
}

}  // namespace

template <class Value>
Value& AssumedState::edit(Value& value) {
  undo_.emplace_back([&value, saved = value]() mutable { value = std::move(saved); });
  return value;
}

AssumedState::AssumedState(ClusterState& cluster, Incarnation newest)
    : cluster_(cluster), newest_(newest) {
  edit(cluster.now);
  edit(cluster.in_flight);
}

AssumedState::~AssumedState() {
  for (; !undo_.empty(); undo_.pop_back()) undo_.back()();
}

// The vector grows, so its entries are saved by their index.
Observed& AssumedState::edit_observed(const InstanceName& name, HostId host) {
  std::vector<Observed>& all = cluster_.observed;
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (all[i].host != host || all[i].name != name) continue;
    undo_.emplace_back([&all, i, saved = all[i]]() mutable { all[i] = std::move(saved); });
    return all[i];
  }
  undo_.emplace_back([&all] { all.pop_back(); });
  Observed& added = all.emplace_back();
  added.name = name;
  added.host = host;
  added.presence = Presence::absent;
  return added;
}

Incarnation AssumedState::next_incarnation() {
  ++newest_.sequence;
  return newest_;
}

void AssumedState::lose_hosts(const std::set<HostId>& lost) {
  for (HostView& host : cluster_.hosts) {
    // See rule 14 (lost and stopped hosts).
    if (!lost.contains(host.id) || host.state == HostState::lost ||
        host.state == HostState::stopped)
      continue;
    edit(host.is_loss_assumed) = true;
    edit(host.lost_at) = cluster_.now;
    if (host.guard_error.empty() && host.fencing_due == Time{}) {
      edit(host.state) = HostState::lost;
      edit(host.fencing_status) = FencingStatus::disks_released;
    } else {
      edit(host.state) = HostState::unreachable;
      edit(host.fencing_due) = cluster_.now;
    }
  }
}

void AssumedState::confirm_loss() {
  for (HostView& host : cluster_.hosts) {
    if (host.state != HostState::lost) continue;
    edit(host.confirmed_lost) = edit(host.in_mass_failure) = true;
    edit(host.fencing_status) = FencingStatus::proven;
  }
}

void AssumedState::finish_pending_work(const std::set<InstanceName>& instances) {
  const auto answers = [&](HostId id) {
    const HostView* host = find_by(cluster_.hosts, &HostView::id, id);
    return host != nullptr && StateIndex::answers(*host);
  };
  for (HostView& host : cluster_.hosts) {
    if (host.copies.empty() || !StateIndex::answers(host)) continue;
    for (const ImageCopy& copy : std::exchange(edit(host.copies), {})) {
      if (copy.in_progress && answers(copy.from)) add_image(host, copy.image, copy.from);
      if (!copy.in_progress) host.copies.push_back(copy);
    }
  }
  // The other commands of these instances end too, and are planned again if they are still needed.
  // A live migration keeps the capacity of its destination.
  std::erase_if(cluster_.in_flight, [&](const InFlight& command) {
    const Action& action = command.action;
    if (!answers(action.on)) return false;
    if (const auto* migrate = std::get_if<MigrateVm>(&action.work)) return !answers(migrate->to);
    const auto* copy = std::get_if<CopyImage>(&action.work);
    if (!copy && !instances.contains(action.instance)) return false;
    if (!copy || answers(copy->from)) (void)perform(action);
    return true;
  });
}

void AssumedState::store(const DiskRecord& record) {
  auto& records = cluster_.disk_records;
  const auto [stored, is_new] = records.try_emplace(record.instance);
  if (is_new) undo_.emplace_back([&records, name = record.instance] { records.erase(name); });
  edit(stored->second) = record;
}

bool AssumedState::carry_out(const Plan& plan, const std::set<HostId>& with_fence_agent) {
  bool has_changed = !plan.disk_records.empty();
  for (const DiskRecord& record : plan.disk_records) store(record);
  for (const HostId id : plan.hosts_to_fence) {
    if (!with_fence_agent.contains(id)) continue;
    HostView& host = *find_by(cluster_.hosts, &HostView::id, id);
    edit(host.state) = HostState::lost;
    edit(host.fencing_status) = FencingStatus::proven;
    edit(host.fencing_due) = {};
    has_changed = true;
  }
  for (const Action& action : plan.actions) {
    if (perform(action)) {
      has_changed = true;
    } else {
      cluster_.in_flight.push_back({action, {}});
    }
  }
  return has_changed;
}

bool AssumedState::perform(const Action& action) {
  HostView& host = *find_by(cluster_.hosts, &HostView::id, action.on);
  const ActionSpec& work = action.work;
  if (const auto* replicate = std::get_if<Replicate>(&work))
    return change_replica(host, action.instance, *replicate);
  if (const auto* start = std::get_if<StartVm>(&work)) {
    start_vm(host, *start);
  } else if (const auto* stop = std::get_if<StopVm>(&work)) {
    stop_vm(host, action.instance, *stop);
  } else if (const auto* copy = std::get_if<CopyImage>(&work)) {
    add_image(host, copy->image, copy->from);
  } else if (std::holds_alternative<Resume>(work)) {
    Observed& vm = edit_observed(action.instance, host.id);
    vm.run = RunState::running;
    vm.arrival = Arrival::no;
    vm.incarnation = next_incarnation();
  } else if (std::holds_alternative<RemoveDisk>(work)) {
    edit_observed(action.instance, host.id).has_local_disk = false;
  } else {
    return false;
  }
  return true;
}

void AssumedState::count_vm(HostView& host, const VmSpec& spec, bool is_added) {
  HostCapacity& reported = edit(host.capacity);
  FreeCapacity capacity = reported_capacity(host);
  if (is_added) {
    capacity.take(spec.memory_kib, spec.vcpus, reported.vm_overhead_kib);
  } else {
    capacity.give_back(spec.memory_kib, spec.vcpus, reported.vm_overhead_kib);
  }
  reported.memory_free_kib = capacity.memory_free_kib;
  reported.memory_returning_kib = capacity.memory_returning_kib;
  reported.cpus_free = capacity.cpus_free;
}

void AssumedState::start_vm(HostView& host, const StartVm& start) {
  const Instance& instance = start.instance;
  Observed started;
  for (const Observed& former : cluster_.observed) {
    if (former.presence == Presence::absent || former.name != instance.name) continue;
    if (former.host == host.id) return;  // The host has reported the VM of a command in flight.
    started.interfaces = former.interfaces;
    started.primary.layout = former.primary.layout;
  }
  started.name = instance.name;
  started.host = host.id;
  started.resource = instance.resource;
  started.presence = Presence::present;
  started.has_local_disk = !storage_traits(instance.disk).pooled;
  started.incarnation = next_incarnation();
  started.spec = instance.spec;
  started.disk = instance.disk;
  started.on_isolation = instance.on_isolation;
  started.storage_class = instance.storage_class;
  started.since = started.primary.since = cluster_.now;
  if (const DesiredResource* desired = cluster_.find_desired(instance.resource))
    assume_guest_serves(*desired, started);
  Observed& entry = edit_observed(instance.name, host.id);
  const bool takes_space =
      !entry.has_local_disk && storage_traits(instance.disk).copied_on_migration;
  entry = std::move(started);
  VmSpec size = instance.spec;
  size.memory_kib = reported_capacity(host).ordinary_memory_kib(instance);
  edit(host.capacity).huge_pages_free_kib -= instance.memory_kib - size.memory_kib;
  size.vcpus = instance.vcpus;
  count_vm(host, size, true);
  if (takes_space) {
    ClassCapacity* space =
        find_by(host.capacity.classes, &ClassCapacity::name, instance.storage_class);
    std::uint64_t& free_bytes = space ? space->free_bytes : host.capacity.disk_free_bytes;
    free_bytes -= std::min(free_bytes, declared_disk_bytes(instance));
  }
  if (find_by(host.standbys, &Standby::instance, instance.name)) {
    std::erase_if(edit(host.standbys),
                  [&](const Standby& standby) { return standby.instance == instance.name; });
  }
}

void AssumedState::stop_vm(HostView& host, const InstanceName& name, const StopVm& stop) {
  Observed& vm = edit_observed(name, host.id);
  if (vm.presence == Presence::present) count_vm(host, vm.spec, false);
  vm.presence = Presence::absent;
  vm.since = cluster_.now;
  vm.primary = {};
  if (stop.remove_disk || vm.arrival != Arrival::no) vm.has_local_disk = false;
  vm.arrival = Arrival::no;
}

bool AssumedState::change_replica(HostView& host, const InstanceName& name, const Replicate& work) {
  using Step = Replicate::Step;
  const auto replica = std::ranges::find_if(host.replicas, [&](const Replica& candidate) {
    return candidate.generation == work.generation && candidate.instance == name;
  });
  // A sync takes too long to help a failover, so its steps never end here.
  if (replica == host.replicas.end() || work.step <= Step::serve || work.step == Step::digest)
    return false;
  edit(host.replicas);
  if (work.step == Step::promote) {
    Observed& disk = edit_observed(name, host.id);
    disk.resource = replica->resource;
    disk.has_local_disk = true;
    disk.disk = Disk::replicated;
    disk.disk_unused = disk.disk_unfit = false;
    disk.storage_class = replica->storage_class;
    disk.incarnation = next_incarnation();
    disk.since = cluster_.now;
  }
  if (work.step == Step::promote || work.step == Step::erase || work.step == Step::retain) {
    host.replicas.erase(replica);
    return true;
  }
  if (work.step == Step::confirm || work.step == Step::revert) replica->complete = true;
  if (work.step == Step::inspect) replica->samples[""] = {};
  if (work.step != Step::confirm) replica->port = 0;
  replica->preparing = replica->reverts = false;
  return true;
}

void AssumedState::add_image(HostView& host, const std::string& image, HostId from) {
  const HostView& source = *find_by(cluster_.hosts, &HostView::id, from);
  edit(host.images)[image] = value_or(source.images, image);
  edit(host.contents)[image] = value_or(source.contents, image);
}

}  // namespace cierzo::reconciler
