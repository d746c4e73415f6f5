"""Recovery after one host loses power, and after a full-cluster outage."""

import pathlib

import pytest

from harness.vms import VmWatcher, wait_until_clean, disks, qemu_pids, qemu_pids_on, leaks, retained_files
from harness.samples import (BOOT_SECONDS, ManagedVm, apply, instances, manifest, resource,
                             script_log,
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
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"},
                       60,
                       "all hosts are online")


def test_a_rebooted_host_returns_without_vms_and_is_used_again(running):
    victim = running.host(instances(running, "tiers")["tiers-first-2"]["host"])
    ran = {name for name in qemu_pids_on(victim)}
    assert "tiers-first-2" in ran
    victim.power_cut()
    running.wait_until(lambda: ran <= set(qemu_pids()), 60, "the host's VMs fail over")
    wait_for_state(running, "tiers", "running")
    elsewhere = qemu_pids()
    for name in ran:
        assert any(event["message"].startswith(f"start {name} with a new disk on ")
                   for event in running.events(running.leader()))
        assert "disk" not in instances(running, "tiers")[name]["reason"], "it is stateless"
    with VmWatcher() as watch:
        running.boot(victim)
        wait_until_online(running)
        wait_for_state(running, "tiers", "running")
        # The VMs must not fail back, and their stale disks move to the retention area.
        running.wait_until(lambda: leaks(running, "tiers-", NAMES) == [] and not [
            disk for disk in pathlib.Path(victim.directory,
                                          "cierzo/state/disks").glob("tiers-*.qcow2")
            if disk.stem in ran], 30, "the stale disks are retained")
        assert {name: len(retained_files(victim, name)) for name in ran} == dict.fromkeys(ran, 1)
        assert qemu_pids() == elsewhere and qemu_pids_on(victim) == {}
        apply(running, victim, manifest("bare", "again", {"node": "10.77.8.21"},
                                        pool=[victim.name]))
        assert set(qemu_pids_on(victim)) == {"again-node-1"}
        assert watch.duplicates == []


def write_markers(cluster, names):
    """Writes the name of each VM to its disk, so that a replaced disk can be detected."""
    for name in names:
        guest = ManagedVm(cluster.host(host_of_vm(cluster, name)), name)
        cluster.wait_until(guest.answers, BOOT_SECONDS, f"{name} answers")
        assert guest.shell(f"echo mark of {name} >/data/mark && sync") == (0, "")


def read_markers(cluster, names):
    """Maps each VM to the marker on its disk."""
    found = {}
    for name in names:
        guest = ManagedVm(cluster.host(host_of_vm(cluster, name)), name)
        cluster.wait_until(guest.answers, BOOT_SECONDS, f"{name} answers")
        found[name] = guest.shell("cat /data/mark")[1].strip()
    return found


def host_of_vm(cluster, name):
    """Returns the name of the host that runs a VM."""
    return next(host.name for host in cluster.hosts if name in qemu_pids_on(host))


def test_the_cluster_restores_the_declared_state_after_a_full_outage(running):
    # On one host libvirtd starts long after the agent, so the agent cannot list its disks. That
    # host has a stateful VM. The other VMs could start elsewhere on new disks.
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
        # No VM runs on the slow host yet, but any disk could be there. VMs whose disk is on no
        # other host must wait.
        late = {name for name, host in where.items() if host == slow.name}

        def waited_for():
            rows = [row for name in ("tiers", "again", "safe")
                    for row in instances(running, name).values() if row["name"] in late]
            return len(rows) == len(late) and all(
                row["state"] == "unknown" and f"host {slow.name} " in row["reason"] for row in rows)
        running.wait_until(waited_for, 60, f"the VMs wait for {slow.name}")
        assert not [run for run in watch.runs if run[0] in late], \
            "a VM in an unknown state must not be started"
        slow.start_libvirtd()
        for name in ("tiers", "again", "safe"):
            wait_for_state(running, name, "running")
        assert set(qemu_pids()) == names
        assert resource(running, "idle")["state"] == "stopped", \
            "a stopped resource must stay stopped"
        assert watch.starts("idle-node-1") == watch.starts("idle-node-2") == 0
        assert {name: watch.starts(name) for name in names} == {name: 1 for name in names}
        assert watch.duplicates == []
    # Every host has returned, so every VM must have its own disk and data.
    assert where == {name: host_of_vm(running, name) for name in names}
    assert before == {name: disks(pid) for name, pid in qemu_pids().items()}
    assert read_markers(running, names) == {name: f"mark of {name}" for name in names}
    for name in NAMES:
        assert script_log(running, name)[0].startswith("start "), \
            "the services must be started again"


def test_a_stopped_resource_starts_on_the_hosts_that_have_its_disks(running):
    running.agentctl(running.leader(), "start", "idle", seconds=60)
    for host in running.hosts:
        for disk in pathlib.Path(host.directory, "cierzo/state/disks").glob("idle-*.qcow2"):
            assert disk.stem in qemu_pids_on(host)
    wait_until_clean(running, "idle-", {"idle-node-1", "idle-node-2"})
