// The command for the cloud gateway: the one host that connects cloud instances to the guest
// networks. (rule 27: cloud gateway)
#pragma once
#include <string>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The subject of the gateway's actions. No instance has this name, since theirs end in a number.
inline const InstanceName gateway_name{"cloud-gateway"};

inline constexpr int tunnel_port = 51820;  // UDP, on the cloud instances.

// A cloud instance as the gateway needs it.
struct GatewayPeer {
  InstanceName instance;
  Incarnation incarnation;
  std::string address, mac;  // The gateway uses both on the guest network, in its place.
  std::string endpoint;      // The IPv4 address that the gateway dials.
  std::string tunnel_key;    // Public.
  std::string launch_id;     // The guest has it in a file, by which SSH recognizes it.
  Ssh ssh;
  std::string preshared_key{};  // Empty, or preshared_key_of() the only ID that may answer.
  bool operator==(const GatewayPeer&) const = default;
};

// Returns a preshared key of WireGuard (Base64) that is made from the cloud's ID of an instance. It
// is no secret. It fails the handshake of a duplicate, which has the same user data but another ID.
// The guest derives it in the same way (cloud/user_data.cpp). (rule 26.10: duplicate instances)
[[nodiscard]] inline std::string preshared_key_of(std::string id) {
  std::erase_if(id, [](char letter) { return letter == '-' || letter == '_'; });
  id.resize(42, 'A');
  return id + "A=";
}

// What a leader remembers while the gateway reaches no cloud instance.
struct GatewaySearch {
  std::vector<HostId> tried{};  // The gateways that reached none, oldest first.
  bool has_current = false;     // The last entry is for the present silence.
};

// Makes the host the gateway for exactly these peers, or ends that. Idempotent. After a failure the
// host is not the gateway.
struct SetGateway {
  static constexpr bool loads_host = false;
  bool open = false;
  Secret private_key{};
  std::vector<GatewayPeer> peers{};  // By name.
};

}  // namespace cierzo
