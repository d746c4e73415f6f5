#include "resources/guest/machine_id.hpp"

#include <fmt/core.h>

#include <string_view>

#include "resources/common/shell.hpp"

namespace cierzo {
namespace {

// A VM keeps its name for life, and a copy gets another one, so the guest records whose ID it has.
// Disks and backups of release 0.1.0 lack that record, but their /etc/hosts lists the VMs of the
// original by name. Only a VM with a static address is certain to be in its own list. systemd
// mounts an ID that it has just generated. The usual case starts no process. The
// arguments of renew_machine_id are a command that renews something else, and may be repeated.
constexpr std::string_view renew_functions = R"sh(id_record=/var/lib/cierzo/machine-id
is_listed_as_another_vm() {
  [ -n "$has_static_address" ] && [ ! -e $id_record ] &&
    [ "$(sed -n '1,2p; 3s/.* .*/vm/p' /etc/hosts 2>/dev/null)" = "127.0.0.1 localhost
::1 localhost ip6-localhost ip6-loopback
vm" ] && ! grep -qE "[[:space:]]$vm_name([[:space:].]|\$)" /etc/hosts &&
    ! grep -q ' /etc/machine-id ' /proc/mounts
}
renew_machine_id() {
  is_renewed= id_owner= recorded_id=
  { read -r machine_id </etc/machine-id; } 2>/dev/null || return 0
  { read -r id_owner recorded_id <$id_record; } 2>/dev/null
  [ "$id_owner $recorded_id" != "$vm_name $machine_id" ] || return 0
  if [ "$recorded_id" = "$machine_id" ] || is_listed_as_another_vm; then
    "$@" || return 1
    machine_id=$(tr -d - </proc/sys/kernel/random/uuid) || return 1
    for id_file in /var/lib/dbus/machine-id /etc/machine-id; do
      [ -f $id_file ] && [ ! -h $id_file ] || continue
      echo "$machine_id" >$id_file.cierzo && chmod 444 $id_file.cierzo && sync &&
        mv -f $id_file.cierzo $id_file || return 1
    done
    is_renewed=yes
  fi
  mkdir -p /var/lib/cierzo && echo "$vm_name $machine_id" >$id_record && sync
  return 0
}
)sh";

// A standby has a new root disk. The file in /run keeps a repeated script from starting the roles
// while the guest shuts down.
constexpr std::string_view reboot_part = R"sh(renew_host_keys() {
  ! command -v ssh-keygen >/dev/null || [ ! -d /etc/ssh ] ||
    { rm -f /etc/ssh/ssh_host_*_key /etc/ssh/ssh_host_*_key.pub && ssh-keygen -A >/dev/null; }
}
if [ -z "$taking_over" ]; then
  renew_machine_id renew_host_keys || exit 1
  [ -z "$is_renewed" ] || : >/run/cierzo/reboot-due
  if [ -e /run/cierzo/reboot-due ]; then
    reboot
    echo "the copy reboots with its own machine ID"
    exit 1
  fi
fi
)sh";

// cloud-init renews the SSH host keys itself, and a reboot would interrupt its first boot. journald
// names its directory after the ID.
constexpr std::string_view restart_systemd_part = R"sh(renew_machine_id true
if [ -n "$is_renewed" ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reexec
  systemctl --no-block try-restart systemd-journald
fi
)sh";

std::string renew_snippet(const std::string& name, const std::vector<GuestInterface>& interfaces) {
  const bool has_static_address = !interfaces.empty() && !interfaces.front().addresses.empty();
  return fmt::format("vm_name={} has_static_address={}\n{}", shell_quote(name),
                     has_static_address ? "yes" : "", renew_functions);
}

}  // namespace

std::string renew_machine_id_and_reboot_snippet(const std::string& name,
                                                const std::vector<GuestInterface>& interfaces) {
  return renew_snippet(name, interfaces).append(reboot_part);
}

std::string renew_machine_id_at_boot_snippet(const std::string& name,
                                             const std::vector<GuestInterface>& interfaces) {
  return renew_snippet(name, interfaces).append(restart_systemd_part);
}

}  // namespace cierzo
