"""The disks with the agents' state stall, as they do behind a large copy or a RAID rebuild."""

import concurrent.futures
import contextlib
import subprocess
import time

import pytest

from harness.samples import apply, manifest
from harness.vms import qemu_pids

HOSTS = 3


def state_of(host):
    return host.directory / "cierzo" / "state"


def wait_until_idle(cluster):
    """Waits until the leader has stored what follows from the start of the VM.

    A request that finds such a write stalled is refused after 2 s, and never becomes a write.
    """
    leader = cluster.leader()
    log = state_of(leader) / "state.db-wal"
    cluster.wait_until(lambda: time.time() - float(leader.run("stat", "-c", "%.3Y", log)) > 3, 60,
                       "the leader has written nothing for 3 s")


@pytest.fixture(scope="module")
def running(cluster):
    """Each host has its state on a file system of its own. One VM runs, with its disk elsewhere."""
    for host in cluster.hosts:
        image, disks = host.directory / "state.ext4", host.directory / "disks"
        subprocess.run(["mke2fs", "-q", "-t", "ext4", image, "256M"], check=True)
        state_of(host).mkdir(exist_ok=True)
        host.run("mount", "-o", "loop", image, state_of(host))
        disks.mkdir()
        host.run("mkdir", state_of(host) / "disks")
        host.run("mount", "--bind", disks, state_of(host) / "disks")
    cluster.start_agents()
    cluster.wait_until_online()
    apply(cluster, cluster.leader(), manifest("bare", "calm", {"node": "10.77.9.1"}))
    wait_until_idle(cluster)
    return cluster


@contextlib.contextmanager
def stalled(host):
    host.run("fsfreeze", "--freeze", state_of(host))
    try:
        yield
    finally:
        host.run("fsfreeze", "--unfreeze", state_of(host))


def test_a_write_that_outlasts_the_leases_causes_no_election_and_pauses_no_vm(running):
    leader, before = running.leader(), qemu_pids()
    term = running.status()["leader"]["term"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with contextlib.ExitStack() as stalls:
            for host in running.hosts:
                stalls.enter_context(stalled(host))
            change = pool.submit(running.agentctl, leader, "maintenance", "on", "--cluster")
            time.sleep(3)  # The length of the fault: more than a host lease.
            assert not change.done(), change.result()
        change.result()
    running.agentctl(leader, "maintenance", "off")
    assert running.status()["leader"]["term"] == term
    assert qemu_pids() == before
    assert not [row for row in running.events(leader) if "paused" in row["message"]]


def test_a_leader_whose_disk_hangs_is_replaced(running):
    leader = running.leader()
    other = next(host for host in running.hosts if host is not leader)
    with stalled(leader):
        with subprocess.Popen(running.agentctl_command(leader, "maintenance", "on", "--cluster")) as change:
            running.wait_until(
                lambda: (running.status(other).get("leader") or {}).get("name")
                not in (None, leader.name), 30, "another host leads")
            change.kill()
        running.agentctl(other, "maintenance", "on", other.name)
    running.wait_until_online()
