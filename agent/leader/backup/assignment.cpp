#include "agent/leader/backup/assignment.hpp"

#include <algorithm>

#include "resources/backup/groups.hpp"
#include "resources/backup/inventory.hpp"
#include "resources/backup/policy.hpp"
#include "resources/model/availability.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/volume_changes.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

// A backup waits this long for a VM that is down. A failover begins sooner.
constexpr Duration down_vm_limit = std::chrono::minutes(1);

Assignment wait_for(std::string wait_reason) { return {{}, std::move(wait_reason), false}; }
Assignment give_up(std::string wait_reason) { return {{}, std::move(wait_reason), true}; }

backup::Part part_on(HostId host) {
  backup::Part part;
  part.set_host(host.value);
  return part;
}

std::set<RoleName> covered_roles(const DesiredResource& desired) {
  return desired.resource->backup.value_or(BackupPolicy{}).roles;
}

// Returns the images of the resource's disks and CD-ROM drives, now or after a scale-out.
std::set<std::string> base_images(const DesiredResource& desired) {
  std::set<std::string> images;
  for (const Instance* instance : desired.instances_and_surplus()) {
    if (storage_traits(instance->disk).managed && has_non_cloud_image(*desired.resource, *instance))
      images.insert(instance->image);
    images.insert(instance->cdroms.begin(), instance->cdroms.end());
  }
  return images;
}

// The images of the other roles go with the first part whose host has them.
void add_other_images(const ClusterState& cluster, const StateIndex& index,
                      const DesiredResource& desired, Assignment& assignment) {
  std::vector<backup::Part>& parts = assignment.parts;
  for (const std::string& image : base_images(desired)) {
    const auto stores = [&](const backup::Part& part) {
      return std::ranges::count(part.images(), image) > 0;
    };
    if (std::ranges::any_of(parts, stores)) continue;
    const auto has_image = [&](HostId id) { return index.host(id)->images.contains(image); };
    auto part =
        std::ranges::find_if(parts, [&](auto& candidate) { return has_image({candidate.host()}); });
    if (part == parts.end()) {
      const std::vector<HostId> hosts = backup_hosts(cluster);
      const auto host = std::ranges::find_if(hosts, has_image);
      if (host == hosts.end()) {  // A backup without an image is better than none.
        assignment.warnings.push_back("no online host has the image " + image +
                                      "; a restore needs a file of that name");
        continue;
      }
      part = parts.insert(parts.end(), part_on(*host));
    }
    part->add_images(image);
  }
}

// A catch-up works on the quorum, and a backup on the disk below it. QEMU refuses a backup only
// during the mirror job of a full copy. The steps that change the block graph cancel the backup, so
// waiting for a short sync is better.
bool sync_allows_backup(const StateIndex& index, const ReplicationRecord& record,
                        const Observed& vm, Duration waited) {
  using State = ReplicaLink::State;
  constexpr std::uint64_t quickly_synced_bytes = 1 << 30;
  constexpr Duration short_sync_time = std::chrono::minutes(2);
  const PrimaryState& disk = vm.primary;
  if (disk.unknown || disk.has_link(State::copied) || disk.has_link(State::failed) ||
      index.replicating(vm.name, vm.host))
    return false;
  if (disk.has_link(State::attached)) return disk.layout.used_bytes > quickly_synced_bytes;
  if (waited < short_sync_time) return false;
  if (!disk.has_link(State::copying)) return true;
  const RecordedReplica* syncing = syncing_replica(record);
  const HostedReplica* target = syncing ? find_replica(index, vm.name, *syncing) : nullptr;
  return target && target->replica->method != SyncMethod::full;
}

bool is_meant_for_backup(const DesiredResource& desired, const jobs::Job& job, const Instance& vm) {
  return job.only_instance().empty() ? is_backed_up(vm, covered_roles(desired))
                                     : vm.name.value == job.only_instance();
}

// False for a VM that only boots, migrates or syncs, which ends by itself.
bool is_down(const StateIndex& index, const Instance& instance) {
  const Observed* vm = index.copies(instance).current_vm();
  return !index.in_flight(instance.name) && !(vm && vm->run == RunState::running);
}

