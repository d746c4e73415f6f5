#include "resources/reconciler/instances/growth.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "resources/common/units.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/steps/exclusive_addresses.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {

std::optional<VmSpec> pending_growth(const ClusterState& cluster, const DesiredResource& desired,
                                     const Instance& instance, const Observed& vm) {
  // A recovered catalog may be older than the VMs, so the resource must be applied first.
  // (rule 22: bootstrap and recovery)
  if (vm.spec == instance.spec || vm.host == HostId{} || vm.is_in_rescue() ||
      cluster.may_be_newer_than_catalog(desired.resource->name) ||
      !restart_reason(cluster, desired, instance, vm).empty()) {
    return std::nullopt;
  }
  VmSpec grown = spec_after_live_resize(vm.spec, instance.spec);
  if (grown == vm.spec) return std::nullopt;
  return grown;
}

std::string growth_shortage(const FreeCapacity& capacity, std::uint64_t memory_kib, int vcpus) {
  if (capacity.memory_free_kib < memory_kib) {
    return capacity.host->name + " has " + print_disk_space(capacity.memory_free_kib * 1024) +
           " of free memory, but the VM needs " + print_memory(memory_kib) + " more";
  }
  if (vcpus > std::max(capacity.cpus_free, 0)) {
    return capacity.host->name + " has " + counted(std::max(capacity.cpus_free, 0), "free vCPU") +
           ", but the VM needs " + std::to_string(vcpus) + " more";
  }
  return {};
}

}  // namespace cierzo

