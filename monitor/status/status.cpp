#include "monitor/status/status.hpp"

#include <algorithm>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/lone_vm.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/guest/hotplug.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/reconciler/instances/growth.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/replication/hung_disk.hpp"
#include "resources/reconciler/steps/addresses.hpp"
#include "resources/reconciler/steps/guest_boot.hpp"
#include "resources/reconciler/steps/hung_guest.hpp"
#include "resources/reconciler/steps/member_hooks.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/resume.hpp"
#include "resources/reconciler/steps/scale_in.hpp"
#include "resources/reconciler/steps/storage/ceph_faults.hpp"
#include "resources/reconciler/steps/warm_pool.hpp"
#include "resources/scheduler/affinity.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

// A boot or a first health check that takes no longer than this needs no explanation.
constexpr Duration explain_after = std::chrono::seconds(10);

class Reporter {
 public:
  Reporter(const ClusterState& cluster, const Plan& plan)
      : cluster_(cluster), index_(cluster), affinity_(cluster, index_), standbys_(plan.standbys) {
    for (const Blocked& blocked : plan.blocked) blocked_[blocked.instance.value] = &blocked;
    for (const Leaving& leaving : plan.leaving) leaving_[leaving.instance.value] = &leaving;
    for (const Action& action : plan.actions) {
      if (!is_for_standby(action.work)) planned_[action.instance.value] = &action;
    }
    for (const DiskRedundancy& disk : plan.redundancy) redundancy_[disk.instance.value] = &disk;
  }

  ResourceStatus report(std::size_t resource) {
    const DesiredResource& desired = cluster_.desired[resource];
    const WorkScope scope = planning_scope(desired);
    ResourceStatus status;
    status.type = desired.type->name;
    status.name = desired.resource->name;
    status.ensure = desired.resource->ensure;
    status.temporary = desired.resource->temporary;
    for (const std::size_t which : in_order(desired)) {
      InstanceStatus& instance_status =
          status.instances.emplace_back(report(resource, which, index_.copies(resource, which)));
      instance_status.is_faulty = is_faulty(instance_status);
      instance_status.serves = instance_status.state == InstanceState::running &&
                               !instance_status.is_faulty &&
                               !to_be_checked(*desired.type, instance_status);
    }
    status.state = state_of(status);
    status.reason_code = reason_code_of(status);
    add_scale_in(desired, status);
    add_terminations(status);
    for (InstanceStatus& instance_status : status.instances)
      instance_status.is_overdue = cluster_.overdue.contains(instance_status.name) &&
                                   !is_as_declared(instance_status.state, status.ensure);
    status.scale = scale_of(*desired.resource, *desired.type);
    return status;
  }

  // Shows only what the hosts report, because the code that compares it may have the bug.
  [[nodiscard]] ResourceStatus report(const Quarantined& quarantined) const {
    const Resource& resource = *quarantined.desired.resource;
    ResourceStatus status{resource.type,
                          resource.name,
                          resource.ensure,
                          ResourceState::degraded,
                          ReasonCode::quarantined,
                          {},
                          {},
                          quarantined.error};
    for (const Instance& instance : quarantined.desired.instances) {
      InstanceStatus& row = status.instances.emplace_back(
          InstanceStatus{instance.name, instance.roles, instance.address});
      row.seat = instance.seat;
      row.reason = {ReasonCode::quarantined, quarantined.error.empty()
                                                 ? "the leader is in safe mode"
                                                 : resource.name.value + " is quarantined"};
      const Copies copies = index_.copies(instance);
      if (const Observed* vm = copies.current_vm()) {
        if (vm->host != HostId{}) row.host = vm->host;
        row.incarnation = vm->incarnation;
        row.state = vm->run == RunState::running    ? InstanceState::running
                    : vm->run == RunState::paused   ? InstanceState::paused
                    : vm->run == RunState::stopping ? InstanceState::stopping
                                                    : InstanceState::failed;
        for (const auto& [role, seen] : vm->roles) row.health = std::max(row.health, seen.health);
        if (vm->disk_closed) row.state = InstanceState::failed;
        row.serves = row.state == InstanceState::running && !is_unhealthy(row.health);
      } else if (!copies.unknown.empty()) {
        row.state = InstanceState::unknown;
      } else if (cluster_.desired_state_of(quarantined.desired, instance.name) != Ensure::running) {
        row.state = InstanceState::stopped;
      }
    }
    return status;
  }

 private:
  static std::vector<RoleScale> scale_of(const Resource& resource, const Type& type) {
    std::vector<RoleScale> scale;
    for (const RoleType& role : type.roles) {
      const RoleSpec& spec = resource.role(role.name);
      const int all = static_cast<int>(spec.slots.size());
      const int declared = spec.count.value_or(all), wanted = wanted_count(resource, role.name);
      if (all > 1 || wanted != all || spec.autoscale)
        scale.push_back({role.name, wanted, declared, all});
    }
    return scale;
  }

