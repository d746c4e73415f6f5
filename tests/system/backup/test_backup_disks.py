"""Local and shared disks are backed up, and restored in place and as a copy."""

import pytest

from harness import backups, restores
from harness.cluster import Cluster


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with a repository."""
    with Cluster(hosts=3) as created:
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        yield created


@pytest.mark.parametrize("disk", ["local", "shared"])
def test_a_disk_is_restored_in_place_and_as_a_copy(cluster, disk):
    restores.restore_in_place_and_as_a_copy(cluster, disk)
