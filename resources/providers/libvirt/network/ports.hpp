// Connects the tap devices of this host's VMs, and keeps them connected: to their bridges, their
// VLANs, the packet filter and the watch of their DHCP leases. Any thread may use it, and its calls
// block. (docs/design/NETWORKS.md)
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "resources/guest/ssh/guests.hpp"
#include "resources/providers/bridge/lease_watch.hpp"
#include "resources/providers/event_sink.hpp"
#include "resources/providers/libvirt/domains.hpp"
#include "resources/providers/libvirt/network/firewall.hpp"

namespace cierzo::libvirt {

// Sets the bridges and VLANs of the instance's interfaces. Throws Refused if the networks of this
// host cannot serve one of those that its manifest lists.
void find_attachments(const std::vector<NetworkConfig>& networks, DomainInput& input);

// Answers a requirement of the kind `guest_network`.
[[nodiscard]] RequirementAnswer check_guest_network(const std::vector<NetworkConfig>& networks,
                                                    const Interface& interface);

class Ports {
 public:
  // All arguments must outlive this object.
  Ports(const LibvirtConfig& config, Firewall& firewall, SshGuests& ssh, VmEventSink& events);
  Ports(const Ports&) = delete;
  Ports& operator=(const Ports&) = delete;

  // Loads the packet filter of a VM before its devices exist. Throws Refused if the VM cannot be
  // filtered, or kept in its VLAN or its seat.
  void admit(const DomainInput& input);
  // Reloads the packet filter of a VM whose metadata has changed.
  void readmit(const VmMetadata& vm);
  // Connects the VM's ports. Call it before the VM's CPUs run. `known` is Resume::leases. An
  // interface that cannot be tagged stays down, and maintain() reports it and tries again.
  void connect(const VmMetadata& vm, const Leases& known = {});

  // Repairs the ports of the listed VMs, and adds the state of the packet filter to the poll.
  // Returns PolledVm::interfaces.
  [[nodiscard]] std::map<InstanceName, std::vector<ObservedInterface>> maintain(
      const std::vector<DomainRow>& rows, HostPoll& poll);

 private:
  using Problems = std::map<std::string, std::string>;  // By tap device.

  void watch_leases(const VmMetadata& vm, const Leases& known);
  void maintain_filter(const std::vector<DomainRow>& rows, HostPoll& poll);
  [[nodiscard]] Problems maintain_bridges(const std::vector<DomainRow>& rows, HostPoll& poll);
  [[nodiscard]] std::vector<ObservedInterface> observe(const DomainRow& row,
                                                       const Problems& problems) const;

  const LibvirtConfig& config_;
  Firewall& firewall_;
  SshGuests& ssh_;
  std::mutex tagging_mutex_;  // Two attachments of one port could bring it up too early.
  bridge::LeaseWatch leases_;
};

}  // namespace cierzo::libvirt
