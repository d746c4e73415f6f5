#include "monitor/status/failover_capacity.hpp"

#include <algorithm>
#include <map>

#include "resources/common/text.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/scheduler/reservations.hpp"

namespace cierzo {
namespace {

// From this size on, a cluster is expected to survive the loss of a host. Two hosts would have to
// stay half empty, so they must ask for it.
constexpr std::size_t hosts_with_reserve = 3;
constexpr std::size_t named_max = 3;
// Limits the host evaluations to about 50 ms in total.
constexpr std::size_t looks_max = 200'000;

struct Tenant {
  std::size_t resource = 0;  // ClusterState::desired
  const Instance* instance = nullptr;
};

class Rehearsal {
 public:
  explicit Rehearsal(ClusterState& cluster)
      : cluster_(cluster),
        index_(cluster),
        rooms_(cluster, index_),
        siblings_(cluster.desired.size()) {}

  // Places every instance where it is or will be. Returns false if that would take too long.
  bool settle();
  // Describes the first loss of `number` hosts for which the capacity is insufficient.
  Reason first_without_capacity(std::size_t number);

 private:
  using OnHosts = std::map<HostId, int>;

  void see(std::size_t resource, const Instance& instance, std::vector<Tenant>& missing);
  void put(const Tenant& tenant, HostId on, int count);
  [[nodiscard]] bool has_choice(const Instance& instance) const;
  [[nodiscard]] bool is_sent(const Instance& instance) const;
  Placement find(const Tenant& tenant);
  Reason lose(const std::vector<HostView*>& hosts);
  Reason told(const std::vector<HostView*>& hosts, const std::vector<Tenant>& homeless,
              const Reason& reason) const;