Assignment assign_backup(const ClusterState& cluster, const StateIndex& index,
                         const DesiredResource& desired, const jobs::Job& job, Duration waited,
                         bool may_omit_vms) {
  Assignment assignment;
  // Why a VM is omitted. An obstacle that may pass takes precedence over a permanent one.
  std::optional<Assignment> obstacle;
  for (const Instance& instance : desired.instances) {
    if (!is_meant_for_backup(desired, job, instance)) continue;
    if (!job.only_instance().empty() && index.copies(instance).launch)
      return give_up(instance.name.value + " runs in a cloud");
    Assignment located = locate_disks(cluster, index, desired, instance, waited);
    if (!located.wait_reason.empty()) {
      const bool is_vm_down = is_down(index, instance);
      const Duration limit = is_vm_down ? down_vm_limit : job_begin_limit;
      if (!may_omit_vms || (!located.permanent && waited < limit)) return located;
      assignment.warnings.push_back(located.wait_reason);
      located.permanent = located.permanent || (is_vm_down && waited >= job_begin_limit);
      if (!obstacle || obstacle->permanent) obstacle = located;
      continue;
    }
    backup::Part& part = assignment.parts.emplace_back(located.parts.front());
    part.set_instance(instance.name.value);
    if (index.host({part.host()})->images.contains(instance.image)) part.add_images(instance.image);
    if (const std::string warning = damage_warning(cluster, instance.name); !warning.empty())
      assignment.warnings.push_back(warning);
  }
  if (assignment.parts.empty() && obstacle) return *obstacle;
  if (assignment.parts.empty() && !job.only_instance().empty())
    return give_up(job.only_instance() + " is no longer declared");
  if (assignment.parts.empty()) {
    return give_up(desired.resource->name.value +
                   " has no stateful instance; name the roles to back up under `backup.roles`");
  }
  assignment.warnings = abridge_warnings(std::move(assignment.warnings));
  add_other_images(cluster, index, desired, assignment);
  return assignment;
}

// The instance's own host is the best, because the replaced disk is retained there at once and the
// volumes that the backup lacks are there.
Assignment place_restored(const ClusterState& cluster, const StateIndex& index,
                          CapacityLedger& ledger, const Instance& instance) {
  const Observed* vm = index.copies(instance).current_vm();
  const HostId home = vm ? vm->host : ledger.records().of(instance).host;
  const FreeCapacity* best = nullptr;
  std::string refusals;
  for (const FreeCapacity& capacity : ledger.all()) {
    const HostView& host = *capacity.host;
    if (!pool_rank(instance, host)) continue;
    Reason problem =
        vm && host.id == home ? Reason{} : why_host_cannot_run_given_image(capacity, instance);
    // A shared disk may not exist until it is restored.
    if (problem.empty() && storage_traits(instance.disk).managed)
      problem = ledger.storage_problem(instance, host);
    if (problem.empty())
      problem = {ReasonCode::maintenance, why_host_is_closed(cluster, host, &instance)};
    if (!problem.empty()) {
      refusals += (refusals.empty() ? ": " : "; ") + host.name + " " + problem.text;
      continue;
    }
    const auto merit = [&](const FreeCapacity& candidate) {
      return std::tuple(candidate.host->id == home, candidate.host->images.contains(instance.image),
                        candidate.memory_free_kib);
    };
    if (!best || merit(capacity) > merit(*best)) best = &capacity;
  }
  if (!best) return wait_for("no host can take " + instance.name.value + refusals);
  const HostId chosen = best->host->id;
  if (!vm || chosen != home) ledger.take(chosen, instance);
  return {{part_on(chosen)}};
}

// A part of the disks is restored only beside the rest (request_restore). This finds out before
// that part is fetched to `chosen`.
Assignment check_kept_disks(const StateIndex& index, const DiskRecord& record,
                            const Instance& instance, HostId chosen) {
  const Observed* vm = index.copies(instance).current_vm();
  const HostId home = vm ? vm->host : record.abandoned ? HostId{} : record.host;
  if (storage_traits(instance.disk).survives_host_loss || home == HostId{} || home == chosen)
    return {};
  const std::string name = index.host_name(home);
  const std::string text = "only a part of the disks of " + instance.name.value +
                           " can be restored, and the rest is on " + name + ", which ";
  const HostView* host = index.host(home);
  if (host == nullptr || !StateIndex::answers(*host)) {
    // The host may be back soon, or the replica may be promoted.
    const bool may_pass =
        storage_traits(instance.disk).redundant || (host && host->state != HostState::lost);
    const std::string advice = text +
                               "is offline; bring that host back, or stop the resource and give up "
                               "the rest: agentctl disk abandon " +
                               instance.name.value;
    return may_pass ? wait_for(advice) : give_up(advice);
  }
  if (const std::string why = why_host_is_closed(*host, &instance); !why.empty())
    return give_up(text + why + "; " + advice_to_open(*host, instance));
  return give_up(text + "cannot take the VM; see: agentctl describe " + instance.name.value);
}

