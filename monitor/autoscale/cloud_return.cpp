#include "monitor/autoscale/cloud_return.hpp"

#include <algorithm>
#include <vector>

#include "monitor/autoscale/reading.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/common/lookup.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/reconciler/cloud/leaving.hpp"
#include "resources/reconciler/steps/member_hooks.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"

namespace cierzo {
namespace {

using reconciler::DrainProgress;

// A load balancer needs some health checks until it uses an instance that has just returned.
constexpr Duration healthy_before_return = std::chrono::seconds(10);

// A declared instance that is to run, and is in a cloud.
struct Borrowed {
  std::size_t resource;  // The index into ClusterState::desired.
  const DesiredResource* desired;
  const Instance* instance;
  const CloudLaunch* launch;
  const Observed* vm;
  Duration return_after;  // Zero if it must stay.

  [[nodiscard]] ReturnMemory::Role role() const { return {launch->resource, launch->role}; }
  [[nodiscard]] bool is_idle() const { return role_of(*vm, launch->role).load == 0; }
  [[nodiscard]] DrainProgress drain(Time now) const {
    if (vm->presence != Presence::present || !vm->takes_commands()) return DrainProgress::busy;
    return reconciler::drain_progress(*desired, *instance, *vm, now);
  }
};

std::optional<Borrowed> find_borrowed(const ClusterState& cluster, const InstanceName& name) {
  const CloudLaunch* launch = find_launch(cluster, name);
  if (!launch || launch->is_ending()) return std::nullopt;
  const DesiredResource* desired = cluster.find_desired(launch->resource);
  const Instance* instance = desired ? find_by(desired->instances, &Instance::name, name) : nullptr;
  if (!instance || cluster.desired_state_of(*desired, name) != Ensure::running) return std::nullopt;
  const Overflow* overflow = find_overflow(*desired->resource, *instance, launch->cloud);
  return Borrowed{static_cast<std::size_t>(desired - cluster.desired.data()),
                  desired,
                  instance,
                  launch,
                  &cluster.cloud.vms.at(name),
                  overflow && !overflow->only ? overflow->return_after : Duration::zero()};
}

// Returns why the free capacity cannot be relied on now, or an empty string.
std::string why_unsettled(const ClusterState& cluster) {
  if (cluster.maintenance) return "the cluster is in maintenance";
  if (cluster.shutting_down || cluster.losing_quorum) return "hosts are shutting down";
  for (const HostView& host : cluster.hosts) {
    if (may_be_gateway(host) && !host.maintenance && !StateIndex::answers(host))
      return host.name + " is unreachable";
  }
  for (const Observed& vm : cluster.observed) {
    const HostView* host = find_by(cluster.hosts, &HostView::id, vm.host);
    if (host && host->drain != HostDrain::no && vm.presence == Presence::present)
      return host->name + " is being drained";
  }
  return assess_mass_failure(cluster.hosts, cluster.policy.mass_failure_share).reason;
}

// Changes the state as if the instance had been terminated in order to start on a host.
void assume_returned(ClusterState& cluster, const InstanceName& name) {
  cluster.cloud.launches.erase(name);
  cluster.cloud.vms.erase(name);
  for (DesiredResource& desired : cluster.desired) {
    if (!desired.resource->in_cloud.contains(name)) continue;
    const auto changed = std::make_shared<Resource>(*desired.resource);
    changed->in_cloud.erase(name);
    desired.resource = changed;
  }
}

class ReturnReviewer {
 public:
  explicit ReturnReviewer(const ClusterState& cluster)
      : cluster_(cluster), index_(cluster), unsettled_(why_unsettled(cluster)) {}

