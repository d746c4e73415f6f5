// The cloud gateway of a real host: a small router in a network namespace of its own. It changes
// neither the host's forwarding settings nor its main routing table. (rule 27: cloud gateway)
//
//   host                                  namespace
//   guest bridge -- one veth per peer --  has the peer's MAC, answers ARP for its address
//   169.254.77.1 -- veth --------------   169.254.77.2; carries the agent's SSH connections
//   UDP socket   ----------------------   the WireGuard interface, with a route to each peer
//
// One idle process keeps the namespace alive. It ends when the guard kills it or the agent's end
// closes its standard input, and the kernel then deletes all of the interfaces.
//
// It needs iproute2, util-linux and wireguard-tools, and wireguard-go if the kernel has no
// WireGuard.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "resources/cloud/gateway_driver.hpp"
#include "resources/model/network/network.hpp"
#include "resources/providers/host_networks.hpp"

namespace cierzo::wireguard {

// `directory` receives the peers' SSH logins. Nothing is created before the first open().
[[nodiscard]] std::unique_ptr<GatewayDriver> make_gateway(HostNetworks networks,
                                                          std::string directory);

}  // namespace cierzo::wireguard
