"""Shared disks on Linux's NFS server, through a partition, a power cut and the server's death.

The tests share two VMs, which are named after their mounts, and run in this order. writer.s
describes their disks.
"""

import pathlib
import struct
import time

import pytest

from harness import samples
from harness.network import run
from harness.replication import Instance
from nfs_cluster import NFS_LEASE, NfsCluster

MOUNTS = ("v4", "nolock")
BOOT_SECONDS = 180  # Two VMs on an emulated host need a minute.
RETRY_SECONDS = 30  # The 5 s between two attempts, and the time of an emulated libvirtd.
# The firmware of this machine type has the fewest devices to set up.
TEMPLATE = """<domain><os><type arch='x86_64' machine='pc'>hvm</type></os><devices>
<disk><driver cache='writeback' io='threads'/><target dev='vda' bus='virtio'/></disk>
<interface type='bridge'><model type='virtio'/><rom enabled='no'/></interface>
<controller type='usb' model='none'/><memballoon model='none'/></devices></domain>"""


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The cluster, whose machines are still off."""
    with NfsCluster() as created:
        yield created


@pytest.fixture(scope="module", autouse=True)
def vms_fixture(cluster):
    """Starts the cluster, and both VMs on node1."""
    for mount in MOUNTS:
        disk = str(cluster.directory / f"{mount}.raw")
        run("as", "-o", f"{disk}.o", str(pathlib.Path(__file__).with_name("writer.s")))
        run("ld", "--oformat=binary", "-Ttext=0x7c00", "-e", "0x7c00", "-o", disk, f"{disk}.o")
        run("truncate", "--size=4M", disk)
    cluster.start(cluster.directory)
    cluster.agentctl(cluster.witness, "host", "drain", "node2", "--yes", "--no-wait")
    for number, mount in enumerate(MOUNTS, 1):
        apply(cluster, mount, number, disk_mode="shared", image=f"/mnt/{mount}/{mount}.raw")
    for mount in MOUNTS:
        wait_for_boot(cluster, mount, 1)
    cluster.agentctl(cluster.witness, "host", "undrain", "node2")


def apply(cluster, name, number, **attributes):
    """Declares a resource with one VM."""
    samples.apply(cluster, cluster.witness, samples.manifest(
        "generic", name, {"vm": f"10.77.2.{number}"}, channel="none",
        vm_domain=str(samples.write(cluster, "template.xml", TEMPLATE)), **attributes), "--no-wait")


def records(cluster, mount, boot):
    """Returns the numbers that the server has from one boot of a guest."""
    data = cluster.server.shell(f"dd if=/export/{mount}.raw bs=256k skip={boot} count=1 status=none")
    return {number for number, in struct.iter_unpack("<I4092x", data)} - {0}


def acknowledged(cluster, machine, mount):
    """Returns the number of writes that the last guest on a host has seen completed."""
    state = cluster.host(machine.name).directory / "cierzo/state"
    return machine.shell(f"cat {state}/console/{mount}-vm-1.log").count(b".")


def wait_for_boot(cluster, mount, boot):
    """Waits until a guest writes in its boot with this number."""
    cluster.wait_until(lambda: records(cluster, mount, boot), BOOT_SECONDS,
                       f"boot {boot} of {mount} writes", poll=1)


def wait_for_failover(cluster, to, boot):
    """Waits for both VMs.

    Returns the seconds until the one with locks has a QEMU process, and its reasons until then.
    """
    began, reasons = time.monotonic(), set()

    def has_qemu():
        reasons.add(Instance(cluster, "v4-vm-1").row().get("reason", ""))
        return cluster.machines[to].shell("cat /run/libvirt/qemu/v4-vm-1.pid 2>&-")
    cluster.wait_until(has_qemu, NFS_LEASE + BOOT_SECONDS, "QEMU starts", poll=1)
    waited = time.monotonic() - began
    print(f"QEMU starts after {waited:.0f} s")
    lost = "node1" if to == "node2" else "node2"
    assert f"host confirm-lost {lost}" in Instance(cluster, "nolock-vm-1").row()["reason"]
    # After a partition this confirmation is false, so a late write can arrive.
    cluster.agentctl(cluster.witness, "host", "confirm-lost", lost, "--yes")
    for mount in MOUNTS:
        wait_for_boot(cluster, mount, boot)
    return waited, reasons


def check_wait_for_lock(waited, reasons):
    """Checks that a failover has waited for the end of the lock and no longer, and has said so."""
    assert NFS_LEASE - 5 < waited < NFS_LEASE + RETRY_SECONDS  # The lease began before the fault.
    assert any("/mnt/v4/v4.raw is locked" in reason for reason in reasons), reasons


def test_a_host_that_returns_from_a_partition_writes_no_stale_data(cluster):
    old = cluster.machines["node1"]
    cluster.isolate(old)
    failover = wait_for_failover(cluster, "node2", 2)
    before = {mount: records(cluster, mount, 1) for mount in MOUNTS}
    completed = {mount: acknowledged(cluster, old, mount) for mount in MOUNTS}
    cluster.switch.heal()
    cluster.wait_until(lambda: old.shell("touch /mnt/v4 /mnt/nolock && sync && echo"),
                       180, "node1 has sent its cached writes")
    cluster.wait_until(lambda: not old.shell("grep -s ^qemu-system /proc/[0-9]*/comm"),
                       60, "the killed processes have closed their disks", poll=1)
    cluster.wait_until_online()
    late = {mount: records(cluster, mount, 1) - before[mount] for mount in MOUNTS}
    print("completed writes:", completed, "late writes:", late)
    check_wait_for_lock(*failover)
    for mount in MOUNTS:
        assert completed[mount] in before[mount]
        assert not records(cluster, mount, 3), "the host's return has restarted the VM"
    assert not late["v4"]
    assert late["nolock"] <= {completed["nolock"] + 1}, "only the write in flight may arrive"


def test_a_power_cut_loses_no_completed_write(cluster):
    old = cluster.machines["node2"]
    completed = {mount: acknowledged(cluster, old, mount) for mount in MOUNTS}
    old.power_cut()
    check_wait_for_lock(*wait_for_failover(cluster, "node1", 3))
    for mount in MOUNTS:
        assert 0 < completed[mount] <= max(records(cluster, mount, 2))


def test_a_dead_server_does_not_affect_other_vms(cluster):
    # The BIOS spins while it waits for its disk, which would starve an emulated host.
    assert cluster.machines["node1"].shell(
        "echo 0 >/proc/sys/kernel/sched_autogroup_enabled; for file in /run/libvirt/qemu/*-vm-1.pid;"
        " do /usr/bin/chrt --all-tasks --idle --pid 0 $(cat $file) && echo; done")
    cluster.server.power_cut()
    apply(cluster, "blocked", 3, image="/mnt/v4/other.raw")
    cluster.wait_until(lambda: "does not respond" in Instance(cluster, "blocked-vm-1").row()["reason"],
                       60, "the status names the storage", poll=1)
    apply(cluster, "local", 4, image=str(cluster.directory / "v4.raw"))
    cluster.wait_until(lambda: acknowledged(cluster, cluster.machines["node1"], "local"),
                       BOOT_SECONDS, "a VM with a local disk starts", poll=1)
    assert Instance(cluster, "v4-vm-1").row()["state"] == "booting"  # Its guest never answers.
