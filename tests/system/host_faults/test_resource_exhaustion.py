"""Host faults: a full or read-only disk, no free descriptors, a blocked log, a wall clock jump.

In each case the agent must fail safely and log the cause. The other hosts must continue, and the
host must recover when the fault ends.
"""

import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import time

import pytest

from harness.vms import qemu_pids
from harness.cluster import AGENT_PORT
from harness.samples import apply, manifest, wait_for_state
from harness.waiting import wait_until

HOSTS = 3


def log_of(host):
    return (host.directory / "log" / "agentd.log").read_text(encoding="utf-8", errors="replace")


def state_of(host):
    return host.directory / "cierzo" / "state"


def follower(cluster):
    leader = cluster.leader()
    return next(host for host in reversed(cluster.hosts) if host is not leader)


def ended(cluster, host, seconds=30):
    """Waits until a host's agent exits, and reaps it."""
    daemon = host.daemons["agentd"]
    cluster.wait_until(daemon.ended, seconds, f"the agent of {host.name} has exited")
    host.daemons.pop("agentd").wait()


def wait_until_online(cluster):
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"},
                       60,
                       "all hosts are online")


def start_refused(cluster, host):
    """Starts an agent that is expected to exit, and returns its exit status and stderr."""
    command = [*host.enter, str(cluster.programs / "agentd"), "--config",
               str(host.directory / "cierzo" / "agentd.yaml")]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    return done.returncode, done.stderr


@pytest.fixture(scope="module")
def running(cluster):
    """The running cluster. The last host keeps its state on a separate file system of 3 MiB."""
    small = cluster.hosts[-1]
    state_of(small).mkdir(exist_ok=True)
    small.run("mount", "-t", "tmpfs", "-o", "size=3m", "tmpfs", state_of(small))
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "calm", {"node": "10.77.9.1-10.77.9.2"},
                                              pool=[host.name for host in cluster.hosts[:2]]))
    if cluster.leader() is small:  # The tests need this host as a follower.
        cluster.restart_agent(small)
        cluster.wait_until(lambda: cluster.leader() is not small, 30, "another host is the leader")
        wait_until_online(cluster)
    return cluster


@pytest.fixture(autouse=True)
def restart_ended_agents(running):
    """Starts each test with all agents running, even if the previous test failed."""
    for host in running.hosts:
        if "agentd" in host.daemons and host.daemons["agentd"].ended():
            host.daemons.pop("agentd").wait()
    running.start_agents()
    wait_until_online(running)


def inside(host, path):
    """Returns a path that resolves in the host's mount namespace."""
    return pathlib.Path(f"/proc/{host.pid}/root{path}")


def test_a_second_agent_with_the_same_state_directory_is_refused(running):
    host = running.leader()
    pid = host.daemons["agentd"].pid
    status, output = start_refused(running, host)
    assert status == 2
    assert "is in use by process" in output and "stop that agent" in output, output
    assert running.leader() is host and host.daemons["agentd"].pid == pid


@contextlib.contextmanager
def full(directory):
    """Fills the file system of `directory` for the duration of the block.

    The event journal is held open. Otherwise the agent could free space by deleting it.
    """
    with contextlib.ExitStack() as undo:
        for path in directory.glob("events.db*"):
            undo.enter_context(open(path, "rb"))
        filler = undo.enter_context(open(directory / "filler", "wb", buffering=0))
        undo.callback((directory / "filler").unlink)
        with pytest.raises(OSError, match="No space left"):
            while True:
                filler.write(bytes(4096))
        yield


def test_an_agent_with_a_full_disk_exits_instead_of_acknowledging_a_write(running):
    host, before = running.hosts[-1], qemu_pids()
    leader = running.leader()
    assert leader is not host
    with full(inside(host, state_of(host))):
        # The agent writes only when the catalog changes. The other hosts still form a quorum.
        apply(running, leader, manifest("bare", "more", {"node": "10.77.9.3"}, pool=[leader.name]))
        ended(running, host)
        assert "stopping the agent: cannot write the state" in log_of(host)
        assert "is the disk full or read-only?" in log_of(host)
        assert running.leader() is leader
        assert before.items() <= qemu_pids().items()
    running.start_agent(host)
    wait_until_online(running)
    wait_for_state(running, "more", "running")


def test_a_read_only_state_directory_is_refused_with_the_reason(running):
    host = running.hosts[-1]
    leader = running.leader()
    host.stop("agentd")
    host.run("mount", "-o", "remount,ro", state_of(host))
    status, output = start_refused(running, host)
    assert status == 2
    assert "state" in output and "Read-only file system" in output, output
    assert running.leader() is leader
    host.run("mount", "-o", "remount,rw", state_of(host))
    running.start_agent(host)
    wait_until_online(running)


def cpu_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2]
    return sum(int(field) for field in fields.split()[11:13]) / os.sysconf("SC_CLK_TCK")


