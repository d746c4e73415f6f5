"""The guard on real hosts: who loses its permit pauses its machines, whatever hangs or is dead there;
who comes back resumes what was not replaced and ends what was (rules 12 to 17).

Looked at from outside: the state of hypervisor processes in /proc ("T": stopped), never what an agent
says of them. Deadlines are generous.
"""

import signal
import subprocess
import sys
import time

import pytest

from harness.guard_memory import lives, paused, runs
from harness.vms import VmWatcher, qemu_pids, qemu_pids_on
from harness.samples import BOOT_SECONDS, ManagedVm, apply, instances, manifest, wait_for_state

TIMEOUT = 30
HOST_LEASE = 2  # Seconds, by default.
CLOCK_SECONDS = 3  # How wrong a guest's clock may be after a resume; it stood still for longer.


def disconnect(cluster, host):
    cluster.switch.link(host.number, False)


def reconnect(cluster, host):
    cluster.switch.link(host.number, True)


def wait_until_online(cluster):
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"}, TIMEOUT,
                    "all hosts are alive")


@pytest.fixture(scope="module")
def victim(cluster):
    return cluster.host(3)


@pytest.fixture(scope="module")
def running(cluster, victim):
    """`stay` may run on the victim only, `move` anywhere and best there, `island` runs on when it is
    isolated."""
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
    """Every test begins with a cluster at rest: the three run, once each."""
    wait_until_online(running)
    for name in ("stay", "move", "island"):
        wait_for_state(running, name, "running")
    found = qemu_pids_on(victim)
    assert {"stay-node-1", "island-node-1"} <= set(found)
    assert all(runs(pid) for pid in qemu_pids().values())
    return found


def wait_paused(cluster, *which):
    cluster.wait_until(lambda: all(paused(pid) for pid in which), TIMEOUT, "the guard has paused",
                    poll=0.01)


def wait_resumed(cluster, pid):
    cluster.wait_until(lambda: runs(pid), TIMEOUT, "it was resumed", poll=0.05)
    time.sleep(0.2)  # That nothing happens is what is tested: some ten looks of the guard.
    assert runs(pid), "and stays so"


def test_who_is_cut_off_pauses_and_resumes_what_was_not_replaced(running, victim, pids):
    guest = ManagedVm(victim, "stay-node-1")
    running.wait_until(guest.answers, BOOT_SECONDS, "its guest agent answers")
    incarnation = instances(running, "stay")["stay-node-1"]["incarnation"]
    with VmWatcher() as watch:
        began = time.monotonic()
        disconnect(running, victim)
        try:
            wait_paused(running, pids["stay-node-1"], pids["move-node-1"])
            assert time.monotonic() - began > HOST_LEASE / 2, "not before its permit has ended"
            assert runs(pids["island-node-1"])
            wait_for_state(running, "move", "running")
            assert watch.starts("move-node-1") == 2, "replaced"
            assert paused(pids["move-node-1"])
            time.sleep(max(0.0, began + 10 - time.monotonic()))  # So that its clock is wrong.
        finally:
            reconnect(running, victim)
        wait_resumed(running, pids["stay-node-1"])
        running.wait_until(lambda: not lives(pids["move-node-1"]), TIMEOUT, "the old copy is ended")
        wait_for_state(running, "stay", "running")
        assert instances(running, "stay")["stay-node-1"]["incarnation"] != incarnation
        assert qemu_pids_on(victim) == {name: pids[name]
                                          for name in ("stay-node-1", "island-node-1")}

        def on_time():
            output, now = guest.shell("date +%s")[1], time.time()
            return abs(int(output) - now) < CLOCK_SECONDS
        running.wait_until(on_time, 10, "the guest's clock was set")


def test_an_agent_that_hangs_is_killed_and_its_machines_are_paused(running, victim, pids):
    agent = victim.daemons["agentd"]
    agent.signal(signal.SIGSTOP)
    running.wait_until(lambda: not lives(agent.pid), TIMEOUT, "its guard has killed it")
    victim.stop("agentd", signal.SIGKILL)  # Reaped.
    wait_paused(running, pids["stay-node-1"])
    assert runs(pids["island-node-1"])
    running.start_agent(victim)
    wait_resumed(running, pids["stay-node-1"])


def test_libvirtd_hangs_and_the_agent_is_dead_and_machines_are_paused_all_the_same(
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


@pytest.mark.parametrize("who", ["a monitoring program", "another libvirtd"])
def test_who_waits_for_a_paused_machine_does_not_keep_it_from_going_on(running, victim, pids, who):
    """libvirtd changes nothing of a machine while it waits for an answer of it."""
    disconnect(running, victim)
    try:
        wait_paused(running, pids["stay-node-1"])
        if who == "another libvirtd":
            victim.stop("libvirtd")
            victim.start_libvirtd()
        else:
            subprocess.Popen([*victim.enter, "virsh", "domstats", "stay-node-1"])
        running.wait_until(lambda: "occupied" in victim.virsh("domcontrol", "stay-node-1"),
                           TIMEOUT, f"{who} waits")
    finally:
        reconnect(running, victim)
    wait_resumed(running, pids["stay-node-1"])
    wait_for_state(running, "stay", "running")
    assert "ok" in victim.virsh("domcontrol", "stay-node-1")


def test_who_thaws_after_it_was_replaced_is_paused_at_once(running, victim, pids):
    apply(running, running.leader(), manifest("bare", "thaw", {"node": "10.77.20.9"},
                                              pool=[victim.name, running.host(2).name]))
    old = qemu_pids_on(victim)["thaw-node-1"]
    victim.freeze()
    try:
        running.wait_until(lambda: "thaw-node-1" in qemu_pids_on(running.host(2)), TIMEOUT,
                           "it is started elsewhere")
    finally:
        victim.thaw()  # It continues every process, those that are paused as well.
    running.wait_until(lambda: not runs(old), 2, "the copy that was replaced does not run", 0.01)
    while lives(old):  # And never again, until it is ended.
        assert not runs(old)
        time.sleep(0.005)  # Between two looks.
    wait_until_online(running)
    wait_for_state(running, "thaw", "running")
    assert "thaw-node-1" in qemu_pids_on(running.host(2))
    # What nobody could replace was paused and resumed: it is the same process.
    wait_for_state(running, "stay", "running")
    wait_resumed(running, pids["stay-node-1"])
    assert qemu_pids_on(victim)["stay-node-1"] == pids["stay-node-1"]
    running.agentctl(running.leader(), "delete", "--yes", "thaw")


def test_a_busy_host_pauses_in_time(running, victim, pids):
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


def test_a_host_that_is_stopped_cleanly_runs_on(running, victim, pids):
    victim.stop("agentd", signal.SIGTERM)
    time.sleep(HOST_LEASE + 2)  # That nothing happens is what is tested, past its permit's end.
    assert all(runs(pid) for pid in pids.values())
    running.start_agent(victim)
    wait_until_online(running)
    time.sleep(0.5)  # Likewise, some looks of the guard after it was armed.
    assert all(runs(pid) for pid in pids.values()), "arming is no passed deadline"
    assert qemu_pids_on(victim) == pids


def test_a_stop_that_nobody_heard_of_leaves_the_guard_armed(running, victim, pids):
    disconnect(running, victim)
    try:
        victim.stop("agentd", signal.SIGTERM)
        wait_paused(running, pids["stay-node-1"])
    finally:
        reconnect(running, victim)
    running.start_agent(victim)
    wait_resumed(running, pids["stay-node-1"])
