"""Network attacks on the leader, some with the key of a host, and the protection of secrets.

An attack must not change the term, restart a VM or make a host unreachable. The agent's descriptors
and memory must stay bounded.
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
DESCRIPTORS_MAX = 200  # About 40 of its own, 35 for unauthenticated peers, and 2 per host.
IDLE = 10_000          # The number of idle connections that the attacker opens.
# libzmq accepts every connection before the agent's loop can close it, so the peak is higher: up to
# about 250 on a busy test machine, and over 3,000 without the connection limiter.
DESCRIPTORS_PASSING_MAX = IDLE / 20
RSS_MAX = 500 << 20    # Bytes. An idle agent has about 30 MB.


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
    """Returns the public and the secret key of a host, as an intruder could read them."""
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
    """Returns the term and the QEMU pids, which an attack must not change."""
    view = cluster.status(cluster.leader())
    return view["leader"]["term"], qemu_pids()


def disturbances(cluster, after):
    """Returns the leader and host events after the sequence number `after`."""
    return [row for row in cluster.events(cluster.leader())
            if row["sequence"] > after and row["kind"] in ("leader", "host", "host-lost")]


def log_of(host):
    return (host.directory / "log" / "agentd.log").read_text(encoding="utf-8")


def has_output(process):
    return bool(select.select([process.stdout], [], [], 0)[0])


@pytest.mark.parametrize("kind, seconds, line", [
    ("idle", 4, "too many unauthenticated connections"),
    ("garbage", 3, None),
    ("announce", 4, None),
    ("rubbish", 3, "dropped a malformed message from node"),
    ("flood", 3, "exceeds the rate limit"),
    ("large", 5, None)])
def test_an_attack_on_the_leader_disturbs_nothing(running, kind, seconds, line):
    """The attack lasts at least `seconds`, until `line` is logged and all connections are open."""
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
            assert time.monotonic() < begin + 300, "the attack was not logged or did not finish"
            most_descriptors = max(most_descriptors, descriptors(leader))
            most_rss = max(most_rss, rss(leader))
            asked = time.monotonic()
            assert running.status(leader)["leader"]["name"] == leader.name
            assert time.monotonic() - asked < 5, "the leader answered too slowly"
            time.sleep(0.05)  # The attacker gets only idle CPU time.
        running.wait_until(lambda: descriptors(leader) < DESCRIPTORS_MAX, 30,
                           "the number of descriptors is bounded during the attack")
        assert process.poll() is None, "the attacker exited early"
        assert kind != "idle" or process.stdout.readline() == "all opened\n"
    assert term_and_vms(running) == before, "the term or a VM has changed"
    assert disturbances(running, last) == [], "a host or the leader changed its state"
    assert most_descriptors < (DESCRIPTORS_PASSING_MAX if kind == "idle" else DESCRIPTORS_MAX)
    assert most_rss < RSS_MAX, f"{most_rss >> 20} MiB"
    running.wait_until(lambda: descriptors(leader) < 80, 30,
                       "the attacker's connections are closed")
    running.wait_until(lambda: {row["state"]
                                for row in running.status(leader)["hosts"]} == {"online"},
                       30, "all hosts are online")


def test_the_log_is_not_flooded(running):
    """Tens of thousands of connections and messages cause only a few log lines."""
    log = log_of(running.leader())
    for line in ("too many unauthenticated connections", "dropped a malformed message from node",
                 "exceeds the rate limit"):
        assert log.count(line) <= 30, (line, log.count(line))
    assert len(log) < 100_000


def test_the_leader_is_idle_after_the_attacks(running):
    leader = running.leader()
    begin, used = time.monotonic(), cpu_seconds(leader)
    time.sleep(2)  # The period over which CPU use is measured.
    assert (cpu_seconds(leader) - used) / (time.monotonic() - begin) < 0.5


# Secrets


def observable(cluster):
    """Yields (source, bytes) for everything that an unprivileged user could read."""
    for host in cluster.hosts:
        for file in sorted((host.directory / "log").rglob("*")):
            if file.is_file():
                yield file, file.read_bytes()
        for subcommand in (("status",), ("events",), ("plan",), ("type", "list"), ("host", "list")):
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


def test_a_secret_reaches_the_guest_and_is_visible_nowhere_else(running):
    apply(running, running.leader(),
          manifest("credentials", "kept", {"node": "10.77.6.21"}, word=SECRET), seconds=120)
    wait_for_state(running, "kept", "running")
    rows = running.status()["resources"]
    row = next(row for row in rows if row["name"] == "kept")["instances"][0]
    guest = ManagedVm(running.host(row["host"]), row["name"])
    digest = guest.shell("cat /run/digest")[1].split()[0]
    assert digest == hashlib.sha256(SECRET.encode()).hexdigest(), "the guest did not get the secret"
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
        with pytest.raises(RuntimeError, match="is accessible to other users; run chmod 600 on it"):
            host.run(running.programs / "agentd", "--check", "--config",
                     host.directory / "cierzo" / "agentd.yaml")
    finally:
        key.chmod(0o600)
