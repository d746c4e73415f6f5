"""Self-fencing on real hosts (rules 12 to 17).

When the host lease expires, the guard pauses the VMs, even if the agent or libvirtd is hung or
dead. When the host returns, VMs that have failed over are destroyed, and the others resume.

The tests read the state of the QEMU processes in /proc, and use generous timeouts.
"""

import re
import signal
import subprocess
import sys
import time

import pytest

from harness.guard_memory import lives, paused, runs
from harness.vms import VmWatcher, qemu_pids, qemu_pids_on
from harness.samples import BOOT_SECONDS, ManagedVm, apply, instances, manifest, wait_for_state

TIMEOUT = 30
HOST_LEASE = 2  # The default, in seconds.
CLOCK_SECONDS = 3  # The allowed error of a guest's clock after a longer pause.


def disconnect(cluster, host):
    cluster.switch.link(host.number, False)


def reconnect(cluster, host):
    cluster.switch.link(host.number, True)


def wait_until_online(cluster):
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"},
                       TIMEOUT,
                       "all hosts are online")


@pytest.fixture(scope="module")
def victim(cluster):
    return cluster.host(3)


@pytest.fixture(scope="module")
def running(cluster, victim):
    """`stay` is pinned to the victim, `move` prefers it, and `island` ignores isolation."""
    cluster.start_agents()
    leader = cluster.leader()
    apply(cluster, leader, manifest("plain", "stay", {"node": "10.77.20.1"}, pool=[victim.name]))
    apply(cluster, leader, manifest("bare", "move", {"node": "10.77.20.2"},
                                    pool=[victim.name, "node2", "node1"]))
    apply(cluster, leader, manifest("bare", "island", {"node": "10.77.20.3"}, pool=[victim.name],
                                    on_isolation="ignore"))
    return cluster


@pytest.fixture(autouse=True)
def pids(running, victim):
    """Waits until the three resources are running, and returns the victim's QEMU pids."""
    wait_until_online(running)
    for name in ("stay", "move", "island"):
        wait_for_state(running, name, "running")
    found = qemu_pids_on(victim)
    assert {"stay-node-1", "island-node-1"} <= set(found)
    assert all(runs(pid) for pid in qemu_pids().values())
    return found


def wait_paused(cluster, *which):
    cluster.wait_until(lambda: all(paused(pid) for pid in which), TIMEOUT,
                       "the guard has paused the VMs",
                       poll=0.01)


def wait_resumed(cluster, pid):
    cluster.wait_until(lambda: runs(pid), TIMEOUT, "the VM is resumed", poll=0.05)
    time.sleep(0.2)  # About ten polls of the guard, in which nothing may happen.
    assert runs(pid), "the VM was paused again"


def test_an_isolated_host_pauses_its_vms_and_resumes_those_that_did_not_fail_over(
        running, victim, pids):
    guest = ManagedVm(victim, "stay-node-1")
    running.wait_until(guest.answers, BOOT_SECONDS, "the guest agent answers")
    incarnation = instances(running, "stay")["stay-node-1"]["incarnation"]
    with VmWatcher() as watch:
        began = time.monotonic()
        disconnect(running, victim)
        try:
            wait_paused(running, pids["stay-node-1"], pids["move-node-1"])
            assert time.monotonic() - began > HOST_LEASE / 2, \
                "the VMs were paused before the host lease expired"
            assert runs(pids["island-node-1"])
            wait_for_state(running, "move", "running")
            assert watch.starts("move-node-1") == 2, "the VM must have failed over"
            assert paused(pids["move-node-1"])
            time.sleep(max(0.0, began + 10 - time.monotonic()))  # Lets the guest's clock fall behind.
        finally:
            reconnect(running, victim)
        wait_resumed(running, pids["stay-node-1"])
        renewed = ".".join(re.search(r'term="(\d+)" owner="(\d+)" sequence="(\d+)"',
                                     victim.virsh("dumpxml", "stay-node-1")).groups())
        assert renewed != incarnation, "the VM runs with its old incarnation"
        running.wait_until(lambda: not lives(pids["move-node-1"]), TIMEOUT,
                           "the old VM is destroyed")
        wait_for_state(running, "stay", "running")
        # The host reports the end of the pause at once, and the metadata with its next poll.
        running.wait_until(
            lambda: instances(running, "stay")["stay-node-1"]["incarnation"] == renewed, TIMEOUT,
            "the status shows the new incarnation")
        assert qemu_pids_on(victim) == {name: pids[name]
                                        for name in ("stay-node-1", "island-node-1")}

        def on_time():
            output, now = guest.shell("date +%s")[1], time.time()
            return abs(int(output) - now) < CLOCK_SECONDS
        running.wait_until(on_time, 10, "the guest's clock is corrected")


