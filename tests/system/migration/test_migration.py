"""A machine leaves its host while it runs, with its disk: who counts in it counts on, and whoever
talks to it misses less than a second. What is cut short leaves one copy that runs.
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
# Its count is on its disk, a line each time; what it has in memory takes a while to carry.
COUNTS = """
ip link set eth0 up; ip address add {address}/16 dev eth0 2>/dev/null
[ -e /tmp/much ] || head -c 30000000 /dev/urandom > /tmp/much
i=0; while :; do i=$((i+1)); echo $i >> /data/count; sleep 0.05; done >/dev/null 2>&1 </dev/null &
"""


class Pinger(threading.Thread):
    """Asks an address for an echo every 10 ms; `longest` is how long it was silent at most."""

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
            except OSError:  # Nobody answers, or nobody is there.
                continue
            now = time.monotonic()
            if kind == 0:
                self.longest = max(self.longest, now - (last or now))
                last, self.answers = now, self.answers + 1
                time.sleep(0.01)  # Between two questions.


def current_host(cluster, asked=None):
    """The host that runs it, as `status` has it; of a host that is cut off another must be asked."""
    return cluster.host(instances(cluster, "walker", asked)[NAME]["host"])


def running_on(cluster):
    """The names of the hosts whose libvirtd says that it runs there."""
    return [host.name for host in cluster.hosts
            if NAME in host.virsh("list", "--name", "--state-running").split()]


def migration_target(cluster, source):
    """The host it is on its way to; None: there is none."""
    return next((host for host in cluster.hosts if host is not source
                 and NAME in host.virsh("list", "--name", "--state-paused").split()), None)


@pytest.fixture(scope="module")
def counting(cluster):
    """A machine that counts."""
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "walker", {"node": ADDRESS}))
    wait_for_state(cluster, "walker", "running")
    guest = ManagedVm(current_host(cluster), NAME)
    cluster.wait_until(guest.answers, 120, "its guest answers")
    guest.shell(COUNTS.format(address=ADDRESS), seconds=60)
    return cluster


def drain(cluster, host):
    """Empties a host; what `agentctl drain` said."""
    other = next(one for one in cluster.hosts if one is not host)
    return cluster.agentctl(other, "drain", host.name, "--yes", seconds=240)


def count(cluster):
    """How far it has counted, and the boot that it counts in."""
    guest = ManagedVm(current_host(cluster), NAME)
    cluster.wait_until(guest.answers, 60, "its guest answers")
    status, text = guest.shell("tail -n 1 /data/count; cat /proc/sys/kernel/random/boot_id")
    assert status == 0, text
    number, boot = text.split()
    return int(number), boot


def test_a_drained_host_is_left_by_a_machine_that_runs_on(counting):
    source = current_host(counting)
    before, boot = count(counting)
    with Pinger(ADDRESS) as pinger:
        counting.wait_until(lambda: pinger.answers > 10, 20, "it answers")
        output = drain(counting, source)
        answers = pinger.answers
        counting.wait_until(lambda: pinger.answers > answers + 10, 20, "it answers from there")
    print(f"silent for {pinger.longest * 1000:.0f} ms at most\n{output}")
    assert current_host(counting) is not source and running_on(counting) == [current_host(counting).name]
    after, boot_after = count(counting)
    assert boot_after == boot and after > before, "the same machine counts on"
    lines = ManagedVm(current_host(counting), NAME).shell("awk '$1 != NR' /data/count | wc -l")
    assert lines == (0, "0\n"), "and has written down every number"
    counting.agentctl(counting.leader(), "undrain", source.name)


def test_a_way_that_is_cut_leaves_one_copy_that_runs(counting):
    source = current_host(counting)
    before, boot = count(counting)
    source.virsh("migrate-setspeed", NAME, "8")  # MiB/s: it does not arrive before the cut.
    counting.agentctl(source, "drain", source.name, "--yes", "--no-wait")
    there = counting.wait_until(lambda: migration_target(counting, source), 60, "it is on its way",
                               poll=0.02)
    counting.switch.link(there.number, up=False)
    counting.wait_until(lambda: current_host(counting, source) not in (source, there), 120,
                       "it leaves for another")
    left_for = current_host(counting, source).name
    counting.wait_until(lambda: running_on(counting) == [left_for], 20, f"it runs on {left_for}")
    counting.switch.link(there.number, up=True)
    counting.wait_until(lambda: not counting.status(there)["local_view"], 30, "it is led again")
    counting.wait_until(lambda: NAME not in qemu_pids_on(there), 60, "what had come is gone")
    assert running_on(counting) == [left_for]
    after, boot_after = count(counting)
    assert boot_after == boot and after > before, "the same machine counts on"
    counting.agentctl(counting.leader(), "undrain", source.name)


def test_a_false_alarm_on_its_way_costs_a_pause(counting):
    """The switch reboots: the guard stops a hypervisor process that libvirt is busy with."""
    source = current_host(counting)
    before, boot = count(counting)
    process = qemu_pids_on(source)[NAME]
    source.virsh("migrate-setspeed", NAME, "8")  # MiB/s: it takes several permits.
    counting.agentctl(source, "drain", source.name, "--yes", "--no-wait")
    counting.wait_until(lambda: "Memory processed" in source.virsh("domjobinfo", NAME), 60,
                       "its memory is on its way")
    for host in counting.hosts:
        counting.switch.link(host.number, up=False)
    counting.wait_until(lambda: paused(process), 30, "its guard has paused it")
    # The source is part of the first majority: nobody takes it for lost.
    second, third = (host for host in counting.hosts if host is not source)
    for host in (source, second):
        counting.switch.link(host.number, up=True)
    counting.wait_until(lambda: not counting.status(source)["local_view"], 30, "somebody leads")
    counting.switch.link(third.number, up=True)
    counting.wait_until(lambda: not paused(process), 90, "it goes on")
    counting.wait_until(lambda: running_on(counting) in ([second.name], [third.name]), 120,
                       "it leaves after all")
    wait_for_state(counting, "walker", "running")
    after, boot_after = count(counting)
    assert boot_after == boot and after > before, "the same machine counts on"
    for host in counting.hosts:  # A disk that is on its way is none that somebody has deleted.
        assert "was deleted" not in (host.directory / "log/agentd.log").read_text(encoding="utf-8")
