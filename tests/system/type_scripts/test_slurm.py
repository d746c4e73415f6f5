"""The slurm type's scripts, with fake clients and daemons. tests/types/test_slurm.py uses real
ones.

The scripts run directly in the enclosure, with a tmpfs on each directory of Slurm and munge.
"""

import os
import pathlib
import re
import socket
import subprocess

import pytest

from harness.type_scripts import default_variables, script_text

CONF = pathlib.Path("/etc/slurm/slurm.conf")
DRAIN_MARKER = pathlib.Path("/var/lib/slurm/cierzo.drained")
BOOT_MARKER = pathlib.Path("/run/cierzo.slurmd")
MEMBERS = pathlib.Path("/var/lib/cierzo/members/head")  # The nodes that have joined the head.
DIRECTORIES = [pathlib.Path(name) for name in ("/etc/slurm", "/etc/munge", "/var/lib/slurm",
                                               "/var/lib/cierzo")]
NODE = "NodeName=q-compute-1 State={state} CPUs=1\n   Reason={reason}\n"
# The fake knows the nodes that have a file in $DIRECTORY. $FAIL names a command that fails.
SCONTROL = """case "$FAIL" in *"$1 "*) echo "Unable to contact slurm controller"; exit 1 ;; esac
case $1 in
  ping) echo "Slurmctld(primary) at q-head-1 is UP" ;;
  show) [ -s "$DIRECTORY/$3" ] || { echo "Node $3 not found"; exit 1; }
        cat "$DIRECTORY/$3" ;;
  *) echo "$*" >>"$DIRECTORY/calls" ;;
esac
"""
SQUEUE = """case "$FAIL" in *"squeue "*) echo "Unable to contact slurm controller"; exit 1 ;; esac
case "$*" in *%S*) file=began ;; *) file=jobs ;; esac
[ ! -e "$DIRECTORY/$file" ] || cat "$DIRECTORY/$file"
"""
DAEMON = 'echo "${0##*/}" >>"$DIRECTORY/calls"\n'


class Node:
    """Runs the scripts of a head or a compute node."""

    def __init__(self, directory):
        self.directory = directory
        texts = {"scontrol": SCONTROL, "squeue": SQUEUE, "slurmctld": DAEMON, "slurmd": DAEMON,
                 "chown": "", "chattr": "", "munge": "", "unmunge": "", "munged": "",
                 "pidof": "exit 1", "sinfo": 'cat "$DIRECTORY/drained" 2>/dev/null || true',
                 "start-stop-daemon": ""}
        for name, text in texts.items():
            (directory / name).write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
            (directory / name).chmod(0o755)

    def run(self, script, role="compute", fail="", **variables):
        """Runs a script, and returns its (exit status, output, calls of Slurm)."""
        calls = self.directory / "calls"
        calls.write_text("", encoding="utf-8")
        done = subprocess.run(
            ["/bin/sh", "-c", script_text("slurm", script)], cwd="/", timeout=120, text=True, check=False,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env={**default_variables("slurm"),
                 "PATH": f"{self.directory}:{os.environ['PATH']}", "DIRECTORY": str(self.directory),
                 "FAIL": f"{fail} ", "CIERZO_RESOURCE": "q", "CIERZO_ROLE": role,
                 "CIERZO_NAME": f"q-{role}-1", "CIERZO_NAMES_HEAD": "q-head-1",
                 "CIERZO_ADDRESSES_HEAD": "10.9.9.9", "CIERZO_ATTRIBUTE_MUNGE_KEY": "k" * 64,
                 "CIERZO_ATTRIBUTE_NODE_CPUS": "1",
                 "CIERZO_NAMES_COMPUTE": "q-compute-1 q-compute-2",
                 "CIERZO_ADDRESSES_COMPUTE": "10.9.9.1 10.9.9.2", **variables})
        return done.returncode, done.stdout, calls.read_text(encoding="utf-8").splitlines()

    def node(self, name, state="IDLE", reason="(null)"):
        """Sets the state that the head reports for a node."""
        (self.directory / name).write_text(NODE.format(state=state, reason=reason),
                                           encoding="utf-8")

    def jobs(self, text):
        """Sets the jobs that the head reports for a node."""
        (self.directory / "jobs").write_text(text, encoding="utf-8")


