"""Backups stay complete across a migration, a foreign snapshot, a stop and a deletion."""

import pytest

from harness import backups
from harness.backups import Store, backup
from harness.cluster import Cluster
from harness.restores import agentctl


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with a repository."""
    with Cluster(hosts=3) as created:
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        yield created


def test_a_backed_up_vm_migrates_and_is_then_backed_up_in_full(cluster):
    store = Store(cluster).apply("10.77.7.1", disk="local")
    backup(cluster, "create", "db")
    source, boot = store.primary(), store.shell("cat /proc/sys/kernel/random/boot_id")
    agentctl(cluster, "drain", source.name, "--yes")
    agentctl(cluster, "undrain", source.name)
    assert store.shell("cat /proc/sys/kernel/random/boot_id") == boot
    assert "incremental" not in backups.create(cluster, "db")["notes"]
    agentctl(cluster, "delete", "--yes", "db")


def test_an_external_snapshot_hides_no_change(cluster):
    """libvirt gives the new file an empty bitmap that has the name of ours."""
    store = Store(cluster).apply("10.77.7.1", disk="local")
    snapshot = ("snapshot-create-as", store.name, "night", "--disk-only", "--no-metadata")
    store.primary().virsh(*snapshot)
    backup(cluster, "create", "db")
    store.write("between")
    store.shell("sync")
    for device in ("vda", "vdb"):
        store.primary().virsh("blockcommit", store.name, device, "--shallow", "--active", "--pivot",
                              "--delete")
    store.primary().virsh(*snapshot)
    backup(cluster, "create", "db")
    backup(cluster, "extract", "db", "/store/table", copy := cluster.directory / "table")
    assert copy.read_text("utf-8") == "between\n"
    agentctl(cluster, "delete", "--yes", "db")


def test_a_stopped_resource_is_backed_up_and_restored_after_its_deletion(cluster):
    Store(cluster).apply("10.77.7.1", disk="local").write("saved")
    agentctl(cluster, "stop", "db")
    backup(cluster, "create", "db")
    agentctl(cluster, "delete", "--yes", "db")
    backup(cluster, "restore", "db", "--yes")
    assert Store(cluster).read() == "saved"
    agentctl(cluster, "delete", "--yes", "db")
