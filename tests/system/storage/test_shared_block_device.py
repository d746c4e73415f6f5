"""A VM with `disk_mode: shared` on a block device, as a SAN provides it."""

import pathlib
import shutil
import time

import pytest

from harness import backups, samples
from harness.network import run
from harness.replication import Instance
from harness.vms import qemu_pids


@pytest.fixture(name="device")
def device_fixture(cluster):
    """A link to a block device with the mini image, as LVM names a volume."""
    image, raw, link = samples.shared_image(cluster), cluster.directory / "lun.raw", \
        cluster.directory / "lun"
    run("qemu-img", "convert", "-O", "raw", image, str(raw))
    shutil.copy(f"{image}.yaml", f"{link}.yaml")
    link.symlink_to(run("losetup", "--find", "--show", str(raw)).strip())
    with open(link, "rb"):
        run("losetup", "--detach", str(link.resolve()))  # It takes effect at the last close.
        yield link


def test_the_vm_keeps_its_data_in_a_migration_a_failover_and_a_restore(cluster, device):
    def declare(image, *options):
        samples.apply(cluster, cluster.leader(), samples.manifest(
            "generic", "san", {"vm": "10.77.2.1"}, disk_mode="shared", image=str(image)), *options)
    cluster.start_agents()
    cluster.wait_until_online()
    declare(device)
    vm = Instance(cluster, "san-vm-1")
    vm.shell("echo kept >/data/mark && sync")
    assert "cache='none'" in vm.primary().virsh("dumpxml", vm.name)

    backups.add_repository(cluster, "vault", cluster.directory / "vault")
    backups.create(cluster, "san")
    assert "does not overwrite the block device" in backups.failure(cluster, "restore", "san", "--yes")

    source, boot = vm.primary(), vm.shell("cat /proc/sys/kernel/random/boot_id")
    cluster.agentctl(cluster.leader(), "migrate", vm.name)
    assert vm.primary() is not source
    assert vm.shell("cat /proc/sys/kernel/random/boot_id") == boot

    lost = vm.primary()
    assert "does not exclude late writes" in cluster.agentctl(cluster.leader(), "status")
    lost.power_cut()
    command = f"agentctl host confirm-lost {lost.name}"
    cluster.wait_until(lambda: command in vm.row()["reason"], 60, "the VM names the command")
    time.sleep(15)  # A VM on other shared storage would have failed over by now.
    assert "late writes" in vm.row()["reason"] and vm.name not in qemu_pids()
    cluster.agentctl(cluster.leader(), *command.split()[1:], "--yes")
    assert vm.shell("cat /data/mark") == "kept"
    assert device.is_block_device()
    assert not list(pathlib.Path("/dev").glob(f"{device.resolve().name}.*"))

    vm.shell("rm /data/mark && sync")
    file = cluster.directory / "restored.raw"
    declare(file, "--new-disks", "--no-wait")
    backups.backup(cluster, "restore", "san", "--yes")
    assert vm.shell("cat /data/mark") == "kept"
    assert str(file) in vm.primary().virsh("dumpxml", vm.name)
