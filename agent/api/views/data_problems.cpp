#include "agent/api/views/data_problems.hpp"

#include <algorithm>
#include <filesystem>

#include "agent/worker/storage_monitor.hpp"
#include "manifests/join.hpp"
#include "resources/common/shell.hpp"
#include "resources/reconciler/deletion/kept_disks.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/reconciler/steps/storage/lost_disk.hpp"
#include "resources/scheduler/disk_defaults.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/storage/image_users.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::api {
namespace {

constexpr std::int64_t kept_disk_notice = 3 * 24 * 60 * 60;  // Seconds. It spans a weekend.

// The shell keeps the deleted files open while the guest shuts down, so the copies are consistent.
std::string command_to_save(const std::string& instance,
                            const std::map<std::string, std::string>& disks) {
  std::string open = "exec", copy;
  int descriptor = 3;
  for (const auto& [path, link] : disks) {
    const std::string number = std::to_string(descriptor++);
    open += " " + number + "<" + link;
    std::filesystem::path file = path;
    copy += " && mkdir -p " + shell_quote(file.parent_path().string()) +
            " && cp --sparse=always --backup=numbered /dev/fd/" + number + " " + shell_quote(path);
    // A root disk without its owner file is of unknown origin.
    if (file.stem() == instance)
      copy += " && touch " + shell_quote(file.replace_extension("owner").string());
  }
  return open + " && agentctl stop " + instance + " --ignore-missing-disk" + copy +
         " && sync && agentctl start " + instance;
}

class DataProblems {
 public:
  DataProblems(const ClusterState& cluster, std::int64_t now) : cluster_(cluster), now_(now) {
    for (auto& [id, kept] : find_kept_disks(cluster)) kept_[kept.instance->name].push_back(kept);
  }

  void add_unreplicated_roles(const DesiredResource& desired, ResourceRow& row) const {
    for (const UnreplicatedRole& role : find_unreplicated_roles(desired, cluster_)) {
      const std::string name = row.name() + "." + role.role.value;
      ProblemRow& problem = *row.add_data_problems();
      problem.set_key("unreplicated-role/" + name);
      problem.set_title(name + " cannot fail over");
      problem.set_text("its disks have no replica, because it was declared with a single host");
      const std::string set = "agentctl set " + row.name() + " " + role.role.value + ".disk_mode=";
      problem.set_hint(
          (role.instances.size() == 1
               ? "it gets replicas at its next restart: agentctl restart " + role.instances[0].value
               : "to restart its VMs in turn with replicas, run: " + set + "replicated") +
          ". To do without, run: " + set + "local");
    }
  }

  void add_for(const Instance& instance, ResourceRow& row) const {
    add_kept_disks(instance, row);
    add_unreplicated_snapshots(instance, row);
    const Observed* vm = index_.copies(instance).current_vm();
    const HostView* host = vm ? index_.host(vm->host) : nullptr;
    // The disks of a VM that is being removed may be gone before its last report.
    if (host == nullptr || index_.in_flight<StopVm>(instance.name)) return;
    add_lost_disks(instance, *vm, *host, row);
    add_lost_read_only_files(instance, *vm, *host, row);
  }

 private:
  void add_lost_disks(const Instance& instance, const Observed& vm, const HostView& host,
                      ResourceRow& row) const {
    const auto lost = reconciler::find_lost_disks(cluster_, instance, vm);
    if (lost.empty()) return;
    const std::string& name = instance.name.value;
    const bool is_external = lost.size() > vm.lost_files.disks.size();
    const auto replicas =
        find_replicas_in_sync(index_, value_or(cluster_.disk_records, instance.name));
    ProblemRow& problem = *row.add_data_problems();
    problem.set_key("missing-disk/" + name);
    problem.set_title("a disk of " + name + " is missing while its VM runs");
    problem.set_text(manifests::join(lost, ", ", [](const auto& disk) { return disk.first; }) +
                     " on " + host.name +
                     (is_external ? " is gone, or its storage does not respond"
                                  : " was deleted, moved or replaced"));
    const std::string guide = "\"A disk is missing while its VM runs\" in docs/troubleshooting.md";
    if (!is_external && !replicas.empty()) {
      problem.set_hint("its replica has all data; run: agentctl restart " + name + " --to " +
                       replicas.front()->host->name);
    } else if (std::ranges::any_of(lost, [](const auto& disk) { return disk.second.empty(); })) {
      problem.set_hint(
          "do not stop the VM, which may have the only copy. Bring the file back, or see " + guide);
    } else {
      problem.set_hint("the data is lost when the VM ends; see " + guide +
                       ". To save it, run this in bash as root on " + host.name + ": " +
                       command_to_save(name, lost));
    }
  }

