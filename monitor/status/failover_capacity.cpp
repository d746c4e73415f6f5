#include "monitor/status/failover_capacity.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/reconciler/cloud/overflow.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/scheduler/optional_instances.hpp"
#include "resources/scheduler/replica_placement.hpp"
#include "resources/scheduler/reservations.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

// From this size on, a cluster is expected to survive the loss of a host. Two hosts would have to
// stay half empty, so they must ask for it.
constexpr std::size_t hosts_min = 3;
constexpr std::size_t named_max = 3;
// Limits the host evaluations to about 50 ms in total.
constexpr std::size_t evaluations_max = 200'000;

struct Placed {
  std::size_t resource = 0;  // ClusterState::desired
  const Instance* instance = nullptr;
};

using Locations = std::vector<std::pair<Placed, HostId>>;

void mark_as_lost(HostView& host) {
  host.state = HostState::lost;
  host.is_loss_assumed = true;
}

class CapacityCheck {
 public:
  explicit CapacityCheck(ClusterState& cluster)
      : cluster_(cluster),
        index_(cluster),
        ledger_(cluster, index_),
        siblings_(cluster.desired.size()) {}

  // Places every instance where it is or will be. Returns false if that would take too long.
  bool place_all_instances();
  // Describes the first loss of `number` hosts or of a zone for which the capacity is insufficient.
  // With `try_all` it goes on to the other losses, which completes shortage().
  Reason first_without_capacity(std::size_t number, bool try_all = false);
  [[nodiscard]] const CapacityShortage& shortage() const { return shortage_; }

 private:
  using OnHosts = std::map<HostId, int>;

  void see(std::size_t resource, const Instance& instance, std::vector<Placed>& missing);
  void put(const Placed& placed, HostId on, int count);
  [[nodiscard]] bool has_choice(const Instance& instance) const;
  [[nodiscard]] bool can_fetch_image(const Instance& instance) const;
  [[nodiscard]] std::optional<HostId> find_standby_host(const Instance& instance) const;
  Placement find(const Placed& placed, bool is_new = false);
  [[nodiscard]] const Overflow* overflow_of(const Placed& placed) const {
    return find_overflow(*cluster_.desired[placed.resource].resource, *placed.instance);
  }
  const Overflow* put_in_cloud(const Placed& placed);
  void add_replicated(const Placed& placed, HostId primary, bool is_new);
  Reason promote(const Instance& instance, std::map<HostId, FreeCapacity>& capacities);
  Reason lose(const std::vector<HostView*>& hosts, const std::string& zone = {});
  Reason describe_shortage(const std::string& loss, const std::vector<Placed>& unplaced,
                           const Reason& reason) const;
  [[nodiscard]] bool is_gone(HostId id) const {
    return !index_.host(id) || index_.host(id)->state == HostState::lost;
  }
  void move_to(const Placed& placed, HostId host);
  void undo_moves();
  const RecordedReplica* find_surviving_replica(const ReplicationRecord& record);

  ClusterState& cluster_;
  StateIndex index_;
  // The ledger refers to cluster_.hosts, so marking a host as lost excludes it.
  CapacityLedger ledger_;
  std::vector<std::map<RoleName, OnHosts>> siblings_;  // By resource.
  // The instances that would fail over, by priority.
  std::map<HostId, std::vector<Placed>> placed_;
  // The only host on which a replicated instance can restart; null if none has the capacity.
  std::map<const Instance*, const HostView*> replica_hosts_;
  std::map<const Overflow*, int> in_cloud_;
  Locations moved_;           // By the present loss.
  bool has_settled_ = false;  // The loss comes after the pending starts and image copies.
  std::size_t evaluations_ = 0;
  CapacityShortage shortage_;
};

void CapacityCheck::put(const Placed& placed, HostId on, int count) {
  for (const RoleName& role : placed.instance->roles) siblings_[placed.resource][role][on] += count;
}

void CapacityCheck::move_to(const Placed& placed, HostId host) {
  ledger_.take(host, *placed.instance);
  put(placed, host, 1);
  moved_.emplace_back(placed, host);
}

void CapacityCheck::undo_moves() {
  for (const auto& [placed, host] : std::exchange(moved_, {})) {
    ledger_.give_back(host, *placed.instance);
    put(placed, host, -1);
  }
}

