#include "resources/providers/bridge/tap.hpp"

#include <fcntl.h>
#include <linux/if_bridge.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "resources/filter/ruleset.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/vlans.hpp"

namespace cierzo::bridge {

Tap open_tap(const char* prefix) {
  Tap tap{UniqueFd(::open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)),
          prefix + random_hex(8)};
  ifreq request{};
  tap.name.copy(request.ifr_name, sizeof request.ifr_name - 1);
  request.ifr_flags = IFF_TAP | IFF_NO_PI;
  if (!tap.fd || ::ioctl(tap.fd.get(), TUNSETIFF, &request) != 0 ||
      ::ioctl(tap.fd.get(), SIOCGIFHWADDR, &request) != 0)
    refuse_errno("/dev/net/tun");
  // A bridge takes the lowest MAC address of its ports, and must keep its own.
  request.ifr_hwaddr.sa_data[0] = '\xfe';
  request.ifr_hwaddr.sa_data[1] = '\xff';
  if (::ioctl(tap.fd.get(), SIOCSIFHWADDR, &request) != 0) refuse_errno(tap.name);
  return tap;
}

Tap open_bridge_port(const std::string& bridge, int vlan, const char* prefix) {
  if (!is_linux_bridge(bridge)) refuse("the host has no Linux bridge " + bridge);
  Tap tap = open_tap(prefix);
  if (vlan != 0) {
    attach_with_tag({tap.name, bridge, {}, vlan});
  } else {
    // A bridge also takes the lowest MTU of its ports.
    run_checked({"ip", "link", "set", "dev", tap.name, "mtu", std::to_string(read_mtu(bridge)),
                 "master", bridge, "up"},
                std::chrono::seconds(10), "cannot add a port to the bridge " + bridge);
  }
  return tap;
}

void set_mtu(const Tap& tap, int bytes) {
  const UniqueFd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ifreq request{};
  tap.name.copy(request.ifr_name, sizeof request.ifr_name - 1);
  request.ifr_mtu = bytes;
  if (!socket || ::ioctl(socket.get(), SIOCSIFMTU, &request) != 0) refuse_errno(tap.name);
}

bool is_physical(const std::string& interface) {
  const std::string kind = interface_kind(interface);
  return kind == "bond" || kind == "vlan" || kind == "vxlan" ||
         has_interface_entry(interface, "device");
}

std::set<std::string> find_uplinks(const std::string& bridge) {
  std::set<std::string> physical, others;
  for (const auto& entry : try_list_directory("/sys/class/net/" + bridge + "/brif")) {
    const std::string port = entry.filename();
    if (!has_interface_entry(port, "tun_flags") && !port.starts_with(cloud_port_prefix))
      (is_physical(port) ? physical : others).insert(port);
  }
  return physical.empty() ? others : physical;
}

bool is_forwarding(const std::string& port) {
  return read_interface_number(port, "brport/state") == BR_STATE_FORWARDING;
}

}  // namespace cierzo::bridge
