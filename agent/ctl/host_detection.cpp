#include "agent/ctl/host_detection.hpp"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <climits>
#include <filesystem>
#include <memory>
#include <sstream>

#include "agent/config/address.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/network/network.hpp"
#include "resources/os/files.hpp"

namespace cierzo::ctl {
namespace {

bool is_local_only_bridge(const std::string& bridge) {
  constexpr const char* prefixes[] = {"virbr", "docker", "br-", "lxcbr", "lxdbr", "cni", "podman"};
  return std::any_of(std::begin(prefixes), std::end(prefixes),
                     [&](const char* prefix) { return bridge.starts_with(prefix); });
}

std::string network_of_interface(const Interface& interface) {
  const auto cidr = parse_cidr(interface.address + "/" + std::to_string(interface.prefix));
  return cidr ? cidr->truncated(32).text() + "/" + std::to_string(cidr->length) : std::string();
}

std::string text_of(const sockaddr* address) {
  return print_ipv4(ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr));
}

}  // namespace

Guess guess(const std::vector<Interface>& interfaces, const std::optional<DefaultRoute>& route) {
  Guess result;
  const Interface* bridge = nullptr;
  int addresses = 0, bridges = 0;
  for (const Interface& interface : interfaces) {
    const bool own = !is_local_only_bridge(interface.name);
    const bool routed = route && interface.name == route->interface;
    if (!interface.address.empty() && own) ++addresses;
    if (routed || (!route && own && result.address.empty())) result.address = interface.address;
    if (!interface.bridge || !own) continue;
    ++bridges;
    if (routed || bridge == nullptr) bridge = &interface;
  }
  if (!route && addresses > 1) result.address.clear();
  const bool routed = bridge != nullptr && route && bridge->name == route->interface;
  if (bridge == nullptr || (bridges > 1 && !routed)) return result;
  result.bridge = bridge->name;
  if (!bridge->address.empty()) result.cidr = network_of_interface(*bridge);
  if (routed) result.gateway = route->gateway;
  return result;
}

// The columns are interface, destination, gateway, flags, three counters and mask. Addresses are in
// network byte order, printed as native hexadecimal numbers.
std::optional<DefaultRoute> read_default_route(std::string_view text) {
  std::istringstream lines{std::string(text)};
  std::string line;
  std::getline(lines, line);  // Skip the header.
  while (std::getline(lines, line)) {
    std::istringstream words(line);
    std::string interface, destination, gateway, skipped, mask;
    words >> interface >> destination >> gateway;
    for (int i = 0; i < 4; ++i) words >> skipped;
    words >> mask;
    if (!words || destination != "00000000" || mask != "00000000") continue;
    const auto address = ntohl(static_cast<in_addr_t>(std::stoul(gateway, nullptr, 16)));
    return DefaultRoute{interface, address == 0 ? std::string() : print_ipv4(address)};
  }
  return std::nullopt;
}

std::string host_name() {
  char name[HOST_NAME_MAX + 1] = {};
  if (::gethostname(name, sizeof name - 1) != 0) return {};
  const std::string whole = name;
  return whole.substr(0, whole.find('.'));
}

std::vector<Interface> interfaces() {
  std::vector<Interface> found;
  ifaddrs* all = nullptr;
  if (::getifaddrs(&all) != 0) return found;
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> owner(all, ::freeifaddrs);
  const auto find_or_add = [&](const std::string& name) -> Interface& {
    if (Interface* known = find_by(found, &Interface::name, name)) return *known;
    std::error_code ignored;
    const bool bridge = std::filesystem::exists("/sys/class/net/" + name + "/bridge", ignored);
    return found.emplace_back(Interface{name, {}, 0, bridge});
  };
  for (const ifaddrs* one = all; one != nullptr; one = one->ifa_next) {
    if ((one->ifa_flags & IFF_LOOPBACK) != 0 || (one->ifa_flags & IFF_UP) == 0) continue;
    Interface& interface = find_or_add(one->ifa_name);
    if (one->ifa_addr == nullptr || one->ifa_addr->sa_family != AF_INET) continue;
    if (!interface.address.empty()) continue;  // The first address is the primary one.
    interface.address = text_of(one->ifa_addr);
    const auto* mask = reinterpret_cast<const sockaddr_in*>(one->ifa_netmask);
    interface.prefix = std::popcount(mask->sin_addr.s_addr);
  }
  return found;
}

std::optional<DefaultRoute> default_route() {
  return read_default_route(file_text("/proc/net/route"));
}

bool has_interface(const std::string& name) { return ::if_nametoindex(name.c_str()) != 0; }

// Connecting a datagram socket sends nothing: the kernel only selects a route.
std::string address_towards(const std::string& endpoint) {
  addrinfo hints{};
  hints.ai_family = AF_INET;
  hints.ai_socktype = SOCK_DGRAM;
  addrinfo* found = nullptr;
  const std::string port = endpoint.substr(endpoint.rfind(':') + 1);
  if (::getaddrinfo(host_of(endpoint).c_str(), port.c_str(), &hints, &found) != 0) return {};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner(found, ::freeaddrinfo);
  const int fd = ::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_in own{};
  socklen_t size = sizeof own;
  const bool known = fd >= 0 && ::connect(fd, found->ai_addr, found->ai_addrlen) == 0 &&
                     ::getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) == 0;
  if (fd >= 0) ::close(fd);
  return known ? text_of(reinterpret_cast<const sockaddr*>(&own)) : std::string();
}

}  // namespace cierzo::ctl
