#include "resources/filter/ruleset.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

constexpr std::string_view vm_tap_prefix = "czv", seat_tap_prefix = "czs";
constexpr std::pair<std::uint32_t, std::uint32_t> default_agent_port{7400, 7400},
    default_replica_ports{7700, 7899};

// `ether type` sees a VLAN tag, whereas `meta protocol` looks behind it. 0x8035 is RARP, with
// which QEMU announces a VM after a live migration. A DHCP client has no address yet.
constexpr std::string_view seat_rules = R"(  chain from_{port} {{
    ether saddr != {mac} goto rejected
    ether type 0x8035 accept
    ether type != {{ ip, arp }} drop
    arp saddr ether != {mac} goto rejected
    arp saddr ip 0.0.0.0 drop
    arp saddr ip != {address} goto rejected
    arp daddr ip {{ {allowed} }} accept
    arp daddr ip {{ {blocked} }} drop
    ip saddr 0.0.0.0 ip daddr 255.255.255.255 udp sport 68 udp dport 67 accept
    ip saddr 0.0.0.0 drop
    ip saddr != {address} goto rejected
    ip daddr {{ {allowed} }} accept
    ip daddr {{ {blocked} }} drop
    meta protocol ip ether daddr & 01:00:00:00:00:00 == 01:00:00:00:00:00 drop
    accept
  }}
  chain to_{port} {{
    ether type != {{ ip, arp }} drop
    arp saddr ip {{ {allowed} }} accept
    arp saddr ip {{ {blocked} }} drop
    ip saddr {{ {allowed} }} accept
    ip saddr {{ {blocked} }} drop
    ip saddr 0.0.0.0 drop
    accept
  }}
)";

// Over IPv6 a guest has the addresses that end in the EUI-64 of its MAC (RFC 4291, appendix A).
// Many guests choose another link-local address, which is not counted as an attack, and from which
// they may join multicast groups. The target of a neighbor advertisement follows 64 bits of header.
// A DHCP server could readdress the hosts.
constexpr std::string_view pinned_rules = R"(  chain from_{port} {{
    ether saddr != {{ {macs} }} goto rejected
    ether type 0x8035 accept
    ether type {{ 0x8100, 0x88a8 }} goto rejected
    ether type != {{ ip, arp, ip6 }} drop
    arp saddr ether != {{ {macs} }} goto rejected
    arp saddr ip != 0.0.0.0 jump source_{port}
{dhcp}    ip saddr 0.0.0.0 udp sport 68 udp dport 67 accept
    ip saddr 0.0.0.0 drop
    udp dport {{ 68, 546 }} goto rejected
    meta protocol ip jump source_{port}
    meta protocol != ip6 accept
    icmpv6 type {{ nd-router-advert, nd-redirect }} goto rejected
    ip6 saddr != :: @nh,128,64 != {eui} jump source_{port}
    icmpv6 type nd-neighbor-advert @th,128,64 != {eui} jump target_{port}
    accept
  }}
  chain source_{port} {{
{sources}    ip6 saddr fe80::/10 icmpv6 type {{ 131, 132, 143 }} return
    ip6 saddr fe80::/10 drop
    {otherwise}
  }}
  chain target_{port} {{
{targets}    goto rejected
  }}
)";

// ARP and neighbor discovery claim an address, so even a router may not send them with that of
// another instance. A neighbor solicitation from `::` would make the owner give its address up.
constexpr std::string_view unpinned_rules = R"(  chain from_{port} {{
    ether saddr != {{ {macs} }} jump macs_{link}
    meta protocol arp goto source_{port}
    meta protocol ip6 icmpv6 type nd-neighbor-advert jump target_{port}
    meta protocol ip6 ip6 saddr :: icmpv6 type nd-neighbor-solicit goto target_{port}
    meta protocol ip6 icmpv6 type 133-137 goto source_{port}
{forwarded}    goto source_{port}
  }}
  chain source_{port} {{
{sources}    goto sources_{link}
  }}
  chain target_{port} {{
{targets}    goto targets_{link}
  }}
)";

