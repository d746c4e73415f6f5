"""By default, a backup is whole and verified, or says what it lacks.

The tests share three hosts, a NAS and two VMs, and run in this order.
"""

import json
import shutil

import pytest

from harness import backups, imports, samples
from harness.backups import SECONDS, backup, failure, listed
from harness.cluster import Cluster
from harness.copies import copy_images
from harness.network import run
from harness.replication import Instance
from harness.vms import qemu_pids

DB, FILES = "shop-db-1", "shop-files-1"
ROLE = {"image": "mini.qcow2", "stateful": True, "disk_mode": "local"}
TEMPLATE = ("<domain type='qemu'><os><type>hvm</type></os>"
            "<features><acpi/></features><devices>{}</devices></domain>")


@pytest.fixture(scope="module", name="cluster")
def cluster_with_an_unmounted_nas():
    with backups.nas() as export, Cluster(hosts=3) as cluster:
        cluster.export, cluster.mount = export, cluster.directory / "mnt"
        cluster.mount.mkdir()
        cluster.images = copy_images(
            cluster.images, cluster.directory / "images",
            ignore=lambda _, names: [name for name in names if ".qcow2" in name
                                     and not name.startswith("mini.")])
        cluster.start_agents()
        cluster.wait_until_online()
        yield cluster


def mount_nas(cluster, hosts):
    for host in hosts:
        host.run("mount", "--bind", cluster.export, cluster.mount)


def manifest(name, **attributes):
    return json.dumps({"generic": {name: {
        "ensure": "running", "vm_mem": "128 MiB", **attributes}}})


def write(cluster, text, *names):
    for name in names:
        Instance(cluster, name).shell(f"echo {text} >/data/value; sync")


def read(cluster, *names):
    return [Instance(cluster, name).shell("cat /data/value").strip()
            for name in names]


def summary(cluster, name="shop"):
    return samples.resource(cluster, name)["backup"]


def test_a_directory_is_refused_until_all_hosts_share_it(cluster):
    add = "repo", "add", "nas", cluster.mount / "backups"
    first, _, last = cluster.hosts
    error = failure(cluster, *add)
    assert "own disk of node1, node2, node3" in error
    assert "--allow-local" in error and "password" not in error
    mount_nas(cluster, cluster.hosts[:2])
    assert "own disk of node3," in failure(cluster, *add)
    last.run("mount", "-t", "tmpfs", "tmpfs", cluster.mount)
    assert "not the same directory on node3" in failure(cluster, *add)
    for host in (first, last):
        assert host.run("ls", "-A", cluster.mount).split() == []
    assert not list(cluster.mount.iterdir())
    assert backup(cluster, "repo", "list")["repositories"] == []

    mount_nas(cluster, [last])
    added = backup(cluster, *add)
    assert added["created"] and added["warnings"] == []
    assert [path.name for path in cluster.export.iterdir()] == ["backups"]


def test_a_scheduled_backup_is_verified(cluster):
    samples.apply(cluster, cluster.leader(), manifest(
        "shop", backup={"repo": "nas", "keep": {"last": 1}},
        db={"ip": "10.77.7.1", "pool": ["node1"], **ROLE},
        files={"ip": "10.77.7.2", "pool": ["node3"], **ROLE}))
    cluster.wait_until(lambda: summary(cluster)["verified_at"], SECONDS,
                       "the first backup is verified")
    row, = listed(cluster, "shop")
    assert row["verified_at"] and row["missing"] == []


def test_the_other_vms_are_backed_up_while_a_host_is_dead(cluster):
    write(cluster, "whole", DB, FILES)
    whole = backups.create(cluster, "shop")["backup"]
    write(cluster, "later", DB, FILES)
    cluster.make_leader(cluster.host(1))
    cluster.host(3).power_cut()
    assert f"it lacks the VM {FILES}" in failure(cluster, "create", "shop")
    newest = listed(cluster, "shop")[-1]
    assert (newest["instances"], newest["missing"]) == ([DB], [f"VM {FILES}"])
    for command in (["backup", "list"], ["status"], ["job", "list"]):
        assert "incomplete" in cluster.agentctl(cluster.leader(), *command)
    assert summary(cluster)["missing"] == newest["missing"]
    assert "incomplete" in summary(cluster)["problems"][0]
    backup(cluster, "prune", "shop", "--yes")
    assert whole in [row["id"] for row in listed(cluster, "shop")]

    cluster.boot(cluster.host(3))
    mount_nas(cluster, [cluster.host(3)])
    samples.wait_for_state(cluster, "shop", "running")
    write(cluster, "damaged", DB, FILES)
    error = failure(cluster, "restore", "shop", "--yes")
    assert f"--id {whole}" in error and f"--id {newest['id']}" in error
    answer = backup(cluster, "restore", "shop", "--id", newest["id"], "--yes")
    assert f"{FILES} is not in the backup" in " ".join(answer["warnings"])
    assert read(cluster, DB, FILES) == ["later", "damaged"]