// True when the pool and the affinity rules allow a remaining host. Otherwise the manifest intends
// the instance to wait for its host.
bool CapacityCheck::has_choice(const Instance& instance) const {
  bool any_left = false;
  for (const HostView& host : cluster_.hosts) {
    if (host.state == HostState::lost) continue;
    any_left = true;
    const bool allowed = pool_rank(instance, host) &&
                         ledger_.affinity().describe_violated_rule(instance, host.id).empty();
    if (allowed) return true;
  }
  return !any_left && instance.pool.empty();
}

// True when a remaining host can send the instance's image, or a lost one will have sent it.
bool CapacityCheck::can_fetch_image(const Instance& instance) const {
  return may_copy_image(instance) && std::ranges::any_of(cluster_.hosts, [&](const HostView& host) {
           const auto content = host.contents.find(instance.image);
           if (has_settled_ && host.is_loss_assumed && host.images.contains(instance.image))
             return content == host.contents.end() || content->second.problem.empty();
           return host.state == HostState::online && content != host.contents.end() &&
                  content->second.problem.empty();
         });
}

std::optional<HostId> CapacityCheck::find_standby_host(const Instance& instance) const {
  if (!instance.standby) return std::nullopt;
  for (const HostedStandby& hosted : index_.standbys(instance.name)) {
    if (hosted.standby->state == Standby::State::ready && hosted.standby->spec == instance.spec &&
        StateIndex::answers(*hosted.host))
      return hosted.host->id;
  }
  return std::nullopt;
}

Placement CapacityCheck::find(const Placed& placed, bool is_new) {
  static const std::vector<const Observed*> nothing_failed;
  const Instance& instance = *placed.instance;
  PlacementRequest request{&instance, &siblings_[placed.resource][instance.roles.front()],
                           &nothing_failed};
  request.spares_standbys = is_new;
  request.is_displaced = !is_new;
  request.towards = find_standby_host(instance);
  evaluations_ += cluster_.hosts.size();
  Placement placement = place(request, ledger_);
  if (!placement.host && can_fetch_image(instance))
    placement.host = choose_host_for_image_copy(request, ledger_);
  const auto per_host = [&](const RoleName& role) -> const OnHosts& {
    return siblings_[placed.resource][role];
  };
  return yield_to_dependent_roles(placement, request, cluster_, cluster_.desired[placed.resource],
                                  per_host, ledger_);
}

// Counts the instance against the `max` of its cloud, or else of the first one that is not full.
// Returns that cloud, or null if the instance cannot overflow.
const Overflow* CapacityCheck::put_in_cloud(const Placed& placed) {
  const Resource& resource = *cluster_.desired[placed.resource].resource;
  const RoleName* role = find_overflow_role(resource, *placed.instance);
  if (!role) return nullptr;
  const std::vector<Overflow>& clouds = resource.role(*role).overflow;
  const auto take = [&](const Overflow& overflow) {
    return ++in_cloud_[&overflow] <= overflow.max;
  };
  const CloudLaunch* launch = find_launch(cluster_, placed.instance->name);
  const Overflow* own = launch ? find_overflow_for_cloud(clouds, launch->cloud) : nullptr;
  if (own && take(*own)) return own;
  for (const Overflow& overflow : clouds) {
    if (take(overflow)) return &overflow;
  }
  return nullptr;
}

// A running instance without a replica does not count, because its own status reports that.
void CapacityCheck::add_replicated(const Placed& placed, HostId primary, bool is_new) {
  const Instance& instance = *placed.instance;
  const ReplicationRecord& record = ledger_.records().of(instance).replication;
  const HostView* host = has_replica(record) ? index_.host(record.replica) : nullptr;
  if (!host && is_new) {
    evaluations_ += cluster_.hosts.size();
    host = place_replica({&instance, index_.host(primary), instance.image}, ledger_).host;
    const auto has_capacity = [&](const FreeCapacity& other) {
      return other.host->id != primary && pool_rank(instance, *other.host) &&
             why_host_cannot_run_given_image(
                 capacity_for_replica(ledger_, other, instance, *index_.host(primary)), instance)
                 .empty();
    };
    if (host) ledger_.reserve_for_promotion(host->id, instance, index_.host(primary));
    if (!host && std::ranges::any_of(ledger_.all(), has_capacity)) return;
  }
  if (!host && !is_new) return;
  replica_hosts_[&instance] = host;
  placed_[primary].push_back(placed);
}

