#include "resources/cloud/user_data.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/join.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/json.hpp"
#include "resources/common/shell.hpp"
#include "resources/guest/nocloud_seed.hpp"
#include "resources/model/cloud/gateway.hpp"

namespace cierzo {
namespace {

// Keeps all users but root from the metadata service, which has the user data. Linux ignores a
// prohibition for an IPv4 socket that is bound to a device, so its packets go to the guest itself.
// A firewall's reload leaves routing rules alone, and systemd-networkd those of this protocol. The
// path avoids BusyBox's built-in ip. The script fails unless the prohibition is in place.
constexpr const char* close_metadata_script = R"sh(to=169.254.169.254
deny() { /sbin/ip "$@" uidrange 1-4294967294 protocol kernel; }
for dev in $(ip -o -4 address | cut -d ' ' -f 2); do
  /sbin/ip route replace local $to dev "$dev" table 48 protocol kernel
  deny rule add pref 48 oif "$dev" to $to table 48
done
deny rule add pref 49 to $to prohibit
for to in fd00:ec2::254 fe80::a9fe:a9fe; do deny -6 rule add pref 49 to $to prohibit; done
/sbin/ip rule | grep -q '^49:.*uidrange'
)sh";

// Runs for as long as the guest does. The timer does not depend on the tunnel's setup, so that an
// instance which can never connect is terminated too. The gateway sends a keepalive every few
// seconds. The routing rules send replies through the tunnel, whichever network the client is in,
// but not the tunnel's own packets, since the gateway's host may be in a guest network.
// systemd-networkd deletes them when it restarts. No job arrives while the metadata is readable.
constexpr const char* tunnel_script = R"sh(
has() { command -v "$1" >/dev/null 2>&1; }
install_tools() {
  if has apt-get; then
    apt-get -q update
    DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends install wireguard-tools
  elif has dnf; then
    dnf -y install wireguard-tools
  elif has zypper; then
    zypper --non-interactive install wireguard-tools
  elif has apk; then
    apk add wireguard-tools
  fi
}
add_routes() {
  ip address replace "$address/32" dev cierzo0 && ip link set cierzo0 mtu 1380 up || return
  ip route replace default dev cierzo0 src "$address" table 51 || return
  while ip rule del pref 50 || ip rule del pref 51; do :; done 2>/dev/null
  ip rule add pref 50 fwmark 51 table main && ip rule add pref 51 from "$address" table 51 || return
  for network in $networks; do
    ip rule add pref 51 to "$network" table 51 || return
  done
}
close_metadata() { sh /etc/cierzo/close-metadata 2>/dev/null; }
has_routes() { ip rule | grep -q ^51: && ip route show table 51 | grep -q cierzo0; }
set_up() {
  has wg || install_tools
  close_metadata || { echo "cierzo: this image needs iproute2" >/dev/console; return 1; }
  ip link show cierzo0 >/dev/null 2>&1 || ip link add cierzo0 type wireguard ||
    wireguard-go cierzo0 || return
  add_routes && wg setconf cierzo0 /etc/cierzo/tunnel.conf
}
{
  until set_up; do sleep 5; done
  while sleep 5; do has_routes || add_routes; close_metadata; done
} &
last=none
while :; do
  read -r now rest </proc/uptime
  now=${now%.*}
  received=$(wg show cierzo0 transfer 2>/dev/null | cut -f2)
  [ "${received:-0}" = "$last" ] || last=${received:-0} contact=$now
  if [ $((now - contact)) -ge "$timeout" ]; then
    echo "cierzo: no contact with the cluster for $timeout s; powering off" >/dev/console
    poweroff || poweroff -f
    sleep 60
    poweroff -f
  fi
  sleep 5
done
)sh";

// Gives the tunnel the same key as preshared_key_of(). cloud-init reads the server's UUID from the
// config drive. Its data source Ec2 has another ID, but Nova also puts the UUID in SMBIOS.
constexpr const char* bind_to_id_script =
    R"sh(id=${INSTANCE_ID:-$(cat /var/lib/cloud/data/instance-id)}
