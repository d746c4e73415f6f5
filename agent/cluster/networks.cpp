#include "agent/cluster/networks.hpp"

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo {

api::NetworkRow network_row(const NetworkConfig& network) {
  api::NetworkRow row;
  row.set_name(network.name);
  row.set_cidr(network.cidr);
  row.set_bridge(network.bridge);
  row.set_gateway(network.gateway);
  api::append(*row.mutable_dns(), network.dns);
  row.set_no_probe(!network.probe);
  row.set_vlan(network.vlan);
  api::append(*row.mutable_dhcp_servers(), network.dhcp_servers);
  row.set_range(network.range);
  row.set_of_cluster(network.of_cluster);
  return row;
}

NetworkConfig network_of_row(const api::NetworkRow& row) {
  return {.name = row.name(),
          .cidr = row.cidr(),
          .bridge = row.bridge(),
          .gateway = row.gateway(),
          .dns = {row.dns().begin(), row.dns().end()},
          .probe = !row.no_probe(),
          .vlan = row.vlan(),
          .dhcp_servers = {row.dhcp_servers().begin(), row.dhcp_servers().end()},
          .range = row.range(),
          .of_cluster = row.of_cluster()};
}

std::string encode_networks(const std::vector<NetworkConfig>& networks) {
  api::NetworksRecord record;
  record.set_is_set(true);
  for (const NetworkConfig& network : networks) {
    if (network.of_cluster) *record.add_networks() = network_row(network);
  }
  return record.SerializeAsString();
}

ClusterNetworks decode_networks(const std::string& record) {
  api::NetworksRecord message;
  if (!message.ParseFromString(record) || !message.is_set()) return std::nullopt;
  std::vector<NetworkConfig> networks;
  for (const api::NetworkRow& row : message.networks()) networks.push_back(network_of_row(row));
  return networks;
}

ClusterNetworks stored_networks(const election::Catalog& catalog) {
  return decode_networks(value_or(catalog.entries, networks_key));
}

}  // namespace cierzo
