// The speed of this host's network interfaces in Mbit/s, or 0 if it is unknown. The functions do
// not throw, and may wait for a name server or a network driver. The source is the kernel's
// Documentation/ABI/testing/sysfs-class-net.
#pragma once
#include <cstdint>
#include <string>

namespace cierzo {

// `directory` is that of an interface in /sys/class/net. A bond, a bridge or a VLAN has the speed
// of the slowest working port below it, because a connection uses one port, and it may be any.
[[nodiscard]] std::uint64_t read_link_speed(const std::string& directory);

// Returns the speed of the interface that has this IP address or DNS name, or else has the route to
// it.
[[nodiscard]] std::uint64_t read_link_speed_to(const std::string& host);

// Returns the name of the interface that read_link_speed_to() measures, or an empty string.
[[nodiscard]] std::string find_interface_to(const std::string& host);

}  // namespace cierzo
