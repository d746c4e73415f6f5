#include "resources/providers/libvirt/capacity.hpp"

#include <algorithm>

#include "resources/os/host_info.hpp"

namespace cierzo::libvirt {

void HostMemory::fill(HostPoll& poll, const Link& link, const Connection& connection,
                      const std::vector<DomainRow>& rows) {
  HostCapacity& reported = poll.host.capacity;
  {
    // The host's size is queried once per connection to libvirtd.
    const std::lock_guard lock(mutex_);
    const unsigned opened = link.opened();
    if (read_at_ != opened && virNodeGetInfo(connection.get(), &node_info_) == 0) {
      read_at_ = opened;
    }
    const Share share =
        share_of_vms(capacity_, node_info_.memory, static_cast<int>(node_info_.cpus));
    reported.memory_total_kib = share.memory_kib;
    reported.memory_reserved_kib = share.memory_reserved_kib;
    reported.cpus_total = share.cpus;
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
  const std::uint64_t host_memory = reported.memory_total_kib + reported.memory_reserved_kib;
  reported.memory_returning_kib = host_memory - std::min(host_memory, poll.memory_used_kib);
  if (invented_) return;
  // Report no more than is really free, because other programs use memory too.
  const auto available = memory_available_kib() + standbys_kib;
  reported.memory_returning_kib = std::min(reported.memory_returning_kib, available);
  if (reported.memory_total_kib > available) {
    poll.memory_used_kib = std::max(poll.memory_used_kib, reported.memory_total_kib - available);
  }
}

}  // namespace cierzo::libvirt
