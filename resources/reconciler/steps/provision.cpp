#include "resources/reconciler/steps/provision.hpp"

#include "resources/desired/desired.hpp"
#include "resources/guest/hotplug.hpp"
#include "resources/reconciler/steps/circuit_breaker.hpp"
#include "resources/reconciler/steps/exclusive_addresses.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/release.hpp"
#include "resources/reconciler/steps/stop.hpp"

namespace cierzo::reconciler {
namespace {

const char* configure_reason(const Subject& s) {
  const std::string& applied = s.vm->network_digest;
  if (applied.empty()) return "the guest has booted";
  if (differs_by_resize(applied, s.wanted.network_digest)) return "the VM was resized";
  Instance other = s.instance;
  other.link_down = !other.link_down;
  return make_configure(s.desired, other, {}).digest == applied ? "its link has changed"
                                                                : "the resource's members changed";
}

// Health checks get the same inputs as `start`. If those have changed, `start` runs next.
std::string health_check_reason(const Subject& s) {
  if (s.vm->checks_digest.empty()) return "no health checks are set up yet";
  bool started = true;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const std::string& before = role_of(*s.vm, s.instance.roles[i]).configured_digest;
    const std::string& now = s.wanted.start_digests[i];
    if (!before.empty() && before != now) return describe_script_input_change(before, now);
    started = started && !before.empty();
  }
  // The inputs of the last check are not known for a role that has not started.
  return started ? "the health check settings changed"
                 : "the health checks or their inputs changed";
}

std::string role_start_reason(const RoleObserved& seen, const std::string& inputs) {
  if (seen.start.count > 0) return "the last start script failed: " + brief(seen.start.error);
  if (!seen.stopped_digest.empty()) return "the role was stopped";
  if (seen.draining != Draining::no) return "the role was drained and is needed again";
  if (!seen.configured_digest.empty())
    return describe_script_input_change(seen.configured_digest, inputs);
  return "first start after the guest booted";
}

// The retries of a refused setting are soon minutes apart. A service that is down must not wait for
// the next one. Its repairs have their own backoff, in case they do not help.
Decision back_off_start_script(Context& ctx, const Subject& s, const RoleName& role) {
  const RoleObserved& seen = role_of(*s.vm, role);
  if (has_refused_setting(seen.start)) {
    const bool has_booted_since = seen.configured_digest.empty() && seen.start.last < s.vm->since;
    if (has_booted_since) return Decision::pass();
    if (seen.health == Health::failing)
      return ctx.back_off(s.name, "restart of " + role.value,
                          {seen.restarts, seen.start.last, seen.error});
  }
  return ctx.back_off(s.name, "start script of " + role.value, seen.start);
}

Decision start_role(Context& ctx, Dependencies& dependencies, const Subject& s, std::size_t i) {
  const RoleType& role = s.role(i);
  const std::string& inputs = s.wanted.start_digests[i];
  if (is_started(role, *s.vm, inputs)) return Decision::pass();
  const RoleObserved& seen = role_of(*s.vm, role.name);
  if (seen.start.count > 0) {
    const std::string failure = "start script failed: " + brief(seen.start.error);
    if (const Decision decision = await_network(ctx, s, failure)) return decision;
  }
  // A service that runs without one of its settings still needs `start` for its repairs.
  if (seen.start.count >= role.max_attempts && !has_refused_setting(seen.start)) {
    return trip_breaker(ctx, s, i,
                        "start script failed " + counted(seen.start.count, "time") + ": " +
                            brief(seen.start.error));
  }
  if (const Decision decision = back_off_start_script(ctx, s, role.name)) return decision;
  if (const Decision decision = dependencies.await_dependencies(s, role)) return decision;
  return ctx.emit(
      s.name, s.vm->host,
      make_run_script(s.desired, s.instance, role.name, ScriptKind::start, s.vm->incarnation),
      role_start_reason(seen, inputs));
}

Decision await_first_check(Context& ctx, const Subject& s) {
  const RoleType* role = find_booting_role(s.desired, s.instance, *s.vm);
  if (!role) return Decision::pass();
  const std::string error = brief(role_of(*s.vm, role->name).error);
  return ctx.wait(s.name, ReasonCode::guest_booting,
                  "the " + describe_health_check(role->name) + " has not passed yet" +
                      (error.empty() ? "" : ": " + error));
}

// The guest may still be setting its agent up.
Decision await_shell(Context& ctx, const Subject& s) {
  const std::string text =
      "its guest has booted but runs no commands, which its scripts or volumes need. Install the "
      "QEMU guest agent and allow guest-exec; for a guest without /bin/sh, set `channel: none`";
  const Time until = s.vm->since + std::min(usual_boot_time, s.instance.timeouts.boot);
  if (ctx.cluster.now >= until) return ctx.block(s.name, ReasonCode::guest_unresponsive, text);
  ctx.requeue(until);
  return ctx.wait(s.name, ReasonCode::guest_booting, text);
}

}  // namespace

