#include "resources/providers/libvirt/network/ports.hpp"

#include <optional>

#include "resources/os/bridges.hpp"
#include "resources/os/vlans.hpp"

namespace cierzo::libvirt {
namespace {

Attachment attachment_to(const NetworkConfig& network, const Interface& interface) {
  const std::string& name = network.bridge;
  return {name, read_mtu(name), has_interface_entry(name, "mtu") && !is_linux_bridge(name),
          vlan_of(interface, network)};
}

}  // namespace

void find_attachments(const std::vector<NetworkConfig>& networks, DomainInput& input) {
  const Instance& instance = input.instance;
  for (const Interface& interface : instance.interfaces) {
    if (const std::string problem = interface_problem(networks, interface); !problem.empty())
      refuse("this host " + problem);
    input.attachments.push_back(attachment_to(*network_of(networks, interface), interface));
  }
  if (!instance.interfaces.empty()) return;
  if (const NetworkConfig* network = network_of(networks, instance.address)) {
    input.attachments.push_back(attachment_to(*network, {}));
  } else if (instance.network == NetworkBy::cloud_init || !instance.isolation.allowed.empty()) {
    refuse(describe_missing_network(instance.address));
  }
}

RequirementAnswer check_guest_network(const std::vector<NetworkConfig>& networks,
                                      const Interface& interface) {
  constexpr auto unmet = RequirementAnswer::Verdict::unmet;
  if (std::string problem = interface_problem(networks, interface); !problem.empty())
    return {unmet, std::move(problem)};
  const NetworkConfig& network = *network_of(networks, interface);
  if (!is_interface(network.bridge))
    return {unmet, "lacks the bridge " + network.bridge + " of the network " + network.name};
  const int vlan = vlan_of(interface, network);
  const std::string problem = vlan == 0 ? "" : vlan_problem(network.bridge, vlan);
  if (problem.empty()) return {};
  return {unmet, "cannot attach a VM to VLAN " + std::to_string(vlan) + ": " + problem};
}

// The filter follows a lease at once, also while libvirtd is down.
Ports::Ports(const LibvirtConfig& config, Firewall& firewall, SshGuests& ssh, VmEventSink& events)
    : config_(config),
      firewall_(firewall),
      ssh_(ssh),
      leases_(config.state_directory + "/dhcp-leases", [&firewall, &events](const Leases& leases) {
        firewall.set_leases(leases);
        firewall.restore();
        events.emit(VmEvent::What::lease_changed);
      }) {}

void Ports::admit(const DomainInput& input) {
  const Instance& instance = input.instance;
  for (const Attachment& attachment : input.attachments) {
    if (!instance.isolation.allowed.empty() && !is_linux_bridge(attachment.bridge))
      refuse("cannot isolate the seat: " + attachment.bridge + " is not a Linux bridge");
    if (const std::string why =
            attachment.vlan == 0 ? "" : vlan_filtering_problem(attachment.bridge);
        !why.empty()) {
      refuse("cannot attach the VM to VLAN " + std::to_string(attachment.vlan) + ": " + why);
    }
  }
  Firewall::Vm vm{input.incarnation,
                  port_filters(port_filter_of(instance), declared_interfaces(instance),
                               config_.networks.list()),
                  {},
                  {interfaces_of(instance), instance.allowed_addresses}};
  // The further interfaces of a template follow with the first poll that lists the VM.
  for (int number = 0; const Attachment& attachment : input.attachments)
    vm.links[number++] = {attachment.bridge, attachment.vlan};
  firewall_.admit(instance.name, vm);
}

void Ports::readmit(const VmMetadata& vm) {
  firewall_.readmit(vm.instance, vm.incarnation,
                    port_filters(vm.port_filter, vm.interfaces, config_.networks.list()));
}

void Ports::connect(const VmMetadata& vm, const Leases& known) {
  watch_leases(vm, known);
  // Only maintain() knows whether the filter of an isolated seat is in force.
  if (vm.tagged_ports.empty() || (vm.port_filter && vm.port_filter->isolates())) return;
  const std::lock_guard lock(tagging_mutex_);
  (void)guarded([&] {
    const VlanTable table = read_vlan_table();
    for (const BridgePort& port : vm.tagged_ports) {
      if (!is_attached_with_tag(port, table)) attach_with_tag(port);
    }
  });
}

// The lease of an unmanaged interface is only shown.
void Ports::watch_leases(const VmMetadata& vm, const Leases& known) {
  const std::vector<Interface>& all = vm.interfaces.all;
  std::vector<std::string> macs;
  for (const Interface& interface : all) macs.push_back(interface.mac);
  const std::vector<NetworkConfig> networks = config_.networks.list();
  for (std::size_t i = 0; i < all.size(); ++i) {
    const NetworkConfig* network = network_of(networks, all[i]);
    if (all[i].addressing == Addressing::fixed || !network || network->dhcp_servers.empty())
      continue;
    const BridgePort port{tap_name(vm.instance, static_cast<int>(i), false), network->bridge,
                          all[i].mac, vlan_of(all[i], *network)};
    leases_.watch(port, *network, macs, value_or(known, port.mac));
  }
}

void Ports::maintain_filter(const std::vector<DomainRow>& rows, HostPoll& poll) {
  const std::vector<NetworkConfig> networks = config_.networks.list();
  Firewall::Vms vms;
  FilterReport& report = poll.host.filter;
  for (const DomainRow& row : rows) {
    if (!row.metadata) continue;
    const InstanceName& name = row.metadata->instance;
    std::optional<PortFilter> filter = row.metadata->port_filter;
    // A VM keeps its MAC address when its IP address changes, also across a live migration.
    for (const BridgePort& plug : row.plugs) {
      if (filter && plug.interface == tap_name(name, 0, false)) filter->mac = plug.mac;
    }
    const DeclaredInterfaces& declared = row.metadata->interfaces;
    Firewall::Vm& vm = vms[name] = {row.metadata->incarnation,
                                    port_filters(filter, declared, networks),
                                    {},
                                    {declared.all, declared.allowed_addresses}};
    vm.started_with.allowed.push_back(row.metadata->address);
    for (const BridgePort& plug : row.plugs) {
      if (const auto number = tap_number(name, plug.interface))
        vm.links[*number] = {plug.bridge, plug.vlan};
      vm.started_with.allowed.push_back(plug.mac);
    }
    if (row.bypasses_filter) report.unfiltered.push_back(name);
  }
  std::ranges::sort(report.unfiltered);
  const Firewall::State state = firewall_.maintain(vms);
  report.error = state.error;
  report.dropping.assign(state.dropping.begin(), state.dropping.end());
  report.addresses = state.addresses;
  if (state.restored && state.error.empty())
    poll.repairs.push_back("another program had deleted Cierzo's nftables rules: reloaded them");
}

// An isolated seat is on its bridge only while its packet filter is in force.
Ports::Problems Ports::maintain_bridges(const std::vector<DomainRow>& rows, HostPoll& poll) {
  const std::string& error = poll.host.filter.error;
  const std::lock_guard lock(tagging_mutex_);
  std::optional<VlanTable> table;
  const auto attach = [&](const BridgePort& plug) {
    if (plug.vlan == 0) return attach_to_bridge(plug);
    if (!is_interface(plug.interface)) return false;  // The VM is starting or has ended.
    if (!table) table = read_vlan_table();
    if (is_attached_with_tag(plug, *table)) return false;
    attach_with_tag(plug);
    return true;
  };
  Problems problems;
  for (const DomainRow& row : rows) {
    const bool is_unfiltered = !error.empty() && row.metadata && row.metadata->port_filter &&
                               row.metadata->port_filter->isolates();
    for (const BridgePort& plug : row.plugs) {
      const Outcome outcome = guarded([&] {
        if (is_unfiltered && detach_from_bridge(plug)) {
          poll.repairs.push_back(row.name.domain +
                                 " is disconnected until it can be isolated: " + error);
        } else if (!is_unfiltered && attach(plug) &&
                   (plug.vlan == 0 || row.run != RunState::paused)) {
          poll.repairs.push_back(row.name.domain + " had lost its network: reattached " +
                                 plug.interface + " to the bridge " + plug.bridge);
        }
      });
      if (outcome.ok() || !is_interface(plug.interface)) continue;
      problems[plug.interface] = "its interface in VLAN " + std::to_string(plug.vlan) +
                                 " is disconnected: " + outcome.text;
    }
  }
  return problems;
}

// A pinned VM of the short form has the declared address or none, so it needs no entry.
std::vector<ObservedInterface> Ports::observe(const DomainRow& row,
                                              const Problems& problems) const {
  const VmMetadata& vm = *row.metadata;
  std::vector<ObservedInterface> all;
  for (std::size_t i = 0; i < vm.interfaces.all.size(); ++i) {
    const Interface& interface = vm.interfaces.all[i];
    all.push_back(
        leases_.state({tap_name(vm.instance, static_cast<int>(i), false), {}, interface.mac}));
    if (interface.addressing != Addressing::dhcp) all.back().problem.clear();
  }
  for (const BridgePort& plug : row.plugs) {
    const std::string problem = value_or(problems, plug.interface);
    ObservedInterface* known = find_by(all, &ObservedInterface::mac, plug.mac);
    if (!known && (!vm.port_filter || row.plugs.size() > 1 || !problem.empty()))
      known = &all.emplace_back(ObservedInterface{plug.mac});
    if (!problem.empty()) known->problem = problem;
  }
  return all;
}

std::map<InstanceName, std::vector<ObservedInterface>> Ports::maintain(
    const std::vector<DomainRow>& rows, HostPoll& poll) {
  for (const DomainRow& row : rows) {
    if (row.metadata) watch_leases(*row.metadata, {});
  }
  maintain_filter(rows, poll);
  const Problems problems = maintain_bridges(rows, poll);
  std::map<InstanceName, std::vector<ObservedInterface>> observed;
  for (const DomainRow& row : rows) {
    if (!row.metadata) continue;
    const VmMetadata& vm = *row.metadata;
    const auto& seen = observed[vm.instance] = observe(row, problems);
    if (vm.interfaces.all.empty()) continue;
    (void)guarded(
        [&] { ssh_.set_address(vm.instance, choose_address(vm.interfaces.all, leases_of(seen))); });
  }
  return observed;
}

}  // namespace cierzo::libvirt