def test_a_missing_vm_is_not_started_on_an_empty_disk(cluster):
    newest = listed(cluster, "shop")[-1]["id"]
    cluster.agentctl(cluster.leader(), "delete", "shop", "--yes", "--purge",
                     seconds=SECONDS)
    answer = backup(cluster, "restore", "shop", "--id", newest, "--yes")
    assert "shop stays stopped" in " ".join(answer["warnings"])
    assert not qemu_pids()
    backup(cluster, "restore", FILES, "--yes")
    cluster.agentctl(cluster.leader(), "set", "shop", "backup.every=off",
                     "backup.verify=off")
    cluster.agentctl(cluster.leader(), "start", "shop", seconds=SECONDS)
    assert read(cluster, DB, FILES) == ["later", "whole"]


def test_the_disk_of_a_template_is_missing_until_it_is_excluded(cluster):
    disk = cluster.directory / "scratch.raw"
    run("truncate", "--size=8M", str(disk))
    template = samples.write(cluster, "wiki.xml", TEMPLATE.format(
        imports.disk("/root.img", "vda", "virtio")
        + imports.disk(disk, "vdb", "virtio")))
    wiki = {"vm_domain": str(template),
            "vm": {"ip": "10.77.7.3", "pool": ["node2"], **ROLE}}
    file = samples.write(cluster, "wiki.yaml",
                         manifest("wiki", backup={"repo": "nas"}, **wiki))
    refused = samples.expect_failure(cluster, cluster.leader(), "apply", file)
    assert f"exclude: ['{disk}']" in refused.errors

    samples.apply(cluster, cluster.leader(), manifest("wiki", **wiki))
    write(cluster, "saved", "wiki-vm-1")
    assert f"it lacks the disk {disk}" in failure(cluster, "create", "wiki")
    write(cluster, "damaged", "wiki-vm-1")
    answer = backup(cluster, "restore", "wiki", "--yes")
    assert "is incomplete" in " ".join(answer["warnings"])
    assert read(cluster, "wiki-vm-1") == ["saved"]

    processes = qemu_pids()
    cluster.agentctl(cluster.leader(), "set", "wiki", "backup.repo=nas",
                     "backup.every=off", f"backup.exclude={disk}")
    backups.create(cluster, "wiki")
    assert [row["missing"] for row in listed(cluster, "wiki")] == [
        [f"disk {disk}"], []]
    assert summary(cluster, "wiki")["problems"] == []
    assert qemu_pids() == processes


def test_a_backup_without_its_image_is_incomplete(cluster):
    image, aside = cluster.images / "mini.qcow2", cluster.directory / "aside"

    def is_listed():
        view = json.loads(cluster.agentctl(
            cluster.leader(), "--output", "json", "image", "list"))
        return any(row["image"] == image.name and row["sha256"]
                   for row in view["images"])
    write(cluster, "without image", "wiki-vm-1")
    image.rename(aside)
    try:
        cluster.wait_until(lambda: not is_listed(), 60, "the image is gone")
        error = failure(cluster, "create", "wiki")
    finally:
        aside.rename(image)
    assert "it lacks the image mini.qcow2" in error
    cluster.wait_until(is_listed, 60, "the image is back")
    write(cluster, "damaged", "wiki-vm-1")
    answer = backup(cluster, "restore", "wiki", "--yes")
    assert "lacks the image" in " ".join(answer["warnings"])
    assert read(cluster, "wiki-vm-1") == ["without image"]


def test_nothing_is_written_below_a_nas_that_was_unmounted(cluster):
    host = cluster.host(2)
    host.run("umount", cluster.mount)
    assert "is mounted on every host" in failure(cluster, "create", "wiki")
    assert not list(cluster.mount.iterdir())
    shutil.copytree(cluster.export / "backups", cluster.mount / "backups")
    assert "own disk" in " ".join(backups.create(cluster, "wiki")["warnings"])
