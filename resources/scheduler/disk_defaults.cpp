#include "resources/scheduler/disk_defaults.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "manifests/nearest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/model/state_index.hpp"
#include "resources/scheduler/replica_placement.hpp"
#include "resources/storage/driver.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

using RoleVms = std::vector<const Instance*>;

struct ReplicationPool {
  std::vector<const HostView*> hosts;  // The hosts that can replicate.
  std::string shortage{};              // Why they are fewer than two; otherwise empty.
};

// A host whose abilities are unknown counts, unless all hosts that have reported cannot replicate.
ReplicationPool find_replication_pool(const Instance& instance, const ClusterState& cluster) {
  const auto is_unable = [](const HostView& host) {
    return host.inventory_known && host.hypervisor_answers &&
           !host.supports(Capability::replication);
  };
  const bool any_able = std::ranges::any_of(
      cluster.hosts, [](const HostView& host) { return host.supports(Capability::replication); });
  const bool unknown_count = any_able || std::ranges::none_of(cluster.hosts, is_unable);
  ReplicationPool pool;
  const HostView* unable = nullptr;
  std::size_t members = 0;
  for (const HostView& host : cluster.hosts) {
    if (!pool_rank(instance, host)) continue;
    if (host.inventory_known && host.hypervisor_answers &&
        !host.capacity.has_class(instance.storage_class))
      continue;
    ++members;
    if (host.supports(Capability::replication) || (!is_unable(host) && unknown_count)) {
      pool.hosts.push_back(&host);
    } else if (!unable || unable->why_capability_is_missing(Capability::replication).empty()) {
      unable = &host;
    }
  }
  if (members < 2) {
    pool.shortage = members == 0 ? "its pool has no host" : "its pool has only one host";
    if (!instance.storage_class.empty())
      pool.shortage += " with the storage class " + instance.storage_class;
  } else if (pool.hosts.size() < 2) {
    pool.shortage = "its pool lacks two hosts that can replicate";
    if (!unable->why_capability_is_missing(Capability::replication).empty()) {
      pool.shortage +=
          "; " + unable->name + ": " + unable->why_capability_is_missing(Capability::replication);
    }
  }
  return pool;
}

// Describes the first entry of the pool that names no host, or returns an empty string.
std::string find_pool_typo(const Instance& instance, const ClusterState& cluster) {
  std::vector<std::string> names;
  for (const HostView& host : cluster.hosts) names.push_back(host.name);
  for (const std::string& entry : instance.pool) {
    if (std::ranges::count(names, entry) > 0 || find_by(cluster.hosts, &HostView::address, entry))
      continue;
    return "'" + entry + "' in its pool is not a host of this cluster; " +
           manifests::did_you_mean(entry, names, "correct the pool");
  }
  return {};
}

// True when no host can list the Ceph pool, and some host has or may have Ceph.
bool may_have_unlisted_pool(const ClusterState& cluster) {
  const auto lists = [](const HostView& host) {
    return StateIndex::answers(host) && host.pool.access == PoolAccess::usable;
  };
  const auto may_have_ceph = [](const HostView& host) {
    return host.pool.access != PoolAccess::none || !host.inventory_known;
  };
  return std::ranges::none_of(cluster.hosts, lists) &&
         std::ranges::any_of(cluster.hosts, may_have_ceph);
}

// The kinds of the resource's existing disks. After a recovery, only the hosts may know them, and
// the Ceph pool outlives a cluster.
std::map<InstanceName, Disk> existing_disk_kinds(const Resource& resource,
                                                 const DesiredResource* before,
                                                 const ClusterState& cluster) {
  std::map<InstanceName, Disk> kinds;
  if (before) {
    for (const Instance& instance : before->instances) kinds[instance.name] = instance.disk;
    for (const auto& [name, instance] : before->surplus) kinds[name] = instance.disk;
    if (!cluster.may_be_newer_than_catalog(resource.name)) return kinds;
  }
  for (const Observed& seen : cluster.observed) {
    const bool is_own = seen.resource == resource.name ||
                        std::ranges::count(resource.former_names, seen.resource) > 0;
    const bool has_vm = is_own && seen.presence != Presence::absent;
    if (has_vm && cluster.recovered) kinds.emplace(seen.name, seen.disk);
  }
  for (const HostView& host : cluster.hosts) {
    for (const InstanceName& name : host.pool.disks) kinds.emplace(name, Disk::rbd);
  }
  return kinds;
}

