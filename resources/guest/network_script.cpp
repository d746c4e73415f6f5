#include "resources/guest/network_script.hpp"

#include <fmt/core.h>

#include <string_view>

#include "manifests/ascii.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/shell.hpp"

namespace cierzo {
namespace {

// Each function but the first works on $dev. Those for addresses take ADDRESS PREFIX.
constexpr std::string_view address_functions = R"sh(
find_device() {
  dev=
  devices=
  count=0
  for dir in /sys/class/net/*; do
    if [ -e "$dir/device" ]; then
      count=$((count + 1))
      devices="$devices ${dir##*/}"
    fi
    read -r found <"$dir/address" || continue
    [ -n "$1" ] && [ "$found" = "$1" ] && dev=${dir##*/} && break
  done
  if [ -z "$dev" ] && [ "$interfaces" = 1 ] && { [ -z "$1" ] || [ $count = 1 ]; }; then
    for dev in $devices; do break; done
  fi
  if [ -z "$dev" ]; then
    echo "no network interface has the MAC address '$1'; found:$devices"
    exit 1
  fi
}
set_ipv4() {
  present=$(ip -4 addr show dev "$dev")
  case $present in
    *" $1/$2 "*) ip link set dev "$dev" up || exit 1 ;;
    *)
      [ -z "$present" ] || ip -4 addr flush dev "$dev"
      ip link set dev "$dev" up || exit 1
      ip addr add "$1/$2" brd + dev "$dev" || exit 1
      # Switches may still map this MAC address to the VM's previous host.
      command -v arping >/dev/null && arping -q -A -c 1 -I "$dev" "$1" >/dev/null 2>&1 &
      ;;
  esac
}
set_ipv6() {
  ip link set dev "$dev" up || exit 1
  case "$(ip -6 addr show dev "$dev")" in
    *" $1/$2 "*) ;;
    *)
      ip -6 addr flush dev "$dev" scope global
      ip -6 addr add "$1/$2" dev "$dev" || exit 1
      ;;
  esac
  # No service can bind the address before duplicate address detection has ended.
  tries=0
  while ip -6 addr show dev "$dev" | grep " $1/$2 " | grep -q tentative; do
    if [ $tries = 25 ]; then
      echo "another system uses the address $1"
      ip -6 addr del "$1/$2" dev "$dev"
      exit 1
    fi
    tries=$((tries + 1))
    sleep 0.2
  done
}
)sh";

// Two clients on one interface could get two leases, of which the packet filter follows only one.
// /run may forbid programs, so udhcpc's script is on the disk. The argument is the route's metric.
constexpr std::string_view dhcp_functions = R"sh(
is_configured_by_guest() {
  networkctl --no-legend list "$dev" | grep -q configur ||
    nmcli -t -f GENERAL.STATE device show "$dev" | grep -qv unmanaged ||
    ifquery "$dev" || pidof dhcpcd || ip -4 addr show dev "$dev" | grep -q inet
}
start_dhcp() {
  [ ! -e "/run/cierzo/dhcp.$dev" ] || return 0
  ! is_configured_by_guest >/dev/null 2>&1 || return 0
  ip link set dev "$dev" up || exit 1
  if command -v dhclient >/dev/null; then
    set -- dhclient -nw -e "IF_METRIC=$1" -pf "/run/cierzo/dhclient.$dev.pid" "$dev"
  elif command -v dhcpcd >/dev/null; then
    set -- dhcpcd -4 -b -m "$1" "$dev"
  elif command -v udhcpc >/dev/null; then
    mkdir -p /var/lib/cierzo && cat >"/var/lib/cierzo/udhcpc.$dev" <<'END' || exit 1
#!/bin/sh
case $1 in
  deconfig) ip -4 addr flush dev "$interface" ;;
  bound | renew)
    if ! ip -4 addr show dev "$interface" | grep -q " $ip/$mask "; then
      ip -4 addr flush dev "$interface"
      ip addr add "$ip/$mask" brd + dev "$interface"
    fi
    [ -z "$router" ] ||
      ip route replace default via "${router%% *}" dev "$interface" metric "$METRIC"
    [ -z "$dns" ] || [ -s /etc/resolv.conf ] || printf 'nameserver %s\n' $dns >/etc/resolv.conf
    ;;
