#include "resources/os/bridges.hpp"

#include <linux/sockios.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <cstring>
#include <filesystem>

#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

bool has(const std::string& interface, const char* what) {
  std::error_code ignored;  // An error counts as "no".
  return std::filesystem::exists("/sys/class/net/" + interface + "/" + what, ignored);
}

}  // namespace

bool is_interface(const std::string& name) { return if_nametoindex(name.c_str()) != 0; }

bool attach_to_bridge(const BridgePort& plug) {
  const unsigned index = if_nametoindex(plug.interface.c_str());
  if (index == 0 || has(plug.interface, "master") || !has(plug.bridge, "bridge")) return false;
  ifreq request{};
  if (plug.bridge.size() >= sizeof request.ifr_name) return false;
  std::memcpy(request.ifr_name, plug.bridge.c_str(), plug.bridge.size());
  request.ifr_ifindex = static_cast<int>(index);
  const UniqueFd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return socket && ioctl(socket.get(), SIOCBRADDIF, &request) == 0;
}

}  // namespace cierzo
