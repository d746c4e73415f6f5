#include "agent/worker/disk/access_monitor.hpp"

namespace cierzo {

void DiskAccessMonitor::check_if_suspect(const PolledVm& vm) {
  constexpr Duration deadline = std::chrono::seconds(20);
  const InstanceName& name = vm.metadata.instance;
  if (vm.disk_access != DiskAccess::suspect || vm.arrival != Arrival::no ||
      !checking_.insert(name).second)
    return;
  executor_.offload(
      {Pool::vm, "disk access " + name.value, vm.metadata.resource.value}, deadline,
      [&compute = compute_, name] { compute.check_disk_access(name); },
      lifetime_.bind([this, name](CallEnd) { checking_.erase(name); }));
}

}  // namespace cierzo
