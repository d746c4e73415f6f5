"""The scenarios and helpers that the tests of all batch systems share.

A job is a shell script that the unprivileged user `worker` submits on the head. It writes marker
files on its node and runs until the test releases it, so no test depends on a guest's speed.
"""

import time

from harness.samples import instances
from deployment import Deployment


class BatchCluster(Deployment):
    """The batch cluster `queue`: a head at 10.77.3.10 and compute nodes at 10.77.3.11 and .12.

    A subclass defines:

    kind, start                     its type, and the start script of a node
    client                          shell code that prepares the client commands
    daemons                         (role, name) of each daemon
    idle, busy, drained, draining   the names of these node states
    disable, enable                 an administrator's commands for the first node
    """

    client = ""

    def head(self, command):
        """Runs a command on the head, and returns its output. Raises RuntimeError on failure."""
        status, output = self.vm("head").shell(f"{self.client} {command}", seconds=120)
        if status != 0:
            raise RuntimeError(f"{command}: exit {status}: {output}")
        return output

    def send_job(self, job_name, node=None, waits=True):
        """Submits a job that writes /tmp/NAME.began, waits for NAME.go and writes NAME.done."""
        wait = f"until [ -e /tmp/{job_name}.go ]; do sleep 0.5; done; " if waits else ""
        text = (f"echo $$ > /tmp/{job_name}.began; {wait}hostname > /tmp/{job_name}.done")
        file = f"/tmp/{job_name}.sh"
        self.head(f"printf '%s\\n' '#!/bin/sh' '{text}' > {file}; chmod 755 {file}")
        self.head(f"su worker -c 'cd /tmp; {self.client} {self.submit(job_name, file, node)}'")

    def submit(self, job_name, file, node):
        """Returns the command that submits a job's script."""
        raise NotImplementedError

    def nodes(self):
        """Maps each node to its state in the batch system."""
        raise NotImplementedError

    def jobs(self):
        """Maps each job to "runs" or "waits"."""
        raise NotImplementedError

    def sync_command(self):
        """Returns a command that waits until the head has saved its queue.

        The default suits a batch system that saves changes before it acknowledges them.
        """
        return "true"

    def attributes(self):
        """Returns the environment variables of the type's attributes."""
        return {}

    def run(self, script, number):
        """Runs a script of the type on a compute node, as an agent would."""
        return self.script(
            self.vm("compute", number), self.kind, script, CIERZO_ROLE="compute",
            CIERZO_RESOURCE="queue", CIERZO_NAMES_HEAD="queue-head-1",
            CIERZO_ADDRESSES_HEAD="10.77.3.10", CIERZO_NAMES_COMPUTE="queue-compute-1",
            CIERZO_ADDRESSES_COMPUTE="10.77.3.11", **self.attributes())

    def scale(self, count):
        """Sets the number of nodes, without waiting."""
        self.cluster.agentctl(self.cluster.leader(), "scale", self.name, f"compute={count}",
                              "--no-wait")

    def has_loads(self, *jobs):
        """True if status reports these job counts. Scale-in removes the least loaded node."""
        rows = instances(self.cluster, self.name)
        names = [f"{self.name}-compute-{number}" for number in range(1, len(jobs) + 1)]
        return [rows[name]["load"] for name in names] == [f"compute={count}" for count in jobs]

    def is_draining(self):
        """True while status reports that the second node is draining and waits for its jobs."""
        row = instances(self.cluster, self.name).get(f"{self.name}-compute-2")
        return row and row["state"] == "draining" and "waiting for running jobs" in row["reason"]

    def process(self, job_name, number):
        """Returns the pid of a running job on a compute node, or ""."""
        status, output = self.vm("compute", number).shell(
            f"pid=$(cat /tmp/{job_name}.began) && kill -0 $pid && echo $pid")
        return output.strip() if status == 0 else ""

    def release(self, job_name, number):
        """Lets a job finish."""
        assert self.vm("compute", number).shell(f"touch /tmp/{job_name}.go")[0] == 0

    def finish(self, job_name, number):
        """Lets a job finish, and waits until the batch system no longer lists it.

        Otherwise a killed sge_execd could run it again. The list may have truncated job names.
        """
        self.release(job_name, number)
        self.wait(lambda: self.done(job_name, number), f"the job {job_name} has finished")
        self.wait(lambda: not any(job_name.startswith(job) for job in self.jobs()),
                  f"the job {job_name} has left the queue")

    def done(self, job_name, number):
        """True if the job has finished on this node."""
        output = self.vm("compute", number).shell(f"cat /tmp/{job_name}.done")[1]
        return output.strip() == f"{self.name}-compute-{number}"