// Returns the kind that the role keeps, or none if it gets new disks.
std::optional<Disk> find_kept_kind(const RoleName& role, const RoleVms& vms,
                                   const DesiredResource* before,
                                   const std::map<InstanceName, Disk>& existing) {
  const auto is_kept = [](Disk disk) { return storage_traits(disk).managed; };
  if (before && before->resource->roles.contains(role)) {
    const Disk own = vm_settings_of({role}, *before->resource).disk;
    if (is_kept(own) && storage_traits(own).redundant) return own;
  }
  for (const Instance* vm : vms) {
    const auto found = existing.find(vm->name);
    if (found != existing.end() && is_kept(found->second)) return found->second;
  }
  if (!before || !before->resource->roles.contains(role)) return std::nullopt;
  const Disk own = vm_settings_of({role}, *before->resource).disk;
  return is_kept(own) ? std::optional(own) : std::nullopt;
}

// The roles whose VMs are all stateful. A role that only shares the VMs of another is left out.
std::vector<std::pair<RoleName, RoleVms>> find_stateful_roles(const Resource& resource,
                                                              const Type& type,
                                                              const std::vector<Instance>& all) {
  std::vector<std::pair<RoleName, RoleVms>> candidates, roles;
  for (const auto& [role, spec] : resource.roles) {
    RoleVms vms = vms_of_role(resource, role, all);
    const auto is_stateful_vm = [](const Instance* vm) { return vm->stateful; };
    if (std::ranges::all_of(vms, is_stateful_vm)) candidates.emplace_back(role, std::move(vms));
  }
  std::ranges::stable_sort(candidates, std::greater{}, [&](const auto& ranked) {
    const RoleType* role = type.role(ranked.first);
    return std::pair(role && role->stateful, ranked.second.size());
  });
  std::set<const Instance*> covered;
  for (auto& candidate : candidates) {
    const std::size_t known = covered.size();
    covered.insert(candidate.second.begin(), candidate.second.end());
    if (covered.size() > known) roles.push_back(std::move(candidate));
  }
  return roles;
}

// Returns the kind that the manifest names for one of these VMs, possibly in another of its roles.
std::optional<Disk> find_declared_kind(const Resource& resource, const RoleVms& vms) {
  if (!resource.default_disk) return vms.front()->disk;
  for (const Instance* vm : vms) {
    for (const RoleName& role : vm->roles) {
      if (resource.role(role).overrides.names.contains("disk_mode")) return vm->disk;
    }
  }
  return std::nullopt;
}

// Returns the stateful roles that have local disks without having asked for them.
std::vector<std::pair<RoleName, RoleVms>> find_roles_local_by_default(
    const Resource& resource, const Type& type, const std::vector<Instance>& all) {
  auto roles = find_stateful_roles(resource, type, all);
  std::erase_if(roles, [&](const auto& role) {
    return role.second.empty() || find_declared_kind(resource, role.second) ||
           role.second.front()->disk != Disk::local;
  });
  return roles;
}

// Sets Resource::default_disk only if a role still has its kind of disk to be chosen.
void settle_default_disk(Resource& resource, const Type& type) {
  resource.default_disk =
      resource.default_disk && !resource.temporary &&
      !find_roles_local_by_default(resource, type, expand(with_all_slots(resource), type)).empty();
}

