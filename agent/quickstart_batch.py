"""The steps of `agent/quickstart --demo batch`: an MPI job survives the loss of the head's host."""

import time

from harness import samples
from harness.batch_user import HEAD, BatchUser

STEPS = 40
SECONDS = 400  # Enough for an emulated head to fail over on two slow cores.
MANIFEST = """\
slurm:
  hpc:
    ensure: running
    head: {{ip: {head}, image: slurm.qcow2}}
    compute: {{ips: 10.77.3.11-10.77.3.12, image: slurm.qcow2, pool: [node2, node3]}}
    pool: [node1, node2, node3]
    vm_mem: 384 MiB
    home: 256M
    users:
      alice: {key}
"""


def show_batch_cluster(cluster, reporter):
    """Runs the demo on three hosts that are online. Returns the results for --output json."""
    alice = BatchUser(cluster.directory, "alice")

    def show_command(command):
        reporter.info(f"alice@hpc-head-1$ {command}")
        reporter.show(alice.run(command))

    def wait_for_step(step):
        cluster.wait_until(lambda: alice.run(f"grep 'step {step} ' rank-1.txt"), SECONDS, f"the job is at step {step}", poll=2)

    def head():
        return samples.instances(cluster, "hpc")["hpc-head-1"]

    manifest = MANIFEST.format(head=HEAD, key=alice.public_key)
    reporter.heading("Applying a Slurm cluster with one user and a shared /home; this takes about a minute")
    reporter.show(manifest)
    samples.apply(cluster, cluster.leader(), manifest, seconds=SECONDS)
    cluster.wait_until(lambda: samples.is_protected(head()), SECONDS, "the head's replica is in sync")
    reporter.show(cluster.agentctl(cluster.leader(), "status", "hpc"))

    reporter.heading("Alice logs in by SSH, and submits an MPI job that writes a line to /home every second")
    show_command(f"sbatch --nodes 2 --output sum.out --wrap 'mpirun mpi-sum {STEPS}'")
    wait_for_step(10)  # By then, Slurm has saved its queue.
    show_command("squeue; tail -n 1 rank-*.txt")

    lost = cluster.host(head()["host"])
    reporter.heading(f"Cutting the power of {lost.name}, which runs the head with the queue and /home")
    lost.power_cut()
    cut_at = time.monotonic()
    reporter.info("the job waits for /home while the head restarts on its replica")
    wait_for_step(10)
    login_seconds = time.monotonic() - cut_at
    reporter.success(f"Alice can log in again after {login_seconds:.0f} s; the head is on {head()['host']}, with the same host key")
    cluster.wait_until(lambda: alice.run("grep 'have added up' sum.out"), SECONDS, "the job has ended", poll=2)
    show_command("cat sum.out; wc -l rank-*.txt")
    steps = [int(line.split()[1]) for line in alice.run("cat rank-0.txt rank-1.txt").splitlines()]
    if steps != [*range(1, STEPS + 1)] * 2:
        raise RuntimeError(f"the job was restarted, or has lost lines; its ranks wrote the steps {steps}")
    reporter.success("the job has ended without a restart or a lost line")

    reporter.heading("Taking the batch cluster down")
    reporter.info("$ agentctl stop hpc")
    reporter.show(cluster.agentctl(cluster.leader(), "stop", "hpc", seconds=SECONDS))
    return {"served": True, "served_again_s": round(login_seconds, 3), "mpi_restarts": steps.count(1) // 2 - 1}
