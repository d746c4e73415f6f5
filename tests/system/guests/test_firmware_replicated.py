"""TPM state on a replicated disk."""

from harness import firmware_state, samples


def test_the_state_follows_the_disk():
    with samples.OwnImagesCluster() as cluster:
        firmware_state.start(cluster)
        firmware_state.check_that_it_follows_the_disk(cluster, "replicated")
