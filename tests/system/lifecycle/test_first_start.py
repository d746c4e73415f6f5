"""The first VMs of a new cluster start every time, even while libvirt is still probing QEMU.

The races of a first start are within one host and end before the guest boots. Each round therefore
has one host, and ends when libvirt runs the VMs.
"""

import contextlib
import os
import subprocess

import pytest

from harness import samples
from harness.cluster import Cluster

ROUNDS = 50
# Enough to recover from a hung probe (PITFALLS.md L30), and half of the timeout of a start.
START_SECONDS = 60


@contextlib.contextmanager
def cpu_load():
    """Keeps every CPU busy."""
    with contextlib.ExitStack() as stack:
        for _ in os.sched_getaffinity(0):
            # The kernel may share the CPUs between sessions, and each daemon has its own.
            loop = subprocess.Popen(["sh", "-c", "while :; do :; done"], start_new_session=True)
            stack.enter_context(loop)
            stack.callback(loop.kill)
        yield


@pytest.mark.parametrize("condition", ["idle_cached", "loaded_uncached"])
@pytest.mark.parametrize("_repetition", range(ROUNDS // 2))
def test_the_first_start_succeeds(_repetition, condition):
    is_easy = condition == "idle_cached"
    with (Cluster(hosts=1, types=[samples.TYPES], probed=is_easy) as cluster,
          contextlib.nullcontext() if is_easy else cpu_load()):
        cluster.start_agents()
        host = cluster.leader()
        manifest = samples.manifest("bare", "first", {"node": "10.77.1.10-10.77.1.11"})
        samples.apply(cluster, host, manifest, "--no-wait")
        samples.wait_for_state(cluster, "first", "running", START_SECONDS)
        running = host.virsh("list", "--state-running", "--name").split()
        assert sorted(running) == ["first-node-1", "first-node-2"]
