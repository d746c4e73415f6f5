"""A guest sees the defaults for speed, and its disk limits hold with a replica and on another host."""

import os
import pathlib
import re
import time

import pytest

from harness import backups, samples
from harness.cluster import Cluster
from harness.replication import Instance
from harness.sizes import Elastic
from harness.snapshots import snapshot
from harness.writers import recorder_images, recorder_manifest

VOLUMES = {"data": {"size": "64M", "mount": "/store"}}
LACKS_HARDWARE = "its guest did not accept the new memory or vCPUs in time"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(hosts=2, images=recorder_images()) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def uses_direct_io(vm):
    """True if QEMU has opened all of its qcow2 files with O_DIRECT."""
    process = pathlib.Path(f"/proc/{vm.pid()}")
    flags = [re.search(r"flags:\s*(\d+)", (process / "fdinfo" / link.name).read_text("ascii"))[1]
             for link in (process / "fd").iterdir() if os.path.realpath(link).endswith(".qcow2")]
    return flags and all(int(flag, 8) & os.O_DIRECT for flag in flags)


def seconds_to_read(vm, volume, size, count):
    """Reads that many blocks from the root disk, and as many from the volume at the same time."""
    began = time.monotonic()
    read = f"dd of=/dev/null iflag=direct bs={size} count={count}"
    vm.shell(f"{read} if=/dev/vda & {read} if=/dev/{volume} && wait $!")
    return time.monotonic() - began


def test_a_local_vm_keeps_its_defaults_and_its_limit_in_a_migration(cluster):
    samples.apply(cluster, cluster.leader(), recorder_manifest(
        "fast", "10.77.9.1", disk_mode="local", vm_ncpu=2, vm_mem="160M", volumes=VOLUMES, disk_iops=100))
    vm = Instance(cluster, "fast-vm-1")
    cluster.agentctl(vm.primary(), "migrate", vm.name, seconds=120)
    qemu = int(re.search(r"hypervisor: QEMU (\d+)", vm.primary().virsh("version"))[1])
    sockets = vm.shell("cat /sys/bus/cpu/devices/*/topology/physical_package_id").split()
    assert sockets == (["0", "0"] if qemu >= 10 else ["0", "1"])
    assert "tx-1" in vm.shell("ls /sys/class/net/eth0/queues")
    assert vm.primary().virsh("dumpxml", vm.name).count("iothread='1'") == (2 if qemu >= 10 else 0)
    assert uses_direct_io(vm)
    assert seconds_to_read(vm, "vdb", "4k", 200) > 3.5
    cluster.agentctl(vm.primary(), "delete", "--yes", "fast")


def test_busy_disks_survive_snapshots_backups_and_a_resize(cluster):
    """QEMU runs these commands in its main thread, while an I/O thread may serve the disks."""
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    vm = Elastic(cluster, "busy", "10.77.9.3", disk_mode="local", scsi_disks="volumes").apply()
    boot = vm.boot_id()
    vm.shell("""exec >/dev/null 2>&1; for place in data store; do
        while dd if=/dev/zero of=/$place/load bs=16k count=256 oflag=direct; do :; done &
        echo $! >>/run/writers; done""")
    snapshot(cluster, "create", "busy", "one")
    backups.create(cluster, "busy")
    snapshot(cluster, "delete", "busy", "one", "--yes")
    cpus = 2 if vm.can_add_cpus() else 1
    output = vm.agentctl("apply", vm.manifest(volumes=vm.store("64M"), vm_ncpu=2))
    assert (LACKS_HARDWARE in output) == (cpus == 1), output
    backups.create(cluster, "busy")
    vm.agentctl("migrate", vm.name)
    vm.shell("kill $(cat /run/writers)")  # They would have ended at an error.
    assert (vm.boot_id(), vm.cpus()) == (boot, cpus) and vm.file_system_mib() > 32
    vm.agentctl("delete", "--yes", "busy")


def test_a_guest_that_ignores_a_new_vcpu_is_reported_until_its_restart(cluster):
    vm = Elastic(cluster, "deaf", "10.77.9.4", disk_mode="local").apply()
    vm.shell("echo disable >/sys/firmware/acpi/interrupts/gpe02")  # QEMU's event for a new CPU.
    output = vm.agentctl("apply", vm.manifest(vm_ncpu=2))
    assert f"{LACKS_HARDWARE}. To use them, run: agentctl restart {vm.name}" in output
    assert vm.cpus() == 1
    cluster.restart_agent(vm.primary())
    cluster.wait_until_online()
    cluster.wait_until(lambda: vm.row()["state"] == "running", 60, "the guest answers")
    assert LACKS_HARDWARE in vm.agentctl("status")
    vm.agentctl("restart", vm.name)
    assert vm.cpus() == 2 and LACKS_HARDWARE not in vm.agentctl("status")
    vm.agentctl("delete", "--yes", "deaf")


def test_a_replicated_volume_can_trim_and_keeps_its_limit(cluster):
    samples.apply(cluster, cluster.leader(), recorder_manifest(
        "safe", "10.77.9.2", volumes=VOLUMES, disk_bandwidth="8MiB/s"))
    vm = Instance(cluster, "safe-vm-1")
    vm.wait_until_in_sync()
    assert vm.shell("cat /sys/class/scsi_disk/*/provisioning_mode") == "writesame_16"
    assert uses_direct_io(vm)
    assert seconds_to_read(vm, "sda", "256k", 64) > 3.5
