"""The slurm type with the real Slurm: jobs survive failures and scaling."""

import uuid

import pytest

from batch import BatchCluster, Scenarios, start_batch_cluster

HOSTS = 2
MANIFEST = """
slurm:
  queue:
    ensure: running
    head: {{ip: 10.77.3.10, image: slurm.qcow2}}
    compute: {{ips: {compute}, image: slurm.qcow2}}
    vm_mem: 256 MiB
"""


class Slurm(BatchCluster):
    """A Slurm batch cluster."""

    kind, start = "slurm", "start"
    daemons = [("head", "slurmctld"), ("head", "munged"), ("compute", "slurmd")]
    idle, busy, drained, draining = "idle", "alloc", "drain", "drng"
    disable = "scontrol update nodename=queue-compute-1 state=drain reason=disk"
    enable = "scontrol update nodename=queue-compute-1 state=resume"

    def declare(self, compute):
        self.apply(MANIFEST.format(compute=compute))

    def submit(self, job_name, file, node):
        where = f"--nodelist={node}" if node else ""
        return f"sbatch --job-name={job_name} {where} --output=/dev/null {file}"

    def nodes(self):
        return dict(line.split() for line in self.head("sinfo -h -N -o '%N %t'").splitlines())

    def jobs(self):
        words = {"RUNNING": "runs", "PENDING": "waits"}
        lines = [line.split() for line in self.head("squeue -h -o '%j %T'").splitlines()]
        return {job: words.get(state, state) for job, state in lines}

    # Slurm saves its queue within 5 s of a change. The file's time does not show which changes it
    # has, so this makes another one and waits for that.
    def sync_command(self):
        mark = uuid.uuid4().hex
        return (f"for job in $(squeue -h -o %i); do scontrol update jobid=$job comment={mark}; done; "
                f"until grep -q {mark} /var/lib/slurm/slurmctld/job_state; do sleep 1; done")

    def attributes(self):  # The key is generated, so read it from the head.
        key = self.vm("head").shell("cat /etc/munge/munge.key")[1]
        return {"CIERZO_ATTRIBUTE_MUNGE_KEY": key, "CIERZO_ATTRIBUTE_NODE_CPUS": "1"}


@pytest.fixture(scope="module")
def queue(cluster, tmp_path_factory, request):
    """The batch cluster, with both nodes idle."""
    yield from start_batch_cluster(Slurm, cluster, tmp_path_factory.mktemp("queue"), request.config)


class TestSlurm(Scenarios):
    """The common scenarios for Slurm."""

    def test_a_node_that_slurm_has_drained_is_a_problem_and_no_capacity(self, queue):
        cluster = queue.cluster
        queue.scale(1)
        queue.wait(lambda: queue.nodes() == {"queue-compute-1": queue.idle}, "one node is idle")
        queue.head("scontrol update nodename=queue-compute-1 state=drain reason='SlurmdSpoolDir is full'")
        queue.wait(lambda: "Slurm has drained queue-compute-1: SlurmdSpoolDir is full"
                   in cluster.agentctl(cluster.leader(), "status"), "status names the node")
        assert "queue: degraded" in cluster.agentctl(cluster.leader(), "status")
        queue.head("cd /tmp; sbatch --exclusive --mem=200M --wrap true")
        assert queue.script(queue.vm("head"), "slurm", "head-metrics", CIERZO_NAMES_COMPUTE="queue-compute-1",
                            **queue.attributes()) == (0, "load=1\nrunning=1\npending=1\n")
        cluster.agentctl(cluster.leader(), "scale", "queue", "compute=2", seconds=300)
        queue.head(queue.enable)
        queue.wait(lambda: "queue: running" in cluster.agentctl(cluster.leader(), "status"), "the problem has ended")

    def test_a_clone_has_the_queue(self, queue):
        cluster = queue.cluster
        queue.head("cd /tmp; sbatch --hold --job-name=held --wrap true; " + queue.sync_command())
        cluster.agentctl(cluster.leader(), "clone", "queue", "trial", "--yes", "--first-address", "10.77.3.20", seconds=600)
        assert "held" in cluster.agentctl(cluster.leader(), "exec", "trial-head-1", "--", "squeue", "-h", "-o", "%j")
