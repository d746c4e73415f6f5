"""Observes an instance with `disk: replicated`, and injects faults into its storage."""

import contextlib
import dataclasses
import os
import pathlib
import tempfile

from . import samples
from .vms import arguments, qemu_pids_on

SYNC_SECONDS = 120


class Instance:
    """The instance `name`, on whichever host it runs."""

    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def row(self):
        """The instance's row in `agentctl status`."""
        return {row["name"]: row for resource in self.cluster.status()["resources"]
                for row in resource["instances"]}[self.name]

    def disk(self):
        """The disk's `state`, `replica` and `done_bytes` in `agentctl status`."""
        return self.row().get("replication", {})

    def hosts(self):
        """The hosts that have a QEMU process of the instance."""
        return [host for host in self.cluster.hosts
                if host.powered and self.name in qemu_pids_on(host)]

    def primary(self):
        """Waits until exactly one host has the VM, and returns that host."""
        return self.cluster.wait_until(lambda: len(hosts := self.hosts()) == 1 and hosts[0],
                                       SYNC_SECONDS, f"{self.name} has one VM")

    def pid(self):
        """The process id of the VM."""
        return qemu_pids_on(self.primary())[self.name]

    def shell(self, command):
        """Runs a command that must succeed in the guest, and returns its output."""
        guest = samples.ManagedVm(self.primary(), self.name)
        self.cluster.wait_until(guest.answers, samples.BOOT_SECONDS, f"{self.name} answers")
        status, output = guest.shell(command, seconds=SYNC_SECONDS)
        assert status == 0, output
        return output.strip()

    def write_ballast(self, mib):
        """Writes data to /data, which makes a sync take longer."""
        self.shell("head -c 1048576 /dev/urandom >/tmp/block && "
                   f"for _ in $(seq {mib}); do cat /tmp/block || exit; done >/data/ballast && sync")

    def servers(self, host):
        """Maps the process id of each NBD server for the instance to its replica's directory."""
        found = {}
        for pid in host.processes() if host.powered else ():
            with contextlib.suppress(OSError):
                words = arguments(pid)
                if words[0].endswith("qemu-storage-daemon"):
                    found[pid] = pathlib.Path(words[words.index("--pidfile") + 1]).parent
        return {pid: directory for pid, directory in found.items() if directory.stem == self.name}

    def wait_for_disk(self, state):
        """Waits until `agentctl status` reports this state of the disk."""
        self.cluster.wait_until(lambda: self.disk()["state"] == state, SYNC_SECONDS,
                                f"the disk of {self.name} is {state}")

    def wait_until_in_sync(self):
        """Waits until the VM runs with a replica in sync, and returns the `Replica`."""
        def in_sync():
            row = self.row()
            if row["state"] != "running" or row.get("replication", {}).get("state") != "in_sync":
                return None
            # The status is out of date until the leader has noticed a fault.
            host = self.cluster.host(row["replication"]["replica"])
            (server, directory), = self.servers(host).items()
            complete = (directory / "replica").read_text(encoding="utf-8").split()[-1] == "1"
            is_placed = self.hosts() == [self.cluster.host(row["host"])]
            return complete and is_placed and Replica(host, server, directory)
        return self.cluster.wait_until(in_sync, SYNC_SECONDS, f"the disk of {self.name} is in sync")


@dataclasses.dataclass(frozen=True)
class Replica:
    """A replica's host, its server's process id, and its directory, which is new for each sync."""

    host: object
    server: int
    directory: pathlib.Path


@contextlib.contextmanager
def full_disk(host):
    """Fills the file system of a host's VM disks for a while. The cluster needs `disk_space`."""
    disks = host.directory / "cierzo" / "state" / "disks"
    assert os.path.ismount(disks), "this would fill the disk of the test machine"
    with tempfile.TemporaryFile(dir=disks) as filler:
        size, step = 0, 64 << 20
        while step >= 4096:
            try:
                os.posix_fallocate(filler.fileno(), size, step)
                size += step
            except OSError:
                step //= 4
        yield