  // Orders the instances by the type's order of roles, then by position.
  static std::vector<std::size_t> in_order(const DesiredResource& desired) {
    std::vector<std::size_t> order;
    std::vector<std::pair<const RoleType*, int>> keys;
    for (const Instance& instance : desired.instances) {
      order.push_back(order.size());
      keys.emplace_back(desired.type->role(instance.roles.front()), instance.positions.front());
    }
    std::ranges::stable_sort(order, {}, [&](std::size_t which) { return keys[which]; });
    return order;
  }

  // Adds the surplus instances that still have a VM. The resource is not stopped while there is
  // one.
  void add_scale_in(const DesiredResource& desired, ResourceStatus& status) {
    for (const auto& [name, surplus] : desired.surplus) {
      const Observed* copy = index_.may_run(name);
      if (!copy || reconciler::is_in_warm_pool(desired, *copy)) continue;
      InstanceStatus row{name, surplus.roles, surplus.address, copy->host, InstanceState::draining};
      row.incarnation = copy->incarnation;
      const Action* stops = index_.in_flight<StopVm>(name);
      if (copy->presence == Presence::unknown) {
        row.state = InstanceState::unknown;
      } else if (stops || copy->run == RunState::stopping) {
        row.state = InstanceState::stopping;
      } else if (copy->run == RunState::paused) {
        row.state = InstanceState::paused;
      }
      row.reason = planned_for(row);
      if (row.reason.empty())
        row.reason = {ReasonCode::scale_in, reconciler::surplus_reason(desired, surplus)};
      if (copy->host == HostId{}) add_launch(row);
      if (status.state == ResourceState::stopped) {
        status.state = ResourceState::converging;
        status.reason_code = row.reason.code;
      }
      status.instances.push_back(std::move(row));
    }
  }

  // Adds the resource's other launches. It is not stopped while one of them may be billed.
  void add_terminations(ResourceStatus& status) {
    for (const auto& [name, launch] : cluster_.cloud.launches) {
      if (launch.resource != status.name ||
          std::ranges::count(status.instances, name, &InstanceStatus::name) > 0) {
        continue;
      }
      InstanceStatus& row = status.instances.emplace_back(
          InstanceStatus{name, {launch.role}, launch.address, {}, InstanceState::stopping});
      row.reason = planned_for(row);
      add_launch(row);
      if (status.state != ResourceState::stopped) continue;
      status.state = ResourceState::converging;
      status.reason_code = row.reason.code;
    }
  }

  // Shows the cloud in place of a host. The phase of the launch gives the state of an instance that
  // the gateway does not report on.
  void add_launch(InstanceStatus& status) const {
    const CloudLaunch& launch = cluster_.cloud.launches.at(status.name);
    status.host.reset();
    status.cloud = cloud_place(cluster_.cloud, launch);
    status.incarnation = launch.incarnation;
    const ReasonCode code = status.reason.code;
    if (launch.is_ending() || code == ReasonCode::cloud_termination) {
      status.state = InstanceState::stopping;
    } else if (launch.endpoint.empty() || code == ReasonCode::cloud_launch) {
      status.state = InstanceState::starting;
    } else if (status.state != InstanceState::unknown &&
               (launch.interrupted || cluster_.cloud.returning.contains(status.name))) {
      status.state = InstanceState::draining;
    }
  }

  // True when the reason of a waiting instance would only repeat its state in other words.
  [[nodiscard]] bool repeats_state(const InstanceStatus& status, ReasonCode code) const {
    if (code == ReasonCode::guest_booting && status.state == InstanceState::booting) {
      return cluster_.now - index_.may_run(status.name)->since <= explain_after;
    }
    if (code != ReasonCode::action_in_progress) return false;
    const InFlight* command = index_.in_flight(status.name);
    if (!command) return false;
    // The reason then also explains why the command does not end.
    if (!index_.host(command->action.on)->hypervisor_answers) return false;
    return status.state == InstanceState::starting ||
           (status.state == InstanceState::stopping && index_.in_flight<StopVm>(status.name) &&
            command->action.on == status.host);
  }

  // Returns why the plan makes the instance wait, or the reason of its action. A reason that would
  // repeat the state has a code but no text.
  [[nodiscard]] Reason planned_for(const InstanceStatus& status) const {
    const InstanceName& name = status.name;
    if (const Blocked* blocked = value_or(blocked_, name.value)) {
      const Reason& reason = blocked->reason;
      return repeats_state(status, reason.code) ? Reason{reason.code} : reason;
    }
    const Action* planned = value_or(planned_, name.value);
    return planned ? Reason{ReasonCode::action_planned, planned->reason} : Reason{};
  }

