"""A cluster under attack: the leader leads on, no VM is touched, and the agent stays small.

The attackers reach the port of the agent that leads, some of them with the key of a host. Before
and after each: who leads in which term, the hypervisors' processes, and what the kernel says of the
agent (descriptors, memory). Every host must have been heard all the while: no host was suspect.
"""

import hashlib
import os
import pathlib
import select
import time

import pytest

from harness.attackers import attack
from harness.vms import qemu_pids
from harness.cluster import CommandFailed
from harness.samples import ManagedVm, apply, manifest, wait_for_state

HOSTS = 3
SECRET = "Zaragoza-nobody-must-read-this-1502"
DESCRIPTORS_MAX = 200  # Of its own some 40; 35 of strangers, 2 for each host.
IDLE = 10_000          # Connections, opened as fast as they can be.
# Of these some more pass through: libzmq accepts whoever comes, and the agent hangs up once its loop
# has been told. 140 were seen on a busy machine, 256 once, and 3,245 where nobody hangs up.
DESCRIPTORS_PASSING_MAX = IDLE / 20
RSS_MAX = 500 << 20    # bytes; at rest some 30 MB


def agent(host):
    return host.daemons["agentd"].pid


def descriptors(host):
    return len(os.listdir(f"/proc/{agent(host)}/fd"))


def rss(host):
    pages = pathlib.Path(f"/proc/{agent(host)}/statm").read_text(encoding="utf-8").split()[1]
    return int(pages) * os.sysconf("SC_PAGE_SIZE")


def cpu_seconds(host):
    stat = pathlib.Path(f"/proc/{agent(host)}/stat").read_text(encoding="utf-8")
    fields = stat.rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def keys_of(cluster, host):
    """The public and the secret key of a host, as somebody has them who broke into it."""
    text = (host.directory / "cierzo" / "secret.key").read_text(encoding="utf-8").splitlines()
    public = text[0].rpartition(": ")[2]
    assert public in cluster.configuration(host)
    return public, text[1]


@pytest.fixture(scope="module")
def running(cluster):
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "calm", {"node": "10.77.6.1-10.77.6.3"}))
    return cluster


def term_and_vms(cluster):
    """What an attack must not change."""
    view = cluster.status(cluster.leader())
    return view["leader"]["term"], qemu_pids()


def disturbances(cluster, after):
    """The leader's events since then: a leader or a host in another state."""
    return [row for row in cluster.events(cluster.leader())
            if row["sequence"] > after and row["kind"] in ("leader", "host", "host-lost")]


def log_of(host):
    return (host.directory / "log" / "agentd.log").read_text(encoding="utf-8")


def has_output(process):
    return bool(select.select([process.stdout], [], [], 0)[0])


@pytest.mark.parametrize("kind, seconds, line", [
    ("idle", 4, "connections over which nobody says who he is"),
    ("garbage", 3, None),
    ("announce", 4, None),
    ("rubbish", 3, "dropped a message of node"),
    ("flood", 3, "sends far more than an agent does"),
    ("large", 5, None)])
def test_the_leader_under_attack(running, kind, seconds, line):
    """For so many seconds, until the log says what is going on, and until all idlers have come."""
    leader = running.leader()
    compromised = next(host for host in reversed(running.hosts) if host is not leader)
    before = term_and_vms(running)
    last = max(row["sequence"] for row in running.events(leader))
    arguments = (IDLE,) if kind == "idle" else ()
    server_key, _ = keys_of(running, leader)
    most_descriptors = most_rss = 0
    with attack(kind, leader, *arguments, key=keys_of(running, compromised),
                server_key=server_key) as process:
        begin = time.monotonic()
        while (time.monotonic() < begin + seconds or (line and line not in log_of(leader))
               or (kind == "idle" and not has_output(process))):
            assert time.monotonic() < begin + 300, "the log says nothing of it, or it does not end"
            most_descriptors = max(most_descriptors, descriptors(leader))
            most_rss = max(most_rss, rss(leader))
            asked = time.monotonic()
            assert running.status(leader)["leader"]["name"] == leader.name
            assert time.monotonic() - asked < 5, "it answers while it is attacked"
            time.sleep(0.05)  # Between two looks: the attacker gets only the time that is left.
        running.wait_until(lambda: descriptors(leader) < DESCRIPTORS_MAX, 30,
                           "strangers hold few descriptors while they are at it")
        assert process.poll() is None, "the attacker was still at it"
        assert kind != "idle" or process.stdout.readline() == "all opened\n"
    assert term_and_vms(running) == before, "the same leader in the same term, the same machines"
    assert disturbances(running, last) == [], "every host was heard all the while"
    assert most_descriptors < (DESCRIPTORS_PASSING_MAX if kind == "idle" else DESCRIPTORS_MAX)
    assert most_rss < RSS_MAX, f"{most_rss >> 20} MiB"
    running.wait_until(lambda: descriptors(leader) < 80, 30, "what was opened is closed again")
    running.wait_until(lambda: {row["state"] for row in running.status(leader)["hosts"]} == {"online"},
                       30, "every host is heard")


