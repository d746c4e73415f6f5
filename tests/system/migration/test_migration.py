"""Live migration with a local disk: the guest keeps running and loses no write.

An interrupted migration leaves exactly one running VM.
"""

import os
import socket
import struct
import threading
import time

import pytest

from harness.guard_memory import paused
from harness.vms import qemu_pids_on
from harness.samples import ManagedVm, apply, instances, manifest, wait_for_state

HOSTS = 3
NAME = "walker-node-1"
ADDRESS = "10.77.9.1"
# The guest appends a counter to its disk. The random file makes its memory slow to migrate.
COUNTS = """
ip link set eth0 up; ip address add {address}/16 dev eth0 2>/dev/null
[ -e /tmp/much ] || head -c 30000000 /dev/urandom > /tmp/much
i=0; while :; do i=$((i+1)); echo $i >> /data/count; sleep 0.05; done >/dev/null 2>&1 </dev/null &
"""


class Pinger(threading.Thread):
    """Pings an address every 10 ms. `longest` is the longest gap between replies, in seconds."""

    def __init__(self, address):
        super().__init__(daemon=True)
        self._address, self._done = address, threading.Event()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
        self._socket.settimeout(0.01)
        self.longest, self.answers = 0.0, 0

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self._done.set()
        self.join()
        self._socket.close()

    def _ask(self, number):
        words = struct.pack("!BBHHH", 8, 0, 0, os.getpid() & 0xffff, number & 0xffff)
        total = sum(struct.unpack("!4H", words))
        total = (total >> 16) + (total & 0xffff)
        checksum = ~(total + (total >> 16)) & 0xffff
        self._socket.sendto(words[:2] + struct.pack("!H", checksum) + words[4:], (self._address, 0))

    def run(self):
        last, number = None, 0
        while not self._done.is_set():
            number += 1
            try:
                self._ask(number)
                kind = self._socket.recv(1024)[20]
            except OSError:  # No reply, or no route.
                continue
            now = time.monotonic()
            if kind == 0:
                self.longest = max(self.longest, now - (last or now))
                last, self.answers = now, self.answers + 1
                time.sleep(0.01)  # The ping interval.


def current_host(cluster, asked=None):
    """Returns the VM's host according to status. `asked` selects the agent that answers."""
    return cluster.host(instances(cluster, "walker", asked)[NAME]["host"])


def running_on(cluster):
    """Returns the names of the hosts whose libvirtd reports the VM as running."""
    return [host.name for host in cluster.hosts
            if NAME in host.virsh("list", "--name", "--state-running").split()]


def migration_target(cluster, source):
    """Returns the host that is receiving the VM, or None."""
    return next((host for host in cluster.hosts if host is not source
                 and NAME in host.virsh("list", "--name", "--state-paused").split()), None)


@pytest.fixture(scope="module")
def counting(cluster):
    """The cluster, with one VM whose guest is counting."""
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "walker", {"node": ADDRESS}))
    wait_for_state(cluster, "walker", "running")
    guest = ManagedVm(current_host(cluster), NAME)
    cluster.wait_until(guest.answers, 120, "the guest agent answers")
    guest.shell(COUNTS.format(address=ADDRESS), seconds=60)
    return cluster


def drain(cluster, host):
    """Drains a host, and returns the output of agentctl."""
    other = next(candidate for candidate in cluster.hosts if candidate is not host)
    return cluster.agentctl(other, "host", "drain", host.name, "--yes", seconds=240)


def count(cluster):
    """Returns the guest's counter and its boot ID."""
    guest = ManagedVm(current_host(cluster), NAME)
    cluster.wait_until(guest.answers, 60, "the guest agent answers")
    status, text = guest.shell("tail -n 1 /data/count; cat /proc/sys/kernel/random/boot_id")
    assert status == 0, text
    number, boot = text.split()
    return int(number), boot


