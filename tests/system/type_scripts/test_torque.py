"""The torque type's scripts against TORQUE: what a head, and a node that shares its machine, make of
them. It is the stand-in (tests/fakes/torque), on this machine; or the real one, in a guest of the
image CIERZO_TORQUE_IMAGE.

Nodes have addresses of the loopback. A pbs_mom calls its server from that of the node that it is to be.
"""

import contextlib
import pathlib
import re
import shlex
import subprocess

import pytest

from harness.guest import Vm
from harness.cluster import IMAGES, REPOSITORY, Cluster
from harness.thesis import FAKES, real_torque
from harness.waiting import wait_until

SCRIPTS = REPOSITORY / "resources" / "types" / "torque"
HOME = "/var/spool/torque"
MEMBERS = "/var/lib/cierzo/members/head"  # Whom the head was told of by join.
PROGRAMS = ["pbs_server", "pbs_mom", "pbs_sched", "maui", "trqauthd", "qmgr", "qsub", "qstat",
            "qterm", "pbsnodes", "qrerun", "qdel"]
DAEMONS = ["trqauthd", "pbs_server", "pbs_sched"]
SECONDS = 120  # A guest is emulated, on busy cores.
DIRECTORY = "/run/torque"  # Of the test. Programs in `first` go before others.
HEAD, ASIDE = "10.9.9.100", "10.9.9.101"  # The other is for a pbs_mom alone. Node n has 10.9.9.n.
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
    """A TORQUE head. `shell(command)` runs one on its machine: (exit status, what it said).
    `user` is an ordinary one.
    """

    def __init__(self, shell, user):
        self.shell, self.user = shell, user

    def run(self, command, user=None, **variables):
        """Runs a command of the shell as a script of the type is run; (exit status, what it said)."""
        variables = {
            "CIERZO_NAME": "q-head-1", "CIERZO_RESOURCE": "q",
            "CIERZO_ATTRIBUTE_TORQUE_HOME": HOME, "CIERZO_ATTRIBUTE_SCHEDULER": "pbs_sched",
            "CIERZO_ATTRIBUTE_NODE_SLOTS": "1", "CIERZO_NAMES_HEAD": "q-head-1",
            "CIERZO_NAMES_COMPUTE": "q-compute-1 q-compute-2", **variables}
        if user:
            command = f"su {user} -s /bin/sh -c {shlex.quote(command)}"
        exports = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
        return self.shell(f"cd /; export {exports} "
                          f"PATH={DIRECTORY}/first:{DIRECTORY}:$PATH:/usr/local/sbin:/usr/local/bin\n"
                          f"{command}")

    def script(self, name, **variables):
        """Runs a script of the type; what the programs say while all is well does not count."""
        status, output = self.run((SCRIPTS / name).read_text(encoding="utf-8"), **variables)
        return status, output if status else ""

    def nodes(self):
        """Node -> (the set of its states, np)."""
        output = self.run("pbsnodes -x")[1]
        found = re.findall(r"<name>(.*?)</name><state>(.*?)</state>.*?<np>(.*?)</np>", output)
        return {name: (set(states.split(",")), int(np)) for name, states, np in found}

    def offline(self):
        """The nodes that take no jobs."""
        return {name for name, (states, _) in self.nodes().items() if "offline" in states}

    def jobs(self):
        """Job -> its state, a letter."""
        return dict(re.findall(r"^(\d+)\.\S+ .* (\w) +\S+ *$", self.run("qstat")[1], re.MULTILINE))

    def setting(self, kind, name):
        """What the server says of a setting: the words that it consists of."""
        output = re.search(rf"{name} = (.*(?:\n\t\t.*)*)", self.run(f"qmgr -c 'list {kind}'")[1])
        return re.split(r"[,\s]+", output[1].strip()) if output else []

    def pid(self, daemon):
        """The process of a daemon; 0: there is none. It asks others in processes of its own."""
        return min([int(word) for word in self.run(f"pidof {daemon}")[1].split()], default=0)


