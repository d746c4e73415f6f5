// Asks who has an address, with ARP or IPv6 neighbor solicitations. The host needs no address in
// the network. One thread at a time may use an object.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/common/ip_address.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::bridge {

struct Neighbor {
  std::string bridge;
  int vlan = 0;
  IpPrefix address;
  auto operator<=>(const Neighbor&) const = default;
};

// The sender addresses of the ARP requests for each IPv4 target. The sender 0.0.0.0 makes it a
// probe (RFC 5227, section 2.1.1), which changes no ARP cache.
using NeighborRequests = std::map<Neighbor, std::vector<std::uint32_t>>;
using NeighborReplies = std::map<Neighbor, std::set<std::uint64_t>>;  // The MACs that replied.

// Returns unused sender addresses for ARP requests. Some guests mistake a probe from 0.0.0.0 for an
// address conflict, and they differ in which senders they accept. `cidr` may be empty.
[[nodiscard]] std::vector<std::uint32_t> unused_arp_sender_addresses(const std::string& cidr);

class NeighborProbe {
 public:
  static constexpr int default_attempts = 5;

  // Repeats the requests without a reply. It waits 0.2 s if all targets reply, and otherwise 0.2 s
  // for each attempt. A target has no entry if its request could not be sent, for example without
  // CAP_NET_RAW. If exactly one MAC address is `expected` of a target, the first request goes only
  // there (RFC 1122, section 2.3.2.1; RFC 6085). All other requests are broadcast.
  [[nodiscard]] NeighborReplies ask(const NeighborRequests& requests,
                                    int attempts = default_attempts,
                                    const NeighborReplies& expected = {});

 private:
  // A descriptor that carries Ethernet frames: a packet socket on the bridge, or a tap device in a
  // VLAN. A tap does not expose the host to that VLAN, and disappears with its descriptor.
  struct Wire {
    UniqueFd fd{};
    std::uint64_t mac = 0;
    std::string tap{};
  };
  using Link = std::pair<std::string, int>;

  [[nodiscard]] static Wire open_bridge(const std::string& bridge);
  [[nodiscard]] static Wire open_vlan(const Link& link);
  void open_wires(const NeighborRequests& requests);
  void receive(NeighborReplies& replies) const;

  // Taps stay open, because a new port of a bridge with STP forwards nothing for half a minute.
  std::map<Link, Wire> wires_;
};

}  // namespace cierzo::bridge