  InstanceStatus report(std::size_t resource, std::size_t which, const Copies& copies) {
    const DesiredResource& desired = cluster_.desired[resource];
    const Instance& instance = desired.instances[which];
    InstanceStatus status{instance.name, instance.roles, instance.address};
    status.seat = instance.seat;
    const Ensure ensure = cluster_.desired_state_of(desired, instance.name);
    const Observed* copy = copies.current_vm();
    status.interfaces = interface_status(instance, copy);
    // The recorded lease of a VM that does not run may be another system's by now.
    status.address =
        choose_address(interfaces_of(instance), copy ? leases_of(copy->interfaces) : Leases{});
    if (copy) {
      status.host = copy->host;
      status.incarnation = copy->incarnation;
      const Leaving* leaves = value_or(leaving_, instance.name.value);
      const bool goes = leaves && leaves->state == Leaving::State::in_progress &&
                        !leaves->live;  // A live-migrated VM keeps serving.
      status.state = goes ? InstanceState::draining : state_of(desired, which, *copy);
      if (status.state == InstanceState::running && !reconciler::has_address(instance, *copy))
        status.state = InstanceState::booting;
      const bool is_blind =
          status.state == InstanceState::unknown && !has_host_check(desired, instance);
      status.health = is_blind ? Health::unknown : health_of(desired, instance, *copy);
    } else if (!copies.arrivals.empty() && copies.unknown.empty()) {
      status.host = copies.arrivals.front()->host;
      status.state = InstanceState::paused;
    } else {
      status.state =
          copies.unknown.empty() ? state_without_vm(ensure, copies) : InstanceState::unknown;
    }
    const Action* stop = index_.in_flight<StopVm>(instance.name);
    const Action* start = index_.in_flight<StartVm>(instance.name);
    const Failure* lock = start && !copy ? find_recent_lock(copies, start->on) : nullptr;
    if (start && !lock) {
      status.state = InstanceState::starting;
      status.host = start->on;
    } else if (stop && copy && stop->on == copy->host) {  // Not the stop of a duplicate.
      status.state = InstanceState::stopping;
    } else if (stop && status.state == InstanceState::stopped) {
      // The host has yet to seal the disk, so it would miss a change that a script makes right
      // after `agentctl stop`. (rule 25.12: bitmap validity)
      status.state = InstanceState::stopping;
      status.host = stop->on;
    }
    status.reason = reason_of(desired, which, copy, planned_for(status));
    if (lock) status.reason = {ReasonCode::disk_conflict, describe_disk_lock_wait(*lock)};
    if (copy && copy->run == RunState::running && ensure == Ensure::running) {
      add_network_fault(reconciler::describe_network_fault(cluster_, index_, instance, *copy),
                        status);
      if (instance.link_down && value_or(copy->spec.settings, "link") == "down") {
        append(status.reason,
               {ReasonCode::link_down, "its network is disconnected, and no health checks run"});
      }
      if (copy->lacks_hardware) {
        const std::string advice = "To use them, run: agentctl restart " + instance.name.value;
        append(status.reason,
               {ReasonCode::hardware_refused,
                "its guest did not accept the new memory or vCPUs in time. " + advice});
      }
      if (reconciler::waits_for_ceph(index_, *copy)) status.health = Health::failing;
      if (const HostView* host = index_.host(copy->host);
          host && reconciler::has_dead_disk(*host, *copy))
        add_dead_disk(*host, status);
      if (copy->left_frozen && !stop) add_frozen_guest(status);
      add_boot(desired, instance, *copy, status);
    }
    if (copy) status.rescue_cd = copy->spec.rescue_cd;
    if (status.state == InstanceState::rescue) add_rescue(status);
    if (copy && copy->process_hangs && !reconciler::waits_for_ceph(index_, *copy))
      add_hung_process(status);
    if (copy && copy->disk_closed) add_closed_disk(status);
    if (status.state == InstanceState::absent && status.reason.empty()) {
      const HostView* host = copies.lost ? copies.lost : find_unreported_host(cluster_);
      if (copies.unfenced) {
        status.reason = {ReasonCode::host_unreachable, copies.unknown};
      } else if (host) {
        status.reason = {ReasonCode::host_unreachable,
                         "waiting for " + host->name + ", which may still have its disk"};
      }
    }
    const bool was_forced_off = std::ranges::any_of(copies.tried, &Observed::forced_off);
    // A VM is gone a moment before its stop command ends. A client that waits for the stop ends at
    // that moment, and must see the warning.
    if (status.state == InstanceState::stopped && stop && was_forced_off) status.reason = {};
    if (status.state == InstanceState::stopped && status.reason.empty()) {
      if (desired.resource->ensure == Ensure::running) {
        status.reason = {ReasonCode::stopped_by_user,
                         "stopped by " + *cluster_.stopped_by(instance.name)};
      }
      if (was_forced_off)
        append(status.reason, {ReasonCode::forced_off, std::string(forced_off_text)});
    }
    const Rollout& rollout = desired.resource->rollout;
    if (rollout.current == instance.name || rollout.is_pending(instance.name))
      outdated_.insert(instance.name.value);
    if (copy && is_being_resized(desired, which, *copy)) outdated_.insert(instance.name.value);
    if (copy && !restart_reason(cluster_, desired, instance, *copy).empty())
      outdated_.insert(instance.name.value);
    for (const RoleName& role : instance.roles) {
      if (copy && !role_of(*copy, role).metrics.empty()) {
        status.metrics[role] = role_of(*copy, role).metrics;
      }
      const auto load = copy ? role_of(*copy, role).load : std::nullopt;
      if (!load) continue;
      status.load += (status.load.empty() ? "" : " ") + role.value + "=" + std::to_string(*load);
    }
    for (std::size_t i = 0; copy && i < instance.roles.size(); ++i) {
      const CircuitBreaker* open =
          find_breaker_for_vm(cluster_, instance.name, instance.roles[i], *copy,
                              desired.wanted[which].start_digests[i]);
      if (open) status.breakers.push_back(*open);
    }
    const Instance* joiner =
        status.state == InstanceState::running
            ? reconciler::find_pending_joiner(index_, desired, resource, which, *copy)
            : nullptr;
    if (joiner) {
      status.state = InstanceState::configuring;
      append(status.reason,
             {ReasonCode::waiting_for_dependency, "waiting to join " + joiner->name.value});
    }
    status.is_guest_booting = is_running_or_booting(status) &&
                              copy->spec.access == GuestAccess::qemu_agent &&
                              copy->readiness == Readiness::booting;
    status.is_empty_after_failover = may_restart_on_empty_disk(instance);
    if (!status.host) status.bound_to = find_binding_host(instance, copies);
    if (needs_replica_host(instance)) add_redundancy(copy, status);
    if (const StandbyStatus* standby = find_value(standbys_, instance.name))
      status.standby = *standby;
    if (copies.launch || (!status.host && find_launch(cluster_, instance.name))) add_launch(status);
    return status;
  }

