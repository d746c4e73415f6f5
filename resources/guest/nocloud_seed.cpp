#include "resources/guest/nocloud_seed.hpp"

#include <vector>

#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/json.hpp"
#include "resources/common/shell.hpp"
#include "resources/guest/closed_ports.hpp"
#include "resources/guest/cloud_init_result.hpp"
#include "resources/guest/machine_id.hpp"
#include "resources/guest/volumes.hpp"

namespace cierzo {
namespace {

constexpr const char* no_user_data = "#cloud-config\n{}\n";

// Installs the guest agent. cloud-init runs it once per disk, in the last stage of the first boot
// and before the scripts of user-data. It retries, because a mirror may be briefly unreachable.
constexpr const char* agent_script = R"sh(#!/bin/sh
# Cierzo configures and monitors this VM through the QEMU guest agent.
installed() {
  command -v "$1" >/dev/null 2>&1
}
add_agent() {
  if installed apt-get; then
    export DEBIAN_FRONTEND=noninteractive
    apt-get -q update
    apt-get -q -y -o DPkg::Lock::Timeout=300 install qemu-guest-agent
    # The agent sets the clock with hwclock, but does not depend on it.
    installed hwclock || apt-get -q -y -o DPkg::Lock::Timeout=300 install util-linux-extra
  elif installed dnf; then
    dnf -y install qemu-guest-agent
  elif installed zypper; then
    zypper --non-interactive install qemu-guest-agent
  elif installed apk; then
    apk add qemu-guest-agent
  fi
}
for try in 1 2 3 4 5 6; do
  installed qemu-ga && break
  [ $try = 1 ] || sleep 10
  add_agent
done
if ! installed qemu-ga; then
  echo "cannot install the QEMU guest agent; add it to the image" >&2
  exit 1
fi
if installed systemctl; then
  systemctl start qemu-guest-agent
elif installed rc-service; then
  rc-update add qemu-guest-agent default
  rc-service qemu-guest-agent start
fi
)sh";

// Authorizes the SSH key. It runs at every boot, before sshd starts, because cloud-init reads the
// keys of meta-data only once per disk. Those keys cover the first boot, in which cloud-init
// creates its user after this script has run.
constexpr const char* key_script = R"sh(home=/root
[ "$user" = root ] || home=$(getent passwd "$user" | cut -d: -f6)
if [ -n "$home" ]; then
  umask 077
  mkdir -p "$home/.ssh"
  keys=$home/.ssh/authorized_keys
  if ! grep -qxF "$key" "$keys" 2>/dev/null; then
    # End an unterminated last line first, or the two keys would merge into an invalid one.
    [ -z "$(tail -c 1 "$keys" 2>/dev/null)" ] || echo >>"$keys"
    echo "$key" >>"$keys"
  fi
  chown "$user:" "$home/.ssh" "$keys"
  command -v restorecon >/dev/null && restorecon -R "$home/.ssh"
fi
:
)sh";

// cloud-init applies network-config only for a new instance ID, which would also repeat the user's
// commands and replace the host keys. This script makes it apply a changed one in an extra boot,
// unless somebody has edited or removed the files that cloud-init wrote. The record has the digest
// of what they contain, if that is known, and is no older than they are.
constexpr const char* network_script = R"sh(record=/var/lib/cloud/instance/cierzo-network
request=/etc/cloud/cloud.cfg.d/99-cierzo-network.cfg
has_files() {
  find /etc/netplan /etc/network /etc/NetworkManager/system-connections /etc/sysconfig/network* \
    /etc/systemd/network -type f "$@" \
    \( -name '*cloud-init*' -o -name 'ifcfg-*' -o -name interfaces \) 2>/dev/null | grep -q .
}
[ -e $record ] || touch -r /var/lib/cloud/instance/sem/consume_data $record
if [ -e $request ] || { [ ! -s $record ] && is_first_boot; }; then
  rm -f $request
  echo "$network" >$record
elif [ "$(cat $record)" != "$network" ] && has_files && ! has_files -newer $record; then
  echo 'updates: {network: {when: [boot]}}' >$request && sync && reboot
fi
)sh";

