// Clouds, launches, the gateway's command, and the `overflow` of a stored resource.
#include "agent/proto/codec.hpp"
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {
namespace {

constexpr const char* cloud_text_too_long = "cloud: a name is too long";

wire::LaunchPhase put_phase(LaunchPhase phase) {
  return phase == LaunchPhase::requested     ? wire::LAUNCH_PHASE_REQUESTED
         : phase == LaunchPhase::launched    ? wire::LAUNCH_PHASE_LAUNCHED
         : phase == LaunchPhase::terminating ? wire::LAUNCH_PHASE_TERMINATING
                                             : wire::LAUNCH_PHASE_TERMINATED;
}

void put_peer(const GatewayPeer& from, wire::GatewayPeer& to) {
  to.set_instance(from.instance.value);
  *to.mutable_incarnation() = codec::put(from.incarnation);
  to.set_address(from.address);
  to.set_mac(from.mac);
  to.set_endpoint(from.endpoint);
  to.set_tunnel_key(from.tunnel_key);
  to.set_launch_id(from.launch_id);
  to.set_ssh_user(from.ssh.user);
  to.set_ssh_key(from.ssh.key);
}

GatewayPeer get_peer(const wire::GatewayPeer& from, Checker& check) {
  check.require(!from.instance().empty() && from.has_incarnation() && !from.launch_id().empty(),
                "cloud: a part of an instance is missing");
  const auto name = [&](const std::string& text) { return check.name(text, cloud_text_too_long); };
  return {InstanceName{name(from.instance())},
          codec::get(from.incarnation(), check),
          name(from.address()),
          name(from.mac()),
          name(from.endpoint()),
          name(from.tunnel_key()),
          name(from.launch_id()),
          {name(from.ssh_user()), from.ssh_key()}};
}

}  // namespace

wire::SetGateway put(const SetGateway& from) {
  wire::SetGateway to;
  to.set_open(from.open);
  to.set_private_key(from.private_key);
  for (const GatewayPeer& peer : from.peers) put_peer(peer, *to.add_peers());
  return to;
}

SetGateway get(const wire::SetGateway& from, Checker& check) {
  SetGateway to{from.open(), check.name(from.private_key(), cloud_text_too_long)};
  for (const wire::GatewayPeer& peer : from.peers()) to.peers.push_back(get_peer(peer, check));
  return to;
}

void put_overflow(const Resource& from, wire::ResourceRecord& to) {
  for (const auto& [role, overflow] : from.overflow) {
    wire::Overflow& one = *to.add_overflow();
    one.set_role(role.value);
    one.set_cloud(overflow.cloud);
    one.set_max(overflow.max);
    one.set_image(overflow.image);
    for (const std::string& type : overflow.types) one.add_types(type);
    one.set_spot(overflow.spot);
    one.set_only(overflow.only);
  }
  for (const std::string& address : from.in_cloud) to.add_in_cloud(address);
}

void get_overflow(const wire::ResourceRecord& from, Resource& to, Checker& check) {
  for (const wire::Overflow& one : from.overflow()) {
    check.require(one.max() > 0 && one.types_size() > 0, "overflow: no max or no types");
    to.overflow[RoleName{check.name(one.role(), cloud_text_too_long)}] = {
        check.name(one.cloud(), cloud_text_too_long),
        one.max(),
        check.name(one.image(), cloud_text_too_long),
        get_names(one.types(), check, cloud_text_too_long),
        one.spot(),
        one.only()};
  }
  for (std::string& address : get_names(from.in_cloud(), check, cloud_text_too_long)) {
    to.in_cloud.insert(std::move(address));
  }
}

}  // namespace cierzo::codec

