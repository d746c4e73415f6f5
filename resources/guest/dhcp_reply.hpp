// The answers of a DHCP server (RFC 2131) that has one fixed address for each known client. It
// serves the test VMs of a verification, whose network has no router. Pure.
#pragma once
#include <string>
#include <string_view>
#include <vector>

namespace cierzo {

struct DhcpOffer {
  std::string mac;
  std::string address, server;  // IPv4
  int prefix = 24;
};

// Takes the UDP payload of a client, which may be hostile. Returns the payload to broadcast, or an
// empty string for anything but a DISCOVER or a REQUEST of a known client.
[[nodiscard]] std::string make_dhcp_reply(std::string_view request,
                                          const std::vector<DhcpOffer>& offers);

}  // namespace cierzo
