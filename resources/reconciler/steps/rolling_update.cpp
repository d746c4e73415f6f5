#include "resources/reconciler/steps/rolling_update.hpp"

#include <algorithm>

#include "resources/cloud/failing_cloud.hpp"
#include "resources/model/availability.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/standby/provisioning.hpp"
#include "resources/reconciler/steps/member_hooks.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/stop.hpp"
#include "resources/reconciler/steps/storage/class_change.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"

namespace cierzo::reconciler {
namespace {

// True when the other members already know the VM by an address that it gets with its restart.
bool changes_network(const Context& ctx, const Subject& s) {
  const HostView* host = ctx.index.host(s.vm->host);
  return host && (!outdated_network(*host, s.instance, *s.vm).empty() ||
                  !has_same_interfaces(s.vm->spec, s.instance.spec));
}

// A VM that serves keeps doing so until a standby with the new settings has booted.
bool awaits_standby(Context& ctx, ImageDistribution& images, const Subject& s) {
  return !is_taken_down(*s.vm) && !is_broken(*s.vm) && !changes_network(ctx, s) &&
         is_standby_coming(ctx, images, s);
}

// Returns what the VM's host has free for it once it has been stopped.
FreeCapacity capacity_without(Context& ctx, const Observed& vm) {
  FreeCapacity capacity = *ctx.ledger().of(vm.host);
  capacity.give_back(vm.spec.memory_kib, vm.spec.vcpus);
  return capacity_for_local_restart(capacity);
}

// Returns why the host could not restart the VM even with the new image; empty when it could.
std::string obstacle_besides_image(Context& ctx, const Subject& s) {
  const HostView& home = *ctx.index.host(s.vm->host);
  std::string why = why_host_cannot_run_given_image(capacity_without(ctx, *s.vm), s.instance).text;
  if (why.empty()) why = ctx.ledger().storage_problem(s.instance, home).text;
  if (why.empty()) why = class_change_problem(ctx, s).text;
  if (why.empty()) {
    std::string conflict = ctx.ledger().records().find_other_writer(s.instance, home);
    if (!conflict.empty()) return conflict;
  }
  if (!pool_rank(s.instance, home)) why = "is not in its pool";
  if (home.maintenance) why = "is in maintenance";
  return why.empty() ? why : home.name + " " + why;
}

bool lacks_only_image(Context& ctx, const Subject& s) {
  return !needs_cloud(*s.desired.resource, s.instance) &&
         !next_image_to_copy(*ctx.index.host(s.vm->host), s.instance).empty() &&
         obstacle_besides_image(ctx, s).empty();
}

// True when an absent instance can be launched. Its predecessor may have been terminated for this
// update, and leaves no trace. A launch that fails holds the update only while the role has other
// cloud instances, which could not be replaced either.
bool awaits_launch(const Context& ctx, const Subject& s) {
  const RoleName* role = find_overflow_role(*s.desired.resource, s.instance);
  if (!role) return false;
  const std::vector<Overflow>& clouds = s.desired.resource->role(*role).overflow;
  const CloudState& cloud = ctx.cluster.cloud;
  const auto count = std::ranges::count_if(cloud.launches, [&](const auto& entry) {
    return entry.second.resource == s.instance.resource && entry.second.role == *role &&
           !entry.second.id.empty() && !is_undeleted(entry.second);
  });
  const auto has_failed = [&](const Overflow& overflow) {
    const auto history = cloud.history.find({s.name, overflow.cloud});
    return history != cloud.history.end() && history->second.failures > 0;
  };
  const bool fails =
      !ctx.plan.cloud.gateway_problem.empty() || std::ranges::any_of(clouds, has_failed);
  return count < max_cloud_instances(clouds) && (count > 0 || !fails);
}

// True for a seat that only a lost host has. The update has not caused its outage, and no other
// seat serves in its place.
bool is_seat_of_lost_host(const Subject& s) {
  return !s.instance.seat.empty() && (s.copies.lost || s.copies.released_on) &&
         s.copies.tried.empty();
}

}  // namespace

std::string update_reason(const Context& ctx, const Subject& s) {
  // The instance's return is canceled first.
  if (ctx.cluster.cloud.returning.contains(s.name)) return {};
  return restart_reason(ctx.cluster, s.desired, s.instance, *s.vm);
}

bool is_broken(const Observed& vm) {
  return std::ranges::any_of(vm.roles, [](const auto& role) {
    return role.second.health == Health::failing || role.second.start.count > 0;
  });
}

std::string describe_awaited(const Subject& s, const std::string& why) {
  const std::string text = s.name.value + " (" + why + ")";
  if (!s.vm || !is_broken(*s.vm)) return text;
  return text + ". If it does not recover, run: agentctl rollback " +
         s.desired.resource->name.value;
}

std::string why_update_waits_for(Context& ctx, const Subject& s) {
  const InFlight* command = ctx.index.in_flight(s.name);
  if (!s.vm) {
    if (!command && is_seat_of_lost_host(s)) return {};
    if (!s.copies.unknown.empty()) return s.copies.unknown;
    if (find_launch(ctx.cluster, s.name)) return "being terminated";
    // A new instance has never served, and may be waiting for the capacity that the update frees.
    const bool is_new = s.copies.disks.empty() && s.copies.tried.empty() && !s.copies.lost &&
                        !command && !awaits_launch(ctx, s);
    return is_new ? "" : "not started yet";
  }
  const Observed& vm = *s.vm;
  if (std::string why = why_vm_is_busy(vm); !why.empty()) return why;
  // A command may already be stopping the VM, as in an evacuation, before its host reports that.
  if (command && ends_service(command->action.work)) return "stopping";
  if (needs_guest_commands(s.desired, s.instance)) {
    if (!vm.takes_commands()) return "its guest is not responding";
    if (vm.network_digest != s.wanted.network_digest) return "configuring";
  }
  Time healthy_since = vm.since;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const RoleType& role = s.role(i);
    const RoleObserved& seen = role_of(vm, role.name);
    if (!is_started(role, vm, s.wanted.start_digests[i])) {
      return role.name.value + " is not started" +
             (seen.start.count > 0 ? ": " + brief(seen.start.error) : "");
    }
    if (!role.check) continue;
    if (seen.health != Health::passing) {
      return describe_health_check(role.name) + " is not passing" +
             (seen.error.empty() ? "" : ": " + brief(seen.error));
    }
    healthy_since = std::max(healthy_since, seen.passing_since);
  }
  // A member does no work until it has joined again.
  if (const Instance* joiner = find_pending_joiner(ctx.index, s.desired, s.resource, s.which, vm)) {
    return "has not joined " + joiner->name.value + " yet";
  }
  if (healthy_since + healthy_before_next <= ctx.cluster.now) return {};
  ctx.requeue(healthy_since + healthy_before_next);
  return "healthy for less than " + format_duration(healthy_before_next);
}