  ClusterState& cluster_;
  StateIndex index_;
  CapacityLedger rooms_;  // It refers to cluster_.hosts, so marking a host as lost excludes it.
  std::vector<std::map<RoleName, OnHosts>> siblings_;  // By resource.
  // The instances that would fail over, by priority.
  std::map<HostId, std::vector<Tenant>> tenants_;
  std::size_t looks_ = 0;
};

void Rehearsal::put(const Tenant& tenant, HostId on, int count) {
  for (const RoleName& role : tenant.instance->roles) siblings_[tenant.resource][role][on] += count;
}

// True when the pool and the affinity rules allow a remaining host. Otherwise the manifest intends
// the instance to wait for its host.
bool Rehearsal::has_choice(const Instance& instance) const {
  bool any_left = false;
  for (const HostView& host : cluster_.hosts) {
    if (host.state == HostState::lost) continue;
    any_left = true;
    const bool allowed =
        pool_rank(instance, host) && rooms_.neighbours().against(instance, host.id).empty();
    if (allowed) return true;
  }
  return !any_left && instance.pool.empty();
}

// True when a remaining host can send the instance's image.
bool Rehearsal::is_sent(const Instance& instance) const {
  return may_copy_image(instance) && std::ranges::any_of(cluster_.hosts, [&](const HostView& host) {
           const auto content = host.contents.find(instance.image);
           return host.state == HostState::online && content != host.contents.end() &&
                  content->second.problem.empty();
         });
}

Placement Rehearsal::find(const Tenant& tenant) {
  static const std::vector<const Observed*> nothing_failed;
  const Instance& instance = *tenant.instance;
  const PlacementRequest wish{&instance, &siblings_[tenant.resource][instance.roles.front()],
                              &nothing_failed};
  looks_ += cluster_.hosts.size();
  Placement placement = place(wish, rooms_);
  if (!placement.host && is_sent(instance)) placement.host = place_copy(wish, rooms_);
  return placement;
}

void Rehearsal::see(std::size_t resource, const Instance& instance, std::vector<Tenant>& missing) {
  const DesiredResource& desired = cluster_.desired[resource];
  const std::size_t which = static_cast<std::size_t>(&instance - desired.instances.data());
  const Copies copies = index_.copies(resource, which);
  if (desired.resource->ensure != Ensure::running) {
    for (const Observed* going : copies.live) rooms_.give_back(going->host, instance);
    return;
  }
  const Tenant tenant{resource, &instance};
  std::optional<HostId> on;
  if (const Action* start = index_.in_flight<StartVm>(instance.name)) {
    on = start->on;
  } else if (const Observed* copy = copies.right()) {
    on = copy->host;
  } else if (copies.unknown.empty() && (!copies.lost || fails_over(*tenant.instance))) {
    missing.push_back(tenant);
  }
  if (!on) return;
  put(tenant, *on, 1);
  if (fails_over(*tenant.instance)) tenants_[*on].push_back(tenant);
}

bool Rehearsal::settle() {
  std::vector<Tenant> missing;
  for (const std::size_t i : by_priority(cluster_.desired)) {
    for (const Instance& instance : cluster_.desired[i].instances) see(i, instance, missing);
    for (const auto& [name, idle] : cluster_.desired[i].surplus) {
      const Observed* going = index_.may_run(name);
      if (going && going->presence == Presence::present) rooms_.give_back(going->host, idle);
    }
  }
  if (missing.size() * cluster_.hosts.size() > looks_max) return false;
  for (const Tenant& tenant : missing) {
    const HostView* host = find(tenant).host;
    if (!host) continue;  // The instance's own status reports that.
    rooms_.take(host->id, *tenant.instance);
    put(tenant, host->id, 1);
    if (fails_over(*tenant.instance)) tenants_[host->id].push_back(tenant);
  }
  return true;
}

Reason Rehearsal::first_without_capacity(std::size_t number) {
  std::vector<std::pair<std::uint64_t, HostView*>> fullest;
  for (HostView& host : cluster_.hosts) {
    if (host.state != HostState::online || host.maintenance || !tenants_.contains(host.id))
      continue;
    std::uint64_t memory = 0;
    for (const Tenant& tenant : tenants_.at(host.id)) memory += tenant.instance->memory_kib;
    fullest.emplace_back(memory, &host);
  }
  std::ranges::stable_sort(fullest, std::greater{}, [](const auto& one) { return one.first; });
  // Each host is tried together with the fullest ones. That covers all single losses, and the worst
  // multiple ones.
  const std::size_t always = std::min(number, fullest.size()) - (fullest.empty() ? 0 : 1);
  std::vector<HostView*> lost;
  for (std::size_t i = 0; i < always; ++i) lost.push_back(fullest[i].second);
  for (std::size_t i = always; i < fullest.size() && looks_ <= looks_max; ++i) {
    lost.push_back(fullest[i].second);
    if (Reason without = lose(lost); !without.empty()) return without;
    lost.pop_back();
  }
  return {};
}

Reason Rehearsal::lose(const std::vector<HostView*>& hosts) {
  std::vector<Tenant> moving, homeless;
  for (HostView* host : hosts) {
    host->state = HostState::lost;
    const auto& here = tenants_.at(host->id);
    moving.insert(moving.end(), here.begin(), here.end());
  }
  const auto priority = [&](const Tenant& tenant) {
    return cluster_.desired[tenant.resource].resource->priority;
  };
  std::ranges::stable_sort(moving, std::greater{}, priority);
  std::vector<std::pair<Tenant, HostId>> moved;
  Reason reason;
  for (const Tenant& tenant : moving) {
    // Nothing can be said until all hosts have reported on the image.
    if (!has_choice(*tenant.instance) || !awaited(*tenant.instance, rooms_).empty()) continue;
    const Placement placement = find(tenant);
    if (placement.host) {
      rooms_.take(placement.host->id, *tenant.instance);
      put(tenant, placement.host->id, 1);
      moved.emplace_back(tenant, placement.host->id);
    } else {
      if (homeless.empty()) reason = placement.reason;
      homeless.push_back(tenant);
    }
  }
  const Reason lack = homeless.empty() ? Reason{} : told(hosts, homeless, reason);
  for (const auto& [tenant, on] : moved) {
    rooms_.give_back(on, *tenant.instance);
    put(tenant, on, -1);
  }
  for (HostView* host : hosts) host->state = HostState::online;
  return lack;
}

std::string memory_in_words(std::uint64_t kib) {
  constexpr std::uint64_t mib = 1024, gib = 1024 * mib;
  if (kib < gib) return std::to_string((kib + mib - 1) / mib) + " MiB";
  const std::uint64_t tenths = (kib * 10 + gib - 1) / gib;
  return std::to_string(tenths / 10) + (tenths % 10 == 0 ? "" : "." + std::to_string(tenths % 10)) +
         " GiB";
}

Reason Rehearsal::told(const std::vector<HostView*>& hosts, const std::vector<Tenant>& homeless,
                       const Reason& reason) const {
  std::string names, lost;
  std::uint64_t memory = 0;
  int cpus = 0;
  bool only_room = true;  // They lack only capacity.
  for (std::size_t i = 0; i < homeless.size(); ++i) {
    const Instance& instance = *homeless[i].instance;
    if (i < named_max) names += (names.empty() ? "" : ", ") + instance.name.value;
    memory += instance.memory_kib;
    cpus += instance.vcpus;
    const bool sent = is_sent(instance);
    only_room = only_room && std::ranges::any_of(cluster_.hosts, [&](auto& host) {
                  return pool_rank(instance, host) && could_ever_take(host, instance) &&
                         (sent || host.images.contains(instance.image));
                });
  }
  if (homeless.size() > named_max) names += ", ...";
  for (const HostView* host : hosts) lost += (lost.empty() ? "" : " and ") + host->name;
  std::string text =
      "insufficient failover capacity for the loss of " + lost + ": " +
      std::to_string(homeless.size()) + (homeless.size() == 1 ? " instance (" : " instances (") +
      names + ") could not be restarted elsewhere; " +
      (only_room ? (homeless.size() == 1 ? "it needs " : "they need ") + memory_in_words(memory) +
                       " of memory and " + std::to_string(cpus) + (cpus == 1 ? " CPU" : " CPUs")
                 : brief(reason.text));
  return {only_room ? ReasonCode::insufficient_capacity : reason.code, std::move(text)};
}

}  // namespace

Reason missing_failover_capacity(ClusterState cluster) {
  const int usual = cluster.hosts.size() >= hosts_with_reserve ? 1 : 0;
  const int number = cluster.failover_hosts.value_or(usual);
  if (number <= 0 || assess_mass_failure(cluster.hosts, cluster.mass_failure_share).on) return {};
  for (HostView& host : cluster.hosts) {
    // A briefly unreachable host keeps its capacity. A host without a report prevents the check.
    if (host.state == HostState::unreachable && host.inventory_known)
      host.state = HostState::online;
    if (host.state == HostState::online && !host.inventory_known) return {};
  }
  Rehearsal rehearsal(cluster);
  if (!rehearsal.settle()) return {};
  return rehearsal.first_without_capacity(static_cast<std::size_t>(number));
}

}  // namespace cierzo
