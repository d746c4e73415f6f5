// Lets the driver check the VMs that may have lost a disk. A poll cannot do that, because it must
// not wait for a VM's process. Main loop only. (docs/design/STORAGE.md, "Closed disks")
#pragma once
#include <set>

#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

class DiskAccessMonitor {
 public:
  DiskAccessMonitor(Executor& executor, ComputeDriver& compute)
      : executor_(executor), compute_(compute) {}

  // Takes each VM of each poll, unless the guard has stopped its process.
  void check_if_suspect(const PolledVm& vm);

 private:
  Executor& executor_;
  ComputeDriver& compute_;
  std::set<InstanceName> checking_;
  Lifetime lifetime_;
};

}  // namespace cierzo
