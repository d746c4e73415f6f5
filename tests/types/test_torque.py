"""The torque type with the real TORQUE: jobs survive failures and scaling.

Debian has no TORQUE package, so these tests run only if CIERZO_TORQUE_IMAGE names an image.
"""

import os
import re

import pytest

from batch import BatchCluster, Scenarios, start_batch_cluster
from harness import thesis

pytestmark = pytest.mark.skipif("CIERZO_TORQUE_IMAGE" not in os.environ,
                                reason="CIERZO_TORQUE_IMAGE names no image with the real TORQUE")
HOSTS = 2
MANIFEST = """
torque:
  queue:
    ensure: running
    head: {{ip: 10.77.3.10, image: {image}}}
    compute: {{ips: {compute}, image: {image}}}
    vm_mem: 384 MiB
"""


class Torque(BatchCluster):
    """A TORQUE batch cluster. The states of a node are sorted alphabetically."""

    kind, start = "torque", "compute-start"
    client = "PATH=$PATH:/usr/local/sbin:/usr/local/bin;"
    daemons = [("head", "pbs_server"), ("head", "pbs_sched"), ("head", "trqauthd"),
               ("compute", "pbs_mom")]
    idle, busy, drained, draining = "free", "job-exclusive", "offline", "job-exclusive,offline"
    disable = "pbsnodes -o -N disk queue-compute-1"
    enable = "pbsnodes -c -N '' queue-compute-1"

    def declare(self, compute):
        self.apply(MANIFEST.format(compute=compute, image=thesis.real_torque()))

    def submit(self, job_name, file, node):
        return f"qsub -N {job_name} -l nodes={node or 1} -o /dev/null -e /dev/null <{file}"

    def nodes(self):
        output = re.findall(r"<name>(.*?)</name><state>(.*?)</state>", self.head("pbsnodes -x"))
        return {name: ",".join(sorted(state.split(","))) for name, state in output}

    def jobs(self):
        words = {"R": "runs", "Q": "waits"}
        rows = re.findall(r"^\d+\.\S+ +(\S+) .* (\w) +\S+ *$", self.head("qstat"), re.MULTILINE)
        return {job: words.get(state, state) for job, state in rows if state != "C"}

    def attributes(self):
        return {"CIERZO_ATTRIBUTE_TORQUE_HOME": "/var/spool/torque"}


@pytest.fixture(scope="module")
def queue(cluster, tmp_path_factory, request):
    """The batch cluster, with both nodes idle."""
    yield from start_batch_cluster(Torque, cluster, tmp_path_factory.mktemp("queue"),
                                   request.config)


class TestTorque(Scenarios):
    """The common scenarios for TORQUE."""
