#include "resources/reconciler/volume_changes.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "manifests/join.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/queue_directory.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/instances/size_changes.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/scheduler/replica_placement.hpp"

namespace cierzo {
namespace {

// Finds a wanted or a surplus instance.
const Instance* find_declared(const DesiredResource& desired, const InstanceName& name) {
  const Instance* wanted = find_by(desired.instances, &Instance::name, name);
  return wanted ? wanted : find_value(desired.surplus, name);
}

bool may_have_disk(const InstanceName& name, const ClusterState& cluster) {
  const auto record = cluster.disk_records.find(name);
  if (record != cluster.disk_records.end() && !record->second.abandoned) return true;
  return std::ranges::any_of(cluster.observed, [&](const Observed& seen) {
    return seen.name == name && (seen.has_local_disk || seen.presence != Presence::absent);
  });
}

// True when the root disk may still have the data of a volume that the instance declares.
bool may_be_unfilled(const Instance& instance, const std::string& volume,
                     const ClusterState& cluster) {
  const DiskRecord* record = find_value(cluster.disk_records, instance.name);
  if (record && record->volumes.contains(volume)) return false;
  // The record follows the reports with a delay, and a stateless instance has none.
  bool has_vm = false;
  for (const Observed& vm : cluster.observed) {
    if (vm.name != instance.name || vm.presence == Presence::absent) continue;
    if (!has_mounted_volumes(vm, instance)) return true;
    has_vm = true;
  }
  return !has_vm && record && record->host != HostId{};
}

// The plain disks without a target follow those with one.
bool may_be_renamed(const Volume& was, const Volume& now, bool another_gains_target) {
  return was.target != now.target || was.bus != now.bus || was.serial != now.serial ||
         (was.target.empty() && another_gains_target);
}

void check_volume_change(const Instance& was, const Instance& now, const ClusterState& cluster,
                         bool new_disks, const Places& places, std::vector<std::string>& errors) {
  const std::string& vm = now.name.value;
  // Returns "FILE:LINE:COLUMN: INSTANCE".
  const auto vm_at = [&](const std::string& path) {
    return place_of_setting(places, now, path) + vm;
  };
  const auto check_size = [&](const std::string& field, const std::string& what, std::uint64_t from,
                              std::uint64_t to) {
    if (to >= from) return;
    errors.push_back(fmt::format("{}: {} cannot shrink from {} to {}; declare {} or more",
                                 vm_at(field), what, print_disk_size(from), print_disk_size(to),
                                 print_disk_size(from)));
  };
  if (now.disk_bytes != 0 && was.image == now.image) {
    check_size("disk_size", "the root disk", was.disk_bytes, now.disk_bytes);
  }
  const bool gains_target =
      std::ranges::any_of(declared_volumes(now.volumes), [&](const auto& entry) {
        return !entry.second.target.empty() && !was.volumes.contains(entry.first);
      });
  for (const auto& [name, volume] : was.volumes) {
    const auto kept = now.volumes.find(name);
    const std::string path = "volumes." + name;
    if (kept != now.volumes.end())
      check_size(path + ".size", "the volume " + name, volume.bytes, kept->second.bytes);
    if (new_disks || !was.stateful) continue;
    if (kept == now.volumes.end() && name == firmware_volume) {
      errors.push_back(vm_at(was.tpm                          ? "tpm"
                             : was.firmware != Firmware::bios ? "firmware"
                                                              : "vm_domain") +
                       ": it would lose its UEFI variables and its TPM state. To move them to the "
                       "retention area, add --new-disks");
    } else if (kept == now.volumes.end()) {
      errors.push_back(fmt::format(
          "{}: the volume {} would be removed, and {} would lose its data. A volume cannot be "
          "renamed. To move it to the retention area, add --new-disks",
          vm_at(path), name, volume.mount.empty() ? "the guest" : volume.mount));
    } else if (kept->second.mount.empty() != volume.mount.empty()) {
      errors.push_back(fmt::format(
          "{}: the volume {} would {}. To accept that, add --new-disks", vm_at(path + ".mount"),
          name,
          volume.mount.empty()
              ? "be mounted at " + kept->second.mount + ", and formatted if it begins with zeros"
              : "no longer be mounted at " + volume.mount));
    } else if (volume.mount.empty() && name != firmware_volume &&
               may_be_renamed(volume, kept->second, gains_target)) {
      errors.push_back(fmt::format(
          "{}: the guest may find the volume {} under another name, because a target, a bus or a "
          "serial number changes. To accept that, add --new-disks, which keeps its data",
          vm_at(path), name));
    } else if (kept->second.mount != volume.mount) {
      errors.push_back(fmt::format(
          "{}: the data of the volume {} would move from {} to {}, and hide what is there. To "
          "accept that, add --new-disks",
          vm_at(path + ".mount"), name, volume.mount, kept->second.mount));
    }
  }
  // The host would refuse this start, because it cannot know of --new-disks.
  const bool lacks_volumes =
      declared_volumes(was.volumes).empty() ||
      std::ranges::any_of(cluster.observed, [&](const Observed& seen) {
        return seen.name == was.name && seen.spec.is_known() && has_same_volumes(seen.spec, {});
      });
  if (was.stateful && now.stateful && was.image != now.image && lacks_volumes &&
      !mounted_volumes(now.volumes).empty()) {
    errors.push_back(vm_at("image") +
                     ": its data is not on volumes yet. Add the volumes first, and change the "
                     "image once the VM has restarted with them");
  }
}

// The volume for `home` lets a head change its image, but does not have the queue. A head without
// any volume is among the instances_losing_disks().
void check_queue(const Resource& resource, const Instance& was, const Instance& now,
                 const Places& places, std::vector<std::string>& errors) {
  const Volumes mounted = mounted_volumes(now.volumes);
  const std::string directory = queue_directory(resource, now);
  const auto has_queue = [&](const auto& volume) {
    return (directory + "/").starts_with(volume.second.mount + "/");
  };
  if (was.image == now.image || !now.stateful || directory.empty() || mounted.empty() ||
      std::ranges::any_of(mounted, has_queue))
    return;
  errors.push_back(fmt::format(
      "{}{}: the new image would empty the batch queue, and job numbers would start at 1 again. To "
      "keep both, first give the head `volumes: {{queue: {{size: 1G, mount: {}}}}}` in a change of "
      "its own. To lose them, add --new-disks",
      place_of_setting(places, now, "image"), now.name.value, directory));
}

// Returns the key of Places::settings for a disk that is to be larger than it was.
std::string grown_field(const Instance* was, const Instance& now) {
  for (const auto& [name, volume] : declared_volumes(now.volumes)) {
    if (!was || volume.bytes > value_or(was->volumes, name).bytes)
      return "volumes." + name + ".size";
  }
  return "disk_size";
}

// Returns an error unless a host of the pool has the instance's class, or may be about to report
// it.
std::string find_unknown_class(const Instance& instance, const ClusterState& cluster) {
  std::set<std::string> known{default_class_name};
  for (const HostView& host : cluster.hosts) {
    if (!pool_rank(instance, host)) continue;
    if (host.state == HostState::online && !host.inventory_known) return {};
    for (const ClassCapacity& storage_class : host.capacity.classes)
      known.insert(print_class(storage_class.name));
  }
  if (known.contains(print_class(instance.storage_class))) return {};
  return fmt::format(
      "unknown storage class '{}' (the hosts of its pool have: {}). Correct it, or add it to "
      "storage.classes in agentd.yaml",
      instance.storage_class, manifests::join(known, ", "));
}

// Takes the space that an existing disk needs in its new class. Returns why it cannot get there.
// The hosts of its replicas need the class too, or the VM could not fail over in the meantime.
std::string take_space_for_move(const Instance& now, const Observed& disk, CapacityLedger& ledger) {
  if (disk.storage_class == now.storage_class || storage_traits(now.disk).survives_host_loss)
    return {};
  std::vector<HostId> hosts;
  if (storage_traits(now.disk).replicated) hosts = ledger.replica_hosts(now, nullptr);
  hosts.insert(hosts.begin(), disk.host);
  const std::uint64_t bytes = space_for_replica(now, disk.primary.layout);
  for (const HostId id : hosts) {
    const HostView& host = *ledger.of(id)->host;
    if (!StateIndex::answers(host)) continue;
    Reason why = storage_class_problem(host, now.storage_class);
    if (why.empty()) why = disk_space_problem(*ledger.of(id), now.storage_class, bytes);
    if (!why.empty())
      return "its disks cannot be moved, because " + host.name + " " + why.text +
             ". Correct that, or first move the VM and its replicas to other hosts";
    ledger.take_disk_space(id, now.storage_class, bytes);
  }
  return {};
}

// Takes the space that the change needs for one instance. Returns why it is not there.
std::string take_disk_space(const Instance* was, const Instance& now, const StateIndex& index,
                            CapacityLedger& ledger) {
  const std::uint64_t before = was ? declared_disk_bytes(*was) : 0;
  const std::uint64_t after = declared_disk_bytes(now);
  if (after <= before || !storage_traits(now.disk).copied_on_migration) return {};
  const Copies copies = index.copies(now);
  if (copies.launch) return {};
  if (!copies.live.empty() || !copies.disks.empty()) {
    std::vector<HostId> hosts = ledger.replica_hosts(now, nullptr);
    hosts.insert(hosts.begin(), (copies.live.empty() ? copies.disks : copies.live)[0]->host);
    for (const HostId host : hosts) {
      FreeCapacity& home = *ledger.of(host);
      if (!disk_space_problem(home, now.storage_class, after - before).empty()) {
        return fmt::format("its disks would grow by {}, but {} has {} of free disk space",
                           print_disk_space(after - before), home.host->name,
                           print_disk_space(home.disk_free_bytes(now.storage_class)));
      }
      ledger.take_disk_space(host, now.storage_class, after - before);
    }
    return {};
  }
  const FreeCapacity* best = nullptr;
  for (const FreeCapacity& capacity : ledger.all()) {
    const HostView& host = *capacity.host;
    if (!pool_rank(now, host) || host.state == HostState::lost) continue;
    if (!StateIndex::answers(host)) return {};
    if (!host.capacity.has_class(now.storage_class)) continue;
    if (host.capacity.space_of(now.storage_class).total_bytes == 0) return {};
    if (!best ||
        capacity.disk_free_bytes(now.storage_class) > best->disk_free_bytes(now.storage_class))
      best = &capacity;
  }
  if (!best) return {};
  if (best->disk_free_bytes(now.storage_class) < after) {
    return fmt::format("its disks need {}, but no host in its pool has more than {} left ({})",
                       print_disk_space(after),
                       print_disk_space(best->disk_free_bytes(now.storage_class)),
                       best->host->name);
  }
  ledger.take_disk_space(best->host->id, now.storage_class, after);
  return {};
}

}  // namespace

bool has_data_on_volumes(const Instance& before, const Instance& after,
                         const ClusterState& cluster) {
  // The root disk of a guest that manages its disks itself says how they are used.
  const Volumes was = mounted_volumes(before.volumes), now = mounted_volumes(after.volumes);
  return !now.empty() && std::ranges::all_of(now, [&](const auto& volume) {
    return was.contains(volume.first) && !may_be_unfilled(before, volume.first, cluster);
  });
}

std::vector<std::string> find_unsafe_volume_changes(const DesiredResource& before,
                                                    const DesiredResource& after,
                                                    const ClusterState& cluster, bool new_disks,
                                                    const Places& places) {
  std::vector<std::string> errors;
  if (before.resource->ensure == Ensure::absent || after.resource->ensure == Ensure::absent) {
    return errors;
  }
  const auto check = [&](const Instance& was) {
    const Instance* now = find_declared(after, was.name);
    if (!now || now->spec == was.spec || !may_have_disk(was.name, cluster)) return;
    check_volume_change(was, *now, cluster, new_disks, places, errors);
    if (!new_disks) check_queue(*after.resource, was, *now, places, errors);
  };
  for (const Instance& instance : before.instances) check(instance);
  for (const auto& [name, instance] : before.surplus) check(instance);
  return errors;
}

std::vector<std::string> find_space_shortages(const std::vector<DesiredResource>& changed,
                                              const ClusterState& cluster,
                                              const std::map<std::string, Places>& places) {
  std::vector<std::string> errors;
  const StateIndex index(cluster);
  CapacityLedger ledger(cluster, index);
  for (const DesiredResource& after : changed) {
    if (after.resource->ensure == Ensure::absent) continue;
    const DesiredResource* before = cluster.find_desired(after.resource->name);
    std::set<RoleName> reported;
    for (const Instance& now : after.instances) {
      if (needs_cloud(*after.resource, now)) continue;
      const Instance* was = before ? find_declared(*before, now.name) : nullptr;
      if (now.storage_class != (was ? was->storage_class : "")) {
        const Copies copies = index.copies(now);
        const auto& disks = copies.live.empty() ? copies.disks : copies.live;
        std::string error = find_unknown_class(now, cluster);
        if (error.empty() && !disks.empty()) error = take_space_for_move(now, *disks[0], ledger);
        if (!error.empty() && reported.insert(now.roles.front()).second)
          errors.push_back(
              place_of_setting(value_or(places, after.resource->name.value), now, "storage_class") +
              now.name.value + ": " + error);
        if (!disks.empty()) continue;
      }
      const std::string why = take_disk_space(was, now, index, ledger);
      if (why.empty() || !reported.insert(now.roles.front()).second) continue;
      errors.push_back(place_of_setting(value_or(places, after.resource->name.value), now,
                                        grown_field(was, now)) +
                       now.name.value + ": " + why + storage_class_suffix(now.storage_class) +
                       ". Declare smaller sizes, or free space; see: agentctl host list");
    }
  }
  return errors;
}

}  // namespace cierzo