// cloud-init runs a boothook early in every boot, before the guest agent and sshd start.
std::string vendor_data(const Instance& instance, const std::vector<GuestInterface>& interfaces,
                        const std::string& network_digest, const std::string& ssh_key) {
  std::string hook = "#cloud-boothook\n#!/bin/sh\n# Cierzo manages this VM.\n";
  if (!mounted_volumes(instance.volumes).empty())
    hook.append(find_volume_data_snippet(instance.volumes)).append(close_ports_snippet);
  hook += renew_machine_id_at_boot_snippet(instance.name.value, interfaces) +
          mark_first_boot_snippet() + "network=" + network_digest + "\n" + network_script;
  if (instance.access == GuestAccess::none) return hook;
  if (instance.access == GuestAccess::ssh)
    return hook + authorize_key_script(instance.ssh.user, ssh_key);
  return "#cloud-config-archive\n- " + json_string(hook) + "\n- " + json_string(agent_script) +
         "\n";
}

std::string json_list(const std::vector<std::string>& texts) {
  return "[" + manifests::join(texts, ", ", json_string) + "]";
}

std::string meta_data(const Instance& instance, const std::string& disk_id,
                      const std::string& ssh_key) {
  // A seat can return with its disk and another address. cloud-init applies that only for a new ID.
  const std::string id = instance.seat.empty() ? disk_id : disk_id + "-" + instance.address;
  std::string text = "instance-id: " + json_string(id) + "\n" +
                     "local-hostname: " + json_string(instance.name.value) + "\n";
  auto keys = instance.cloud_init.ssh_keys;
  if (instance.access == GuestAccess::ssh && instance.ssh.user != "root") keys.push_back(ssh_key);
  return keys.empty() ? text : text + "public-keys: " + json_list(keys) + "\n";
}

// Uses a route to 0.0.0.0/0, because newer versions of netplan deprecate `gateway4`.
std::string interface_config(const GuestInterface& interface, std::size_t index) {
  const std::string name = "eth" + std::to_string(index);
  const std::string metric = std::to_string(route_metric(index));
  std::string text = "  " + name + ":\n    match: {macaddress: " + json_string(interface.mac) +
                     "}\n    set-name: " + name + "\n";
  std::vector<std::string> addresses, routes;
  for (const GuestAddress& its : interface.addresses) {
    addresses.push_back(its.address + "/" + std::to_string(its.prefix));
    if (its.gateway.empty()) continue;
    routes.push_back(std::string("{to: ") + (is_ipv6(its.address) ? "\"::/0\"" : "0.0.0.0/0") +
                     ", via: " + json_string(its.gateway) +
                     (index == 0 ? "" : ", metric: " + metric) + "}");
  }
  if (interface.addressing == Addressing::dhcp) {
    // The lease follows the MAC address, also onto a new disk.
    text += "    dhcp4: true\n    dhcp-identifier: mac\n";
    if (index != 0) text += "    dhcp4-overrides: {route-metric: " + metric + "}\n";
  } else {
    text += "    addresses: " + json_list(addresses) + "\n";
  }
  if (interface.mtu != default_mtu) text += "    mtu: " + std::to_string(interface.mtu) + "\n";
  if (!routes.empty()) text += "    routes: [" + manifests::join(routes, ", ") + "]\n";
  if (!interface.dns.empty())
    text += "    nameservers: {addresses: " + json_list(interface.dns) + "}\n";
  return text;
}

std::string network_config(const std::vector<GuestInterface>& interfaces) {
  std::string text;
  for (std::size_t i = 0; i < interfaces.size(); ++i) {
    if (interfaces[i].addressing != Addressing::unmanaged)
      text += interface_config(interfaces[i], i);
  }
  return text.empty() ? "version: 2\nethernets: {}\n" : "version: 2\nethernets:\n" + text;
}

// Leaves the MTU out, which comes from the host's bridge: a failover must not cost an extra boot.
std::string digest_network(std::vector<GuestInterface> interfaces) {
  for (GuestInterface& interface : interfaces) interface.mtu = default_mtu;
  return sha256(network_config(interfaces));
}

}  // namespace

std::string authorize_key_script(const std::string& user, const std::string& key) {
  return "user=" + shell_quote(user) + "\nkey=" + shell_quote(key) + "\n" + key_script;
}

std::map<std::string, std::string> seed_files(const Instance& instance,
                                              const std::vector<GuestInterface>& interfaces,
                                              const std::string& disk_id,
                                              const std::string& ssh_key) {
  const std::string& user_data = instance.cloud_init.user_data.reveal();
  return {{"meta-data", meta_data(instance, disk_id, ssh_key)},
          {"network-config", network_config(interfaces)},
          {"user-data", user_data.empty() ? no_user_data : user_data},
          {"vendor-data", vendor_data(instance, interfaces, digest_network(interfaces), ssh_key)}};
}

}  // namespace cierzo
