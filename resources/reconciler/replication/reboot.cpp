#include "resources/reconciler/replication/reboot.hpp"

#include <algorithm>

#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo::reconciler {
namespace {

constexpr Duration former_primary_report_time = std::chrono::seconds(10);

// A host that has just booted reports its images and its storage after its VMs.
bool is_still_reporting(const HostView& host, const Instance& instance) {
  if (host.state != HostState::online) return false;
  return !host.inventory_known || find_unreported(instance, host) ||
         (may_copy_image(instance) && host.images.contains(instance.image) &&
          !host.contents.contains(instance.image));
}

}  // namespace

bool awaits_reboot(const Context& ctx, const Subject& s, const HostView& host, bool is_small) {
  if (host.drained_for_reboot) return true;
  if (!host.may_be_rebooting) return false;
  const auto is_in_use = [](const SnapshotCopy& copy) {
    return copy.holder->retained.empty() && !copy.holder->snapshots.empty();
  };
  return !is_small ||
         std::ranges::any_of(
             find_snapshot_copies(ctx.cluster, ctx.index, s.instance, ctx.record(s)), is_in_use);
}

Reason await_former_primary(Context& ctx, const Subject& s) {
  const Time until = s.vm->primary.since + former_primary_report_time;
  if (until <= ctx.cluster.now) return {};
  for (const FormerCopy& copy : ctx.record(s).replication.former) {
    const HostView* host = ctx.index.host(copy.host);
    if (!copy.is_disk || !host || !host->drained_for_reboot || !StateIndex::answers(*host))
      continue;
    ctx.requeue(until);
    return {ReasonCode::replica_sync, "preparing a replica on " + host->name};
  }
  return {};
}

std::optional<Leaving> wait_for_replica_host(const Context& ctx, const Subject& s) {
  const HostView& home = *ctx.index.host(s.vm->host);
  std::optional<Leaving> blocked;
  for (const RecordedReplica& replica : ctx.record(s).replication.replicas) {
    const HostView* host = ctx.index.host(replica.host);
    if (!host || gives_up_replicas(*host) || host->degraded || !pool_rank(s.instance, *host))
      continue;
    const auto entry = [&](Leaving::State state, const std::string& why) {
      return Leaving{
          s.name, home.id, state, false, "its replica is on " + host->name + ", which " + why,
          true};
    };
    if (is_still_reporting(*host, s.instance))
      return entry(Leaving::State::waiting, "has not reported yet");
    if (home.shutdown_at) continue;  // It has no time for a boot or an administrator.
    if (host->shutdown_at || !StateIndex::answers(*host))
      return entry(Leaving::State::waiting, "is not available; see: agentctl hosts");
    if (host->drained_for_reboot) {
      blocked = entry(Leaving::State::blocked,
                      "is drained too; after its reboot, run: agentctl undrain " + host->name);
    } else if (host->maintenance) {
      blocked = entry(Leaving::State::blocked,
                      "is in maintenance; run: agentctl maintenance off " + host->name);
    }
  }
  return blocked;
}

}  // namespace cierzo::reconciler
