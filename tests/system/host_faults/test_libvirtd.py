"""A killed, hung or missing libvirtd affects no running VM and no other host.

The VMs of its host are reported as unknown, with the reason, until libvirtd answers again.
"""

import os
import signal
import socket
import time

import pytest

from harness.vms import qemu_pids

HANG_SECONDS = 30
NODES = ("p-node-1", "p-node-2", "p-node-3")
MANIFEST = """\
plain:
  p:
    ensure: running
    node: {ips: 10.77.2.11-10.77.2.13, image: mini.qcow2}
    vm_mem: 128 MiB
"""
OTHER = """\
plain:
  q:
    ensure: running
    node: {{ip: 10.77.2.20, image: mini.qcow2}}
    vm_mem: 128 MiB
    pool: [{pool}]
"""


def instances(cluster, host=None):
    """Maps each instance to its row in `agentctl status`."""
    return {row["name"]: row for resource in cluster.status(host)["resources"]
            for row in resource["instances"]}


def has_its_address(row):
    """True if the guest has its address. A refused connection proves that."""
    try:
        socket.create_connection((row["address"], 9), timeout=1).close()
    except ConnectionRefusedError:
        return True
    return False


def all_run(cluster, names=NODES):
    """Waits until every VM is running and its guest is configured."""
    cluster.wait_until(
        lambda: all(has_its_address(instances(cluster)[name]) for name in names)
        and {instances(cluster)[name]["state"] for name in names} == {"running"}, 60,
        "every VM is running")


def snapshot(cluster):
    """Maps each VM to its (pid, incarnation, host), which must not change."""
    pids = qemu_pids()
    rows = instances(cluster)
    return {name: (pids[name], rows[name]["incarnation"], rows[name]["host"]) for name in NODES}


def apply(cluster, host, text, seconds=60):
    manifest = cluster.directory / "manifest.yaml"
    manifest.write_text(text, encoding="utf-8")
    cluster.agentctl(host, "apply", manifest, seconds=seconds)


def host_reason(cluster, name):
    """Returns the problem that status reports for a host."""
    return {row["name"]: row["reason"] for row in cluster.status()["hosts"]}[name]


def resume_libvirtd(host):
    """Continues a stopped libvirtd."""
    host.daemons["libvirtd"].signal(signal.SIGCONT)
    host.daemons["libvirtd"].wake_launcher()


@pytest.fixture(scope="module")
def plain(cluster):
    cluster.start_agents()
    apply(cluster, cluster.leader(), MANIFEST, 120)
    all_run(cluster)
    return cluster


@pytest.fixture(name="victim")
def host_with_vms(plain):
    """A follower that runs at least one VM."""
    leader = plain.leader().name
    names = {instances(plain)[name]["host"] for name in NODES}
    return plain.host(next(name for name in sorted(names) if name != leader))


def test_a_killed_and_restarted_libvirtd_affects_no_vm(plain, victim):
    before = snapshot(plain)
    mine = [name for name in NODES if before[name][2] == victim.name]
    victim.stop("libvirtd", signal.SIGKILL)
    plain.wait_until(lambda: {instances(plain)[name]["state"] for name in mine} == {"unknown"}, 30,
                     "the host's VMs are unknown")
    for name in mine:
        assert victim.name in instances(plain)[name]["reason"]
        assert "hypervisor" in instances(plain)[name]["reason"]
    assert "systemctl status libvirtd" in host_reason(plain, victim.name)
    victim.start_libvirtd()
    all_run(plain)
    assert snapshot(plain) == before
    assert host_reason(plain, victim.name) == ""


def check_until(cluster, host, before, end):
    """Checks until the time `end` that the host's agent answers quickly and no VM changes."""
    while time.monotonic() < end:
        asked = time.monotonic()
        cluster.status(host)
        assert time.monotonic() - asked < 5, "the host's agent answered too slowly"
        assert {name: pid for name, pid in qemu_pids().items() if name in NODES} == {
            name: seen[0] for name, seen in before.items()}
        time.sleep(0.5)  # The poll interval.


