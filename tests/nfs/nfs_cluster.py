"""Two hosts and an NFS server, each a VM with its own kernel and page cache, and a witness.

The VMs boot like the outer VM of harness/nesting.py. The witness is an ordinary host of the
harness, and runs agentctl.
"""

from harness.cluster import Cluster
from harness.machines import TIMING, Machine, replace_host

NFS_LEASE = 90  # Seconds; the default of Linux.
SERVER = 9  # Its number on the switch.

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

MOUNT = """\
mkdir -p /mnt/v4 /mnt/nolock
# The server boots at the same time.
until mount -i -t nfs -o vers=4.2,addr={server},clientaddr={address} {server}:/ /mnt/v4; do sleep 1; done
mount -i -t nfs -o vers=3,nolock,proto=tcp,addr={server} {server}:/export /mnt/nolock
"""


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
            self.machines[host.name] = replace_host(
                self, host, MOUNT.format(address=host.address, server=self.server.address))
        self.start_agents()
        self.wait_until(lambda: all(machine.shell("echo")
                                    for machine in (self.server, *self.machines.values())),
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