  static bool is_running_or_booting(const InstanceStatus& status) {
    return status.state == InstanceState::running || status.state == InstanceState::booting;
  }

  // Adds the failure of cloud-init, the console of a slow boot, or that the boot cannot be seen.
  void add_boot(const DesiredResource& desired, const Instance& instance, const Observed& vm,
                InstanceStatus& status) const {
    if (std::string text = reconciler::describe_cloud_init_failure(instance, vm); !text.empty()) {
      // The text explains a failed `start` too, whose code then stays.
      return append(status.reason, {is_running_or_booting(status) ? ReasonCode::cloud_init_failed
                                                                  : status.reason.code,
                                    std::move(text)});
    }
    const bool is_late =
        cluster_.overdue.contains(instance.name) ||
        cluster_.now - vm.since >= std::min(usual_boot_time, instance.timeouts.boot);
    if (status.state == InstanceState::booting && is_late) {
      if (std::string text = reconciler::describe_console(instance, vm); !text.empty())
        append(status.reason, {ReasonCode::guest_booting, std::move(text)});
    } else if (status.state == InstanceState::running && !has_host_check(desired, instance) &&
               reconciler::boot_stage(instance, vm) == GuestBoot::Stage::unobserved) {
      append(status.reason,
             {ReasonCode::guest_unobserved, reconciler::describe_unobserved_guest(instance)});
    }
  }

  // A stateless VM restarts on its disk too, unless its host is drained.
  [[nodiscard]] std::optional<HostId> find_binding_host(const Instance& instance,
                                                        const Copies& copies) const {
    if (storage_traits(instance.disk).survives_host_loss || copies.disks.empty())
      return std::nullopt;
    const HostView& host = *index_.host(copies.disks.front()->host);
    if (!instance.stateful && host.drain != HostDrain::no) return std::nullopt;
    return host.id;
  }

  // A resize is complete when a guest that takes commands uses the new sizes.
  [[nodiscard]] bool is_being_resized(const DesiredResource& desired, std::size_t which,
                                      const Observed& vm) const {
    return pending_growth(cluster_, desired, desired.instances[which], vm).has_value() ||
           (vm.takes_commands() &&
            differs_by_resize(vm.network_digest, desired.wanted[which].network_digest));
  }

