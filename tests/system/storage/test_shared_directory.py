"""A second host mounts the directory of a storage class. A bind mount takes the place of a NAS."""

import pytest

from harness import samples
from harness.copies import copy_images
from harness.joined import JoinedCluster
from harness.replication import Instance
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"


@pytest.mark.parametrize("disk", ["local", "replicated"])
@pytest.mark.parametrize("storage_class, mount_point, disks", [
    ("nas", "/run/nas", "cierzo-disks"), ("default", "/var/lib/cierzo/disks", ".")], ids=["nas", "default"])
def test_the_vm_keeps_its_disk_and_the_repair_from_the_manual_works(storage_class, mount_point, disks, disk):
    settings = "" if storage_class == "default" else "storage: {classes: {nas: /run/nas}}"
    with JoinedCluster(2, settings=settings) as cluster:
        first, second = cluster.hosts
        copy_images(recorder_images(), first.directory / "cierzo/state/images")
        for host in cluster.hosts:
            (host.directory / "share").mkdir()
            host.run("mount", "--mkdir", "--bind", host.directory / "share", mount_point)
        samples.apply(cluster.form(), first, recorder_manifest(
            "db", ADDRESS, stateful=True, disk_mode=disk, storage_class=storage_class, pool=["node1", "node2"]))
        vm, directory = Instance(cluster, "db-vm-1"), first.directory / "share" / disks
        pid = vm.pid()

        def sharing():
            return [row["critical"] for row in cluster.status()["problems"] if "is shared with" in row["text"]]
        with RecordWriter(cluster, ADDRESS) as writer:
            writer.wait_for_writes()
            if disk == "replicated":
                vm.wait_for_disk("in_sync")
            second.run("mount", "--bind", first.directory / "share", mount_point)
            cluster.wait_until(lambda: sharing().count(True) == 2, 30, "both hosts have a critical problem")
            for host in cluster.hosts:
                cluster.restart_agent(host)
            cluster.wait_until(lambda: sharing().count(True) == 2, 30, "the new agents have it too")
            samples.apply(cluster, first, recorder_manifest(
                "new", "10.77.9.2", disk_mode="local", storage_class=storage_class), "--no-wait")
            writer.wait_for_writes(40)
            assert list(directory.rglob("*.qcow2")) == [directory / "db-vm-1.qcow2"]

            second.run("umount", "--lazy", mount_point)
            first.run("sh", "-c", f"rm {mount_point}/{disks}/claims/node2.*")
            cluster.wait_until(lambda: not sharing(), 60, "the problem has ended")
            samples.wait_for_state(cluster, "new", "running")
            assert vm.pid() == pid
            cluster.agentctl(first, "restart", vm.name, seconds=120)
            assert writer.missing() == []
