"""The guard on real hosts, on days when more is wrong than a permit that ends: nobody guards, the guard
is of another version, memory runs out, a disk is shared (rules 13 and 14).

Looked at from outside: the state of hypervisor processes in /proc, never what an agent says of them.
How late a guard is, is measured by tests/bench/guard_delay; deadlines here are generous.
"""

import pathlib
import shutil
import signal
import struct
import time

import pytest

from harness import guard_memory
from harness.guard_memory import lives, paused, runs
from harness.vms import arguments, qemu_pids, qemu_pids_on
from harness.pressure import Pressure
from harness.cluster import Cluster
from harness.samples import TYPES, apply, instances, manifest, wait_for_state, shared_image, write

TIMEOUT = 30
HOST_LEASE, DESTROY_AFTER = 6, 5  # Seconds. A permit that outlasts an upgrade on a busy machine.
LATE = 1.0  # Seconds. What a guard that is in time may be at most, on the busiest of test machines.


@pytest.fixture(name="cluster", scope="module")
def cluster_with_a_long_host_lease():
    with Cluster(timing=f"host_lease: {HOST_LEASE}s, resync_interval: {HOST_LEASE + 3}s") as created:
        yield created


@pytest.fixture(scope="module")
def victim(cluster):
    return cluster.host(3)


@pytest.fixture(scope="module")
def running(cluster, victim):
    """Three that may run on the victim only: one of its own disk, one that runs on when isolated, one
    whose disk is shared."""
    cluster.start_agents()
    text = (manifest("bare", "stay", {"node": "10.77.21.1"}, pool=[victim.name])
            + manifest("plain", "island", {"node": "10.77.21.2"}, pool=[victim.name],
                       on_isolation="ignore")
            + manifest("box", "common", {"box": "10.77.21.3"}, pool=[victim.name], disk="shared",
                       image=shared_image(cluster)))
    apply(cluster, cluster.leader(), text, "--no-wait")
    return cluster


@pytest.fixture(autouse=True)
def pids(running, victim):
    """Every test begins with a cluster at rest: the three run, once each."""
    running.wait_until(lambda: {row["state"] for row in running.status()["hosts"]} == {"online"},
                       TIMEOUT, "all hosts are alive")
    names = {"stay-node-1", "island-node-1", "common-box-1"}
    running.wait_until(
        lambda: names <= set(qemu_pids_on(victim))
        and all(runs(pid) for pid in qemu_pids().values())
        and all(instances(running, name.split("-")[0])[name]["state"] in ("running", "booting",
                                                                          "configuring")
                for name in names), 2 * TIMEOUT, "all run")
    return qemu_pids_on(victim)


def wait_paused(cluster, pid):
    cluster.wait_until(lambda: paused(pid), TIMEOUT, "it is paused", poll=0.01)


def wait_resumed(cluster, pid):
    cluster.wait_until(lambda: runs(pid), TIMEOUT, "it was resumed", poll=0.05)


def test_an_isolated_host_kills_what_has_a_shared_disk_and_leaves_alone_what_may_run_on(
        running, victim, pids):
    common = pids["common-box-1"]
    assert f"{running.directory}/shared.qcow2" in " ".join(arguments(common)), "it writes there"
    running.switch.link(victim.number, False)
    try:
        wait_paused(running, common)
        ended = guard_memory.deadline(victim)
        assert ended <= guard_memory.now(), "not before its permit has ended"
        while lives(common):
            assert not runs(common), "it never runs again"
            assert guard_memory.now() < ended + DESTROY_AFTER + TIMEOUT, "it is killed at last"
            time.sleep(0.005)  # Between two looks.
        assert guard_memory.now() >= ended + DESTROY_AFTER, "but not earlier"
        assert paused(pids["stay-node-1"]), "what has a disk of its own is only paused"
        assert runs(pids["island-node-1"])
    finally:
        running.switch.link(victim.number, True)
    wait_resumed(running, pids["stay-node-1"])
    assert qemu_pids_on(victim)["island-node-1"] == pids["island-node-1"]