Assignment assign_restore(const ClusterState& cluster, const StateIndex& index,
                          const DesiredResource& desired, const jobs::Job& job) {
  CapacityLedger ledger(cluster, index);
  std::vector<backup::Part> parts(job.parts().begin(), job.parts().end());
  std::set<std::string> provided;
  for (backup::Part& part : parts) {
    const Instance* instance = find_instance(desired, part.instance());
    if (instance == nullptr) return give_up(part.instance() + " is no longer declared");
    const Assignment placed = place_restored(cluster, index, ledger, *instance);
    if (!placed.wait_reason.empty()) return placed;
    part.set_host(placed.parts.front().host());
    if (part.volumes_only() || part.keeps_volumes()) {
      const Assignment checked =
          check_kept_disks(index, ledger.records().of(*instance), *instance, HostId{part.host()});
      if (!checked.wait_reason.empty()) return checked;
    }
    part.add_images(*provided.insert(instance->image).first);
  }
  for (const HostId host : backup_hosts(cluster)) {
    for (const auto& [image, digest] : index.host(host)->images) provided.insert(image);
  }
  for (const std::string& image : base_images(desired)) {
    if (!parts.empty() && provided.insert(image).second) parts.front().add_images(image);
  }
  return {std::move(parts)};
}

Assignment assign_verification(const ClusterState& cluster, const StateIndex& index,
                               const DesiredResource* desired) {
  CapacityLedger ledger(cluster, index);
  // The template's requirements are only a preference, because test VMs lack most of its devices.
  const auto merit = [&](HostId candidate) {
    const auto is_met = [&](const Instance& instance) {
      return requirement_problem(*index.host(candidate), instance).empty();
    };
    return std::pair(!desired || std::ranges::all_of(desired->instances, is_met),
                     ledger.of(candidate)->memory_free_kib);
  };
  std::optional<HostId> best;
  for (const HostId id : backup_hosts(cluster)) {
    const HostView& host = *index.host(id);
    const auto allows = [&](const Instance& instance) {
      return pool_rank(instance, host).has_value();
    };
    if (is_host_closed(host)) continue;
    if (desired && !std::ranges::any_of(desired->instances, allows)) continue;
    if (!best || merit(id) > merit(*best)) best = id;
  }
  return best ? Assignment{{part_on(*best)}} : wait_for("no host of its pool is available");
}

// A host may lack the mount of the repository. One that makes the resource's backups has it.
// Without such a host the jobs take turns, so that a repeated job can succeed.
Assignment assign_pruning(const ClusterState& cluster, const StateIndex& index,
                          const DesiredResource* desired, const jobs::Job& job) {
  const std::vector<HostId> hosts = backup_hosts(cluster);
  if (hosts.empty()) return wait_for("no host is available");
  if (desired != nullptr) {
    const std::set<RoleName> roles = covered_roles(*desired);
    for (const Instance& instance : desired->instances) {
      const Observed* vm = index.copies(instance).current_vm();
      if (vm && is_backed_up(instance, roles) && std::ranges::count(hosts, vm->host) > 0)
        return {{part_on(vm->host)}};
    }
  }
  return {{part_on(hosts[job.number() % hosts.size()])}};
}

// The client gets the files from its own host, so the request has chosen it.
Assignment assign_extraction(const StateIndex& index, const jobs::Job& job) {
  const HostId id{job.parts(0).host()};
  const HostView* host = index.host(id);
  if (host && StateIndex::answers(*host)) return {{part_on(id)}};
  return give_up(index.host_name(id) + " is not responding; run the command on another host");
}

}  // namespace