namespace cierzo {

std::string encode_cloud(const Cloud& cloud) {
  wire::CloudRecord to;
  to.set_name(cloud.name);
  to.set_provider(cloud.provider);
  to.set_region(cloud.region);
  to.set_endpoint(cloud.endpoint);
  for (const std::string& subnet : cloud.subnets) to.add_subnets(subnet);
  to.set_security_group(cloud.security_group);
  to.set_key_id(cloud.credentials.key_id);
  to.set_secret(cloud.credentials.secret);
  to.set_session_token(cloud.credentials.session_token);
  for (const std::string& host : cloud.gateways) to.add_gateways(host);
  to.set_timeout(cloud.timeout.count());
  return to.SerializeAsString();
}

std::optional<Cloud> decode_cloud(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::CloudRecord>(bytes, error, [](auto& from, codec::Checker& check) {
    check.require(!from.name().empty() && from.subnets_size() > 0 && from.timeout() > 0,
                  "cloud: a part is missing");
    return Cloud{from.name(),
                 from.provider(),
                 from.region(),
                 from.endpoint(),
                 {from.subnets().begin(), from.subnets().end()},
                 from.security_group(),
                 {from.key_id(), from.secret(), from.session_token()},
                 {from.gateways().begin(), from.gateways().end()},
                 codec::get_length(from.timeout(), check, "cloud: an impossible timeout")};
  });
}

std::string encode_cloud_identity(const CloudIdentity& identity) {
  wire::CloudIdentityRecord to;
  to.set_owner(identity.owner);
  to.set_private_key(identity.gateway.private_key);
  to.set_public_key(identity.gateway.public_key);
  return to.SerializeAsString();
}

std::optional<CloudIdentity> decode_cloud_identity(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::CloudIdentityRecord>(
      bytes, error, [](auto& from, codec::Checker& check) {
        check.require(!from.owner().empty(), "cloud: no owner");
        return CloudIdentity{from.owner(), {from.private_key(), from.public_key()}};
      });
}

std::string encode_launch(const CloudLaunch& launch) {
  const LaunchRequest& request = launch.request;
  wire::LaunchRecord to;
  codec::put_peer(peer_of(launch), *to.mutable_peer());
  to.set_resource(launch.resource.value);
  to.set_role(launch.role.value);
  to.set_cloud(launch.cloud);
  to.set_phase(codec::put_phase(launch.phase));
  to.set_image(request.image);
  to.set_type(request.type);
  to.set_subnet(request.subnet);
  to.set_security_group(request.security_group);
  to.set_spot(request.spot);
  to.set_user_data(request.user_data);
  codec::put_pairs(request.tags, *to.mutable_tags());
  to.set_replaces(launch.replaces);
  to.set_id(launch.id);
  to.set_zone(launch.zone);
  to.set_launched_at(launch.launched_at);
  to.set_terminated_at(launch.terminated_at);
  return to.SerializeAsString();
}

std::optional<CloudLaunch> decode_launch(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::LaunchRecord>(bytes, error, [](auto& from, codec::Checker& check) {
    const GatewayPeer peer = codec::get_peer(from.peer(), check);
    check.require(from.launched_at() >= 0 && from.terminated_at() >= 0, "launch: a negative time");
    CloudLaunch to;
    to.instance = peer.instance;
    to.resource.value = from.resource();
    to.role.value = from.role();
    to.cloud = from.cloud();
    to.incarnation = peer.incarnation;
    to.address = peer.address;
    to.mac = peer.mac;
    to.phase = codec::get_enum(from.phase(), codec::put_phase, LaunchPhase::terminated, check,
                               "launch: unknown phase");
    to.request = {peer.launch_id,        from.image(),
                  from.type(),           from.subnet(),
                  from.security_group(), from.spot(),
                  from.user_data(),      codec::get_pairs(from.tags(), check)};
    to.tunnel_key = peer.tunnel_key;
    to.ssh = peer.ssh;
    to.replaces = from.replaces();
    to.id = from.id();
    to.zone = from.zone();
    to.endpoint = peer.endpoint;
    to.launched_at = from.launched_at();
    to.terminated_at = from.terminated_at();
    return to;
  });
}

}  // namespace cierzo
