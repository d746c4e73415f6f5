#include "resources/lab/isolation.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/ipv4.hpp"

namespace cierzo {
namespace {

// `ether type` sees a VLAN tag, whereas `ip` and `arp` would look behind it. 0x8035 is RARP, with
// which QEMU announces a VM after a live migration. A DHCP client has no address yet.
constexpr std::string_view port_rules = R"(  chain from_{port} {{
    ether saddr != {mac} drop
    ether type 0x8035 accept
    ether type != {{ ip, arp }} drop
    arp saddr ether != {mac} drop
    arp saddr ip != {address} drop
    arp daddr ip {{ {allowed} }} accept
    arp daddr ip {{ {blocked} }} drop
    ip saddr 0.0.0.0 ip daddr 255.255.255.255 udp sport 68 udp dport 67 accept
    ip saddr != {address} drop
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

// Frames for link-local groups, such as those of STP, skip `prerouting` and pass only `input`.
constexpr std::string_view table_rules = R"(table bridge {table}
delete table bridge {table}
table bridge {table} {{
{ports}  chain from_seat {{
{from}    drop
  }}
  chain to_seat {{
{to}    drop
  }}
  chain prerouting {{
    type filter hook prerouting priority -300; iifname "{prefix}*" goto from_seat
  }}
  chain input {{
    type filter hook input priority -300; iifname "{prefix}*" goto from_seat
  }}
  chain postrouting {{
    type filter hook postrouting priority 300; oifname "{prefix}*" goto to_seat
  }}
}}
)";

bool is_address(const std::string& text) { return parse_ipv4(text).has_value(); }

// nft runs as root, and the texts come from a peer or from a VM's metadata.
bool is_well_formed(const PortFilter& filter) {
  const auto is_range = [](const std::string& text) {
    const std::size_t dash = text.find('-');
    const auto first = parse_ipv4(text.substr(0, dash)), last = parse_ipv4(text.substr(dash + 1));
    return first && last && *first <= *last;
  };
  const SeatIsolation& isolation = filter.isolation;
  return parse_mac(filter.mac) && is_address(filter.address) && !isolation.allowed.empty() &&
         !isolation.blocked.empty() && std::ranges::all_of(isolation.allowed, is_address) &&
         std::ranges::all_of(isolation.blocked, is_range);
}

// nft refuses a set whose ranges overlap, and a range of one address.
std::string merged_ranges(const std::vector<std::string>& texts) {
  std::map<std::uint32_t, std::uint32_t> ends;  // By first address.
  for (const std::string& text : texts) {
    const std::size_t dash = text.find('-');
    std::uint32_t& end = ends[parse_ipv4(text.substr(0, dash)).value_or(0)];
    end = std::max(end, parse_ipv4(text.substr(dash + 1)).value_or(0));
  }
  std::vector<std::string> ranges;
  for (auto at = ends.begin(); at != ends.end();) {
    auto [first, last] = std::pair(at->first, at->second);
    for (++at; at != ends.end() && at->first - 1 <= last; ++at) last = std::max(last, at->second);
    ranges.push_back(print_ipv4(first) + (first == last ? "" : "-" + print_ipv4(last)));
  }
  return manifests::join(ranges, ", ");
}

}  // namespace

std::string seat_port(const InstanceName& instance) {
  // The name of an interface has at most 15 characters.
  return std::string(seat_port_prefix) + sha256(instance.value).substr(0, 12);
}

std::string isolation_ruleset(const std::map<InstanceName, PortFilter>& filters) {
  std::string ports, from, to;
  for (const auto& [instance, filter] : filters) {
    if (!is_well_formed(filter)) continue;
    const std::string port = seat_port(instance);
    ports += fmt::format(port_rules, fmt::arg("port", port), fmt::arg("mac", filter.mac),
                         fmt::arg("address", filter.address),
                         fmt::arg("allowed", manifests::join(filter.isolation.allowed, ", ")),
                         fmt::arg("blocked", merged_ranges(filter.isolation.blocked)));
    from += fmt::format("    iifname \"{0}\" goto from_{0}\n", port);
    to += fmt::format("    oifname \"{0}\" goto to_{0}\n", port);
  }
  return fmt::format(table_rules, fmt::arg("table", isolation_table), fmt::arg("ports", ports),
                     fmt::arg("from", from), fmt::arg("to", to),
                     fmt::arg("prefix", seat_port_prefix));
}

}  // namespace cierzo