  static void add_lost_read_only_files(const Instance& instance, const Observed& vm,
                                       const HostView& host, ResourceRow& row) {
    std::vector<std::string> lacks;
    for (const std::string& image : find_lost_images(host, instance, vm)) {
      const ImageCopy* copy = find_by(host.copies, &ImageCopy::image, image);
      if (!copy || !copy->in_progress)
        lacks.push_back("the image " + image + " is missing or incomplete");
    }
    if (const std::string& path = vm.lost_files.changed_image; !path.empty())
      lacks.push_back(path + " is not the image that its disk is based on, and must be moved away");
    for (const Requirement& need : instance.requirements) {
      if (need.is_path() &&
          value_or(host.requirements, need).verdict == RequirementAnswer::Verdict::unmet)
        lacks.push_back(host.name + " " + requirement_problem(host, instance, need).text);
    }
    if (lacks.empty()) return;
    ProblemRow& problem = *row.add_data_problems();
    problem.set_key("missing-file/" + instance.name.value);
    problem.set_title(instance.name.value + " lacks a file for its next start on " + host.name);
    problem.set_text(manifests::join(lacks, "; "));
    problem.set_hint(
        "a missing image is copied from a host that has the same checksum; see: agentctl image "
        "list. Otherwise, restore the file before the VM stops");
  }

  // Lost writes may be needed at once. The other disks are reported when they begin to take space
  // for longer than the retention period.
  void add_kept_disks(const Instance& instance, ResourceRow& row) const {
    const std::string& name = instance.name.value;
    for (const KeptDisk& kept : value_or(kept_, instance.name)) {
      const RetainedDisk& disk = *kept.disk;
      const bool is_urgent = kept.has_lost_writes && !disk.outdated_replica;
      if (kept.host->state == cierzo::HostState::lost ||
          (!is_urgent && disk.expires_at > now_ + kept_disk_notice))
        continue;
      const std::string which = name + " --id " + disk.id;
      ProblemRow& problem = *row.add_data_problems();
      problem.set_key("kept-disk/" + name + "/" + disk.id);
      problem.set_title("a retained disk of " + name + " waits for your decision");
      problem.set_text("disk " + disk.id + (disk.pooled ? " in Ceph" : " on " + kept.host->name) +
                       " does not expire, because it has " + describe_kept_disk(kept));
      if (kept.has_lost_writes || kept.is_replaced_root) {
        problem.set_hint("to return to it, run: agentctl disk restore " + which +
                         "; to give it up, run: agentctl disk purge " + which);
      } else {
        const std::string& snapshot = *kept.snapshots.begin();
        problem.set_hint("to copy its data, run: agentctl clone " + name +
                         " NAME --stopped --from-snapshot " + snapshot +
                         "; to give it up, run: agentctl snapshot delete " + row.name() + " " +
                         snapshot);
      }
    }
  }

  // A replica lacks the snapshots from its absence until it has moved, which needs a third host. A
  // disk without a replica is a problem of its own.
  void add_unreplicated_snapshots(const Instance& instance, ResourceRow& row) const {
    if (!cluster_.jobs.snapshots || cluster_.jobs.snapshots->names.empty() ||
        cluster_.jobs.snapshots->busy.contains(instance.resource))
      return;
    const DiskRecord record = value_or(cluster_.disk_records, instance.name);
    if (find_replicas_in_sync(index_, record).empty()) return;
    std::map<std::string, std::set<std::string>> hosts;  // By the name of the snapshot.
    for (const SnapshotCopy& copy : find_snapshot_copies(cluster_, index_, instance, record)) {
      for (const auto& [id, files] : copy.holder->snapshots) {
        const std::string* name = find_value(cluster_.jobs.snapshots->names, id);
        if (name && copy.has(id) && copy.host->state != cierzo::HostState::lost)
          hosts[*name].insert(copy.host->name);
      }
    }
    std::erase_if(hosts, [](const auto& entry) { return entry.second.size() > 1; });
    if (hosts.empty()) return;
    ProblemRow& problem = *row.add_data_problems();
    problem.set_key("unreplicated-snapshot/" + instance.name.value);
    problem.set_title(instance.name.value + " has snapshots without a second copy");
    problem.set_text(manifests::join(hosts, ", ", [](const auto& entry) {
      return "snapshot " + entry.first + " is only on " + *entry.second.begin();
    }));
    problem.set_hint(
        "its replica has only the later snapshots. Take one with: agentctl snapshot create " +
        row.name() + " NAME; if the old one is no longer needed, run: agentctl snapshot delete " +
        row.name() + " " + hosts.begin()->first);
  }

  const ClusterState& cluster_;
  const StateIndex index_{cluster_};
  const std::int64_t now_;
  std::map<InstanceName, std::vector<KeptDisk>> kept_;
};

}  // namespace

void add_data_problems(const ClusterState& cluster, std::int64_t now, StatusView& view) {
  const DataProblems problems(cluster, now);
  for (ResourceRow& row : *view.mutable_resources()) {
    const DesiredResource* desired = cluster.find_desired({row.name()});
    if (desired == nullptr || desired->resource->ensure == Ensure::absent) continue;
    problems.add_unreplicated_roles(*desired, row);
    for (const Instance& instance : desired->instances) problems.add_for(instance, row);
  }
}

}  // namespace cierzo::api
