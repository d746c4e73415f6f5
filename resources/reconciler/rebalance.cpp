#include "resources/reconciler/rebalance.hpp"

#include <algorithm>
#include <map>
#include <tuple>

#include <cmath>
#include "resources/common/lookup.hpp"
#include "resources/model/availability.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/steps/migration/live_migration.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

// Limits the evaluations of instances and hosts, so that the leader is busy for at most about 50
// ms.
constexpr std::size_t evaluations_max = 200'000;
// A smaller difference in memory usage between two hosts is not worth a move.
constexpr double uneven = 0.1;

struct Placed {
  const DesiredResource* desired = nullptr;
  const Instance* instance = nullptr;
  Incarnation copy;
  HostId on;
  std::vector<const Observed*> tried;   // Hosts with failed starts are avoided.
  bool stays = false;                   // The instance cannot move, or has already moved.
  const HostView* live_from = nullptr;  // The instance's host, if it can be live-migrated.
  bool only_live = false;               // The instance may move only by live migration.
  [[nodiscard]] const RoleName& role() const { return instance->roles.front(); }
};

// The goals of a move, in order of precedence.
enum class Aim { rule, spread, pool, fullness };

double fullness(const FreeCapacity& capacity) {
  const auto total = static_cast<double>(capacity.host->capacity.memory_total_kib);
  return total <= 0 ? 1 : 1 - static_cast<double>(capacity.memory_free_kib) / total;
}

std::string percent(double share) { return std::to_string(std::lround(share * 100)) + " %"; }

class Balance {
 public:
  explicit Balance(const ClusterState& cluster)
      : cluster_(cluster), index_(cluster), ledger_(cluster, index_) {
    for (std::size_t i = 0; i < cluster.desired.size(); ++i) {
      if (cluster.desired[i].resource->ensure != Ensure::running) continue;
      for (std::size_t which = 0; which < cluster.desired[i].instances.size(); ++which)
        add(i, which);
    }
    // VMs that keep their disk come first, then the largest, so that fewer have to move.
    std::ranges::stable_sort(placed_, {}, [](const Placed& placed) {
      return std::tuple(
          !storage_traits(placed.instance->disk).survives_host_loss && !placed.live_from,
          ~placed.instance->memory_kib);
    });
  }

  std::vector<RebalanceMove> make() {
    while (evaluations_ < evaluations_max && (improve(Aim::rule) || improve(Aim::spread) ||
                                              improve(Aim::pool) || improve(Aim::fullness))) {
    }
    return std::move(moves_);
  }

  std::vector<std::string> broken() const {
    std::vector<std::string> lines;
    for (const Placed& placed : placed_) {
      const std::string why =
          ledger_.affinity().describe_violated_rule(*placed.instance, placed.on);
      const std::string host = index_.host_name(placed.on);
      if (why.empty()) continue;
      lines.push_back(placed.instance->name.value + " on " + host + " is misplaced: " + host + " " +
                      why);
    }
    return lines;
  }

  [[nodiscard]] std::vector<std::string> describe_storage_bound_vms() const {
    std::vector<std::string> lines;
    for (const Placed& placed : placed_) {
      const std::string why = ledger_.why_storage_pins_to_host(*placed.instance, placed.on);
      if (why.empty()) continue;
      lines.push_back(placed.instance->name.value + " stays on " + index_.host_name(placed.on) +
                      ": " + why);
    }
    return lines;
  }