def start_batch_cluster(system, cluster, directory, config):
    """The body of a fixture: yields a batch cluster with two idle nodes, then prints its times."""
    queue = system(cluster, directory, "queue")
    cluster.start_agents()
    since = time.monotonic()
    queue.declare("10.77.3.11-10.77.3.12")
    queue.wait(lambda: list(queue.nodes().values()) == [queue.idle] * 2, "both nodes are idle")
    queue.rows.append(f"from apply to two idle nodes: {time.monotonic() - since:.1f} s")
    yield queue
    queue.show(config, queue.kind)


class Scenarios:
    """The scenarios of every batch system. The test module provides the fixture `queue`."""

    def test_jobs_run_on_the_nodes_they_are_sent_to(self, queue):
        for number in (1, 2):
            queue.send_job(f"first{number}", f"queue-compute-{number}", waits=False)
        for number in (1, 2):
            queue.wait(lambda: queue.done(f"first{number}", number),
                       f"the job on node {number} has finished")

    def test_killed_daemons_are_restarted_and_jobs_keep_running(self, queue):
        for role, daemon in queue.daemons:
            self.kill(queue, role, daemon)

    @staticmethod
    def kill(queue, role, daemon):
        queue.send_job(f"kept-{daemon}", "queue-compute-1")
        running = queue.wait(lambda: queue.process(f"kept-{daemon}", 1), "the job runs")
        # The restarted daemon knows only the state that has been saved.
        queue.head(queue.sync_command())
        vm = queue.vm(role)
        old = vm.shell(f"pidof {daemon}")[1].strip()
        since = time.monotonic()
        assert vm.shell(f"kill -9 {old}")[0] == 0
        queue.wait(lambda: vm.shell(f"pidof {daemon}")[1].strip() not in ("", old),
                   f"{daemon} is restarted")
        queue.rows.append(f"{daemon} killed, until it is restarted: {time.monotonic() - since:.1f} s")
        queue.wait(lambda: queue.nodes()["queue-compute-1"] == queue.busy,
                   "the head reports the node as busy")
        assert queue.process(f"kept-{daemon}", 1) == running, "the job must keep running"
        queue.finish(f"kept-{daemon}", 1)

    def test_the_job_of_a_destroyed_node_reruns_and_the_other_node_is_unaffected(self, queue):
        for number in (1, 2):
            queue.send_job(f"dies{number}", f"queue-compute-{number}")
        running = queue.wait(lambda: queue.process("dies2", 2), "the second job runs")
        queue.wait(lambda: queue.process("dies1", 1), "the first job runs")
        since = time.monotonic()
        queue.vm("compute", 1).host.virsh("destroy", "queue-compute-1")
        queue.wait(lambda: queue.process("dies1", 1), "the job runs again on the new VM")
        queue.rows.append(f"node killed, until its job runs again: {time.monotonic() - since:.1f} s")
        assert queue.process("dies2", 2) == running, "the job on the other node must keep running"
        for number in (1, 2):
            queue.finish(f"dies{number}", number)

    def test_scale_in_waits_for_the_job_of_the_surplus_node(self, queue):
        for number in (1, 2):
            queue.send_job(f"long{number}", f"queue-compute-{number}")
            queue.wait(lambda: queue.process(f"long{number}", number), "the job runs")
        other, last = queue.process("long1", 1), queue.process("long2", 2)
        queue.wait(lambda: queue.has_loads(1, 1), "both nodes are reported as busy")
        queue.scale(1)
        queue.wait(queue.is_draining, "the second node is draining")
        queue.wait(lambda: queue.nodes()["queue-compute-2"] == queue.draining,
                   "the second node accepts no new jobs")

        # Cancel the scale-in while the node is still draining.
        queue.scale(2)
        queue.wait(lambda: queue.nodes()["queue-compute-2"] == queue.busy,
                   "the second node is back in service")
        assert queue.process("long2", 2) == last, "the job must keep running"
        queue.wait(lambda: queue.has_loads(1, 1), "both nodes are reported as busy again")
        queue.scale(1)
        queue.wait(queue.is_draining, "the second node is draining")
        assert queue.process("long2", 2) == last
        queue.finish("long2", 2)
        since = time.monotonic()
        queue.wait(lambda: queue.gone("compute", 2), "the second node's VM has stopped")
        queue.rows.append("scale-in, from the job's end until the VM has stopped: "
                          f"{time.monotonic() - since:.1f} s")
        assert list(queue.nodes()) == ["queue-compute-1"], "the head must no longer list the node"
        assert queue.process("long1", 1) == other, "the job on the other node must keep running"
        queue.finish("long1", 1)

    def test_scale_in_removes_the_idle_node_first(self, queue):
        queue.scale(2)
        queue.wait(lambda: queue.nodes().get("queue-compute-2") == queue.idle, "the node is idle")
        queue.send_job("last", "queue-compute-2")
        running = queue.wait(lambda: queue.process("last", 2), "the job runs on the second node")
        queue.wait(lambda: queue.has_loads(0, 1), "the first node is reported as idle")
        queue.scale(1)
        queue.wait(lambda: queue.gone("compute", 1), "the first node has stopped")
        assert queue.process("last", 2) == running, "the job must keep running"
        queue.finish("last", 2)
        queue.scale(2)
        queue.wait(lambda: list(queue.nodes().values()) == [queue.idle] * 2, "both nodes are idle")
        queue.scale(1)
        queue.wait(lambda: queue.gone("compute", 2), "the second node has stopped")

    def test_scale_out_adds_a_node_while_jobs_keep_running(self, queue):
        queue.send_job("stays", "queue-compute-1")
        running = queue.wait(lambda: queue.process("stays", 1), "the job runs")
        since = time.monotonic()
        queue.scale(2)
        queue.wait(lambda: queue.nodes().get("queue-compute-2") == queue.idle, "the node is idle")
        queue.rows.append(f"node added, until it is idle: {time.monotonic() - since:.1f} s")
        queue.send_job("second", "queue-compute-2", waits=False)
        queue.wait(lambda: queue.done("second", 2), "the node runs a job")
        assert queue.process("stays", 1) == running
        queue.finish("stays", 1)

    def test_the_queue_survives_a_reset_of_the_head(self, queue):
        for number in (1, 2):
            queue.send_job(f"runs{number}", f"queue-compute-{number}")
            queue.wait(lambda: queue.process(f"runs{number}", number), "the job runs")
        queue.head("touch /tmp/sent")
        queue.send_job("waits", "queue-compute-1", waits=False)
        wanted = {"runs1": "runs", "runs2": "runs", "waits": "waits"}
        queue.wait(lambda: queue.jobs() == wanted, "two jobs run and one waits")
        queue.head(queue.sync_command())
        since = time.monotonic()
        queue.vm("head").host.virsh("reset", "queue-head-1")
        queue.wait(lambda: queue.vm("head").shell("[ -e /tmp/sent ]")[0] == 1,
                   "the head has rebooted")
        queue.wait(lambda: queue.jobs() == wanted, "the queue is restored")
        queue.rows.append(f"head reset, until its queue is restored: {time.monotonic() - since:.1f} s")
        for number in (1, 2):
            queue.finish(f"runs{number}", number)
        queue.wait(lambda: queue.done("waits", 1), "the waiting job has finished")

    def test_a_node_lost_while_draining_leaves_and_its_job_runs_on_another_node(self, queue):
        queue.send_job("first", "queue-compute-1")
        running = queue.wait(lambda: queue.process("first", 1), "the first node is busy")
        queue.send_job("lost")
        queue.wait(lambda: queue.process("lost", 2), "the job runs on the second node")
        queue.wait(lambda: queue.has_loads(1, 1), "both nodes are reported as busy")
        queue.scale(1)
        queue.wait(queue.is_draining, "the second node is draining")
        since = time.monotonic()
        queue.vm("compute", 2).host.virsh("destroy", "queue-compute-2")
        queue.wait(lambda: list(queue.nodes()) == ["queue-compute-1"],
                   "the head no longer lists the node")
        queue.rows.append("draining node destroyed, until the head drops it: "
                          f"{time.monotonic() - since:.1f} s")
        assert queue.process("first", 1) == running
        queue.release("first", 1)
        queue.wait(lambda: queue.process("lost", 1), "the job runs on the first node")
        queue.finish("lost", 1)

    def test_a_node_that_an_administrator_disabled_stays_disabled(self, queue):
        queue.head(queue.disable)
        for script in ("compute-drain", queue.start):
            output = queue.run(script, 1)
            assert output == (0, ""), output
            assert queue.nodes()["queue-compute-1"] == queue.drained
        queue.head(queue.enable)
        queue.wait(lambda: queue.nodes()["queue-compute-1"] == queue.idle,
                   "the node is back in service")
