// The command for the cloud gateway: the one host that connects cloud instances to the guest
// networks. (rule 27)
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
  bool operator==(const GatewayPeer&) const = default;
};

// Makes the host the gateway for exactly these peers, or ends that. Idempotent. After a failure the
// host is not the gateway.
struct SetGateway {
  static constexpr bool loads_host = false;
  bool open = false;
  std::string private_key{};
  std::vector<GatewayPeer> peers{};  // By name.
};

}  // namespace cierzo
