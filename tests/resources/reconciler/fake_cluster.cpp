#include "tests/resources/reconciler/fake_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

#include "resources/desired/desired.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/providers/replication.hpp"
#include "resources/schema/type_parser.hpp"
#include "resources/storage/records.hpp"

namespace cierzo::test {
namespace {

std::shared_ptr<const Type> read(const std::map<std::string, std::string>& files) {
  TypeRead read = read_type(files, "fake");
  for (const auto& diagnostic : read.diagnostics) ADD_FAILURE() << to_string(diagnostic);
  return std::make_shared<const Type>(std::move(read.type.value()));
}

// True when the spec digest names another image. A VM that a scenario created directly has no
// digest.
}  // namespace

std::shared_ptr<const Type> shop_type() {
  static const auto type = read({{"type.yaml", R"(
type: shop
roles:
  database: {count: 1, start: go, stop: halt, health_check: {run: look, failure_threshold: 3}}
  server:   {count: 0.., after: [database], start: go, stop: halt, health_check: {run: look}}
  balancer:
    {count: 0..1, after: [server], subscribe: [server],
     start: go, stop: halt, health_check: {run: look}}
)"},
                                 {"go", "start"},
                                 {"halt", "stop"},
                                 {"look", "check"}});
  return type;
}

std::shared_ptr<const Type> vault_type() {
  static const auto type = read({{"type.yaml", R"(
type: vault
roles:
  store: {count: 1.., start: go, health_check: {run: look}, stateful: true}
)"},
                                 {"go", "start"},
                                 {"look", "check"}});
  return type;
}

std::shared_ptr<const Type> frail_type() {
  static const auto type = read({{"type.yaml", R"(
type: frail
roles:
  app: {count: 1.., start: go, health_check: {run: look}, max_attempts: 2}
)"},
                                 {"go", "start"},
                                 {"look", "check"}});
  return type;
}

std::shared_ptr<const Type> farm_type() {
  static const auto type = read({{"type.yaml", R"(
type: farm
attributes: {port: {kind: port, default: 80}}
roles:
  head: {count: 1, start: go, stop: halt, health_check: {run: look}}
  node:
    count: 0..
    after: [head]
    start: go
    stop: halt
    drain: {run: ask, interval: 5s, deadline: 60s}
    metrics: {run: count, interval: 10s}
    member_of: {head: {join: add, leave: remove}}
)"},
                                 {"go", "start"},
                                 {"halt", "stop"},
                                 {"look", "check"},
                                 {"ask", "drain"},
                                 {"count", "metrics"},
                                 {"add", "join"},
                                 {"remove", "leave"}});
  return type;
}

std::shared_ptr<const Type> bell_type() {
  static const auto type = read({{"type.yaml", R"(
type: bell
roles:
  board: {count: 1}
  guest: {count: 0.., start: go, member_of: {board: {join: add, leave: remove}}}
)"},
                                 {"go", "start"},
                                 {"add", "join"},
                                 {"remove", "leave"}});
  return type;
}

std::shared_ptr<const Type> talk_type() {
  static const auto type = read({{"type.yaml", R"(
type: talk
roles:
  source: {count: 1, start: go, outputs: {port: {}, token: {secret: true}}}
  listener: {count: 1.., after: [source], subscribe: [source], start: go}
  bystander: {count: 0.., after: [source], start: go, outputs: {port: {}}}
)"},
                                 {"go", "start"}});
  return type;
}

std::shared_ptr<const Type> appliances_type() {
  static const auto type = read({{"type.yaml", R"(
type: appliances
roles:
  nas: {count: 1, stateful: true}
  app: {count: 1, after: [nas]}
)"}});
  return type;
}

std::shared_ptr<const Type> plain_type() {
  static const auto type = read({{"type.yaml", "type: plain\nroles:\n  vm: {count: 1..}\n"}});
  return type;
}

HostView& FakeCluster::add_host(const std::string& name, std::uint64_t memory_mib, int cpus) {
  HostView host;
  host.id = HostId{static_cast<std::uint32_t>(hosts_.size() + 1)};
  host.name = name;
  host.address = "192.168.0." + std::to_string(host.id.value);
  host.state = HostState::online;
  host.inventory_known = true;
  host.capacity.memory_total_kib = host.capacity.memory_free_kib = memory_mib * 1024;
  host.capacity.cpus_total = host.capacity.cpus_free = cpus;
  host.images["vm.qcow2"] = "1";
  hosts_.push_back(host);
  return hosts_.back();
}

void FakeCluster::declare(std::shared_ptr<const Resource> resource,
                          std::shared_ptr<const Type> type) {
  const std::string name = resource->name.value;
  if (const auto before = desired_.find(name); before != desired_.end()) {
    auto merged = std::make_shared<Resource>(*resource);
    std::set<std::string> taken;
    for (const auto& [role, spec] : merged->roles) {
      for (const Slot& slot : spec.slots) taken.insert(slot.address);
    }
    carry_over_leaving_slots(*before->second.resource, *merged, *type, taken);
    resource = std::move(merged);
  }
  desired_[name] = make_desired(std::move(resource), std::move(type), desired_[name].outputs);
}

void FakeCluster::forget(const std::string& resource) { desired_.erase(resource); }

void FakeCluster::retype(const std::string& resource,
                         const std::map<std::string, std::string>& texts) {
  DesiredResource& desired = desired_.at(resource);
  auto files = desired.type->files;
  for (const auto& [script, text] : texts) files.at(script == "start" ? "go" : "look") = text;
  desired = make_desired(desired.resource, read(files), desired.outputs);
}

std::string FakeCluster::scale(const std::string& name,
                               const std::map<std::string, std::string>& roles) {
  DesiredResource& desired = desired_.at(name);
  std::map<std::string, int> wanted;
  for (const auto& [role, number] : roles) wanted[role] = std::stoi(number);
  auto resource = std::make_shared<Resource>(*desired.resource);
  std::string text;
  const Loads loads = loads_of(cluster(), ResourceName{name});
  for (const auto& error : cierzo::scale(*resource, *desired.type, wanted, loads))
    text += error + "\n";
  desired = make_desired(std::move(resource), desired.type, desired.outputs);
  return text;
}

void FakeCluster::forget_counts(const std::string& instance, const std::string& host_name_) {
  Observed& copy = this->copy(instance, host_name_);
  copy.resets = 0;
  for (auto& [role, seen] : copy.roles) {
    seen.start = {};
    seen.restarts = 0;
    seen.health = Health::unknown;
  }
}

std::uint64_t FakeCluster::memory_used(HostId id) const {
  std::uint64_t used = 0;
  for (const auto& [key, copy] : copies_) {
    const auto memory = memory_.find(key.first);
    if (copy.host == id && copy.presence == Presence::present && memory != memory_.end()) {
      used += memory->second;
    }
  }
  return used;
}

ClusterState FakeCluster::cluster() const {
  ClusterState cluster;
  for (const auto& [name, desired] : desired_) cluster.desired.push_back(desired);
  cluster.hosts = hosts_;
  // All VMs name one image here. A shared disk stands for a file of the VM's own, which every host
  // sees.
  const auto give_own_disk = [&](Instance& instance) {
    if (instance.disk != Disk::shared) return;
    const std::string& source = instance.external_disks.front().source = instance.name.value;
    for (HostView& host : cluster.hosts) host.storage.emplace(source, "shared:" + source);
  };
  for (DesiredResource& desired : cluster.desired) {
    for (Instance& instance : desired.instances.edit()) give_own_disk(instance);
    for (auto& [name, surplus] : desired.surplus.edit()) give_own_disk(surplus);
  }
  cluster.disk_records = disk_records;
  for (HostView& host : cluster.hosts) {
    if (host.storage.contains(pool_source)) host.pool.disks.assign(pooled_.begin(), pooled_.end());
  }
  for (HostView& host : cluster.hosts) {
    const std::uint64_t used = memory_used(host.id);
    const std::uint64_t physical =
        host.capacity.memory_free_kib + host.capacity.memory_reserved_kib;
    host.capacity.memory_returning_kib = physical - std::min(physical, used);
    host.capacity.memory_free_kib -= std::min(host.capacity.memory_free_kib, used);
  }
  for (const auto& [key, copy] : copies_) {
    const HostView& host = hosts_.at(copy.host.value - 1);
    if (!host.inventory_known) continue;
    cluster.observed.push_back(copy);
    const bool sure = host.state == HostState::online && host.hypervisor_answers;
    if (!sure && copy.presence == Presence::present) {
      cluster.observed.back().presence = Presence::unknown;
    }
  }
  cluster.unreadable = unreadable;
  cluster.breakers = breakers;
  cluster.recovered = recovered;
  cluster.jobs.backing_up = backing_up;
  cluster.jobs.scrubs = scrubs;
  cluster.expired_slow_replicas = expired_slow_replicas;
  cluster.jobs.snapshots = lacks_records ? nullptr : snapshots;
  cluster.lacks_records = lacks_records;
  cluster.in_flight = in_flight;
  cluster.awaited.images = images_awaited;
  cluster.policy.mass_failure_share = mass_failure_share;
  cluster.policy.starts_max = starts_max;
  cluster.policy.host_starts_max = host_starts_max;
  cluster.policy.failover_hosts = reserve;
  cluster.move = move;
  cluster.outage = outage;
  cluster.maintenance = maintenance;
  cluster.now = now;
  return cluster;
}

HostView& FakeCluster::host(const std::string& name) {
  for (HostView& host : hosts_) {
    if (host.name == name) return host;
  }
  ADD_FAILURE() << "no host " << name;
  return hosts_.front();
}

std::string FakeCluster::host_name(HostId id) const { return hosts_.at(id.value - 1).name; }

Observed& FakeCluster::copy(const std::string& instance, const std::string& host_name_) {
  const HostId id = host(host_name_).id;
  Observed& copy = copies_[{instance, id.value}];
  copy.name.value = instance;
  copy.host = id;
  if (copy.presence == Presence::unknown) copy.presence = Presence::absent;
  return copy;
}

const Observed* FakeCluster::find(const std::string& instance, HostId host) const {
  const auto found = copies_.find({instance, host.value});
  return found == copies_.end() ? nullptr : &found->second;
}

void FakeCluster::erase(const std::string& instance, const std::string& host_name_) {
  copies_.erase({instance, host(host_name_).id.value});
}

Observed* FakeCluster::present(const InstanceName& name, HostId on) {
  const auto found = copies_.find({name.value, on.value});
  const bool is = found != copies_.end() && found->second.presence == Presence::present;
  return is ? &found->second : nullptr;
}

void FakeCluster::reboot_guest(Observed& copy) {
  copy.network_digest.clear();
  set_answers(copy, guests_boot_at_once);
  copy.silence = {};
  copy.since = now;
  for (auto& [role, seen] : copy.roles) {
    seen.configured_digest.clear();
    seen.outputs.clear();
    seen.load.reset();
    seen.stopped_digest.clear();
    seen.draining = Draining::no;
    seen.health = Health::unknown;
    seen.failures = 0;
  }
  for (Joined& joined : copy.joined) joined.digest.clear();
}

void FakeCluster::heal() {
  for (auto& [key, copy] : copies_) {
    for (auto& [role, seen] : copy.roles) {
      if (seen.health == Health::failing) seen.health = Health::passing;
    }
  }
}

void FakeCluster::start(const StartVm& work, HostId on) {
  Observed& copy = this->copy(work.instance.name.value, host_name(on));
  if (broken_starts.count({work.instance.name.value, host_name(on)}) != 0) {
    ++copy.start.count;
    copy.start.last = now;
    copy.start.error = "no space left on device";
    return;
  }
  const bool had_disk = copy.has_local_disk && !work.new_disk;
  Observed started;
  started.name = copy.name;
  started.host = on;
  if (had_disk) {  // The failure counts stay with the disk.
    started.resets = copy.resets;
    started.new_disk = copy.new_disk;
    started.roles = copy.roles;
    started.joined = copy.joined;
  }
  // Another image needs a new disk. The old one is retained and no longer reported.
  const bool other_image =
      had_disk && copy.spec.is_known() && copy.spec.image != work.instance.image;
  started.new_disk = started.new_disk || work.new_disk || other_image;
  started.resource = work.instance.resource;
  started.presence = Presence::present;
  started.has_local_disk = !storage_traits(work.instance.disk).pooled;
  if (!started.has_local_disk) pooled_.insert(copy.name);
  started.incarnation = {{term, HostId{1}}, ++sequence};
  started.spec = work.instance.spec;
  started.on_isolation = work.instance.on_isolation;
  started.disk = work.instance.disk;
  started.started_with_address = work.instance.address;
  copy = started;
  memory_[work.instance.name.value] = work.instance.memory_kib;
  reboot_guest(copy);
}

void FakeCluster::stop(const InstanceName& name, const StopVm& work, HostId on) {
  Observed* copy = present(name, on);
  if (!copy || copy->incarnation != work.incarnation) return;
  copy->presence = Presence::absent;
  set_answers(*copy, false);
  copy->checks_digest.clear();
  copy->primary = {};
  if (work.remove_disk) copies_.erase({name.value, on.value});
}

void FakeCluster::run(const InstanceName& name, const RunScript& work, HostId on) {
  Observed* copy = present(name, on);
  if (!copy || copy->incarnation != work.incarnation) return;
  RoleObserved& role = copy->roles[work.role];
  if (work.kind == ScriptKind::join || work.kind == ScriptKind::leave) {
    return run_member_script(*copy, work);
  }
  if (work.kind == ScriptKind::drain) {
    if (role.draining == Draining::no) role.drain_since = now;
    role.draining = Draining::asked;
    role.configured_digest.clear();
  }
  if (broken_scripts.count({name.value, work.role.value}) != 0) {
    Failure& failure = work.kind == ScriptKind::start  ? role.start
                       : work.kind == ScriptKind::stop ? role.stop
                                                       : role.drain;
    ++failure.count;
    failure.last = now;
    failure.error = "line one\nport 80 is in use";
    return;
  }
  if (work.kind == ScriptKind::drain) {
    role.draining = Draining::done;
    role.drain = {};
    return;
  }
  if (work.kind == ScriptKind::stop) {
    role.stopped_digest = work.input.digest;
    role.draining = Draining::no;
    return;
  }
  role.draining = Draining::no;
  role.drain = {};
  if (role.health == Health::failing) {
    ++role.restarts;
    role.last_restart = now;
  }
  role.outputs = published[{name, work.role}];
  role.start = {};
  role.configured_digest = work.input.digest;
  role.stopped_digest.clear();
  const bool is_unhealthy = unhealthy.count({name.value, work.role.value}) != 0;
  role.health = is_unhealthy ? Health::failing : Health::passing;
  role.passing_since = now;
  role.failures = is_unhealthy ? 3 : 0;
  role.error = is_unhealthy ? "connection refused" : "";
  if (!is_unhealthy) {
    role.restarts = 0;
    copy->resets = 0;
  }
}

void FakeCluster::run_member_script(Observed& copy, const RunScript& work) const {
  const auto same = [&](const Joined& joined) {
    return joined.on == work.role && joined.member.same_as(work.member);
  };
  auto known = std::find_if(copy.joined.begin(), copy.joined.end(), same);
  if (known == copy.joined.end()) {
    known = copy.joined.insert(known, {work.role, work.member, {}, {}});
  }
  if (broken_scripts.count({copy.name.value, std::string(to_string(work.kind))}) != 0) {
    known->failure = {known->failure.count + 1, now, "line one\nno such queue"};
    known->digest.clear();
  } else if (work.kind == ScriptKind::leave) {
    copy.joined.erase(known);
  } else {
    *known = {work.role, work.member, work.input.digest, {}};
  }
}

void FakeCluster::store(const DiskRecord& record) {
  disk_records[record.instance] = record;
  if (is_blank(record)) disk_records.erase(record.instance);
}

void FakeCluster::store(const Plan& plan) {
  for (const DiskRecord& record : plan.disk_records) store(record);
  if (plan.move_over) move.reset();
  for (const CircuitBreaker& breaker : plan.opened)
    breakers[{breaker.instance, breaker.role}] = breaker;
  for (const CircuitBreakerKey& key : plan.closed) breakers.erase(key);
  std::map<std::string, std::map<RoleKey, Outputs>> kept;
  for (const RoleOutputs& outputs_entry : plan.new_outputs)
    kept[outputs_entry.resource.value][outputs_entry.key] = outputs_entry.outputs;
  for (auto& [resource, outputs] : kept) {
    DesiredResource& desired = desired_.at(resource);
    outputs.insert(desired.outputs.begin(), desired.outputs.end());
    desired = make_desired(desired.resource, desired.type, outputs);
  }
  for (const RoleKey& key : plan.obsolete_outputs) {
    for (auto& [name, desired] : desired_) {
      std::map<RoleKey, Outputs> left = desired.outputs;
      if (left.erase(key) != 0) desired = make_desired(desired.resource, desired.type, left);
    }
  }
}

void FakeCluster::migrate(Observed& copy, const MigrateVm& work) {
  copy.outgoing_migration.to = work.to;
  if (broken_scripts.contains({copy.name.value, "migration"})) {
    copy.outgoing_migration.failure = {copy.outgoing_migration.failure.count + 1, now,
                                       "line one\nthe CPUs differ"};
    return;
  }
  Observed& there = this->copy(copy.name.value, work.to_name);
  there = copy;
  there.host = work.to;
  there.run = RunState::paused;
  there.arrival = Arrival::whole;
  there.outgoing_migration = {};
  copy.presence = Presence::absent;
  set_answers(copy, false);
  copy.since = now;
  copy.outgoing_migration = {
      OutgoingMigration::State::left, work.to, copy.incarnation, 0, 0, {}, work.replica};
}

void FakeCluster::replicate(const InstanceName& name, const Replicate& work, HostView& host) {
  using Link = ReplicaLink::State;
  Observed* vm = present(name, host.id);
  const auto replica = std::ranges::find_if(host.replicas, [&](const Replica& candidate) {
    return candidate.instance == name && candidate.generation == work.generation;
  });
  const bool on_primary = work.step <= Replicate::Step::detach;
  const bool has_replica = replica != host.replicas.end();
  ASSERT_TRUE(on_primary ? vm != nullptr : has_replica != (work.step == Replicate::Step::serve));
  switch (work.step) {
    case Replicate::Step::hash:
      vm->primary.links.push_back({Link::hashed, work.generation});
      return;
    case Replicate::Step::copy:
      if (!vm->primary.link(work.generation)) vm->primary.links.emplace_back();
      vm->primary.links.back() = {copies_take_time ? Link::copying : Link::copied, work.generation};
      return;
    case Replicate::Step::attach:
      vm->primary.links.back().state = Link::attached;
      vm->primary.bitmaps.insert(work.generation);
      return;
    case Replicate::Step::detach: {
      const auto leaves = [&](const ReplicaLink& link) {
        return is_detached_by(work, link.generation);
      };
      EXPECT_GT(std::erase_if(vm->primary.links, leaves), 0U);  // rule 25.2 (drop before detach)
      vm->primary.own_disk_fails = false;
      return;
    }
    case Replicate::Step::serve: {
      Replica made{name, work.resource, work.generation, {}, false, 0, 7700, "key"};
      made.method = work.reuses == 0 ? work.method : SyncMethod::comparison;
      made.history.generation = work.reuses;
      if (work.generations.contains(work.reuses)) {
        made.method = SyncMethod::bitmap;
        std::erase_if(host.replicas, [&](const Replica& candidate) {
          return candidate.instance == name && candidate.generation == work.reuses;
        });
      }
      host.replicas.push_back(std::move(made));
      return;
    }
    case Replicate::Step::revert:
    case Replicate::Step::confirm:
      replica->complete = true;
      replica->base = work.generation;
      return;
    case Replicate::Step::digest:
      replica->digested_for = work.audit;
      return;
    case Replicate::Step::inspect:
      replica->samples[""] = {};
      [[fallthrough]];
    case Replicate::Step::stop:
      replica->port = 0;
      return;
    case Replicate::Step::promote: {
      Observed& disk = copy(name.value, host.name);
      disk.has_local_disk = true;
      disk.incarnation = {{term, HostId{1}}, ++sequence};
      [[fallthrough]];
    }
    case Replicate::Step::erase:
    case Replicate::Step::retain:
      host.replicas.erase(replica);
  }
}

void FakeCluster::perform(const Action& action) {
  const InstanceName& name = action.instance;
  Observed* copy = present(name, action.on);
  if (const auto* start_vm = std::get_if<StartVm>(&action.work))
    start(*start_vm, action.on);
  else if (const auto* stop_vm = std::get_if<StopVm>(&action.work))
    stop(name, *stop_vm, action.on);
  else if (const auto* script = std::get_if<RunScript>(&action.work))
    run(name, *script, action.on);
  else if (const auto* copy_image = std::get_if<CopyImage>(&action.work)) {
    HostView& to = hosts_.at(action.on.value - 1);
    std::erase_if(to.copies, [&](const ImageCopy& image_copy) {
      return image_copy.image == copy_image->image;
    });
    if (copies_take_time) {
      to.copies.push_back(
          {copy_image->image, copy_image->from, bytes_of(copy_image->content), 0, true, {}});
    } else {
      to.images[copy_image->image] = "1";
      to.contents[copy_image->image] = copy_image->content;
    }
  } else if (const auto* remove = std::get_if<RemoveDisk>(&action.work)) {
    if (remove->pooled)
      pooled_.erase(name);
    else if (!copy)
      copies_.erase({name.value, action.on.value});
  } else if (const auto* restore = std::get_if<RestoreDisk>(&action.work)) {
    std::erase_if(hosts_.at(action.on.value - 1).retained,
                  [&](const RetainedDisk& disk) { return disk.id == restore->id; });
  } else if (const auto* step = std::get_if<Replicate>(&action.work)) {
    replicate(name, *step, hosts_.at(action.on.value - 1));
  } else if (std::holds_alternative<FenceVm>(action.work)) {
    hosts_.at(action.on.value - 1).disk_health.fenced.insert(name);
  } else if (!copy) {
    return;
  } else if (const auto* reset = std::get_if<ResetVm>(&action.work)) {
    ++(reset->hung ? copy->hangs.count : copy->resets);
    copy->hangs.last = now;
    reboot_guest(*copy);
  } else if (const auto* migration = std::get_if<MigrateVm>(&action.work)) {
    migrate(*copy, *migration);
  } else if (const auto* resize = std::get_if<ResizeVm>(&action.work)) {
    copy->spec.memory_kib += resize->added_memory_kib;
    copy->spec.vcpus += resize->added_vcpus;
    for (const auto& [volume, bytes] : resize->disk_sizes) copy->spec.disk_sizes[volume] = bytes;
    std::erase_if(copy->spec.disk_sizes, [](const auto& size) { return size.second == 0; });
  } else if (std::get_if<PauseVm>(&action.work)) {
    copy->run = RunState::paused;
  } else if (std::get_if<Resume>(&action.work)) {
    copy->run = RunState::running;
    copy->arrival = Arrival::no;
    copy->incarnation = {{term, HostId{1}}, ++sequence};
  } else if (const auto* configure = std::get_if<Configure>(&action.work)) {
    copy->network_digest = configure->digest;
  } else if (const auto* checks = std::get_if<SetHealthChecks>(&action.work)) {
    copy->checks_digest = checks->digest;
  } else if (const auto* forget = std::get_if<ForgetFailures>(&action.work)) {
    copy->hangs = {};
    copy->roles[forget->role].start = {};
    copy->roles[forget->role].restarts = 0;
    const auto counts = [](const auto& role) { return role.second.restarts > 0; };
    if (std::none_of(copy->roles.begin(), copy->roles.end(), counts)) copy->resets = 0;
  }
}

}  // namespace cierzo::test
