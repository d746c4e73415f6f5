#include "resources/providers/libvirt/capacity.hpp"

#include <algorithm>

#include "resources/model/storage/metadata_cache.hpp"
#include "resources/os/host_memory.hpp"
#include "resources/providers/libvirt/replication/driver.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo::libvirt {

std::uint64_t disk_caches_kib(const HostPoll& poll, LibvirtReplication& replication) {
  std::uint64_t kib = 0;
  const auto add = [&](const VolumePaths& files) {
    for (const auto& file : files) kib += metadata_cache_overhead_kib(total_length({file}));
  };
  (void)guarded([&] {  // A disk that has just been removed must not fail the poll.
    for (const PolledVm& vm : poll.vms) {
      if (storage_traits(vm.metadata.disk).copied_on_migration)
        add(replication.paths_of(vm.metadata));
    }
    for (const Replica& replica : poll.host.replicas) {
      if (replica.port != 0)
        add(replication.replicas().directory_of(replica.instance, replica.generation).files());
    }
  });
  return kib;
}

void HostMemory::fill(HostPoll& poll, const Link& link, const Connection& connection,
                      const std::vector<DomainRow>& rows, std::uint64_t caches_kib) {
  HostCapacity& reported = poll.host.capacity;
  std::uint64_t overhead_kib = caches_kib, physical_kib = 0;
  {
    // The host's size is queried once per connection to libvirtd.
    const std::lock_guard lock(mutex_);
    const unsigned opened = link.connection_count();
    if (read_at_ != opened && virNodeGetInfo(connection.get(), &node_info_) == 0) {
      read_at_ = opened;
    }
    physical_kib = node_info_.memory;
    const Share share =
        capacity_offered_to_vms(capacity_, node_info_.memory, static_cast<int>(node_info_.cpus));
    reported.memory_total_kib = share.memory_kib;
    reported.memory_reserved_kib = share.memory_reserved_kib;
    reported.cpus_total = share.cpus;
    reported.vm_overhead_kib = share.vm_overhead_kib;
    overhead_kib += rows.size() * share.vm_overhead_kib;
    for (const Replica& replica : poll.host.replicas) {
      if (replica.port != 0) overhead_kib += share.replica_overhead_kib;
    }
  }
  std::uint64_t standbys_kib = 0;  // The leader sets this memory aside.
  for (const auto& row : rows) {   // Foreign domains use capacity too.
    if (is_standby(row.metadata)) {
      standbys_kib += row.memory_kib;
      continue;
    }
    poll.memory_used_kib += row.memory_kib;
    poll.cpus_used += row.vcpus;
  }
  const AvailableMemory kernel = invented_ ? AvailableMemory{} : read_available_memory();
  reported.huge_pages_free_kib = kernel.huge_pages_kib;
  // Other VMs cannot use the free huge pages. A configured total may leave them out already.
  const std::uint64_t host_memory = reported.memory_total_kib + reported.memory_reserved_kib;
  const std::uint64_t not_offered = physical_kib - std::min(physical_kib, host_memory);
  poll.memory_used_kib += kernel.huge_pages_kib - std::min(kernel.huge_pages_kib, not_offered);
  reported.memory_returning_kib = host_memory - std::min(host_memory, poll.memory_used_kib);
  // QEMU's own memory counts against new VMs, but prevents no restart and no promotion.
  poll.memory_used_kib += overhead_kib;
  if (invented_) return;
  // Report no more than is really free, because other programs use memory too.
  const auto available = kernel.ordinary_kib + standbys_kib;
  reported.memory_returning_kib = std::min(reported.memory_returning_kib, available);
  if (reported.memory_total_kib > available) {
    poll.memory_used_kib = std::max(poll.memory_used_kib, reported.memory_total_kib - available);
  }
}

}  // namespace cierzo::libvirt
