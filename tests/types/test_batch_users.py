"""What the users of a batch cluster get, on a cluster from `cluster init`. tests/bench/services counts their jobs."""

import functools
import re

import pytest

from harness import samples
from harness.batch_user import HEAD, BatchUser
from harness.cluster import IMAGES, CommandFailed
from harness.guides import Guide
from harness.joined import JoinedCluster

SECONDS = 600
NAS = """
generic:
  nas:
    ensure: running
    vm_mem: 256 MiB
    server:
      ip: 10.77.3.50
      image: slurm.qcow2
      start: |
        mkdir -p /data/home
        mount -t nfsd nfsd /proc/fs/nfsd
        exportfs -o rw,root_squash,no_subtree_check,fsid=0 '*:/data'
        nfsdcld && rpc.mountd -N 3 && rpc.nfsd -N 3 --port 2049
"""


@pytest.fixture(scope="class", name="cluster")
def joined_cluster():
    """One host."""
    with JoinedCluster(hosts=1) as created:
        yield created.form()


@pytest.fixture(scope="class", name="guide")
def batch_guide(cluster):
    """The guide, whose manifest is not applied yet."""
    return Guide(cluster, "batch-clusters")


@pytest.fixture(scope="class", name="alice")
def first_user(guide):
    """The user in the guide's manifest."""
    return BatchUser(guide.directory, "alice")


def as_root(cluster, instance, command):
    """Runs a command in a VM, and returns its output."""
    return cluster.agentctl(cluster.leader(), "exec", f"hpc-{instance}", "--", "sh", "-c", command)


def use_image(guide, name, kind="slurm"):
    """Imports an image, and writes it and the type into the manifest."""
    guide.cluster.agentctl(guide.cluster.leader(), "image", "import", "--sidecar", IMAGES / f"{name}.qcow2", seconds=SECONDS)
    guide.manifest.write_text(guide.manifest.read_text().replace("slurm.qcow2", f"{name}.qcow2").replace("slurm:", f"{kind}:"))


def stop_without_the_head(cluster, alice):
    """Stops the batch cluster while a job waits to write to a /home whose server is gone."""
    alice.run("sbatch --nodelist hpc-compute-1 --output busy.out --wrap 'while echo busy; do sleep 1; done'")
    cluster.wait_until(lambda: alice.run("cat busy.out"), SECONDS, "the job writes", poll=1)
    boot = as_root(cluster, "compute-1", "cat /proc/sys/kernel/random/boot_id")
    cluster.agentctl(cluster.leader(), "stop", "--force", "hpc-head-1")
    cluster.wait_until(lambda: "not responding" in as_root(cluster, "compute-1", "dmesg | tail"), SECONDS, "the node waits", poll=3)
    assert samples.instances(cluster, "hpc")["hpc-compute-1"]["health"] == "passing"
    assert as_root(cluster, "compute-1", "cat /proc/sys/kernel/random/boot_id") == boot
    cluster.agentctl(cluster.leader(), "stop", "hpc", seconds=SECONDS)
    assert samples.instances(cluster, "hpc")["hpc-compute-1"]["reason_code"] != "forced_off"