def test_the_guard_kills_a_hung_agent_and_pauses_the_vms(running, victim, pids):
    agent = victim.daemons["agentd"]
    agent.signal(signal.SIGSTOP)
    running.wait_until(lambda: not lives(agent.pid), TIMEOUT, "the guard has killed the agent")
    victim.stop("agentd", signal.SIGKILL)  # Reaps the process.
    wait_paused(running, pids["stay-node-1"])
    assert runs(pids["island-node-1"])
    running.start_agent(victim)
    wait_resumed(running, pids["stay-node-1"])


def test_vms_are_paused_while_libvirtd_hangs_and_the_agent_is_dead(
        running, victim, pids):
    victim.daemons["libvirtd"].signal(signal.SIGSTOP)
    try:
        victim.stop("agentd", signal.SIGKILL)
        wait_paused(running, pids["stay-node-1"])
    finally:
        victim.daemons["libvirtd"].signal(signal.SIGCONT)
        victim.daemons["libvirtd"].wake_launcher()
    running.start_agent(victim)
    wait_resumed(running, pids["stay-node-1"])


def test_a_thawed_host_pauses_a_failed_over_vm_at_once(running, victim, pids):
    """It precedes the third outage, after which the victim is flapping and gets only pinned VMs."""
    apply(running, running.leader(), manifest("bare", "thaw", {"node": "10.77.20.9"},
                                              pool=[victim.name, running.host(2).name]))
    old = qemu_pids_on(victim)["thaw-node-1"]
    victim.freeze()
    try:
        running.wait_until(lambda: "thaw-node-1" in qemu_pids_on(running.host(2)), TIMEOUT,
                           "the VM fails over")
    finally:
        victim.thaw()  # This also continues the VM's process.
    running.wait_until(lambda: not runs(old), 2, "the old VM is paused", 0.01)
    while lives(old):  # It must stay paused until it is destroyed.
        assert not runs(old)
        time.sleep(0.005)  # The poll interval.
    wait_until_online(running)
    wait_for_state(running, "thaw", "running")
    assert "thaw-node-1" in qemu_pids_on(running.host(2))
    # The pinned VM could not fail over, so it must resume in the same process.
    wait_for_state(running, "stay", "running")
    wait_resumed(running, pids["stay-node-1"])
    assert qemu_pids_on(victim)["stay-node-1"] == pids["stay-node-1"]
    running.agentctl(running.leader(), "delete", "--yes", "thaw")


@pytest.mark.parametrize("who", ["a monitoring program", "another libvirtd"])
def test_a_pending_libvirt_query_does_not_prevent_a_resume(running, victim, pids, who):
    """libvirtd blocks all changes to a VM while it waits for a reply from QEMU."""
    disconnect(running, victim)
    try:
        wait_paused(running, pids["stay-node-1"])
        if who == "another libvirtd":
            victim.stop("libvirtd")
            victim.start_libvirtd()
        else:
            subprocess.Popen([*victim.enter, "virsh", "domstats", "stay-node-1"])
        running.wait_until(lambda: "occupied" in victim.virsh("domcontrol", "stay-node-1"),
                           TIMEOUT, f"{who} is blocked")
    finally:
        reconnect(running, victim)
    wait_resumed(running, pids["stay-node-1"])
    wait_for_state(running, "stay", "running")
    assert "ok" in victim.virsh("domcontrol", "stay-node-1")


def test_a_host_under_cpu_load_pauses_its_vms_in_time(running, victim, pids):
    busy = [subprocess.Popen([*victim.enter, sys.executable, "-c", "while True: pass"])
            for _ in range(6)]
    try:
        disconnect(running, victim)
        began = time.monotonic()
        wait_paused(running, pids["stay-node-1"])
        assert time.monotonic() - began < HOST_LEASE + 3
    finally:
        reconnect(running, victim)
        for process in busy:
            process.kill()
            process.wait()
    wait_resumed(running, pids["stay-node-1"])


def test_stopping_the_agent_cleanly_does_not_pause_the_vms(running, victim, pids):
    victim.stop("agentd", signal.SIGTERM)
    time.sleep(HOST_LEASE + 2)  # Past the lease's expiry; nothing may happen.
    assert all(runs(pid) for pid in pids.values())
    running.start_agent(victim)
    wait_until_online(running)
    time.sleep(0.5)  # Several polls of the rearmed guard.
    assert all(runs(pid) for pid in pids.values()), "rearming the guard must not pause the VMs"
    assert qemu_pids_on(victim) == pids


def test_stopping_the_agent_on_an_isolated_host_leaves_the_guard_armed(running, victim, pids):
    disconnect(running, victim)
    try:
        victim.stop("agentd", signal.SIGTERM)
        wait_paused(running, pids["stay-node-1"])
    finally:
        reconnect(running, victim)
    running.start_agent(victim)
    wait_resumed(running, pids["stay-node-1"])