  // Health checks do not leave the VM's host, so they can pass while no client reaches it.
  static void add_network_fault(std::string fault, InstanceStatus& status) {
    if (fault.empty()) return;
    status.health = Health::failing;
    Reason reason{ReasonCode::network_fault, std::move(fault)};
    append(reason, status.reason);
    status.reason = std::move(reason);
  }

  static void add_dead_disk(const HostView& host, InstanceStatus& status) {
    status.health = Health::failing;
    Reason reason{ReasonCode::disk_unavailable, reconciler::describe_dead_disk(host)};
    if (status.reason.text.contains(reason.text)) return;
    append(reason, status.reason);
    status.reason = std::move(reason);
  }

  // The reason of a blocked evacuation has the advice already.
  void add_rescue(InstanceStatus& status) const {
    const bool has_advice = leaving_.contains(status.name.value);
    Reason reason{ReasonCode::rescue,
                  "booted from " + status.rescue_cd + "; no scripts, health checks or updates run"};
    append(reason, status.reason);
    if (!has_advice) reason.text += ". " + rescue_advice(status.name);
    status.reason = std::move(reason);
  }

  // No step of the plan could report this, because the command that waits for QEMU precedes them.
  static void add_hung_process(InstanceStatus& status) {
    status.state = InstanceState::failed;
    Reason reason{ReasonCode::guest_unresponsive,
                  "its QEMU process does not respond. To replace it, run: agentctl reset " +
                      status.name.value};
    append(reason, status.reason);
    status.reason = std::move(reason);
  }

  // A frozen guest's health checks may pass. The plan says nothing of it if an earlier step has
  // decided.
  static void add_frozen_guest(InstanceStatus& status) {
    status.state = InstanceState::failed;
    if (status.reason.code == ReasonCode::guest_frozen) return;
    Reason reason{ReasonCode::guest_frozen, reconciler::describe_frozen_guest(status.name)};
    // A planned reset has the same reason.
    if (status.reason.code != ReasonCode::action_planned) append(reason, status.reason);
    status.reason = std::move(reason);
  }

  // The event of the stop has the explanation, so only a VM that stays counts as failed.
  void add_closed_disk(InstanceStatus& status) const {
    status.health = Health::unknown;
    const Action* planned = value_or(planned_, status.name.value);
    if (index_.in_flight<StopVm>(status.name) ||
        (planned && std::holds_alternative<StopVm>(planned->work))) {
      status.state = InstanceState::stopping;
      status.reason = planned_for(status);
      return;
    }
    status.state = InstanceState::failed;
    Reason reason{ReasonCode::guest_unresponsive, reconciler::closed_disk_text};
    append(reason, status.reason);
    status.reason = std::move(reason);
  }

  void add_redundancy(const Observed* vm, InstanceStatus& status) {
    if (const auto* disk = value_or(redundancy_, status.name.value)) status.redundancy = *disk;
    const bool in_sync = status.redundancy && status.redundancy->state == ReplicationState::in_sync;
    // A VM that has yet to be restarted with the new kind of disk is outdated instead.
    if (in_sync || !vm || !storage_traits(vm->disk).replicated) return;
    out_of_sync_.insert(vm->name.value);
    if (status.state != InstanceState::running || status.reason.code != ReasonCode::none) return;
    status.reason = {ReasonCode::replica_sync, "its disk is not in sync yet"};
  }

  // True when the instance's VM has a replicated disk that cannot get a replica.
  [[nodiscard]] bool lacks_replica(const InstanceStatus& instance) const {
    return instance.redundancy && instance.redundancy->blocked &&
           out_of_sync_.contains(instance.name.value);
  }

  // Returns the host's failed start if the next one most likely only finds the same lock. The state
  // would otherwise change twice with each attempt.
  [[nodiscard]] const Failure* find_recent_lock(const Copies& copies, HostId host) const {
    for (const Observed* seen : copies.tried) {
      const bool is_recent = cluster_.now < due(seen->start) + restart_backoff.first;
      if (seen->host == host && seen->start.locked && is_recent) return &seen->start;
    }
    return nullptr;
  }

  static InstanceState state_without_vm(Ensure ensure, const Copies& copies) {
    if (ensure == Ensure::stopped) return InstanceState::stopped;
    const auto failed = [](const Observed* seen) {
      return seen->start.count >= failures_before_failed;
    };
    if (std::ranges::any_of(copies.tried, failed)) return InstanceState::failed;
    return ensure == Ensure::running ? InstanceState::pending : InstanceState::absent;
  }

