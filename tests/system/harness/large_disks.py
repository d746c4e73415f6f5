"""Gives a replicated VM the tables of a full disk, without its data."""

from . import samples
from .network import run

DEVICE = "/dev/vdb"  # The volume in the guest.
TABLE_BYTES_PER_GIB = 160 << 10


def volumes(gib):
    """The `volumes` of a role for `fill_tables`."""
    return {"big": {"size": f"{gib}G", "thin": True}}


def volume_files(instance):
    """Waits until the disk is in sync, and returns the volume's file and that of its replica."""
    replica = instance.wait_until_in_sync()
    return (instance.disk_file().with_suffix(".volumes") / "big.qcow2",
            replica.directory / "volumes/big.qcow2")


def require_full_tables(instance, gib):
    """Fails if a copy has lost its tables, as it does in a full copy."""
    for path in volume_files(instance):
        assert path.stat().st_blocks * 512 >= gib * TABLE_BYTES_PER_GIB, f"{path} lacks tables"


def fill_tables(instance, resource, gib):
    """Restarts the VM with `preallocation=metadata` on both copies of its unused volume."""
    cluster, stamp = instance.cluster, instance.disk_file().with_suffix(".stamp")
    disk, copy = volume_files(instance)
    replica = copy.parents[1]
    cluster.agentctl(cluster.leader(), "stop", resource, seconds=samples.BOOT_SECONDS)
    cluster.wait_until((replica / "closed").exists, 60, "the replica is closed")
    # `qemu-img create` would sync each table.
    run("qemu-img", "create", "-q", "-f", "qcow2", str(disk), "0")
    run("qemu-io", "-t", "unsafe", "-c", f"truncate -m metadata {gib}G", str(disk))
    run("cp", str(disk), str(copy))
    # The copies are equal. With a bitmap and without these notes, they need no comparison.
    run("qemu-img", "bitmap", "--add", "-g", "64k", str(disk), f"cz-{replica.suffix[1:]}")
    for note in (stamp, replica / "closed", replica / "progress"):
        note.unlink(missing_ok=True)
    run("sync", str(disk), str(copy))
    cluster.agentctl(cluster.leader(), "start", resource, seconds=samples.BOOT_SECONDS)
    require_full_tables(instance, gib)