constexpr std::string_view link_rules = R"(  chain macs_{link} {{
    ether saddr {{ {macs} }} goto rejected
  }}
  chain sources_{link} {{
    meta protocol arp arp saddr ip {{ {v4} }} goto rejected
    meta protocol ip ip saddr {{ {v4} }} goto rejected
    meta protocol ip6 ip6 saddr {{ {v6} }} goto rejected
  }}
  chain targets_{link} {{
    @th,64,128 {{ {targets} }} goto rejected
  }}
)";

// A host ignores a VLAN tag with the ID 0. Each rule therefore begins with `meta protocol`, because
// nft would add `ether type`. A second tag would hide the rest of a frame from the rules. A switch
// may shut its port down when it receives STP. Frames for such link-local groups skip `prerouting`
// and pass only `input`. A router VM forwards packets from the addresses of the hosts, so only
// those that are also addressed to a host are dropped. The cloud gateway routes only a peer's own
// address, so its ports need no rule but that for the hosts' TCP ports. Its link to its own host
// is no bridge port, so the table `inet` repeats that rule.
constexpr std::string_view table_rules = R"(table bridge {table}
{clear}table bridge {table} {{
{counters}  chain rejected {{
{count}    drop
  }}
{ports}  chain discovery {{
{limits}  }}
  chain to_hosts {{
{trusted}    meta protocol ip ip daddr {{ {v4} }} goto rejected
    meta protocol ip6 ip6 daddr {{ {v6} }} goto rejected
  }}
  chain as_dhcp_server {{
{trusted}    goto rejected
  }}
  chain dhcp_requests {{
{requests}  }}
  chain dhcp_replies {{
{replies}  }}
  chain parsed_udp {{
    meta l4proto udp return
    goto rejected
  }}
  chain from_vm {{
    meta protocol ip ip protocol udp jump parsed_udp comment "no UDP rule sees an invalid header"
    ether saddr {{ {macs} }} goto rejected
    ether daddr {{ 01:80:c2:00:00:00, 01:00:0c:cc:cc:cd }} drop
    @ll,96,16 {{ 0x8100, 0x88a8 }} @ll,128,16 {{ 0x8100, 0x88a8 }} goto rejected
    meta protocol arp arp saddr ether {{ {macs} }} goto rejected
    meta protocol arp arp saddr ip {{ {v4} }} goto rejected
    meta protocol arp jump discovery
    meta protocol ip icmp type redirect ip daddr {{ {v4} }} goto rejected
    meta protocol ip6 icmpv6 type 133-137 ip6 saddr {{ {v6} }} goto rejected
    meta protocol ip6 icmpv6 type nd-neighbor-advert @th,64,128 {{ {targets} }} goto rejected
    meta protocol ip6 ip6 saddr :: icmpv6 type 135 @th,64,128 {{ {targets} }} goto rejected
    meta protocol ip6 icmpv6 type 133-137 jump discovery
    tcp dport {{ {tcp_ports} }} jump to_hosts
    meta protocol ip ip saddr {{ {v4} }} jump to_hosts
    meta protocol ip6 ip6 saddr {{ {v6} }} jump to_hosts
{dhcp}{from}    iifname "{seat}*" drop
  }}
  chain to_seat {{
{to}    drop
  }}
  chain prerouting {{
    type filter hook prerouting priority -300
    iifname "{vm}*" goto from_vm
    iifname "{seat}*" goto from_vm
    iifname "{cloud}*" tcp dport {{ {tcp_ports} }} jump to_hosts
  }}
  chain input {{
    type filter hook input priority -300
    ether daddr & ff:ff:ff:ff:ff:f0 != 01:80:c2:00:00:00 accept
    iifname "{vm}*" goto from_vm
    iifname "{seat}*" goto from_vm
  }}
  chain postrouting {{
    type filter hook postrouting priority 300; oifname "{seat}*" goto to_seat
    meta protocol ip udp dport 68 goto dhcp_replies
  }}
}}
table inet {table}
delete table inet {table}
table inet {table} {{
  chain input {{
    type filter hook input priority -10
    iifname "{cloud}*" tcp dport {{ {tcp_ports} }} tcp flags & (syn | ack) == syn drop
{replicas}  }}
}}
)";

std::string hash_of(const InstanceName& instance) { return sha256(instance.value).substr(0, 10); }

// Returns a 128-bit constant.
std::string hexadecimal(const std::array<unsigned char, 16>& bytes) {
  std::string text = "0x";
  for (const unsigned char byte : bytes) text += fmt::format("{:02x}", byte);
  return text;
}