// The other instances do not wait for such a VM.
std::string restart_obstacle(Context& ctx, const Subject& s) {
  if (s.copies.launch || needs_cloud(*s.desired.resource, s.instance)) return {};
  std::string why = obstacle_besides_image(ctx, s);
  if (!why.empty()) return why;
  why = why_host_cannot_run(capacity_without(ctx, *s.vm), s.instance).text;
  if (why.empty()) why = iso_problem(*ctx.index.host(s.vm->host), s.instance).text;
  return why.empty() ? why : ctx.index.host_name(s.vm->host) + " " + why;
}

const RollingUpdate::Turn& RollingUpdate::choose_next_restart(std::size_t resource) {
  if (turn_) return *turn_;
  Turn& turn = turn_.emplace(Turn{});
  std::optional<std::size_t> first, broken, readdressed, rolled;
  const Rollout& rollout = ctx_.cluster.desired[resource].resource->rollout;
  bool one_is_down = false;
  for (std::size_t which = 0; which < ctx_.cluster.desired[resource].instances.size(); ++which) {
    const Subject s = ctx_.subject(resource, which);
    if (s.ensure != Ensure::running) continue;
    if (!s.vm || s.vm->run != RunState::running || update_reason(ctx_, s).empty()) {
      const bool is_down = !s.vm || s.vm->run != RunState::running || !s.vm->is_up();
      const std::string why =
          turn.waits_for.empty() || is_down ? why_update_waits_for(ctx_, s) : "";
      if (why.empty()) continue;
      one_is_down |= is_down;
      if (turn.waits_for.empty()) turn.waits_for = describe_awaited(s, why);
      continue;
    }
    if (is_taken_down(*s.vm) || ctx_.index.in_flight<StopVm>(s.name)) {
      turn.whose = which;
      return turn;
    }
    const bool has_older_disk = find_disk_to_remove(ctx_, s) != nullptr;
    if (!s.copies.unknown.empty()) {  // Once stopped, it could not be started again.
      if (turn.waits_for.empty())
        turn.waits_for = "the state of " + s.name.value + " (" + s.copies.unknown + ")";
    } else if (has_older_disk && !is_broken(*s.vm)) {  // The VM could restart on that disk.
      if (turn.waits_for.empty())
        turn.waits_for = "the removal of the older disk of " + s.name.value;
    } else if (restart_obstacle(ctx_, s).empty()) {
      if (!readdressed && changes_network(ctx_, s)) readdressed = which;
      if (rollout.is_pending(s.name)) continue;
      if (rollout.current == s.name) rolled = which;
      if (!first) first = which;
      if (!broken && is_broken(*s.vm)) broken = which;
    }
  }
  if (turn.waits_for.empty() && ctx_.mass_failure.is_active)
    turn.waits_for = "the end of mass-failure protection";
  if (turn.waits_for.empty()) turn.whose = broken ? broken : first;
  // The rollout has awaited the others' health. Since then, they may be waiting for this VM.
  if (rolled && !one_is_down && !ctx_.mass_failure.is_active) turn.whose = rolled;
  // The roles that depend on such a VM cannot become healthy before its restart.
  if (readdressed && !one_is_down && !ctx_.mass_failure.is_active && !turn.whose)
    turn.whose = readdressed;
  return turn;
}

