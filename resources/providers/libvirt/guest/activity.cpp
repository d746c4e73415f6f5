#include "resources/providers/libvirt/guest/activity.hpp"

#include <algorithm>
#include <string>

#include "resources/domain_xml/inspect.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"

namespace cierzo::libvirt {
namespace {

// QEMU counts a request only when it has completed. One that waits for a dead NFS server or a
// suspended device shows as a thread in uninterruptible sleep, the state D of proc(5).
bool has_blocked_thread(std::int64_t pid) {
  const Paths threads = try_list_directory("/proc/" + std::to_string(pid) + "/task");
  return std::ranges::count(threads, 'D', process_state) > 0;
}

}  // namespace

std::optional<GuestActivity> read_guest_activity(Hypervisor& hypervisor, const InstanceName& name) {
  std::optional<GuestActivity> activity;
  (void)guarded([&] {
    const auto domain = hypervisor.find_guest(name);
    if (!domain) return;
    // A hung process makes no disk request. An earlier call of this function may be what waits.
    const bool hangs = monitor_hangs(domain->handle);
    if (!hangs && is_occupied(domain->handle)) return;
    const Text xml(virDomainGetXMLDesc(domain->handle.get(), 0));
    virDomainBlockStatsStruct all_disks{};
    if (!xml) return;
    if (!hangs && virDomainBlockStats(domain->handle.get(), "", &all_disks, sizeof all_disks) != 0)
      return;
    activity = {static_cast<std::uint64_t>(std::max(all_disks.rd_req + all_disks.wr_req, 0LL)),
                has_blocked_thread(hypervisor.processes.process(domain->name).pid),
                guest_agent_connected(xml.get())};
  });
  return activity;
}

}  // namespace cierzo::libvirt
