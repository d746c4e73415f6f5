"""A VM with a TPM and a screen, declared without XML. It has a BIOS, which boots faster."""

import pytest

from harness import disks, firmware
from harness.cluster import Cluster


@pytest.fixture(scope="module", name="cluster")
def cluster_with_a_vault():
    """The cluster, with the VM as `cluster.vault`."""
    with Cluster(images=disks.images()) as created:
        created.start_agents()
        created.wait_until_online()
        created.vault = firmware.Vault(created, "vault", "10.77.3.1", firmware="bios",
                                       display="vnc").apply()
        yield created


def test_any_host_relays_the_screen_and_none_opens_a_port(cluster):
    home = cluster.vault.primary()
    other = next(host for host in cluster.hosts if host is not home)
    assert len(firmware.read_screen(cluster, other, cluster.vault.name)) >= 640 * 400 * 4
    assert "qemu-system" not in home.run("ss", "--listening", "--tcp", "--processes")