  ReturnReview review(ReturnMemory& memory) {
    ReturnReview made;
    auto before = std::exchange(memory.capacity_since, {});
    std::erase_if(memory.overdue, [&](const auto& name) { return !find_launch(cluster_, name); });
    for (const auto& [name, may_stop] : cluster_.cloud.returning) {
      const CloudLaunch* launch = find_launch(cluster_, name);
      if (launch && cluster_.unreadable.contains(launch->resource)) continue;
      const auto borrowed = find_borrowed(cluster_, name);
      if (borrowed && borrowed->drain(cluster_.now) == DrainProgress::overdue) {
        memory.overdue.insert(name);
      } else if (borrowed && resumes_for_update(*borrowed)) {
        continue;
      }
      const std::string why = borrowed ? why_canceled(*borrowed) : "it is no longer to run";
      if (!why.empty()) {
        made.canceled[name] = why;
        if (borrowed) before.erase(borrowed->role());
        continue;
      }
      returning_.push_back(name);
      if (borrowed->drain(cluster_.now) == DrainProgress::done) made.may_stop.insert(name);
    }
    if (!unsettled_.empty()) return made;
    for (const auto& [role, candidates] : candidates_by_role()) {
      if (!capacity_obstacle(candidates.front()).empty()) continue;
      const Time from = memory.capacity_since[role] = value_or(before, role, cluster_.now);
      if (made.begin) continue;
      const auto next = std::ranges::find_if(candidates, [&](const Borrowed& borrowed) {
        const Duration age =
            std::chrono::seconds(seconds_used(*borrowed.launch, cluster_.cloud.wall_seconds));
        if (memory.overdue.contains(borrowed.instance->name) &&
            role_of(*borrowed.vm, borrowed.launch->role).load > 0)
          return false;
        return std::min(cluster_.now - from, age) >= borrowed.return_after;
      });
      if (next == candidates.end()) continue;
      std::string why = why_not_its_turn(*next);
      if (why.empty() && next != candidates.begin()) why = capacity_obstacle(*next);
      if (why.empty()) {
        made.begin = next->instance->name;
      } else {
        made.delayed[next->instance->name] = why;
      }
    }
    return made;
  }

 private:
  // Idle instances come first, and then those in the least preferred cloud.
  [[nodiscard]] std::map<ReturnMemory::Role, std::vector<Borrowed>> candidates_by_role() const {
    std::map<ReturnMemory::Role, std::vector<Borrowed>> by_role;
    for (const auto& [name, launch] : cluster_.cloud.launches) {
      const auto borrowed = find_borrowed(cluster_, name);
      if (borrowed && borrowed->return_after != Duration::zero() && !launch.interrupted &&
          !cluster_.cloud.returning.contains(name) &&
          is_healthy(*borrowed, *borrowed->instance, borrowed->vm)) {
        by_role[borrowed->role()].push_back(*borrowed);
      }
    }
    for (auto& [role, candidates] : by_role) {
      const CloudRanks ranks = cloud_instances(cluster_, role.first);
      std::ranges::stable_sort(candidates, std::greater{}, [&](const Borrowed& borrowed) {
        return std::pair(is_worker(borrowed) && borrowed.is_idle(),
                         ranks.at(borrowed.instance->name));
      });
    }
    return by_role;
  }

  // True for the nodes of a batch system, whose work waits in a queue while they are away.
  static bool is_worker(const Borrowed& borrowed) {
    const RoleType& role = *borrowed.desired->type->role(borrowed.launch->role);
    return role.drain && !role.member_of.empty();
  }

  // `instance` has the role of `borrowed`, and `vm` may be null.
  [[nodiscard]] bool is_healthy(const Borrowed& borrowed, const Instance& instance,
                                const Observed* vm) const {
    const InFlight* command = index_.in_flight(instance.name);
    return vm && vm->presence == Presence::present && vm->is_up() && !is_taken_down(*vm) &&
           !(command && ends_service(command->action.work)) &&
           is_serving(*borrowed.desired->type->role(borrowed.launch->role), *vm) &&
           reconciler::describe_network_fault(cluster_, index_, instance, *vm).empty();
  }

  [[nodiscard]] bool is_last_healthy(const Borrowed& borrowed) const {
    for (std::size_t which = 0; which < borrowed.desired->instances.size(); ++which) {
      const Instance& other = borrowed.desired->instances[which];
      if (&other == borrowed.instance || position_in_role(other, borrowed.launch->role) == 0)
        continue;
      const Copies copies = index_.copies(borrowed.resource, which);
      if (is_healthy(borrowed, other, copies.current_vm()) &&
          !(copies.launch && copies.launch->interrupted))
        return false;
    }
    return true;
  }