@pytest.fixture(name="slurm")
def fixture_slurm(tmp_path):
    """The fakes, with listening sockets on the ports of Slurm's daemons."""
    for directory in DIRECTORIES:
        directory.mkdir(parents=True, exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", str(directory)], check=True)
    BOOT_MARKER.unlink(missing_ok=True)
    MEMBERS.mkdir(parents=True)
    for number in (1, 2):
        (MEMBERS / f"q-compute-{number}.compute").touch()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with socket.create_server(("127.0.0.1", 6817)), socket.create_server(("127.0.0.1", 6818)):
        yield Node(tmp_path)
    for directory in DIRECTORIES:
        subprocess.run(["umount", str(directory)], check=True)


def configured():
    """The nodes of slurm.conf, in order."""
    return re.findall(r"^NodeName=q-compute-(\d) NodeAddr=10.9.9.\1 CPUs=1 RealMemory=921$",
                      CONF.read_text(encoding="utf-8"), re.MULTILINE)


ONE = {"CIERZO_NAMES_COMPUTE": "q-compute-1", "CIERZO_ADDRESSES_COMPUTE": "10.9.9.1"}


def test_the_head_keeps_a_surplus_node_until_it_leaves(slurm):
    assert slurm.run("start", "head") == (0, "", ["slurmctld"])
    assert configured() == ["1", "2"]
    assert slurm.run("start", "head") == (0, "", []), "a second start must change nothing"
    assert slurm.run("start", "head", **ONE) == (0, "", []), "the node could still have a job"
    CONF.unlink()  # Simulates a reboot that keeps only the state directory.
    assert slurm.run("start", "head", **ONE) == (0, "", ["slurmctld"])
    assert configured() == ["1", "2"]
    assert slurm.run("start", "head", CIERZO_MEMBER_NAME="q-compute-2", **ONE) == \
        (0, "", ["slurmctld"])
    assert configured() == ["1"]
    assert slurm.run("start", "head", CIERZO_MEMBER_NAME="q-compute-2", **ONE) == (0, "", [])
    assert slurm.run("start", "head") == (0, "", ["slurmctld"])
    assert configured() == ["1", "2"], "a scale-out must add the node again"


@pytest.mark.parametrize("attribute, value, package", [
    ("USERS", "alice 1500", "openssh-server"), ("HOME", "1G", "nfs-kernel-server"), ("HOME", "nas:/home", "nfs-common")])
def test_an_image_without_a_program_gets_an_error_with_its_package(slurm, attribute, value, package):
    status, output, _ = slurm.run("start", "head", PATH=str(slurm.directory), **{f"CIERZO_ATTRIBUTE_{attribute}": value})
    assert status == 1 and f"install Debian's {package} in it" in output


def test_a_system_account_gets_no_login():
    done = subprocess.run(["sh", "-c", script_text("slurm", "users-and-home") + "add_account nobody 65534"],
                          capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (1, "this image has a system account of that name\n")


def test_autoscaling_configures_all_nodes_so_that_scaling_restarts_nothing(slurm):
    three = {"CIERZO_AUTOSCALE_NAMES_COMPUTE": "q-compute-1 q-compute-2 q-compute-3",
             "CIERZO_AUTOSCALE_ADDRESSES_COMPUTE": "10.9.9.1 10.9.9.2 10.9.9.3"}
    none = {"CIERZO_NAMES_COMPUTE": "", "CIERZO_ADDRESSES_COMPUTE": ""}
    assert slurm.run("start", "head", **three, **none) == (0, "", ["slurmctld"])
    assert configured() == ["1", "2", "3"]
    assert slurm.run("start", "head", **three) == (0, "", [])
    assert slurm.run("start", "head", CIERZO_MEMBER_NAME="q-compute-2", **three, **ONE) == \
        (0, "", [])


def test_the_head_reports_the_cpus_of_jobs_that_run_or_wait_for_nodes(slurm):
    assert slurm.run("head-metrics", "head") == (0, "load=0\nrunning=0\npending=0\n", [])
    slurm.jobs("R 1 3 OK cpu=3 None\nPD 2 2 OK cpu=2 Resources\nPD 1 1 OK cpu=1 Nodes required for job are DOWN\n"
               "PD 1 1 OK cpu=1 JobHeldUser\nPD 1 1 OK cpu=1 Dependency\nPD 9 9 OK cpu=9 PartitionNodeLimit\n")
    assert slurm.run("head-metrics", "head", CIERZO_ATTRIBUTE_NODE_CPUS="4") == \
        (0, "load=2\nrunning=4\npending=9\n", [])
    assert slurm.run("head-metrics", "head", fail="squeue")[:2] == (1, "")


@pytest.mark.parametrize("job, drained, expected", [
    ("1 OK cpu=1,mem=230M,node=1 Resources", "", (1, 1)),
    ("1 OK cpu=1,mem=0.50G,node=1 Resources", "", (4, 4)),
    ("1 NO cpu=1,mem=230M,node=1 Resources", "", (4, 4)),
    ("4 OK cpu=4,mem=920M,node=1 Licenses", "", (4, 0)),
    ("1 OK cpu=1,mem=230M,node=1 Resources", "q-compute-2\nq-compute-9\n", (5, 1))])
def test_the_demand_is_what_another_node_would_start(slurm, job, drained, expected):
    slurm.jobs(f"R 1 {job}\nPD 1 {job}\n")
    (slurm.directory / "drained").write_text(drained, encoding="utf-8")
    output = slurm.run("head-metrics", "head", CIERZO_ATTRIBUTE_NODE_CPUS="4")[1]
    assert output.endswith(f"running={expected[0]}\npending={expected[1]}\n")


def test_the_head_removes_a_surplus_node_that_never_joined_unless_it_has_a_job(slurm):
    assert slurm.run("start", "head")[0] == 0
    (MEMBERS / "q-compute-2.compute").unlink()
    slurm.jobs("7 RUNNING\n")
    assert slurm.run("start", "head", **ONE) == (0, "", [])
    assert slurm.run("start", "head", fail="squeue", **ONE) == (0, "", []), \
        "a failed query must keep the node"
    slurm.jobs("")
    assert slurm.run("start", "head", **ONE) == (0, "", ["slurmctld"])
    assert configured() == ["1"]


def test_leave_requeues_the_jobs_of_a_node_before_removing_it(slurm):
    assert slurm.run("start", "head")[0] == 0
    slurm.jobs("7 RUNNING\n")
    leaves = {"CIERZO_MEMBER_NAME": "q-compute-2", **ONE}
    status, output, calls = slurm.run("start", "head", fail="update", **leaves)
    assert (status, calls) == (1, []) and "cannot requeue the jobs of q-compute-2" in output
    assert configured() == ["1", "2"]
    assert slurm.run("start", "head", **leaves) == (
        0, "", ["update nodename=q-compute-2 state=down reason=cierzo: has left", "slurmctld"])
    assert configured() == ["1"]


def test_a_node_keeps_another_node_configured_as_long_as_the_head_does(slurm):
    slurm.node("q-compute-1")
    slurm.node("q-compute-2")
    assert slurm.run("start") == (0, "", ["slurmd"])
    assert slurm.run("start", **ONE) == (0, "", [])
    (slurm.directory / "q-compute-2").unlink()
    assert slurm.run("start", fail="show", **ONE) == (0, "", []), \
        "a failed query must keep the node"
    assert slurm.run("start", **ONE) == (0, "", ["slurmd"])
    assert configured() == ["1"]


def test_drain_returns_at_once_and_lists_the_jobs(slurm):
    slurm.node("q-compute-1")
    slurm.jobs("12 RUNNING\n9 SUSPENDED\n3 COMPLETED\n")
    drained = ["update nodename=q-compute-1 state=drain reason=cierzo: leaves the cluster"]
    assert slurm.run("compute-drain") == (1, "waiting for running jobs: 9 12\n", drained)
    slurm.node("q-compute-1", "MIXED+DRAIN", "cierzo: leaves the cluster [root@now]")
    slurm.jobs("12 COMPLETED\n9 CANCELLED\n")
    assert slurm.run("compute-drain") == (0, "", [])
    assert slurm.run("start") == (0, "", ["slurmd", "update nodename=q-compute-1 state=resume"])
    assert not DRAIN_MARKER.exists()


def test_a_job_killed_by_a_reboot_is_requeued(slurm):
    """Slurm would keep reporting a job as running if it had started shortly before the reboot."""
    slurm.node("q-compute-1")
    began = slurm.directory / "began"
    began.write_text("2999-01-01T00:00:00\n", encoding="utf-8")
    assert slurm.run("start") == (0, "", ["slurmd"])
    began.write_text("2999-01-01T00:00:00\n2001-01-01T00:00:00\n", encoding="utf-8")
    assert slurm.run("start") == (0, "", []), "a clock jump must not count as a reboot"
    BOOT_MARKER.unlink()
    down = ["update nodename=q-compute-1 state=down reason=cierzo: was booted"]
    assert slurm.run("start") == (0, "", down)


def test_a_node_that_an_administrator_drained_stays_drained(slurm):
    slurm.node("q-compute-1", "IDLE+DRAIN", "disk [root@now]")
    assert slurm.run("compute-drain") == (0, "", [])
    assert slurm.run("start") == (0, "", ["slurmd"])
    (slurm.directory / "began").write_text("2001-01-01T00:00:00\n", encoding="utf-8")
    BOOT_MARKER.unlink()
    assert slurm.run("start") == (0, "", []), "a reboot must not change that"


def test_drain_succeeds_for_an_unknown_node_and_fails_if_the_head_does_not_answer(slurm):
    assert slurm.run("compute-drain") == (0, "", [])
    slurm.node("q-compute-1")
    for command in ("show", "update", "squeue"):
        status, output, _ = slurm.run("compute-drain", fail=command)
        assert status == 1 and "Unable to contact slurm controller" in output


def test_a_drained_node_starts_only_after_the_head_has_resumed_it(slurm):
    slurm.node("q-compute-1")
    assert slurm.run("start", fail="show") == (0, "", ["slurmd"]), "an undrained node needs no head"
    assert slurm.run("compute-drain")[0] == 0
    status, output, _ = slurm.run("start", fail="show")
    assert status == 1 and "Unable to contact slurm controller" in output


def test_join_fails_for_a_node_that_the_head_does_not_know(slurm):
    assert slurm.run("compute-join", "head", CIERZO_MEMBER_NAME="q-compute-2")[0] == 1
    slurm.node("q-compute-2")
    assert slurm.run("compute-join", "head", CIERZO_MEMBER_NAME="q-compute-2") == (0, "", [])


def test_an_unreadable_queue_gets_advice_and_keeps_its_job_counter(slurm):
    state, log = pathlib.Path("/var/lib/slurm/slurmctld"), slurm.directory / "log"
    state.mkdir()
    (state / "job_state").write_bytes(bytes(31) + (70000).to_bytes(4, "big"))
    log.write_text("fatal: Can not recover job state, incompatible version, start with '-i' to ignore this.\n")
    (slurm.directory / "tail").write_text(f"#!/bin/sh\ncat {log}\n")
    (slurm.directory / "tail").chmod(0o755)
    status, output, _ = slurm.run("start", "head", fail="ping")
    assert status == 1 and "agentctl rollback q" in output
    subprocess.run(output.partition("agentctl exec q-head-1 -- ")[2], shell=True, check=True)
    assert slurm.run("start", "head") == (0, "", ["slurmctld"])
    assert "FirstJobId=70000\n" in CONF.read_text(encoding="utf-8")
