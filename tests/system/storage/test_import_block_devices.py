"""Imports a VM whose disks are block devices, as LVM and ZFS provide them."""

import contextlib
import os
import re
import shutil
import subprocess

import pytest

from harness import imports, samples
from harness.cluster import Cluster

BLOCK_DISK = """<disk type='block' device='disk'>
<driver name='qemu' type='{format}' cache='none' io='native' discard='unmap'/>
<source dev='{path}'/><target dev='{target}' bus='virtio'/></disk>"""


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts and a witness."""
    with Cluster(hosts=3, witnesses=[3], images=imports.own_images()) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@contextlib.contextmanager
def loop_device(path):
    """Yields a link to a block device with the content of a file, as LVM names a volume."""
    device = subprocess.check_output(["losetup", "--find", "--show", path], text=True).strip()
    with open(device, "rb"):
        subprocess.run(["losetup", "--detach", device], check=True)  # At the last close.
        link = path.with_suffix(".lv")
        link.symlink_to(device)
        yield link


def writing_qemu_img(cluster, device):
    """Returns a directory with a qemu-img that writes to the device before each conversion."""
    program = cluster.directory / "writing" / "qemu-img"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\n[ "$1" != convert ] || printf new >{device}\n'
                       f'exec {shutil.which("qemu-img")} "$@"\n', encoding="utf-8")
    program.chmod(0o755)
    return program.parent


def test_a_vm_on_block_devices_is_imported(cluster, monkeypatch):
    host = cluster.host(1)
    root, nested = host.directory / "root.raw", host.directory / "nested.qcow2"
    data = imports.marked_file(host.directory / "data.raw", "old", 8 << 20)
    host.run("qemu-img", "convert", "-O", "raw", cluster.images / "mini.qcow2", root)
    host.run("qemu-img", "convert", "-O", "qcow2", data, nested)
    os.truncate(nested, 16 << 20)
    with loop_device(root) as vda, loop_device(data) as vdb, loop_device(nested) as vdc:
        disks = "".join(BLOCK_DISK.format(format=form, path=path, target=target)
                        for form, path, target in (("raw", vda, "vda"), ("raw", vdb, "vdb"),
                                                   ("qcow2", vdc, "vdc")))
        imports.define(cluster, host, "lvm",
                       change=lambda xml: re.sub("<disk.*?</disk>", disks, xml, 1, re.S))
        manifest = imports.manifest(cluster, host, "lvm", "--ip", "10.77.6.31")

        public = samples.write(cluster, "public.yaml",
                               manifest.read_text("utf-8").replace("lvm-imported", "lvm"))
        assert "public.yaml:3:3: lvm: the image lvm.qcow2 would show" in samples.expect_failure(
            cluster, host, "apply", public).errors

        # No lock keeps a writer away from a block device.
        with monkeypatch.context() as patch, contextlib.ExitStack() as cleanup:
            cleanup.callback(vdb.chmod, vdb.stat().st_mode)
            vdb.chmod(0o602)  # qemu-img runs without root.
            patch.setenv("PATH", str(writing_qemu_img(cluster, vdb)), prepend=":")
            assert "was written to while it was copied" in samples.expect_failure(
                cluster, host, "apply", manifest).errors
        assert not cluster.status()["resources"]

        vm = imports.start_copy(cluster, host, manifest, "lvm", "10.77.6.31")
        assert vm.shell("head -c 3 /dev/vdb; head -c 3 /dev/vdc; cat /sys/block/vdc/size") == (
            f"newold{(8 << 20) // 512}")
        vm.shell("printf own >/dev/vdb; sync")
        vm.wait_until_in_sync()
        assert vdb.read_bytes()[:3] == b"new"

        cluster.agentctl(host, "image", "import", "--name", "volume.qcow2", vda)
        host.run("qemu-img", "compare", "-f", "raw", root, cluster.images / "volume.qcow2")