namespace cierzo::reconciler {
namespace {

constexpr int resize_failures_max = 3;  // After so many, the user is told how to do without.

// Returns one action for each live attribute, one for the memory and the vCPUs, and one for the
// disks, as far as they change. One of them may have to wait for hours, and must not hold up
// another.
std::vector<ResizeVm> make_resizes(const Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  const std::optional<VmSpec> grown = pending_growth(ctx.cluster, s.desired, s.instance, vm);
  if (!grown) return {};
  ResizeVm compute{vm.incarnation}, disks{vm.incarnation};
  compute.added_memory_kib = grown->memory_kib - vm.spec.memory_kib;
  compute.added_vcpus = grown->vcpus - vm.spec.vcpus;
  if (compute.added_memory_kib > 0) compute.memory_kib = grown->memory_kib;
  if (compute.added_vcpus > 0) compute.vcpus = grown->vcpus;
  for (const VmSpec* spec : {&vm.spec, &*grown}) {
    for (const auto& entry : spec->disk_sizes) {
      const std::uint64_t bytes = value_or(grown->disk_sizes, entry.first);
      if (bytes != value_or(vm.spec.disk_sizes, entry.first)) disks.disk_sizes[entry.first] = bytes;
    }
  }
  std::vector<ResizeVm> all;
  for (const auto& setting : changed_live_settings(vm.spec, *grown))
    all.push_back({.incarnation = vm.incarnation, .settings = {setting}});
  if (compute.memory_kib != 0 || compute.vcpus != 0) all.push_back(std::move(compute));
  if (!disks.disk_sizes.empty()) all.push_back(std::move(disks));
  return all;
}

// True when a file of a replicated disk must grow, which it can do only without its replicas.
bool must_leave_replicas(const Context& ctx, const Subject& s, const ResizeVm& work) {
  const auto grows = [&](const auto& size) {
    return size.second > value_or(s.vm->primary.layout.sizes, size.first);
  };
  return has_replica(ctx.disk_record(s).replication) && std::ranges::any_of(work.disk_sizes, grows);
}

Reason why_disks_lack_space(Context& ctx, const Subject& s, const ResizeVm& work) {
  if (!storage_traits(s.vm->disk).copied_on_migration) return {};
  std::uint64_t added = 0;
  for (const auto& [volume, bytes] : work.disk_sizes) {
    if (value_or(s.instance.volumes, volume).thin) continue;
    added += bytes - std::min(bytes, value_or(s.vm->spec.disk_sizes, volume));
  }
  std::vector<HostId> hosts = ctx.ledger().replica_hosts(s.instance, nullptr);
  hosts.push_back(s.vm->host);
  for (const HostId host : hosts) {
    const Reason lack = disk_space_problem(*ctx.ledger().of(host), s.vm->storage_class, added);
    if (lack.empty()) continue;
    return {ReasonCode::resize_blocked, ctx.index.host_name(host) + " " + lack.text +
                                            " more. Free space there; see: agentctl disk list"};
  }
  return {};
}

// A backup would end and a sync would begin again, and either may have taken hours.
Reason why_disks_wait(Context& ctx, const Subject& s, const ResizeVm& work) {
  const auto pending = [](std::string text) {
    return Reason{ReasonCode::resize_pending, std::move(text)};
  };
  const ClusterState& cluster = ctx.cluster;
  if (cluster.jobs.backing_up.contains(s.instance.resource))
    return pending("waiting for the end of a backup; see: agentctl job list");
  if (cluster.jobs.snapshots && cluster.jobs.snapshots->busy.contains(s.instance.resource))
    return pending("waiting for the end of a snapshot");
  if (!storage_traits(s.vm->disk).replicated) return {};
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  if (syncing_replica(record) || !s.vm->primary.is_settled() ||
      ctx.index.replicating(s.name, s.vm->host)) {
    return pending("waiting for the sync of its replica");
  }
  if (!must_leave_replicas(ctx, s, work)) return {};
  if (!evacuation_reason(ctx, s, *s.vm).empty()) return pending("waiting for its migration");
  for (const RecordedReplica& replica : record.replicas) {
    const HostedReplica* found = find_replica(ctx.index, s.name, replica);
    if (!found || !found->replica->complete || !StateIndex::answers(*found->host) ||
        found->host->maintenance) {
      return pending("waiting for its replica on " + ctx.index.host_name(replica.host));
    }
  }
  return {};
}

// Each attempt leaves the disk without its replicas for a moment, so only a failure that may have
// been transient is retried soon. The first attempt can fail twice.
Duration delay_after_gap(const Failure& failure) {
  using namespace std::chrono_literals;
  return failure.count <= 2 ? Duration(1min) : failure.count == 3 ? Duration(1h) : Duration(24h);
}

// Returns an ISO image that the action inserts and the VM's host lacks, or an empty string.
std::string find_missing_iso(const Context& ctx, const Subject& s, const ResizeVm& work) {
  if (!work.settings.contains("cdrom")) return {};
  for (const std::string& iso : s.instance.cdroms) {
    if (!ctx.index.host(s.vm->host)->images.contains(iso)) return iso;
  }
  return {};
}

Reason why_iso_is_missing(ImageDistribution& images, const HostView& host, const std::string& iso) {
  const auto delay = images.check_transfer(iso, host);
  if (!delay) return {ReasonCode::resize_pending, "waiting for the copy of " + iso};
  if (delay->why.empty()) {
    return {ReasonCode::resize_blocked,
            "no online host has the image " + iso + "; see: agentctl image list"};
  }
  return {delay->waiting ? ReasonCode::resize_pending : ReasonCode::resize_blocked, delay->why};
}

// libvirt would leave a part of the limit in place on a host that cannot set all of it.
Reason why_host_cannot_limit_network(const HostView& host, const Subject& s) {
  const Requirement traffic_control{Requirement::Kind::program, "tc"};
  if (!host.requirements.contains(traffic_control))
    return {ReasonCode::resize_pending, "waiting for " + host.name + " to check its kernel"};
  const Reason lack = requirement_problem(host, s.instance, traffic_control);
  if (lack.empty()) return {};
  return {
      ReasonCode::resize_blocked,
      host.name + " " + lack.text + ". Remove the limit, or run: agentctl migrate " + s.name.value};
}

// Returns why the action cannot be sent now; empty when it can.
Reason resize_obstacle(Context& ctx, ImageDistribution& images, const Subject& s,
                       const ResizeVm& work) {
  const HostId host = s.vm->host;
  if (const std::string iso = find_missing_iso(ctx, s, work); !iso.empty())
    return why_iso_is_missing(images, *ctx.index.host(host), iso);
  if (!value_or(work.settings, "network_bandwidth").empty()) {
    if (Reason lack = why_host_cannot_limit_network(*ctx.index.host(host), s); !lack.empty())
      return lack;
  }
  const std::string shortage =
      growth_shortage(*ctx.ledger().of(host), work.added_memory_kib, work.added_vcpus);
  if (!shortage.empty()) {
    return {ReasonCode::resize_blocked,
            shortage + ". Free capacity there, or run: agentctl migrate " + s.name.value};
  }
  Reason why = ctx.action_obstacle(s.name, host, work);
  const Failure* failure = ctx.cluster.failure_of(s.name, host, work);
  const bool has_gap = failure && must_leave_replicas(ctx, s, work) &&
                       ctx.cluster.now < failure->last + delay_after_gap(*failure);
  if (has_gap) ctx.requeue(failure->last + delay_after_gap(*failure));
  if (has_gap || (failure && !why.empty() && failure->count >= resize_failures_max)) {
    return {ReasonCode::resize_blocked,
            brief(failure->error) + ". It is retried" +
                (has_gap ? " after " + format_duration(delay_after_gap(*failure)) : "") +
                "; to apply the " + (work.settings.empty() ? "sizes" : "change") +
                " with a restart, run: agentctl restart " + s.name.value};
  }
  if (!why.empty()) return {ReasonCode::resize_pending, std::move(why.text)};
  if (work.disk_sizes.empty()) return {};
  why = why_disks_lack_space(ctx, s, work);
  return why.empty() ? why_disks_wait(ctx, s, work) : why;
}

std::string describe_growth(const Subject& s, const ResizeVm& work) {
  VmSpec after = s.vm->spec;
  after.memory_kib += work.added_memory_kib;
  after.vcpus += work.added_vcpus;
  for (const auto& [volume, bytes] : work.disk_sizes) after.disk_sizes[volume] = bytes;
  for (const auto& [key, value] : work.settings) set_setting(after, key, value);
  return spec_difference(s.vm->spec, after);
}

}  // namespace

Decision grow_vm(Context& ctx, ImageDistribution& images, const Subject& s) {
  for (ResizeVm& work : make_resizes(ctx, s)) {
    const HostView& host = *ctx.index.host(s.vm->host);
    const std::string iso = find_missing_iso(ctx, s, work);
    if (!iso.empty() && !images.check_transfer(iso, host))
      return images.transfer(s, iso, host, "needed for the CD-ROM drive of " + s.name.value);
    if (!resize_obstacle(ctx, images, s, work).empty()) continue;
    if (work.settings.contains("link")) {
      if (const Decision decision = await_free_addresses(ctx, s.instance)) return decision;
    }
    if (must_leave_replicas(ctx, s, work)) {
      // The record is stored first, and the replicas are then detached like any others.
      // (rule 25.2: drop before detach)
      degrade(ctx.cluster, ctx.index, ctx.ledger().records().edit(s.instance));
      return ctx.wait(s.name, ReasonCode::resize_pending, "detaching its replica for the resize");
    }
    ctx.ledger().of(s.vm->host)->take(work.added_memory_kib, work.added_vcpus);
    const std::string change = describe_growth(s, work);
    return ctx.emit(s.name, s.vm->host, std::move(work), change);
  }
  return Decision::pass();
}

Decision report_growth(Context& ctx, ImageDistribution& images, const Subject& s) {
  for (const ResizeVm& work : make_resizes(ctx, s)) {
    const Reason why = resize_obstacle(ctx, images, s, work);
    if (why.empty()) continue;
    const std::string what =
        (work.settings.empty() ? "resize (" : "change (") + describe_growth(s, work) + ")";
    if (why.code == ReasonCode::resize_blocked)
      return ctx.block(s.name, why.code, what + " is blocked: " + why.text);
    return ctx.wait(s.name, why.code, what + " is pending: " + why.text);
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