  // Instances return one at a time, so that a role which cannot run on the hosts loses only one.
  // An idle worker need not wait for the jobs of another, which can take a day.
  [[nodiscard]] std::string why_not_its_turn(const Borrowed& borrowed) const {
    if (is_being_updated(borrowed)) return "its resource is being updated";
    const DesiredResource& desired = *borrowed.desired;
    const bool is_idle_worker = is_worker(borrowed) && borrowed.is_idle();
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      const Instance& other = desired.instances[which];
      if (position_in_role(other, borrowed.launch->role) == 0 ||
          cluster_.desired_state_of(desired, other.name) != Ensure::running)
        continue;
      const Copies copies = index_.copies(borrowed.resource, which);
      const Observed* vm = copies.current_vm();
      if (cluster_.cloud.returning.contains(other.name)) {
        if (is_idle_worker && vm && role_of(*vm, borrowed.launch->role).draining == Draining::asked)
          continue;
        return other.name.value + " returns first";
      }
      if (is_idle_worker && copies.launch && !copies.launch->is_ending()) continue;
      if (!is_healthy(borrowed, other, vm) ||
          cluster_.now < std::max(vm->since, role_of(*vm, borrowed.launch->role).passing_since) +
                             healthy_before_return ||
          reconciler::find_pending_joiner(index_, desired, borrowed.resource, which, *vm)) {
        return other.name.value + " is not healthy";
      }
    }
    return !is_idle_worker && is_last_healthy(borrowed)
               ? "no other instance of its role can do its work"
               : "";
  }

  // True when the predicate holds for an instance of the same resource and its VM.
  [[nodiscard]] bool any_vm(const Borrowed& borrowed, const auto& predicate) const {
    for (std::size_t which = 0; which < borrowed.desired->instances.size(); ++which) {
      const Observed* vm = index_.copies(borrowed.resource, which).current_vm();
      if (vm && predicate(borrowed.desired->instances[which], *vm)) return true;
    }
    return false;
  }

  [[nodiscard]] bool is_being_updated(const Borrowed& borrowed) const {
    return any_vm(borrowed, [&](const Instance& instance, const Observed& vm) {
      return !restart_reason(cluster_, *borrowed.desired, instance, vm).empty();
    });
  }

  // True while the planner starts the roles of an outdated instance again. The rolling update would
  // otherwise continue the return's drain, out of turn and with what is left of its deadline. A
  // failing role may keep them from starting, and may need that update.
  [[nodiscard]] bool resumes_for_update(const Borrowed& borrowed) const {
    const auto fails = [](const Instance&, const Observed& vm) {
      return std::ranges::any_of(vm.roles, [](const auto& role) {
        return role.second.health == Health::failing || role.second.start.count > 0;
      });
    };
    return is_taken_down(*borrowed.vm) &&
           borrowed.desired->type->role(borrowed.launch->role)->start && !any_vm(borrowed, fails) &&
           !restart_reason(cluster_, *borrowed.desired, *borrowed.instance, *borrowed.vm).empty();
  }

  std::string why_canceled(const Borrowed& borrowed) {
    if (borrowed.return_after == Duration::zero()) return "`overflow` has changed";
    if (!unsettled_.empty()) return unsettled_;
    if (borrowed.drain(cluster_.now) == DrainProgress::overdue)
      return "it still has work at its drain deadline";
    if (is_being_updated(borrowed)) return "its resource is being updated";
    if (!is_worker(borrowed) && is_last_healthy(borrowed))
      return "no other instance of its role is healthy";
    return capacity_obstacle(borrowed);
  }

  // Returns why the hosts cannot take the instance besides those that are on their way.
  std::string capacity_obstacle(const Borrowed& borrowed) {
    ClusterState assumed = cluster_;
    for (const auto& [name, launch] : cluster_.cloud.launches) {
      if (launch.is_ending()) assume_returned(assumed, name);
    }
    if (!shortage_) shortage_ = capacity_shortage(assumed);
    for (const InstanceName& name : returning_) assume_returned(assumed, name);
    assume_returned(assumed, borrowed.instance->name);
    const CapacityShortage after = capacity_shortage(std::move(assumed));
    if (after.unplaced > shortage_->unplaced || after.overflowing > shortage_->overflowing ||
        after.why_unplaced.code == ReasonCode::concurrency_limit) {
      return "no host has the capacity for it";
    }
    return after.unprotected > shortage_->unprotected
               ? "the remaining capacity is reserved for failover"
               : "";
  }

  const ClusterState& cluster_;
  const StateIndex index_;
  const std::string unsettled_;
  std::vector<InstanceName> returning_;       // The returns that go on.
  std::optional<CapacityShortage> shortage_;  // Without any of them.
};

}  // namespace

ReturnReview review_returns(const ClusterState& cluster, ReturnMemory& memory) {
  return ReturnReviewer(cluster).review(memory);
}

bool awaits_return_review(const ClusterState& cluster) {
  return std::ranges::any_of(cluster.cloud.returning, [&](const auto& entry) {
    const auto borrowed = find_borrowed(cluster, entry.first);
    return borrowed && borrowed->drain(cluster.now) == DrainProgress::done;
  });
}

}  // namespace cierzo