def test_drain_live_migrates_a_running_vm_with_its_disk(counting):
    source = current_host(counting)
    before, boot = count(counting)
    with Pinger(ADDRESS) as pinger:
        counting.wait_until(lambda: pinger.answers > 10, 20, "the guest answers pings")
        output = drain(counting, source)
        answers = pinger.answers
        counting.wait_until(lambda: pinger.answers > answers + 10, 20,
                            "the guest answers pings on the new host")
    print(f"longest gap between ping replies: {pinger.longest * 1000:.0f} ms\n{output}")
    assert current_host(counting) is not source and running_on(counting) == [current_host(counting).name]
    after, boot_after = count(counting)
    assert boot_after == boot and after > before, "the guest must keep running"
    lines = ManagedVm(current_host(counting), NAME).shell("awk '$1 != NR' /data/count | wc -l")
    assert lines == (0, "0\n"), "the counter on the disk has gaps"
    counting.agentctl(counting.leader(), "host", "undrain", source.name)


def test_a_migration_to_an_isolated_host_is_retried_on_another_host(counting):
    source = current_host(counting)
    before, boot = count(counting)
    source.virsh("migrate-setspeed", NAME, "8")  # MiB/s, so that the cut comes first.
    counting.agentctl(source, "host", "drain", source.name, "--yes", "--no-wait")
    there = counting.wait_until(lambda: migration_target(counting, source), 60,
                                "the migration has started",
                                poll=0.02)
    counting.switch.link(there.number, up=False)
    counting.wait_until(lambda: current_host(counting, source) not in (source, there), 120,
                        "the VM has moved to the third host")
    left_for = current_host(counting, source).name
    counting.wait_until(lambda: running_on(counting) == [left_for], 20,
                        f"the VM runs only on {left_for}")
    counting.switch.link(there.number, up=True)
    counting.wait_until(lambda: not counting.status(there)["local_view"], 30,
                        "the isolated host has rejoined")
    counting.wait_until(lambda: NAME not in qemu_pids_on(there), 60,
                        "the incomplete VM is destroyed")
    assert running_on(counting) == [left_for]
    after, boot_after = count(counting)
    assert boot_after == boot and after > before, "the guest must keep running"
    counting.agentctl(counting.leader(), "host", "undrain", source.name)


def test_self_fencing_during_a_migration_only_pauses_the_vm(counting):
    """The switch reboots, so the guard stops a QEMU process that libvirt is migrating."""
    source = current_host(counting)
    before, boot = count(counting)
    process = qemu_pids_on(source)[NAME]
    source.virsh("migrate-setspeed", NAME, "8")  # MiB/s, to outlast several host leases.
    counting.agentctl(source, "host", "drain", source.name, "--yes", "--no-wait")
    counting.wait_until(lambda: "Memory processed" in source.virsh("domjobinfo", NAME), 60,
                        "the memory transfer has started")
    for host in counting.hosts:
        counting.switch.link(host.number, up=False)
    counting.wait_until(lambda: paused(process), 30, "the guard has paused the VM")
    # The source is part of the first quorum, so it is not declared lost.
    second, third = (host for host in counting.hosts if host is not source)
    for host in (source, second):
        counting.switch.link(host.number, up=True)
    counting.wait_until(lambda: not counting.status(source)["local_view"], 30,
                        "a leader is elected")
    counting.switch.link(third.number, up=True)
    counting.wait_until(lambda: not paused(process), 90, "the VM is resumed")
    counting.wait_until(lambda: running_on(counting) in ([second.name], [third.name]), 120,
                        "the VM has migrated")
    wait_for_state(counting, "walker", "running")
    after, boot_after = count(counting)
    assert boot_after == boot and after > before, "the guest must keep running"
    for host in counting.hosts:  # A migrating disk must not be reported as deleted.
        assert "was deleted" not in (host.directory / "log/agentd.log").read_text(encoding="utf-8")