class TestSlurm:
    """The batch cluster of the guide."""

    def test_the_guide_leads_to_the_output_of_an_mpi_job(self, guide):
        assert guide.follow().endswith("2 ranks have added up 9 in 3 steps\n")

    def test_only_the_nodes_get_home_and_their_root_is_squashed(self, cluster):
        assert "Permission denied" in as_root(cluster, "compute-1", "cat /home/alice/sum.out 2>&1; true")
        assert "failed" in as_root(cluster, "head-1", f"mount.nfs {HEAD}:/ /tmp -o vers=4,retry=0 || echo failed")

    def test_a_removed_user_keeps_his_files_and_his_uid_but_not_his_login(self, cluster, guide):
        bob = BatchUser(guide.directory, "bob")
        daemon = as_root(cluster, "head-1", "cat /run/slurmctld.pid")
        guide.change("    users:\n", f"    users:\n      bob: {bob.public_key}\n")
        uid = bob.run(f"mkdir .ssh; echo '{bob.public_key.read_text()}' >.ssh/authorized_keys; id -u").strip()
        assert bob.run("srun --nodes 2 id -u").split() == [uid, uid]
        assert "Users who lose their login: bob" in guide.change(f"bob: {bob.public_key}", "bob: []")
        with pytest.raises(CommandFailed, match=f"/home/bob belongs to the UID {uid}"):
            guide.change("bob: []", f"eve: {{uid: {uid}}}")
        with pytest.raises(RuntimeError, match="Permission denied"):
            bob.run("true")
        guide.change(f"eve: {{uid: {uid}}}", f"bob: {bob.public_key}")
        assert bob.run("stat -c %u .ssh/authorized_keys").strip() == uid
        assert as_root(cluster, "head-1", "cat /run/slurmctld.pid") == daemon

    def test_a_typo_in_the_settings_leaves_the_scheduler_running(self, cluster, guide, alice):
        with pytest.raises(CommandFailed, match="MaxArraySice"):
            guide.change("    users:", "    scheduler_settings: [MaxArraySice=5000]\n    users:")
        assert alice.run("srun --mem=10M echo runs") == "runs\n"
        for instance in "hpc-head-1", "hpc-compute-1":
            cluster.leader().virsh("destroy", instance)
        cluster.wait_until(lambda: alice.run("timeout 30 srun --nodelist hpc-compute-1 hostname"), SECONDS,
                           "a job runs after the boot of the head and of its node", poll=3)
        guide.change("MaxArraySice", "MaxArraySize")
        assert alice.run("scontrol show config | grep MaxArraySize").split()[-1] == "5000"
        assert alice.run("squeue --noheader") == "", "the restart must not forget that the job has ended"

    def test_a_value_that_ends_the_scheduler_is_taken_back(self, guide, alice):
        with pytest.raises(CommandFailed, match="backfil"):
            guide.change("MaxArraySize=5000", "SchedulerType=sched/backfil")
        guide.cluster.wait_until(lambda: alice.run("srun echo runs"), 120, "a job runs between two attempts")
        guide.change("SchedulerType=sched/backfil", "MaxArraySize=5000")

    def test_a_node_returns_after_a_forgetful_head_has_drained_it(self, cluster, alice):
        as_root(cluster, "head-1", "scontrol update nodename=hpc-compute-1 state=drain reason='Duplicate jobid'")
        alice.run("sbatch --nodelist hpc-compute-1 --output back.out --wrap hostname")
        cluster.wait_until(lambda: alice.run("cat back.out"), 120, "the job has run", poll=2)

    def test_larger_nodes_get_more_slots_after_their_jobs_have_ended(self, cluster, guide, alice):
        alice.run("sbatch --nodelist hpc-compute-1 --output long.out --wrap "
                  "'echo began; until touch polled; [ -e go ]; do rm polled; sleep 1; done; echo ended'")
        cluster.wait_until(lambda: alice.run("cat long.out"), SECONDS, "the job runs", poll=1)
        guide.change("compute: {", "compute: {vm_ncpu: 2, ", "--no-wait")
        cluster.wait_until(lambda: "waiting for running jobs" in samples.instances(cluster, "hpc")["hpc-compute-1"]["reason"],
                           SECONDS, "the node drains", poll=1)
        alice.run("touch go")
        samples.wait_for_state(cluster, "hpc", "running", SECONDS)
        assert alice.run("cat long.out") == "began\nended\n"
        assert alice.run("srun --nodes 2 --cpus-per-task 2 nproc") == "2\n2\n"

    def test_a_missing_head_blocks_no_stop(self, cluster, alice):
        stop_without_the_head(cluster, alice)


