"""Hosts that lose power and come back: one, and all at once."""

import pathlib

import pytest

from harness.vms import VmWatcher, wait_until_clean, disks, qemu_pids, qemu_pids_on, leaks, retained_files
from harness.samples import (BOOT_SECONDS, ManagedVm, apply, instances, manifest, resource, script_log,
                      wait_for_state)

HOSTS = 3
CHAIN = {"first": "10.77.8.1-10.77.8.2", "second": "10.77.8.3"}
NAMES = {"tiers-first-1", "tiers-first-2", "tiers-second-1"}


@pytest.fixture(scope="module")
def running(cluster):
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "idle", {"node": "10.77.8.11-10.77.8.12"}))
    apply(cluster, cluster.leader(), manifest("chain", "tiers", CHAIN))
    cluster.agentctl(cluster.leader(), "stop", "idle", seconds=60)
    return cluster


def wait_until_online(cluster):
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"}, 60,
                    "all hosts are alive")


def test_a_host_that_reboots_comes_back_empty_and_is_used_again(running):
    victim = running.host(instances(running, "tiers")["tiers-first-2"]["host"])
    ran = {name for name in qemu_pids_on(victim)}
    assert "tiers-first-2" in ran
    victim.power_cut()
    running.wait_until(lambda: ran <= set(qemu_pids()), 60, "what it ran is started elsewhere")
    wait_for_state(running, "tiers", "running")
    elsewhere = qemu_pids()
    for name in ran:
        assert "fresh disk" in instances(running, "tiers")[name]["reason"]
    with VmWatcher() as watch:
        running.boot(victim)
        wait_until_online(running)
        wait_for_state(running, "tiers", "running")
        # Nothing of what it ran starts there again, and its stale disks move to the retention area.
        running.wait_until(lambda: leaks(running, "tiers-", NAMES) == [] and not [
            disk for disk in pathlib.Path(victim.directory, "cierzo/state/disks").glob("tiers-*.qcow2")
            if disk.stem in ran], 30, "its stale disks are out of use")
        assert {name: len(retained_files(victim, name)) for name in ran} == dict.fromkeys(ran, 1)
        assert qemu_pids() == elsewhere and qemu_pids_on(victim) == {}
        apply(running, victim, manifest("bare", "again", {"node": "10.77.8.21"},
                                        pool=[victim.name]))
        assert set(qemu_pids_on(victim)) == {"again-node-1"}
        assert watch.duplicates == []


def write_markers(cluster, names):
    """Writes the name of each machine on its own disk; a disk that was made anew has no such mark."""
    for name in names:
        guest = ManagedVm(cluster.host(host_of_vm(cluster, name)), name)
        cluster.wait_until(guest.answers, BOOT_SECONDS, f"{name} answers")
        assert guest.shell(f"echo mark of {name} >/data/mark && sync") == (0, "")


def read_markers(cluster, names):
    """Name -> the mark on its disk."""
    found = {}
    for name in names:
        guest = ManagedVm(cluster.host(host_of_vm(cluster, name)), name)
        cluster.wait_until(guest.answers, BOOT_SECONDS, f"{name} answers")
        found[name] = guest.shell("cat /data/mark")[1].strip()
    return found


def host_of_vm(cluster, name):
    """The name of the host that runs this machine."""
    return next(host.name for host in cluster.hosts if name in qemu_pids_on(host))


def test_after_all_hosts_lost_power_the_cluster_comes_back_as_the_catalog_says(running):
    # One host's libvirtd comes long after its agent, which so cannot tell what there is. One
    # machine there has a disk that must not be lost; the others could be made anew elsewhere.
    slow = running.host(instances(running, "tiers")["tiers-first-1"]["host"])
    apply(running, running.leader(), manifest("vault", "safe", {"store": "10.77.8.31"},
                                              pool=[slow.name]))
    names = NAMES | {"again-node-1", "safe-store-1"}
    write_markers(running, names)
    where = {name: host_of_vm(running, name) for name in names}
    before = {name: disks(pid) for name, pid in qemu_pids().items()}
    assert set(before) == names and all(before.values())
    for host in running.hosts:
        host.power_cut()
    assert qemu_pids() == {}
    with VmWatcher() as watch:
        slow.power_on()
        running.start_agent(slow)
        for host in running.hosts:
            if host is not slow:
                running.boot(host)
        running.leader()
        wait_until_online(running)
        # After a boot nothing can run there yet, but until it has looked any disk may be there: what
        # is on no other host waits.
        late = {name for name, host in where.items() if host == slow.name}

        def waited_for():
            rows = [row for name in ("tiers", "again", "safe")
                    for row in instances(running, name).values() if row["name"] in late]
            return len(rows) == len(late) and all(
                row["state"] == "unknown" and f"host {slow.name} " in row["reason"] for row in rows)
        running.wait_until(waited_for, 60, f"{slow.name} is waited for")
        assert not [run for run in watch.runs if run[0] in late], "unknown is not absent"
        slow.start_libvirtd()
        for name in ("tiers", "again", "safe"):
            wait_for_state(running, name, "running")
        assert set(qemu_pids()) == names
        assert resource(running, "idle")["state"] == "stopped", "what was stopped stays stopped"
        assert watch.starts("idle-node-1") == watch.starts("idle-node-2") == 0
        assert {name: watch.starts(name) for name in names} == {name: 1 for name in names}
        assert watch.duplicates == []
    # Every host came back, so every machine found its own disk, with what it wrote there.
    assert where == {name: host_of_vm(running, name) for name in names}
    assert before == {name: disks(pid) for name, pid in qemu_pids().items()}
    assert read_markers(running, names) == {name: f"mark of {name}" for name in names}
    for name in NAMES:
        assert script_log(running, name)[0].startswith("start "), "its services were started anew"


def test_what_was_stopped_starts_where_its_disks_are(running):
    running.agentctl(running.leader(), "start", "idle", seconds=60)
    for host in running.hosts:
        for disk in pathlib.Path(host.directory, "cierzo/state/disks").glob("idle-*.qcow2"):
            assert disk.stem in qemu_pids_on(host)
    wait_until_clean(running, "idle-", {"idle-node-1", "idle-node-2"})
