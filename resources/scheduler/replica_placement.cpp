#include "resources/scheduler/replica_placement.hpp"

#include <algorithm>
#include <tuple>

#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/scheduler/platforms.hpp"

namespace cierzo {
namespace {

constexpr std::size_t replica_refusals_max = 8;  // Further hosts are left out of the reason.

// True when the replica does not fit, even after the host has freed `reclaimed` bytes.
bool lacks_replica_space(const ReplicaRequest& request, const FreeCapacity& capacity,
                         std::uint64_t reclaimed) {
  return !disk_space_problem(capacity, request.instance->storage_class,
                             request.bytes - std::min(request.bytes, reclaimed))
              .empty();
}

// Two files on one file server are lost together, so they are not two copies.
std::string file_server_problem(const ReplicaRequest& request, const CapacityLedger& ledger,
                                const HostView& host) {
  const Instance& instance = *request.instance;
  const std::string server = host.capacity.space_of(instance.storage_class).file_server;
  if (server.empty()) return {};
  for (const FreeCapacity& capacity : ledger.all()) {
    const HostView& other = *capacity.host;
    // The only replica is replaced by the new one, so it may be on the same server.
    const bool keeps_copy = other.id == request.primary->id ||
                            (instance.replication.copies > 2 && request.taken.contains(other.id) &&
                             find_by(other.replicas, &Replica::instance, instance.name) != nullptr);
    if (keeps_copy && other.capacity.space_of(instance.storage_class).file_server == server)
      return "keeps its disks on the same file server as " + other.name + " (" + server + ")";
  }
  return {};
}

std::string replica_refusal(const ReplicaRequest& request, const CapacityLedger& ledger,
                            const FreeCapacity& capacity) {
  const HostView& host = *capacity.host;
  const Instance& instance = *request.instance;
  const bool is_reusable = request.reusable.contains(host.id);
  // A restart must not cost a disk its second copy because a failover has used up the reserve.
  if (Reason why = why_host_cannot_run_given_image(capacity, instance);
      !why.empty() && !(is_reusable && request.is_urgent && could_run_if_empty(host, instance)))
    return why.text;
  if (host.is_drained_for(instance) && !(is_reusable && request.is_urgent && !host.shutdown_at))
    return describe_drain(host);
  if (request.too_slow == host.id)
    return host.degraded ? "was too slow for the last replica. After its repair, run: agentctl "
                           "host undrain " +
                               host.name
                         : "keeps an outdated copy until the new replica is in sync";
  if (host.maintenance) return "is in maintenance";
  if (host.degraded && !request.is_urgent) return "is degraded";
  if (!host.supports(Capability::replication)) {
    const std::string why = host.why_capability_is_missing(Capability::replication);
    return "cannot keep replicas" + (why.empty() ? "" : ": " + why);
  }
  if (Reason why = ledger.storage_problem(instance, host); !why.empty()) return why.text;
  if (std::string why = file_server_problem(request, ledger, host); !why.empty()) return why;
  const bool can_be_sent = request.image == instance.image && !request.image.starts_with('/');
  if (!host.images.contains(request.image) && !can_be_sent) return "has no image " + request.image;
  if (is_same_image(*request.primary, host, request.image) == false) {
    return "has a different " + request.image + " than " + request.primary->name;
  }
  std::uint64_t outdated = 0;
  bool is_in_other_class = false;
  for (const Replica& replica : host.replicas) {
    if (replica.instance != instance.name) continue;
    if (replica.storage_class == instance.storage_class)
      outdated += replica.bytes;
    else
      is_in_other_class = true;
  }
  // The size of a former primary's disk is not reported. A copy can only grow if the host has
  // space. One in another class saves none.
  if (is_reusable && (outdated != 0 || !is_in_other_class))
    outdated = request.bytes - std::min(request.bytes, replica_headroom_bytes);
  if (!lacks_replica_space(request, capacity, outdated)) return {};
  return "has " + print_disk_space(capacity.disk_free_bytes(instance.storage_class)) +
         " of free disk space" + storage_class_suffix(instance.storage_class) +
         " but the replica needs " + print_disk_space(request.bytes);
}

}  // namespace

std::uint64_t thin_data_bytes(const Instance& instance, const DiskLayout& layout) {
  std::uint64_t bytes = 0;
  for (const auto& [name, allocated] : layout.allocated) {
    const Volume* volume = find_value(instance.volumes, name);
    if (name.empty() ? instance.disk_bytes == 0 : !volume || volume->thin) bytes += allocated;
  }
  return bytes;
}

std::uint64_t space_for_replica(const Instance& instance, const DiskLayout& layout) {
  return std::max(layout.used_bytes + replica_headroom_bytes,
                  declared_disk_bytes(instance) + thin_data_bytes(instance, layout));
}

std::optional<bool> is_same_image(const HostView& a, const HostView& b, const std::string& image) {
  const auto *here = find_value(a.contents, image), *there = find_value(b.contents, image);
  if (!here || !there || here->files.empty() || there->files.empty()) return std::nullopt;
  // This equals a comparison of digest_of(), which is too slow for every host of a placement.
  const auto is_same_file = [](const ImageFile& left, const ImageFile& right) {
    return left.part == right.part && left.sha256 == right.sha256;
  };
  return here->cmdline == there->cmdline &&
         std::ranges::equal(here->files, there->files, is_same_file);
}

FreeCapacity capacity_for_replica(const CapacityLedger& ledger, const FreeCapacity& capacity,
                                  const Instance& instance, const HostView& primary) {
  const PromotionReserve& reserve = ledger.reserve(capacity.host->id);
  const Footprint others =
      instance.standby ? reserve.total() : reserve.due() + reserve.needed_after_loss_of(primary);
  return capacity.with_promotion_reserve(others +
                                         Footprint{capacity.host->capacity.vm_overhead_kib, 0});
}

ReplicaPlacement place_replica(const ReplicaRequest& request, const CapacityLedger& ledger) {
  const Instance& instance = *request.instance;
  ReplicaPlacement best;
  std::tuple<bool, bool, bool, std::uint32_t, bool, bool, bool, bool, bool, bool, bool, bool,
             std::uint64_t, std::size_t, std::size_t, std::uint64_t>
      best_key;
  std::size_t refusals = 0;
  for (const FreeCapacity& capacity : ledger.all()) {
    const HostView& host = *capacity.host;
    const auto rank = pool_rank(instance, host);
    if (!rank || host.id == request.primary->id || request.taken.contains(host.id)) continue;
    if (request.only.value_or(host.id) != host.id) continue;
    const FreeCapacity usable = capacity_for_replica(ledger, capacity, instance, *request.primary);
    if (const std::string why = replica_refusal(request, ledger, usable); !why.empty()) {
      if (++refusals > replica_refusals_max) continue;
      best.problem += (best.problem.empty() ? "" : "; ") + host.name + " " + why;
      continue;
    }
    const bool lacks_space = lacks_replica_space(request, capacity, 0);
    const bool is_last_resort = host.degraded && !request.tolerated.contains(host.id);
    const bool lacks_capacity = usable.memory_free_kib < usable.ordinary_memory_kib(instance) ||
                                usable.cpus_free < instance.vcpus;
    const bool is_beside_copy = shares_zone(host, *request.primary) ||
                                (!host.zone.empty() && request.zones.contains(host.zone));
    const std::uint32_t turn =  // The unsigned difference wraps around.
        request.in_turn_after ? host.id.value - request.in_turn_after->value : 0U;
    const std::tuple key(host.misses_commands || stalls_transfers(host), request.avoid == host.id,
                         is_last_resort, turn, !request.reusable.contains(host.id), lacks_capacity,
                         host.is_drained_for(instance), is_beside_copy, lacks_space,
                         !ledger.affinity().describe_violated_rule(instance, host.id).empty(),
                         !live_platform_problem(host, instance.name, *request.primary).empty(),
                         !host.images.contains(request.image), usable.held.memory_kib,
                         host.replicas.size(), *rank, ~capacity.memory_free_kib);
    if (best.host && key >= best_key) continue;
    best.host = &host;
    best.lacks_space = lacks_space;
    best_key = key;
  }
  if (best.host) best.problem.clear();
  if (!best.host && refusals == 0) best.problem = "its pool has no other host";
  return best;
}

}  // namespace cierzo
