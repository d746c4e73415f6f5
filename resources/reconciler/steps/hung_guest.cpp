#include "resources/reconciler/steps/hung_guest.hpp"

#include <algorithm>
#include <optional>
#include <string>

#include "resources/reconciler/steps/circuit_breaker.hpp"
#include "resources/reconciler/steps/host_shutdown.hpp"

namespace cierzo::reconciler {
namespace {

constexpr const char* left_frozen_text = "its guest has stayed frozen after a backup or a snapshot";

// Returns when the guest is to be reset; none if nothing is wrong with it or the reset is off.
std::optional<Time> reset_time(const Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  const GuestTimeouts& timeouts = s.instance.timeouts;
  Silence silence = vm.silence;  // All timers start again after maintenance.
  const Time maintenance_ended = ctx.index.host(vm.host)->maintenance_ended;
  silence.since = std::max(silence.since, maintenance_ended);
  silence.phase_since = std::max(silence.phase_since, maintenance_ended);
  const std::optional<Time> hangs = hang_deadline(silence, timeouts);
  // An installer or an appliance may be working without ever answering.
  const bool may_stay_silent = vm.silence.phase == Silence::Phase::first_boot &&
                               !needs_guest_commands(s.desired, s.instance);
  if (!hangs || may_stay_silent) return std::nullopt;
  return std::max(*hangs, vm.hangs.count > 0 ? due(vm.hangs) : Time{});
}

std::string describe_hang(const Context& ctx, const Subject& s) {
  const Silence& silence = s.vm->silence;
  const std::string phase = format_duration(ctx.cluster.now - silence.phase_since);
  std::string text = "its guest has not booted within " + phase;
  if (silence.phase == Silence::Phase::frozen) {
    text = std::string(left_frozen_text) + ", and has written nothing for " + phase;
  } else if (silence.phase == Silence::Phase::shutdown) {
    text = "its guest began to shut down " + phase + " ago, and has fallen silent";
  } else if (silence.phase == Silence::Phase::running) {
    text = "its guest has shown no sign of life for " +
           format_duration(ctx.cluster.now - silence.since);
  }
  const int resets = s.vm->hangs.count;
  return resets == 0 ? text : text + "; it was already reset " + counted(resets, "time");
}

Decision report_frozen_guest(Context& ctx, const Subject& s, const std::optional<Time>& at) {
  const std::string outlook =
      at ? "it is reset in " + format_duration(std::max(*at - ctx.cluster.now, Duration::zero()))
      : s.instance.timeouts.hang == Duration::zero()
          ? "it is not reset, because hang_timeout is off"
          : "it is reset only if it has written nothing since";
  return ctx.block(s.name, ReasonCode::guest_frozen, describe_frozen_guest(s.name, outlook));
}

}  // namespace

std::string describe_frozen_guest(const InstanceName& name, const std::string& outlook) {
  return std::string(left_frozen_text) + ", so its services may be unable to write" +
         (outlook.empty() ? "" : "; " + outlook) + ". To reset it now, run: agentctl reset " +
         name.value;
}

Decision reset_hung_guest(Context& ctx, const Subject& s) {
  const std::optional<Time> at = reset_time(ctx, s);
  if (!at || is_past_shutdown_deadline(ctx, s.vm->host)) return Decision::pass();
  if (const Decision decision = forget_failures(ctx, s)) return decision;
  if (*at > ctx.cluster.now) {
    ctx.requeue(*at);
    return Decision::pass();
  }
  if (find_open_breaker(ctx, s, 0)) return Decision::pass();
  if (s.vm->hangs.count >= s.role(0).max_attempts)
    return trip_breaker(ctx, s, 0,
                        "its guest hangs after " + std::to_string(s.vm->hangs.count) + " resets");
  return ctx.emit(s.name, s.vm->host, ResetVm{s.vm->incarnation, true}, describe_hang(ctx, s));
}

Decision report_hung_guest(Context& ctx, const Subject& s) {
  const Silence& silence = s.vm->silence;
  const std::optional<Time> at = reset_time(ctx, s);
  if (s.vm->left_frozen && !find_open_breaker(ctx, s, 0)) return report_frozen_guest(ctx, s, at);
  const bool boots =
      silence.phase == Silence::Phase::first_boot || silence.phase == Silence::Phase::reboot;
  const bool may_boot = boots && ctx.cluster.now < silence.phase_since + s.instance.timeouts.boot;
  if (silence.phase == Silence::Phase::none || may_boot || (boots && !at)) return Decision::pass();
  if (!at) {
    return ctx.block(s.name, ReasonCode::guest_unresponsive,
                     describe_hang(ctx, s) + ", and hang_timeout is off. To reset it, run: " +
                         "agentctl reset " + s.name.value);
  }
  if (const CircuitBreaker* breaker = find_open_breaker(ctx, s, 0))
    return block_on_breaker(ctx, s, *breaker);
  return ctx.block(s.name, ReasonCode::guest_unresponsive,
                   describe_hang(ctx, s) + "; it is reset in " +
                       format_duration(std::max(*at - ctx.cluster.now, Duration::zero())));
}

}  // namespace cierzo::reconciler
