"""A disk with one copy is backed up while its replica catches up, and no backup delays the sync.

The tests share two hosts, a witness, one VM and one sync, and run in this order.
"""

import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import backups, samples
from harness.cluster import Cluster
from harness.replication import SYNC_SECONDS, Instance
from harness.writers import (RAW_DISK, RandomWriter, RecorderConnection, RecordWriter,
                             recorder_images, recorder_manifest)

ADDRESS, DATA_MIB = "10.77.9.1", 96
SLOW = "create", "db", "--repo", "slow"


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The catch-up takes at least 12 s, and a backup to `slow` outlasts the tests."""
    with Cluster(hosts=3, witnesses=[3], images=recorder_images("2G"),
                 settings="bandwidth_limit: 8 MiB/s") as created:
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        backups.add_repository(created, "slow", created.directory / "slow", "--rate", "128KiB/s")
        yield created


@pytest.fixture(scope="module", name="vm")
def vm_fixture(cluster):
    """The VM, with a replica in sync."""
    samples.apply(cluster, cluster.leader(), recorder_manifest("db", ADDRESS, stateful=True))
    vm = Instance(cluster, "db-vm-1")
    vm.wait_until_in_sync()
    with RecordWriter(cluster, ADDRESS) as client:
        client.wait_for_writes()  # The disk can be in sync before the guest has its address.
    return vm


def monitor(vm, command, **arguments):
    """Runs a QMP command, and returns its result."""
    request = json.dumps({"execute": command, "arguments": arguments})
    return json.loads(vm.primary().virsh("qemu-monitor-command", vm.name, request))["return"]


def sync_job(vm):
    """QEMU's job that sends data to the replica, or None."""
    return next((job for job in monitor(vm, "query-jobs") if job["id"].startswith("cz-sync-")), None)


def storing_job(cluster):
    """The ID of the backup job that is storing the root disk, or None."""
    return next((row["id"] for row in backups.jobs(cluster) if row["state"] == "running"
                 and row["message"].startswith("storing the root disk") and row["done_bytes"] > 0), None)


def assert_canceled_by_the_sync(cluster, job_id):
    cluster.wait_until(
        lambda: "a change of the replica" in cluster.agentctl(cluster.leader(), "job", "show", job_id),
        backups.SECONDS, "the backup begins again")


def test_a_comparison_begins_during_a_backup(cluster, vm):
    """Leaves the catch-up paused, so that it lasts as long as that of a large disk."""
    away = vm.wait_until_in_sync().host
    cluster.make_leader(cluster.host(3))
    away.power_cut()
    vm.wait_for_disk("degraded")
    with RecorderConnection(ADDRESS, reply_seconds=backups.SECONDS) as recorder:
        recorder.ask("fill", RAW_DISK, DATA_MIB)
    crashed = vm.pid()
    os.kill(crashed, signal.SIGKILL)  # The replica's bitmap is lost.
    cluster.wait_until(lambda: vm.pid() != crashed, SYNC_SECONDS, "the VM has restarted")
    vm.shell("true")
    job_id = backups.begin(cluster, *SLOW, step="storing the root disk")

    cluster.boot(away)
    job = cluster.wait_until(lambda: sync_job(vm), SYNC_SECONDS, "the replica catches up")
    monitor(vm, "job-pause", id=job["id"])
    assert job["type"] == "backup", "the replica gets a full copy"
    assert "needs only the blocks that differ" in cluster.agentctl(cluster.leader(), "events")
    assert_canceled_by_the_sync(cluster, job_id)
    cluster.agentctl(cluster.leader(), "job", "cancel", job_id, seconds=backups.SECONDS)


@pytest.fixture(scope="module", name="sync")
def sync_with_two_backups(cluster, vm):
    """One backup ends during the catch-up, and another would outlast it. The guest keeps writing.

    Returns the ID of the first, the records that were acknowledged before it began, and the future
    result of the command that has made the second.
    """
    paused, pid = sync_job(vm), vm.pid()
    assert paused["status"] == "paused"
    with RandomWriter(cluster, ADDRESS, DATA_MIB) as busy, RecordWriter(cluster, ADDRESS) as client:
        busy.pause = client.pause = 0.25
        client.wait_for_writes()
        job_id = backups.backup(cluster, "create", "db", "--repo", "nas", "--no-wait")["job"]["id"]
        while True:
            acknowledged = set(client.acknowledged.copy())
            if backups.job(cluster, job_id)["state"] != "waiting":
                break
            before = acknowledged
            client.wait_for_writes()
        row = backups.ended(cluster, job_id)
        assert row["state"] == "succeeded", row
        command = ThreadPoolExecutor().submit(backups.backup, cluster, *SLOW)
        job_id = cluster.wait_until(lambda: storing_job(cluster), backups.SECONDS, "the backup stores data")
        # The running job keeps its rate, and the next one is fast.
        backups.add_repository(cluster, "slow", cluster.directory / "slow", "--rate", "1GiB/s")
        assert vm.disk()["state"] == "syncing"
        monitor(vm, "job-resume", id=paused["id"])
        replica = vm.wait_until_in_sync()
        assert_canceled_by_the_sync(cluster, job_id)
        assert client.missing() == []
    generation = int(replica.directory.suffix[1:])
    assert paused["id"].startswith(f"cz-sync-{generation:x}-"), "the sync has begun again"
    assert vm.pid() == pid
    return {"backup": row["backup"], "records": before, "command": command}


def test_the_backup_that_the_sync_has_canceled_is_repeated(cluster, sync):
    row = sync["command"].result()["job"]
    assert row["state"] == "succeeded", row
    assert [listed["id"] for listed in backups.listed(cluster, "--repo", "slow")] == [row["backup"]]


@pytest.mark.usefixtures("sync")
def test_the_replica_is_identical_to_the_disk(cluster, vm):
    assert vm.compare_copies() == 2
    assert "are identical" in cluster.agentctl(cluster.leader(), "disk", "scrub", vm.name,
                                               seconds=backups.SECONDS)


def test_a_restore_has_the_acknowledged_records(cluster, vm, sync):
    latest = RecordWriter(cluster, ADDRESS).stored()
    backups.backup(cluster, "restore", "db", "--repo", "nas", "--id", sync["backup"], "--yes")
    vm.shell("true")
    assert sync["records"] <= RecordWriter(cluster, ADDRESS).stored() < latest
