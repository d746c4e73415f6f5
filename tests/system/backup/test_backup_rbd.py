"""A disk in Ceph is backed up, and restored in place and as a copy."""

import pytest

from harness import backups, restores
from harness.ceph import Ceph
from harness.cluster import Cluster


@pytest.fixture(scope="module", name="cluster")
def cluster_with_ceph():
    """Three hosts with Ceph and a repository."""
    with Cluster(hosts=3) as created, Ceph(created.network.control, "memstore") as ceph:
        created.settings = ceph.settings()
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        yield created


def test_a_disk_is_restored_in_place_and_as_a_copy(cluster):
    restores.restore_in_place_and_as_a_copy(cluster, "rbd")
