"""An image that only one host has comes to the host that needs it: between real agents, with the kernel
that boots it, and a guest starts by it.
"""

import hashlib
import json
import shutil

import pytest

from harness import cluster as harness_cluster, samples

HOSTS = 2
IMAGE = "rare.qcow2"
GUEST = "rare-node-1"


class Apart(harness_cluster.Cluster):
    """Every host has an images folder of its own."""

    def configuration(self, host):
        folder = host.folder / "images"
        folder.mkdir(exist_ok=True)
        return super().configuration(host).replace(f"images: {self.images}", f"images: {folder}")


@pytest.fixture(scope="module", name="site")
def two_folders():
    """Two hosts; the first has the image, and the files that its sidecar names."""
    with Apart(hosts=HOSTS, types=[samples.TYPES]) as made:
        folder = made.host(1).folder / "images"
        shutil.copytree(made.images / "boot", folder / "boot")
        shutil.copy2(made.images / "mini.qcow2", folder / IMAGE)
        shutil.copy2(made.images / "mini.qcow2.yaml", folder / f"{IMAGE}.yaml")
        made.start_agents()
        made.leader()
        yield made


def rows(site):
    """What `agentctl images` says of the image: host -> row."""
    said = json.loads(site.agentctl(site.host(1), "--output", "json", "images"))["images"]
    return {row["host"]: row for row in said if row["image"] == IMAGE}


def test_an_image_comes_to_the_host_that_needs_it_and_boots_there(site):
    samples.apply(site, site.host(1), samples.manifest(
        "plain", "rare", {"node": "10.77.6.1"}, image=IMAGE, pool=["node2"]), "--no-wait")
    guest = samples.Declared(site.host(2), GUEST)
    site.wait_until(guest.running, samples.BOOT_SECONDS, "it runs where its image was not")
    site.wait_until(guest.answers, samples.BOOT_SECONDS, "its kernel and its RAM disk are the right ones")
    assert any(event["message"].startswith(f"copy {IMAGE} to node2 from node1: ")
               for event in site.events(site.leader()))
    here, there = (host.folder / "images" for host in site.hosts)
    digest = hashlib.sha256((here / IMAGE).read_bytes()).hexdigest()
    assert (there / IMAGE).read_bytes() == (here / IMAGE).read_bytes()
    assert (there / f"{IMAGE}.kernel").read_bytes() == (here / "boot" / "vmlinux").read_bytes()
    assert not list(there.glob(".*")), "nothing of the copying is left"
    site.wait_until(lambda: {row["sha256"] for row in rows(site).values()} == {digest}, 60,
                    "both say what they have")
    assert {host: row["reason"] for host, row in rows(site).items()} == {"node1": "", "node2": ""}
