"""The torque type's scripts, for a head and a compute node on the same system.

By default they run in the enclosure with the fake (tests/fakes/torque). If CIERZO_TORQUE_IMAGE is
set, they run in a VM with the real TORQUE.

The nodes are loopback addresses. A pbs_mom connects to the server from its node's address.
"""

import contextlib
import pathlib
import re
import shlex
import subprocess

import pytest

from harness.guest import Vm
from harness.cluster import IMAGES, Cluster
from harness.thesis import FAKES, real_torque
from harness.type_scripts import default_variables, script_text
from harness.waiting import wait_until

HOME = "/var/spool/torque"
MEMBERS = "/var/lib/cierzo/members/head"  # The nodes that have joined the head.
PROGRAMS = ["pbs_server", "pbs_mom", "pbs_sched", "maui", "trqauthd", "qmgr", "qsub", "qstat",
            "qterm", "pbsnodes", "qrerun", "qdel"]
DAEMONS = ["trqauthd", "pbs_server", "pbs_sched"]
SECONDS = 120  # Allows for an emulated guest on busy cores.
DIRECTORY = "/run/torque"  # Programs in its subdirectory `first` take precedence.
HEAD, ASIDE = "10.9.9.100", "10.9.9.101"  # ASIDE is the server for pbs_mom. Node n is 10.9.9.n.
BEFORE = f"""
hostname q-head-1
for last in 1 2 3 100 101; do ip address add 10.9.9.$last/32 dev lo; done
mkdir -p {DIRECTORY}/first {MEMBERS} {HOME}/mom_priv/jobs
touch {MEMBERS}/q-compute-1.compute {MEMBERS}/q-compute-2.compute
chmod 751 {HOME}/mom_priv {HOME}/mom_priv/jobs
{{ echo 127.0.0.1 localhost; echo {HEAD} q-head-1; echo {ASIDE} q-aside
  for last in 1 2 3; do echo 10.9.9.$last q-compute-$last; done; }} >{DIRECTORY}/hosts
mount -o bind {DIRECTORY}/hosts /etc/hosts
"""
AFTER = f"""
kill -9 $(pidof {' '.join(DAEMONS)})
umount /etc/hosts {HOME} /var/lib/cierzo
"""


class Head:
    """A TORQUE head. `shell(command)` returns (exit status, output), and `user` is unprivileged."""

    def __init__(self, shell, user):
        self.shell, self.user = shell, user

    def run(self, command, user=None, **variables):
        """Runs a command in the environment of a type's script. Returns (exit status, output)."""
        variables = {
            "CIERZO_NAME": "q-head-1", "CIERZO_RESOURCE": "q",
            **default_variables("torque"), "CIERZO_ROLE": "head", "CIERZO_NAMES_HEAD": "q-head-1",
            "CIERZO_NAMES_COMPUTE": "q-compute-1 q-compute-2", **variables}
        if user:
            command = f"su {user} -s /bin/sh -c {shlex.quote(command)}"
        exports = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
        return self.shell(f"cd /; export {exports} "
                          f"PATH={DIRECTORY}/first:{DIRECTORY}:$PATH:/usr/local/sbin:/usr/local/bin\n"
                          f"{command}")

    def script(self, name, **variables):
        """Runs a script of the type. Returns its exit status, and its output only if it fails."""
        status, output = self.run(script_text("torque", name), **variables)
        return status, output if status else ""

    def nodes(self):
        """Maps each node to its set of states and its number of slots."""
        output = self.run("pbsnodes -x")[1]
        found = re.findall(r"<name>(.*?)</name><state>(.*?)</state>.*?<np>(.*?)</np>", output)
        return {name: (set(states.split(",")), int(np)) for name, states, np in found}

    def offline(self):
        """Returns the names of the offline nodes."""
        return {name for name, (states, _) in self.nodes().items() if "offline" in states}

    def jobs(self):
        """Maps each job's number to its state letter."""
        return dict(re.findall(r"^(\d+)\.\S+ .* (\w) +\S+ *$", self.run("qstat")[1], re.MULTILINE))

    def setting(self, kind, name):
        """Returns the value of a server or queue setting, as a list of words."""
        output = re.search(rf"{name} = (.*(?:\n\t\t.*)*)", self.run(f"qmgr -c 'list {kind}'")[1])
        return re.split(r"[,\s]+", output[1].strip()) if output else []

    def pid(self, daemon):
        """Returns the pid of a daemon, ignoring its forked helpers, or 0 if it is not running."""
        return min([int(word) for word in self.run(f"pidof {daemon}")[1].split()], default=0)

    def kill(self, daemon):
        """Kills a daemon, and waits until it has exited."""
        self.run(f"kill -9 $(pidof {daemon})")  # A forked helper may already have exited.
        wait_until(lambda: not self.pid(daemon), 10, f"{daemon} has exited")


