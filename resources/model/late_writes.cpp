#include "resources/model/late_writes.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

// Returns the first of the instance's sources that a host lists, or an empty string.
std::string find_reported_source(const ClusterState& cluster, const Instance& instance) {
  for (const ExternalDisk& disk : instance.external_disks) {
    const auto lists_it = [&](const HostView& host) {
      return std::ranges::binary_search(host.late_writes, disk.source);
    };
    if (std::ranges::any_of(cluster.hosts, lists_it)) return disk.source;
  }
  return {};
}

}  // namespace

std::string find_late_write_source(const ClusterState& cluster, const Instance& instance) {
  if (!storage_traits(instance.disk).needs_fencing && !fails_over_with_external_disks(instance))
    return {};
  const DiskRecord* record = find_value(cluster.disk_records, instance.name);
  for (const ExternalDisk& disk : instance.external_disks) {
    if (disk.source == pool_source) continue;  // Ceph blocklists the former VM.
    // No lock protects a shareable disk, and the kernel still sends what QEMU has left in a socket.
    if (disk.shareable || is_network_source(disk.source) ||
        (record != nullptr && record->late_writes == disk.source))
      return disk.source;
  }
  return find_reported_source(cluster, instance);
}

std::string find_late_write_source(const ClusterState& cluster, const Instance& instance,
                                   const HostView& lost) {
  if (lost.fencing_status == FencingStatus::proven || instance.external_disks.empty()) return {};
  const DiskRecord* record = find_value(cluster.disk_records, instance.name);
  const bool is_recorded =
      record != nullptr && (record->host == lost.id || record->next_host == lost.id);
  return lost.inventory_known || is_recorded ? find_late_write_source(cluster, instance) : "";
}

void record_late_writes(const ClusterState& cluster, const Instance& instance, DiskRecord& record) {
  constexpr std::uint32_t late_writes_level = 2;
  if (cluster.format_level < late_writes_level) return;
  if (std::string source = find_reported_source(cluster, instance); !source.empty()) {
    record.late_writes = std::move(source);
    return;
  }
  if (record.late_writes.empty() || record.next_host != HostId{}) return;
  // Only the VM's own host can take it back, and only while it reaches the storage.
  const HostView* host = find_by(cluster.hosts, &HostView::id, record.host);
  if (!record.storage.contains(record.late_writes) ||
      (host != nullptr && !value_or(host->storage, record.late_writes).empty()))
    record.late_writes.clear();
}

}  // namespace cierzo
