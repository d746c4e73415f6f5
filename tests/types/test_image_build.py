"""`agentctl image build` on a cloud image, with the real systemd, cloud-init and sshd."""

import pytest

from harness import cluster as harness_cluster, enclosure, samples

RECIPE = """
image: built.qcow2
base: cloud.qcow2
ip: 10.77.3.40
guest_setup: cloud-init
user_data: user-data
vm_mem: 640 MiB
steps:
  - run: |
      systemctl restart qemu-guest-agent  # As an upgrade of its package would.
      cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub >/srv/identity
"""
# Without cloud-init, which would generate host keys by itself.
MANIFEST = """
generic:
  built:
    ensure: running
    vm_mem: 640 MiB
    server: {ip: 10.77.3.41, image: built.qcow2, stateful: false, start: {run: systemctl start ssh, timeout: 5m}}
"""


@pytest.fixture(scope="module", name="cluster")
def cluster_with_its_own_images():
    """One host, whose image directory has links to the images that the tests share."""
    images = enclosure.scratch() / "images"
    images.mkdir()
    for name in ("boot", "mini.qcow2", "mini.qcow2.yaml"):
        (images / name).symlink_to(harness_cluster.IMAGES / name)
    with harness_cluster.Cluster(hosts=1, images=images) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def test_a_vm_of_a_built_image_has_its_own_identity(cluster):
    host = cluster.host(1)
    cluster.agentctl(host, "image", "import", "--sidecar", harness_cluster.IMAGES / "cloud.qcow2",
                     seconds=300)
    samples.write(cluster, "user-data", "#cloud-config\nssh_genkeytypes: [ed25519]\n")
    print(cluster.agentctl(host, "image", "build", samples.write(cluster, "recipe.yaml", RECIPE),
                           seconds=900))
    samples.apply(cluster, host, MANIFEST, seconds=600)

    def lines(*files):
        return cluster.agentctl(host, "exec", "built-server-1", "--", "cat", *files).splitlines()
    built, own = lines("/srv/identity"), lines("/etc/machine-id", "/etc/ssh/ssh_host_ed25519_key.pub")
    assert len(built) == len(own) == 2
    assert built[0] != own[0] and built[1].split()[1] != own[1].split()[1]
