#include "resources/model/network/network.hpp"

#include <algorithm>
#include <functional>

#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "resources/common/ipv4.hpp"

namespace cierzo {
namespace {

std::uint32_t mask_of(int prefix) {
  return prefix == 0 ? 0 : ~std::uint32_t{0} << (32 - prefix);  // A shift by 32 is undefined.
}

template <class Network>
const Network* narrowest_network(const std::vector<Network>& networks, std::string_view address,
                                 auto to_cidr) {
  const auto wanted = parse_ipv4(address);
  if (!wanted) return nullptr;
  const Network* best = nullptr;
  int best_prefix = -1;
  for (const auto& network : networks) {
    const auto cidr = read_cidr(std::invoke(to_cidr, network));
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
  const std::string_view digits = text.substr(slash + 1);
  const auto prefix = manifests::parse_number<unsigned>(digits);
  if (!address || !prefix || *prefix > 32 || (digits.size() > 1 && digits[0] == '0')) return {};
  const int bits = static_cast<int>(*prefix);
  return Cidr{*address & mask_of(bits), bits};
}

const NetworkConfig* network_of(const std::vector<NetworkConfig>& networks,
                                std::string_view address) {
  return narrowest_network(networks, address, &NetworkConfig::cidr);
}

const std::string* cidr_of(const std::vector<std::string>& cidrs, std::string_view address) {
  return narrowest_network(cidrs, address, std::identity{});
}

const NetworkState& state_of_network(const std::vector<NetworkState>& states,
                                     std::string_view address) {
  static const NetworkState without_fault;
  // Placement asks for every pair of a VM and a host, and faults are rare.
  const auto is_fine = [](const NetworkState& one) { return one.fault.empty() && !one.suspect; };
  if (std::ranges::all_of(states, is_fine)) return without_fault;
  const NetworkState* state = narrowest_network(states, address, &NetworkState::cidr);
  return state ? *state : without_fault;
}

std::string address_error(const ClusterAddresses& cluster, std::string_view address) {
  if (const auto host = cluster.hosts.find(std::string(address)); host != cluster.hosts.end()) {
    return "is the address of host " + host->second;
  }
  const NetworkConfig* network = network_of(cluster.networks, address);
  if (!network) {
    if (cluster.networks.empty() && cluster.cidrs.empty()) return {};
    if (cidr_of(cluster.cidrs, address)) return {};
    const std::string all = manifests::join(cluster.networks, ", ", [](const NetworkConfig& each) {
      return each.name + " " + each.cidr;
    });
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
  const std::string *before = cidr_of(cidrs, from), *after = cidr_of(cidrs, to);
  if (before == after) return {};
  return "network " + (before ? *before : "of " + std::string(from)) + " -> " +
         (after ? *after : "of " + std::string(to));
}

GuestNetwork guest_network(const NetworkConfig& network, long mtu) {
  const auto cidr = read_cidr(network.cidr);
  return {cidr ? cidr->prefix : 24, network.gateway, network.dns, mtu};
}

}  // namespace cierzo