 private:
  void add(std::size_t resource, std::size_t which) {
    const DesiredResource& desired = cluster_.desired[resource];
    const Instance& instance = desired.instances[which];
    if (cluster_.stopped_by(instance.name)) return;
    const auto on = current_host(index_, desired, resource, which);
    if (!on || !ledger_.of(*on)) return;
    const Copies copies = index_.copies(resource, which);
    const Observed* copy = copies.current_vm();
    Placed placed{&desired, &instance, {}, *on, copies.tried, true};
    ++siblings_[{instance.resource, placed.role()}][*on];
    if (copy) {
      const HostView& host = *ledger_.of(*on)->host;
      const bool healthy =
          !is_vm_busy(*copy) && copies.unknown.empty() && copies.disks.empty() &&
          !index_.in_flight(instance.name) && !cluster_.jobs.requests.contains(instance.name) &&
          std::ranges::none_of(
              copy->roles, [](const auto& role) { return role.second.health == Health::failing; });
      const bool free = !has_local_data(instance);
      placed.copy = copy->incarnation;
      if (reconciler::can_migrate(host, instance, *copy)) placed.live_from = &host;
      placed.only_live = !free;
      const bool syncs = syncing_replica(ledger_.records().of(instance).replication) != nullptr;
      placed.stays = !healthy || syncs || (!free && !placed.live_from) || is_host_closed(host);
    }
    placed_.push_back(placed);
  }

  // True when another instance on the host has an affinity to this one.
  [[nodiscard]] bool is_followed(const Placed& placed) const {
    const Resource& resource = *placed.desired->resource;
    if (!resource.any_role(&RoleSpec::has_rules)) return false;
    return std::ranges::any_of(placed_, [&](const Placed& other) {
      if (other.desired != placed.desired || other.on != placed.on) return false;
      return std::ranges::any_of(other.instance->roles, [&](const RoleName& role) {
        return resource.role(role).rules.affinity.contains(placed.role());
      });
    });
  }

  RoleSpread spread_of(const Placed& placed) {
    return {siblings_[{placed.instance->resource, placed.role()}], ledger_};
  }

  // Returns why the instance's host misses this goal; empty if it does not.
  std::string reason_to_move(const Placed& placed, Aim aim) {
    const FreeCapacity& from = *ledger_.of(placed.on);
    const auto rank = pool_rank(*placed.instance, *from.host);
    switch (aim) {
      case Aim::rule: {
        const std::string why =
            ledger_.affinity().describe_violated_rule(*placed.instance, placed.on);
        if (!why.empty()) return from.host->name + " " + why;
        return rank ? "" : from.host->name + " is not in its pool";
      }
      case Aim::spread: {
        const auto [in_zone, here] = spread_of(placed).at(*from.host);
        if (in_zone < 2) return {};
        return (in_zone > here ? "zone " + from.host->zone : from.host->name) + " runs " +
               std::to_string(in_zone) + " " + placed.role().value + " instances";
      }
      case Aim::pool:
        return rank.value_or(0) == 0 ? "" : "its pool prefers another host to " + from.host->name;
      case Aim::fullness:
        return fullness(from) < uneven
                   ? ""
                   : from.host->name + " is " + percent(fullness(from)) + " full";
    }
    return {};
  }

  bool is_better(const Placed& placed, const RoleSpread& spread, const FreeCapacity& to, Aim aim) {
    if (aim == Aim::rule) return true;
    const FreeCapacity& from = *ledger_.of(placed.on);
    // `here` and `there` count the other instances of the role.
    auto here = spread.at(*from.host), there = spread.at(*to.host);
    here = {here.first - 1, here.second - 1};
    if (shares_zone(*from.host, *to.host)) there.first = here.first;
    if (aim == Aim::spread) return there < here;
    if (there > here) return false;
    const auto rank_here = pool_rank(*placed.instance, *from.host);
    const auto rank_there = pool_rank(*placed.instance, *to.host);
    if (aim == Aim::pool) return rank_there < rank_here;
    // The move must not reverse the imbalance.
    const auto size = static_cast<double>(placed.instance->memory_kib);
    const double left =
        fullness(from) - size / static_cast<double>(from.host->capacity.memory_total_kib);
    const double got =
        fullness(to) + size / static_cast<double>(to.host->capacity.memory_total_kib);
    return rank_there <= rank_here && fullness(from) - fullness(to) >= uneven && left >= got;
  }

