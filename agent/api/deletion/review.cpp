#include "agent/api/deletion/review.hpp"

#include <algorithm>

#include "agent/api/views/backups_view.hpp"
#include "resources/common/text.hpp"
#include "resources/lab/seats.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/steps/storage/lost_disk.hpp"

namespace cierzo::api {
namespace {

constexpr std::size_t shown_losses_max = 20;
// Deletions without disks take space only in the catalog.
constexpr std::size_t deletions_by_token_max = 10;
// The size of a root disk can be unknown while its host is offline.
constexpr std::uint64_t assumed_root_bytes_min = 1U << 30;
// Hosts do not report how much of a disk in Ceph is used.
constexpr double assumed_share_in_ceph = 0.1;

// No rollback exchanges disks of different kinds, so that change has no such command.
std::string command_to_roll_back(const Resource& before, const std::vector<DataLoss>& losses) {
  const auto has = [&](DataLoss::Cause cause) {
    return std::ranges::count(losses, cause, &DataLoss::cause) > 0;
  };
  if (has(DataLoss::Cause::new_kind)) return {};
  return "agentctl rollback " + before.name.value + " --revision " +
         std::to_string(before.revision) + (has(DataLoss::Cause::new_image) ? " --new-disks" : "");
}

// Returns the share of the instance's full root disk that the retained disk takes.
double share_of_root_disk(const ClusterState& cluster, const DesiredResource& desired,
                          const RetainedDisk& disk) {
  if (disk.pooled) return assumed_share_in_ceph;
  const Instance* instance = find_instance_or_surplus(desired, disk.instance);
  const std::uint64_t full_bytes =
      std::max(instance ? root_disk_size(cluster, *instance) : 0, assumed_root_bytes_min);
  return std::min(1.0, static_cast<double>(disk.bytes) / static_cast<double>(full_bytes));
}

// Counts the stateful retained disks of the resource, and of deleted resources of its name. Each
// failover to a standby, each update of the image and each reset of a seat leaves a disk that is
// usually almost empty. Those disks count by their space.
std::size_t count_retained_disks(const ClusterState& cluster, const DesiredResource& desired) {
  auto vms = list_all_vms(*desired.resource);
  for (const Deletion* deletion : find_deletions(cluster, desired.resource->name))
    vms.merge(list_all_vms(deletion->resource));
  std::set<std::string> seen;  // Every host with Ceph lists the disks in the pool.
  double count = 0;
  for (const HostView& host : cluster.hosts) {
    for (const RetainedDisk& disk : host.retained) {
      if (!disk.stateful || disk.outdated_replica || !vms.contains(disk.instance) ||
          !seen.insert(disk.id).second)
        continue;
      const bool is_root_only = disk.only_volumes.empty() &&
                                (disk.pooled ? !disk.switched && !disk.resumable : disk.partial);
      count += is_root_only || is_lab(*desired.resource)
                   ? share_of_root_disk(cluster, desired, disk)
                   : 1;
    }
  }
  return static_cast<std::size_t>(count);
}

ApiResponse explain_only_copy(const InstanceName& name) {
  return refused("a disk of " + name.value +
                     " is missing, and its VM may have the only copy; nothing was changed",
                 {},
                 "to save the data, see: agentctl status. To lose it, run: agentctl stop " +
                     name.value + " --ignore-missing-disk");
}

}  // namespace

std::optional<ApiResponse> refuse_if_protected(const Resource& resource,
                                               const std::vector<std::string>& effects) {
  if (!resource.is_protected) return std::nullopt;
  const std::string& name = resource.name.value;
  return refused(
      name + " is protected, so its data cannot be deleted or replaced; nothing was changed",
      effects,
      name + " is protected until a separate change ends that: agentctl set " + name +
          " protected=false");
}

std::optional<ApiResponse> refuse_end_of_only_copy(const ClusterState& cluster,
                                                   const DesiredResource& desired,
                                                   const InstanceName& only) {
  for (const InstanceName& name : reconciler::find_vms_with_only_copy(cluster, desired)) {
    if (only.value.empty() || name == only) return explain_only_copy(name);
  }
  return std::nullopt;
}

std::optional<ApiResponse> refuse_deletion_without_undo(const ClusterState& cluster,
                                                        const DesiredResource& desired) {
  if (desired.resource->ensure != Ensure::running) return std::nullopt;
  return refuse_end_of_only_copy(cluster, desired);
}

std::optional<ApiResponse> refuse_unconfirmed(const std::vector<ChangeRow>& rows) {
  std::vector<std::string> effects;
  for (const ChangeRow& row : rows) {
    if (!row.removes_disks()) continue;
    for (const std::string& effect : row.effects()) effects.push_back(row.name() + ": " + effect);
  }
  if (effects.empty()) return std::nullopt;
  return failure(428, "confirmation is required to give up data; nothing was changed",
                 "to confirm, run it again with --yes, or add confirm=true to the request",
                 effects);
}

std::string DataReview::describe_backup(const InstanceName& instance) const {
  std::int64_t newest = 0;
  bool is_of_current_disks = false;
  // A renamed resource keeps the names of its VMs, which another resource may have had.
  std::string renamed;
  for (const auto& [resource, history] : backups_.histories) {
    for (const backup::History::Saved& saved : history.saved()) {
      if (saved.instance() != instance.value || saved.at() <= newest) continue;
      newest = saved.at();
      is_of_current_disks = !history.lineage().empty();
      renamed =
          instance.value.starts_with(resource + "-") ? "" : " (of the resource " + resource + ")";
    }
  }
  if (newest == 0) return "it has no backup";
  return "its newest backup" + renamed + " is " +
         describe_age(static_cast<double>(std::max<std::int64_t>(now_ - newest, 0))) +
         (is_of_current_disks ? "" : ", and is of disks that have since been deleted or replaced");
}

std::string DataReview::describe(const Instance& instance, const DiskNames& disks) const {
  const bool is_missing = std::ranges::any_of(cluster_.observed, [&](const Observed& seen) {
    return !seen.lost_files.disks.empty() && seen.name == instance.name;
  });
  return instance.name.value + " gives up: " + describe_disk_sizes(cluster_, instance, disks) +
         "; " + describe_backup(instance.name) +
         (is_missing
              ? ". A file of its disks is missing, and cannot be retained; see: agentctl status"
              : "");
}

std::optional<ApiResponse> DataReview::check_token_quota(const DesiredResource& desired,
                                                         const Identity& client) const {
  if (client.resources.empty()) return std::nullopt;
  const auto stateful =
      static_cast<std::size_t>(std::ranges::count(desired.instances, true, &Instance::stateful));
  if (stateful == 0 && !has_data_to_undelete(desired)) return std::nullopt;
  if (find_deletions(cluster_, desired.resource->name).size() < deletions_by_token_max &&
      count_retained_disks(cluster_, desired) <
          retained_by_token_max * std::max<std::size_t>(stateful, 1))
    return std::nullopt;
  return failure(
      403,
      desired.resource->name.value +
          " has as many retained disks as a limited token may leave; nothing was changed",
      "wait until they expire, or ask an administrator to purge them; see: agentctl disk list");
}

std::optional<ApiResponse> DataReview::review(const DesiredResource& before,
                                              const DesiredResource* after, const Identity& client,
                                              ChangeRow& row) const {
  const Resource& stored = *before.resource;
  if (after && stored.ensure == Ensure::running) {
    for (const InstanceName& name : reconciler::find_vms_with_only_copy(cluster_, before)) {
      const Instance* was = find_by(before.instances, &Instance::name, name);
      const Instance* now = find_by(after->instances, &Instance::name, name);
      if (after->resource->ensure == Ensure::stopped || !now || (was->stateful && !now->stateful))
        return explain_only_copy(name);
    }
  }
  const std::vector<DataLoss> losses = find_data_losses(before, after, cluster_);
  if (stored.ensure == Ensure::absent || (after && losses.empty())) return std::nullopt;
  std::vector<std::string> effects;
  for (const DataLoss& loss : losses) {
    if (effects.size() == shown_losses_max) {
      effects.push_back("and the disks of " + counted(losses.size() - effects.size(), "more VM"));
      break;
    }
    effects.push_back(
        (loss.cause == DataLoss::Cause::unguarded ? "in a failover or a repair, " : "") +
        describe(*loss.instance, loss.disks));
  }
  if (auto refusal = refuse_if_protected(stored, effects)) return refusal;
  // Their disks could then be evicted, like after a purge.
  const auto becomes_stateless = [&](const DataLoss& loss) {
    const Instance* now = find_by(after->instances, &Instance::name, loss.instance->name);
    return now && !now->stateful && survives_deletion(stored, *loss.instance);
  };
  if (after && !client.resources.empty() && std::ranges::any_of(losses, becomes_stateless)) {
    return failure(403,
                   "a limited token may not make the VMs of " + stored.name.value +
                       " stateless; nothing was changed",
                   "ask an operator to apply it");
  }
  if (after || has_data_to_undelete(before)) {
    if (auto refusal = check_token_quota(before, client)) return refusal;
  }
  row.set_removes_disks(true);
  for (const std::string& effect : effects) row.add_effects(effect);
  if (const std::string undo = command_to_roll_back(stored, losses); after && !undo.empty())
    row.set_undo(undo);
  return std::nullopt;
}

}  // namespace cierzo::api
