#include "resources/providers/libvirt/usage/source.hpp"

#include <chrono>

#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/usage/kernel.hpp"

namespace cierzo::libvirt {
namespace {

Time time_of_reading() { return std::chrono::steady_clock::now().time_since_epoch(); }

}  // namespace

UsageReadings LibvirtUsage::read(const std::vector<InstanceName>& vms) {
  const KernelUsage kernel;
  UsageReadings all = kernel.read_host();
  all.host.at = time_of_reading();
  for (const InstanceName& vm : vms) {
    const auto row = hypervisor_.domains.cached(vm.value);
    const auto process = row ? hypervisor_.processes.process(row->name) : HypervisorProcess{};
    if (process.pid == 0) continue;
    std::set<std::string> taps;
    for (const BridgePort& port : row->plugs) taps.insert(port.interface);
    UsageReading& reading = all.vms[vm] = kernel.read_vm(process.pid, taps);
    reading.at = all.host.at;
    reading.origin = process.started;
  }
  return all;
}

UsageReading LibvirtUsage::read_disks(const InstanceName& vm) {
  UsageReading reading;
  (void)guarded([&] {
    const auto domain = hypervisor_.find_guest(vm);
    if (!domain) return;
    const HypervisorProcess process = hypervisor_.processes.process(domain->name);
    // The call would block on a QEMU that the guard has stopped, or that waits for its storage.
    const char state = process_state("/proc/" + std::to_string(process.pid));
    if ((state != 'R' && state != 'S') || is_domain_busy(domain->handle)) return;
    virDomainBlockStatsStruct disks{};
    if (virDomainBlockStats(domain->handle.get(), "", &disks, sizeof disks) != 0) return;
    reading = {time_of_reading(), process.started};
    reading.values[Figure::disk_read] = static_cast<double>(disks.rd_bytes);
    reading.values[Figure::disk_write] = static_cast<double>(disks.wr_bytes);
  });
  return reading;
}

}  // namespace cierzo::libvirt
