// Makes a plan: the next action for each instance, or the reason why it has to wait.
//
// A step is a function that looks at one instance (the Subject) and either acts, makes the instance
// wait, or passes. `step_table` lists the steps in their order of precedence, and the first one
// that does not pass decides. make_plan() takes every instance through that table, by priority, and
// does the work that concerns the whole cluster before and afterward.
#include "resources/reconciler/plan.hpp"

#include <cstdio>
#include <cstdlib>
#include <span>

#include "resources/desired/quarantine.hpp"
#include "resources/reconciler/cloud/gateway.hpp"
#include "resources/reconciler/cloud/leaving.hpp"
#include "resources/reconciler/cloud/overflow.hpp"
#include "resources/reconciler/context.hpp"
#include "resources/reconciler/instances/growth.hpp"
#include "resources/reconciler/instances/requests.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/replication/cleanup.hpp"
#include "resources/reconciler/replication/comparison.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/replication/hung_disk.hpp"
#include "resources/reconciler/replication/redundancy.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/reconciler/standby/provisioning.hpp"
#include "resources/reconciler/steps/addresses.hpp"
#include "resources/reconciler/steps/circuit_breaker.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/exclusive_addresses.hpp"
#include "resources/reconciler/steps/fencing.hpp"
#include "resources/reconciler/steps/garbage_collection.hpp"
#include "resources/reconciler/steps/guest_boot.hpp"
#include "resources/reconciler/steps/host_shutdown.hpp"
#include "resources/reconciler/steps/hung_guest.hpp"
#include "resources/reconciler/steps/member_hooks.hpp"
#include "resources/reconciler/steps/migration/degraded_hosts.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/migration/live_migration.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/outputs.hpp"
#include "resources/reconciler/steps/provision.hpp"
#include "resources/reconciler/steps/release.hpp"
#include "resources/reconciler/steps/remediation.hpp"
#include "resources/reconciler/steps/resume.hpp"
#include "resources/reconciler/steps/rolling_update.hpp"
#include "resources/reconciler/steps/rollout.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/reconciler/steps/stop.hpp"
#include "resources/reconciler/steps/storage/ceph_faults.hpp"
#include "resources/reconciler/steps/storage/class_change.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/reconciler/steps/storage/failover_images.hpp"
#include "resources/reconciler/steps/storage/image_distribution.hpp"
#include "resources/reconciler/steps/storage/lost_disk.hpp"
#include "resources/reconciler/steps/storage/original.hpp"
#include "resources/reconciler/steps/storage/pooled_disks.hpp"
#include "resources/reconciler/steps/storage/predecessor.hpp"
#include "resources/reconciler/steps/warm_pool.hpp"
#include "resources/scheduler/plan_scope.hpp"

