// The shell code that keeps clients away from a guest with cloud-init until its volumes are
// mounted. Such a guest has its address before that, and a volume would hide what they wrote. Pure.
#pragma once
#include <string_view>

namespace cierzo {

// The part of cloud-init's boothook. It prohibits TCP packets from the ports of servers, so no
// connection to them is completed. SSH and the guest's own connections work, also those to an NFS
// server, which come from a low port. systemd-networkd deletes the rules of any other protocol.
// find_volume_data_snippet() precedes it: what is written before a volume is formatted is copied.
inline constexpr std::string_view close_ports_snippet =
    R"sh(if [ -n "$may_have_data" ] && ! grep -qs ,x-cierzo /etc/fstab &&
  mkdir -p /run/cierzo; then
  : >/run/cierzo/closed-ports
  first=$(cut -f 1 /proc/sys/net/ipv4/ip_local_port_range)
  for family in -4 -6; do
    ip $family rule add pref 40 protocol kernel ipproto tcp dport 2049 lookup main
    ip $family rule add pref 41 protocol kernel ipproto tcp sport 1-21 prohibit
    ip $family rule add pref 41 protocol kernel ipproto tcp sport 23-$((first - 1)) prohibit
  done
fi
)sh";

// Undoes close_ports_snippet, once the volumes are mounted or their mount points are covered.
inline constexpr std::string_view open_ports_snippet =
    R"sh(if [ -e /run/cierzo/closed-ports ]; then
  for family in -4 -6; do
    for rule in 41 41 40; do ip $family rule del pref $rule protocol kernel; done
  done 2>/dev/null
  rm /run/cierzo/closed-ports
fi
)sh";

}  // namespace cierzo