// Single addresses by kind, as the elements of sets. nft runs as root, and the texts come from
// peers, so each is parsed and printed again. A set must not be empty.
struct AddressSets {
  void add(const std::vector<std::string>& texts) {
    for (const std::string& text : texts) {
      const auto prefix = parse_prefix(text);
      if (const auto mac = parse_mac(text)) macs.insert(print_mac(*mac));
      if (!prefix || !prefix->is_address()) continue;
      (prefix->is_v6 ? v6 : v4).insert(prefix->text());
      if (prefix->is_v6) targets.insert(hexadecimal(prefix->bytes));
    }
  }
  std::set<std::string> macs{"00:00:00:00:00:00"}, v4{"127.0.0.1"}, v6{"::1"},
      targets{hexadecimal(parse_prefix("::1")->bytes)};
};

std::string elements(const std::set<std::string>& set) { return manifests::join(set, ", "); }

bool is_address(const std::string& text) { return parse_ipv4(text).has_value(); }

bool is_well_formed(const PortFilter& filter) {
  const auto is_range = [](const std::string& text) {
    const std::size_t dash = text.find('-');
    const auto first = parse_ipv4(text.substr(0, dash)), last = parse_ipv4(text.substr(dash + 1));
    return first && last && *first <= *last;
  };
  const SeatIsolation& isolation = filter.isolation;
  const bool has_address = filter.isolates() ? is_address(filter.address)
                                             : filter.uses_dhcp || parse_address(filter.address);
  return parse_mac(filter.mac) && has_address &&
         isolation.allowed.empty() == isolation.blocked.empty() &&
         std::ranges::all_of(isolation.allowed, is_address) &&
         std::ranges::all_of(isolation.blocked, is_range);
}

// nft refuses a set whose ranges overlap, and a range of one element.
using Ranges = std::multimap<std::uint32_t, std::uint32_t>;
std::string merged_ranges(const Ranges& ends, std::string (*print)(std::uint32_t)) {
  std::vector<std::string> ranges;
  for (auto at = ends.begin(); at != ends.end();) {
    auto [first, last] = std::pair(at->first, at->second);
    for (++at; at != ends.end() && at->first - 1 <= last; ++at) last = std::max(last, at->second);
    ranges.push_back(print(first) + (first == last ? "" : "-" + print(last)));
  }
  return manifests::join(ranges, ", ");
}

std::string seat_chains(const std::string& port, const PortFilter& filter) {
  Ranges blocked;
  for (const std::string& text : filter.isolation.blocked) {
    const std::size_t dash = text.find('-');
    blocked.emplace(parse_ipv4(text.substr(0, dash)).value_or(0),
                    parse_ipv4(text.substr(dash + 1)).value_or(0));
  }
  return fmt::format(seat_rules, fmt::arg("port", port), fmt::arg("mac", filter.mac),
                     fmt::arg("address", filter.address),
                     fmt::arg("allowed", manifests::join(filter.isolation.allowed, ", ")),
                     fmt::arg("blocked", merged_ranges(blocked, print_ipv4)));
}

// The rules that return from a port's chains for the addresses that it may use. The allowed
// networks may overlap, so each gets a rule instead of a place in a set.
struct AllowedRules {
  std::set<std::string> macs;
  std::string sources, targets;
};

AllowedRules allowed_rules(const std::vector<std::string>& allowed) {
  AllowedRules rules;
  for (const std::string& text : allowed) {
    if (const auto mac = parse_mac(text)) rules.macs.insert(print_mac(*mac));
    const auto prefix = parse_prefix(text);
    if (!prefix) continue;
    if (!prefix->is_v6) {
      rules.sources += fmt::format(
          "    meta protocol ip ip saddr {0} return\n"
          "    meta protocol arp arp saddr ip {0} return\n",
          prefix->text());
      continue;
    }
    std::array<unsigned char, 16> mask{};
    for (int bit = 0; bit < prefix->length; ++bit)
      mask[static_cast<std::size_t>(bit / 8)] |= static_cast<unsigned char>(0x80 >> bit % 8);
    rules.sources += "    meta protocol ip6 ip6 saddr " + prefix->text() + " return\n";
    rules.targets += fmt::format("    @th,64,128 & {} == {} return\n", hexadecimal(mask),
                                 hexadecimal(prefix->bytes));
  }
  return rules;
}