def local_head():
    """Returns a head that runs the fake directly in the enclosure."""
    for path in (HOME, "/var/lib/cierzo"):  # Private, as in a guest.
        pathlib.Path(path).mkdir(parents=True, exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", path], check=True)
    directory = pathlib.Path(DIRECTORY)
    directory.mkdir()
    for program in PROGRAMS:
        (directory / program).symlink_to(FAKES / "torque")
    # The guests have busybox's pidof. Other implementations do not find scripts.
    subprocess.run(["cpio", "--extract", "--quiet", "--make-directories", "bin/busybox"],
                   cwd=directory, check=True, stdin=open(IMAGES / "boot" / "mini.cpio", "rb"))
    (directory / "pidof").symlink_to(directory / "bin" / "busybox")

    def shell(command):
        done = subprocess.run(["/bin/sh", "-c", command], timeout=SECONDS, text=True, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT)
        return done.returncode, done.stdout
    return Head(shell, "nobody")


@contextlib.contextmanager
def head_in_vm(image, directory):
    """Yields a head with the real TORQUE, in a VM that an agent has started."""
    manifest = directory / "q.yaml"
    manifest.write_text(f"generic:\n  q:\n    ensure: running\n    vm_mem: 1 GiB\n"
                        f"    head: {{ip: 10.77.3.10, image: {image}, start: hostname}}\n",
                        encoding="utf-8")
    with Cluster(hosts=1) as cluster:
        cluster.start_agents()
        cluster.agentctl(cluster.leader(), "apply", manifest, seconds=SECONDS)
        vm = Vm(cluster.host(1), "q-head-1")
        cluster.wait_until(vm.answers, SECONDS, "the guest agent answers")
        yield Head(lambda command: vm.shell(f"exec 2>&1 </dev/null\n{command}", seconds=SECONDS),
                   "worker")


@pytest.fixture(scope="module")
def head(tmp_path_factory):
    """A head whose start script has run once."""
    with contextlib.ExitStack() as stack:
        image = real_torque()
        created = (stack.enter_context(head_in_vm(image, tmp_path_factory.mktemp("torque")))
                   if image
                   else local_head())
        assert created.run(f"set -e\n{BEFORE}") == (0, "")
        assert created.script("head-start") == (0, "")
        yield created
        created.run(AFTER)


def send_job(head, node="1", options="", script="true"):
    """Submits a job, and returns its number."""
    status, output = head.run(f"echo {shlex.quote(script)} | "
                              f"qsub -l nodes={node} -o /dev/null -e /dev/null {options}",
                              user=head.user)
    assert status == 0, output
    return output.split(".")[0]


@contextlib.contextmanager
def broken(head, program, text):
    """Replaces a client with a shell script for the block. `$real` is the original client."""
    path = f"{DIRECTORY}/first/{program}"
    real = head.run(f"command -v {program}")[1].strip()
    text = f"#!/bin/sh\nreal={real}\n{text}\n"
    assert head.run(f"printf %s {shlex.quote(text)} >{path} && chmod 755 {path}") == (0, "")
    try:
        yield
    finally:
        head.run(f"rm {path}")


@contextlib.contextmanager
def pbs_mom(head, node, settings=""):
    """Runs a pbs_mom as `node` for the duration of the block."""
    address = f"10.9.9.{node[-1]}"
    status, output = head.run(f"""
mkdir -p {HOME}/mom_logs
printf '%s\\n' '$pbsserver q-aside' '$status_update_time 2' '{settings}' >{HOME}/mom_priv/config
ip route replace table local local {ASIDE} dev lo src {address}
ip route replace table local local {address} dev lo src {ASIDE}
pbs_mom -H {node}""")
    try:
        assert status == 0, output
        yield
    finally:
        head.kill("pbs_mom")


@contextlib.contextmanager
def job_on(head, node, *options):
    """Runs one job for each of `options` on a node during the block, and yields their numbers."""
    jobs = [send_job(head, node, option, "exec sleep 1000") for option in options or [""]]

    def schedule():
        # This starts a scheduling cycle, which a node that comes up does not.
        head.run("qmgr -c 'set server scheduling = true'")
        return all(head.jobs()[job] == "R" for job in jobs)
    with pbs_mom(head, node):
        wait_until(schedule, SECONDS, f"the jobs {jobs} are running", poll=0.5)
        try:
            yield jobs
        finally:
            head.run(f"kill -9 $(pidof pbs_mom sleep); rm {HOME}/mom_priv/jobs/*")
            for job in jobs:
                head.run(f"qdel -p {job}")
            wait_until(lambda: "R" not in head.jobs().values(), SECONDS,
                       f"the jobs {jobs} are deleted")


def test_a_new_head_has_online_nodes_and_the_directory_modes_that_torque_requires(head):
    nodes = head.nodes()
    assert set(nodes) == {"q-compute-1", "q-compute-2"}
    for node in nodes:
        assert join(head, node) == (0, "")
    assert head.offline() == set(), "a new node must be online after it has joined"
    directories = "spool undelivered server_priv sched_priv"
    assert head.run(f"cd {HOME}; stat -c %a {directories}") == (0, "1777\n1777\n750\n750\n")
    assert head.script("head-check") == (0, "")


def test_the_scheduler_runs_often_enough_to_find_a_node_that_came_up(head):
    assert head.setting("server", "scheduling") == ["True"]
    assert head.setting("server", "scheduler_iteration") == ["15"]


def test_a_second_start_changes_nothing(head):
    before = [head.pid(daemon) for daemon in DAEMONS], head.nodes()
    assert head.script("head-start") == (0, "")
    assert ([head.pid(daemon) for daemon in DAEMONS], head.nodes()) == before


@pytest.mark.parametrize("daemon", DAEMONS)
def test_a_killed_daemon_fails_the_health_check_and_restarts_with_its_queue(
        head, daemon):
    job = send_job(head)
    head.kill(daemon)
    status, output = head.script("head-check")
    assert status == 1 and output == f"{daemon} is not running\n"
    assert head.script("head-start") == (0, "")
    assert head.script("head-check") == (0, "")
    assert head.jobs()[job] == "Q", "the queue must survive; `-t create` would erase it"


def test_an_interrupted_setup_is_repeated(head):
    assert head.run("qmgr -c 'set queue batch started = false'")[0] == 0
    assert head.script("head-start") == (0, "")
    assert head.setting("queue batch", "started") == ["False"], \
        "an administrator's setting must be kept"
    head.run(f"touch {HOME}/server_priv/cierzo.setting-up")
    assert head.script("head-start") == (0, "")
    assert head.setting("queue batch", "started") == ["True"]


def test_an_interrupted_node_creation_is_completed(head):
    assert head.run("pbsnodes -o q-compute-1")[0] == 0
    head.run(f"touch {HOME}/server_priv/cierzo.new.q-compute-1")
    assert head.script("head-start") == (0, "")
    assert head.offline() == set()


def test_start_adds_missing_nodes_to_the_operators(head):
    assert head.run("qmgr -c 'set server operators = root@q-head-1'")[0] == 0
    for _ in range(2):
        assert head.script("head-start") == (0, "")
        assert sorted(head.setting("server", "operators")) == [
            "root@q-compute-1", "root@q-compute-2", "root@q-head-1"], \
            "each operator must be added once"


def leave(head, node):
    """Runs the leave script for a node on the head."""
    return head.script("compute-leave", CIERZO_MEMBER_NAME=node)


def join(head, node):
    """Runs the join script for a node on the head."""
    return head.script("compute-join", CIERZO_MEMBER_NAME=node)


def test_a_surplus_node_is_kept_until_it_leaves(head):
    assert head.script("head-start", CIERZO_NAMES_COMPUTE="q-compute-2") == (0, "")
    assert set(head.nodes()) == {"q-compute-1", "q-compute-2"}, "the node could still have a job"
    assert leave(head, "q-compute-1") == (0, "")
    assert set(head.nodes()) == {"q-compute-2"}
    assert leave(head, "q-compute-1") == (0, ""), "a second leave must succeed"
    status, output = join(head, "q-compute-1")
    assert status == 1 and "does not know the node q-compute-1" in output
    assert head.script("head-start") == (0, "")
    assert join(head, "q-compute-1") == (0, "")
    assert head.offline() == set(), "a node that is added again must be online"


def test_a_surplus_node_that_never_joined_is_deleted_unless_it_has_a_job(head):
    wanted = {"CIERZO_NAMES_COMPUTE": "q-compute-1 q-compute-2 q-compute-3"}
    assert head.script("head-start", **wanted) == (0, "")
    assert join(head, "q-compute-3") == (0, "")
    with job_on(head, "q-compute-3"):
        assert head.script("head-start") == (0, "")
        assert "q-compute-3" in head.offline()
    assert head.script("head-start", **wanted) == (0, "")
    assert head.offline() == set(), "a node that is added again must be online"
    assert head.script("head-start") == (0, "")
    assert set(head.nodes()) == {"q-compute-1", "q-compute-2"}


def test_a_node_lost_while_draining_is_online_again_after_it_rejoins(head):
    assert head.run("pbsnodes -o -N 'disk is slow' q-compute-2")[0] == 0
    for node in ("q-compute-1", "q-compute-2"):
        assert head.script("compute-drain", CIERZO_NAME=node) == (0, "")
        assert join(head, node) == (0, "")
    assert head.offline() == {"q-compute-2"}, \
        "a node that an administrator took offline must stay offline"
    assert head.run("pbsnodes -c -N '' q-compute-2")[0] == 0


def test_the_last_node_leaves(head):
    for node in ("q-compute-1", "q-compute-2"):
        assert leave(head, node) == (0, "")
    assert head.nodes() == {}
    assert head.script("head-start", CIERZO_NAMES_COMPUTE="") == (0, "")
    assert head.script("head-start") == (0, "")


def test_leave_requeues_only_the_rerunnable_jobs_of_a_lost_node(head):
    assert head.script("head-start", CIERZO_ATTRIBUTE_NODE_SLOTS="2") == (0, "")
    assert join(head, "q-compute-1") == (0, "")
    with job_on(head, "q-compute-1", "-r y", "-r n") as (again, once):
        head.kill("pbs_mom")
        assert leave(head, "q-compute-1") == (0, "")
        assert set(head.nodes()) == {"q-compute-2"}
        jobs = head.jobs()
        assert jobs[again] == "Q"
        assert jobs.get(once, "C") == "C", "the job must not run twice"
    assert head.script("head-start") == (0, "")
    assert join(head, "q-compute-1") == (0, "")


@pytest.mark.parametrize("answer", ["echo 'cannot connect' >&2; exit 1", "exit 0"])
def test_leave_fails_if_the_head_does_not_list_its_nodes(head, answer):
    with broken(head, "pbsnodes", f"[ $1 != -x ] || {{ {answer}; }}; exec $real \"$@\""):
        assert leave(head, "q-compute-1")[0] == 1
    assert "q-compute-1" in head.nodes()


def test_drain_returns_at_once_and_succeeds_when_no_job_is_left(head):
    with job_on(head, "q-compute-1") as (job,):
        for _ in range(2):
            assert head.script("compute-drain", CIERZO_NAME="q-compute-1") == (
                1, f"waiting for running jobs: {job}.q-head-1\n")
        assert head.offline() == {"q-compute-1"}
    assert head.script("compute-drain", CIERZO_NAME="q-compute-1") == (0, "")
    assert head.script("head-start") == (0, ""), "a start must cancel the drain"
    assert head.offline() == set()


def test_starting_a_drained_node_cancels_its_drain(head):
    """The head's start script can run before the last drain script has finished."""
    with job_on(head, "q-compute-1"):
        assert head.script("compute-drain", CIERZO_NAME="q-compute-1")[0] == 1
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        assert head.offline() == set()
        assert head.run("pbsnodes -o -N 'disk is slow' q-compute-1")[0] == 0
        assert head.script("compute-drain", CIERZO_NAME="q-compute-1")[0] == 1
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        assert head.offline() == {"q-compute-1"}, \
            "a node that an administrator took offline must stay offline"
    assert head.run("pbsnodes -c -N '' q-compute-1")[0] == 0


def test_the_job_of_a_rebooted_node_is_requeued_instead_of_completed(head):
    with job_on(head, "q-compute-1") as (job,):
        head.kill("pbs_mom")
        head.run("kill -9 $(pidof sleep); rm -f /run/cierzo.pbs_mom")
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        assert head.jobs()[job] in ("Q", "R")


def test_a_slot_of_a_job_is_not_taken_for_another_job(head):
    assert head.script("head-start", CIERZO_ATTRIBUTE_NODE_SLOTS="3") == (0, "")
    with job_on(head, "q-compute-1", "", "") as jobs:
        assert head.run(f"qdel -p {jobs.pop(0)}")[0] == 0
        jobs.append(send_job(head, "q-compute-1:ppn=2", script="exec sleep 1000"))
        wait_until(lambda: f"0,2/{jobs[1]}." in head.run("pbsnodes -x")[1], SECONDS, "the job has the slots 0 and 2")
        output = head.script("compute-drain", CIERZO_NAME="q-compute-1")[1]
        assert sorted(word.split(".")[0] for word in output.partition("jobs:")[2].split()) == sorted(jobs)
        head.kill("pbs_mom")
        head.run("kill -9 $(pidof sleep); rm -f /run/cierzo.pbs_mom")
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
    assert head.script("head-start") == (0, "")


def test_a_job_survives_a_power_cut_while_the_server_saves_it(head):
    job = send_job(head, "q-compute-2")
    head.kill("pbs_server")
    assert head.run(f"cd {HOME}/server_priv/jobs; file=$(echo {job}.*.JB); mv $file ${{file%B}}C\n"
                    "echo '<job> x' >999.q-head-1.JC") == (0, "")
    assert head.script("head-start") == (0, "")
    assert head.jobs()[job] == "Q"
    assert head.run(f"qdel -p {job}; ls {HOME}/server_priv/jobs/999.*.JB")[0] != 0, "a partial file must be left alone"


def test_scheduler_settings_reach_the_server_and_a_typo_is_named(head):
    settings = "create queue long\nset server keep_completed = 77"
    for _ in range(2):
        assert head.script("head-start", CIERZO_ATTRIBUTE_SCHEDULER_SETTINGS=settings) == (0, "")
    assert head.setting("server", "keep_completed") == ["77"]
    status, output = head.script("head-start", CIERZO_ATTRIBUTE_SCHEDULER_SETTINGS="set sever x = 1")
    assert status == 78 and "'set sever x = 1' of scheduler_settings" in output


# Fails the first queries, as happens while trqauthd or a busy pbs_server is starting.
AT_FIRST = "[ -e $0.asked ] && exec $real \"$@\"; [ $1 != -x ] || : >$0.asked; "


@pytest.mark.parametrize("answer", ["echo 'cannot connect to trqauthd' >&2; exit 1", "exit 0"])
def test_a_booting_node_retries_until_the_head_lists_its_jobs(head, answer):
    with job_on(head, "q-compute-1") as (job,):
        head.kill("pbs_mom")
        head.run(f"kill -9 $(pidof sleep); rm -f /run/cierzo.pbs_mom {DIRECTORY}/first/*.asked")
        with broken(head, "pbsnodes", AT_FIRST + answer):
            assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        wait_until(lambda: head.jobs()[job] == "Q" or head.pid("sleep"), 10,
                   "the job is queued or running again")


@pytest.mark.parametrize("answer", ["echo 'cannot connect' >&2; exit 1", "exit 0"])
def test_join_retries_if_the_head_does_not_answer_at_first(head, answer):
    head.run(f"rm -f {DIRECTORY}/first/*.asked")
    with broken(head, "pbsnodes", AT_FIRST + answer):
        assert join(head, "q-compute-1") == (0, "")


def settings_of_mom(head):
    """Returns the lines that the start script writes to pbs_mom's configuration."""
    assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
    assert head.script("compute-stop") == (0, "")
    return head.run(f"cat {HOME}/mom_priv/config")[1].splitlines()


def test_job_output_below_home_is_delivered_to_the_submit_directory(head):
    """The node shares the head's /home, or has a directory of the same name."""
    usecp = next(line for line in settings_of_mom(head) if line.startswith("$usecp"))
    directory = "/home/cierzo-test"
    assert head.run(f"mkdir {directory} && chmod 777 {directory}") == (0, "")
    try:
        with pbs_mom(head, "q-compute-1", usecp):
            status, job = head.run(f"cd {directory} && echo 'echo done' | qsub -l nodes=q-compute-1",
                                   user=head.user)
            assert status == 0, job
            output = f"{directory}/STDIN.o{job.split('.')[0]}"
            wait_until(lambda: head.run(f"cat {output}") == (0, "done\n"), SECONDS,
                       "the output file exists")
    finally:
        head.run(f"rm -r {directory}")


def test_local_settings_of_pbs_mom_are_kept(head):
    own, common = f"{HOME}/mom_priv/config.local", "$usecp *:/home /home"
    try:
        head.run(f"echo '$ideal_load 2' >{own}")
        assert settings_of_mom(head)[-2:] == [common, "$ideal_load 2"]
        head.run(f"echo '$usecp *:/scratch /scratch' >{own}")
        settings = settings_of_mom(head)
        assert settings[-1] == "$usecp *:/scratch /scratch" and common not in settings
    finally:
        head.run(f"rm {own}")


def test_the_head_reports_the_slots_of_its_running_and_queued_jobs(head):
    def metrics(**variables):
        return head.run(script_text("torque", "head-metrics"), **variables)

    def pending():
        return int(metrics()[1].rpartition("pending=")[2])
    before = pending()
    job = send_job(head, "q-compute-2")  # The server may still take q-compute-1 for a free node.
    assert pending() == before + 1
    assert head.run(f"qdel -p {job}")[0] == 0
    assert pending() == before
    jobs = [("R", 1, "1:ppn=3"), ("Q", 2, "2"), ("Q", 1, "1"), ("H", 1, "1"), ("C", 1, "1")]
    listed = "".join(f"Job Id: 1.q\n    job_state = {state}\n    Resource_List.nodect = {count}\n"
                     f"    Resource_List.nodes = {nodes}\n\n" for state, count, nodes in jobs)
    with broken(head, "qstat", f"echo {shlex.quote(listed)}"):
        assert metrics(CIERZO_ATTRIBUTE_NODE_SLOTS="4") == (0, "load=2\nrunning=4\npending=9\n")
    with broken(head, "qstat", "exit 1"):
        assert metrics() == (1, ""), "a failed query must not count as an empty queue"


def test_an_autoscaled_head_accepts_jobs_for_the_nodes_that_it_can_get(head):
    assert head.script("head-start", CIERZO_AUTOSCALE_NAMES_COMPUTE="a b c") == (0, "")
    assert "resources_available.nodect = 3" in head.run("qmgr -c 'list server'")[1]


def test_maui_replaces_pbs_sched(head):
    if head.run("PATH=$PATH:/usr/local/maui/sbin; command -v maui")[0] != 0:
        pytest.skip("the image that CIERZO_TORQUE_IMAGE names has no maui")
    maui = {"CIERZO_ATTRIBUTE_SCHEDULER": "maui"}
    assert head.script("head-start", **maui) == (0, "")
    assert head.pid("maui") and not head.pid("pbs_sched")
    assert head.script("head-check", **maui) == (0, "")
    with job_on(head, "q-compute-1"):
        head.kill("maui")
        assert head.script("head-check", **maui) == (1, "maui is not running\n")
        assert head.script("head-start", **maui) == (0, "")
    assert head.script("head-stop", **maui) == (0, "")
    assert not head.pid("maui")
    assert head.script("head-start") == (0, "")
    assert head.pid("pbs_sched")


def test_a_file_truncated_by_a_power_cut_is_rewritten(head):
    head.run(f": >{HOME}/pbs_environment")
    assert head.script("head-start") == (0, "")
    assert head.run(f"cat {HOME}/pbs_environment") == (0, "PATH=/bin:/usr/bin\n")


def test_a_node_unknown_to_the_head_is_drained_when_it_has_no_local_job(head):
    def drain(output):
        # Simulates a node that is deleted between `pbsnodes -o` and `pbsnodes -x`.
        with broken(head, "pbsnodes", f"[ $1 != -x ] || {output}"):
            return head.script("compute-drain", CIERZO_NAME="q-compute-1")
    others = "echo '<Data><Node><name>q-compute-2</name></Node></Data>'"
    none = "{ echo 'Server has no node list' >&2; exit 1; }"
    for output in (others, none):
        assert drain(output) == (0, "")
    assert drain("echo") == (1, "pbsnodes -x returned no node list: \n")
    assert drain("{ echo 'cannot connect' >&2; exit 1; }") == (1, "pbsnodes: cannot connect\n")
    job = f"{HOME}/mom_priv/jobs/7.q-head-1.JB"
    head.run(f"touch {job}")
    for output in (others, none):
        status, text = drain(output)
        assert status == 1 and "does not know the node q-compute-1" in text and job in text
    head.run(f"rm {job}")


@pytest.mark.parametrize("answer", ["echo 'cannot connect' >&2; exit 1", "exit 0"])
def test_start_fails_and_keeps_the_nodes_if_the_head_does_not_list_them(head, answer):
    before = head.nodes()
    with broken(head, "pbsnodes", f"[ $1 != -x ] || {{ {answer}; }}; exec $real \"$@\""):
        status, output = head.script("head-start", CIERZO_NAMES_COMPUTE="q-compute-2")
    assert status == 1 and "pbsnodes -x returned no node list" in output
    assert head.nodes() == before


def test_start_cancels_a_drain_but_keeps_a_node_that_an_administrator_took_offline(head):
    assert head.run("pbsnodes -o -N 'disk is slow' q-compute-1")[0] == 0
    for node in ("q-compute-1", "q-compute-2"):
        assert head.script("compute-drain", CIERZO_NAME=node) == (0, "")
    assert head.offline() == {"q-compute-1", "q-compute-2"}
    assert "<note>disk is slow</note>" in head.run("pbsnodes -x")[1]
    assert head.script("head-start") == (0, "")
    assert head.offline() == {"q-compute-1"}
    assert head.run("pbsnodes -c -N '' q-compute-1")[0] == 0


def test_nodes_and_slots_follow_the_manifest_and_foreign_nodes_are_kept(head):
    assert head.run("qmgr -c 'create node localhost'")[0] == 0
    assert head.script("head-start", CIERZO_NAMES_COMPUTE="q-compute-2 q-compute-3",
                       CIERZO_ATTRIBUTE_NODE_SLOTS="4") == (0, "")
    assert leave(head, "q-compute-1") == (0, "")
    assert {name: np for name, (_, np) in head.nodes().items()} == {
        "q-compute-2": 4, "q-compute-3": 4, "localhost": 1}
    assert head.script("head-start") == (0, "")


def test_a_refused_qmgr_command_is_reported_with_its_reason(head):
    head.kill("pbs_sched")
    assert head.run("qmgr -c 'delete node q-compute-2'")[0] == 0
    status, output = head.script("head-start",
                                 CIERZO_NAMES_COMPUTE="nobody-knows-it q-compute-1 q-compute-2")
    assert status == 1
    assert "qmgr refuses 'create node nobody-knows-it np=1'" in output
    assert "Unknown node" in output
    assert "q-compute-2" in head.nodes(), "the other nodes must still be created"
    assert head.script("head-check") == (0, ""), "the head must still be healthy"


def test_a_stopped_head_keeps_its_queue(head):
    job = send_job(head)
    assert head.script("head-stop") == (0, "")
    assert [head.pid(daemon) for daemon in DAEMONS] == [0, 0, 0]
    assert head.script("head-stop") == (0, ""), "a second stop must succeed"
    assert head.script("head-start") == (0, "")
    assert head.jobs()[job] == "Q"