  [[nodiscard]] InstanceState state_of(const DesiredResource& desired, std::size_t which,
                                       const Observed& copy) const {
    switch (copy.run) {
      case RunState::paused:
        return InstanceState::paused;
      case RunState::stopping:
        return InstanceState::stopping;
      case RunState::shut_off:
      case RunState::crashed:
        return InstanceState::failed;
      case RunState::running:
        break;
    }
    const Instance& instance = desired.instances[which];
    const DesiredDigests& wanted = desired.wanted[which];
    if (cluster_.desired_state_of(desired, instance.name) != Ensure::running)
      return InstanceState::stopping;
    if (copy.is_in_rescue()) return InstanceState::rescue;
    if (is_taken_down(copy) && cluster_.find_request(instance.name, InstanceRequest::Kind::restart))
      return InstanceState::draining;
    const bool is_booting = reconciler::is_boot_awaited(instance, copy);
    if (!copy.takes_commands()) {
      if (find_booting_role(desired, instance, copy)) return InstanceState::booting;
      // Only a cloud instance's guest can show that its tunnel works.
      if (!needs_guest_commands(desired, instance) && copy.host != HostId{})
        return is_booting ? InstanceState::booting : InstanceState::running;
      return copy.readiness == Readiness::unresponsive ? InstanceState::unknown
                                                       : InstanceState::booting;
    }
    if (is_taken_down(copy) && !restart_reason(cluster_, desired, instance, copy).empty())
      return InstanceState::draining;
    bool started = copy.network_digest == wanted.network_digest;
    if (!started && copy.configure.count >= failures_before_failed) return InstanceState::failed;
    const bool is_first_setup = copy.network_digest.empty();
    if (is_booting && is_first_setup) return InstanceState::booting;
    started = started && !is_booting;
    // A VM without scripts stays ready while its guest learns of other members.
    if (!needs_guest_commands(desired, instance))
      return is_first_setup || is_booting ? InstanceState::configuring : InstanceState::running;
    for (std::size_t i = 0; i < instance.roles.size(); ++i) {
      const RoleType& role = *desired.type->role(instance.roles[i]);
      if (is_started(role, copy, wanted.start_digests[i])) continue;
      started = false;
      // The circuit breaker counts even if the host has lost its failure counts.
      if (find_breaker_for_vm(cluster_, instance.name, role.name, copy, wanted.start_digests[i])) {
        return InstanceState::failed;
      }
      if (role_of(copy, role.name).start.count >= failures_before_failed)
        return InstanceState::failed;
    }
    // After a rollback, the `start` of the abandoned revision may still be at work.
    if (const Action* sent = index_.in_flight<RunScript>(instance.name)) {
      const RunScript& script = std::get<RunScript>(sent->work);
      if (script.kind == ScriptKind::start && !script.input.digest.empty() &&
          std::ranges::count(wanted.start_digests, script.input.digest) == 0)
        return InstanceState::configuring;
    }
    return started ? InstanceState::running : InstanceState::configuring;
  }

  static Health health_of(const DesiredResource& desired, const Instance& instance,
                          const Observed& copy) {
    // A VM without scripts and checks has no service that could fail while its guest responds.
    const auto has_service = [&](const RoleName& name) {
      const RoleType& role = *desired.type->role(name);
      return role.start || role.check;
    };
    if (std::ranges::none_of(instance.roles, has_service))
      return copy.run == RunState::running && copy.is_up() ? Health::passing : Health::unknown;
    bool passing = false, unknown = false, flapping = false;
    for (const RoleName& name : instance.roles) {
      if (!desired.type->role(name)->check) continue;
      const Health health = role_of(copy, name).health;
      if (health == Health::failing) return Health::failing;
      if (health == Health::flapping) flapping = true;
      (health == Health::passing ? passing : unknown) = true;
    }
    if (flapping) return Health::flapping;
    return passing && !unknown ? Health::passing : Health::unknown;
  }

