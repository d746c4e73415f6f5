"""An RBD disk grows while its VM runs, and keeps its size on other hosts."""

import pytest

from harness.ceph import Ceph
from harness.cluster import Cluster
from harness.sizes import Elastic


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts, a witness and Ceph."""
    with Cluster(hosts=3, witnesses=[3]) as created, Ceph(created.network.control) as ceph:
        created.ceph = ceph
        created.settings = ceph.settings()
        created.start_agents()
        created.wait_until_online()
        yield created


def test_an_rbd_disk_grows_and_moves(cluster):
    vm = Elastic(cluster, "db", "10.77.9.4", disk="rbd").apply()
    boot, first = vm.boot_id(), vm.primary()
    vm.apply(volumes=vm.store("96M"), disk_size="192M")
    assert vm.file_system_mib() > 64 and vm.file_system_mib("/data") > 150
    vm.shell("echo kept >/store/file")
    vm.agentctl("migrate", vm.name)
    assert vm.primary() != first and vm.boot_id() == boot
    vm.agentctl("restart", vm.name, "--to", first.name)
    assert vm.primary() == first
    assert vm.shell("cat /store/file") == "kept" and vm.file_system_mib() > 64
