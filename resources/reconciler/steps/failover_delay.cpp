#include "resources/reconciler/steps/failover_delay.hpp"

#include <algorithm>

namespace cierzo::reconciler {
namespace {

bool may_resume_on(const Context& ctx, const Subject& s, const HostView& lost) {
  const bool shares_disks =
      storage_traits(s.instance.disk).needs_fencing || fails_over_with_external_disks(s.instance);
  if (shares_disks && !may_still_run_on(lost, s.instance))
    return false;  // The guard has killed it.
  const DiskRecord& record = ctx.disk_record(s);
  const bool is_recorded = record.host == lost.id || record.next_host == lost.id;
  if (record.host != HostId{} && !is_recorded) return false;
  const auto& disks = s.copies.disks;
  if (!lost.inventory_known) return is_recorded || (disks.empty() && pool_rank(s.instance, lost));
  return std::ranges::any_of(ctx.index.observed(s.name), [&](const Observed* seen) {
    return seen->host == lost.id && seen->presence != Presence::absent &&
           (disks.empty() || disks.front()->incarnation <= seen->incarnation);
  });
}

Time quorum_grace_end(const Context& ctx, const Subject& s, const HostView& host) {
  const auto& grace = ctx.cluster.quorum_grace;
  const bool applies =
      grace && grace->missing.contains(host.id) && grace->declared.contains(s.instance.resource);
  return applies ? grace->until : Time{};
}

}  // namespace

Time failover_delay_end(const Context& ctx, const Subject& s, const HostView& host) {
  if (host.fencing_status == FencingStatus::proven || host.boot_grace_end != Time{}) return {};
  const Duration delay = s.instance.failover_delay.value_or(ctx.cluster.failover_delay);
  return std::max(host.lost_at ? *host.lost_at + delay : Time{}, quorum_grace_end(ctx, s, host));
}

Decision delay_failover(Context& ctx, const Subject& s) {
  if (s.vm || !s.copies.lost) return Decision::pass();
  for (const HostView& host : ctx.cluster.hosts) {
    if (host.state != HostState::lost) continue;
    const Time until = failover_delay_end(ctx, s, host);
    if (until <= ctx.cluster.now || !may_resume_on(ctx, s, host)) continue;
    ctx.requeue(until);
    const bool is_grace = until == quorum_grace_end(ctx, s, host);
    return ctx.wait(
        s.name, ReasonCode::host_unreachable,
        "waiting up to " + format_duration(until - ctx.cluster.now) + " for " + host.name +
            " to return " + (is_grace ? "after the loss of quorum" : "(failover_delay)") +
            ". If the host is powered off, run: agentctl host confirm-lost " + host.name);
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
