"""The sge type with the real Grid Engine: jobs survive failures and scaling."""

import re

import pytest

from batch import BatchCluster, Scenarios, start_batch_cluster

HOSTS = 2
MANIFEST = """
sge:
  queue:
    ensure: running
    head: {{ip: 10.77.3.10, image: sge.qcow2}}
    compute: {{ips: {compute}, image: sge.qcow2}}
    vm_mem: 320 MiB
"""


class GridEngine(BatchCluster):
    """A Grid Engine batch cluster."""

    kind, start = "sge", "compute-start"
    client = "export SGE_ROOT=/var/lib/gridengine SGE_CELL=default PATH=/usr/lib/gridengine:$PATH;"
    daemons = [("head", "sge_qmaster"), ("compute", "sge_execd")]
    idle, busy, drained, draining = "0/0", "0/1", "0/0 d", "0/1 d"
    disable, enable = "qmod -d '*@queue-compute-1'", "qmod -e '*@queue-compute-1'"

    def declare(self, compute):
        self.apply(MANIFEST.format(compute=compute))

    def submit(self, job_name, file, node):
        where = f"-q batch@{node}" if node else ""
        return f"qsub -N {job_name} {where} -o /dev/null -j y {file}"

    def nodes(self):
        """Maps each node to its reserved and used slots, followed by its state letters."""
        lines = re.findall(r"^batch@(\S+) +\S+ +(\d+/\d+)/\d+ +\S+ +\S+ *(\S*) *$",
                           self.head("qstat -f -q batch"), re.MULTILINE)
        return {node: f"{used} {letters}".strip() for node, used, letters in lines}

    def jobs(self):
        words = {"r": "runs", "Rr": "runs", "qw": "waits"}
        lines = [line.split() for line in self.head('qstat -u "*"').splitlines()[2:]]
        return {line[2]: words.get(line[4], line[4]) for line in lines}

    def attributes(self):
        return {"CIERZO_ATTRIBUTE_NODE_SLOTS": "1"}


@pytest.fixture(scope="module")
def queue(cluster, tmp_path_factory, request):
    """The batch cluster, with both nodes idle."""
    yield from start_batch_cluster(GridEngine, cluster, tmp_path_factory.mktemp("queue"),
                                   request.config)


class TestGridEngine(Scenarios):
    """The common scenarios for Grid Engine."""

    def test_the_jobs_of_a_node_that_has_lost_its_disk_are_requeued_or_end(self, queue):
        """After the loss of its host, a node returns with a new disk before the qmaster has given up on it."""
        queue.scale(2)
        queue.wait(lambda: list(queue.nodes().values()) == [queue.idle] * 2, "both nodes are idle")
        queue.send_job("again", "queue-compute-1")
        queue.send_job("once", "queue-compute-2 -r n")
        for number, job in enumerate(("again", "once"), 1):
            queue.wait(lambda: queue.process(job, number), "the job runs")
        queue.wait(lambda: queue.jobs() == {"again": "runs", "once": "runs"}, "the qmaster knows that both jobs run")
        for number in (1, 2):
            node = queue.vm("compute", number)
            assert node.shell("kill -STOP $(pidof sge_execd) && rm -r /var/spool/gridengine/execd/* && sync")[0] == 0
            node.host.virsh("destroy", node.name)
        queue.wait(lambda: queue.process("again", 1), "the first job runs again")
        queue.wait(lambda: "once" not in queue.jobs(), "the second job has ended")
        assert not queue.process("once", 2)
        queue.finish("again", 1)

    def test_a_job_runs_with_its_own_interpreter(self, queue):
        shell = "#!/bin/sh\nhostname >/tmp/$JOB_NAME.done"
        assert queue.vm("compute").shell(f"echo '{shell}' >/tmp/shell; chmod 755 /tmp/shell")[0] == 0
        for name, text in (("own", "#!/tmp/shell"), ("plain", "hostname >/tmp/plain.done")):
            queue.head(f"echo '{text}' >/tmp/{name}.sh")
            submit = queue.submit(name, f"/tmp/{name}.sh", "queue-compute-1")
            queue.head(f"su worker -c 'cd /tmp; {queue.client} {submit}'")
            queue.cluster.wait_until(lambda: queue.done(name, 1), 90, f"the job {name} has finished", poll=1)

    def test_tasks_beyond_the_limit_of_an_array_are_no_demand(self, queue):
        queue.head(f"su worker -c 'cd /tmp; {queue.client} qsub -N array -t 1-100 -tc 1 -o /dev/null -j y -b y sleep 600'")
        queue.wait(lambda: queue.script(queue.vm("head"), "sge", "head-metrics") ==
                   (0, "load=0\nrunning=1\npending=0\n"), "only the running task counts")
        queue.head("qdel -u worker")

    def test_a_clone_runs_jobs(self, queue):
        cluster = queue.cluster
        cluster.agentctl(cluster.leader(), "clone", "queue", "trial", "--yes", "--first-address", "10.77.3.20", seconds=600)
        cluster.agentctl(cluster.leader(), "exec", "trial-head-1", "--", "su", "worker", "-c",
                         f"cd /tmp; {queue.client} qsub -sync y -o /dev/null -j y -b y true", seconds=120)
        hosts = cluster.agentctl(cluster.leader(), "exec", "trial-head-1", "--", "sh", "-c", f"{queue.client} qconf -sel")
        assert hosts.split() == ["trial-compute-1", "trial-compute-2"]