  Reason reason_of(const DesiredResource& desired, std::size_t which, const Observed* copy,
                   Reason reason) {
    const Instance& instance = desired.instances[which];
    if (!copy) return reason;
    const auto add = [&](ReasonCode code, std::string text) {
      append(reason, {code, std::move(text)});
    };
    // The failure that the plan already describes is not repeated. The plan describes at most one,
    // and looks for it in the same order as this function.
    const Action* planned = value_or(planned_, instance.name.value);
    const ActionSpec* work = planned ? &planned->work : nullptr;
    const auto* script = std::get_if<RunScript>(work);
    const auto* stop = std::get_if<StopVm>(work);
    const bool has_breaker = reason.code == ReasonCode::circuit_breaker_open;
    bool failure_described = reason.code == ReasonCode::backoff || has_breaker ||
                             (script && script->kind == ScriptKind::start && !script->repairs);
    bool check_described =
        reason.code == ReasonCode::health_check_failed || has_breaker ||
        (script && script->repairs) || std::get_if<ResetVm>(work) ||
        (stop && stop->grace == Duration::zero() && copy->run == RunState::running);
    const Leaving* leaves = value_or(leaving_, instance.name.value);
    if (leaves && leaves->state == Leaving::State::blocked) {
      add(leaves->code,
          "cannot be evacuated from " + index_.host_name(copy->host) + ": " + leaves->reason);
    }
    const auto add_failure = [&](const std::string& what, const Failure& failure) {
      if (failure.count == 0 || std::exchange(failure_described, false)) return false;
      add(ReasonCode::start_failed,
          what + " failed " + counted(failure.count, "time") + ": " + brief(failure.error));
      return true;
    };
    // A failure is not reported if the guest has reached the desired state anyway.
    const DesiredDigests& wanted = desired.wanted[which];
    if (copy->network_digest != wanted.network_digest) {
      add_failure("guest network setup", copy->configure);
    }
    for (std::size_t i = 0; i < instance.roles.size(); ++i) {
      const RoleName& name = instance.roles[i];
      const RoleObserved& seen = role_of(*copy, name);
      const bool healthy = is_started(*desired.type->role(name), *copy, wanted.start_digests[i]) &&
                           seen.health != Health::failing;
      if (seen.unchecked && !index_.in_flight(instance.name)) {
        add(ReasonCode::health_check_unknown,
            "the " + describe_health_check(name) + " has no result: " + seen.error);
      }
      if (healthy && reason.code == ReasonCode::none &&
          is_check_overdue(*desired.type->role(name), *copy)) {
        add(ReasonCode::health_check_pending,
            "the health check of " + name.value + " has not passed yet" +
                (seen.error.empty() ? "" : ": " + brief(seen.error)));
      }
      if (healthy && !seen.problem.empty())
        add(ReasonCode::service_problem, name.value + " reports: " + seen.problem);
      if (healthy) continue;
      if (!add_failure("start script of " + name.value, seen.start) &&
          seen.health == Health::failing && !std::exchange(check_described, false)) {
        add(ReasonCode::health_check_failed,
            describe_health_check(name) + " is failing: " + brief(seen.error));
      }
    }
    const std::string differs = outdated_settings(cluster_, desired, instance, *copy);
    const bool manual = restart_reason(cluster_, desired, instance, *copy).empty();
    const bool restarts_now = work && ends_service(*work) && !manual && !leaves;
    if (!differs.empty() && !restarts_now) {
      add(ReasonCode::outdated,
          "outdated: " + differs + (manual ? " (applied by agentctl restart)" : ""));
    }
    if (const HostView* host = index_.host(copy->host); host && !pool_rank(instance, *host)) {
      add(ReasonCode::outdated,
          "its host is no longer in its pool; it moves when it is rebalanced or replaced");
    }
    if (copy->host == HostId{}) return reason;
    if (const std::string why = affinity_.describe_violated_rule(instance, copy->host);
        !why.empty()) {
      add(ReasonCode::affinity_violated,
          index_.host_name(copy->host) + " " + why + ". To fix it, run: agentctl rebalance");
    }
    if (copy->new_disk && instance.stateful) {
      add(ReasonCode::new_disk,
          declared_volumes(instance.volumes).empty()
              ? "started on a new, empty disk"
              : "started on a new disk; its volumes were kept if only the image changed");
    }
    return reason;
  }

  [[nodiscard]] bool is_check_overdue(const RoleType& role, const Observed& vm) const {
    return role.check && (vm.takes_commands() || role.has_host_check()) &&
           role_of(vm, role.name).health == Health::unknown &&
           cluster_.now - vm.since > explain_after;
  }

