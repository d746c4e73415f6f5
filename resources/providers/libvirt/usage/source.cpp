#include "resources/providers/libvirt/usage/source.hpp"

#include <algorithm>
#include <chrono>

#include "resources/common/lookup.hpp"
#include "resources/domain_xml/inspect.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/usage/kernel.hpp"

namespace cierzo::libvirt {
namespace {

// The guest agent logs each file that it opens, so it is not asked for every sample.
constexpr Duration guest_memory_every = std::chrono::minutes(1);
// A slow or hostile guest is asked less often, so that it takes at most 1/20 of the sampler's time.
constexpr int guest_memory_pause_factor = 20;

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
  const std::lock_guard lock(mutex_);
  std::erase_if(guest_memory_, [&](const auto& entry) { return !all.vms.contains(entry.first); });
  return all;
}

UsageReading LibvirtUsage::query_vm(const InstanceName& vm) {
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
    reading.values[Figure::guest_memory] = guest_memory(vm, *domain, process.started);
  });
  return reading;
}

std::optional<double> LibvirtUsage::guest_memory(const InstanceName& vm, const DomainFound& domain,
                                                 std::uint64_t origin) {
  const Time began = time_of_reading();
  std::unique_lock lock(mutex_);
  const GuestMemory last = value_or(guest_memory_, vm);
  lock.unlock();
  if (last.origin == origin && began < last.valid_until) return last.bytes;
  if (hypervisor_.frozen_guests.is_freezing(vm)) return std::nullopt;
  const Text xml(virDomainGetXMLDesc(domain.handle.get(), 0));
  if (!xml || !guest_agent_connected(xml.get())) return std::nullopt;
  const std::optional<double> bytes = read_guest_memory(domain);
  const Duration slow_pause = (time_of_reading() - began) * guest_memory_pause_factor;
  lock.lock();
  guest_memory_[vm] = {origin, began + std::max(guest_memory_every, slow_pause), bytes};
  return bytes;
}

}  // namespace cierzo::libvirt
