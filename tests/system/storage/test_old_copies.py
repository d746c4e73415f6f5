"""Snapshots and backups stay usable after a disk was added, and after a scrub has found damage."""

import pytest

from harness import backups, samples, snapshots
from harness.backups import Store
from harness.joined import JoinedCluster
from harness.restores import agentctl

RAW = "/dev/$(grep -lx 32768 /sys/block/*/size | cut -d/ -f4)"


def test_a_snapshot_whose_volume_is_retained_is_a_problem_and_never_restores_an_empty_one():
    with JoinedCluster(1, policy={"retention.period": "1d"}) as cluster:
        store = Store(cluster.add_mini_image().form(), table="/data/table").apply("10.77.8.1", volumes=None)
        agentctl(cluster, "snapshot", "create", "db", "old")
        store.apply("10.77.8.1")
        agentctl(cluster, "snapshot", "rollback", "db", "old", "--yes")
        cluster.wait_until(lambda: "the last copy of snapshot undo-1" in agentctl(cluster, "status"), 30,
                           "the status has the problem")
        agentctl(cluster, "disk", "purge", store.name, "--yes")
        cluster.wait_until(lambda: "the last copy" not in agentctl(cluster, "status"), 30, "the volume is gone")
        assert "store was replaced" in snapshots.failure(cluster, "rollback", "db", "undo-1", "--yes")


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with the defaults of `cluster init`."""
    with JoinedCluster() as created:
        backups.add_repository(created.add_mini_image().form(), "nas", created.directory / "nas")
        yield created


@pytest.mark.parametrize("save, restore", [
    ("snapshot create db old", "snapshot rollback db old"), ("backup create db", "backup restore db")])
def test_a_later_volume_keeps_its_data_unless_it_hides_restored_files(cluster, save, restore):
    store = Store(cluster).apply("10.77.8.1")
    store.wait_until_in_sync()
    store.write("old")
    store.shell("mkdir /data/files && echo old >/data/files/note")
    agentctl(cluster, *save.split())
    agentctl(cluster, "set", "db", "volumes.raw.size=16M", "volumes.files={size: 32M, mount: /data/files}")
    store.wait_until_in_sync()
    store.write("new")
    store.shell(f"echo new >/data/files/note && echo new | dd of={RAW} conv=fsync")

    def content():
        return [store.read(), *store.shell(f"cat /data/files/note; head -c 3 {RAW}").split()]
    plan = samples.expect_failure(cluster, cluster.leader(), *restore.split()).errors
    assert "keeps its current data" in plan and "gets the restored files of /data/files" in plan
    agentctl(cluster, *restore.split(), "--yes")
    assert content() == ["old", "old", "new"]
    agentctl(cluster, "restart", store.name, "--to", store.wait_until_in_sync().host.name)
    assert content() == ["old", "old", "new"]
    agentctl(cluster, "restart", store.name, "--to", store.wait_until_in_sync().host.name)
    is_snapshot = "snapshot" in save
    undo = ["snapshot", "rollback", "db", "undo-1"] if is_snapshot else samples.undo_of_restore(cluster, store.name)
    agentctl(cluster, *undo, "--yes")
    assert content() == ["new", "new", "new"]
    agentctl(cluster, "delete", "db", "--purge", "--yes")


def test_a_rollback_does_not_spread_repaired_damage(cluster):
    store = Store(cluster, "ledger").apply("10.77.8.2", copies=3)
    cluster.wait_until(lambda: len(store.disk()["in_sync"]) == 2, 120, "three copies are in sync")
    store.shell("echo intact-$((6 * 7)) >/data/note; sync")
    snapshots.snapshot(cluster, "create", "ledger", "old")
    store.damage(store.primary(), b"intact-42", b"rotten")
    agentctl(cluster, "disk", "scrub", store.name)
    snapshots.snapshot(cluster, "rollback", "ledger", "old", "--yes")
    assert store.shell("cat /data/note") == "intact-42"
    cluster.wait_until(lambda: len(store.disk()["in_sync"]) == 2, 120, "three copies are in sync")
    assert "are identical" in agentctl(cluster, "disk", "scrub", store.name)


def test_the_replica_of_a_deleted_resource_replaces_a_lost_disk(cluster):
    store = Store(cluster, "notes").apply("10.77.8.3")
    replica, primary = store.wait_until_in_sync().host, store.primary()
    store.write("kept")
    agentctl(cluster, "delete", "ledger", "--yes")  # No other VM starts between the next steps.
    agentctl(cluster, "delete", "notes", "--yes")
    disk, = [row for row in samples.retained_disks(cluster, store.name) if row["host"] == replica.name]
    primary.power_cut()
    cluster.wait_until(lambda: any(row["state"] == "lost" for row in cluster.status()["hosts"]), 90, "the host is lost")
    agentctl(cluster, "undelete", "notes", "--partial")
    agentctl(cluster, "disk", "restore", store.name, "--id", disk["id"], "--yes")
    assert store.read() == "kept"
