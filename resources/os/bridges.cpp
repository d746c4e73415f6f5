#include "resources/os/bridges.hpp"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netpacket/packet.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <array>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "resources/common/ipv4.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

bool change_bridge(const BridgePort& plug, unsigned long change) {
  const unsigned index = if_nametoindex(plug.interface.c_str());
  ifreq request{};
  if (index == 0 || plug.bridge.size() >= sizeof request.ifr_name) return false;
  std::memcpy(request.ifr_name, plug.bridge.c_str(), plug.bridge.size());
  request.ifr_ifindex = static_cast<int>(index);
  const UniqueFd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return socket && ioctl(socket.get(), change, &request) == 0;
}

std::string print_ip(int family, const void* address) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  return ::inet_ntop(family, address, text.data(), text.size());
}

std::set<std::string> list_addresses(bool (*is_wanted)(const ifaddrs&)) {
  ifaddrs* all = nullptr;
  if (::getifaddrs(&all) != 0) return {};
  std::set<std::string> found;
  for (const ifaddrs* interface = all; interface != nullptr; interface = interface->ifa_next) {
    if (interface->ifa_addr == nullptr || !is_wanted(*interface)) continue;
    const int family = interface->ifa_addr->sa_family;
    if (family == AF_INET) {
      found.insert(
          print_ip(family, &reinterpret_cast<sockaddr_in*>(interface->ifa_addr)->sin_addr));
    } else if (family == AF_INET6) {
      found.insert(
          print_ip(family, &reinterpret_cast<sockaddr_in6*>(interface->ifa_addr)->sin6_addr));
    } else if (const auto* link = reinterpret_cast<sockaddr_ll*>(interface->ifa_addr);
               family == AF_PACKET && link->sll_halen == 6) {
      std::uint64_t mac = 0;
      for (int i = 0; i < 6; ++i) mac = mac << 8 | link->sll_addr[i];
      found.insert(print_mac(mac));
    }
  }
  ::freeifaddrs(all);
  return found;
}

}  // namespace

bool has_interface_entry(const std::string& interface, const char* entry) {
  std::error_code ignored;  // An error counts as "no".
  return std::filesystem::exists("/sys/class/net/" + interface + "/" + entry, ignored);
}

long read_interface_number(const std::string& interface, const char* entry) {
  std::ifstream file("/sys/class/net/" + interface + "/" + entry);
  std::string text;
  return std::getline(file, text) ? std::strtol(text.c_str(), nullptr, 0) : -1;
}

long read_mtu(const std::string& interface) {
  const long mtu = read_interface_number(interface, "mtu");
  return mtu > 0 ? mtu : default_mtu;
}

std::string interface_kind(const std::string& interface) {
  std::ifstream lines("/sys/class/net/" + interface + "/uevent");
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("DEVTYPE=")) return line.substr(line.find('=') + 1);
  }
  return {};
}

std::set<std::string> all_own_addresses() {
  return list_addresses([](const ifaddrs&) { return true; });
}

bool is_own_address(const std::string& address) {
  const int family = !address.contains(':') ? AF_INET : AF_INET6;
  in6_addr bytes{};  // An in6_addr is large enough for both.
  return inet_pton(family, address.c_str(), &bytes) == 1 &&
         all_own_addresses().contains(print_ip(family, &bytes));
}

bool is_interface(const std::string& name) { return if_nametoindex(name.c_str()) != 0; }

bool is_linux_bridge(const std::string& name) { return has_interface_entry(name, "bridge"); }

std::vector<std::string> own_addresses() {
  const std::set<std::string> found = list_addresses([](const ifaddrs& interface) {
    if ((interface.ifa_flags & IFF_LOOPBACK) != 0) return false;
    // A tap device may be that of a VPN, and its IPv4 address is then the host's.
    return interface.ifa_addr->sa_family == AF_INET ||
           !(has_interface_entry(interface.ifa_name, "tun_flags") ||
             has_interface_entry(interface.ifa_name, "macvtap"));
  });
  return {found.begin(), found.end()};
}

bool attach_to_bridge(const BridgePort& plug) {
  return !has_interface_entry(plug.interface, "master") && is_linux_bridge(plug.bridge) &&
         change_bridge(plug, SIOCBRADDIF);
}

bool detach_from_bridge(const BridgePort& plug) {
  return has_interface_entry(plug.interface, "master") && change_bridge(plug, SIOCBRDELIF);
}

}  // namespace cierzo
