"""Backups read only what has changed, and are full whenever a bitmap proves nothing.

The tests use one VM with a local disk of 100 GiB and a volume, and run in this order.
"""

import os
import shutil
import signal
import subprocess

import pytest

from harness import backups, samples
from harness.backups import Store, backup, create

HOSTS = 1
MIB = 1 << 20
FAR = "90G"  # An offset in the root disk, which the first test enlarges.


@pytest.fixture(scope="module", name="store")
def running_store(cluster):
    cluster.start_agents()
    cluster.wait_until_online()
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    return Store(cluster).apply("10.77.7.1", {"repo": "nas", "every": "off", "keep": {"last": 1}},
                                disk_mode="local")


def agentctl(cluster, *words):
    """Runs agentctl on the only host."""
    return cluster.agentctl(cluster.hosts[0], *words, seconds=backups.SECONDS)


def root_disk(cluster):
    """The VM's file."""
    return cluster.hosts[0].directory / "cierzo/state/disks/db-vm-1.qcow2"


def change_stopped_disk(cluster, *commands):
    """Runs commands of qemu-io, which records its writes in the bitmaps as a VM does."""
    subprocess.run(["qemu-io", "-f", "qcow2",
                    *[word for command in commands for word in ("-c", command)],
                    root_disk(cluster)], check=True, capture_output=True)


def assert_has_stopped_disk(cluster, job):
    """Compares the root disk with the backup, as the manual restores it."""
    raw = backups.restore_without_cierzo(cluster, cluster.directory / "nas", job["backup"], "db-vm-1")
    subprocess.run(["qemu-img", "compare", "-f", "raw", "-F", "qcow2", raw, root_disk(cluster)],
                   check=True)


def test_holes_and_unchanged_blocks_are_not_read(cluster, store):
    agentctl(cluster, "stop", "db")
    subprocess.run(["qemu-img", "resize", "-q", root_disk(cluster), "100G"], check=True)
    change_stopped_disk(cluster, f"write -P 1 {FAR} 32M")
    agentctl(cluster, "start", "db")
    first = create(cluster, "db")
    assert 32 * MIB < first["read_bytes"] < 128 * MIB
    assert "for a full backup, because this host has no earlier backup" in first["notes"]
    agentctl(cluster, "snapshot", "create", "db", "first")
    store.write("second")
    second = create(cluster, "db")
    assert second["read_bytes"] < 4 * MIB and "full" not in second["notes"], second


def test_single_files_are_extracted(cluster, store):
    backup(cluster, "prune", "db", "--yes")  # The increment outlives the full backup.
    into = cluster.directory / "extracted"
    answer = backup(cluster, "extract", "db", "/store", f"{into}/")
    assert answer["job"]["warnings"] == []
    assert (into / "store/table").read_text("utf-8") == "second\n"
    assert "does not have it" in backups.failure(cluster, "extract", "db", "/store/none", into)
    assert [path.name for path in into.iterdir()] == ["store"]
    assert store.summary()["problems"] == [] and backups.leftovers(cluster) == []


@pytest.mark.usefixtures("store")
def test_a_stopped_disk_is_incremental_even_after_an_older_copy_was_put_back(cluster):
    agentctl(cluster, "stop", "db")
    shutil.copy(root_disk(cluster), older := cluster.directory / "older.qcow2")
    change_stopped_disk(cluster, f"write -z -u {FAR} 1M", "write -P 2 50G 4k")
    for _ in ("the changed disk", "the older copy"):
        job = create(cluster, "db")
        assert "full" not in job["notes"], job
        assert_has_stopped_disk(cluster, job)
        shutil.copy(older, root_disk(cluster))


@pytest.mark.usefixtures("store")
def test_a_rollback_to_before_the_last_backup_is_incremental(cluster):
    agentctl(cluster, "snapshot", "rollback", "db", "first", "--yes", "--no-undo")
    job = create(cluster, "db")
    assert "full" not in job["notes"], job
    assert_has_stopped_disk(cluster, job)


def test_a_crash_costs_one_full_backup_and_does_not_prevent_a_resize(cluster, store):
    agentctl(cluster, "start", "db")
    os.kill(pid := store.pid(), signal.SIGKILL)
    cluster.wait_until(lambda: store.pid() != pid, samples.BOOT_SECONDS, "the VM has restarted")
    samples.wait_for_state(cluster, "db", "running")
    cluster.hosts[0].virsh("blockresize", store.name, "vda", "101G")
    notes = create(cluster, "db")["notes"]
    assert "the volume store of db-vm-1" in notes and "because its dirty bitmap is gone" in notes
    assert "incremental" not in notes