def test_a_guard_that_is_stopped_while_armed_is_missed(running, victim, pids):
    """As `systemctl stop cierzo-guard` does it, on a host that nothing else is wrong with."""
    victim.stop("guard", signal.SIGTERM)
    assert all(lives(pid) for pid in pids.values()), "it kills only what is paused"

    def reason():
        rows = {row["name"]: row for row in running.status()["hosts"]}
        return "systemctl start cierzo-guard" in rows[victim.name]["reason"]
    running.wait_until(reason, TIMEOUT, "its row says that it has no guard")
    file = write(running, "new.yaml", manifest("bare", "new", {"node": "10.77.21.9"},
                                               pool=[victim.name]))
    running.agentctl(running.leader(), "--types", TYPES, "apply", "--no-wait", file)
    running.wait_until(lambda: "is not guarded" in instances(running, "new")["new-node-1"]["reason"],
                       TIMEOUT, "nothing is placed there")
    # Its permit ends, and the agent sees it in the guard's place.
    for name in ("stay-node-1", "common-box-1"):
        wait_paused(running, pids[name])
    assert guard_memory.deadline(victim) <= guard_memory.now()
    assert runs(pids["island-node-1"])
    assert "new-node-1" not in qemu_pids()
    running.start_guard(victim)
    wait_resumed(running, pids["stay-node-1"])
    wait_for_state(running, "new", "running")
    running.agentctl(running.leader(), "delete", "--yes", "new")


def test_a_guard_of_another_version_goes_on_where_the_old_one_was(running, victim, pids):
    """What an upgrade, or the way back, does: the page that it finds is of another version, with the same
    fields at the same place and some more."""
    shared_memory = guard_memory.shared_memory_of(victim)
    victim.stop("guard", signal.SIGKILL)
    data = bytearray(shared_memory.read_bytes())
    version, size = struct.unpack_from("=II", data, 8)
    struct.pack_into("=II", data, 8, version + 1, size + 64)
    other = shared_memory.with_name("guard.shm.other")
    other.write_bytes(bytes(data) + bytes(64))
    other.rename(shared_memory)
    began = guard_memory.now()
    running.start_guard(victim)
    # It ends the agent that the other page names; the test is what systemd is on a real host.
    victim.daemons.pop("agentd").wait()
    running.start_agent(victim)
    while guard_memory.now() < began + HOST_LEASE + 1:  # Past the end of the permit that it took over.
        assert all(runs(pid) for pid in pids.values()), "nothing is paused"
        time.sleep(0.01)  # Between two looks.
    assert struct.unpack_from("=I", shared_memory.read_bytes(), 8)[0] == version, "its own page"
    assert guard_memory.deadline(victim) > guard_memory.now(), "and the host has a permit by it"
    assert qemu_pids_on(victim) == pids
    # It guards what the old one held.
    running.switch.link(victim.number, False)
    try:
        wait_paused(running, pids["stay-node-1"])
        assert runs(pids["island-node-1"])
    finally:
        running.switch.link(victim.number, True)
    wait_resumed(running, pids["stay-node-1"])


def test_a_host_whose_memory_runs_out_pauses_in_time(running, victim, pids):
    """The guard, from its first page on, shares too little memory with a hog."""
    if not Pressure.possible():  # With cgroup v2 a group that has processes cannot have children.
        pytest.skip("not run: this machine has no memory controller of cgroup v1")
    program = running.directory / "guard-of-its-own"  # Whose pages nobody else has read.
    shutil.copy(running.programs / "cierzo-guard", program)
    victim.stop("guard", signal.SIGKILL)
    pressure = Pressure(running.directory)
    try:
        with pressure.joined():
            guard = victim.start("guard", *victim.clock, program)
        running.wait_until(lambda: guard_memory.deadline(victim) > guard_memory.now() + HOST_LEASE / 2,
                           TIMEOUT, "the host has a permit")
        pressure.begin()
        running.wait_until(lambda: pressure.refused() > 1000, TIMEOUT, "memory runs out")
        pathlib.Path("/proc/sys/vm/drop_caches").write_text("3", encoding="ascii")
        faults, refused = major_faults(guard.pid), pressure.refused()
        running.switch.link(victim.number, False)
        wait_paused(running, pids["stay-node-1"])
        late = guard_memory.now() - guard_memory.deadline(victim)
        assert 0 <= late < LATE
        assert pressure.refused() > refused and pressure.lives(), "memory was short all the time"
        assert major_faults(guard.pid) == faults, "nothing of the guard had to be read again"
        assert locked_kib(guard.pid) > 1000
    finally:
        running.switch.link(victim.number, True)
        pressure.end()
    wait_resumed(running, pids["stay-node-1"])


def major_faults(pid):
    stat = pathlib.Path("/proc", str(pid), "stat").read_text(encoding="utf-8")
    return int(stat.rpartition(")")[2].split()[9])


def locked_kib(pid):
    status = pathlib.Path("/proc", str(pid), "status").read_text(encoding="utf-8")
    return int(next(line.split()[1] for line in status.splitlines() if line.startswith("VmLck")))
