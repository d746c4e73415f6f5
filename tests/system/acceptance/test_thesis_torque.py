"""The thesis' acceptance test for a TORQUE batch cluster with a head and three compute nodes.

The batch cluster is available when every node is free and has run a job of an ordinary user. TORQUE
is a fake (tests/fakes/torque), unless CIERZO_TORQUE_IMAGE names an image.
"""

import re

import pytest

from harness import enclosure, samples, thesis
from harness.vms import qemu_pids
from thesis_scenarios import SECONDS, CommonScenarios, Deployment

HEAD = "mytorque-head-1"
COMPUTE = ["mytorque-compute-1", "mytorque-compute-2", "mytorque-compute-3"]
DAEMONS = [(HEAD, "trqauthd"), (HEAD, "pbs_server"), (HEAD, "pbs_sched"), (COMPUTE[0], "pbs_mom")]


# A job for an unreachable node stays queued, so the wait is short and the caller submits again.
WAIT = """
for job in {jobs}; do
  tries=0
  until qstat -f $job | grep -q 'job_state = C' || [ $tries = 8 ]; do
    tries=$((tries + 1))
    sleep 0.5
  done
  qstat -f $job
done
"""


def in_head(head, command):
    """Returns the output of a TORQUE command on the head, or "" if it fails."""
    status, output = head.shell(f"cd /; PATH=$PATH:/usr/local/sbin:/usr/local/bin; {command}",
                                seconds=120)
    return output if status == 0 else ""


def run_jobs(head):
    """Submits a job to each node that fails on any other node. Returns the nodes that succeeded."""
    submit = "; ".join(
        f"echo 'test \\$(hostname) = {name}' | qsub -l nodes={name} -o /dev/null -e /dev/null"
        for name in COMPUTE)
    jobs = in_head(head, f'su worker -s /bin/sh -c "{submit}"').split()
    if len(jobs) != len(COMPUTE):
        return set()
    output = in_head(head, WAIT.format(jobs=" ".join(jobs)))
    ended = (re.search(r"job_state = C.*exec_host = ([\w-]+).*exit_status = 0", text, re.DOTALL)
             for text in output.split("Job Id: ")[1:])
    return {match[1] for match in ended if match}


def serves(deployment):
    """True if all nodes are free and run jobs."""
    head = deployment.vm(HEAD)
    states = dict(re.findall(r"<name>(.*?)</name><state>(.*?)</state>",
                             in_head(head, "pbsnodes -x")))
    return states == {name: "free" for name in COMPUTE} and run_jobs(head) == set(COMPUTE)


@pytest.fixture(scope="module")
def cluster(request):
    """The thesis' hosts."""
    directory = enclosure.scratch() / "thesis-torque"
    directory.mkdir()
    kills_daemons = any("killed" in test.name for test in request.session.items)
    with thesis.thesis_cluster("torque", directory, fast_checks=kills_daemons) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module")
def deployment(cluster, request):
    """The batch cluster. Prints the measured times at the end."""
    created = Deployment(cluster, enclosure.scratch() / "thesis-torque", "torque.pp", "mytorque",
                         [HEAD, *COMPUTE],
                         COMPUTE[:2], serves, DAEMONS, stateful=HEAD)
    yield created
    created.table.show(request.config, "TORQUE")


class TestTorque(CommonScenarios):
    """The common scenarios for TORQUE, and the command that ends the thesis' example."""

    def test_stop_shuts_down_every_vm(self, deployment):
        cluster = deployment.cluster
        assert set(deployment.vms()) == deployment.instances
        cluster.agentctl(cluster.leader(), "stop", "mytorque", seconds=SECONDS)
        samples.wait_for_state(cluster, "mytorque", "stopped", SECONDS)
        assert qemu_pids() == {}
        # libvirtd removes a domain shortly after its QEMU has exited.
        cluster.wait_until(lambda: deployment.vms() == {}, 10, "libvirt lists no VM")