  // Returns `failed` if something is wrong and no instance serves, and `degraded` if others serve.
  ResourceState state_of(const ResourceStatus& status) const {
    if (status.ensure != Ensure::running) {
      const bool down = std::ranges::all_of(status.instances, [](const InstanceStatus& i) {
        return i.state == InstanceState::absent || i.state == InstanceState::stopped;
      });
      return down ? ResourceState::stopped : ResourceState::converging;
    }
    std::size_t serving = 0, stopped = 0, wrong = 0, unknown = 0, unfinished = 0, impaired = 0;
    for (const InstanceStatus& instance : status.instances) {
      if (lacks_replica(instance) || cannot_grow(instance) ||
          instance.state == InstanceState::rescue ||
          instance.reason.code == ReasonCode::cloud_init_failed)
        ++impaired;
      const bool is_unchecked =
          instance.reason.code == ReasonCode::health_check_unknown && !is_faulty(instance);
      // A released VM on a lost host is probably down, and must raise that alert.
      // (rule 35: release from self-fencing)
      const bool lacks_disk =
          instance.reason.code == ReasonCode::disk_unavailable && is_faulty(instance);
      if ((instance.state == InstanceState::unknown && !lacks_disk) || is_unchecked) {
        ++unknown;
      } else if (is_faulty(instance)) {
        ++wrong;
      } else if (instance.state == InstanceState::stopped) {
        ++stopped;
      } else if (instance.serves || cluster_.cloud.returning.contains(instance.name)) {
        ++serving;  // A return can drain for a day, and no command or alert should wait for it.
        unfinished +=
            outdated_.count(instance.name.value) + out_of_sync_.count(instance.name.value);
      }
    }
    if (wrong > 0 && serving == 0 && unknown == 0) return ResourceState::failed;
    if (wrong + unknown + impaired > 0) return ResourceState::degraded;
    if (stopped > 0 && stopped == status.instances.size()) return ResourceState::stopped;
    const bool done = serving + stopped == status.instances.size() && unfinished == 0;
    if (!done) return ResourceState::converging;
    // Such a problem shows only now, so that a command can tell when its own work has ended.
    const auto has_problem = [](const InstanceStatus& instance) {
      return instance.reason.code == ReasonCode::service_problem;
    };
    return std::ranges::any_of(status.instances, has_problem) ? ResourceState::degraded
                                                              : ResourceState::running;
  }

  // True when the instance has failed, is unhealthy, or lacks something that waiting does not
  // bring. An instance without a replica still serves.
  [[nodiscard]] bool is_faulty(const InstanceStatus& instance) const {
    const Blocked* blocked = value_or(blocked_, instance.name.value);
    return instance.state == InstanceState::failed || is_unhealthy(instance.health) ||
           (blocked && !blocked->waiting && blocked->reason.code != ReasonCode::replica_missing &&
            !cannot_grow(instance));
  }

  [[nodiscard]] bool cannot_grow(const InstanceStatus& instance) const {
    const Blocked* blocked = value_or(blocked_, instance.name.value);
    return blocked && blocked->reason.code == ReasonCode::resize_blocked;
  }

  [[nodiscard]] ReasonCode reason_code_of(const ResourceStatus& status) const {
    ReasonCode first = ReasonCode::none;
    if (status.state == ResourceState::running || status.state == ResourceState::stopped)
      return first;
    for (const InstanceStatus& instance : status.instances) {
      const ReasonCode code = instance.reason.code;
      if (code == ReasonCode::none || code == ReasonCode::new_disk ||
          code == ReasonCode::link_down || code == ReasonCode::stopped_by_user ||
          code == ReasonCode::guest_unobserved) {
        continue;
      }
      if (instance.state == InstanceState::unknown || is_faulty(instance)) return code;
      if (lacks_replica(instance)) return ReasonCode::replica_missing;
      if (first == ReasonCode::none) first = code;
    }
    return first;
  }

  // True when the instance has a health check that has not passed yet.
  static bool to_be_checked(const Type& type, const InstanceStatus& instance) {
    return instance.health == Health::unknown &&
           std::ranges::any_of(instance.roles, [&](const RoleName& role) {
             return type.role(role)->check.has_value();
           });
  }

  const ClusterState& cluster_;
  StateIndex index_;
  Affinity affinity_;
  const std::map<InstanceName, StandbyStatus>& standbys_;
  std::unordered_map<std::string_view, const Blocked*> blocked_;
  std::unordered_map<std::string_view, const Action*> planned_;
  std::unordered_map<std::string_view, const Leaving*> leaving_;
  // These instances await a rolling update or a resize.
  std::unordered_set<std::string_view> outdated_;
  std::unordered_map<std::string_view, const DiskRedundancy*> redundancy_;
  std::unordered_set<std::string_view> out_of_sync_;  // The VMs whose disk is not in sync.
};

}  // namespace

std::string to_string(InstanceState state) {
  return instance_state_names.at(static_cast<std::size_t>(state));
}

std::string to_string(ResourceState state) {
  return resource_state_names.at(static_cast<std::size_t>(state));
}

std::string to_string(Health health) { return health_names.at(static_cast<std::size_t>(health)); }

std::vector<ResourceStatus> status(const ClusterState& cluster, const Plan& plan) {
  Reporter reporter(cluster, plan);
  std::vector<ResourceStatus> all;
  for (std::size_t i = 0; i < cluster.desired.size(); ++i) all.push_back(reporter.report(i));
  for (const auto& [name, entry] : cluster.quarantined) all.push_back(reporter.report(entry));
  const auto display_names = list_display_names(cluster.desired);
  for (ResourceStatus& resource : all) {
    for (InstanceStatus& vm : resource.instances)
      vm.display_name = value_or(display_names, vm.name);
  }
  return all;
}

}  // namespace cierzo
