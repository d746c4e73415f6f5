#include "agent/leader/rehearsal/assignment.hpp"

#include <algorithm>
#include <tuple>

#include "agent/leader/clone/assignment.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/backup/groups.hpp"
#include "resources/common/text.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/guest_needs.hpp"
#include "resources/model/availability.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/scheduler/platforms.hpp"

namespace cierzo {
namespace {

// The disks are copied at the same time, so that they are of nearly the same instant.
constexpr std::ptrdiff_t rehearsed_stateful_vms_max = 16;
constexpr std::size_t rehearsal_hosts_named_max = 5;

Assignment refuse_rehearsal(std::string why) {
  return {.wait_reason = std::move(why), .permanent = true};
}

// True if the change may give the VM a root disk back that it has had before.
bool has_former_disk(const ClusterState& cluster, const Instance& vm) {
  return std::ranges::any_of(cluster.hosts, [&](const HostView& host) {
    return std::ranges::any_of(host.retained, [&](const RetainedDisk& disk) {
      return disk.instance == vm.name && disk.image == vm.image &&
             !is_from_deleted_resource(vm, disk.last);
    });
  });
}

// Returns a part for each stateful VM that keeps a disk in the change.
Assignment locate_kept_disks(const ClusterState& cluster, const StateIndex& index,
                             const DesiredResource& changed) {
  Assignment all;
  const DesiredResource* stored = find_declared(cluster, changed.resource->name.value);
  for (const Instance& vm : changed.instances) {
    const std::string& name = vm.name.value;
    const Instance* was = stored ? find_instance(*stored, name) : nullptr;
    if (!stored || !(vm.stateful || (was && was->stateful))) continue;
    // With `update: manual`, the VM may still have the root disk of an earlier manifest.
    const Observed* seen = was ? index.copies(*was).current_vm() : nullptr;
    const bool keeps_root =
        was && vm.image == (seen && seen->spec.is_known() ? seen->spec.image : was->image);
    const auto is_kept = [&](const auto& volume) { return vm.volumes.contains(volume.first); };
    if (!was || uses_ceph_pool(*was) != uses_ceph_pool(vm) ||
        (!keeps_root && std::ranges::none_of(declared_volumes(was->volumes), is_kept))) {
      if (has_former_disk(cluster, vm) ||
          (!was && std::ranges::any_of(index.observed(vm.name), &Observed::has_local_disk)))
        return refuse_rehearsal(name +
                                " would get a former disk back, which cannot be copied; "
                                "apply this change without a rehearsal");
      if (was)
        all.warnings.push_back(name +
                               " has no disk that the change keeps, so its test VM has no data");
      continue;
    }
    const Assignment located = locate_for_copy(cluster, *stored, *was);
    if (!located.wait_reason.empty()) return located;
    if (located.parts.empty())
      return refuse_rehearsal(name + " has no complete disk to copy; start it on a host first");
    if (!keeps_root && has_former_disk(cluster, vm))
      all.warnings.push_back(name +
                             " may get its former root disk back, but its test VM has a new one");
    all.parts.emplace_back(located.parts.front()).set_volumes_only(!keeps_root);
  }
  return all;
}

// Returns why the host cannot run the test VMs whatever its load is, as a phrase after its name.
std::string sandbox_host_problem(const FreeCapacity& capacity, const DesiredResource& changed) {
  const HostView& host = *capacity.host;
  if (std::string why = why_host_is_closed(host); !why.empty()) return why;
  bool is_in_pool = false;
  for (Instance vm : changed.instances) {
    is_in_pool = is_in_pool || pool_rank(vm, host).has_value();
    vm.memory_kib = 0;
    vm.vcpus = 0;
    if (const Reason problem = why_host_cannot_run_given_image(capacity, vm); !problem.empty())
      return problem.text;
  }
  return is_in_pool ? "" : "is not in the pool";
}

// Returns CapacityShortage::unprotected. It covers one loss by default, even with two hosts.
int count_unprotected(ClusterState cluster) {
  cluster.policy.failover_hosts = cluster.policy.failover_hosts.value_or(1);
  return capacity_shortage(std::move(cluster)).unprotected;
}

// Adds the load of the test VMs to their host. With a `sign` of -1, it removes that.
ClusterState with_test_vms(ClusterState cluster, HostId host, const jobs::Rehearsal& rehearsal,
                           int sign) {
  HostCapacity& capacity = find_by(cluster.hosts, &HostView::id, host)->capacity;
  const auto take = [sign](std::uint64_t& left, std::uint64_t kib) {
    left = sign < 0 ? left + kib : left - std::min(left, kib);
  };
  take(capacity.memory_free_kib,
       rehearsal.memory_kib() + rehearsal.vms() * capacity.vm_overhead_kib);
  take(capacity.memory_returning_kib, rehearsal.memory_kib());
  capacity.cpus_free -= sign * rehearsal.cpus();
  return cluster;
}

// Returns why the host cannot spare the capacity for test VMs that have yet to boot, as a phrase
// that follows its name. `unprotected` is the result of count_unprotected(), or none to skip the
// simulation.
std::string spare_capacity_problem(const ClusterState& cluster, HostId host,
                                   const jobs::Rehearsal& rehearsal,
                                   std::optional<int> unprotected) {
  const StateIndex index(cluster);
  CapacityLedger ledger(cluster, index);
  const FreeCapacity& left = *ledger.of(host);
  const std::uint64_t kept =
      left.memory_for_standbys_kib + rehearsal.vms() * left.host->capacity.vm_overhead_kib;
  const std::uint64_t spare = left.memory_free_kib - std::min(left.memory_free_kib, kept);
  if (spare < rehearsal.memory_kib() || left.cpus_free < rehearsal.cpus()) {
    return "can spare only " + std::to_string(spare / 1024) + " MiB and " +
           counted(std::max(left.cpus_free, 0), "vCPU");
  }
  return unprotected && count_unprotected(with_test_vms(cluster, host, rehearsal, 1)) > *unprotected
             ? "needs that capacity for a failover"
             : "";
}

// A new image may need a feature that this host has, and that the pool's common CPU lacks.
void choose_test_cpus(const ClusterState& cluster, const HostView& sandbox,
                      const DesiredResource& changed, jobs::Rehearsal& rehearsal) {
  std::set<RoleName> roles;
  for (const Instance& vm : changed.instances) {
    if (!roles.insert(vm.roles.front()).second) continue;
    const GuestCpu common = choose_common_cpu(vm, sandbox, cluster.hosts);
    jobs::Rehearsal::Cpu& cpu = *rehearsal.add_common_cpus();
    cpu.set_role(vm.roles.front().value);
    cpu.set_model(common.model);
    cpu.set_features(common.features);
    cpu.set_model_features(common.model_features);
  }
}

// Adds the first part, and one for each image that its host lacks.
Assignment add_sandbox_parts(const ClusterState& cluster, const HostView& sandbox,
                             const std::set<std::string>& images, Assignment all) {
  all.parts.emplace(all.parts.begin())->set_host(sandbox.id.value);
  for (const std::string& image : images) {
    if (const std::string text = image_difference(cluster.hosts, image); !text.empty())
      all.warnings.push_back(text + ", and only one of them is rehearsed");
    if (sandbox.images.contains(image)) continue;
    const auto holder = std::ranges::find_if(cluster.hosts, [&](const HostView& host) {
      return StateIndex::answers(host) && host.images.contains(image);
    });
    if (holder == cluster.hosts.end()) {
      if (image.starts_with('/')) continue;  // Hosts report only the paths of stored manifests.
      return refuse_rehearsal("no online host has the image " + image +
                              "; see: agentctl image list");
    }
    all.parts.emplace_back().set_host(holder->id.value);
    all.parts.back().add_images(image);
  }
  return all;
}

}  // namespace

std::string find_rehearsal_obstacle(const DesiredResource& changed) {
  if (changed.resource->ensure == Ensure::absent) return "the manifest deletes it";
  if (changed.instances.empty()) return "it has no VM";
  if (std::ranges::count(changed.instances, true, &Instance::stateful) > rehearsed_stateful_vms_max)
    return "it has more than " + counted(rehearsed_stateful_vms_max, "stateful VM");
  for (const Instance& vm : changed.instances) {
    const std::string& name = vm.name.value;
    if (!has_non_cloud_image(*changed.resource, vm)) return name + " runs only in a cloud";
    if (vm.access == GuestAccess::ssh &&
        (needs_guest_commands(changed, vm) || !has_host_check(changed, vm)))
      return name + " has `channel: ssh`, but only the guest agent reaches an isolated VM";
    for (const ExternalDisk& disk : vm.external_disks) {
      if (disk.source != pool_source)
        return name + " has the external disk " + disk.source + ", which cannot be copied";
    }
    for (const Requirement& requirement : vm.requirements) {
      if (requirement.kind == Requirement::Kind::pci_device ||
          requirement.kind == Requirement::Kind::usb_device ||
          requirement.kind == Requirement::Kind::mediated_device)
        return name + " uses the host's device " + requirement.name + ", which cannot be isolated";
    }
  }
  return {};
}

jobs::Rehearsal make_rehearsal(const ClusterState& cluster, const DesiredResource& changed) {
  jobs::Rehearsal made;
  *made.mutable_declaration() = to_declaration(changed);
  if (const DesiredResource* stored = find_declared(cluster, changed.resource->name.value))
    made.set_revision(stored->resource->revision);
  for (const Instance& vm : changed.instances) {
    made.set_memory_kib(made.memory_kib() + vm.memory_kib);
    made.set_cpus(made.cpus() + vm.vcpus);
    made.set_vms(made.vms() + 1);
  }
  return made;
}

bool awaits_first_reports(const ClusterState& cluster) {
  return std::ranges::any_of(cluster.hosts, [](const HostView& host) {
    return host.state == HostState::online && !host.inventory_known &&
           host.hypervisor_error.empty();
  });
}

RehearsalCapacity check_rehearsal_capacity(const ClusterState& cluster, HostId host,
                                           const jobs::Rehearsal& rehearsal) {
  const HostView* sandbox = find_by(cluster.hosts, &HostView::id, host);
  if (sandbox == nullptr || !StateIndex::answers(*sandbox)) return RehearsalCapacity::taken;
  // A VM was placed there while the test VMs booted, and the host is losing its own reserve.
  if (sandbox->capacity.memory_returning_kib < sandbox->capacity.memory_reserved_kib / 2)
    return RehearsalCapacity::needed;
  const int unprotected = count_unprotected(cluster);
  if (unprotected > rehearsal.unprotected() &&
      unprotected > count_unprotected(with_test_vms(cluster, host, rehearsal, -1)))
    return RehearsalCapacity::needed;
  return spare_capacity_problem(cluster, host, rehearsal, unprotected).empty()
             ? RehearsalCapacity::spare
             : RehearsalCapacity::taken;
}

Assignment assign_rehearsal(const ClusterState& cluster, jobs::Rehearsal& rehearsal) {
  std::string error;
  const std::optional<DesiredResource> changed = from_declaration(rehearsal.declaration(), error);
  if (!changed) return refuse_rehearsal(error);
  if (cluster.maintenance) return refuse_rehearsal("the cluster is in maintenance");
  if (awaits_first_reports(cluster)) return {.wait_reason = "not all hosts have reported yet"};
  const StateIndex index(cluster);
  const Assignment disks = locate_kept_disks(cluster, index, *changed);
  if (!disks.wait_reason.empty()) return disks;
  std::set<std::string> images;
  for (const Instance& vm : changed->instances) images.insert(vm.image);
  const DesiredResource* stored = find_declared(cluster, changed->resource->name.value);
  for (const std::string& image : images) {
    // Disks may depend on each version of an image in use, so that one only gets a warning.
    if (stored && find_by(stored->instances, &Instance::image, image)) continue;
    if (const std::string text = image_difference(cluster.hosts, image); !text.empty())
      return refuse_rehearsal(text + "; give the new version a name of its own");
  }
  std::map<std::string, std::uint64_t> data_bytes;  // By storage class, as far as it is reported.
  for (const backup::Part& part : disks.parts) {
    const Instance& vm = *find_instance(*changed, part.source());
    for (const Observed* seen : index.observed(vm.name)) {
      if (seen->host.value == part.host())
        data_bytes[vm.storage_class] += seen->primary.layout.used_bytes;
    }
  }
  CapacityLedger ledger(cluster, index);
  std::vector<HostId> hosts = backup_hosts(cluster);
  if (hosts.empty()) return {.wait_reason = "no host is available"};
  std::ranges::stable_sort(hosts, std::greater{}, [&](HostId id) {
    const HostView& host = *index.host(id);
    const auto has = [&](const std::string& image) { return host.images.contains(image); };
    const auto has_space = [&](const auto& data) {
      return disk_space_problem(*ledger.of(id), data.first, data.second).empty();
    };
    return std::tuple(std::ranges::all_of(data_bytes, has_space), !host.degraded,
                      std::ranges::count(disks.parts, id.value, &backup::Part::host),
                      std::ranges::count_if(images, has), ledger.of(id)->memory_free_kib);
  });
  rehearsal.set_unprotected(count_unprotected(cluster));
  std::vector<std::string> problems;
  for (const HostId id : hosts) {
    std::string problem = sandbox_host_problem(*ledger.of(id), *changed);
    if (problem.empty())
      problem = spare_capacity_problem(cluster, id, rehearsal, rehearsal.unprotected());
    if (problem.empty()) {
      choose_test_cpus(cluster, *index.host(id), *changed, rehearsal);
      return add_sandbox_parts(cluster, *index.host(id), images, disks);
    }
    if (problems.size() < rehearsal_hosts_named_max)
      problems.push_back(index.host_name(id) + " " + problem);
  }
  return refuse_rehearsal("the test VMs need " + print_memory(rehearsal.memory_kib()) + " and " +
                          counted(rehearsal.cpus(), "vCPU") + " on one host, but " +
                          manifests::join(problems, ", and ") +
                          ". Free capacity on a host, and try again");
}

std::map<HostId, std::string> find_hosts_without_spare_capacity(const ClusterState& cluster,
                                                                std::uint64_t memory_kib,
                                                                int cpus) {
  jobs::Rehearsal load;
  load.set_vms(1);
  load.set_memory_kib(memory_kib);
  load.set_cpus(cpus);
  // If all hosts together can spare it, none needs a simulation of its own.
  ClusterState loaded = cluster;
  for (const HostView& host : cluster.hosts)
    loaded = with_test_vms(std::move(loaded), host.id, load, 1);
  std::optional<int> unprotected = count_unprotected(cluster);
  if (count_unprotected(std::move(loaded)) <= *unprotected) unprotected.reset();
  std::map<HostId, std::string> found;
  for (const HostView& host : cluster.hosts) {
    if (!StateIndex::answers(host)) continue;
    if (std::string why = spare_capacity_problem(cluster, host.id, load, unprotected); !why.empty())
      found[host.id] = std::move(why);
  }
  return found;
}

}  // namespace cierzo
