"""Two hosts and an NFS server, each a VM with its own kernel and page cache, and a witness.

The VMs boot like the outer VM of harness/nesting.py. The witness is an ordinary host of the
harness, and runs agentctl.
"""

import os
import socket
import subprocess

from harness import enclosure, nesting
from harness.cluster import Cluster
from harness.network import SWITCH, port, run

NFS_LEASE = 90  # Seconds; the default of Linux.
TIMING = "heartbeat: 800ms, leader_lease: 4s, host_lease: 12s, answer_timeout: 200ms, guard_delay: 400ms"
SERVER = 9  # Its number on the switch.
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

SERVE = """\
PATH=$PATH:/var/cache/cierzo-build/nfs-kernel-server/usr/sbin
PATH=$PATH:/var/cache/cierzo-build/rpcbind/sbin:/var/cache/cierzo-build/rpcbind/usr/sbin
mkdir -p /export /var/lib/nfs/v4recovery /run/rpcbind
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
echo _rpc:x:0:0::/:/bin/false >>/etc/passwd
echo 'hosts: files' >/etc/nsswitch.conf
mount -t tmpfs tmpfs /export
cp {disks}/*.raw /export
modprobe nfsd
mount -t nfsd nfsd /proc/fs/nfsd
rpcbind
exportfs -i -o rw,sync,no_root_squash,no_subtree_check,fsid=0 '*:/export'
rpc.mountd
rpc.nfsd --grace-time 10 --lease-time {lease}
"""

HOST = """\
hostname {name}
mkdir -p /etc/libvirt /var/log/libvirt /run/cierzo /mnt/v4 /mnt/nolock {directory}/cierzo/state
cp {directory}/etc/*.conf /etc/libvirt
echo libvirt-qemu:x:64055:64055::/:/bin/false >>/etc/passwd
echo libvirt-qemu:x:64055: >>/etc/group
rm -f /usr/bin/qemu-system-i386  # libvirt would probe it too.
libvirtd --daemon
virsh capabilities >/dev/null
# The server boots at the same time.
until mount -i -t nfs -o vers=4.2,addr={server},clientaddr={address} {server}:/ /mnt/v4; do sleep 1; done
mount -i -t nfs -o vers=3,nolock,proto=tcp,addr={server} {server}:/export /mnt/nolock
{programs}/cierzo-guard &
while :; do {programs}/agentd --config {directory}/cierzo/agentd.yaml || sleep 1; done &
"""


class Machine:
    """A VM on port `number` of the switch, which runs `script` and writes its console to `log`."""

    def __init__(self, cluster, number, script, log):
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
            [*nesting.prepare_outer_vm(shared, shared / "layer"), "-serial", f"file:{log}",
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


class NfsCluster(Cluster):
    """The hosts mount one export twice: at /mnt/v4 with NFSv4.2, and at /mnt/nolock with NFSv3."""

    def __init__(self):
        self.machines, self.server = {}, None  # The hosts are found by name.
        super().__init__(hosts=3, witnesses=[3], timing=TIMING, accelerator="qemu", probed=False)
        self.witness = self.host(3)

    def start(self, disks):
        """Boots all machines. The server exports copies of the raw files in `disks`."""
        self.server = Machine(self, SERVER, SERVE.format(disks=disks, lease=NFS_LEASE),
                              self.witness.directory / "log/nfs-server.log")
        for host in self.hosts[:2]:
            host.power_cut()  # A machine takes its place.
            (host.directory / "cierzo/agentd.yaml").write_text(self.configuration(host), "utf-8")
            script = HOST.format(name=host.name, directory=host.directory, address=host.address,
                                 server=self.server.address, programs=self.programs)
            self.machines[host.name] = Machine(self, host.number, script,
                                               host.directory / "log/console.log")
        self.start_agents()
        self.wait_until(lambda: all(one.shell("echo") for one in (self.server, *self.machines.values())),
                        300, "the machines have booted", poll=1)
        self.wait_until_online()

    def isolate(self, machine):
        """Cuts a host off from the other hosts and the server. The tests still reach it."""
        for other in {1, 2, 3, SERVER} - {machine.number}:
            self.switch.cut(machine.number, other)
            self.switch.cut(other, machine.number)

    def close(self):
        for machine in filter(None, (self.server, *self.machines.values())):
            machine.power_cut()
        super().close()