def test_a_leader_without_free_descriptors_keeps_leading_and_does_not_spin(running):
    leader, before = running.leader(), qemu_pids()
    term = running.status()["leader"]["term"]
    agent = leader.daemons["agentd"]
    pid = agent.pid
    def limit(soft):
        assert not agent.ended(), \
            f"the agent has exited with {agent.status()}:\n{running.log_tail()}"
        subprocess.run(["prlimit", "--pid", str(pid), f"--nofile={soft}:"], check=True)
    soft = subprocess.run(["prlimit", "--pid", str(pid), "--nofile", "--raw", "--noheadings",
                           "--output", "SOFT"], check=True, capture_output=True,
                          text=True).stdout.strip()
    # Set a limit that allows no new descriptor. It must be at least 16, because poll() rejects more
    # descriptors than the limit and libvirt's event loop would spin. It must also be above the
    # agent's reserved descriptor, as a limit that is reached naturally always is.
    in_use = {int(entry) for entry in os.listdir(f"/proc/{pid}/fd")}
    reserved = max(descriptor for descriptor in in_use
                   if os.path.realpath(f"/proc/{pid}/fd/{descriptor}") == "/dev/null")
    lowest = max(16, reserved + 1)
    assert set(range(lowest)) <= in_use
    limit(lowest)
    try:
        clients = [subprocess.Popen(running.agentctl_command(leader, "status"),
                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                   for _ in range(3)]  # They wait in the listen backlog.
        late = [socket.create_connection((leader.address, AGENT_PORT), 30) for _ in range(3)]
        begin, busy = time.monotonic(), cpu_seconds(pid)
        time.sleep(4)  # The period over which CPU use is measured.
        share = (cpu_seconds(pid) - busy) / (time.monotonic() - begin)
        assert share < 0.3, f"the agent spins at {share:.0%} of a CPU"
        for connection in late:
            while connection.recv(64):  # The greeting, and then the close within 30 s.
                pass
            connection.close()
        others = [host for host in running.hosts if host is not leader]
        for host in others:
            view = running.status(host)
            assert (view.get("leader") or {}).get("name") in (leader.name, None), view
        assert before.items() <= qemu_pids().items()
    finally:
        limit(soft)
    for client in clients:
        assert client.wait(60) is not None
    view = running.status(leader)
    assert (view["leader"]["name"], view["leader"]["term"]) == (leader.name, term)
    assert "too many open files" in log_of(leader).lower()


def test_a_disk_too_full_for_an_overlay_is_reported(running):
    host = running.hosts[0]
    disks = state_of(host) / "disks"
    host.run("mount", "-t", "tmpfs", "-o", "size=16k", "tmpfs", disks)
    try:
        apply(running, running.leader(), manifest("bare", "large", {"node": "10.77.9.5"},
                                                  pool=[host.name]), "--no-wait")
        def reason():
            rows = [row for row in running.status()["resources"] if row["name"] == "large"]
            return "failed to create the disk" in str(rows)
        running.wait_until(reason, 30, "status reports the failed disk creation")
        assert "No space left on device" in log_of(host) + log_of(running.leader())
        assert "large-node-1" not in qemu_pids()
    finally:
        host.run("umount", "--lazy", disks)  # The disk probe may have its file open.
        host.run("rm", "-f", f"{disks}.mounted")  # The agent would wait for the mount.
    wait_for_state(running, "large", "running")


def test_a_wall_clock_jump_has_no_effect(running):
    """The wall clock of one agent jumps an hour forward, and then two days back."""
    host = follower(running)
    leader = running.leader()
    offset = host.directory / "clock"
    offset.write_text("+0\n", encoding="utf-8")
    first = max(row["sequence"] for row in running.events(leader))
    host.stop("agentd")
    host.start("agentd", "env", f"LD_PRELOAD={running.programs / 'libwall_clock.so'}",
               f"WALL_CLOCK={offset}", running.programs / "agentd", "--config",
               host.directory / "cierzo" / "agentd.yaml")
    running.wait_until(lambda: [row for row in running.events(leader) if row["sequence"] > first
                                and "no longer stopped" in row["message"]], 30,
                       "the host is no longer stopped")
    wait_until_online(running)
    maps = pathlib.Path(f"/proc/{host.daemons['agentd'].pid}/maps").read_text(encoding="utf-8")
    assert "libwall_clock" in maps
    last = max(row["sequence"] for row in running.events(leader))
    before = running.status(leader)["leader"], qemu_pids()
    for jump in ("+3600", "-172800", "+0"):
        fresh = offset.with_suffix(".new")
        fresh.write_text(jump + "\n", encoding="utf-8")
        fresh.replace(offset)  # An atomic update.
        end = time.monotonic() + 4  # Two host leases.
        while time.monotonic() < end:
            states = {row["state"] for row in running.status(leader)["hosts"]}
            assert states == {"online"}, (jump, states)
    assert (running.status(leader)["leader"], qemu_pids()) == before
    new_events = [row for row in running.events(leader) if row["sequence"] > last]
    assert [row for row in new_events if row["kind"] in ("leader", "host", "host-lost")] == []
    running.restart_agent(host, signal.SIGKILL)
    wait_until_online(running)


def test_a_blocked_log_does_not_block_the_agent(running):
    """The agent's stderr is a full pipe that is never read."""
    host = follower(running)
    host.stop("agentd")
    read, write = os.pipe()
    command = [*host.enter, str(running.programs / "agentd"), "--config",
               str(host.directory / "cierzo" / "agentd.yaml")]
    os.set_blocking(write, False)
    try:
        while True:
            os.write(write, bytes(4096))
    except BlockingIOError:
        pass
    os.set_blocking(write, True)  # The agent inherits this flag.
    with subprocess.Popen(command, stderr=write, stdin=subprocess.DEVNULL) as process:
        try:
            wait_until_online(running)
            assert process.poll() is None
        finally:
            for pid in [pid for pid in host.processes()
                        if pathlib.Path(f"/proc/{pid}/comm").read_text("utf-8") == "agentd\n"]:
                os.kill(pid, 15)
            wait_until(lambda: process.poll() is not None, 30, "the agent has exited")
    os.close(read)
    os.close(write)
    running.start_agent(host)
    wait_until_online(running)