def test_the_log_is_not_flooded(running):
    """Tens of thousands of connections and messages, and each line only now and then."""
    log = log_of(running.leader())
    for line in ("connections over which nobody says who he is", "dropped a message of node",
                 "sends far more than an agent does"):
        assert log.count(line) <= 30, (line, log.count(line))
    assert len(log) < 100_000


def test_it_rests_afterwards(running):
    """No loop is left behind by anything that happened."""
    leader = running.leader()
    begin, used = time.monotonic(), cpu_seconds(leader)
    time.sleep(2)  # Over which its use of the processor is measured.
    assert (cpu_seconds(leader) - used) / (time.monotonic() - begin) < 0.5


# Secrets


def observable(cluster):
    """Everything that somebody who is not root could look at, as (where, bytes)."""
    for host in cluster.hosts:
        for file in sorted((host.directory / "log").rglob("*")):
            if file.is_file():
                yield file, file.read_bytes()
        for subcommand in (("status",), ("events",), ("plan",), ("types",), ("hosts",)):
            for form in ("json", "yaml", "table"):
                try:
                    output = cluster.agentctl(host, "--output", form, *subcommand)
                except CommandFailed as failed:
                    output = failed.output + failed.errors
                yield f"{host.name}: {subcommand} as {form}", output.encode()
        for name in host.virsh("list", "--name").split():
            yield f"{host.name}: {name}", host.virsh("dumpxml", name).encode()
        for pid in host.processes():
            try:
                yield f"arguments of {pid}", pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
            except OSError:
                continue
        for directory, _, files in os.walk(host.directory / "cierzo"):
            for file in (pathlib.Path(directory, name) for name in files):
                if file.is_file() and file.stat().st_mode & 0o077 and file.suffix != ".qcow2":
                    yield file, file.read_bytes()


def test_a_secret_is_in_the_guest_and_nowhere_to_be_seen(running):
    apply(running, running.leader(),
          manifest("keeper", "kept", {"node": "10.77.6.21"}, word=SECRET), seconds=120)
    wait_for_state(running, "kept", "running")
    rows = running.status()["resources"]
    row = next(row for row in rows if row["name"] == "kept")["instances"][0]
    guest = ManagedVm(running.host(row["host"]), row["name"])
    digest = guest.shell("cat /run/digest")[1].split()[0]
    assert digest == hashlib.sha256(SECRET.encode()).hexdigest(), "it arrived"
    keys = [keys_of(running, host)[1] for host in running.hosts]
    checked = 0
    for where, data in observable(running):
        checked += 1
        for secret in (SECRET, *keys):
            assert secret.encode() not in data, where
    assert checked > 60
    for host in running.hosts:
        state = host.directory / "cierzo" / "state" / "state.db"
        assert state.stat().st_mode & 0o077 == 0
        assert (host.directory / "cierzo" / "secret.key").stat().st_mode & 0o077 == 0
    running.agentctl(running.leader(), "delete", "--yes", "kept", seconds=60)


def test_a_key_that_others_can_read_is_refused(running):
    host = running.hosts[-1]
    key = host.directory / "cierzo" / "secret.key"
    key.chmod(0o640)
    try:
        with pytest.raises(RuntimeError, match="others than its owner may use it; chmod 600 it"):
            host.run(running.programs / "agentd", "--check", "--config",
                     host.directory / "cierzo" / "agentd.yaml")
    finally:
        key.chmod(0o600)
