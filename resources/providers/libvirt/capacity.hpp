// How much memory and how many processors VMs may have of a host, and how much of it is taken.
#pragma once
#include <mutex>
#include <vector>

#include "resources/model/capacity.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/domains.hpp"

namespace cierzo::libvirt {

class HostMemory {
 public:
  // `invented`: the host of libvirt's test driver, not this machine.
  HostMemory(Capacity capacity, bool invented) : capacity_(capacity), invented_(invented) {}
  // `rows`: every domain of the host.
  void fill(HostPoll& poll, const Link& link, const Connection& connection,
            const std::vector<DomainRow>& rows);

 private:
  const Capacity capacity_;
  const bool invented_;
  std::mutex mutex_;
  unsigned asked_ = 0;  // Of Link::opened(): when what follows was asked.
  virNodeInfo machine_{};
};

}  // namespace cierzo::libvirt
