"""A running VM and its snapshot are cloned, a restored copy is disconnected, and images are deleted.

The tests share two hosts, a witness and one replicated VM with a volume, and run in this order.
"""

import json
import shutil

import pytest

from harness import backups, samples
from harness.backups import Store
from harness.copies import copy_images
from harness.network import run
from harness.restores import agentctl
from harness.snapshots import snapshot


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts with their own images, and a witness."""
    with samples.OwnImagesCluster(hosts=3, witnesses=[3], disk_space="1G") as created:
        for host in created.hosts[:2]:
            directory = samples.images_of(host)
            copy_images(created.images / "boot", directory / "boot")
            for name in ("mini.qcow2", "mini.qcow2.yaml"):
                shutil.copy(created.images / name, directory)
            for name in ("unused.img", "base.img"):
                (directory / name).write_bytes(bytes(1 << 20))
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module", name="store")
def store_fixture(cluster):
    """The original, with a snapshot."""
    store = Store(cluster).apply("10.77.8.1")
    store.wait_until_in_sync()
    store.write("first")
    snapshot(cluster, "create", "db", "a")
    store.write("second")
    return store


def test_the_clone_of_a_running_vm_is_independent_of_it(cluster, store):
    process = store.pid()
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    backups.create(cluster, "db")
    store.write("second")
    agentctl(cluster, "clone", "db", "copy", "--first-address", "10.77.8.2")
    copy = Store(cluster, "copy")
    assert copy.read() == "second"
    assert copy.shell("hostname") == copy.name and "10.77.8.2/" in copy.shell("ip -4 addr")
    copy.write("third")
    copy.wait_until_in_sync()
    agentctl(cluster, "delete", "--yes", "--purge", "copy")
    assert (store.read(), store.pid()) == ("second", process)
    assert "full" not in backups.create(cluster, "db")["notes"]


@pytest.mark.usefixtures("store")
def test_a_guest_with_its_own_address_has_no_link_until_it_is_connected(cluster):
    agentctl(cluster, "clone", "db", "old", "--from-snapshot", "a", "--first-address", "10.77.8.3",
             "--stopped")
    agentctl(cluster, "set", "old", "guest_setup=image", "--yes")
    assert "link: down" in agentctl(cluster, "clone", "old", "twin", "--print")
    backups.create(cluster, "old")
    backups.backup(cluster, "restore", "old", "--as", "twin", "--yes")
    twin = Store(cluster, "twin")
    assert twin.row()["reason_code"] == "link_down"
    ping = ("ip link set eth0 up; ip addr add 10.77.8.4/16 dev eth0 2>/dev/null; "
            "ping -c 1 -w 3 10.77.8.1 >/dev/null 2>&1; echo $?")
    assert twin.shell(ping) == "1"
    agentctl(cluster, "set", "twin", "link=up", "--yes")
    assert twin.shell(ping) == "0"
    assert twin.read() == "first"
    assert twin.shell("cat /run/table") == "first"  # Its start script has run.
    assert not backups.leftovers(cluster)
    for name in ("old", "twin"):
        agentctl(cluster, "delete", "--yes", "--purge", name)


def declare_stopped(cluster, name, **role):
    """Declares a VM without starting it."""
    samples.apply(cluster, cluster.leader(),
                  json.dumps({"generic": {name: {"ensure": "stopped", "vm": role}}}))


def test_only_an_unused_image_is_deleted(cluster):
    declare_stopped(cluster, "spare", ip="10.77.8.8", image="mini.qcow2")
    refusal = samples.expect_failure(cluster, cluster.leader(), "image", "delete", "mini.qcow2",
                                     "--yes").errors
    assert "the manifest of spare names it" in refusal
    agentctl(cluster, "image", "delete", "unused.img", "--yes")
    assert "unused.img" not in agentctl(cluster, "image", "list")
    assert not any((samples.images_of(host) / "unused.img").exists() for host in cluster.hosts)


def test_the_base_of_a_stopped_vms_shared_disk_is_not_deleted(cluster):
    bases = [samples.images_of(host) / "base.img" for host in cluster.hosts[:2]]
    disk = str(cluster.directory / "shared.qcow2")
    run("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", str(bases[0]), disk)
    declare_stopped(cluster, "nas", ip="10.77.8.9", image=disk, disk_mode="shared")
    refusal = samples.expect_failure(cluster, cluster.leader(), "image", "delete", "base.img",
                                     "--yes").errors
    assert f"the disk {disk} needs base.img" in refusal
    assert all(base.exists() for base in bases)


def test_a_clone_that_would_take_reserved_space_fails_and_leaves_nothing(cluster, store):
    store.write_ballast(46)
    process, disks = store.pid(), store.disk_file().parent
    # The volume of the copy fits, so the leader accepts it. Its thin root disk does not fit.
    margin, reserved, rest = 64 << 20, 32 << 20, 38 << 20
    run("fallocate", "-l", str(shutil.disk_usage(disks).free - margin - reserved - rest),
        str(disks / "filler"))
    refusal = samples.expect_failure(cluster, cluster.leader(), "clone", "db", "big",
                                     "--first-address", "10.77.8.5").errors
    assert "a clone needs up to twice its data" in refusal
    cluster.wait_until(lambda: not samples.resource(cluster, "big"), 30, "the copy is deleted")
    assert not backups.leftovers(cluster) and not list(disks.rglob("*big-vm-1*"))
    assert (store.read(), store.pid()) == ("second", process)


def test_a_disconnected_vm_keeps_its_scripts_in_its_manifest(cluster):
    declare_stopped(cluster, "app", ip="10.77.8.7", image="mini.qcow2", link="down", start="serve",
                    health_check={"run": "probe"})
    agentctl(cluster, "set", "app", "link=up", "--yes")
    manifest = agentctl(cluster, "set", "app", "vm_ncpu=2", "--print")
    assert "serve" in manifest and "probe" in manifest and "link: down" not in manifest


def test_impossible_settings_and_the_name_of_a_vm_are_refused(cluster):
    declare_stopped(cluster, "mail", ip="10.77.8.6", image="mini.qcow2")
    for command, reason in (("set mail cdrom=nope.iso", "no host has the image nope.iso"),
                            ("set mail vm_mem=900G", "no host has 900 GiB of memory"),
                            ("clone mail mail-vm-1", "another resource's VM"),
                            ("clone mail other", "no free address in a `range`")):
        assert reason in samples.expect_failure(cluster, cluster.leader(), *command.split()).errors
