"""A host is drained, rebooted and used again. No VM runs twice, and no stateful disk is lost."""

import json

import pytest

from harness.vms import VmWatcher, has_run, qemu_pids, qemu_pids_on
from harness.cluster import CommandFailed
from harness.samples import BOOT_SECONDS, ManagedVm, apply, instances, manifest, wait_for_state

HOSTS = 3
NAMES = {"idle-node-1", "idle-node-2", "idle-node-3"}


@pytest.fixture(scope="module")
def running(cluster):
    """Three VMs that can migrate, and a stateful VM that is pinned to node1."""
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "idle", {"node": "10.77.9.1-10.77.9.3"}))
    apply(cluster, cluster.leader(),
          manifest("vault", "safe", {"store": "10.77.9.11"}, pool=["node1"]))
    assert "safe-store-1" in qemu_pids_on(cluster.host(1))

    def images():
        return json.loads(cluster.agentctl(cluster.host(2), "image", "list", "--output", "json"))["images"]
    # Hosts read their images in the background. Until then a dry run cannot promise a live migration.
    cluster.wait_until(lambda: all(row["sha256"] for row in images()), 120, "all images are read")

    def are_configured():
        guests = [ManagedVm(host, name) for host in cluster.hosts for name in qemu_pids_on(host)]
        return (all("10.77.9." in guest.shell("ip -4 address")[1] for guest in guests)
                and not any("setting up" in row["reason"] for row in instances(cluster, "idle").values()))
    # Nor can it while an action is in progress in the guest.
    cluster.wait_until(are_configured, BOOT_SECONDS, "the networks of the guests are set up")
    return cluster


def drain(cluster, *options):
    """Runs `agentctl host drain node1` on node2, and returns its exit status and output."""
    try:
        return 0, cluster.agentctl(cluster.host(2), "host", "drain", "node1", *options, seconds=150)
    except CommandFailed as failed:
        return failed.status, failed.output + failed.errors


def test_drain_evacuates_every_vm_except_the_pinned_one(running):
    status, output = drain(running, "--dry-run")
    assert status == 0 and "live migration to" in output and "empty disk" not in output
    assert set(qemu_pids()) == NAMES | {"safe-store-1"}, "a dry run must change nothing"
    with VmWatcher() as watch:
        status, output = drain(running, "--yes")
        assert watch.duplicates == []
    assert status == 2 and "safe-store-1 cannot be evacuated" in output
    assert set(qemu_pids_on(running.host(1))) == {"safe-store-1"}
    assert set(qemu_pids()) == NAMES | {"safe-store-1"}
    running.wait_until(lambda: all(has_run(pid) for pid in qemu_pids().values()), 20,
                       "the migrated VMs are running")


def test_rebooting_a_drained_host_affects_no_vm(running):
    running.agentctl(running.host(2), "stop", "safe", seconds=60)
    status, output = drain(running)
    assert status == 0 and "node1 runs no VMs and can be shut down" in output
    with pytest.raises(CommandFailed, match="undrain node1"):
        running.agentctl(running.host(2), "start", "safe")
    running.agentctl(running.host(1), "leader", "handover", "node2")
    assert running.leader() is running.host(2)
    before = qemu_pids()
    with VmWatcher() as watch:
        running.host(1).stop("agentd")
        running.host(1).power_cut()
        running.boot(running.host(1))
        running.wait_until(lambda: {row["state"]
                                    for row in running.status()["hosts"]} == {"online"},
                           60, "all hosts are online")
        assert qemu_pids() == before and len(watch.runs) == len(before)


def test_an_undrained_host_runs_its_stateful_vm_on_the_old_disk(running):
    host = json.loads(running.agentctl(running.host(2), "--output", "json", "host", "list"))["hosts"][0]
    assert host["drain"] == "all", "the drain must survive the reboot"
    running.agentctl(running.host(2), "host", "undrain", "node1")
    running.agentctl(running.host(2), "start", "safe", seconds=60)
    wait_for_state(running, "safe", "running")
    row = instances(running, "safe")["safe-store-1"]
    assert row["host"] == "node1" and "empty disk" not in row["reason"]


def test_rebalance_migrates_a_vm_back(running):
    def rebalance(*options):
        return running.agentctl(running.host(2), "rebalance", *options, seconds=150)
    assert {row["host"] for row in instances(running, "idle").values()} == {"node2", "node3"}
    assert "to node1 (live migration)" in rebalance("--dry-run")
    with VmWatcher() as watch:
        output = rebalance("--yes")
        assert watch.duplicates == []
    assert "to node1" in output and "the cluster is balanced" in output
    assert {row["host"] for row in instances(running, "idle").values()} == \
        {"node1", "node2", "node3"}
    before = qemu_pids()
    assert "nothing to move" in rebalance()
    assert qemu_pids() == before