Assignment locate_disks(const ClusterState& cluster, const StateIndex& index,
                        const DesiredResource& desired, const Instance& instance,
                        std::optional<Duration> backup_waited) {
  const std::string& name = instance.name.value;
  const Copies copies = index.copies(instance);
  const DiskRecords records(cluster, index);
  const DiskRecord& record = records.of(instance);
  if (!copies.unknown.empty()) return wait_for(name + ": " + copies.unknown);
  if (const InFlight* command = index.in_flight(instance.name)) {
    return wait_for(name + " is " +
                    progress_of(command->action.work, index.host_name(command->action.on)));
  }
  if (const Observed* vm = copies.current_vm()) {
    const bool boots = vm->readiness == Readiness::booting && vm->guest_error.empty() &&
                       cluster.now - vm->since < usual_boot_time;
    if (vm->run != RunState::running) return wait_for(name + " is not running");
    if (boots && needs_guest_commands(desired, instance)) return wait_for(name + " is booting");
    const bool syncs = syncing_replica(record.replication) || !vm->primary.is_settled();
    if (syncs &&
        !(backup_waited && sync_allows_backup(index, record.replication, *vm, *backup_waited))) {
      return wait_for("the replica of " + name + " is being synchronized");
    }
    backup::Part part = part_on(vm->host);
    part.set_running(true);
    return {{part}};
  }
  if (cluster.desired_state_of(desired, instance.name) == Ensure::running)
    return wait_for(name + " is not running");
  if (storage_traits(instance.disk).survives_host_loss) {
    return give_up(name +
                   " is stopped, and a shared or RBD disk is backed up only while its VM "
                   "runs; start it first: agentctl start " +
                   (desired.resource->ensure == Ensure::running ? name : instance.resource.value));
  }
  if (const auto awaited = find_awaited_disk(cluster, index, desired, instance, record, copies))
    return give_up(name + ": " + awaited->where);
  if (copies.disks.empty() || copies.disks.front()->disk_unused)
    return give_up(name + " has never run, so it has no data");
  return {{part_on(copies.disks.front()->host)}};
}

std::vector<HostId> backup_hosts(const ClusterState& cluster) {
  std::vector<HostId> hosts;
  for (const bool closed : {false, true}) {
    for (const HostView& host : cluster.hosts) {
      if (StateIndex::answers(host) && is_host_closed(host) == closed) hosts.push_back(host.id);
    }
  }
  return hosts;
}

Assignment assign_job(const ClusterState& cluster, const jobs::Job& job, Duration waited,
                      bool may_omit_vms) {
  const StateIndex index(cluster);
  const DesiredResource* desired = find_declared(cluster, job.resource());
  if (job.kind() == jobs::EXTRACT) return assign_extraction(index, job);
  if (std::string why = why_unusable(cluster.unreadable, job.resource()); !why.empty())
    return wait_for(why);
  if (job.kind() == jobs::VERIFY) return assign_verification(cluster, index, desired);
  if (job.kind() == jobs::PRUNE && !job.backup().id().empty()) {
    return desired ? give_up(job.resource() + " was declared again")
                   : assign_pruning(cluster, index, nullptr, job);
  }
  if (desired == nullptr) return give_up(job.resource() + " was deleted");
  if (job.kind() == jobs::BACKUP)
    return assign_backup(cluster, index, *desired, job, waited, may_omit_vms);
  if (job.kind() == jobs::RESTORE) return assign_restore(cluster, index, *desired, job);
  return assign_pruning(cluster, index, desired, job);
}

bool outlives_host_loss(const ClusterState& cluster, const jobs::Job& job) {
  const auto is_elsewhere = [&](const backup::Part& part) {
    return part.host() != job.parts(0).host();
  };
  return job.kind() == jobs::BACKUP && job.backup().repeats() < backup_repeats_max &&
         cluster.format_level >= incomplete_backups_level &&
         std::ranges::any_of(job.parts(), is_elsewhere);
}

std::vector<std::string> find_missing(const DesiredResource& desired, const jobs::Job& job) {
  const BackupPolicy policy = desired.resource->backup.value_or(BackupPolicy{});
  std::set<std::string> saved, disks, images = base_images(desired);
  for (const backup::Part& part : job.parts()) {
    saved.insert(part.instance());
    for (const std::string& image : part.images()) images.erase(image);
  }
  std::vector<std::string> missing;
  for (const Instance& vm : desired.instances) {
    if (includes_instance(job, vm.name.value)) disks.merge(find_unsaved_disks(vm, policy));
    if (is_meant_for_backup(desired, job, vm) && !saved.contains(vm.name.value))
      missing.push_back(missing_vm + vm.name.value);
  }
  for (const std::string& disk : disks) missing.push_back(missing_disk + disk);
  for (const std::string& image : images) missing.push_back(missing_image + image);
  return missing;
}