// Takes the space for the instance's replica from `free`, and for its disk if that is new. Returns
// what is lacking. A lack of space for the disk itself is reported elsewhere.
std::string take_replica_space(const Instance& instance, const ReplicationPool& pool,
                               const ClusterState& cluster, std::map<HostId, std::uint64_t>& free) {
  std::uint64_t bytes = declared_disk_bytes(instance);
  std::optional<HostId> primary;
  for (const Observed& seen : cluster.observed) {
    if (seen.name != instance.name || (!seen.has_local_disk && seen.presence == Presence::absent))
      continue;
    primary = seen.host;
    bytes = std::max(bytes, seen.primary.layout.used_bytes);
  }
  std::vector<const HostView*> hosts;
  for (const HostView* host : pool.hosts) {
    const ClassCapacity space = host->capacity.space_of(instance.storage_class);
    if (space.total_bytes == 0) return {};
    free.emplace(host->id, space.free_bytes);
    if (host->id != primary) hosts.push_back(host);
  }
  std::ranges::stable_sort(hosts, std::greater{},
                           [&](const HostView* candidate) { return free[candidate->id]; });
  const auto copies = static_cast<std::size_t>(instance.replication.copies);
  for (std::size_t i = 0; i < copies - (primary ? 1 : 0); ++i) {
    std::uint64_t& left = free[hosts[i]->id];
    if (left < bytes && !primary && i == 0) return {};
    if (left < bytes) {
      return "the replica of " + instance.name.value + " needs " + print_disk_space(bytes) +
             (i + (primary ? 1 : 0) == 1 ? " on a second" : " on a third") + " host, but " +
             hosts[i]->name + " has " + print_disk_space(left) + " free. Free disk space";
    }
    left -= bytes;
  }
  return {};
}

std::string find_image_mismatch(const Instance& instance, const ReplicationPool& pool) {
  const HostView* first = nullptr;
  for (const HostView* host : pool.hosts) {
    if (host->state == HostState::lost || !is_same_image(*host, *host, instance.image)) continue;
    if (!first) first = host;
    if (is_same_image(*first, *host, instance.image) == true) continue;
    return instance.image + " differs between " + first->name + " and " + host->name +
           ". Give all hosts the same image (agentctl image list)";
  }
  return {};
}

std::string find_copies_problem(const Instance& instance, const ReplicationPool& pool) {
  if (instance.replication.copies == ReplicationPolicy{}.copies) return {};
  if (!needs_replica_host(instance)) {
    return "they have disk_mode: " + std::string(storage_traits(instance.disk).name) +
           ". Set disk_mode: replicated";
  }
  if (std::ssize(pool.hosts) >= instance.replication.copies) return {};
  return "its pool lacks three hosts that can replicate. Add a host to the pool";
}

// Returns a writable disk of the template that a host has, but that no two hosts share, or null.
// A host that has not answered may share it.
const ExternalDisk* find_unshared_disk(const Instance& instance, const ReplicationPool& pool) {
  for (const ExternalDisk& disk : instance.external_disks) {
    std::set<std::string> seen;
    const auto may_share = [&](const HostView* host) {
      const std::string* identity = find_value(host->storage, disk.source);
      if (!identity) return true;
      // A file that no manifest has declared yet has no marker, so any two may be the same.
      const bool is_unmarked = identity->starts_with(unmarked_identity);
      return !identity->empty() && !seen.insert(is_unmarked ? unmarked_identity : *identity).second;
    };
    if (std::ranges::none_of(pool.hosts, may_share) && !seen.empty()) return &disk;
  }
  return nullptr;
}

// Returns whether the role's volumes are on SCSI so far, or none if it has no volumes yet.
std::optional<bool> find_kept_bus(const RoleName& role, const RoleVms& vms,
                                  const Resource& resource, const DesiredResource* before,
                                  const ClusterState& cluster) {
  std::set<InstanceName> names;
  for (const Instance* vm : vms) names.insert(vm->name);
  if (before) {
    const auto known = std::ranges::find_if(
        before->instances, [&](const Instance& instance) { return names.contains(instance.name); });
    const VmSettings was = known != before->instances.end() ? VmSettings(*known)
                           : before->resource->roles.contains(role)
                               ? vm_settings_of({role}, *before->resource)
                               : VmSettings{};
    if (!declared_volumes(was.volumes).empty()) return was.scsi_disks != ScsiDisks::none;
  }
  if (!cluster.may_be_newer_than_catalog(resource.name)) return std::nullopt;
  for (const Observed& seen : cluster.observed) {
    if (names.contains(seen.name) && seen.spec.settings.contains("volumes"))
      return seen.spec.settings.contains("scsi_disks");
  }
  return std::nullopt;
}

