"""A rolling upgrade to a pretended next release, and the raise of the format level.

next_agent.cpp says what that release adds. Its guard has another version of the shared memory. One
client writes to a replicated disk throughout, and another one to the catalog. The tests run in order.
"""

import contextlib
import itertools
import json
import re
import shutil
import signal
import sqlite3
import subprocess

import pytest

from harness import enclosure, guard_memory, samples
from harness.cluster import PROGRAMS, Cluster, CommandFailed
from harness.replication import Instance
from harness.vms import VmWatcher, qemu_pids, qemu_pids_on, state_files
from harness.writers import RecordWriter, Writer, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"
SAFE = "safe-vm-1"
EXCLUDED = 3  # The exit status of an agent that does not support the format level.
REFUSAL = "the cluster has format level 3, but this release of Cierzo supports only levels 1 to 2"


class MixedCluster(Cluster):
    """The hosts whose names are in `upgraded` have the next release."""

    def __init__(self):
        self.upgraded = set()
        self._next = enclosure.scratch() / "next"
        self._next.mkdir()
        for name in ("agentd-next", "cierzo-guard-next", "agentctl"):
            (self._next / name.removesuffix("-next")).symlink_to(PROGRAMS / name)
        super().__init__(types=[samples.TYPES], images=recorder_images(),
                         settings="retention: {min_free: 0}")

    def programs_of(self, host):
        return self._next if host.name in self.upgraded else self.programs


class CatalogWriter(Writer):
    """Gives the resource `idle` one new revision after another, through each host in turn."""

    ERRORS = (CommandFailed, OSError, subprocess.TimeoutExpired)
    pause = 0.3

    def __init__(self, cluster):
        super().__init__(cluster)
        self._hosts = itertools.cycle(cluster.hosts)
        self._replaced = []  # The revision that each acknowledged write has replaced.

    def connect(self):
        return contextlib.nullcontext()

    def write(self, connection, number):
        if not (host := next(self._hosts)).powered:
            raise ConnectionError(f"{host.name} is off")
        answer = json.loads(self._cluster.agentctl(host, "--output", "json", "set", "idle",
                                                   f"priority={number % 1000}", "--no-wait", seconds=20))
        self._replaced += [row["before"] for row in answer["changes"] if row["change"] == "changed"]

    def lost(self):
        """Returns how many of the acknowledged writes have left no revision."""
        self.wait_for_writes()
        count = len(self.acknowledged)
        history = ask(self._cluster, "describe", "--history", "idle")
        # A write with an unknown outcome can hide a loss from the count, but not a repeated revision.
        replaced = list(self._replaced)
        return max(len(replaced) - len(set(replaced)),
                   1 + count - max(row["revision"] for row in history["revisions"]))


@pytest.fixture(scope="module", name="cluster")
def running_cluster():
    """Three hosts with this release, a replicated VM, a stateless VM on each host, and the clients."""
    with MixedCluster() as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        samples.apply(cluster, cluster.leader(), recorder_manifest("safe", ADDRESS, stateful=True))
        samples.apply(cluster, cluster.leader(),
                      samples.manifest("bare", "idle", {"node": "10.77.9.11-10.77.9.13"}))
        assert all(qemu_pids_on(host) for host in cluster.hosts)
        cluster.replica = Instance(cluster, SAFE).wait_until_in_sync()
        with RecordWriter(cluster, ADDRESS) as cluster.records, \
                CatalogWriter(cluster) as cluster.changes, VmWatcher() as cluster.watch:
            cluster.records.wait_for_writes()
            yield cluster


@pytest.fixture(autouse=True)
def check_invariants(cluster):
    """After each test: no VM ran twice, no write was lost, and no message was taken for malformed."""
    yield
    assert cluster.watch.duplicates == []
    assert cluster.records.missing() == []
    assert cluster.changes.lost() == 0
    assert not [host.name for host in cluster.hosts if "malformed" in log(host, "agentd")]


@contextlib.contextmanager
def undisturbed(cluster):
    """No VM reboots or is fenced meanwhile, and the replica keeps its server and stays in sync."""
    def observe():
        return (qemu_pids(), Instance(cluster, SAFE).wait_until_in_sync(),
                Instance(cluster, SAFE).shell("cat /proc/sys/kernel/random/boot_id"),
                [guard_memory.expiries(guard_memory.shared_memory_of(host)) for host in cluster.hosts])
    before = observe()
    yield
    assert observe() == before


def ask(cluster, *arguments, host=None):
    """Returns the JSON of an agentctl command."""
    return json.loads(cluster.agentctl(host or cluster.leader(), "--output", "json", *arguments))


def log(host, program):
    """Returns the output of all runs of a program on a host."""
    return (host.directory / "log" / f"{program}.log").read_text(encoding="utf-8")


