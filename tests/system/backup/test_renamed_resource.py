"""The replica, the snapshots and the backups of a resource follow its rename.

The tests use one VM with a replicated disk and a volume, and run in this order.
"""

import json

import pytest

from harness import backups, samples, snapshots
from harness.backups import Store, backup

HOSTS = 2


@pytest.fixture(scope="module", name="store")
def renamed_store(cluster):
    """The VM db-vm-1, whose resource and role are renamed after a backup and a snapshot."""
    cluster.start_agents()
    cluster.wait_until_online()
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    store = Store(cluster).apply("10.77.7.1", disk_mode="replicated")
    store.write("saved")
    backups.create(cluster, "db")
    store.write("snapped")
    snapshots.snapshot(cluster, "create", "db", "first")
    store.write("latest")
    pid = store.pid()
    stored = json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "get", "db"))
    resource = stored["generic"]["db"]
    resource["data"] = {**resource.pop("vm"), "renamed_from": "vm"}
    samples.apply(cluster, cluster.leader(),
                  json.dumps({"generic": {"books": {**resource, "renamed_from": "db"}}}))
    store.resource = "books"
    assert (store.pid(), store.read()) == (pid, "latest")
    return store


def test_a_snapshot_from_before_the_rename_is_rolled_back_to(cluster, store):
    snapshots.snapshot(cluster, "rollback", "books", "first", "--yes")
    assert store.read() == "snapped"


def test_a_backup_from_before_the_rename_is_restored(cluster, store):
    assert [row["resource"] for row in backups.listed(cluster)] == ["books"]
    assert backups.listed(cluster, "db") == []
    backup(cluster, "restore", "books", "--yes")
    assert store.read() == "saved"


def test_a_backup_from_before_the_rename_outlives_the_deletion(cluster, store):
    cluster.agentctl(cluster.leader(), "delete", "--yes", "books")
    samples.wait_until_deleted(cluster, "books")
    assert [(row["resource"], row["predecessor"]) for row in backups.listed(cluster)] == [("books", False)]
    backup(cluster, "restore", "books", "--yes")
    assert store.read() == "saved"


def test_a_deleted_resource_is_restored_with_the_names_of_its_vms(cluster, store):
    store.write("renamed")
    backups.create(cluster, "books")
    cluster.agentctl(cluster.leader(), "delete", "--yes", "books")
    samples.wait_until_deleted(cluster, "books")
    backup(cluster, "restore", "books", "--yes")
    assert list(samples.instances(cluster, "books")) == ["db-vm-1"]
    assert store.read() == "renamed"
