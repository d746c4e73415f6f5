#include "resources/reconciler/replication/comparison.hpp"

#include "resources/reconciler/replication/failover.hpp"
#include "resources/scheduler/replica_placement.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// A VM that its host has just seen end is restarted without a comparison. Its disk was not at rest,
// and a crash leaves differences that are no reason to move it.
constexpr Duration restart_window = std::chrono::seconds(10);
// After so many failures the replica is of no use, and the VM starts on its own disk.
constexpr int inspections_max = 2;
// No crash leaves a replica so far ahead by writes that were not acknowledged. It is 256 MiB.
constexpr std::uint64_t unacknowledged_clusters_max = 4096;

// True for a host that will either send its first report or be lost within seconds.
bool is_about_to_report(const HostView& host) {
  const bool may_be_lost =
      host.state == HostState::unreachable && host.fencing_due == Time{} && !host.unjoined;
  return (host.state == HostState::online || may_be_lost) && !host.inventory_known &&
         host.hypervisor_answers && !host.maintenance;
}

// After a full-cluster outage the hosts return one by one, and a start ends the chance to compare.
Decision await_replica_host(Context& ctx, const Subject& s, const HostView* host) {
  if (host && is_about_to_report(*host)) {
    return ctx.wait(s.name, ReasonCode::waiting_for_report,
                    host->name + " has not reported on its replica yet");
  }
  const auto& outage = ctx.cluster.outage;
  if (!host || !outage || outage->until <= ctx.cluster.now || !outage->missing.contains(host->id) ||
      host->fencing_status == FencingStatus::proven) {
    return Decision::pass();
  }
  ctx.requeue(outage->until);
  return ctx.wait(
      s.name, ReasonCode::boot_grace_period,
      "host " + host->name +
          " has not returned from the full-cluster outage and has its replica; waiting up to " +
          format_duration(outage->until - ctx.cluster.now) +
          " for it to boot. If it stays down, run: agentctl host confirm-lost " + host->name);
}

// The root disks can be compared only if both hosts are known to have the same image.
Decision await_image_digests(Context& ctx, const Subject& s, const Observed& disk,
                             const HostView& replica_host) {
  const std::string& image = s.instance.image;
  for (const HostView* host : {ctx.index.host(disk.host), &replica_host}) {
    if (image.starts_with('/') || !host->images.contains(image) || host->contents.contains(image))
      continue;
    return ctx.wait(s.name, ReasonCode::waiting_for_report,
                    host->name + " has not read " + image + " yet");
  }
  return Decision::pass();
}

}  // namespace

Decision inspect_replica(Context& ctx, const Subject& s) {
  if (!storage_traits(s.instance.disk).replicated || s.copies.disks.empty())
    return Decision::pass();
  const DiskRecord& record = ctx.disk_record(s);
  const Observed& disk = *s.copies.disks.front();
  if (disk.host != record.host || generation_with_all_writes(ctx.cluster, record) == 0) {
    return Decision::pass();
  }
  const HostedReplica* hosted = find_replica_with_all_writes(ctx.cluster, ctx.index, record);
  const HostView* host = ctx.index.host(record.replication.replica);
  // Another start would have nothing to compare with, and would accept an outdated disk.
  if (!hosted && disk.disk_unfit && host && !StateIndex::answers(*host) &&
      (!host->confirmed_lost || host->vacated)) {
    return ctx.block(s.name, ReasonCode::disk_unavailable,
                     disk.start.error + ". Bring back " + host->name +
                         ", which has its replica, or run: agentctl host confirm-lost " +
                         host->name);
  }
  if (!hosted && disk.disk_unfit && host && StateIndex::answers(*host) &&
      host->unreadable_files.contains(s.name)) {
    return ctx.block(s.name, ReasonCode::disk_unavailable,
                     disk.start.error + ", and " + describe_unreadable_file(*host, s.name));
  }
  if (!hosted) return await_replica_host(ctx, s, host);
  if (disk.disk_unfit && hosted->host->maintenance && hosted->replica->samples.empty()) {
    return ctx.block(s.name, ReasonCode::disk_unavailable,
                     disk.start.error + ". End the maintenance of " + hosted->host->name +
                         ", which has its replica");
  }
  if (!hosted->replica->samples.empty()) return await_image_digests(ctx, s, disk, *hosted->host);
  if (hosted->host->maintenance) return Decision::pass();
  // Once a start has degraded the record, the replica is closed in any case.
  const bool was_closed = has_replica(record.replication) && hosted->replica->port == 0;
  if (!was_closed && !disk.disk_unfit &&
      (disk.start.count > 0 || ctx.cluster.now - disk.since < restart_window)) {
    return Decision::pass();
  }
  const Replicate step{Replicate::Step::inspect, hosted->replica->generation};
  const Failure* failure = ctx.cluster.failure_of(s.name, hosted->host->id, step);
  if (failure && failure->count >= inspections_max) return Decision::pass();
  if (const Action* sent = ctx.index.replicating(s.name, hosted->host->id))
    return ctx.wait_for_command(*sent);
  return ctx.emit(s.name, hosted->host->id, step, "the disk is compared with it before the start");
}

// A small difference is no proof, because unacknowledged writes may have reached only the replica.
// It must therefore not keep the VM down when the replica cannot take over.
DiskSamples samples_for_start(Context& ctx, const Subject& s, const Observed& disk) {
  const DiskRecord& record = ctx.disk_record(s);
  const HostedReplica* hosted = find_replica_with_all_writes(ctx.cluster, ctx.index, record);
  if (!hosted || disk.host != record.host) return {};
  DiskSamples samples = hosted->replica->samples;
  if (!disk.disk_unfit && !why_cannot_start(ctx, s, *hosted->host).empty()) {
    std::erase_if(samples, [](const auto& file) {
      return file.second.clusters <= unacknowledged_clusters_max;
    });
    for (auto& [volume, sample] : samples)
      sample = {sample.clusters - unacknowledged_clusters_max, sample.digest};
  }
  // Such a replica also has the content of the image (Replicate::with_image).
  const std::string& image = s.instance.image;
  if (image.starts_with('/') ||
      is_same_image(*ctx.index.host(disk.host), *hosted->host, image) != true) {
    samples.erase("");
  }
  return samples;
}

}  // namespace cierzo::reconciler