  const FreeCapacity* find(const Placed& placed, Aim aim) {
    PlacementRequest request{.instance = placed.instance, .leaves = placed.on};
    if (placed.only_live) request.live_from = placed.live_from;
    const RoleSpread spread = spread_of(placed);
    const FreeCapacity* best = nullptr;
    std::tuple<std::pair<int, int>, std::size_t, double> best_key;
    for (const FreeCapacity& capacity : ledger_.all()) {
      ++evaluations_;
      const bool allowed = pool_rank(*placed.instance, *capacity.host).has_value() &&
                           !failed_start(placed.tried, capacity.host->id) &&
                           !capacity.host->degraded;
      if (!allowed || !is_better(placed, spread, capacity, aim) ||
          !refusal(request, ledger_, capacity).empty())
        continue;
      const std::tuple key{spread.at(*capacity.host),
                           pool_rank(*placed.instance, *capacity.host).value_or(0),
                           fullness(capacity)};
      if (best && !(key < best_key)) continue;
      best = &capacity;
      best_key = key;
    }
    return best;
  }

  // Moves all instances that gain from it in one pass, because a pass per move would take seconds
  // in a large cluster. For memory usage the fullest host goes first, and the pass ends when the
  // order is no longer valid.
  bool improve(Aim aim) {
    evaluations_ += placed_.size();
    std::vector<Placed*> order;
    for (Placed& placed : placed_) {
      if (!placed.stays) order.push_back(&placed);
    }
    if (aim == Aim::fullness) {
      std::ranges::stable_sort(order, std::greater{},
                               [&](const Placed* vm) { return fullness(*ledger_.of(vm->on)); });
    }
    const std::size_t before = moves_.size();
    double fullest_that_gave = 0;
    for (Placed* placed : order) {
      if (evaluations_ >= evaluations_max) break;
      const FreeCapacity& from = *ledger_.of(placed->on);
      if (aim == Aim::fullness && fullness(from) < fullest_that_gave) break;
      std::string why = reason_to_move(*placed, aim);
      const FreeCapacity* to = why.empty() ? nullptr : find(*placed, aim);
      if (!to || is_followed(*placed)) continue;
      move(*placed, *to, aim, std::move(why));
      fullest_that_gave = std::max(fullest_that_gave, fullness(from));
    }
    return moves_.size() > before;
  }

  void move(Placed& placed, const FreeCapacity& to, Aim aim, std::string why) {
    auto& siblings = siblings_[{placed.instance->resource, placed.role()}];
    const HostId there = to.host->id;
    const PlacementRequest live{.instance = placed.instance, .live_from = placed.live_from};
    const bool runs_on = placed.live_from && refusal(live, ledger_, to).empty();
    if (aim == Aim::spread)
      why += ", " + to.host->name + " runs " + std::to_string(siblings[there]);
    if (aim == Aim::fullness)
      why += ", " + to.host->name + " is " + percent(fullness(to)) + " full";
    if (needs_replica_host(*placed.instance)) {
      why += "; its replica is synced again afterward";
    }
    moves_.push_back({{placed.instance->name, placed.copy, placed.on, there},
                      std::move(why),
                      !storage_traits(placed.instance->disk).survives_host_loss && !runs_on,
                      runs_on});
    --siblings[placed.on];
    ++siblings[there];
    ledger_.give_back(placed.on, *placed.instance);
    ledger_.take(there, *placed.instance);
    placed.on = there;
    placed.stays = true;
  }

  const ClusterState& cluster_;
  StateIndex index_;
  CapacityLedger ledger_;
  std::vector<Placed> placed_;
  std::map<std::pair<ResourceName, RoleName>, std::map<HostId, int>> siblings_;
  std::vector<RebalanceMove> moves_;
  std::size_t evaluations_ = 0;
};

}  // namespace

std::vector<RebalanceMove> rebalance(const ClusterState& cluster) {
  return Balance(cluster).make();
}

std::vector<std::string> describe_storage_bound_vms(const ClusterState& cluster) {
  return Balance(cluster).describe_storage_bound_vms();
}

std::vector<std::string> affinity_violations(const ClusterState& cluster) {
  return Balance(cluster).broken();
}

}  // namespace cierzo