// Only a replicated disk needs SCSI for TRIM. A guest with a plain disk may lack the driver, and a
// further controller can change the names of a template's disks.
bool prefers_scsi(const Instance* vm) {
  return storage_traits(vm->disk).replicated && vm->domain_template.empty() &&
         mounted_volumes(vm->volumes) == declared_volumes(vm->volumes);
}

void choose_buses(Resource& resource, const Type& type, const DesiredResource* before,
                  const ClusterState& cluster) {
  const std::vector<Instance> all = expand(with_all_slots(resource), type);
  const auto is_named_by = [&](const RoleName& role) {
    return resource.role(role).overrides.names.contains("scsi_disks");
  };
  const auto has_choice = [&](const Instance* vm) {
    return !declared_volumes(vm->volumes).empty() && std::ranges::none_of(vm->roles, is_named_by);
  };
  std::vector<RoleName> chosen;
  for (const auto& [role, vms] : find_stateful_roles(resource, type, all)) {
    if (std::ranges::all_of(vms, has_choice) &&
        find_kept_bus(role, vms, resource, before, cluster)
            .value_or(std::ranges::all_of(vms, prefers_scsi))) {
      chosen.push_back(role);
    }
  }
  const VmSettings own{.scsi_disks = ScsiDisks::volumes};
  for (const RoleName& role : chosen)
    set_override(resource.roles.at(role).overrides, *find_built_in("scsi_disks"), &own);
}

}  // namespace

std::vector<RoleDisk> choose_disks(Resource& resource, const Type& type,
                                   const DesiredResource* before, const ClusterState& cluster) {
  // The unused slots count too, because scaling starts their VMs without another choice.
  const std::vector<Instance> all = expand(with_all_slots(resource), type);
  const auto existing = existing_disk_kinds(resource, before, cluster);
  std::vector<RoleDisk> disks;
  for (const auto& [role, vms] : find_stateful_roles(resource, type, all)) {
    if (const auto declared = find_declared_kind(resource, vms)) {
      disks.push_back({role, *declared, true, "as declared"});
      continue;
    }
    const ReplicationPool pool = find_replication_pool(*vms.front(), cluster);
    const std::optional<Disk> kept = find_kept_kind(role, vms, before, existing);
    const Disk usual = pool.shortage.empty() ? Disk::replicated : Disk::local;
    RoleDisk& chosen = disks.emplace_back(RoleDisk{role, kept.value_or(usual), false, {}});
    chosen.is_guess = !kept && cluster.may_be_newer_than_catalog(resource.name) &&
                      (may_have_unlisted_pool(cluster) ||
                       std::ranges::none_of(cluster.hosts, StateIndex::answers));
    if (chosen.disk != usual) {
      chosen.reason = "kept from its existing disks";
      if (pool.shortage.empty() && chosen.disk == Disk::local)
        chosen.reason += "; to replicate them at once, set disk_mode: replicated";
    } else if (pool.shortage.empty()) {
      chosen.reason = "the default for a stateful role with two or more hosts";
    } else {
      chosen.reason = "not replicated, because " + pool.shortage;
    }
  }
  for (const RoleDisk& chosen : disks) {
    if (chosen.declared || chosen.disk == Disk::local) continue;
    const VmSettings own{.disk = chosen.disk};
    set_override(resource.roles.at(chosen.role).overrides, *find_built_in("disk_mode"), &own);
  }
  constexpr std::uint32_t default_disk_level = 2;
  if (cluster.format_level < default_disk_level) resource.default_disk = false;
  settle_default_disk(resource, type);
  if (std::exchange(resource.default_scsi, false) && !disks.empty())
    choose_buses(resource, type, before, cluster);
  std::ranges::sort(disks, {}, &RoleDisk::role);
  return disks;
}