std::string link_name(const GuestLink& link) {
  return fmt::format("{}_{}", sha256(link.bridge).substr(0, 10), link.vlan);
}

std::string link_chains(const GuestLink& link, const std::vector<std::string>& addresses) {
  AddressSets sets;
  sets.add(addresses);
  return fmt::format(link_rules, fmt::arg("link", link_name(link)),
                     fmt::arg("macs", elements(sets.macs)), fmt::arg("v4", elements(sets.v4)),
                     fmt::arg("v6", elements(sets.v6)),
                     fmt::arg("targets", elements(sets.targets)));
}

// A packet that the guest has tagged itself is for another link, to which it may be routing. The
// IDs 0 and 1 can stand for the untagged link.
std::string unpinned_chains(const std::string& port, const GuestLink& link,
                            const UnpinnedPorts& vm) {
  AllowedRules allowed = allowed_rules(vm.allowed);
  allowed.macs.insert("00:00:00:00:00:00");  // A set must not be empty.
  const char* forwarded = vm.may_forward   ? "    accept\n"
                          : link.vlan == 0 ? "    vlan id > 1 accept\n"
                                           : "";
  return fmt::format(unpinned_rules, fmt::arg("port", port), fmt::arg("link", link_name(link)),
                     fmt::arg("macs", elements(allowed.macs)), fmt::arg("sources", allowed.sources),
                     fmt::arg("targets", allowed.targets), fmt::arg("forwarded", forwarded));
}

std::string pinned_chain(const std::string& port, const PortFilter& filter, const Leases& leases,
                         bool is_trusted) {
  std::vector<std::string> allowed = filter.further;
  allowed.resize(std::min(allowed.size(), allowed_addresses_max + 2 * interfaces_max));
  allowed.insert(allowed.end(), {filter.mac, filter.address});
  for (const std::string& owner : filter.leases) allowed.push_back(value_or(leases, owner).address);
  const auto [macs, sources, targets] = allowed_rules(allowed);
  const std::uint64_t mac = parse_mac(filter.mac).value_or(0);
  const std::string eui = fmt::format("0x{:06x}fffe{:06x}", (mac >> 24) ^ 0x020000, mac & 0xffffff);
  // A client whose lease this host has missed must be able to renew it. Its other packets are no
  // attack.
  std::string dhcp =
      filter.uses_dhcp ? "    meta protocol ip udp sport 68 udp dport 67 accept\n" : "";
  const bool awaits_lease = filter.uses_dhcp && !leases.contains(filter.mac);
  if (is_trusted && !filter.dhcp_servers.empty())
    dhcp += "    meta protocol ip udp dport 68 goto source_" + port + "\n";
  return fmt::format(pinned_rules, fmt::arg("port", port), fmt::arg("macs", elements(macs)),
                     fmt::arg("sources", sources), fmt::arg("targets", targets),
                     fmt::arg("eui", eui), fmt::arg("dhcp", dhcp),
                     fmt::arg("otherwise", awaits_lease ? "drop" : "goto rejected"));
}

std::string ipv4_elements(const std::vector<std::string>& texts) {
  AddressSets sets;
  sets.add(texts);
  return elements(sets.v4);
}

// The offsets of the DHCP fields `op`, `yiaddr`, `giaddr` and `chaddr` count from the UDP header.
// A pinned guest may ask only for its own MAC addresses, or it could release the leases of others.
std::string dhcp_request_rules(const std::string& port, const PortFilter& filter) {
  std::set<std::string> macs{fmt::format("{:#x}", parse_mac(filter.mac).value_or(0))};
  for (const std::string& text : filter.further) {
    if (const auto mac = parse_mac(text)) macs.insert(fmt::format("{:#x}", *mac));
  }
  return fmt::format(
      "    iifname \"{0}\" @th,256,32 0 @th,288,48 {{ {1} }} return\n"
      "    iifname \"{0}\" goto rejected\n",
      port, elements(macs));
}

