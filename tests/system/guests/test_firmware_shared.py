"""TPM state on a shared disk."""

import shutil

from harness import disks, firmware_state, samples


def test_the_state_follows_the_disk():
    with samples.OwnImagesCluster() as cluster:
        firmware_state.start(cluster)
        image = shutil.copy(disks.DIRECTORY / disks.APPLIANCE, cluster.directory)
        firmware_state.check_that_it_follows_the_disk(cluster, "shared", image=str(image))