esac
END
    chmod +x "/var/lib/cierzo/udhcpc.$dev"
    set -- env "METRIC=$1" udhcpc -f -T 2 -A 3 -i "$dev" -s "/var/lib/cierzo/udhcpc.$dev"
  else
    echo "the guest has no DHCP client for $dev; install dhcpcd, dhclient or udhcpc in its image"
    exit 1
  fi
  (setsid "$@" </dev/null >/dev/null 2>&1 3>&- &)
  : >"/run/cierzo/dhcp.$dev"
}
)sh";

// The dhclient of ifupdown ignores the link. In a standby it has given up, and would try again only
// after five minutes. The argument is a pattern for the MAC address.
constexpr std::string_view wake_dhcp_function = R"sh(wake_dhcp() {
  [ -z "$taking_over" ] || for dir in /sys/class/net/*; do
    [ -e "/run/dhclient.${dir##*/}.pid" ] && read -r found <"$dir/address" || continue
    case $found in $1) ;; *) continue ;; esac
    (setsid sh -c 'ifdown --force "$0"; ifup "$0"' "${dir##*/}" </dev/null >/dev/null 2>&1 3>&- &)
  done
}
)sh";

}  // namespace

std::string wake_dhcp_snippet(const std::vector<GuestInterface>& interfaces, NetworkBy network) {
  std::string calls;
  for (const GuestInterface& interface : interfaces) {
    if (interface.addressing != Addressing::fixed)
      calls += "wake_dhcp " + shell_quote(manifests::to_lowercase(interface.mac)) + "\n";
  }
  if (network == NetworkBy::image) calls = "wake_dhcp '*'\n";
  return calls.empty() ? calls : std::string(wake_dhcp_function) + calls;
}

std::string set_addresses_snippet(const std::vector<GuestInterface>& interfaces) {
  std::string calls = fmt::format("interfaces={}\n", interfaces.size());
  bool uses_dhcp = false;
  for (std::size_t i = 0; i < interfaces.size(); ++i) {
    const GuestInterface& interface = interfaces[i];
    if (interface.addressing == Addressing::unmanaged) continue;
    calls += "find_device " + shell_quote(manifests::to_lowercase(interface.mac)) + "\n";
    // Only a virtio interface learns the MTU by itself. Some others have a lower maximum.
    if (interface.mtu != default_mtu)
      calls += fmt::format("ip link set dev \"$dev\" mtu {} || :\n", interface.mtu);
    if (interface.addressing == Addressing::dhcp) {
      uses_dhcp = true;
      calls += fmt::format("start_dhcp {}\n", route_metric(i));
    }
    for (const GuestAddress& its : interface.addresses) {
      const int family = is_ipv6(its.address) ? 6 : 4;
      calls += fmt::format("set_ipv{} {} {}\n", family, shell_quote(its.address), its.prefix);
      if (its.gateway.empty()) continue;
      calls += fmt::format("ip -{} route replace default via {} dev \"$dev\"{} || exit 1\n", family,
                           shell_quote(its.gateway),
                           i == 0 ? "" : " metric " + std::to_string(route_metric(i)));
    }
  }
  return std::string(address_functions).append(uses_dhcp ? dhcp_functions : "") + calls;
}

std::string check_addresses_snippet(const std::vector<GuestInterface>& interfaces) {
  std::string text = "for address in";
  for (const GuestInterface& interface : interfaces) {
    for (const GuestAddress& its : interface.addresses) text += " " + shell_quote(its.address);
  }
  return text + R"sh(; do
  # The link of a standby has only just come up.
  for pause in ${taking_over:+0.1 0.1 0.1 0.2 0.5 1 2 2 2 2} 0; do
    case "$(ip addr show)" in *" $address/"*) continue 2 ;; esac
    sleep $pause
  done
  echo "cloud-init did not set the address $address. If you have edited the guest's network" \
    "settings, set it there too; otherwise check in the guest: cloud-init status --long"
  exit 1
done
)sh";
}

}  // namespace cierzo