// A guest would be cut off with a lease that no agent has stored, so only renewals pass directly.
std::string dhcp_reply_rules(const std::string& port, const PortFilter& filter,
                             const FilterInput& input) {
  const std::string is_new =
      fmt::format("oifname \"{}\" @th,288,48 {:#x} @th,192,32 != 0 @th,192,32 != {:#x}", port,
                  parse_mac(filter.mac).value_or(0),
                  parse_ipv4(value_or(input.leases, filter.mac).address).value_or(0));
  return fmt::format(
      "    oifname \"{0}\" meta protocol ip ip saddr != {{ {1} }} drop\n"
      "    {2} limit rate 10/second burst 20 packets log prefix \"{0}\" group {3}\n"
      "    {2} drop\n",
      port, ipv4_elements(filter.dhcp_servers), is_new, dhcp_log_group);
}

// Leases are learned from the source address of a reply, so no other VM may send one in the name of
// a server, neither directly nor through a relay.
std::string dhcp_server_rules(const FilterInput& input) {
  if (input.dhcp_servers.empty()) return {};
  return fmt::format(
      "    meta protocol ip ip saddr {{ {} }} udp dport 68 jump as_dhcp_server\n"
      "    meta protocol ip udp dport 67 @th,64,8 2 jump as_dhcp_server\n"
      "    meta protocol ip udp dport 67 jump dhcp_requests\n",
      ipv4_elements(input.dhcp_servers));
}

std::string protected_ports(const FilterInput& input) {
  Ranges ports{default_agent_port, default_replica_ports};
  for (const std::uint16_t port : input.cluster.ports) ports.emplace(port, port);
  if (input.first_port != 0) ports.emplace(input.first_port, input.last_port);
  return merged_ranges(ports, [](std::uint32_t port) { return std::to_string(port); });
}

// The primary may send from any of its addresses. While those are unknown, the port stays open.
std::string replica_rules(const FilterInput& input) {
  std::string rules;
  for (const auto& [port, peer] : input.replicas) {
    for (const auto& [id, host] : input.cluster.hosts) {
      if (host.reported.empty() || std::ranges::count(host.configured, peer) == 0) continue;
      AddressSets sources{{}, {"0.0.0.0"}, {"::"}};
      sources.add(host.configured);
      sources.add(host.reported);
      rules += fmt::format(
          "    tcp dport {0} ip saddr {{ {1} }} accept\n"
          "    tcp dport {0} ip6 saddr {{ {2} }} accept\n",
          port, elements(sources.v4), elements(sources.v6));
    }
    if (rules.contains(fmt::format("dport {} ", port)))
      rules += fmt::format("    tcp dport {} drop\n", port);
  }
  return rules;
}

// Returns the commands that empty the bridge table. A counter that is deleted takes with it the
// packets that were dropped since it was last read, so those of the remaining VMs are kept.
// Each deletion follows an `add`, so that it cannot fail.
std::string clear_table(const FilterInput& input, const std::optional<FilterInput>& loaded) {
  if (!loaded) return fmt::format("delete table bridge {}\n", filter_table);
  std::string commands = fmt::format("flush table bridge {}\n", filter_table);
  const auto delete_chains = [&](std::initializer_list<const char*> kinds, const std::string& of) {
    for (const char* kind : kinds) {
      commands += fmt::format("add chain bridge {0} {1}_{2}\ndelete chain bridge {0} {1}_{2}\n",
                              filter_table, kind, of);
    }
  };
  for (const auto& [instance, vm] : loaded->unpinned) {
    for (const auto& [number, link] : vm.links)
      delete_chains({"from", "source", "target"}, tap_name(instance, number, false));
  }
  for (const auto& [link, addresses] : loaded->declared)
    delete_chains({"macs", "sources", "targets"}, link_name(link));
  for (const auto& [instance, filters] : loaded->vms) {
    const auto next = input.vms.find(instance);
    if (next == input.vms.end())
      commands += fmt::format("add counter bridge {0} {1}\ndelete counter bridge {0} {1}\n",
                              filter_table, drop_counter_name(instance));
    if (next != input.vms.end() && next->second == filters) continue;
    for (const auto& [number, filter] : filters) {
      delete_chains({"from", "to", "source", "target"},
                    tap_name(instance, number, filter.isolates()));
    }
  }
  return commands;
}

}  // namespace

