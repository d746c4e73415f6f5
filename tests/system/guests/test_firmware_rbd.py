"""TPM state on a disk in Ceph."""

from harness import firmware_state, samples
from harness.ceph import Ceph


def test_the_state_follows_the_disk():
    with samples.OwnImagesCluster() as cluster, Ceph(cluster.network.control) as ceph:
        cluster.settings = ceph.settings()
        firmware_state.start(cluster)
        firmware_state.check_that_it_follows_the_disk(cluster, "rbd")