case $id in *-*-*-*-*) ;; *) id=$(cat /sys/class/dmi/id/product_uuid) ;; esac
echo "PresharedKey = $(echo "$id" | tr -d -- -)AAAAAAAAAAA=" >>/etc/cierzo/tunnel.conf
)sh";

constexpr const char* start_tunnel_script = R"sh(if [ -d /run/systemd/system ]; then
  systemd-run --no-block --unit=cierzo-tunnel --property=Restart=always /bin/sh /etc/cierzo/tunnel
else
  setsid /bin/sh /etc/cierzo/tunnel </dev/null >/var/log/cierzo-tunnel.log 2>&1 &
fi
)sh";

std::string boot_hook(const GuestSettings& guest) {
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(guest.timeout).count();
  std::string text = "#!/bin/sh\n# Cierzo connects this instance to its cluster.\n";
  text += fmt::format(
      "mkdir -p /etc/cierzo\ncat >/etc/cierzo/close-metadata <<'END'\n{}END\n"
      "sh /etc/cierzo/close-metadata\n",
      close_metadata_script);
  text += fmt::format("echo {} >{}\n", shell_quote(guest.launch_id), launch_id_file);
  text += fmt::format("echo {} >/proc/sys/kernel/hostname\n", shell_quote(guest.name.value));
  text += fmt::format(
      "(umask 077 && cat >/etc/cierzo/tunnel.conf) <<'END'\n"
      "[Interface]\nPrivateKey = {}\nListenPort = {}\nFwMark = 51\n"
      "[Peer]\nPublicKey = {}\nAllowedIPs = 0.0.0.0/0\nEND\n",
      guest.tunnel_key.reveal(), tunnel_port, guest.gateway_key);
  if (guest.is_bound_to_id) text += bind_to_id_script;
  text += fmt::format("cat >/etc/cierzo/tunnel <<'END'\naddress={} networks={} timeout={}{}END\n",
                      shell_quote(guest.address), shell_quote(manifests::join(guest.networks, " ")),
                      seconds, tunnel_script);
  return text + start_tunnel_script + authorize_key_script(guest.ssh_user, guest.ssh_key);
}

// cloud-init's MIME parser corrupts other bytes unless they are encoded.
bool is_ascii(const std::string& text) {
  return std::ranges::all_of(text, [](unsigned char byte) { return byte < 128; });
}

std::string key_list(const std::vector<std::string>& keys) {
  return manifests::join(keys, ", ", [](const std::string& key) { return json_string(key); });
}

std::string cloud_config(const GuestSettings& guest) {
  const std::string name = json_string(guest.name.value);
  const std::string text = "#cloud-config\nhostname: " + name + "\nfqdn: " + name + "\n";
  if (guest.own.ssh_keys.empty()) return text;
  return text + "ssh_authorized_keys: [" + key_list(guest.own.ssh_keys) + "]\n";
}

}  // namespace

std::string cloud_user_data(const GuestSettings& guest) {
  const std::string& own = guest.own.user_data.reveal();
  const std::string boundary = "cierzo-" + sha256(own).substr(0, 16);  // Cannot occur in `own`.
  const auto part = [&](const std::string& type, const std::string& body) {
    return "--" + boundary + "\nContent-Type: " + type + "; charset=utf-8\n\n" + body + "\n";
  };
  std::string text =
      "Content-Type: multipart/mixed; boundary=\"" + boundary + "\"\nMIME-Version: 1.0\n\n";
  text += part("text/cloud-boothook", boot_hook(guest));
  text += part("text/cloud-config", cloud_config(guest));
  if (own.starts_with("Content-Type:") || own.starts_with("MIME-Version:")) {
    text += "--" + boundary + "\n" + own + "\n";
  } else if (!is_ascii(own)) {
    text += "--" + boundary +
            "\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: base64\n\n" +
            encode_base64(own) + "\n";
  } else if (!own.empty()) {
    text += part("text/plain", own);  // cloud-init takes the type from its first line.
  }
  return text + "--" + boundary + "--\n";
}

std::size_t manifest_user_data_bytes(const CloudInit& own) {
  const std::string& text = own.user_data.reveal();
  return (is_ascii(text) ? text : encode_base64(text)).size() + key_list(own.ssh_keys).size();
}

}  // namespace cierzo
