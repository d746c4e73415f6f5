"""Real batch systems at zero compute nodes run their queue, and return to zero."""

import time

import pytest

from harness.samples import instances
from test_sge import GridEngine
from test_slurm import Slurm

HOSTS = 2
MANIFEST = """
{kind}:
  {kind}:
    ensure: running
    vm_mem: 320 MiB
    head: {{ip: {net}.10, image: {kind}.qcow2}}
    compute:
      ips: {net}.11-{net}.13
      image: {kind}.qcow2
      autoscale: {{min: 0, max: 2, scale_in_delay: 10s}}
"""


@pytest.fixture(name="queue")
def batch_cluster_at_zero(cluster, tmp_path, request):
    """A batch cluster without compute nodes. It is deleted after the test."""
    system, net = request.param
    queue = system(cluster, tmp_path, system.kind)
    cluster.start_agents()
    queue.apply(MANIFEST.format(kind=system.kind, net=net))
    assert not nodes(queue)
    queue.head("printf '%s\\n' '#!/bin/sh' 'sleep 1' >/tmp/job.sh; chmod 755 /tmp/job.sh")
    yield queue
    queue.rows += [event["message"] for event in cluster.events(cluster.leader())
                   if event["kind"] == "autoscale" and event["subject"] == queue.name]
    queue.show(request.config, f"{queue.kind} with autoscaling")
    cluster.agentctl(cluster.leader(), "delete", queue.name, "--yes", seconds=120)


def nodes(queue):
    """The names of the compute nodes that Cierzo lists."""
    return [name for name in instances(queue.cluster, queue.name) if "compute" in name]


def run_queue(queue, submit):
    """Submits jobs as `worker`, and waits until the nodes have come and gone."""
    since = time.monotonic()
    queue.head(f"su worker -c 'cd /tmp; {queue.client} {submit}'")
    queue.wait(lambda: len(nodes(queue)) == 2, "the batch cluster has grown")
    queue.wait(lambda: not nodes(queue), "the batch cluster has returned to zero")
    assert queue.jobs() == {}
    queue.rows.append(f"from the first job to zero nodes: {time.monotonic() - since:.0f} s")


@pytest.mark.parametrize("queue", [(Slurm, "10.77.3")], indirect=True, ids=["slurm"])
def test_slurm_runs_twenty_jobs_and_then_a_wide_one_without_killing_any(queue):
    sbatch = "sbatch --output=/dev/null"

    def finished():
        """Lists the state and the number of restarts of each job."""
        jobs = [dict(word.split("=", 1) for word in line.split() if "=" in word)
                for line in queue.head("scontrol --oneliner show job").splitlines()]
        return {int(job["JobId"]): (job["JobState"], job["Restarts"]) for job in jobs}
    run_queue(queue, f"for job in $(seq 20); do {sbatch} job.sh || exit 1; done")
    assert finished() == {job: ("COMPLETED", "0") for job in range(1, 21)}
    # The nodes have been drained and removed once, and must come back for this job.
    run_queue(queue, f"{sbatch} --nodes=2 job.sh")
    assert finished()[21] == ("COMPLETED", "0")


@pytest.mark.parametrize("queue", [(GridEngine, "10.77.5")], indirect=True, ids=["sge"])
def test_grid_engine_runs_an_array_job(queue):
    run_queue(queue, "qsub -t 1-4 -o /dev/null -j y job.sh")
    records = queue.head("cat /var/lib/gridengine/default/common/accounting").splitlines()
    # Fields 12 and 13 are `failed` and `exit_status`.
    assert [line.split(":")[11:13] for line in records if line[0] != "#"] == [["0", "0"]] * 4
