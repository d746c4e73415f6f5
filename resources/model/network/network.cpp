#include "resources/model/network/network.hpp"

#include <algorithm>
#include <charconv>

#include "resources/common/ipv4.hpp"

namespace cierzo {
namespace {

// Parses the whole text as a decimal number up to `most`, without a leading zero.
std::optional<std::uint32_t> read_number(std::string_view text, std::uint32_t most) {
  if (text.empty() || (text.size() > 1 && text.front() == '0')) return std::nullopt;
  std::uint32_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || end != text.data() + text.size() || value > most) return std::nullopt;
  return value;
}

std::uint32_t mask_of(int prefix) {
  return prefix == 0 ? 0 : ~std::uint32_t{0} << (32 - prefix);  // A shift by 32 is undefined.
}

template <class Network>
const Network* narrowest_network(const std::vector<Network>& networks, std::string_view address) {
  const auto wanted = parse_ipv4(address);
  if (!wanted) return nullptr;
  const Network* best = nullptr;
  int best_prefix = -1;
  for (const auto& network : networks) {
    const auto cidr = read_cidr(network.cidr);
    if (!cidr || (*wanted & mask_of(cidr->prefix)) != cidr->address) continue;
    if (cidr->prefix > best_prefix) {
      best = &network;
      best_prefix = cidr->prefix;
    }
  }
  return best;
}

}  // namespace

std::optional<Cidr> read_cidr(std::string_view text) {
  const auto slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  const auto address = parse_ipv4(text.substr(0, slash));
  const auto prefix = read_number(text.substr(slash + 1), 32);
  if (!address || !prefix) return std::nullopt;
  const int bits = static_cast<int>(*prefix);
  return Cidr{*address & mask_of(bits), bits};
}

const NetworkConfig* network_of(const std::vector<NetworkConfig>& networks,
                                std::string_view address) {
  return narrowest_network(networks, address);
}

const NetworkState& state_of_network(const std::vector<NetworkState>& states,
                                     std::string_view address) {
  static const NetworkState without_fault;
  // Placement asks for every pair of a VM and a host, and faults are rare.
  const auto is_fine = [](const NetworkState& one) { return one.fault.empty() && !one.suspect; };
  if (std::ranges::all_of(states, is_fine)) return without_fault;
  const NetworkState* state = narrowest_network(states, address);
  return state ? *state : without_fault;
}

std::string address_error(const ClusterAddresses& cluster, std::string_view address) {
  if (const auto host = cluster.hosts.find(std::string(address)); host != cluster.hosts.end()) {
    return "is the address of host " + host->second;
  }
  const auto known = [&](const std::string& cidr) { return in_network(address, cidr); };
  const NetworkConfig* network = network_of(cluster.networks, address);
  if (!network) {
    if (cluster.networks.empty() && cluster.cidrs.empty()) return {};
    if (std::ranges::any_of(cluster.cidrs, known)) return {};
    std::string all;
    for (const NetworkConfig& each : cluster.networks) {
      all += (all.empty() ? "" : ", ") + each.name + " " + each.cidr;
    }
    return "is in no network of this cluster" + (all.empty() ? all : " (" + all + ")");
  }
  if (network->gateway == address) return "is the gateway of the network " + network->name;
  const auto cidr = read_cidr(network->cidr);
  const auto value = parse_ipv4(address);
  if (!cidr || !value || cidr->prefix > 30) return {};  // These have no reserved addresses.
  if (*value == cidr->address) return "is the address of the network " + network->name + " itself";
  if (*value == (cidr->address | ~mask_of(cidr->prefix))) {
    return "is the broadcast address of the network " + network->name;
  }
  return {};
}

std::string no_network(const std::string& address) {
  return "no network of this host contains " + address +
         "; add one to `networks` in its agentd.yaml";
}

std::string network_difference(const std::vector<std::string>& cidrs, std::string_view from,
                               std::string_view to) {
  if (from.empty() || from == to) return {};
  std::vector<NetworkConfig> networks;
  for (const std::string& cidr : cidrs) networks.emplace_back().cidr = cidr;
  const NetworkConfig *before = network_of(networks, from), *after = network_of(networks, to);
  if (before == after) return {};
  return "network " + (before ? before->cidr : "of " + std::string(from)) + " -> " +
         (after ? after->cidr : "of " + std::string(to));
}

GuestNetwork guest_network(const NetworkConfig& network, long mtu) {
  const auto cidr = read_cidr(network.cidr);
  return {cidr ? cidr->prefix : 24, network.gateway, network.dns, mtu};
}

}  // namespace cierzo
