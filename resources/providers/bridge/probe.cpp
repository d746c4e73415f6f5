#include "resources/providers/bridge/probe.hpp"

#include <linux/if_bridge.h>

#include <algorithm>
#include <fstream>
#include <set>

#include "manifests/join.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/filter/ruleset.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/os/vlans.hpp"
#include "resources/providers/bridge/tap.hpp"

namespace cierzo::bridge {
namespace {

// Former VMs add up. Forgetting all neighbors costs one broadcast for each present one.
constexpr std::size_t remembered_neighbors_max = 4096;

bool forwards(const std::string& port) {
  return read_interface_number(port, "carrier") == 1 && is_forwarding(port);
}

// Returns the ports on which the bridge has seen each of these MAC addresses.
std::multimap<std::uint64_t, long> find_port_numbers(const std::set<std::uint64_t>& macs,
                                                     const std::string& bridge) {
  std::multimap<std::uint64_t, long> numbers;
  std::ifstream table("/sys/class/net/" + bridge + "/brforward", std::ios::binary);
  for (__fdb_entry entry{}; table.read(reinterpret_cast<char*>(&entry), sizeof entry);) {
    std::uint64_t mac = 0;
    for (const std::uint8_t byte : entry.mac_addr) mac = mac << 8 | byte;
    if (macs.contains(mac)) numbers.emplace(mac, entry.port_hi << 8 | entry.port_no);
  }
  return numbers;
}

// Returns the first MAC address that the bridge has seen on a port that is not the VM's. A guest
// with a bridge or a bond of its own answers with other addresses than those of its interfaces.
std::optional<std::uint64_t> find_foreign_mac(std::set<std::uint64_t> macs, const ProbeTarget& vm,
                                              const std::string& bridge) {
  for (const BridgePort& port : vm.ports) macs.erase(parse_mac(port.mac).value_or(0));
  if (macs.empty()) return std::nullopt;
  std::set<long> own_ports;
  for (const BridgePort& port : vm.ports) {
    if (port.bridge == bridge)
      own_ports.insert(read_interface_number(port.interface, "brport/port_no"));
  }
  if (own_ports.contains(-1)) return std::nullopt;  // The VM has just ended.
  for (const auto& [mac, number] : find_port_numbers(macs, bridge)) {
    if (!own_ports.contains(number)) return mac;
  }
  return std::nullopt;
}

// True when one of the MAC addresses is that of a VM on this host. libvirt names the ports of VMs
// that Cierzo does not manage "vnet".
bool is_behind_vm_port(const std::set<std::uint64_t>& macs, const std::string& bridge) {
  std::set<long> numbers;
  for (const auto& [mac, number] : find_port_numbers(macs, bridge)) numbers.insert(number);
  for (const auto& entry : try_list_directory("/sys/class/net/" + bridge + "/brif")) {
    const std::string port = entry.filename();
    if (!is_filtered_tap(port) && !port.starts_with("vnet")) continue;
    if (numbers.contains(read_interface_number(port, "brport/port_no"))) return true;
  }
  return false;
}

// A booting guest would take a probe of its address for a conflict, and give the address up. So
// would one that has just got a DHCP lease.
std::vector<std::uint32_t> senders_for(const ProbeTarget& vm, const NetworkConfig& network) {
  const bool uses_dhcp = vm.declared && vm.declared->addressing == Addressing::dhcp;
  if (!vm.may_be_booting && !uses_dhcp) return {0};
  return unused_arp_sender_addresses(network.cidr);
}

std::string judge_replies(const std::set<std::uint64_t>& macs, const ProbeTarget& vm,
                          const std::string& bridge) {
  if (macs.empty()) {
    return "it does not answer at " + vm.address + " on the bridge " + bridge +
           ". Check the guest's network settings with: agentctl console " + vm.instance.value;
  }
  const auto foreign = find_foreign_mac(macs, vm, bridge);
  if (!foreign) return {};
  return "another system (" + print_mac(*foreign) + ") uses its address " + vm.address +
         ". Give one of the two another address";
}

}  // namespace

std::string BridgeProbe::check_uplinks(const std::string& bridge) {
  if (!is_interface(bridge)) return "the bridge " + bridge + " does not exist";
  const long flags = read_interface_number(bridge, "flags");
  if (flags >= 0 && (flags & 1) == 0) return "the bridge " + bridge + " is down";  // IFF_UP
  const std::set<std::string> uplinks = find_uplinks(bridge);
  const std::string names = manifests::join(uplinks, " and ");
  const std::string file = state_directory_.empty() ? "" : state_directory_ + "/uplinks-" + bridge;
  if (!last_uplinks_.contains(bridge)) last_uplinks_[bridge] = file_text(file);
  std::string& last = last_uplinks_[bridge];
  if (std::ranges::any_of(uplinks, is_physical)) {
    if (last != names && !file.empty()) (void)guarded([&] { write_whole_file(file, names); });
    last = names;
  } else if (!last.empty() && uplinks.empty()) {
    return "the uplink " + last + " has left the bridge " + bridge +
           " (if that is intended, delete " + file + " and restart agentd)";
  }
  if (uplinks.empty() || std::ranges::any_of(uplinks, forwards)) return {};
  return "the uplink " + names + " of the bridge " + bridge + " is down";
}

NetworkFindings BridgeProbe::probe(const NetworkQuery& request) {
  const auto can_probe = [](const NetworkConfig* network) {
    return network != nullptr && network->probe && interface_kind(network->bridge) == "bridge";
  };
  const std::vector<NetworkConfig> networks = networks_.list();
  NetworkFindings result;
  for (auto& [key, fault] : firewall_.probe(networks)) {
    NetworkFindings::Network& found = result.networks[key];
    found.conntrack_is_full = !fault.empty() && is_conntrack_table_nearly_full();
    if (found.conntrack_is_full)
      fault += ", or the host's conntrack table is full (raise net.netfilter.nf_conntrack_max)";
    found.firewall = std::move(fault);
  }
  NeighborRequests all;
  std::map<std::string, Neighbor> gateways;
  for (const NetworkConfig& network : networks) {
    result.networks[network.key()].name = network.name;
    result.networks[network.key()].gateway = network.gateway;
    std::string& fault = result.networks[network.key()].uplink_fault;
    if (network.probe) fault = check_uplinks(network.bridge);
    if (fault.empty() && network.vlan != 0) {
      fault = vlan_problem(network.bridge, network.vlan);
      if (!fault.empty()) continue;  // No answer of the gateway could make up for that.
    }
    if (!request.sends_arp && fault.empty()) continue;
    const auto gateway = parse_address(network.gateway);
    if (!gateway || !can_probe(&network) || is_own_address(network.gateway)) continue;
    all[gateways[network.cidr] = {network.bridge, network.vlan, *gateway}] = {0};
  }
  std::map<const ProbeTarget*, Neighbor> vms;
  // The host does not answer its own probes, so they cannot find its own addresses.
  const auto own = request.targets.empty() ? std::set<std::string>{} : all_own_addresses();
  for (const ProbeTarget& vm : request.targets) {
    const Interface interface = vm.declared.value_or(Interface{.addresses = {vm.address}});
    const NetworkConfig* network = network_of(networks, interface);
    const auto address = parse_address(vm.address);
    if (!can_probe(network) || vm.ports.empty() || !address) continue;
    if (own.contains(vm.address)) {
      result.targets[vm.instance] =
          "its host uses its address " + vm.address + ". Give one of the two another address";
    } else if (std::ranges::count(vm.ports, network->bridge, &BridgePort::bridge) > 0) {
      all[vms[&vm] = {network->bridge, vlan_of(interface, *network), *address}] =
          senders_for(vm, *network);
    } else {
      result.targets[vm.instance] = "its address " + vm.address + " belongs on the bridge " +
                                    network->bridge + ", but it is attached to " +
                                    vm.ports.front().bridge + ". Stop and start its resource";
    }
  }
  for (const auto& [vm, target] : vms)
    if (vm->seeks_conflicts) last_replies_.erase(target);
  const NeighborReplies replies =
      neighbors_.ask(all, NeighborProbe::default_attempts, last_replies_);
  if (last_replies_.size() > remembered_neighbors_max) last_replies_.clear();
  for (const auto& [target, macs] : replies) last_replies_[target] = macs;
  for (const auto& [cidr, target] : gateways) {
    if (!replies.contains(target)) continue;
    NetworkFindings::Network& found = result.networks[cidr];
    const bool answers = !replies.at(target).empty();
    if (answers && found.uplink_fault.empty() &&
        is_behind_vm_port(replies.at(target), target.bridge)) {
      // A gateway behind a VM's port answers even if the switch port is dead, so this host has no
      // gateway to judge by.
      found.gateway.clear();
      found.gateway_is_local = true;
    } else if (!answers || found.uplink_fault.empty()) {
      found.gateway_answers = answers;
    } else if (value_or(last_uplinks_, target.bridge).empty()) {
      // The real uplink may be a port that looks like a VM's, such as the tap of a VPN. The gateway
      // may also be a VM of this host, so its answer is no evidence against other hosts.
      found.uplink_fault.clear();
    }
  }
  for (const auto& [vm, target] : vms) {
    if (!replies.contains(target)) continue;
    result.targets[vm->instance] = judge_replies(replies.at(target), *vm, target.bridge);
    if (replies.at(target).empty()) result.silent.insert(vm->instance);
  }
  return result;
}

}  // namespace cierzo::bridge