std::string tap_name(const InstanceName& instance, int number, bool is_seat) {
  // The name of an interface has at most 15 characters.
  return fmt::format("{}{}{:02}", is_seat ? seat_tap_prefix : vm_tap_prefix, hash_of(instance),
                     number);
}

bool is_filtered_tap(std::string_view name) {
  return name.starts_with(vm_tap_prefix) || name.starts_with(seat_tap_prefix);
}

std::optional<int> tap_number(const InstanceName& instance, std::string_view name) {
  if (name.size() < 2) return std::nullopt;
  const int number = (name[name.size() - 2] - '0') * 10 + (name.back() - '0');
  return name == tap_name(instance, number, false) ? std::optional(number) : std::nullopt;
}

std::string drop_counter_name(const InstanceName& instance) { return "vm_" + hash_of(instance); }

std::string filter_ruleset(const FilterInput& input, const std::optional<FilterInput>& loaded) {
  std::string counters, count, limits, trusted, ports, to, requests, replies;
  std::vector<std::string> verdicts;
  for (const auto& [instance, filters] : input.vms) {
    const bool is_seat = !filters.empty() && filters.begin()->second.isolates();
    const bool is_trusted = input.trusted.contains(instance);
    const std::string first = tap_name(instance, 0, is_seat), counter = drop_counter_name(instance);
    const std::string any_port = "    iifname \"" + first.substr(0, first.size() - 2) + "*\" ";
    counters += "  counter " + counter + " { }\n";
    count += any_port + "counter name " + counter + " drop\n";
    // A flood of ARP or neighbor discovery would fill the hosts' neighbor tables.
    limits += any_port + "limit rate over 200/second burst 1000 packets goto rejected\n";
    if (is_trusted) trusted += any_port + "return\n";
    for (const auto& [number, filter] : filters) {
      const std::string port = tap_name(instance, number, is_seat);
      const bool is_usable = is_well_formed(filter);
      verdicts.push_back("\"" + port + "\" : " + (is_usable ? "goto from_" + port : "drop"));
      if (!is_usable) continue;
      ports += is_seat ? seat_chains(port, filter)
                       : pinned_chain(port, filter, input.leases, is_trusted);
      if (is_seat) to += fmt::format("    oifname \"{0}\" goto to_{0}\n", port);
      if (!is_trusted && !filter.dhcp_servers.empty()) requests += dhcp_request_rules(port, filter);
      if (filter.uses_dhcp) replies += dhcp_reply_rules(port, filter, input);
    }
  }
  for (const auto& [instance, vm] : input.unpinned) {
    for (const auto& [number, link] : vm.links) {
      const std::string port = tap_name(instance, number, false);
      verdicts.push_back(fmt::format("\"{0}\" : goto from_{0}", port));
      ports += unpinned_chains(port, link, vm);
    }
  }
  for (const auto& [link, addresses] : input.declared) ports += link_chains(link, addresses);
  const std::string from =
      verdicts.empty() ? "" : "    iifname vmap { " + manifests::join(verdicts, ", ") + " }\n";
  AddressSets hosts;
  hosts.add(input.own_addresses);
  for (const auto& [id, host] : input.cluster.hosts) {
    hosts.add(host.configured);
    hosts.add(host.reported);
  }
  return fmt::format(
      table_rules, fmt::arg("table", filter_table), fmt::arg("clear", clear_table(input, loaded)),
      fmt::arg("counters", counters), fmt::arg("count", count), fmt::arg("limits", limits),
      fmt::arg("trusted", trusted), fmt::arg("ports", ports), fmt::arg("from", from),
      fmt::arg("to", to), fmt::arg("macs", elements(hosts.macs)),
      fmt::arg("v4", elements(hosts.v4)), fmt::arg("v6", elements(hosts.v6)),
      fmt::arg("targets", elements(hosts.targets)), fmt::arg("tcp_ports", protected_ports(input)),
      fmt::arg("vm", vm_tap_prefix), fmt::arg("seat", seat_tap_prefix),
      fmt::arg("cloud", cloud_port_prefix), fmt::arg("replicas", replica_rules(input)),
      fmt::arg("dhcp", dhcp_server_rules(input)), fmt::arg("requests", requests),
      fmt::arg("replies", replies));
}

}  // namespace cierzo
