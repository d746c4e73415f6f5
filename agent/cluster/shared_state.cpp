#include "agent/cluster/shared_state.hpp"

#include <algorithm>
#include <cstdlib>

#include "agent/cluster/catalog_view.hpp"
#include "agent/config/address.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

api::TokenRecord token_record(const ApiToken& token) {
  api::TokenRecord record;
  record.set_name(token.name);
  record.set_role(token.role);
  record.set_sha256(token.sha256);
  api::append(*record.mutable_resources(), token.resources);
  record.set_expires_at(static_cast<double>(token.expires_at));
  record.set_created_at(static_cast<double>(token.created_at));
  record.set_created_by(token.created_by);
  return record;
}

ApiToken token_of_record(const api::TokenRecord& record) {
  return {record.name(),
          record.role(),
          record.sha256(),
          {record.resources().begin(), record.resources().end()},
          static_cast<std::int64_t>(api::to_integer(record.expires_at())),
          static_cast<std::int64_t>(api::to_integer(record.created_at())),
          record.created_by()};
}

void add_instance(api::SharedState& message, const InstanceName& name,
                  const InstanceAddresses& declared) {
  api::SharedState::Instance& instance = *message.add_instances();
  instance.set_name(name.value);
  api::append(*instance.mutable_allowed_addresses(), declared.allowed);
  for (const Interface& interface : declared.interfaces) {
    api::SharedState::Port& port = *instance.add_ports();
    port.set_network(interface.network);
    port.set_uses_dhcp(interface.addressing == Addressing::dhcp);
    api::append(*port.mutable_addresses(), interface.addresses);
    port.set_mac(interface.mac);
    port.set_vlan(interface.vlan);
  }
}

InstanceAddresses addresses_of_record(const api::SharedState::Instance& instance) {
  InstanceAddresses declared{.allowed = {std::from_range, instance.allowed_addresses()}};
  for (const api::SharedState::Port& port : instance.ports()) {
    declared.interfaces.push_back({port.network(),
                                   port.uses_dhcp()           ? Addressing::dhcp
                                   : port.addresses().empty() ? Addressing::unmanaged
                                                              : Addressing::fixed,
                                   {std::from_range, port.addresses()},
                                   port.mac(),
                                   port.vlan()});
  }
  return declared;
}

}  // namespace

bool ApiToken::expires_soon(std::int64_t now) const {
  constexpr std::int64_t day = std::int64_t{24} * 3600;
  const std::int64_t lifetime = expires_at - created_at;
  return lifetime > day && now < expires_at && expires_at - now <= std::min(lifetime / 4, 21 * day);
}

std::string encode_api_token(const ApiToken& token) {
  return token_record(token).SerializeAsString();
}

std::vector<ApiToken> api_tokens(const election::Catalog& catalog) {
  std::vector<ApiToken> tokens;
  for (const auto& [name, record] : records_under<api::TokenRecord>(catalog, api_token_prefix))
    tokens.push_back(token_of_record(record));
  return tokens;
}

std::vector<std::string> notify_target_records(const election::Catalog& catalog) {
  std::vector<std::string> records;
  for (const CatalogEntry& entry : entries_under(catalog, notify_target_prefix))
    records.push_back(entry.value);
  return records;
}

std::string encode_shared_state(const SharedState& state) {
  api::SharedState message;
  for (const auto& [id, addresses] : state.addresses) {
    api::SharedState::Host& host = *message.add_hosts();
    host.set_id(id.value);
    api::append(*host.mutable_addresses(), addresses);
  }
  for (const ApiToken& token : state.tokens) *message.add_tokens() = token_record(token);
  for (const std::string& target : state.notify_targets) message.add_notify_targets(target);
  message.set_networks(state.networks);
  message.set_login_epoch(state.login_epoch);
  for (const auto& [key, value] : state.settings) {
    api::SettingRow& row = *message.add_settings();
    row.set_key(key);
    row.set_value(value);
  }
  for (const auto& [name, declared] : state.instances) add_instance(message, name, declared);
  return message.SerializeAsString();
}

SharedState decode_shared_state(const std::string& text) {
  SharedState state;
  api::SharedState message;
  if (!message.ParseFromString(text)) return state;
  for (const api::SharedState::Host& host : message.hosts())
    state.addresses[{host.id()}].assign(host.addresses().begin(), host.addresses().end());
  for (const api::TokenRecord& record : message.tokens())
    state.tokens.push_back(token_of_record(record));
  state.notify_targets.assign(message.notify_targets().begin(), message.notify_targets().end());
  state.networks = message.networks();
  state.login_epoch = message.login_epoch();
  for (const api::SettingRow& row : message.settings()) state.settings[row.key()] = row.value();
  for (const api::SharedState::Instance& instance : message.instances())
    state.instances[{instance.name()}] = addresses_of_record(instance);
  return state;
}

std::string shared_state_digest(const std::string& text) {
  return text.empty() ? "" : sha256(text).substr(0, 32);
}

ProtectedHosts protected_hosts(const election::Members& members, const SharedState& state) {
  ProtectedHosts cluster{.instances = state.instances};
  for (const election::Member& member : members.all()) {
    HostAddresses& host = cluster.hosts[member.id];
    for (const std::string& address : member.addresses()) {
      const auto endpoint = endpoint_of(address);
      if (!endpoint) continue;
      host.configured.push_back(host_of(*endpoint));
      cluster.ports.insert(
          static_cast<std::uint16_t>(std::atoi(endpoint->c_str() + endpoint->rfind(':') + 1)));
    }
    if (const auto known = state.addresses.find(member.id); known != state.addresses.end())
      host.reported = known->second;
  }
  return cluster;
}

}  // namespace cierzo
