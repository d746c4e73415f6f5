// Finds a firewall of this host that drops bridged packets. The host's own packets, such as health
// checks, never pass the forward hooks. This probe therefore opens TCP connections from one port of
// the bridge to another, as a client does. (docs/design/DEGRADED_HOSTS.md, "Bridged packets")
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "resources/model/network/network.hpp"
#include "resources/providers/bridge/tap.hpp"

namespace cierzo::bridge {

// True above 90 %. With a full table, the kernel drops new connections without any rule.
[[nodiscard]] bool is_conntrack_table_nearly_full();

// One thread at a time may use an object.
class FirewallProbe {
 public:
  // Returns NetworkState::firewall by NetworkConfig::key(). A network has no entry if it could not
  // be probed: it has no Linux bridge with an uplink, its probes are off, or STP still blocks the
  // ports. It blocks for 0.1 s if packets are dropped, and then runs nft.
  [[nodiscard]] std::map<std::string, std::string> probe(
      const std::vector<NetworkConfig>& networks);

 private:
  struct Port {
    Tap tap;
    std::uint64_t mac = 0;  // The random address of the imagined system behind it.
  };
  // The ports for a client and for a VM. The tagged networks of a bridge share one path, because
  // a bridge has only 1,023 ports.
  struct Path {
    Port client, vm;
    int vlan = 0;
  };
  using PathKey = std::pair<std::string, bool>;  // The bridge, and whether the path has a VLAN.

  [[nodiscard]] static Port open_port(const NetworkConfig& network);
  void update_paths(const std::vector<NetworkConfig>& networks);
  [[nodiscard]] static bool send_connection_requests(const Path& path, const NetworkConfig& network,
                                                     std::uint32_t sequence);

  // The paths stay open, because a new port of a bridge with STP forwards nothing for half a
  // minute.
  std::map<PathKey, Path> paths_;
};

}  // namespace cierzo::bridge