def local_head():
    """A head with the stand-in. The enclosure has processes, mounts and a /run of its own."""
    for path in (HOME, "/var/lib/cierzo"):  # A guest has these of its own, too.
        pathlib.Path(path).mkdir(parents=True, exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", path], check=True)
    directory = pathlib.Path(DIRECTORY)
    directory.mkdir()
    for program in PROGRAMS:
        (directory / program).symlink_to(FAKES / "torque")
    # busybox's pidof, as in the guests: another one does not see scripts.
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
    """A head with the real TORQUE: a machine that agents have started."""
    manifest = directory / "q.yaml"
    manifest.write_text(f"generic:\n  q:\n    ensure: running\n    vm_mem: 1 GiB\n"
                        f"    head: {{ip: 10.77.3.10, image: {image}, start: hostname}}\n", encoding="utf-8")
    with Cluster(hosts=1) as cluster:
        cluster.start_agents()
        cluster.agentctl(cluster.leader(), "apply", manifest, seconds=SECONDS)
        vm = Vm(cluster.host(1), "q-head-1")
        cluster.wait_until(vm.answers, SECONDS, "the guest answers")
        yield Head(lambda command: vm.shell(f"exec 2>&1 </dev/null\n{command}", seconds=SECONDS),
                   "worker")


@pytest.fixture(scope="module")
def head(tmp_path_factory):
    """A head that was started once."""
    with contextlib.ExitStack() as stack:
        image = real_torque()
        created = (stack.enter_context(head_in_vm(image, tmp_path_factory.mktemp("torque"))) if image
                else local_head())
        assert created.run(f"set -e\n{BEFORE}") == (0, "")
        assert created.script("head-start") == (0, "")
        yield created
        created.run(AFTER)


def send_job(head, node="1", options="", script="true"):
    """Sends a job; its number."""
    status, output = head.run(f"echo {shlex.quote(script)} | "
                            f"qsub -l nodes={node} -o /dev/null -e /dev/null {options}", user=head.user)
    assert status == 0, output
    return output.split(".")[0]


@contextlib.contextmanager
def broken(head, program, text):
    """Another program in place of a client, for as long: a shell's text; `$real` is that client."""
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
    """This machine is also that node, for as long: its pbs_mom calls the server from there."""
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
        head.run("kill -9 $(pidof pbs_mom)")


@contextlib.contextmanager
def job_on(head, node, *options):
    """Jobs run on a node, for as long, one for each of `options`; their numbers."""
    jobs = [send_job(head, node, option, "exec sleep 1000") for option in options or [""]]
    with pbs_mom(head, node):
        wait_until(lambda: all(head.jobs()[job] == "R" for job in jobs), SECONDS, f"{jobs} run")
        try:
            yield jobs
        finally:
            head.run(f"kill -9 $(pidof pbs_mom sleep); rm {HOME}/mom_priv/jobs/*")
            for job in jobs:
                head.run(f"qdel -p {job}")
            wait_until(lambda: "R" not in head.jobs().values(), SECONDS, f"{jobs} are forgotten")


def test_a_new_head_has_nodes_that_may_take_jobs_and_directories_as_torque_wants_them(head):
    nodes = head.nodes()
    assert set(nodes) == {"q-compute-1", "q-compute-2"}
    for node in nodes:
        assert join(head, node) == (0, "")
    assert head.offline() == set(), "a node that was just made is offline until others know of it"
    directories = "spool undelivered server_priv sched_priv"
    assert head.run(f"cd {HOME}; stat -c %a {directories}") == (0, "1777\n1777\n750\n750\n")
    assert head.script("head-check") == (0, "")


def test_a_second_start_changes_nothing(head):
    before = [head.pid(daemon) for daemon in DAEMONS], head.nodes()
    assert head.script("head-start") == (0, "")
    assert ([head.pid(daemon) for daemon in DAEMONS], head.nodes()) == before


@pytest.mark.parametrize("daemon", DAEMONS)
def test_a_daemon_that_was_killed_fails_the_check_and_a_start_brings_it_and_keeps_the_queue(
        head, daemon):
    job = send_job(head)
    head.run(f"kill -9 $(pidof {daemon})")  # One that it forked may be gone by itself meanwhile.
    wait_until(lambda: not head.pid(daemon), 10, f"{daemon} is gone")
    status, output = head.script("head-check")
    assert status == 1 and output == f"{daemon} is not running\n"
    assert head.script("head-start") == (0, "")
    assert head.script("head-check") == (0, "")
    assert head.jobs()[job] == "Q", "`-t create` would have wiped it"


def test_a_setup_that_was_interrupted_is_done_again(head):
    assert head.run("qmgr -c 'set queue batch started = false'")[0] == 0
    assert head.script("head-start") == (0, "")
    assert head.setting("queue batch", "started") == ["False"], "an administrator stopped it"
    head.run(f"touch {HOME}/server_priv/cierzo.setting-up")
    assert head.script("head-start") == (0, "")
    assert head.setting("queue batch", "started") == ["True"]


def test_a_creation_of_a_node_that_was_interrupted_is_finished(head):
    assert head.run("pbsnodes -o q-compute-1")[0] == 0
    head.run(f"touch {HOME}/server_priv/cierzo.new.q-compute-1")
    assert head.script("head-start") == (0, "")
    assert head.offline() == set()


def test_a_node_whose_creation_was_interrupted_may_take_itself_offline(head):
    assert head.run("qmgr -c 'set server operators = root@q-head-1'")[0] == 0
    for _ in range(2):
        assert head.script("head-start") == (0, "")
        assert sorted(head.setting("server", "operators")) == [
            "root@q-compute-1", "root@q-compute-2", "root@q-head-1"], "each is added once"


def leave(head, node):
    """What the head is told when a node is not wanted any more, and has had its time."""
    return head.script("compute-leave", CIERZO_MEMBER_NAME=node)


def join(head, node):
    """What the head is told when a node serves."""
    return head.script("compute-join", CIERZO_MEMBER_NAME=node)


def test_a_node_that_is_wanted_no_more_is_kept_until_it_leaves(head):
    assert head.script("head-start", CIERZO_NAMES_COMPUTE="q-compute-2") == (0, "")
    assert set(head.nodes()) == {"q-compute-1", "q-compute-2"}, "it may have to end a job"
    assert leave(head, "q-compute-1") == (0, "")
    assert set(head.nodes()) == {"q-compute-2"}
    assert leave(head, "q-compute-1") == (0, ""), "told again, it has left already"
    status, output = join(head, "q-compute-1")
    assert status == 1 and "does not know the node q-compute-1" in output
    assert head.script("head-start") == (0, "")
    assert join(head, "q-compute-1") == (0, "")
    assert head.offline() == set(), "wanted again, it is a new one"


def test_a_node_that_never_joined_is_deleted_unless_it_has_a_job(head):
    wanted = {"CIERZO_NAMES_COMPUTE": "q-compute-1 q-compute-2 q-compute-3"}
    assert head.script("head-start", **wanted) == (0, "")
    assert join(head, "q-compute-3") == (0, "")
    with job_on(head, "q-compute-3"):
        assert head.script("head-start") == (0, "")
        assert "q-compute-3" in head.offline()
    assert head.script("head-start", **wanted) == (0, "")
    assert head.offline() == set(), "wanted again"
    assert head.script("head-start") == (0, "")
    assert set(head.nodes()) == {"q-compute-1", "q-compute-2"}


def test_a_node_that_was_lost_while_it_drained_takes_jobs_again_when_it_is_replaced(head):
    assert head.run("pbsnodes -o -N 'disk is slow' q-compute-2")[0] == 0
    for node in ("q-compute-1", "q-compute-2"):
        assert head.script("compute-drain", CIERZO_NAME=node) == (0, "")
        assert join(head, node) == (0, "")
    assert head.offline() == {"q-compute-2"}, "what an administrator took offline is his"
    assert head.run("pbsnodes -c -N '' q-compute-2")[0] == 0


def test_the_last_node_leaves(head):
    for node in ("q-compute-1", "q-compute-2"):
        assert leave(head, node) == (0, "")
    assert head.nodes() == {}
    assert head.script("head-start", CIERZO_NAMES_COMPUTE="") == (0, "")
    assert head.script("head-start") == (0, "")


def test_a_node_that_is_lost_leaves_and_its_jobs_wait_for_another(head):
    assert head.script("head-start", CIERZO_ATTRIBUTE_NODE_SLOTS="2") == (0, "")
    assert join(head, "q-compute-1") == (0, "")
    with job_on(head, "q-compute-1", "-r y", "-r n") as (again, once):
        head.run("kill -9 $(pidof pbs_mom)")
        assert leave(head, "q-compute-1") == (0, "")
        assert set(head.nodes()) == {"q-compute-2"}
        jobs = head.jobs()
        assert jobs[again] == "Q"
        assert jobs.get(once, "C") == "C", "it must not run twice"
    assert head.script("head-start") == (0, "")
    assert join(head, "q-compute-1") == (0, "")


@pytest.mark.parametrize("answer", ["echo 'cannot connect' >&2; exit 1", "exit 0"])
def test_a_node_has_not_left_a_head_that_does_not_say_which_it_has(head, answer):
    with broken(head, "pbsnodes", f"[ $1 != -x ] || {{ {answer}; }}; exec $real \"$@\""):
        assert leave(head, "q-compute-1")[0] == 1
    assert "q-compute-1" in head.nodes()


def test_a_drain_answers_at_once_and_ends_when_no_job_is_left(head):
    with job_on(head, "q-compute-1") as (job,):
        for _ in range(2):
            assert head.script("compute-drain", CIERZO_NAME="q-compute-1") == (
                1, f"its jobs have not ended: {job}.q-head-1\n")
        assert head.offline() == {"q-compute-1"}
    assert head.script("compute-drain", CIERZO_NAME="q-compute-1") == (0, "")
    assert head.script("head-start") == (0, ""), "wanted again"
    assert head.offline() == set()


def test_a_drained_node_that_is_wanted_again_takes_its_mark_back_itself(head):
    """The head was started before the last run of the drain had ended."""
    with job_on(head, "q-compute-1"):
        assert head.script("compute-drain", CIERZO_NAME="q-compute-1")[0] == 1
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        assert head.offline() == set()
        assert head.run("pbsnodes -o -N 'disk is slow' q-compute-1")[0] == 0
        assert head.script("compute-drain", CIERZO_NAME="q-compute-1")[0] == 1
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        assert head.offline() == {"q-compute-1"}, "what an administrator took offline is his"
    assert head.run("pbsnodes -c -N '' q-compute-1")[0] == 0


def test_the_job_of_a_node_that_was_booted_anew_has_not_ended_well_but_waits_again(head):
    with job_on(head, "q-compute-1") as (job,):
        head.run("kill -9 $(pidof pbs_mom sleep); rm -f /run/cierzo.pbs_mom")
        assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        assert head.jobs()[job] in ("Q", "R")


# The first questions fail, as those do that come while trqauthd, or a busy pbs_server, begins.
AT_FIRST = "[ -e $0.asked ] && exec $real \"$@\"; [ $1 != -x ] || : >$0.asked; "


@pytest.mark.parametrize("answer", ["echo 'cannot connect to trqauthd' >&2; exit 1", "exit 0"])
def test_a_node_that_boots_waits_for_the_head_to_tell_it_of_its_jobs(head, answer):
    with job_on(head, "q-compute-1") as (job,):
        head.run(f"kill -9 $(pidof pbs_mom sleep); rm -f /run/cierzo.pbs_mom {DIRECTORY}/first/*.asked")
        with broken(head, "pbsnodes", AT_FIRST + answer):
            assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
        wait_until(lambda: head.jobs()[job] == "Q" or head.pid("sleep"), 10, "it waits, or runs again")


@pytest.mark.parametrize("answer", ["echo 'cannot connect' >&2; exit 1", "exit 0"])
def test_a_head_that_does_not_answer_at_first_is_told_of_a_node_all_the_same(head, answer):
    head.run(f"rm -f {DIRECTORY}/first/*.asked")
    with broken(head, "pbsnodes", AT_FIRST + answer):
        assert join(head, "q-compute-1") == (0, "")


def settings_of_mom(head):
    """The lines that `start` writes for a pbs_mom."""
    assert head.script("compute-start", CIERZO_NAME="q-compute-1") == (0, "")
    assert head.script("compute-stop") == (0, "")
    return head.run(f"cat {HOME}/mom_priv/config")[1].splitlines()


def test_what_a_job_prints_is_where_it_was_sent_from_below_home(head):
    """The node has the head's /home, or a directory of the same name in its own."""
    usecp = next(line for line in settings_of_mom(head) if line.startswith("$usecp"))
    directory = "/home/cierzo-test"
    assert head.run(f"mkdir {directory} && chmod 777 {directory}") == (0, "")
    try:
        with pbs_mom(head, "q-compute-1", usecp):
            status, job = head.run(f"cd {directory} && echo 'echo done' | qsub -l nodes=q-compute-1",
                                   user=head.user)
            assert status == 0, job
            output = f"{directory}/STDIN.o{job.split('.')[0]}"
            wait_until(lambda: head.run(f"cat {output}") == (0, "done\n"), SECONDS, "it is there")
    finally:
        head.run(f"rm -r {directory}")


def test_an_administrators_own_settings_of_pbs_mom_are_kept(head):
    own, common = f"{HOME}/mom_priv/config.local", "$usecp *:/home /home"
    try:
        head.run(f"echo '$ideal_load 2' >{own}")
        assert settings_of_mom(head)[-2:] == [common, "$ideal_load 2"]
        head.run(f"echo '$usecp *:/scratch /scratch' >{own}")
        settings = settings_of_mom(head)
        assert settings[-1] == "$usecp *:/scratch /scratch" and common not in settings
    finally:
        head.run(f"rm {own}")


def test_a_head_is_as_busy_as_jobs_wait(head):
    def load():
        return head.run((SCRIPTS / "head-metrics").read_text(encoding="utf-8"))
    before = int(load()[1].removeprefix("load="))
    job = send_job(head)
    assert load() == (0, f"load={before + 1}\n")
    assert head.run(f"qdel -p {job}")[0] == 0
    assert load() == (0, f"load={before}\n")
    with broken(head, "qmgr", "exit 1"):
        assert load() == (1, ""), "no answer is not an empty queue"


def test_maui_takes_the_place_of_pbs_sched(head):
    if head.run("PATH=$PATH:/usr/local/maui/sbin; command -v maui")[0] != 0:
        pytest.skip("the image that CIERZO_TORQUE_IMAGE names has no maui")
    maui = {"CIERZO_ATTRIBUTE_SCHEDULER": "maui"}
    assert head.script("head-start", **maui) == (0, "")
    assert head.pid("maui") and not head.pid("pbs_sched")
    assert head.script("head-check", **maui) == (0, "")
    with job_on(head, "q-compute-1"):
        head.run("kill -9 $(pidof maui)")
        wait_until(lambda: not head.pid("maui"), 10, "maui is gone")
        assert head.script("head-check", **maui) == (1, "maui is not running\n")
        assert head.script("head-start", **maui) == (0, "")
    assert head.script("head-stop", **maui) == (0, "")
    assert not head.pid("maui")
    assert head.script("head-start") == (0, "")
    assert head.pid("pbs_sched")


def test_a_file_that_a_power_cut_left_empty_is_written_again(head):
    head.run(f": >{HOME}/pbs_environment")
    assert head.script("head-start") == (0, "")
    assert head.run(f"cat {HOME}/pbs_environment") == (0, "PATH=/bin:/usr/bin\n")


def test_a_node_that_the_head_does_not_know_has_drained_when_it_has_no_job_itself(head):
    def drain(output):
        # One that takes it offline and does not know it: it was deleted between the two.
        with broken(head, "pbsnodes", f"[ $1 != -x ] || {output}"):
            return head.script("compute-drain", CIERZO_NAME="q-compute-1")
    others = "echo '<Data><Node><name>q-compute-2</name></Node></Data>'"
    none = "{ echo 'Server has no node list' >&2; exit 1; }"
    for output in (others, none):
        assert drain(output) == (0, "")
    assert drain("echo") == (1, "pbsnodes -x does not say which nodes the head has: \n")
    assert drain("{ echo 'cannot connect' >&2; exit 1; }") == (1, "pbsnodes: cannot connect\n")
    job = f"{HOME}/mom_priv/jobs/7.q-head-1.JB"
    head.run(f"touch {job}")
    for output in (others, none):
        status, text = drain(output)
        assert status == 1 and "does not know the node q-compute-1" in text and job in text
    head.run(f"rm {job}")


@pytest.mark.parametrize("answer", ["echo 'cannot connect' >&2; exit 1", "exit 0"])
def test_a_head_that_does_not_say_which_nodes_it_has_is_no_head_without_nodes(head, answer):
    before = head.nodes()
    with broken(head, "pbsnodes", f"[ $1 != -x ] || {{ {answer}; }}; exec $real \"$@\""):
        status, output = head.script("head-start", CIERZO_NAMES_COMPUTE="q-compute-2")
    assert status == 1 and "pbsnodes -x does not say which nodes there are" in output
    assert head.nodes() == before


def test_what_an_administrator_took_offline_stays_so_and_what_we_drained_does_not(head):
    assert head.run("pbsnodes -o -N 'disk is slow' q-compute-1")[0] == 0
    for node in ("q-compute-1", "q-compute-2"):
        assert head.script("compute-drain", CIERZO_NAME=node) == (0, "")
    assert head.offline() == {"q-compute-1", "q-compute-2"}
    assert "<note>disk is slow</note>" in head.run("pbsnodes -x")[1]
    assert head.script("head-start") == (0, "")
    assert head.offline() == {"q-compute-1"}
    assert head.run("pbsnodes -c -N '' q-compute-1")[0] == 0


def test_nodes_and_slots_follow_the_manifest_and_nodes_of_others_are_left_alone(head):
    assert head.run("qmgr -c 'create node localhost'")[0] == 0
    assert head.script("head-start", CIERZO_NAMES_COMPUTE="q-compute-2 q-compute-3",
                       CIERZO_ATTRIBUTE_NODE_SLOTS="4") == (0, "")
    assert leave(head, "q-compute-1") == (0, "")
    assert {name: np for name, (_, np) in head.nodes().items()} == {
        "q-compute-2": 4, "q-compute-3": 4, "localhost": 1}
    assert head.script("head-start") == (0, "")


def test_a_command_that_the_server_refuses_is_told_with_its_reason(head):
    head.run("kill -9 $(pidof pbs_sched)")
    wait_until(lambda: not head.pid("pbs_sched"), 10, "pbs_sched is gone")
    assert head.run("qmgr -c 'delete node q-compute-2'")[0] == 0
    status, output = head.script("head-start",
                               CIERZO_NAMES_COMPUTE="nobody-knows-it q-compute-1 q-compute-2")
    assert status == 1
    assert "qmgr refuses 'create node nobody-knows-it np=1'" in output
    assert "Unknown node" in output
    assert "q-compute-2" in head.nodes(), "the others are made"
    assert head.script("head-check") == (0, ""), "and take jobs"


def test_a_head_that_is_stopped_keeps_its_queue(head):
    job = send_job(head)
    assert head.script("head-stop") == (0, "")
    assert [head.pid(daemon) for daemon in DAEMONS] == [0, 0, 0]
    assert head.script("head-stop") == (0, ""), "stopping what does not run is success"
    assert head.script("head-start") == (0, "")
    assert head.jobs()[job] == "Q"