// Returns why the instance could not start on its replica. `capacities` has what earlier promotions
// have left of the reserved memory.
Reason CapacityCheck::promote(const Instance& instance,
                              std::map<HostId, FreeCapacity>& capacities) {
  const HostView* host = replica_hosts_.at(&instance);
  if (!host) return {ReasonCode::insufficient_capacity, "no host has capacity for its replica"};
  if (host->state == HostState::lost) {
    const DiskRecord& record = ledger_.records().of(instance);
    // The forecast ignores the host of a disk without a VM. Its own status reports the replica.
    if (record.host != HostId{} && !has_replica(record.replication)) return {};
    const RecordedReplica* other = find_surviving_replica(record.replication);
    if (!other)
      return {ReasonCode::replica_missing,
              "no replica is in another zone, and one moves there only if it has no snapshots"};
    host = index_.host(other->host);
  }
  FreeCapacity& capacity =
      capacities.try_emplace(host->id, capacity_for_local_restart(*ledger_.of(host->id)))
          .first->second;
  const Reason why = why_host_cannot_run(capacity, instance);
  if (why.code == ReasonCode::insufficient_capacity || why.code == ReasonCode::requirement_unmet) {
    return {why.code, "its replica is on " + host->name + ", which " + why.text};
  }
  capacity.take(instance);
  return {};
}

void CapacityCheck::see(std::size_t resource, const Instance& instance,
                        std::vector<Placed>& missing) {
  const DesiredResource& desired = cluster_.desired[resource];
  const std::size_t which = static_cast<std::size_t>(&instance - desired.instances.data());
  const Copies copies = index_.copies(resource, which);
  if (cluster_.desired_state_of(desired, instance.name) != Ensure::running) {
    for (const Observed* going : copies.live) ledger_.give_back(going->host, instance);
    return;
  }
  const Placed placed{resource, &instance};
  if (copies.launch) {
    (void)put_in_cloud(placed);
    return;
  }
  std::optional<HostId> on;
  if (const Action* start = index_.in_flight<StartVm>(instance.name)) {
    on = start->on;
  } else if (const Observed* copy = copies.current_vm()) {
    if (reconciler::is_displaced_by_cloud(*desired.resource, instance, *copy)) {
      ledger_.give_back(copy->host, instance);
      return missing.push_back(placed);
    }
    on = copy->host;
  } else if (copies.unknown.empty() && (!copies.lost || fails_over(*placed.instance))) {
    missing.push_back(placed);
  } else if (copies.is_awaited()) {
    ++shortage_.unplaced;
    shortage_.why_unplaced = {ReasonCode::host_unreachable, copies.unknown};
  }
  if (!on) return;
  put(placed, *on, 1);
  if (fails_over(*placed.instance)) placed_[*on].push_back(placed);
  if (needs_replica_host(instance)) add_replicated(placed, *on, false);
}

bool CapacityCheck::place_all_instances() {
  std::vector<Placed> missing;
  for (const std::size_t i : resource_indexes_by_priority(cluster_.desired)) {
    for (const Instance& instance : cluster_.desired[i].instances) see(i, instance, missing);
    for (const auto& [name, surplus] : cluster_.desired[i].surplus) {
      const Observed* going = index_.may_run(name);
      if (!going || going->presence != Presence::present) continue;
      // A drain can take a day.
      const auto drains = [](const auto& role) { return role.second.draining == Draining::asked; };
      if (std::ranges::none_of(going->roles, drains)) ledger_.give_back(going->host, surplus);
    }
  }
  if (missing.size() * cluster_.hosts.size() > evaluations_max) return false;
  std::stable_partition(missing.begin(), missing.end(),
                        [&](const Placed& vm) { return !overflow_of(vm); });
  for (const Placed& placed : missing) {
    const bool skips_hosts =
        needs_cloud(*cluster_.desired[placed.resource].resource, *placed.instance);
    Placement placement =
        skips_hosts ? Placement{} : find(placed, index_.observed(placed.instance->name).empty());
    const HostView* host = placement.host;
    if (!host && put_in_cloud(placed)) {
      ++shortage_.overflowing;
      continue;
    }
    if (!host && overflow_of(placed)) {
      append(placement.reason,
             {ReasonCode::insufficient_capacity, "the role has reached overflow.max"});
    }
    if (!host) {  // The instance's own status reports that.
      ++shortage_.unplaced;
      shortage_.why_unplaced = placement.reason;
      continue;
    }
    ledger_.take(host->id, *placed.instance);
    put(placed, host->id, 1);
    if (fails_over(*placed.instance)) placed_[host->id].push_back(placed);
    if (needs_replica_host(*placed.instance)) add_replicated(placed, host->id, true);
  }
  has_settled_ = true;
  return true;
}