std::vector<UnreplicatedRole> find_unreplicated_roles(const DesiredResource& desired,
                                                      const ClusterState& cluster) {
  const Resource& resource = *desired.resource;
  std::vector<UnreplicatedRole> found;
  if (!resource.default_disk || resource.ensure == Ensure::absent || cluster.hosts.size() < 2)
    return found;
  for (const auto& [role, vms] :
       find_roles_local_by_default(resource, *desired.type, desired.instances)) {
    const auto able = std::ranges::count_if(
        find_replication_pool(*vms.front(), cluster).hosts,
        [](const HostView* host) { return host->supports(Capability::replication); });
    // The further disks of a template would be missing after a failover.
    if (able < 2 || !vms.front()->external_disks.empty()) continue;
    found.push_back({role, {}});
    for (const Instance* vm : vms) found.back().instances.push_back(vm->name);
  }
  return found;
}

Resource with_replicated_role(const DesiredResource& desired, const RoleName& role) {
  Resource resource = *desired.resource;
  const VmSettings own{.disk = Disk::replicated};
  set_override(resource.roles.at(role).overrides, *find_built_in("disk_mode"), &own);
  settle_default_disk(resource, *desired.type);
  return resource;
}

std::vector<ReplicationProblem> find_replication_problems(const std::vector<RoleDisk>& disks,
                                                          const DesiredResource* before,
                                                          const DesiredResource& after,
                                                          const ClusterState& cluster) {
  const Resource& resource = *after.resource;
  std::vector<ReplicationProblem> problems;
  if (resource.ensure == Ensure::absent) return problems;
  std::map<std::string, std::map<HostId, std::uint64_t>> free;  // By storage class.
  for (const RoleDisk& role : disks) {
    bool has_warned = false;
    for (const Instance* vm : vms_of_role(resource, role.role, after.instances)) {
      const Instance* earlier =
          before ? find_by(before->instances, &Instance::name, vm->name) : nullptr;
      const bool is_new = !earlier || earlier->disk != vm->disk;
      const std::string subject = resource.type + "." + resource.name.value + "." + role.role.value;
      const ReplicationPool pool = find_replication_pool(*vm, cluster);
      if (const std::string why = find_copies_problem(*vm, pool); !why.empty()) {
        problems.push_back(
            {subject + ": its disks cannot have 3 copies: " + why + ", or remove `copies`",
             is_new || earlier->replication.copies != vm->replication.copies});
        break;
      }
      if (!needs_replica_host(*vm)) continue;
      const auto& external = vm->external_disks;
      if (const ExternalDisk* unshared =
              pool.shortage.empty() ? find_unshared_disk(*vm, pool) : nullptr) {
        problems.push_back(
            {subject + ": the disk " + unshared->source +
                 " of its template is not replicated, and would be missing after a failover. Make "
                 "it a volume, as docs/guides/disks.md describes under \"Disks of a template\", "
                 "move it to shared storage, or set disk_mode: local",
             is_new || earlier->external_disks != external});
        break;
      }
      if (!has_warned && !external.empty() && (is_new || earlier->external_disks != external)) {
        has_warned = true;
        problems.push_back({subject + ": the additional disks of its template, such as " +
                                external.front().source +
                                ", are not replicated, so it fails over only if they are on shared "
                                "storage. Otherwise, move their data to volumes",
                            false});
      }
      std::string why = pool.shortage.empty() ? find_image_mismatch(*vm, pool)
                                              : pool.shortage + ". Add a host to the pool";
      if (why.empty() && is_new)
        why = take_replica_space(*vm, pool, cluster, free[vm->storage_class]);
      if (why.empty()) continue;
      const bool is_changed = is_new || earlier->pool != vm->pool || earlier->image != vm->image ||
                              earlier->storage_class != vm->storage_class;
      const std::string typo = pool.shortage.empty() ? "" : find_pool_typo(*vm, cluster);
      why = typo.empty() ? why + ", or set disk_mode: local" : typo;
      problems.push_back(
          {subject + ": its disks cannot be replicated: " + why, role.declared && is_changed});
      break;
    }
  }
  return problems;
}

}  // namespace cierzo
