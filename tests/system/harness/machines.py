"""Hosts that are VMs with their own kernel and CPU. They boot like the outer VM of nesting.py."""

import os
import socket
import subprocess

from . import enclosure, nesting
from .network import SWITCH, port, run

TIMING = "heartbeat: 800ms, leader_lease: 4s, host_lease: 12s, answer_timeout: 200ms, guard_delay: 400ms"
SHELL_PORT = 23

BOOT = """\
export PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8
set -ex
modprobe -a virtio_net bridge tun
ip -batch - <<END
link set lo up
link add br0 up address {mac} type bridge
link set eth0 master br0 up
address add {address}/16 dev br0
END
{script}
exec busybox nc -ll -p {port} -e sh
"""

HOST = """\
hostname {name}
mkdir -p /etc/libvirt /var/log/libvirt /run/cierzo {directory}/cierzo/state
cp {directory}/etc/*.conf /etc/libvirt
echo libvirt-qemu:x:64055:64055::/:/bin/false >>/etc/passwd
echo libvirt-qemu:x:64055: >>/etc/group
rm -f /usr/bin/qemu-system-i386  # libvirt would probe it too.
{setup}
[ ! -e /dev/kvm ] || chmod 666 /dev/kvm
libvirtd --daemon
virsh capabilities >/dev/null
{programs}/cierzo-guard &
while :; do {programs}/agentd --config {directory}/cierzo/agentd.yaml || sleep 1; done &
"""


class Machine:
    """A VM on port `number` of the switch, which runs `script` and writes its console to `log`."""

    def __init__(self, cluster, number, script, log, features=""):
        self.number, self.name, self.address = number, f"node{number}", cluster.network.host(number)
        shared = cluster.directory / f"machine{number}"
        shared.mkdir()
        (shared / "kernel").symlink_to(os.path.relpath(nesting.SHARED / "kernel", shared))
        mac = f"02:00:00:77:00:{number:02x}"
        (shared / "command").write_text(
            BOOT.format(mac=mac, address=self.address, script=script, port=SHELL_PORT), "utf-8")
        run("ip", "tuntap", "add", port(number), "mode", "tap")
        run("ip", "link", "set", port(number), "master", SWITCH, "up")
        self._process = subprocess.Popen(
            [*nesting.prepare_outer_vm(shared, shared / "layer", features),
             "-serial", f"file:{log}",
             "-netdev", f"tap,id=lan,ifname={port(number)},script=no,downscript=no",
             "-device", f"virtio-net-pci,netdev=lan,mac={mac},romfile="],
            stdin=subprocess.DEVNULL, preexec_fn=enclosure.die_with_parent,
            start_new_session=True)  # The kernel divides CPU time between sessions first.

    def shell(self, command):
        """Returns the output of a command, as bytes. Raises OSError while the VM boots."""
        assert self._process.poll() is None, f"{self.name} is off"
        with socket.create_connection((self.address, SHELL_PORT), 60) as connection:
            connection.sendall(f"{command}; exit\n".encode())
            with connection.makefile("rb") as output:
                return output.read()

    def power_cut(self):
        """Ends the VM at once."""
        self._process.kill()
        self._process.wait()


def replace_host(cluster, host, setup, features=""):
    """Returns a Machine that takes the place of a host, and runs `setup` before its daemons."""
    host.power_cut()
    (host.directory / "cierzo/agentd.yaml").write_text(cluster.configuration(host), "utf-8")
    script = HOST.format(name=host.name, directory=host.directory, programs=cluster.programs,
                         setup=setup)
    return Machine(cluster, host.number, script, host.directory / "log/console.log", features)
