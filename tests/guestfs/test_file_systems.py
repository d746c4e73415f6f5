"""`agentctl backup extract` reads NTFS, and XFS within LVM, through the real libguestfs."""

import os
import subprocess

from harness import backups

HOSTS = 1
# The NTFS is hibernated, as Windows leaves it by default. The XFS is not unmounted.
LAYOUT = r"""
run
wipefs /dev/sda
part-init /dev/sda mbr
part-add /dev/sda p 2048 40959
part-add /dev/sda p 40960 -1
mkfs ntfs /dev/sda1
mount /dev/sda1 /
write "/a\xc3\xb1o" windows
fill-pattern hibr 4096 /hiberfil.sys
umount-all
pvcreate /dev/sda2
vgcreate my-vg /dev/sda2
lvcreate root my-vg 320
lvcreate unused my-vg 4
mkfs xfs /dev/my-vg/root
mount /dev/my-vg/root /
mkdir-p /etc/deep
write "/etc/a\x22\x0a!b\xff" odd
ln-s /etc/shadow /etc/link
fill 65 3000000 /etc/deep/large
sync
set-autosync false
"""


def test_files_come_out_of_ntfs_xfs_and_lvm(cluster):
    cluster.start_agents()
    cluster.wait_until_online()
    host, = cluster.hosts
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    backups.Store(cluster).apply("10.77.7.1", {"repo": "nas", "every": "off"}, disk_mode="local")
    cluster.agentctl(host, "stop", "db", seconds=backups.SECONDS)
    disk = host.directory / "cierzo/state/disks/db-vm-1.qcow2"
    subprocess.run(["qemu-img", "resize", "-q", disk, "+420M"], check=True)
    # guestfish would hang on a machine whose /dev/kvm does not work.
    subprocess.run(["guestfish", "--format=qcow2", "-a", disk], input=LAYOUT, text=True, check=True,
                   env={**os.environ, "LIBGUESTFS_BACKEND": "direct", "LIBGUESTFS_BACKEND_SETTINGS": "force_tcg",
                        "LIBGUESTFS_CACHEDIR": str(cluster.directory)})
    backups.create(cluster, "db")

    into = cluster.directory / "extracted"
    answer = backups.backup(cluster, "extract", "db", "/año", f"{into}/")
    assert "partition 1 (ntfs)" in answer["message"]
    answer = backups.backup(cluster, "extract", "db", "/etc", into, "--partition", "my-vg/root")
    assert answer["job"]["warnings"] == ["links and special files are not extracted; skipped: 1"]
    assert {bytes(file.relative_to(into)): file.read_bytes()
            for file in into.rglob("*") if not file.is_dir()} == {
        "año".encode(): b"windows", b'etc/a"\n!b\xff': b"odd", b"etc/deep/large": b"A" * 3000000}
    assert backups.leftovers(cluster) == []
