#include "resources/reconciler/cloud/leaving.hpp"

#include "resources/common/lookup.hpp"
#include "resources/reconciler/steps/stop.hpp"

namespace cierzo::reconciler {

DrainProgress drain_progress(const DesiredResource& desired, const Instance& instance,
                             const Observed& vm, Time now) {
  DrainProgress progress = DrainProgress::done;
  for (const RoleName& role : instance.roles) {
    const auto deadline = drain_deadline(*desired.type->role(role), vm, now);
    if (deadline && *deadline <= now) return DrainProgress::overdue;
    if (deadline) progress = DrainProgress::busy;
  }
  return progress;
}

Decision stop_before_spot_interruption(Context& ctx, const Subject& s) {
  if (!s.copies.launch || !s.copies.launch->interrupted) return Decision::pass();
  const std::string why = "the cloud has announced its spot interruption";
  if (const Decision decision = drain_roles(ctx, s.desired, s.instance, *s.vm, why))
    return decision;
  if (const Decision decision = stop_roles(ctx, s.desired, s.instance, *s.vm, why)) return decision;
  return ctx.terminate({s.name, Termination::Cause::interrupted, why});
}

Decision return_from_cloud(Context& ctx, const Subject& s) {
  const bool* may_stop = find_value(ctx.cluster.cloud.returning, s.name);
  if (!s.copies.launch || !may_stop) return Decision::pass();
  // An outdated instance serves again, and then gets its turn in the rolling update.
  if (!restart_reason(ctx.cluster, s.desired, s.instance, *s.vm).empty()) return Decision::pass();
  const std::string why = "returning to the hosts";
  if (const Decision decision = drain_roles(ctx, s.desired, s.instance, *s.vm, why))
    return decision;
  if (!*may_stop) return ctx.wait(s.name, ReasonCode::draining, why);
  if (const Decision decision = stop_roles(ctx, s.desired, s.instance, *s.vm, why)) return decision;
  return ctx.terminate({s.name, Termination::Cause::unwanted, why});
}

}  // namespace cierzo::reconciler
