"""A running VM and its snapshot are cloned, a restored copy is disconnected, and images are deleted.

The tests share two hosts, a witness and one replicated VM with a volume, and run in this order.
"""

import shutil

import pytest

from harness import backups, samples
from harness.backups import Store
from harness.snapshots import snapshot


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts with their own images, and a witness."""
    with samples.OwnImagesCluster(hosts=3, witnesses=[3]) as created:
        for host in created.hosts[:2]:
            directory = samples.images_of(host)
            shutil.copytree(created.images / "boot", directory / "boot")
            for name in ("mini.qcow2", "mini.qcow2.yaml"):
                shutil.copy2(created.images / name, directory)
            (directory / "unused.img").write_bytes(bytes(1 << 20))
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        yield created


@pytest.fixture(scope="module", name="store")
def store_fixture(cluster):
    """The original, with a snapshot and a backup."""
    store = Store(cluster).apply("10.77.8.1")
    store.wait_until_in_sync()
    store.write("first")
    snapshot(cluster, "create", "db", "a")
    backups.create(cluster, "db")
    store.write("second")
    return store


def agentctl(cluster, *words):
    """Runs agentctl on the leader."""
    return cluster.agentctl(cluster.leader(), *words, seconds=samples.BOOT_SECONDS)


def test_the_clone_of_a_running_vm_is_independent_of_it(cluster, store):
    process = store.pid()
    agentctl(cluster, "clone", "db", "copy", "--first-address", "10.77.8.2")
    copy = Store(cluster, "copy")
    assert copy.read() == "second"
    assert copy.shell("hostname") == copy.name and "10.77.8.2/" in copy.shell("ip -4 addr")
    copy.write("third")
    copy.wait_until_in_sync()
    agentctl(cluster, "delete", "--yes", "copy")
    assert (store.read(), store.pid()) == ("second", process)
    assert "full" not in backups.create(cluster, "db")["notes"]


@pytest.mark.usefixtures("store")
def test_a_guest_with_its_own_address_has_no_link_until_it_is_connected(cluster):
    agentctl(cluster, "clone", "db", "old", "--snapshot", "a", "--first-address", "10.77.8.3",
             "--stopped")
    agentctl(cluster, "set", "old", "network=image", "--yes")
    assert "link: down" in agentctl(cluster, "clone", "old", "twin", "--print")
    backups.create(cluster, "old")
    backups.backup(cluster, "restore", "old", "--as", "twin", "--yes")
    twin = Store(cluster, "twin")
    assert twin.row()["reason_code"] == "link_down"
    ping = ("ip link set eth0 up; ip addr add 10.77.8.4/16 dev eth0; "
            "ping -c 1 -w 3 10.77.8.1 >/dev/null 2>&1; echo $?")
    assert twin.shell(ping) == "1"
    agentctl(cluster, "set", "twin", "link=up", "--yes")
    assert twin.shell(ping) == "0"
    assert twin.read() == "first"
    assert not backups.leftovers(cluster)


@pytest.mark.usefixtures("store")
def test_only_an_unused_image_is_deleted(cluster):
    refusal = samples.expect_failure(cluster, cluster.leader(), "image", "delete", "mini.qcow2",
                                     "--yes").errors
    assert "the manifest of db names it" in refusal
    agentctl(cluster, "image", "delete", "unused.img", "--yes")
    assert "unused.img" not in agentctl(cluster, "image", "list")
    assert not any((samples.images_of(host) / "unused.img").exists() for host in cluster.hosts)