def read_state(host):
    """Returns the rows of each table of a host's state."""
    path = host.directory / "cierzo/state/state.db"
    with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
        return {table: database.execute(f"SELECT * FROM {table}").fetchall()
                for table in ("meta", "catalog", "unfinished")}


def notes(host):
    """Returns the new field of each resource that has one in a host's catalog."""
    return {key: note[0] for key, value in read_state(host)["catalog"]
            if key.startswith("resource/") and (note := re.search(rb"noted at revision \d+$", value))}


def choose_release(cluster, host, upgraded):
    """Sets the release that the host's next guard and agent have."""
    (cluster.upgraded.add if upgraded else cluster.upgraded.discard)(host.name)


def replace_programs(cluster, host, upgraded, number=signal.SIGTERM):
    """Installs a release in the order of agent/package/debian/postinst."""
    host.stop("agentd", number)
    choose_release(cluster, host, upgraded)
    host.stop("guard", signal.SIGKILL)
    cluster.start_agent(host)


def wait_until_reported(cluster):
    """Waits until the leader has a report from the installed release of every host."""
    wanted = {host.name: 3 if host.name in cluster.upgraded else 2 for host in cluster.hosts}
    cluster.wait_until(
        lambda: {row["name"]: row["highest_format_level"] for row in cluster.status()["hosts"]} == wanted,
        60, f"the leader knows the levels {wanted}")


def lead(cluster, host):
    """Makes a host the leader, and waits until it has stored writes and knows every host."""
    def handed_over():
        with contextlib.suppress(CommandFailed):  # A host that has just started is not eligible.
            cluster.make_leader(host)
        return cluster.leader() is host
    cluster.wait_until(handed_over, 60, f"{host.name} leads", poll=0.5)
    wait_until_reported(cluster)
    cluster.changes.wait_for_writes()


def check_commands_on_all_hosts(cluster):
    """The leader starts and deletes a VM on every host."""
    leader = cluster.leader()
    for host in cluster.hosts:
        samples.apply(cluster, leader, samples.manifest("bare", "probe", {"node": "10.77.9.21"},
                                                        pool=[host.name]))
        assert "probe-node-1" in qemu_pids_on(host)
        cluster.agentctl(leader, "delete", "probe", "--yes")


def refused_raise(cluster):
    """Returns the error of a raise that must fail and change nothing."""
    errors = samples.expect_failure(cluster, cluster.leader(), "cluster", "upgrade", "--yes").errors
    status = cluster.status()
    assert (status["format_level"], status["possible_format_level"]) == (2, 2)
    assert not any(notes(host) for host in cluster.hosts if host.powered)
    return errors


def wait_for_refusal(cluster, host):
    """Waits until the agent has ended for the format level, and returns its last words."""
    agent = host.daemons["agentd"]
    cluster.wait_until(agent.ended, 30, f"the agent of {host.name} ends")
    assert agent.status() == EXCLUDED
    return [line for line in log(host, "agentd").splitlines() if "cannot take part" in line][-1]


def test_an_upgraded_host_leads_the_others(cluster):
    assert "no host supports a higher one" in cluster.agentctl(cluster.leader(), "cluster", "upgrade")
    with undisturbed(cluster):
        replace_programs(cluster, cluster.host(1), upgraded=True)
        lead(cluster, cluster.host(1))
        check_commands_on_all_hosts(cluster)
    errors = refused_raise(cluster)
    assert "node1" not in errors and "node2 runs Cierzo" in errors and "node3 runs Cierzo" in errors


def test_the_last_old_host_leads_the_upgraded_ones(cluster):
    """node2 gets its new agent before its new guard."""
    second = cluster.host(2)
    with undisturbed(cluster):
        second.stop("agentd")
        choose_release(cluster, second, upgraded=True)
        cluster.start_agent(second)
        cluster.wait_until(second.daemons["guard"].ended, 30, "the new agent ends the old guard")
        cluster.start_guard(second)
        wait_until_reported(cluster)
        lead(cluster, cluster.host(3))
        check_commands_on_all_hosts(cluster)
    # The old leader has read the reports that have the new field and the new capability.
    rows = cluster.status()["hosts"]
    assert [(row["version"].endswith("+next"), row["healthy"]) for row in rows] == [
        (True, True), (True, True), (False, True)]
    assert "the next release has received a new message" in log(second, "agentd")
    assert "node3 runs Cierzo" in refused_raise(cluster)


