#include "resources/providers/libvirt/guest/activity.hpp"

#include <algorithm>

#include "resources/domain_xml/inspect.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/usage/kernel.hpp"

namespace cierzo::libvirt {
namespace {

struct DiskRequests {
  std::uint64_t all = 0;
  std::optional<std::uint64_t> writes{};
  bool operator==(const DiskRequests&) const = default;
};

// Returns none if libvirt does not say. It waits for QEMU's monitor.
std::optional<DiskRequests> count_disk_requests(const Domain& domain) {
  virDomainBlockStatsStruct all_disks{};
  if (virDomainBlockStats(domain.get(), "", &all_disks, sizeof all_disks) != 0) return std::nullopt;
  return DiskRequests{
      static_cast<std::uint64_t>(std::max(all_disks.rd_req + all_disks.wr_req, 0LL)),
      static_cast<std::uint64_t>(std::max(all_disks.wr_req, 0LL))};
}

// Unlike a busy monitor, a lost one does not come back.
bool has_lost_monitor(const Domain& domain) {
  virDomainControlInfo info{};
  return virDomainGetControlInfo(domain.get(), &info, 0) == 0 &&
         info.state == VIR_DOMAIN_CONTROL_ERROR;
}

// QEMU counts a request only when it has completed. A guest that thrashes blocks threads too, but
// its requests complete.
bool is_storage_stalled(const Domain& domain, std::int64_t pid) {
  if (!has_blocked_thread(pid)) return false;
  if (is_domain_busy(domain)) return true;
  const std::optional<DiskRequests> before = count_disk_requests(domain);
  return has_blocked_thread(pid) && count_disk_requests(domain) == before;
}

std::uint64_t count_bytes_sent(Hypervisor& hypervisor, const InstanceName& name) {
  const auto row = hypervisor.domains.cached(name.value);
  if (!row) return 0;
  std::set<std::string> taps;
  for (const BridgePort& port : row->plugs) taps.insert(port.interface);
  const UsageReading usage =
      KernelUsage().read_vm(hypervisor.processes.process(row->name).pid, taps);
  return static_cast<std::uint64_t>(usage.values[Figure::network_out].value_or(0));
}

}  // namespace

std::optional<GuestActivity> read_guest_activity(Hypervisor& hypervisor, const InstanceName& name) {
  std::optional<GuestActivity> activity;
  (void)guarded([&] {
    const auto domain = hypervisor.find_guest(name);
    if (!domain) return;
    if (is_storage_stalled(domain->handle, hypervisor.processes.process(domain->name).pid)) {
      activity = GuestActivity{.waits_for_storage = true};
      return;
    }
    // A hung process makes no disk request. An earlier call of this function may be what waits.
    const bool hangs = monitor_hangs(domain->handle) || has_lost_monitor(domain->handle);
    if (!hangs && is_domain_busy(domain->handle)) return;
    const Text xml(virDomainGetXMLDesc(domain->handle.get(), 0));
    const auto requests =
        hangs ? std::optional(DiskRequests{}) : count_disk_requests(domain->handle);
    if (!xml || !requests) return;
    activity = {requests->all, false, guest_agent_connected(xml.get()),
                count_bytes_sent(hypervisor, name), requests->writes};
  });
  return activity;
}

}  // namespace cierzo::libvirt
