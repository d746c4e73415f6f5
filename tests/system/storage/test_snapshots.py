"""A snapshot of a replicated disk survives a live migration, and a rollback can be undone.

The tests share two hosts, a witness and one VM with a volume, and run in this order.
"""

import pytest

from harness import samples
from harness.backups import Store
from harness.cluster import Cluster
from harness.replication import Traffic
from harness.snapshots import failure, ids_in, listed, places, snapshot

BALLAST_MIB = 16


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts and a witness."""
    with Cluster(hosts=3, witnesses=[3]) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module", name="store")
def store_fixture(cluster):
    """The VM. Its scripts keep a lock on its disk."""
    store = Store(cluster).apply("10.77.8.1", pre_backup="touch /data/locked",
                                 post_backup="rm -f /data/locked")
    store.write_ballast(BALLAST_MIB)
    store.wait_until_in_sync()
    return store


def test_both_copies_get_the_snapshot_while_the_vm_runs(cluster, store):
    process, replica = store.pid(), store.wait_until_in_sync()
    store.write("first")
    assert snapshot(cluster, "create", "db", "a")["warnings"] == []
    store.write("second")
    row = listed(cluster, "db")["a"]
    assert row["frozen"] and row["available"] and row["survives_failover"]
    assert places(cluster, "db", "a") == {("disk", store.primary().name),
                                          ("replica", replica.host.name)}
    assert store.shell("ls /data/locked 2>/dev/null; true") == ""
    assert (store.pid(), store.wait_until_in_sync()) == (process, replica)
    assert "already has a snapshot a" in failure(cluster, "create", "db", "a")


def test_a_rollback_on_the_other_host_sends_only_the_changes(cluster, store):
    primary = store.primary()
    cluster.agentctl(cluster.leader(), "host", "drain", primary.name, seconds=samples.BOOT_SECONDS)
    cluster.agentctl(cluster.leader(), "host", "undrain", primary.name)
    assert store.primary() != primary
    store.wait_until_in_sync()
    store.wait_until_flushed()
    assert "--yes" in failure(cluster, "rollback", "db", "a")
    with Traffic(cluster) as traffic:
        assert "undo-1" in snapshot(cluster, "rollback", "db", "a", "--yes")["message"]
        store.wait_until_in_sync()
    assert traffic.bytes < (BALLAST_MIB << 20) / 2
    assert store.read() == "first"
    assert store.shell("ls /data/locked") == "/data/locked"
    assert store.compare_copies() == 2


def test_the_rollback_is_undone(cluster, store):
    snapshot(cluster, "rollback", "db", "undo-1", "--yes", "--no-undo")
    assert store.read() == "second"
    assert list(listed(cluster, "db")) == ["a", "undo-1"]


def test_a_deletion_reaches_both_copies_while_the_vm_runs(cluster, store):
    process, replica = store.pid(), store.wait_until_in_sync()
    assert snapshot(cluster, "delete", "db", "a", "--yes")["warnings"] == []
    kept = {listed(cluster, "db")["undo-1"]["id"]}
    assert ids_in(store.disk_file()) == ids_in(replica.directory / "volumes/store.qcow2") == kept
    assert store.pid() == process and store.compare_copies() == 2