def test_the_level_stays_when_all_hosts_are_upgraded(cluster):
    """node3 gets its new guard while its old agent runs."""
    third = cluster.host(3)
    with undisturbed(cluster):
        lead(cluster, cluster.host(2))
        third.stop("guard", signal.SIGKILL)
        choose_release(cluster, third, upgraded=True)
        cluster.start_guard(third)
        cluster.wait_until(third.daemons["agentd"].ended, 30, "the new guard ends the old agent", poll=0.01)
        cluster.start_agent(third)
        lead(cluster, third)
    assert "to raise it, run: agentctl cluster upgrade" in cluster.agentctl(third, "host", "list")
    assert ask(cluster, "cluster", "upgrade", "--dry-run") == {"previous_format_level": 2, "format_level": 3}
    assert "--yes" in samples.expect_failure(cluster, third, "cluster", "upgrade").errors
    assert cluster.status()["format_level"] == 2 and not any(map(notes, cluster.hosts))


def test_a_host_goes_back_and_leads(cluster):
    primary = Instance(cluster, SAFE).primary()
    with undisturbed(cluster):
        replace_programs(cluster, primary, upgraded=False)
        lead(cluster, primary)
    assert Instance(cluster, SAFE).wait_until_in_sync() == cluster.replica, "it has outlived every agent"
    assert f"{primary.name} runs Cierzo" in refused_raise(cluster)


def test_the_next_release_takes_over_when_the_old_leader_loses_power(cluster):
    safe = Instance(cluster, SAFE)
    primary = safe.primary()
    others = {name: pid for name, pid in qemu_pids().items() if name not in qemu_pids_on(primary)}
    primary.power_cut()
    assert cluster.records.missing() == [] and safe.primary() is cluster.replica.host
    samples.wait_for_state(cluster, "idle", "running")
    assert f"{primary.name} is not online" in refused_raise(cluster)
    cluster.boot(primary)
    wait_until_reported(cluster)
    assert others.items() <= qemu_pids().items()


def test_the_upgrade_is_finished_and_every_leader_keeps_the_new_field(cluster):
    old, = (host for host in cluster.hosts if host.name not in cluster.upgraded)
    with undisturbed(cluster):
        replace_programs(cluster, old, upgraded=True)
        wait_until_reported(cluster)
        assert ask(cluster, "cluster", "upgrade", "--yes") == {"previous_format_level": 2, "format_level": 3}
        assert ask(cluster, "cluster", "upgrade") == {"previous_format_level": 3, "format_level": 3}
        assert "/v1/cluster/upgrade" in cluster.agentctl(cluster.leader(), "audit")
        cluster.changes.wait_for_writes()
        cluster.notes = notes(cluster.leader())
        assert "resource/idle" in cluster.notes
        for host in cluster.hosts:
            lead(cluster, host)
            assert notes(host) == cluster.notes
            assert ask(cluster, "version", host=host)["format_level"] == 3


def test_a_downgraded_agent_refuses_to_start_and_changes_nothing(cluster):
    host = Instance(cluster, SAFE).wait_until_in_sync().host
    with undisturbed(cluster):
        host.stop("agentd")
        before = read_state(host), state_files(host)
        choose_release(cluster, host, upgraded=False)
        host.stop("guard", signal.SIGKILL)
        cluster.start_agent(host)
        assert REFUSAL in wait_for_refusal(cluster, host)
        cluster.changes.wait_for_writes()
        cluster.records.wait_for_writes()
        assert (read_state(host), state_files(host)) == before
        replace_programs(cluster, host, upgraded=True)
        lead(cluster, host)
    assert notes(host) == cluster.notes


def test_a_refusing_host_is_fenced_and_learns_the_level_even_without_its_state(cluster):
    safe = Instance(cluster, SAFE)
    host, replica = safe.primary(), safe.wait_until_in_sync()
    processes, files = qemu_pids_on(host), state_files(host)
    cluster.watch.close()  # It takes a paused VM for a second one.
    replace_programs(cluster, host, upgraded=False, number=signal.SIGKILL)
    assert REFUSAL in wait_for_refusal(cluster, host)
    cluster.wait_until(lambda: SAFE in qemu_pids_on(replica.host), 60, "the VM fails over", poll=0.01)
    assert all(map(guard_memory.paused, processes.values()))

    # The host is reinstalled. First its membership file has the level, and then only its peers do.
    for path in host.directory.glob("cierzo/state/state.db*"):
        path.unlink()
    cluster.start_agent(host)
    assert f"membership/{host.name}, {REFUSAL}" in wait_for_refusal(cluster, host)
    for directory in ("cierzo/membership", "cierzo/state/membership"):
        shutil.rmtree(host.directory / directory)
    # A call that hangs must not delay the exit, or the guard kills the agent, and systemd restarts it.
    host.daemons["libvirtd"].signal(signal.SIGSTOP)
    cluster.start_agent(host)
    assert f"cluster: {REFUSAL}" in wait_for_refusal(cluster, host)
    host.daemons["libvirtd"].signal(signal.SIGCONT)
    assert read_state(host)["catalog"] == [] and state_files(host) == files
    assert all(map(guard_memory.paused, processes.values()))

    replace_programs(cluster, host, upgraded=True)
    lead(cluster, host)
    assert notes(host) == cluster.notes
