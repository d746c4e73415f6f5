#include "resources/reconciler/steps/storage/original.hpp"

#include <algorithm>

#include "resources/common/shell.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"

namespace cierzo::reconciler {

Decision take_imported_disks(Context& ctx, const Subject& s) {
  const Resource& resource = *s.desired.resource;
  if (resource.imported_from.empty() || s.ensure == Ensure::absent) return Decision::pass();
  const DiskRecord& record = ctx.disk_record(s);
  const auto is_used = [](const Observed* disk) { return !disk->disk_unused; };
  if (record.host != HostId{} || record.next_host != HostId{} || record.abandoned ||
      !s.copies.live.empty() || !s.copies.unknown.empty() ||
      std::ranges::any_of(s.copies.disks, is_used)) {
    return Decision::pass();
  }
  const bool is_pooled = storage_traits(s.instance.disk).pooled;
  const bool is_in_pool =
      is_pooled && std::ranges::any_of(ctx.cluster.hosts, [&](const HostView& host) {
        return StateIndex::answers(host) && std::ranges::count(host.pool.disks, s.name) > 0;
      });
  // After a recovery, an instance without a record may have run for months.
  // (rule 25.6: replicas after a recovery)
  const bool may_have_run = ctx.cluster.may_be_newer_than_catalog(resource.name);
  if (find_complete_replica(ctx.index, s.name) || (is_in_pool && may_have_run))
    return Decision::pass();
  const std::string id = imported_disk_id(resource, s.instance.image);
  for (const HostView& host : ctx.cluster.hosts) {
    const RetainedDisk* disk = StateIndex::answers(host) ? find_retained(&host, id) : nullptr;
    if (disk && disk->instance == s.name && !disk->pooled)
      return ctx.emit(s.name, host.id, RestoreDisk{id, {}, is_pooled}, "it has been imported");
  }
  // The disk in the pool may be a deleted resource's. Its host then refuses the start.
  if (is_in_pool || !s.instance.stateful || s.ensure != Ensure::running) return Decision::pass();
  return ctx.block(s.name, ReasonCode::disk_unavailable,
                   may_have_run ? "no online host has its disks. Bring their host back, or restore "
                                  "a backup"
                                : "no online host has its imported disks, which the first apply "
                                  "copies. Bring their host back. Only if the VM has never run, "
                                  "delete the resource and apply it again");
}

Decision yield_to_original(Context& ctx, const Subject& s) {
  const std::string& uuid = s.desired.resource->imported_from;
  if (!has_original_vm(*s.desired.resource)) return Decision::pass();
  const bool runs = s.vm && s.vm->run == RunState::running;
  const HostView* unreported = nullptr;
  for (const HostView& host : ctx.cluster.hosts) {
    const auto original = std::ranges::find(host.originals, uuid, &OriginalVm::uuid);
    const bool answers = StateIndex::answers(host);
    if (original == host.originals.end()) {
      if (answers) unreported = &host;
      continue;
    }
    const std::string subject = "its original " + original->name + " on " + host.name;
    if (runs && original->running && answers) {
      return ctx.emit(s.name, s.vm->host, StopVm{s.vm->incarnation, short_stop_grace, false},
                      subject + " has been started, and the two must not run at once");
    }
    if (runs || (!original->running && !original->autostart)) continue;
    // The last report of a lost host counts too: the guard does not fence the original.
    const std::string advice =
        !answers            ? "If that host is off for good, remove imported_from from the manifest"
        : original->running ? "Run there: virsh shutdown " + shell_quote(original->name)
                            : "Run there: virsh autostart --disable " + shell_quote(original->name);
    return ctx.block(s.name, ReasonCode::original_active,
                     subject + (original->running ? " is running. " : " has autostart. ") + advice);
  }
  if (runs || !unreported) return Decision::pass();
  return ctx.wait(s.name, ReasonCode::waiting_for_report,
                  unreported->name + " has not yet reported whether its original runs there");
}

Decision report_original_autostart(Context& ctx, const Subject& s) {
  for (const HostView& host : ctx.cluster.hosts) {
    for (const OriginalVm& original : host.originals) {
      if (!original.autostart || original.uuid != s.desired.resource->imported_from) continue;
      return ctx.block(s.name, ReasonCode::original_active,
                       "its original would start when " + host.name +
                           " boots. Run there: virsh autostart --disable " +
                           shell_quote(original.name));
    }
  }
  return Decision::pass();
}

std::string find_unchecked_original(const Resource& before, const Resource& after,
                                    const ClusterState& cluster) {
  if (!has_original_vm(after) || before.ensure == Ensure::running ||
      after.ensure != Ensure::running)
    return {};
  for (const HostView& host : cluster.hosts) {
    if (StateIndex::answers(host)) continue;
    return after.name.value + ": its original may be running on " + host.name +
           ", which does not answer. If it is not, remove imported_from from the manifest";
  }
  return {};
}

}  // namespace cierzo::reconciler
