#include "resources/providers/bridge/arp.hpp"

#include <arpa/inet.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <netinet/if_ether.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <cstring>

#include "resources/os/unique_fd.hpp"

namespace cierzo::bridge {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

// A second holder of an address is further away than the VM, so its reply comes later.
constexpr auto attempt_time = 200ms;
constexpr int attempts = 5;

bool send_request(int socket, const ArpTarget& target, std::uint32_t sender) {
  ifreq interface {};
  if (target.first.size() >= sizeof interface.ifr_name) return false;
  std::memcpy(interface.ifr_name, target.first.data(), target.first.size());
  if (ioctl(socket, SIOCGIFHWADDR, &interface) != 0) return false;
  ether_arp packet{};
  packet.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)};
  std::memcpy(packet.arp_sha, interface.ifr_hwaddr.sa_data, ETH_ALEN);
  const std::uint32_t address = htonl(target.second);
  std::memcpy(packet.arp_tpa, &address, sizeof address);
  sender = htonl(sender);
  std::memcpy(packet.arp_spa, &sender, sizeof sender);
  sockaddr_ll to{};
  to.sll_family = AF_PACKET;
  to.sll_protocol = htons(ETH_P_ARP);
  to.sll_ifindex = static_cast<int>(if_nametoindex(target.first.c_str()));
  to.sll_halen = ETH_ALEN;
  std::memset(to.sll_addr, 0xff, ETH_ALEN);
  return sendto(socket, &packet, sizeof packet, 0, reinterpret_cast<const sockaddr*>(&to),
                sizeof to) == sizeof packet;
}

void receive_reply(int socket, const std::map<int, std::string>& interfaces, ArpReplies& replies) {
  ether_arp packet{};
  sockaddr_ll from{};
  socklen_t size = sizeof from;
  const ssize_t received = recvfrom(socket, &packet, sizeof packet, MSG_DONTWAIT,
                                    reinterpret_cast<sockaddr*>(&from), &size);
  const auto interface = interfaces.find(from.sll_ifindex);
  if (received != sizeof packet || packet.ea_hdr.ar_op != htons(ARPOP_REPLY) ||
      interface == interfaces.end()) {
    return;
  }
  std::uint32_t address = 0;
  std::memcpy(&address, packet.arp_spa, sizeof address);
  std::uint64_t mac = 0;
  for (const std::uint8_t byte : packet.arp_sha) mac = mac << 8 | byte;
  const auto target = replies.find({interface->second, ntohl(address)});
  if (target != replies.end()) target->second.insert(mac);
}

}  // namespace

ArpReplies send_arp_requests(const ArpRequests& requests) {
  ArpReplies replies;
  if (requests.empty()) return replies;
  const UniqueFd socket(::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, htons(ETH_P_ARP)));
  if (!socket) return replies;
  std::map<int, std::string> interfaces;
  const auto is_silent = [](const auto& reply) { return reply.second.empty(); };
  for (int attempt = 0; attempt < attempts; ++attempt) {
    for (const auto& [target, senders] : requests) {
      if (attempt % 2 != 0 || (replies.contains(target) && !replies[target].empty())) continue;
      for (const std::uint32_t sender : senders) {
        if (!send_request(socket.get(), target, sender)) continue;
        replies[target];
        interfaces[static_cast<int>(if_nametoindex(target.first.c_str()))] = target.first;
        receive_reply(socket.get(), interfaces, replies);  // Many would overflow the buffer.
      }
    }
    const auto until = steady_clock::now() + attempt_time;
    for (auto left = attempt_time; left > 0ms;
         left = std::chrono::ceil<std::chrono::milliseconds>(until - steady_clock::now())) {
      pollfd readable{socket.get(), POLLIN, 0};
      if (::poll(&readable, 1, static_cast<int>(left.count())) <= 0) continue;
      receive_reply(socket.get(), interfaces, replies);
    }
    if (std::ranges::none_of(replies, is_silent)) break;
  }
  return replies;
}

}  // namespace cierzo::bridge
