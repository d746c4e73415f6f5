#include "agent/leader/clone/assignment.hpp"

#include <algorithm>

#include "agent/leader/snapshots/assignment.hpp"
#include "manifests/join.hpp"
#include "resources/model/availability.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

Assignment refuse_clone(std::string why) {
  return {.wait_reason = std::move(why), .permanent = true};
}

// Returns a part for each place that has the snapshot of all disks that `copy` needs. The current
// and the retained disks of a host complete each other. Replicas come last.
Assignment locate_snapshot(const ClusterState& cluster, const InstanceName& source,
                           const std::string& id, const Instance& copy) {
  std::map<std::pair<std::uint64_t, HostId>, std::set<std::string>>
      volumes;  // By replica and host.
  for (const HostView& host : cluster.hosts) {
    if (host.state == HostState::online && !host.inventory_known && host.hypervisor_error.empty())
      return {.wait_reason = host.name + " has not reported its disks yet"};
    for (const SnapshotHolder& holder : host.snapshot_holders) {
      if (StateIndex::answers(host) && holder.instance == source &&
          holder.pooled == storage_traits(copy.disk).pooled)
        volumes[{holder.replica, host.id}].merge(value_or(holder.snapshots, id).volumes);
    }
  }
  Assignment found;
  for (const auto& place : volumes) {
    const auto has = [&](const auto& volume) { return place.second.contains(volume.first); };
    if (!place.second.contains("") || !std::ranges::all_of(copy.volumes, has)) continue;
    backup::Part& part = found.parts.emplace_back();
    part.set_replica(place.first.first);
    part.set_host(place.first.second.value);
  }
  const auto is_suspect = [&](const backup::Part& part) {
    return is_suspect_snapshot(cluster, id, source, {part.host()});
  };
  if (!std::ranges::all_of(found.parts, is_suspect)) std::erase_if(found.parts, is_suspect);
  return found;
}

// Returns a part for each host that can read the RBD disks of a stopped VM. Those of a clone that
// has never run are not in its record yet.
std::vector<backup::Part> find_pool_readers(const ClusterState& cluster, const Instance& vm) {
  const StateIndex index(cluster);
  const DiskRecord record = DiskRecords(cluster, index).of(vm);
  std::vector<backup::Part> parts;
  if (record.abandoned || has_interrupted_rollback(cluster, index, vm, record)) return parts;
  for (const HostView& host : cluster.hosts) {
    if (StateIndex::answers(host) && std::ranges::count(host.pool.disks, vm.name) > 0 &&
        storage_problem(vm, record, host, false).empty())
      parts.emplace_back().set_host(host.id.value);
  }
  return parts;
}

// Returns why the host cannot make the disks of `copy`, as a phrase that follows its name.
std::string clone_host_problem(const ClusterState& cluster, const CapacityLedger& ledger,
                               const FreeCapacity& capacity, const Instance& copy) {
  const HostView& host = *capacity.host;
  if (std::string why = why_host_is_closed(cluster, host); !why.empty()) return why;
  if (!pool_rank(copy, host)) return "is not in its pool";
  const Reason lack =
      disk_space_problem(capacity, copy.storage_class, ledger.disk_needed(copy, host.id));
  return lack.empty() ? why_host_cannot_run(capacity, copy).text : lack.text;
}

// Returns the first of the candidates whose host can take the copy.
Assignment place_clone(const ClusterState& cluster, CapacityLedger& ledger, Instance copy,
                       bool starts, const std::vector<backup::Part>& candidates) {
  // The copy need not run on the host that makes it.
  if (!starts || storage_traits(copy.disk).pooled) {
    copy.memory_kib = 0;
    copy.vcpus = 0;
  }
  std::vector<std::string> problems;
  for (const backup::Part& part : candidates) {
    const FreeCapacity& capacity = *ledger.of({part.host()});
    const std::string problem = clone_host_problem(cluster, ledger, capacity, copy);
    if (problem.empty()) return {{part}};
    problems.push_back(capacity.host->name + " " + problem);
  }
  return refuse_clone(
      copy.name.value + " is made on a host that has the original's disks, but " +
      manifests::join(problems, ", and ") +
      ". Free capacity there, or migrate the original to another host" +
      (copy.vcpus > 0 ? ". A copy that stays stopped needs no memory or CPUs" : ""));
}

}  // namespace

Assignment locate_for_copy(const ClusterState& cluster, const DesiredResource& source,
                           const Instance& vm) {
  Assignment located =
      assign_snapshot(cluster, source, {vm.name}, source.resource->ensure == Ensure::stopped);
  located.warnings.clear();
  if (!located.wait_reason.empty()) return located;
  if (located.parts.size() > 1) located.parts.resize(1);  // The others are replicas.
  if (storage_traits(vm.disk).pooled &&
      cluster.desired_state_of(source, vm.name) == Ensure::stopped)
    located.parts = find_pool_readers(cluster, vm);
  for (backup::Part& part : located.parts) part.set_source(vm.name.value);
  return located;
}

Assignment assign_clone(const ClusterState& cluster, const jobs::Job& job) {
  const StateIndex index(cluster);
  CapacityLedger ledger(cluster, index);
  const DesiredResource& source = *find_declared(cluster, job.clone().source());
  const std::string& snapshot = job.clone().snapshot();
  Assignment all;
  for (const backup::Part& part : job.parts()) {
    const Instance* copy = find_instance(*find_declared(cluster, job.resource()), part.instance());
    const Instance* original = find_instance(source, part.source());
    if (!copy || (!original && snapshot.empty()))
      return refuse_clone((copy ? part.source() : part.instance()) + " is no longer declared");
    const Assignment located = snapshot.empty()
                                   ? locate_for_copy(cluster, source, *original)
                                   : locate_snapshot(cluster, {part.source()}, snapshot, *copy);
    if (!located.wait_reason.empty()) return located;
    if (located.parts.empty()) {
      const std::string lack =
          snapshot.empty() ? part.source() + " has no complete disk to copy; start it first"
                           : "no online host has the snapshot of all disks of " + part.source();
      if (copy->stateful || job.parts_size() == 1) return refuse_clone(lack);
      all.warnings.push_back(part.instance() + " gets an empty disk: " + lack);
      continue;
    }
    const Assignment placed =
        place_clone(cluster, ledger, *copy, job.clone().start(), located.parts);
    if (!placed.wait_reason.empty()) return placed;
    backup::Part& assigned = all.parts.emplace_back(placed.parts.front());
    assigned.MergeFrom(part);
    ledger.take({assigned.host()}, *copy);
    if (const std::string warning = damage_warning(cluster, {part.source()}); !warning.empty())
      all.warnings.push_back(warning);
  }
  return all;
}

}  // namespace cierzo
