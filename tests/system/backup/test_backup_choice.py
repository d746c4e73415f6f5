"""A restore gets the right data despite a wrong clock, a changed image or a shared repository.

The tests use one VM with a replicated disk and a volume, and run in this order.
"""

import re
import shutil

import pytest

from harness import backups, samples
from harness.backups import Store, backup
from harness.cluster import IMAGES
from harness.copies import copy_images

HOSTS = 2
ADDRESS = "10.77.7.1"
POLICY = {"repo": "nas", "keep": {"last": 2}, "verify": "off"}


def set_clocks(cluster, seconds):
    """Sets the error of all agents' wall clocks. They read the file at any time."""
    draft = samples.write(cluster, "clock.new", f"{seconds}\n")
    draft.rename(cluster.directory / "clock")


def create(cluster):
    """Makes a backup, and returns its ID."""
    return backup(cluster, "create", "db")["job"]["backup"]


@pytest.fixture(scope="module", name="store")
def running_store(cluster):
    set_clocks(cluster, 0)
    for host in cluster.hosts:
        host.clock = ["env", f"LD_PRELOAD={cluster.programs / 'libwall_clock.so'}",
                      f"WALL_CLOCK={cluster.directory / 'clock'}"]
    cluster.images = copy_images(cluster.images, cluster.directory / "images",
                                 ignore=shutil.ignore_patterns("*.qcow2*"))
    for name in ("mini", "next"):
        for suffix in (".qcow2", ".qcow2.yaml"):
            shutil.copy(IMAGES / f"mini{suffix}", cluster.images / f"{name}{suffix}")
    cluster.start_agents()
    cluster.wait_until_online()
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    store = Store(cluster).apply(ADDRESS, POLICY, disk_mode="replicated")
    # The policy's first backup freezes the guest, whose agent then refuses commands.
    cluster.wait_until(lambda: store.summary()["last_id"], backups.SECONDS, "the first backup")
    return store


def test_backups_dated_in_the_future_do_not_displace_a_new_one(cluster, store):
    store.write("old")
    set_clocks(cluster, 365 * 86400)
    _, second = create(cluster), create(cluster)
    set_clocks(cluster, 0)
    store.write("new")
    third = create(cluster)
    backup(cluster, "prune", "db", "--yes")
    assert [row["id"] for row in backups.listed(cluster, "db")] == [second, third]
    assert backup(cluster, "restore", "db", "--dry-run")["backups"][0]["id"] == third
    assert "dated in the future" in cluster.agentctl(cluster.leader(), "status")


def test_a_volume_is_restored_after_a_change_of_image_and_size(cluster, store):
    store.apply(ADDRESS, POLICY, disk_mode="replicated", image="next.qcow2",
                volumes={"store": {"size": "64M", "mount": "/store"}},
                start="echo 1 >/run/table")
    store.shell("echo damaged >/store/table; echo upgraded >/data/created; sync")
    answer = backup(cluster, "restore", "db", "--yes")
    assert any("the root disk of db-vm-1 is not restored" in text for text in answer["warnings"])
    assert store.shell("cat /store/table /data/created").split() == ["new", "upgraded"]
    assert int(store.shell("df -m /store").split()[-5]) > 40
    store.wait_until_in_sync()


def replace_cluster(cluster):
    """Deletes the resource, and makes a new cluster of the hosts that has only the repository."""
    cluster.agentctl(cluster.leader(), "delete", "--yes", "db", seconds=backups.SECONDS)
    for host in cluster.hosts:
        host.stop("agentd")
        for file in host.directory.glob("cierzo/state/*.db*"):
            file.unlink()
        host.run("rm", "-rf", *(host.directory / "cierzo" / name for name in (
            "membership", "state/membership", "state/disks/retained", "state/disks/replicas")))
    for host in cluster.hosts:
        cluster.start_agent(host)
    cluster.wait_until_online()
    backups.add_repository(cluster, "nas", cluster.directory / "nas")


def test_a_restore_does_not_guess_between_other_clusters(cluster, store):
    production = backups.listed(cluster, "db")[-1]["id"]
    replace_cluster(cluster)
    assert backup(cluster, "restore", "db", "--dry-run")["backups"][0]["id"] == production
    store.apply(ADDRESS, disk_mode="local")
    staging = create(cluster)
    replace_cluster(cluster)
    error = backups.failure(cluster, "restore", "db", "--yes")
    assert f"--id {production}" in error and f"--id {staging}" in error
    table = cluster.agentctl(cluster.leader(), "backup", "list")
    assert len(set(re.findall(r"other cluster (\w+) \(host node", table))) == 2
    answer = backup(cluster, "restore", "db", "--id", production, "--dry-run")
    assert answer["backups"][0]["id"] == production