bool is_missing_vm_back(const ClusterState& cluster, const DesiredResource& desired,
                        const backup::History& history) {
  const StateIndex index(cluster);
  return std::ranges::any_of(desired.instances, [&](const Instance& vm) {
    return std::ranges::contains(history.missing(), missing_vm + vm.name.value) &&
           locate_disks(cluster, index, desired, vm, job_begin_limit).wait_reason.empty();
  });
}

std::uint64_t spare_memory_kib(const ClusterState& cluster, HostId host) {
  const StateIndex index(cluster);
  CapacityLedger ledger(cluster, index);
  const FreeCapacity* capacity = ledger.of(host);
  return capacity ? capacity->memory_free_kib : 0;
}

bool is_provisioned(const ClusterState& cluster, const DesiredResource& desired) {
  const StateIndex index(cluster);
  const std::set<RoleName> roles = covered_roles(desired);
  bool are_all_ready = true;
  for (const Instance& instance : desired.instances) {
    if (!is_backed_up(instance, roles)) continue;
    const Observed* vm = index.copies(instance).current_vm();
    const bool is_ready =
        vm && std::ranges::all_of(instance.roles, [&](const RoleName& role) {
          const auto seen = vm->roles.find(role);
          return !desired.type->role(role)->start ||
                 (seen != vm->roles.end() && !seen->second.configured_digest.empty());
        });
    if (is_ready && cluster.now - vm->since >= job_begin_limit) return true;
    are_all_ready = are_all_ready && is_ready;
  }
  return are_all_ready;
}

bool can_be_backed_up_while_stopped(const DesiredResource& desired) {
  const std::set<RoleName> roles = covered_roles(desired);
  return std::ranges::none_of(desired.instances, [&](const Instance& instance) {
    return is_backed_up(instance, roles) && storage_traits(instance.disk).survives_host_loss;
  });
}

bool replaces_backed_up_disks(const ClusterState& cluster, const DesiredResource& before,
                              const DesiredResource& after, bool new_disks) {
  const std::set<RoleName> roles = covered_roles(before);
  return std::ranges::any_of(before.instances, [&](const Instance& was) {
    if (!is_backed_up(was, roles)) return false;
    const Instance* now = find_instance(after, was.name.value);
    // With the option, an instance of another name may take its place.
    if (now == nullptr) return new_disks && !after.surplus.contains(was.name);
    const auto is_kept = [&](const auto& volume) {
      const auto kept = now->volumes.find(volume.first);
      return kept != now->volumes.end() && kept->second.mount == volume.second.mount;
    };
    const bool stays_local = !storage_traits(was.disk).survives_host_loss &&
                             !storage_traits(now->disk).survives_host_loss;
    return (was.disk != now->disk && !stays_local) || !std::ranges::all_of(was.volumes, is_kept) ||
           (was.image != now->image && !has_data_on_volumes(was, *now, cluster));
  });
}

int count_outdated_disks(const ClusterState& cluster, const DesiredResource& desired) {
  const StateIndex index(cluster);
  const std::set<RoleName> roles = covered_roles(desired);
  return static_cast<int>(std::ranges::count_if(desired.instances, [&](const Instance& instance) {
    const Observed* vm = index.copies(instance).current_vm();
    if (!is_backed_up(instance, roles) || !vm || !vm->spec.is_known()) return false;
    return vm->spec.image != instance.image || !has_same_external_disks(vm->spec, instance.spec) ||
           !has_same_volumes(vm->spec, instance.spec);
  }));
}

bool empties_backed_up_disk(const ClusterState& cluster, const Action& action) {
  const auto* start = std::get_if<StartVm>(&action.work);
  if (start == nullptr || !start->new_disk) return false;
  const DesiredResource* desired = find_declared(cluster, start->instance.resource.value);
  return desired && is_backed_up(start->instance, covered_roles(*desired));
}

}  // namespace cierzo