namespace cierzo::reconciler {
namespace {

// The objects that steps need besides the instance. A new Steps is made for each resource. The
// referenced objects are shared by all resources of the plan.
struct Steps {
  Context& ctx;
  ImageDistribution& images;
  FailoverImages& failover_images;
  LiveMigration& migrations;
  Redundancy& redundancy;
  // The number of evacuations in progress in the cluster.
  int& evacuating;
  Dependencies dependencies{ctx};
  Shutdown shutdown{ctx, dependencies};
  RollingUpdate update{ctx, images};
  RolloutSteps rollout{ctx, dependencies};
  Evacuation evacuation{ctx, images, migrations, update, evacuating};
};

// The situations in which a step applies, as a bit mask. An instance is in exactly one of the first
// eight situations. The remaining values are combinations.
struct When {
  enum Bits : unsigned {
    // The instance is to be stopped or deleted. In all other situations it is to run.
    unwanted = 1,
    unknown = 2,  // The instance may run on a host that does not answer.
    absent = 4,   // The instance has no VM.
    paused = 8,
    halted = 16,     // The VM is shutting down, is shut off or has crashed.
    silent = 32,     // The VM runs, but the guest takes no commands.
    answering = 64,  // The VM runs, and the guest takes commands.
    rescue = 128,    // The VM runs from a rescue CD. This does not count as `running`.
    no_vm = unknown | absent,
    running = silent | answering,
    // The instance is to run, its state is known, and its VM, if any, has not halted.
    settled = absent | paused | running | rescue,
    always = unwanted | no_vm | paused | halted | running | rescue,
    // A flag, not a situation: the step skips the instances that run in a cloud.
    on_host = 256,
    running_on_host = running | on_host,
    active_on_host = running_on_host | rescue,
    silent_on_host = silent | on_host,
  };
};

When::Bits situation_of(const Subject& s) {
  if (s.ensure != Ensure::running) return When::unwanted;
  if (!s.vm) return s.copies.unknown.empty() ? When::absent : When::unknown;
  if (s.vm->run == RunState::running && s.vm->is_in_rescue()) return When::rescue;
  if (s.vm->run == RunState::running)
    return s.vm->takes_commands() ? When::answering : When::silent;
  return s.vm->run == RunState::paused ? When::paused : When::halted;
}

// Takes the next step for the replicas of the instance's disk. It also sends a user's reset of a
// hung QEMU, which then is the decision. If the work on a replica keeps a VM from its evacuation
// steps, the VM is listed in Plan::leaving here, so that a drain does not look finished.
Decision maintain_replica(Steps& steps, const Subject& s) {
  const Decision decision = steps.redundancy.maintain_replicas(s);
  // No work on a replica ends while QEMU hangs, so a later step would never get its turn.
  if (const Decision reset = reset_hung_process(steps.ctx, s)) return reset;
  if (decision && s.vm &&
      (!evacuation_reason(steps.ctx, s, *s.vm).empty() || has_lost_uplink(steps.ctx, s) ||
       vm_leaves_degraded_host(steps.ctx, s))) {
    steps.ctx.plan.leaving.push_back({.instance = s.name,
                                      .host = s.vm->host,
                                      .state = Leaving::State::waiting,
                                      .reason = "preparing its disk",
                                      .live = true});
  }
  return decision;
}

// Removes the instance's oldest unused disk, unless that disk may yet become a replica.
Decision remove_unneeded_disk(Steps& steps, const Subject& s) {
  const Observed* oldest = find_disk_to_remove(steps.ctx, s);
  if (oldest && steps.redundancy.needs_disk_on(s, oldest->host)) return Decision::pass();
  return remove_stale_disk(steps.ctx, s);
}

// Stops an instance that is not to run. If its whole resource is stopped or deleted, the dependent
// roles stop first. An instance that a user has stopped by itself does not wait for them.
Decision stop_unwanted(Steps& steps, const Subject& s) {
  const bool stops_alone = s.desired.resource->ensure == Ensure::running;
  return stops_alone ? stop_instance(steps.ctx, s) : steps.shutdown.stop(s);
}

Decision await_address_to_resume(Steps& steps, const Subject& s) {
  return keep_paused_for_address(steps.ctx, s.instance, *s.vm);
}

// Delays the boot of a VM until the roles that it starts after are ready. A VM that boots from a
// rescue CD needs no other role, and does not wait.
Decision await_boot_dependencies(Steps& steps, const Subject& s) {
  return is_being_rescued(steps.ctx, s) ? Decision::pass()
                                        : steps.dependencies.await_boot_dependencies(s);
}

// Makes the instance wait while a command for it is in flight. A live migration in flight is
// canceled instead if it is no longer wanted.
Decision await_command(Context& ctx, const Subject& s) {
  const InFlight* command = ctx.index.in_flight(s.name);
  if (!command) return Decision::pass();
  note_evacuation(ctx, s, command->action);
  if (std::holds_alternative<MigrateVm>(command->action.work))
    return follow_sent_migration(ctx, s, command->action);
  return ctx.wait_for_command(command->action);
}

// A row of a step table: `decide` is called for an instance in one of the situations `when`.
struct Step {
  When::Bits when;
  Decision (*decide)(Steps&, const Subject&);
};

// Adapts a step that needs only the Context to the signature of Step::decide.
template <Decision (*decide)(Context&, const Subject&)>
Decision with_context(Steps& steps, const Subject& s) {
  return decide(steps.ctx, s);
}

// The steps in their order of precedence. The first one that does not pass decides.
constexpr Step step_table[] = {
    // These steps protect data and keep a VM from running twice, whatever state is desired.
    {When::no_vm, with_context<request_fencing>},
    {When::always, maintain_replica},
    {When::no_vm, with_context<fail_over_from_hung_disk>},
    {When::always, with_context<force_pending_shutdown>},
    {When::always, with_context<await_command>},
    {When::always, with_context<reconcile_launch>},
    {When::always, with_context<remove_predecessor>},
    {When::always, with_context<finish_migration>},
    {When::always, with_context<stop_duplicate>},
    {When::always, with_context<reset_disk>},
    {When::always, [](Steps& x, auto& s) { return promote_replica(x.ctx, x.images, s); }},
    {When::always, with_context<stop_vm_with_closed_disk>},
    {When::always, with_context<restore_disk>},
    {When::always, with_context<take_back_retained_disk>},
    {When::always, with_context<take_imported_disks>},
    {When::always, [](Steps& x, auto& s) { return roll_back_instance(x.ctx, x.shutdown, s); }},
    // These steps stop, start or resume the VM, so that it reaches its desired state.
    {When::unwanted, stop_unwanted},
    {When::unwanted, [](Steps& x, auto& s) { return await_termination(x.ctx, s.name); }},
    {When::unwanted, with_context<move_stopped_disk>},
    {When::unknown, with_context<await_host>},
    {When::settled, with_context<yield_to_original>},
    {When::settled,
     [](Steps& x, auto& s) { return advance_user_request(x.ctx, x.images, x.migrations, s); }},
    {When::absent, [](Steps& x, auto& s) { return await_released_addresses(x.ctx, s.instance); }},
    {When::absent, [](Steps& x, auto& s) { return await_free_addresses(x.ctx, s.instance); }},
    {When::paused, with_context<stop_paused_vm_with_taken_address>},
    {When::paused, await_address_to_resume},
    {When::absent, with_context<inspect_replica>},
    {When::absent, await_boot_dependencies},
    {When::absent, [](Steps& x, auto& s) { return start_or_launch(x.ctx, x.images, s); }},
    {When::settled, [](Steps& x, auto& s) { return leave_host_without_ceph(x.ctx, x.images, s); }},
    {When::paused, with_context<discard_warm_vm>},
    {When::paused, [](Steps& x, auto& s) { return move_vm_without_space(x.ctx, x.evacuation, s); }},
    {When::paused, with_context<resume_vm>},
    {When::halted, with_context<remove_halted_vm>},
    {When::running_on_host, with_context<stop_vm_on_dead_disk>},
    {When::running_on_host, with_context<reset_hung_guest>},
    // These steps move, restart or resize a running VM.
    {When::active_on_host,
     [](Steps& x, auto& s) { return evacuate_stopping_host(x.ctx, x.migrations, x.shutdown, s); }},
    {When::active_on_host, [](Steps& x, auto& s) { return x.evacuation.evacuate(s); }},
    {When::running_on_host,
     [](Steps& x, auto& s) { return leave_faulty_network(x.ctx, x.migrations, s); }},
    {When::running_on_host,
     [](Steps& x, auto& s) { return leave_degraded_host(x.ctx, x.migrations, s); }},
    {When::running_on_host, with_context<give_up_former_address>},
    {When::running, with_context<stop_before_spot_interruption>},
    {When::running, [](Steps& x, auto& s) { return x.update.restart_in_turn(s); }},
    {When::running, with_context<return_from_cloud>},
    {When::running_on_host, [](Steps& x, auto& s) { return x.update.fetch_new_image(s); }},
    {When::running_on_host, [](Steps& x, auto& s) { return grow_vm(x.ctx, x.images, s); }},
    // A missing replica comes before provisioning, so that its sync runs while the guest boots.
    {When::active_on_host, [](Steps& x, auto& s) { return x.redundancy.rebuild_replica(s); }},
    // These steps configure the guest, start its services and repair them.
    {When::silent, with_context<await_cloud_guest>},
    {When::silent, [](Steps& x, auto& s) { return monitor_from_host(x.ctx, x.dependencies, s); }},
    {When::silent_on_host, with_context<report_hung_guest>},
    {When::silent, with_context<await_guest>},
    {When::answering, with_context<await_cloud_init>},
    {When::answering, with_context<configure_network>},
    {When::answering, with_context<set_health_checks>},
    {When::answering, with_context<forget_failures>},
    {When::running_on_host, with_context<await_address>},
    {When::answering, with_context<run_leave>},
    {When::answering, [](Steps& x, auto& s) { return x.rollout.withdraw(s); }},
    {When::answering, [](Steps& x, auto& s) { return start_roles(x.ctx, x.dependencies, s); }},
    {When::answering, [](Steps& x, auto& s) { return repair_roles(x.ctx, x.dependencies, s); }},
    {When::answering, with_context<run_join>},
    {When::answering, with_context<report_open_breaker>},
    {When::answering, with_context<report_flapping>},
    {When::answering, with_context<report_member_backoff>},
    {When::answering, with_context<report_missing_outputs>},
    // Housekeeping follows once the instance serves.
    {When::running_on_host, [](Steps& x, auto& s) { return x.images.ensure_second_copy(s); }},
    {When::running_on_host, [](Steps& x, auto& s) { return x.images.restore_lost_image(s); }},
    {When::running_on_host,
     [](Steps& x, auto& s) { return x.failover_images.copy_image_for_failover(s); }},
    {When::running_on_host, remove_unneeded_disk},
    {When::answering, with_context<retain_disk_left_on_host>},
    {When::running_on_host, with_context<report_original_autostart>},
    // An instance that needs nothing now reports the work that is still to come.
    {When::silent_on_host, with_context<report_boot>},
    {When::running_on_host, with_context<report_evacuation>},
    {When::running_on_host, [](Steps& x, auto& s) { return report_growth(x.ctx, x.images, s); }},
    {When::running, [](Steps& x, auto& s) { return x.rollout.report_pending(s); }},
    {When::running, [](Steps& x, auto& s) { return x.update.report_pending_restart(s); }},
    {When::running, with_context<report_pending_join>},
    {When::running, [](Steps& x, auto& s) { return x.redundancy.report_pending_sync(s); }},
    {When::running_on_host, with_context<report_failed_move>},
};

// Stops a VM whose host has reached its shutdown deadline. A running guest is asked to shut down,
// but its `drain` and `stop` scripts do not run.
Decision stop_before_power_off(Context& ctx, const Subject& s) {
  if (!s.vm || s.vm->run == RunState::stopping || !is_past_shutdown_deadline(ctx, s.vm->host))
    return Decision::pass();
  return ctx.emit(s.name, s.vm->host, make_stop(s.instance, *s.vm), "its host is shutting down");
}

// The steps for an instance of a quarantined resource, which the leader no longer manages because
// planning it has failed or the leader is in safe mode. They keep an existing VM running, and never
// start one. (rule 31: quarantine)
constexpr Step quarantine_table[] = {
    {When::always, [](Steps& x, auto& s) { return x.redundancy.drop_lost_replicas(s); }},
    {When::always,
     [](Steps& x, auto& s) {
       const InFlight* command = x.ctx.index.in_flight(s.name);
       return command ? x.ctx.wait_for_command(command->action) : Decision::pass();
     }},
    {When::always, with_context<finish_migration>},
    {When::always, with_context<stop_duplicate>},
    {When::paused, with_context<yield_to_original>},
    {When::paused, await_address_to_resume},
    {When::paused, with_context<resume_vm>},
    {When::always, with_context<stop_before_power_off>},
};

// The steps for a VM whose disk file is gone, so that only its QEMU process still has the data. The
// VM keeps serving, and these steps neither restart nor move it.
constexpr Step lost_disk_table[] = {
    {When::always, [](Steps& x, auto& s) { return x.redundancy.maintain_replicas(s); }},
    {When::always, with_context<await_command>},
    {When::always, with_context<finish_migration>},
    {When::always, with_context<stop_duplicate>},
    {When::paused, with_context<yield_to_original>},
    {When::paused, await_address_to_resume},
    {When::paused, with_context<resume_vm>},
    {When::answering, with_context<configure_network>},
    {When::answering, with_context<set_health_checks>},
    {When::answering, [](Steps& x, auto& s) { return x.rollout.withdraw(s); }},
    {When::answering, [](Steps& x, auto& s) { return start_roles(x.ctx, x.dependencies, s); }},
    {When::always, with_context<report_vm_kept_for_its_disk>},
};

// Runs the steps of `table` that apply to the instance, until one of them acts or waits.
void take_first_step(std::span<const Step> table, Steps& steps, const Subject& s) {
  const When::Bits situation = situation_of(s);
  for (const Step& step : table) {
    if ((step.when & When::on_host) != 0 && s.copies.launch) continue;
    if ((step.when & situation) != 0 && step.decide(steps, s)) break;
  }
}

// Takes each instance of a quarantined resource through `quarantine_table`.
void plan_quarantined(Steps& steps, const DesiredResource& desired) {
  const WorkScope scope(WorkKind::quarantine, desired.resource->name.value);
  const Context& ctx = steps.ctx;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& instance = desired.instances[which];
    // A quarantined resource is not in ClusterState::desired, so it has no index there.
    const Subject s{ObservedByName::npos,
                    which,
                    desired,
                    instance,
                    instance.name,
                    desired.wanted[which],
                    ctx.index.copies(instance),
                    ctx.cluster.desired_state_of(desired, instance.name)};
    // Skip cloud instances. Also skip an instance whose replica is being promoted, because its VM
    // must not be resumed. (rule 25.3: promotion)
    if (s.copies.launch || ctx.disk_record(s).replication.state == ReplicationState::promoting)
      continue;
    take_first_step(quarantine_table, steps, s);
  }
}

// Takes each instance of ClusterState::desired[resource] through the steps, in the order of
// placement.
void plan_resource(Steps& steps, std::size_t resource) {
  const DesiredResource& desired = steps.ctx.cluster.desired[resource];
  // If planning crashes or hangs, this scope tells the leader which resource to quarantine.
  const WorkScope scope = planning_scope(desired);
  if (desired.wanted.size() != desired.instances.size()) {
    std::fputs("plan: a desired resource was not made by make_desired\n", stderr);
    std::abort();
  }
  const PlanScope* forecast_scope = steps.ctx.cluster.scope;
  if (!forecast_scope) {
    record_outputs(steps.ctx, resource);
    steps.rollout.advance(resource);
  }
  steps.ctx.reservations.begin_resource();
  std::vector<std::size_t> order = steps.dependencies.placement_order(desired);
  place_overflow_last(steps.ctx, resource, order);
  for (const std::size_t which : order) {
    if (forecast_scope && !forecast_scope->instances.contains(desired.instances[which].name))
      continue;
    const Subject s = steps.ctx.subject(resource, which);
    if (must_keep_vm_for_its_disk(steps.ctx, s)) {
      take_first_step(lost_disk_table, steps, s);
    } else {
      take_first_step(step_table, steps, s);
    }
    steps.redundancy.record_redundancy(s);
  }
}

// Returns the disk records that a forecast's plan has changed, for the instances in its scope.
std::vector<DiskRecord> changed_records_in_scope(const Context& ctx) {
  std::vector<DiskRecord> changed;
  for (const DesiredResource& desired : ctx.cluster.desired) {
    for (const Instance& instance : desired.instances) {
      if (!ctx.cluster.scope->instances.contains(instance.name)) continue;
      const DiskRecord& record = ctx.ledger().records().of(instance);
      const DiskRecord* stored = find_value(ctx.cluster.disk_records, instance.name);
      if (!is_blank(record) && (!stored || *stored != record)) changed.push_back(record);
    }
  }
  return changed;
}

// Implements plan(). Capacity goes to whoever takes it first, so the order below matters.
Plan make_plan(const ClusterState& cluster) {
  Context ctx(cluster);
  ImageDistribution images(ctx);
  FailoverImages failover_images(ctx, images);
  Redundancy redundancy(ctx, images);
  LiveMigration migrations(ctx, images, redundancy);
  requeue_for_fencing(ctx);
  // Reserve capacity on the destinations of the VMs that are on the move. A move must not take the
  // capacity that an instance needs to restart on its own host, so the restarts reserve theirs
  // first. They release it afterward, and reserve it again below, priority by priority.
  reserve_restart_capacity(ctx, std::nullopt);
  int evacuating = reserve_evacuations(ctx);
  reserve_ceph_failovers(ctx, images);
  ctx.reservations.release_restart_reservations();
  // A forecast plans only a few resources to predict a failover. It must skip the cleanup, because
  // the VMs of all other resources would look undeclared.
  const bool is_forecast = cluster.scope != nullptr;
  if (!is_forecast) {
    close_breakers(ctx);
    collect_garbage(ctx);  // Garbage collection comes before the starts, because it frees capacity.
  }
  plan_gateway(ctx);
  if (!is_forecast) clean_up_launches(ctx);
  for (const auto& [name, quarantined] : cluster.quarantined) {
    if (is_forecast || quarantined.is_inert ||
        quarantined.desired.resource->ensure == Ensure::absent)
      continue;
    Steps steps{ctx, images, failover_images, migrations, redundancy, evacuating};
    plan_quarantined(steps, quarantined.desired);
  }
  std::optional<int> priority;
  for (const std::size_t resource : resource_indexes_by_priority(cluster.desired)) {
    // At each new priority, first set aside what the higher priorities still wait for, and what
    // this priority's instances need to restart on their hosts.
    if (const int next = cluster.desired[resource].resource->priority; next != priority) {
      priority = next;
      reserve_for_waiting_instances(ctx, images);
      reserve_restart_capacity(ctx, priority);
    }
    Steps steps{ctx, images, failover_images, migrations, redundancy, evacuating};
    plan_resource(steps, resource);
  }
  if (is_forecast) {
    plan_warm_pools(ctx);  // This evicts the warm VMs whose capacity a failover needs.
    ctx.plan.disk_records = changed_records_in_scope(ctx);
    return std::move(ctx.plan);
  }
  clean_up_orphaned_replicas(ctx);
  remove_pooled_disks(ctx);
  plan_warm_pools(ctx);
  delete_orphaned_snapshots(ctx);
  plan_standbys(ctx, images);
  record_dhcp_leases(ctx);
  plan_releases(ctx);
  ctx.plan.move_over = is_move_over(ctx);
  ctx.plan.disk_records = ctx.ledger().records().changes();
  return std::move(ctx.plan);
}

}  // namespace
}  // namespace cierzo::reconciler

namespace cierzo {

Plan plan(const ClusterState& cluster) { return reconciler::make_plan(cluster); }

}  // namespace cierzo