Reason CapacityCheck::first_without_capacity(std::size_t number, bool try_all) {
  std::vector<std::pair<std::uint64_t, HostView*>> fullest;
  for (HostView& host : cluster_.hosts) {
    if (host.state != HostState::online || host.maintenance || !placed_.contains(host.id)) continue;
    std::uint64_t memory = 0;
    for (const Placed& placed : placed_.at(host.id)) memory += placed.instance->memory_kib;
    fullest.emplace_back(memory, &host);
  }
  std::ranges::stable_sort(fullest, std::greater{}, [](const auto& entry) { return entry.first; });
  // Each host is tried together with the fullest ones. That covers all single losses, and the worst
  // multiple ones.
  const std::size_t always = std::min(number, fullest.size()) - (fullest.empty() ? 0 : 1);
  std::vector<HostView*> lost;
  Reason first;
  for (std::size_t i = 0; i < always; ++i) lost.push_back(fullest[i].second);
  for (std::size_t i = always; i < fullest.size() && evaluations_ <= evaluations_max; ++i) {
    lost.push_back(fullest[i].second);
    Reason without = lose(lost);
    if (first.empty()) first = std::move(without);
    if (!first.empty() && !try_all) break;
    lost.pop_back();
  }
  std::map<std::string, std::vector<HostView*>> zones;
  for (HostView& host : cluster_.hosts) {
    if (ledger_.has_zones() && !host.zone.empty() && host.state == HostState::online)
      zones[host.zone].push_back(&host);
  }
  evaluations_ = 0;  // The single hosts of a large cluster have used up the limit.
  for (const auto& [zone, hosts] : zones) {
    if ((!first.empty() && !try_all) || evaluations_ > evaluations_max) break;
    if (hosts.size() < 2) continue;
    Reason without = lose(hosts, zone);
    if (first.empty()) first = std::move(without);
  }
  return first;
}

Reason CapacityCheck::lose(const std::vector<HostView*>& hosts, const std::string& zone) {
  std::vector<Placed> moving, unplaced;
  for (HostView* host : hosts) {
    mark_as_lost(*host);
    const auto& here = placed_[host->id];
    moving.insert(moving.end(), here.begin(), here.end());
    for (const Placed& placed : here) put(placed, host->id, -1);
  }
  ledger_.update_reserves();
  const auto priority = [&](const Placed& placed) {
    return cluster_.desired[placed.resource].resource->priority;
  };
  std::ranges::stable_sort(moving, std::greater{}, priority);
  std::map<HostId, FreeCapacity> for_promotions;
  Reason reason;
  for (const Placed& placed : moving) {
    // The instance can fail over to the cloud, up to the limit that the administrator has chosen.
    if (overflow_of(placed)) continue;
    // The result is unknown until all hosts have reported on the image.
    if (!has_choice(*placed.instance) ||
        !hosts_yet_to_report_image(*placed.instance, ledger_).empty())
      continue;
    if (needs_replica_host(*placed.instance)) {
      const Reason why = promote(*placed.instance, for_promotions);
      // Any two hosts may have both copies of a disk, and no capacity helps then.
      if (why.code == ReasonCode::replica_missing && zone.empty()) continue;
      if (!why.empty() && unplaced.empty()) reason = why;
      if (!why.empty()) unplaced.push_back(placed);
      if (why.code == ReasonCode::insufficient_capacity) ++shortage_.unprotected;
      continue;
    }
    const Placement placement = find(placed);
    if (placement.host) {
      move_to(placed, placement.host->id);
    } else {
      if (unplaced.empty()) reason = placement.reason;
      unplaced.push_back(placed);
      if (placement.reason.code == ReasonCode::insufficient_capacity) ++shortage_.unprotected;
    }
  }
  const std::string loss =
      zone.empty() ? manifests::join(hosts, " and ", &HostView::name) : "zone " + zone;
  const Reason lack = unplaced.empty() ? Reason{} : describe_shortage(loss, unplaced, reason);
  if (lack.code == ReasonCode::insufficient_capacity) shortage_.why_unprotected = lack;
  undo_moves();
  for (HostView* host : hosts) {
    host->state = HostState::online;
    host->is_loss_assumed = false;
    for (const Placed& placed : placed_[host->id]) put(placed, host->id, 1);
  }
  return lack;
}

