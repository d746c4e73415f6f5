"""An image is copied, with its kernel, to the host that needs it, and a guest boots from it."""

import hashlib
import json
import shutil

import pytest

from harness import cluster as harness_cluster, samples
from harness.copies import copy_images

HOSTS = 2
IMAGE = "rare.qcow2"
GUEST = "rare-node-1"


class SeparateImagesCluster(harness_cluster.Cluster):
    """A cluster in which each host has its own image directory."""

    def configuration(self, host):
        directory = host.directory / "images"
        directory.mkdir(exist_ok=True)
        return super().configuration(host).replace(f"images: {self.images}", f"images: {directory}")


@pytest.fixture(scope="module", name="cluster")
def cluster_with_separate_images():
    """Two hosts. Only node1 has the image and the files that its sidecar names."""
    with SeparateImagesCluster(hosts=HOSTS, types=[samples.TYPES]) as created:
        directory = created.host(1).directory / "images"
        copy_images(created.images / "boot", directory / "boot")
        shutil.copy(created.images / "mini.qcow2", directory / IMAGE)
        shutil.copy(created.images / "mini.qcow2.yaml", directory / f"{IMAGE}.yaml")
        created.start_agents()
        created.leader()
        yield created


def rows(cluster):
    """Maps each host to its row for the image in `agentctl image list`."""
    output = json.loads(cluster.agentctl(cluster.host(1), "--output", "json", "image", "list"))["images"]
    return {row["host"]: row for row in output if row["image"] == IMAGE}


def test_an_image_is_copied_to_the_host_that_needs_it_and_boots_there(cluster):
    samples.apply(cluster, cluster.host(1), samples.manifest(
        "plain", "rare", {"node": "10.77.6.1"}, image=IMAGE, pool=["node2"]), "--no-wait")
    guest = samples.ManagedVm(cluster.host(2), GUEST)
    cluster.wait_until(guest.running, samples.BOOT_SECONDS, "the VM runs on node2")
    cluster.wait_until(guest.answers, samples.BOOT_SECONDS,
                       "the guest has booted from the copied kernel")
    assert any(event["message"].startswith(f"copy {IMAGE} to node2 from node1: ")
               for event in cluster.events(cluster.leader()))
    here, there = (host.directory / "images" for host in cluster.hosts)
    digest = hashlib.sha256((here / IMAGE).read_bytes()).hexdigest()
    assert (there / IMAGE).read_bytes() == (here / IMAGE).read_bytes()
    assert (there / f"{IMAGE}.kernel").read_bytes() == (here / "boot" / "vmlinux").read_bytes()
    assert not list(there.glob(".*")), "temporary files were left behind"
    cluster.wait_until(lambda: all(row["sha256"] for row in rows(cluster).values()), 60,
                       "both hosts report the image's digest")
    reported = {row["sha256"] for row in rows(cluster).values()}
    assert len(reported) == 1
    assert digest not in reported, "the digest must also cover the kernel and the initrd"
    assert {host: row["reason"] for host, row in rows(cluster).items()} == \
        {"node1": "", "node2": ""}