Decision await_guest(Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  // The only error of the guest agent is that the guest is frozen, which matters to every VM.
  const bool is_frozen = !vm.guest_error.empty() && s.instance.access != GuestAccess::ssh;
  if (!needs_guest_commands(s.desired, s.instance) && !is_frozen) return await_first_check(ctx, s);
  if (!vm.guest_error.empty())
    return ctx.block(s.name, ReasonCode::guest_unresponsive, vm.guest_error);
  const Duration silence = ctx.cluster.now - vm.since;
  const Duration timeout = s.instance.timeouts.boot;
  const std::string console =
      "virsh console " + s.name.value + " on " + ctx.index.host_name(vm.host);
  const bool by_ssh = s.instance.access == GuestAccess::ssh;
  if (vm.readiness == Readiness::up && !by_ssh) return await_shell(ctx, s);
  if (vm.readiness == Readiness::unresponsive) {
    return ctx.wait(
        s.name, ReasonCode::guest_unresponsive,
        (by_ssh ? "its sshd" : "its guest agent") + std::string(" has not responded for ") +
            format_duration(silence) +
            "; the VM is left running because its services may be healthy. Inspect it with " +
            console);
  }
  const std::string advice = ". Check that it boots and that " +
                             (by_ssh ? "sshd listens on " + s.instance.address
                                     : std::string("its image has the QEMU guest agent")) +
                             ": " + console;
  if (silence < timeout) {
    ctx.requeue(vm.since + timeout);
    return ctx.wait(s.name, ReasonCode::guest_booting,
                    "waiting for the guest to boot (" + format_duration(silence) + " so far)" +
                        (silence < usual_boot_time ? "" : advice));
  }
  return ctx.block(s.name, ReasonCode::guest_unresponsive,
                   "the guest has not responded for " + format_duration(silence) + advice);
}

Decision configure_network(Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  if (vm.network_digest == s.wanted.network_digest) return Decision::pass();
  // The guest keeps its old address until its restart, because the new one would reach nobody.
  const HostView* host = ctx.index.host(vm.host);
  const bool has_other_interfaces = host && !has_same_interfaces(vm.spec, s.instance.spec);
  if (has_other_interfaces || (host && !outdated_network(*host, s.instance, vm).empty())) {
    // A guest that has rebooted has neither that address nor its volumes, so no role may start.
    if (vm.network_digest.empty()) {
      return ctx.emit(s.name, vm.host, make_stop(s.instance, vm),
                      has_other_interfaces
                          ? "its guest has rebooted, and its interfaces have changed"
                          : "its guest has rebooted, and its address needs a restart");
    }
    if (!restart_reason(ctx.cluster, s.desired, s.instance, vm).empty()) return Decision::pass();
    return ctx.block(s.name, ReasonCode::update_blocked,
                     has_other_interfaces
                         ? "its interfaces have changed"
                         : "its address " + s.instance.address + " needs a restart");
  }
  if (const Decision decision = await_released_addresses(ctx, s.instance)) return decision;
  if (const Decision decision = await_free_addresses(ctx, s.instance)) return decision;
  const char* what = mounted_volumes(s.instance.volumes).empty()
                         ? "guest network setup"
                         : "setup of the guest's volumes and network";
  if (const Decision decision = ctx.back_off(s.name, what, vm.configure)) return decision;
  return ctx.emit(s.name, vm.host, make_configure(s.desired, s.instance, vm.incarnation),
                  configure_reason(s));
}

Decision set_health_checks(Context& ctx, const Subject& s) {
  if (s.vm->checks_digest == s.wanted.checks_digest) return Decision::pass();
  return ctx.emit(s.name, s.vm->host, make_set_health_checks(s.desired, s.which, s.vm->incarnation),
                  health_check_reason(s));
}

Decision start_roles(Context& ctx, Dependencies& dependencies, const Subject& s) {
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    if (find_open_breaker(ctx, s, i)) continue;
    if (const Decision decision = await_breaker_removal(ctx, s, i)) return decision;
    if (const Decision decision = start_role(ctx, dependencies, s, i)) return decision;
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
