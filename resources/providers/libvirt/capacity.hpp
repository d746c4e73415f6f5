// Computes the memory and CPUs of a host that are available to VMs, and how much of them is in use.
#pragma once
#include <mutex>
#include <vector>

#include "resources/model/capacity.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/domains.hpp"

namespace cierzo::libvirt {

class LibvirtReplication;

// Returns the metadata_cache_overhead_kib() of the local disks and replicas that are open in this
// poll.
[[nodiscard]] std::uint64_t disk_caches_kib(const HostPoll& poll, LibvirtReplication& replication);

class HostMemory {
 public:
  // `invented` is true for libvirt's test driver, which reports a simulated host.
  HostMemory(Capacity capacity, bool invented) : capacity_(capacity), invented_(invented) {}
  // `rows` must list every domain of the host. `caches_kib` is from disk_caches_kib().
  void fill(HostPoll& poll, const Link& link, const Connection& connection,
            const std::vector<DomainRow>& rows, std::uint64_t caches_kib);

 private:
  const Capacity capacity_;
  const bool invented_;
  std::mutex mutex_;
  unsigned read_at_ = 0;  // The value of Link::connection_count() when node_info_ was read.
  virNodeInfo node_info_{};
};

}  // namespace cierzo::libvirt