const RecordedReplica* CapacityCheck::find_surviving_replica(const ReplicationRecord& record) {
  for (const RecordedReplica& replica : record.replicas) {
    if (record.state == ReplicationState::in_sync && replica.in_sync && !is_gone(replica.host))
      return &replica;
  }
  return nullptr;
}

std::string memory_in_words(std::uint64_t kib) {
  constexpr std::uint64_t mib = 1024, gib = 1024 * mib;
  if (kib < gib) return std::to_string((kib + mib - 1) / mib) + " MiB";
  const std::uint64_t tenths = (kib * 10 + gib - 1) / gib;
  return std::to_string(tenths / 10) + (tenths % 10 == 0 ? "" : "." + std::to_string(tenths % 10)) +
         " GiB";
}

Reason CapacityCheck::describe_shortage(const std::string& loss,
                                        const std::vector<Placed>& unplaced,
                                        const Reason& reason) const {
  std::string names;
  std::uint64_t memory = 0;
  int cpus = 0;
  // The unplaced instances lack only capacity.
  bool only_capacity = reason.code != ReasonCode::replica_missing;
  for (std::size_t i = 0; i < unplaced.size(); ++i) {
    const Instance& instance = *unplaced[i].instance;
    if (i < named_max) names += (names.empty() ? "" : ", ") + instance.name.value;
    memory += instance.memory_kib;
    cpus += instance.vcpus;
    const bool sent = can_fetch_image(instance);
    only_capacity = only_capacity && std::ranges::any_of(cluster_.hosts, [&](auto& host) {
                      return pool_rank(instance, host) && could_run_if_empty(host, instance) &&
                             (sent || host.images.contains(instance.image));
                    });
    // The hosts may have the capacity, but no access to Ceph.
    if (uses_ceph_pool(instance) && reason.code != ReasonCode::insufficient_capacity) {
      only_capacity = false;
    }
  }
  if (unplaced.size() > named_max) names += ", ...";
  std::string text =
      "insufficient failover capacity for the loss of " + loss + ": " +
      counted(unplaced.size(), "instance") + " (" + names + ") could not be restarted elsewhere; " +
      (only_capacity ? (unplaced.size() == 1 ? "it needs " : "they need ") +
                           memory_in_words(memory) + " of memory and " + counted(cpus, "CPU")
                     : brief(reason.text));
  return {only_capacity ? ReasonCode::insufficient_capacity : reason.code, std::move(text)};
}

}  // namespace

int host_losses_to_survive(const ClusterState& cluster) {
  return cluster.policy.failover_hosts.value_or(cluster.hosts.size() >= hosts_min ? 1 : 0);
}

CapacityShortage capacity_shortage(ClusterState cluster) {
  // The VMs of an unreachable host will soon need its capacity or that of the others.
  for (HostView& host : cluster.hosts) {
    if (host.state == HostState::unreachable && host.inventory_known && !host.maintenance) {
      mark_as_lost(host);
      host.fencing_status = FencingStatus::proven;
    }
  }
  const int number = host_losses_to_survive(cluster);
  CapacityCheck simulation(cluster);
  if (!simulation.place_all_instances()) {
    return {.unplaced = 1,
            .why_unplaced = {ReasonCode::concurrency_limit, "too many VMs are waiting"}};
  }
  if (number > 0) simulation.first_without_capacity(static_cast<std::size_t>(number), true);
  return simulation.shortage();
}

Reason missing_failover_capacity(ClusterState cluster) {
  const int number = host_losses_to_survive(cluster);
  if (number <= 0 ||
      assess_mass_failure(cluster.hosts, cluster.policy.mass_failure_share).is_active)
    return {};
  for (HostView& host : cluster.hosts) {
    // A briefly unreachable host keeps its capacity. A host without a report prevents the check.
    if (host.state == HostState::unreachable && host.inventory_known)
      host.state = HostState::online;
    if (host.state == HostState::online && !host.inventory_known) return {};
  }
  CapacityCheck simulation(cluster);
  if (!simulation.place_all_instances()) return {};
  return simulation.first_without_capacity(static_cast<std::size_t>(number));
}

}  // namespace cierzo