class TestGridEngine:
    """A batch cluster that gets its /home later."""

    def test_adding_home_is_an_announced_restart(self, cluster, guide, alice):
        use_image(guide, "sge", kind="sge")
        guide.change("home: 1G", "home: ''")
        assert alice.run("echo early >note; qstat 2>&1") == ""
        assert "restart" in guide.change("home: ''", "home: 1G\n    scheduler_settings: ['h_rt 24:00:00']")
        assert alice.run("cat note") == "early\n"
        assert "24:00:00" in alice.run("qconf -sq batch | grep h_rt")

    def test_an_mpi_job_spans_the_nodes(self, alice):
        output = alice.run("echo mpirun mpi-sum 1 | qsub -sync y -cwd -j y -o sum.out -pe mpi 2; cat sum.out rank-*")
        assert "2 ranks have added up 3" in output and "hpc-compute-1" in output and "hpc-compute-2" in output


class TestOwnNfsServer:
    """A /home from a NAS with root_squash, and nodes that autoscaling adds."""

    def test_the_error_says_how_to_create_a_home_and_a_new_node_mounts_it(self, cluster, guide, alice):
        use_image(guide, "slurm")
        samples.apply(cluster, cluster.leader(), NAS, seconds=SECONDS)
        guide.manifest.write_text(guide.manifest.read_text().replace("compute: {", "compute: {autoscale: {min: 0, max: 1}, "))
        with pytest.raises(CommandFailed) as failure:
            guide.change("home: 1G", "home: 10.77.3.50:/home")
        uid = re.search(r"create it on the NFS server, with the owner (\d+)", str(failure.value))[1]
        on_nas = functools.partial(cluster.agentctl, cluster.leader(), "exec", "nas-server-1", "--", "sh", "-c")
        on_nas(f"mkdir /data/home/alice; chown {uid} /data/home/alice")
        cluster.agentctl(cluster.leader(), "retry", "hpc", seconds=SECONDS)
        samples.wait_for_state(cluster, "hpc", "running", SECONDS)
        alice.run("sbatch --wait --output name.out --wrap hostname")
        assert on_nas("cat /data/home/alice/name.out") == "hpc-compute-1\n"

    def test_a_mistyped_export_leaves_the_users_their_files(self, guide, alice):
        guide.change("autoscale: {min: 0, max: 1}", "autoscale: {min: 1, max: 1}")
        with pytest.raises(CommandFailed, match="cannot mount 10.77.3.50:/hoem"):
            guide.change(":/home", ":/hoem")
        assert alice.run("srun cat name.out") == "hpc-compute-1\n"
        guide.change(":/hoem", ":/home")

    def test_a_user_gets_the_uid_of_his_existing_files_on_every_node(self, cluster, guide):
        bob = BatchUser(guide.directory, "bob")
        cluster.agentctl(cluster.leader(), "exec", "nas-server-1", "--", "sh", "-c", "cd /data/home; mkdir bob; chown 1500 bob")
        with pytest.raises(CommandFailed, match="/home/bob belongs to the UID 1500"):
            guide.change("    users:\n", f"    users:\n      bob: {{ssh_keys: {bob.public_key}}}\n")
        cluster.leader().virsh("destroy", "hpc-compute-1")
        cluster.wait_until(lambda: as_root(cluster, "compute-1", "id bob"), SECONDS, "the node has the refused user", poll=3)
        guide.change("bob: {", "bob: {uid: 1500, ")
        assert bob.run("srun id -u bob") == "1500\n"


class TestDebian:
    """The guide's image with a whole Debian, and one node."""

    def test_a_job_writes_through_a_reset_of_the_head(self, cluster, guide, alice):
        use_image(guide, "hpc")
        guide.change("10.77.3.11-10.77.3.12", "10.77.3.11")
        alice.run("sbatch --output count.out --wrap 'for n in $(seq 30); do echo $n; sync count.out; sleep 1; done'")
        cluster.wait_until(lambda: alice.run("grep 10 count.out"), SECONDS, "the job counts", poll=2)
        cluster.leader().virsh("destroy", "hpc-head-1")
        cluster.wait_until(lambda: alice.run("grep 30 count.out"), SECONDS, "the job ends", poll=2)
        assert alice.run("cat count.out").split() == [str(number) for number in range(1, 31)]

    def test_a_missing_head_blocks_no_stop(self, cluster, alice):
        stop_without_the_head(cluster, alice)
