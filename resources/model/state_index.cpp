#include "resources/model/state_index.hpp"

#include <algorithm>
#include <tuple>

#include "resources/common/lookup.hpp"
#include "resources/model/late_writes.hpp"

namespace cierzo {
namespace {

constexpr std::size_t npos = ObservedByName::npos;

std::string wait_for_fencing(const HostView& lost, OnIsolation on_isolation) {
  return on_isolation == OnIsolation::ignore
             ? "host " + lost.name +
                   " is lost but not fenced, and this VM may still run there (on_isolation: "
                   "ignore). If the host is powered off, run: agentctl host confirm-lost " +
                   lost.name
             : "host " + lost.name + " is lost; waiting for it to release the shared disk";
}

// Makes the instance wait if its storage is open to the late writes of the lost host.
void await_power_fencing(const ClusterState& cluster, const Instance& instance,
                         const HostView& lost, Copies& copies) {
  const std::string source = find_late_write_source(cluster, instance, lost);
  if (source.empty()) return;
  copies.unfenced = &lost;
  copies.unknown = "host " + lost.name + " is lost, and its late writes could damage " + source +
                   ". Unless a fence agent cuts its power, power it off and run: agentctl host "
                   "confirm-lost " +
                   lost.name;
}

std::string lost_in_maintenance(const HostView& host) {
  return "host " + host.name + " is " + describe_loss(host) +
         ", but failover is suspended while it is in maintenance. To fail over, run: "
         "agentctl maintenance off " +
         host.name;
}

std::string on_stopped_host(const char* what, const HostView& host) {
  if (host.vacated) return "its disk is on " + host.name + ", whose agent has just been stopped";
  return std::string(what) + " is on " + host.name +
         ", whose agent is stopped. Start agentd there, or if the host is powered off, run: "
         "agentctl host confirm-lost " +
         host.name;
}

// Orders VMs and disks by age. A disk of unknown age follows those of known age, and an unused disk
// comes last.
bool newer(const Observed* a, const Observed* b) {
  if (a->disk_unused != b->disk_unused) return b->disk_unused;
  if (a->incarnation != b->incarnation) return a->incarnation > b->incarnation;
  return a->host < b->host;
}

bool is_unfenced(const HostView& lost, OnIsolation on_isolation, bool shares_storage) {
  switch (lost.fencing_status) {
    case FencingStatus::proven:
      return false;
    case FencingStatus::disks_released:
      return on_isolation == OnIsolation::ignore;
    case FencingStatus::lease_expired:
      return on_isolation == OnIsolation::ignore || shares_storage;
  }
  return true;
}

Copies copies_in_cloud(const CloudLaunch& launch, const Observed& vm) {
  Copies copies;
  copies.launch = &launch;
  if (vm.presence == Presence::present) {
    copies.live = {&vm};
    copies.newest_is_live = true;
  } else {
    copies.unknown =
        launch.instance.value + " is in cloud " + launch.cloud +
        (launch.is_ending() ? " and is being terminated" : " and is not connected yet");
  }
  return copies;
}

}  // namespace

std::string why_unreachable(const HostView& host) {
  if (host.fencing_due != Time{}) {
    return "host " + host.name +
           " is unreachable and cannot self-fence, because its guard was not running. If the host "
           "is powered off, run: agentctl host confirm-lost " +
           host.name;
  }
  if (host.unjoined) {
    return "host " + host.name + " has not joined the recovered cluster (see agentctl host list)";
  }
  if (host.state == HostState::unreachable)
    return "host " + host.name + " is unreachable but not yet lost";
  if (host.disk_health.stalled) return "the disk of host " + host.name + " hangs";
  const std::string why = host.hypervisor_error.empty() ? "" : ": " + host.hypervisor_error;
  if (host.disks_unreadable) return "the storage of host " + host.name + " is unavailable" + why;
  if (!host.hypervisor_answers || !why.empty()) {
    return "the hypervisor of host " + host.name + " is not responding" + why;
  }
  return "host " + host.name + " has not reported yet";
}

bool is_in_suspended_class(const HostView& host, const Observed& vm) {
  return StateIndex::answers(host) && vm.presence == Presence::unknown && vm.has_local_disk &&
         !host.capacity.space_of(vm.storage_class).problem.empty();
}

std::string describe_unreadable_file(const HostView& host, const InstanceName& name) {
  return "its copy on " + host.name + " is unusable: " + host.unreadable_files.at(name);
}

std::string describe_suspension(const HostView& host, const Observed& vm) {
  return "storage class " + print_class(vm.storage_class) + " of host " + host.name + " hangs";
}

bool may_still_run_on(const HostView& lost, const Observed& vm) {
  return is_unfenced(lost, vm.on_isolation,
                     storage_traits(vm.disk).needs_fencing || vm.external_disks);
}

bool may_still_run_on(const HostView& lost, const Instance& instance) {
  return is_unfenced(
      lost, instance.on_isolation,
      storage_traits(instance.disk).needs_fencing || fails_over_with_external_disks(instance));
}

bool is_certainly_off(const HostView* host) {
  return !host || (host->state == HostState::lost && host->fencing_status == FencingStatus::proven);
}

ObservedByName::ObservedByName(const std::vector<Observed>& observed)
    : observed_(observed), next_(observed.size(), npos) {
  std::size_t size = 16;
  while (size < 2 * observed.size()) size *= 2;
  slots_.resize(size);
  for (std::size_t i = observed.size(); i-- > 0;) {
    const std::string_view name = observed[i].name.value;
    const std::size_t hash = std::hash<std::string_view>{}(name);
    Slot& slot = slots_[find(name, hash)];
    if (slot.first != empty) next_[i] = slot.first;
    slot = {static_cast<std::uint32_t>(hash), static_cast<std::uint32_t>(i)};
  }
}

// Returns the name's slot, or the empty slot where it belongs.
std::size_t ObservedByName::find(std::string_view name, std::size_t hash) const {
  const std::size_t mask = slots_.size() - 1;
  std::size_t at = hash & mask;
  for (; slots_[at].first != empty; at = (at + 1) & mask) {
    const Slot& slot = slots_[at];
    if (slot.hash == static_cast<std::uint32_t>(hash) && observed_[slot.first].name.value == name) {
      break;
    }
  }
  return at;
}

std::size_t ObservedByName::first(std::string_view name) const {
  const Slot& slot = slots_[find(name, std::hash<std::string_view>{}(name))];
  return slot.first == empty ? npos : slot.first;
}

StateIndex::StateIndex(const ClusterState& cluster)
    : cluster_(cluster), by_name_(cluster.observed) {
  hosts_.reserve(cluster.hosts.size());
  for (const HostView& host : cluster.hosts) {
    hosts_.emplace(host.id.value, &host);
    const bool keeps_them = host.state == HostState::stopped ||  //
                            (host.state == HostState::lost && host.maintenance);
    for (const InstanceName& name : host.instances_at_stop) {
      if (keeps_them) stopped_with_.emplace(name.value, &host);
    }
    for (const Replica& replica : host.replicas) {
      replicas_[replica.instance.value].push_back({&host, &replica});
    }
    for (const Standby& standby : host.standbys) {
      auto& all = standbys_[standby.instance.value];
      all.insert(standby.state == Standby::State::ready ? all.begin() : all.end(),
                 HostedStandby{&host, &standby});
    }
    if (host.inventory_known || host.state == HostState::stopped || host.vacated) continue;
    (host.state == HostState::lost ? unreported_lost_ : unreported_).push_back(&host);
  }
  for (auto& [name, replicas] : replicas_) {
    std::ranges::stable_sort(replicas, std::greater{}, [](const HostedReplica& hosted) {
      return hosted.replica->generation;
    });
  }
  for (const auto& [name, record] : cluster.releases) {
    const HostView* on = host(record.host);
    if (on && !answers(*on)) silent_releases_.emplace(name.value, on);
  }
  declared_.resize(cluster.observed.size());
  for (const DesiredResource& desired : cluster.desired) {
    offsets_.push_back(first_of_.size());
    for (const Instance& instance : desired.instances) {
      const std::size_t first = by_name_.first(instance.name.value);
      first_of_.push_back(first);
      if (first != npos) declared_[first] = true;
    }
  }
  for (const InFlight& command : cluster.in_flight) {
    const HostView* on = host(command.action.on);
    // An image transfer to one host must not block the instance's VM on another. Replication runs
    // beside the instance's other commands, but a promotion changes its disk.
    const ActionSpec& work = command.action.work;
    if (!on || std::holds_alternative<CopyImage>(work) || is_for_standby(work)) continue;
    // A cancellation must not hide the migration.
    if (std::holds_alternative<CancelMigration>(work)) continue;
    if (std::holds_alternative<SetGuarding>(work)) continue;
    // See rule 37.4 (ignoring the hung host).
    if (on->disk_health.fenced.contains(command.action.instance)) continue;
    if (std::holds_alternative<Replicate>(work)) {
      replicating_.emplace(command.action.instance.value, &command.action);
      if (!is_promotion(work)) continue;
    }
    if (on->state == HostState::lost) {
      const auto* start = std::get_if<StartVm>(&command.action.work);
      if (!start || (!may_still_run_on(*on, start->instance) &&
                     find_late_write_source(cluster, start->instance, *on).empty()))
        continue;
    }
    in_flight_.emplace(command.action.instance.value, &command);
  }
}

const std::vector<HostedStandby>& StateIndex::standbys(const InstanceName& name) const {
  static const std::vector<HostedStandby> none;
  const auto found = standbys_.find(name.value);
  return found == standbys_.end() ? none : found->second;
}

ResourceName StateIndex::resource_of(const InstanceName& name) const {
  if (resources_.empty()) {
    for (const DesiredResource& desired : cluster_.desired) {
      for (const Instance& instance : desired.instances)
        resources_[instance.name.value] = &instance.resource;
    }
  }
  if (const auto found = resources_.find(name.value); found != resources_.end())
    return *found->second;
  for (const Observed* seen : observed(name)) {
    if (!seen->resource.value.empty()) return seen->resource;
  }
  return replicas(name).empty() ? ResourceName{} : replicas(name).front().replica->resource;
}

const ReleaseRecord* StateIndex::find_released_vm_by_address(const std::string& address) const {
  if (released_addresses_.empty()) {
    for (const auto& [name, record] : cluster_.releases) {
      if (is_certainly_off(host(record.host))) continue;
      for (const std::string& released : record.addresses) released_addresses_[released] = &record;
    }
  }
  return value_or(released_addresses_, address);
}

const HostView* StateIndex::host(HostId id) const { return value_or(hosts_, id.value); }

std::string StateIndex::host_name(HostId id) const {
  const HostView* found = host(id);
  return found ? found->name : "host " + std::to_string(id.value);
}

std::vector<const Observed*> StateIndex::undeclared() const {
  std::vector<const Observed*> all;
  by_name_.for_each([&](std::size_t first) {
    if (declared_[first]) return;
    for (std::size_t i = first; i != npos; i = by_name_.next(i)) {
      all.push_back(&cluster_.observed[i]);
    }
  });
  const auto key = [](const Observed* observed) {
    const bool is_disk = observed->presence == Presence::absent;
    return std::tuple(std::string_view(observed->name.value), is_disk, observed->incarnation,
                      observed->host);
  };
  std::ranges::sort(all, {}, key);
  return all;
}

const Observed* StateIndex::may_run(const InstanceName& name) const {
  if (const Observed* vm = find_value(cluster_.cloud.vms, name)) return vm;
  const Observed* newest = nullptr;
  for (std::size_t i = by_name_.first(name.value); i != npos; i = by_name_.next(i)) {
    const Observed& seen = cluster_.observed[i];
    const HostView* on = host(seen.host);
    if (seen.presence == Presence::absent || !on || on->state == HostState::lost) continue;
    // The lower host ID breaks a tie, so that the order of the reports does not matter.
    if (!newest ||
        std::tie(seen.incarnation, newest->host) > std::tie(newest->incarnation, seen.host))
      newest = &seen;
  }
  return newest;
}

std::vector<const Observed*> StateIndex::observed(const InstanceName& name) const {
  std::vector<const Observed*> all;
  for (std::size_t i = by_name_.first(name.value); i != npos; i = by_name_.next(i)) {
    if (host(cluster_.observed[i].host)) all.push_back(&cluster_.observed[i]);
  }
  std::ranges::sort(all, {}, &Observed::host);
  return all;
}

const InFlight* StateIndex::in_flight(const InstanceName& name) const {
  return value_or(in_flight_, name.value);
}

const Action* StateIndex::replicating(const InstanceName& name, HostId on) const {
  for (auto [at, end] = replicating_.equal_range(name.value); at != end; ++at) {
    if (at->second->on == on) return at->second;
  }
  return nullptr;
}

const std::vector<HostedReplica>& StateIndex::replicas(const InstanceName& name) const {
  static const std::vector<HostedReplica> none;
  const auto found = replicas_.find(name.value);
  return found == replicas_.end() ? none : found->second;
}

bool StateIndex::answers(const HostView& host) {
  return host.state == HostState::online && host.inventory_known && host.hypervisor_answers;
}

void StateIndex::add_copy(const Observed& seen, const Instance& instance, Copies& copies) const {
  const HostView* on = host(seen.host);
  if (!on) return;  // The host was removed from the cluster.
  // A completed live migration counts whatever has happened to its source since.
  const bool left = seen.presence == Presence::absent &&
                    seen.outgoing_migration.state == OutgoingMigration::State::left;
  if (left && !is_from_deleted_resource(instance, seen.outgoing_migration.copy) &&
      (!copies.left || copies.left->outgoing_migration.copy < seen.outgoing_migration.copy)) {
    copies.left = &seen;
  }
  const bool skips_fencing =
      on->disk_health.hung && has(cluster_.mutations, Mutation::rule_37_3_unfenced);
  // See rule 37.3 (fencing a hung VM).
  if (on->disk_health.fenced.contains(seen.name) || skips_fencing) return;
  if (on->state == HostState::lost) {
    if (seen.presence == Presence::absent && !seen.has_local_disk) return;
    if (seen.arrival == Arrival::no) {
      copies.lost_newest = std::max(copies.lost_newest, seen.incarnation);
    }
    const bool ran = seen.presence != Presence::absent;
    // A recovered catalog may lack the record.
    if (seen.guarding == Guarding::released) add_release(on, copies);
    if (ran && may_still_run_on(*on, seen)) {
      copies.unknown = wait_for_fencing(*on, seen.on_isolation);
      copies.unfenced = on;
    }
    if (ran) await_power_fencing(cluster_, instance, *on, copies);
    copies.lost = on;
    copies.lost_seen = true;
    copies.lost_unconfirmed = copies.lost_unconfirmed || !on->confirmed_lost;
    // The maintenance does not concern an instance that had failed over before it began.
    const auto is_newer = [&](const Observed* other) {
      return other->incarnation > seen.incarnation && !other->disk_unused;
    };
    if (on->maintenance && std::ranges::none_of(observed(seen.name), is_newer))
      copies.unknown = lost_in_maintenance(*on);
  } else if (on->state == HostState::stopped) {
    // A disk counts like a VM. A start elsewhere would use an empty disk, and this one would be
    // removed as stale when the host returns.
    if (seen.presence != Presence::absent) {
      copies.unknown = on_stopped_host("the VM", *on);
    } else if (seen.has_local_disk && storage_traits(instance.disk).managed) {
      copies.unknown = on_stopped_host("its disk", *on);
    }
  } else if (!answers(*on)) {
    // An entry without a VM or disk is irrelevant. An unanswered start is a command in flight.
    if (seen.presence == Presence::absent && !seen.has_local_disk && seen.arrival == Arrival::no)
      return;
    copies.unknown = why_unreachable(*on);
    if (on->fencing_due != Time{}) copies.unfenced = on;
    copies.on_unreachable_host =
        copies.on_unreachable_host ||
        (on->state == HostState::unreachable && on->fencing_due == Time{} && !on->unjoined);
  } else if (is_in_suspended_class(*on, seen)) {
    copies.unknown = describe_suspension(*on, seen);
  } else if (seen.presence == Presence::unknown && on->unreadable_files.contains(seen.name)) {
    copies.unknown = describe_unreadable_file(*on, seen.name);
  } else if (seen.presence == Presence::unknown) {
    copies.unknown = "host " + on->name + " cannot determine whether the VM is running";
  } else if (is_from_deleted_resource(instance, seen.incarnation) &&
             (seen.presence == Presence::present || seen.has_local_disk ||
              seen.arrival != Arrival::no)) {
    copies.predecessors.push_back(&seen);
  } else {
    copies.tried.push_back(&seen);
    if (seen.arrival != Arrival::no)
      copies.arrivals.push_back(&seen);
    else if (seen.presence == Presence::present)
      copies.live.push_back(&seen);
    else if (seen.has_local_disk && storage_traits(instance.disk).managed)
      copies.disks.push_back(&seen);
  }
}

void StateIndex::add_release(const HostView* on, Copies& copies) const {
  if (is_certainly_off(on) || has(cluster_.mutations, Mutation::rule_35_3_counts_as_fenced)) return;
  if (on->state == HostState::lost) {
    copies.released_on = on;
    copies.unknown = "its disk is on " + on->name +
                     ", which is lost, and the VM may still run there. Bring the host back, or "
                     "power it off and run: agentctl host confirm-lost " +
                     on->name;
  } else if (copies.unknown.empty()) {
    copies.unknown =
        on->state == HostState::stopped ? on_stopped_host("the VM", *on) : why_unreachable(*on);
  }
}

void StateIndex::add_unreported_hosts(const Instance& instance, Copies& copies) const {
  if (!unreported_.empty())
    copies.unknown = "the VM may be on " + unreported_.front()->name + ": " +
                     why_unreachable(*unreported_.front());
  for (const HostView* unreported : unreported_) {
    if (unreported->fencing_due != Time{}) copies.unfenced = unreported;
  }
  if (const HostView* host = value_or(stopped_with_, instance.name.value)) {
    copies.unknown = host->state == HostState::lost ? lost_in_maintenance(*host)
                                                    : on_stopped_host("the VM", *host);
  }
  for (const HostView* lost : unreported_lost_) {
    if (!copies.lost) copies.lost = lost;
    copies.lost_unconfirmed = copies.lost_unconfirmed || !lost->confirmed_lost;
    if (may_still_run_on(*lost, instance)) {
      copies.unknown = wait_for_fencing(*lost, instance.on_isolation);
      copies.unfenced = lost;
    }
    await_power_fencing(cluster_, instance, *lost, copies);
  }
}

Copies StateIndex::copies(std::size_t resource, std::size_t which) const {
  return copies_from(first_of_[offsets_[resource] + which],
                     cluster_.desired[resource].instances[which]);
}

Copies StateIndex::copies(const Instance& surplus) const {
  return copies_from(by_name_.first(surplus.name.value), surplus);
}

// `first` is the index of the instance's first Observed, or npos.
Copies StateIndex::copies_from(std::size_t first, const Instance& instance) const {
  const CloudState& cloud = cluster_.cloud;
  if (const auto vm = cloud.vms.find(instance.name); vm != cloud.vms.end()) {
    return copies_in_cloud(cloud.launches.at(instance.name), vm->second);
  }
  Copies copies;
  add_unreported_hosts(instance, copies);
  if (!silent_releases_.empty())
    add_release(value_or(silent_releases_, instance.name.value), copies);
  if (first == npos) return copies;
  if (by_name_.next(first) == npos) {  // The common case.
    add_copy(cluster_.observed[first], instance, copies);
    copies.newest_is_live = !copies.live.empty();
    return copies;
  }
  // The result must not depend on the order in which the hosts have reported.
  const std::vector<const Observed*> all = observed(instance.name);
  for (const Observed* seen : all) add_copy(*seen, instance, copies);
  std::ranges::sort(copies.live, newer);
  std::ranges::sort(copies.disks, newer);
  std::ranges::stable_sort(copies.arrivals, std::greater{}, &Observed::arrival);
  if (copies.live.empty()) return copies;
  const auto hides_a_newer_one = [&](const Observed* seen) {
    const HostView* on = host(seen->host);
    const bool unseen = on && on->state != HostState::lost && seen->presence != Presence::absent &&
                        (!answers(*on) || seen->presence == Presence::unknown);
    // The destination of a live migration has the same incarnation, but has never run.
    // (rule 24: migration switchover)
    const bool is_other = seen->arrival == Arrival::no;
    const Incarnation& live = copies.live.front()->incarnation;
    return unseen && (seen->incarnation > live || (is_other && seen->incarnation == live));
  };
  copies.newest_is_live = copies.unknown.empty() || std::ranges::none_of(all, hides_a_newer_one);
  return copies;
}

std::optional<std::size_t> pool_rank(const Instance& instance, const HostView& host) {
  if (instance.pool.empty()) return 0;
  for (std::size_t rank = 0; rank < instance.pool.size(); ++rank) {
    if (instance.pool[rank] == host.name || instance.pool[rank] == host.address) return rank;
  }
  return std::nullopt;
}

}  // namespace cierzo
