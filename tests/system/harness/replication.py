"""Observes an instance with `disk_mode: replicated`, and injects faults into its storage."""

import contextlib
import dataclasses
import json
import os
import pathlib
import tempfile
import threading
import time

from . import samples
from .network import port, run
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
                    path = words[words.index("--pidfile") + 1]
                    # A host of a JoinedCluster sees its state at the default path.
                    path = path.replace("/var/lib/cierzo/", f"{host.directory}/cierzo/state/")
                    found[pid] = pathlib.Path(path).parents[1]
        return {pid: directory for pid, directory in found.items() if directory.stem == self.name}

    def disk_file(self, host=None):
        """The root disk on the primary, or on that host."""
        return (host or self.primary()).directory / "cierzo/state/disks" / f"{self.name}.qcow2"

    def files_on(self, host):
        """The qcow2 files of the disk, or of its replica, on a host."""
        disks = host.directory / "cierzo/state/disks"
        return [path for path in disks.rglob("*.qcow2")
                if self.name in str(path.relative_to(disks))]

    def damage(self, host, mark, replacement):
        """Overwrites the bytes `mark` in a host's copy behind QEMU's back."""
        path, = [path for path in self.files_on(host) if mark in path.read_bytes()]
        with open(path, "r+b") as file:
            file.seek(file.read().index(mark))
            file.write(replacement)

    def compare_copies(self):
        """Waits until the disk is in sync, and compares each replica with it bit for bit.

        Returns the number of copies. Nothing may write to the disk meanwhile.
        """
        self.wait_until_in_sync()
        self.shell("sync")
        replicas = [directory for name in self.disk()["in_sync"]
                    for directory in self.servers(self.cluster.host(name)).values()]
        self.primary().virsh("domfsfreeze", self.name)
        try:
            for directory in replicas:
                run("qemu-img", "compare", "-U", str(self.disk_file()), str(directory / "disk.qcow2"))
        finally:
            self.primary().virsh("domfsthaw", self.name)
        return 1 + len(replicas)

    def wait_until_flushed(self):
        """Waits until the replica's bitmap no longer marks the data that was written so far."""
        name = f"cz-{self.wait_until_in_sync().directory.suffix[1:]}"

        def dirty_bytes():
            reply = self.primary().virsh("qemu-monitor-command", self.name, json.dumps(
                {"execute": "query-named-block-nodes", "arguments": {"flat": True}}))
            return sum(bitmap["count"] for node in json.loads(reply)["return"]
                       for bitmap in node.get("dirty-bitmaps", [])
                       if bitmap.get("name") == name)
        self.cluster.wait_until(lambda: dirty_bytes() < 4 << 20, SYNC_SECONDS, "the bitmap is shrunk")

    def wait_for_disk(self, state):
        """Waits until `agentctl status` reports this state of the disk."""
        self.cluster.wait_until(lambda: self.disk()["state"] == state, SYNC_SECONDS,
                                f"the disk of {self.name} is {state}")

    def wait_until_in_sync(self):
        """Waits until the VM runs with a replica in sync, and returns the `Replica`."""
        def in_sync():
            row = self.row()
            disk = row.get("replication", {})
            if row["state"] != "running" or disk.get("state") != "in_sync" or disk.get("syncing_to"):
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


class Traffic:
    """Counts the bytes that the hosts send while it is used as a context manager."""

    def __init__(self, cluster):
        self._ports = {port(host.number) for host in cluster.hosts}
        self._last, self._done = self._read(), threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self.bytes = 0

    def _read(self):
        lines = pathlib.Path("/proc/net/dev").read_text(encoding="ascii").splitlines()[2:]
        counters = {name.strip(): int(rest.split()[0]) for name, rest in
                    (line.split(":") for line in lines)}
        return {name: count for name, count in counters.items() if name in self._ports}

    def _follow(self):
        # A host gets a new port when it boots, so the counters are read all the time.
        for is_last in iter(lambda: self._done.wait(0.05), None):
            before, self._last = self._last, self._read()
            self.bytes += sum(count - before.get(name, 0) if count >= before.get(name, 0) else count
                              for name, count in self._last.items())
            if is_last:
                return

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._done.set()
        self._thread.join()


class SingleCopyTime:
    """Measures how long the status shows one current copy, while it is used as a context manager."""

    def __init__(self, instance):
        self._instance, self._done = instance, threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self.seconds = 0.0

    def _follow(self):
        last = time.monotonic()
        while not self._done.wait(0.05):
            copies = self._instance.disk().get("current_copies", 1)
            last, before = time.monotonic(), last
            self.seconds += last - before if copies < 2 else 0

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        assert self._thread.is_alive(), "the status could not be read"
        self._done.set()
        self._thread.join()


@contextlib.contextmanager
def full_disk(host):
    """Fills the file system of a host's VM disks for a while. The cluster needs `disk_space`.

    Yields a function that also takes the space that has become free since.
    """
    disks = host.directory / "cierzo" / "state" / "disks"
    assert os.path.ismount(disks) or os.path.ismount(disks.parent), \
        "this would fill the disk of the test machine"
    with tempfile.TemporaryFile(dir=disks) as filler:
        size = 0

        def fill():
            nonlocal size
            step = 64 << 20
            while step >= 4096:
                try:
                    os.posix_fallocate(filler.fileno(), size, step)
                    size += step
                except OSError:
                    step //= 4
        fill()
        yield fill