Decision RollingUpdate::restart_in_turn(const Subject& s) {
  const std::string why = update_reason(ctx_, s);
  if (why.empty() || choose_next_restart(s.resource).whose != s.which) return Decision::pass();
  if (awaits_standby(ctx_, images_, s)) return Decision::pass();
  return drain_and_shut_down(ctx_, s, why);
}

Decision RollingUpdate::fetch_new_image(const Subject& s) {
  if (update_reason(ctx_, s).empty() || find_waiting_evacuation(ctx_, s) ||
      !lacks_only_image(ctx_, s)) {
    return Decision::pass();
  }
  const HostView& home = *ctx_.index.host(s.vm->host);
  const std::string image = next_image_to_copy(home, s.instance);
  if (images_.check_transfer(image, home))
    return Decision::pass();  // See report_pending_restart().
  return images_.transfer(s, image, home, "needed for the rolling update of " + s.name.value);
}

Decision RollingUpdate::report_pending_restart(const Subject& s) {
  if (update_reason(ctx_, s).empty()) return Decision::pass();
  std::string why = restart_obstacle(ctx_, s);
  if (why.empty()) {
    const Turn& turn = choose_next_restart(s.resource);
    if (turn.whose == s.which)
      return ctx_.wait(s.name, ReasonCode::rolling_update,
                       "rolling update is waiting for its new standby");
    const std::string& before =
        turn.whose ? s.desired.instances[*turn.whose].name.value : turn.waits_for;
    return ctx_.wait(s.name, ReasonCode::rolling_update, "rolling update is waiting for " + before);
  }
  const HostView& home = *ctx_.index.host(s.vm->host);
  std::optional<ImageDistribution::Delay> delay;
  if (lacks_only_image(ctx_, s))
    delay = images_.check_transfer(next_image_to_copy(home, s.instance), home);
  if (delay && !delay->why.empty()) why = delay->why;
  if (delay ? delay->waiting : home.maintenance) {
    return ctx_.wait(s.name, ReasonCode::rolling_update, "rolling update is delayed: " + why);
  }
  return ctx_.block(s.name, ReasonCode::update_blocked, "rolling update is blocked: " + why);
}

}  // namespace cierzo::reconciler