def test_a_libvirtd_that_hangs_for_30_seconds_blocks_no_other_host(plain, victim):
    before = snapshot(plain)
    mine = [name for name in NODES if before[name][2] == victim.name]
    others = ", ".join(host.name for host in plain.hosts if host is not victim)
    hung_at = time.monotonic()
    victim.daemons["libvirtd"].signal(signal.SIGSTOP)
    try:
        plain.wait_until(lambda: {instances(plain)[name]["state"] for name in mine} == {"unknown"},
                         HANG_SECONDS, "the host's VMs are unknown")
        for name in mine:
            assert victim.name in instances(plain)[name]["reason"]
        assert {instances(plain)[name]["state"] for name in NODES if name not in mine} <= {
            "running"}

        # A request through the affected host completes on the other hosts.
        apply(plain, victim, OTHER.format(pool=others))
        assert "q-node-1" in qemu_pids()
        assert instances(plain)["q-node-1"]["host"] != victim.name
        check_until(plain, victim, before, hung_at + HANG_SECONDS - 10)
        plain.agentctl(victim, "stop", "q", seconds=60)
        assert "q-node-1" not in qemu_pids()
        check_until(plain, victim, before, hung_at + HANG_SECONDS)
        assert {instances(plain)[name]["state"] for name in mine} == {"unknown"}
    finally:
        resume_libvirtd(victim)
    all_run(plain)
    assert snapshot(plain) == before


def test_a_vm_that_dies_while_libvirtd_hangs_restarts_when_libvirtd_continues(plain, victim):
    before = snapshot(plain)
    name = next(name for name in NODES if before[name][2] == victim.name)
    victim.daemons["libvirtd"].signal(signal.SIGSTOP)
    try:
        os.kill(before[name][0], signal.SIGKILL)
        plain.wait_until(lambda: instances(plain)[name]["state"] != "running", 30,
                         "the VM is no longer reported as running")
        plain.wait_until(lambda: host_reason(plain, victim.name), 30,
                         "status reports the libvirtd failure")
        assert name not in qemu_pids()  # In particular, it must not fail over.
    finally:
        resume_libvirtd(victim)
    plain.wait_until(lambda: name in qemu_pids(), 60, "the VM is restarted")
    all_run(plain)
    after = snapshot(plain)
    assert after[name][2] == victim.name and after[name][1] != before[name][1]
    assert {key: value for key, value in after.items() if key != name} == {
        key: value for key, value in before.items() if key != name}


def test_a_vm_that_dies_while_libvirtd_is_down_restarts_when_libvirtd_returns(plain, victim):
    before = snapshot(plain)
    name = next(name for name in NODES if before[name][2] == victim.name)
    victim.stop("libvirtd", signal.SIGKILL)
    os.kill(before[name][0], signal.SIGKILL)
    plain.wait_until(lambda: instances(plain)[name]["state"] != "running", 30,
                     "the VM is no longer reported as running")
    plain.wait_until(lambda: host_reason(plain, victim.name), 30,
                     "status reports the libvirtd failure")
    # The killed process takes a moment to exit, and must not be taken for the new one.
    plain.wait_until(lambda: name not in qemu_pids(), 30, "the old process has exited")
    victim.start_libvirtd()
    plain.wait_until(lambda: name in qemu_pids(), 60, "the VM is restarted")
    all_run(plain)
    assert snapshot(plain)[name][2] == victim.name


def test_an_agent_that_starts_without_libvirtd_reports_it_and_connects_later(plain, victim):
    before = snapshot(plain)
    mine = [name for name in NODES if before[name][2] == victim.name]
    victim.stop("libvirtd", signal.SIGKILL)
    log = victim.directory / "log" / "agentd.log"
    victim.stop("agentd", signal.SIGKILL)
    log_offset = len(log.read_text(encoding="utf-8"))
    plain.start_agent(victim)
    plain.wait_until(lambda: any(
        "the hypervisor is not responding" in line and " warning " in line
        for line in log.read_text(encoding="utf-8")[log_offset:].splitlines()), 30,
                     "the agent logs a warning")
    plain.wait_until(lambda: "cannot connect to libvirtd at qemu:///system" in host_reason(
        plain, victim.name), 30, "status reports the libvirtd failure")
    assert "systemctl status libvirtd" in host_reason(plain, victim.name)
    rows = instances(plain)
    for name in mine:  # A VM in an unknown state must not fail over.
        assert rows[name]["state"] == "unknown"
        assert victim.name in rows[name]["reason"]
    assert qemu_pids() == {name: seen[0] for name, seen in before.items()}
    victim.start_libvirtd()
    all_run(plain)
    assert snapshot(plain) == before
    apply(plain, plain.leader(), OTHER.format(pool=victim.name).replace("q:", "r:").replace(
        "2.20", "2.21"), 120)
    assert instances(plain)["r-node-1"]["host"] == victim.name
    assert "r-node-1" in qemu_pids()
