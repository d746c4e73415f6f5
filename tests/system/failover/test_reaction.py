"""The cluster's reaction when a QEMU process dies, or when an agent is killed or stopped.

The timeouts are generous. tests/bench/reaction measures the speed.
"""

import os
import signal

import pytest

from harness.vms import disks, qemu_pids

NODES = ("p-node-1", "p-node-2", "p-node-3")
MANIFEST = """\
plain:
  p:
    ensure: running
    node: {ips: 10.77.2.11-10.77.2.13, image: mini.qcow2}
    vm_mem: 128 MiB
"""


def instances(cluster, host=None):
    """Maps each instance to its row in `agentctl status`."""
    return {row["name"]: row for resource in cluster.status(host)["resources"]
            for row in resource["instances"]}


def host_state(cluster, name):
    """Returns the state of a host in `agentctl status`."""
    return {row["name"]: row["state"] for row in cluster.status()["hosts"]}[name]


def all_run(cluster):
    """Waits until every VM is running, and returns the incarnations of that same status.

    A second query could fall between the return of a restarted agent and its first report.
    """
    def incarnations():
        rows = instances(cluster)
        return ({row["state"] for row in rows.values()} == {"running"}
                and sorted(qemu_pids()) == sorted(NODES)
                and {name: row["incarnation"] for name, row in rows.items()})
    return cluster.wait_until(incarnations, 60, "every VM is running")


@pytest.fixture(scope="module")
def plain(cluster):
    cluster.start_agents()
    manifest = cluster.directory / "plain.yaml"
    manifest.write_text(MANIFEST, encoding="utf-8")
    cluster.agentctl(cluster.leader(), "apply", manifest, seconds=120)
    all_run(cluster)
    return cluster


@pytest.fixture(autouse=True)
def before(plain):
    """Waits until all VMs are running, and returns their pids and incarnations."""
    return {"incarnations": all_run(plain), "pids": qemu_pids()}


def test_a_killed_vm_restarts_on_its_disk_and_no_other_vm_is_affected(
        plain, before):
    victim = "p-node-2"
    disk = disks(before["pids"][victim])
    host = instances(plain)[victim]["host"]
    assert len(disk) == 1
    os.kill(before["pids"][victim], signal.SIGKILL)
    plain.wait_until(lambda: qemu_pids().get(victim, before["pids"][victim])
                     != before["pids"][victim], 20, "the VM has a new process", poll=0.02)
    after = all_run(plain)
    assert disks(qemu_pids()[victim]) == disk
    assert instances(plain)[victim]["host"] == host
    assert after[victim] != before["incarnations"][victim]
    for name in NODES:
        if name != victim:
            assert qemu_pids()[name] == before["pids"][name]
            assert after[name] == before["incarnations"][name]


def test_a_killed_vm_is_detected_while_libvirtd_hangs(plain, before):
    """The agent learns of the exit from the kernel."""
    victim = "p-node-1"
    host = plain.host(instances(plain)[victim]["host"])
    libvirtd = host.daemons["libvirtd"]
    libvirtd.signal(signal.SIGSTOP)
    try:
        os.kill(before["pids"][victim], signal.SIGKILL)
        # This timeout is shorter than the detection of a hung libvirtd.
        plain.wait_until(lambda: instances(plain)[victim]["state"] != "running", 3,
                         f"{victim} is no longer reported as running", poll=0.02)
    finally:
        libvirtd.signal(signal.SIGCONT)
        libvirtd.wake_launcher()
    plain.wait_until(lambda: qemu_pids().get(victim, before["pids"][victim])
                     != before["pids"][victim], 60, "the VM has a new process")


def test_killing_the_leader_agent_affects_no_vm(plain, before):
    leader = plain.leader()
    term = plain.status()["leader"]["term"]
    plain.restart_agent(leader, signal.SIGKILL)
    plain.wait_until(lambda: plain.status()["leader"]["term"] > term, 10, "a new term begins")
    plain.wait_until(lambda: host_state(plain, leader.name) == "online", 10, "the host is online")
    assert all_run(plain) == before["incarnations"]
    assert qemu_pids() == before["pids"]


def test_killing_a_follower_agent_affects_neither_the_term_nor_any_vm(plain, before):
    leader = plain.leader()
    term = plain.status()["leader"]["term"]
    other = next(host for host in plain.hosts if host is not leader)
    plain.restart_agent(other, signal.SIGKILL)
    plain.wait_until(lambda: host_state(plain, other.name) == "online", 10, "the host is online")
    assert all_run(plain) == before["incarnations"]
    assert plain.status()["leader"]["term"] == term
    assert qemu_pids() == before["pids"]


def test_a_stopped_leader_hands_over_and_its_vms_keep_running(plain, before):
    leader = plain.leader()
    leader.stop("agentd", signal.SIGTERM)
    # The leader releases its lease, so the others need not wait for its expiry.
    plain.wait_until(lambda: plain.leader() is not leader, 10, "another host is the leader")
    plain.wait_until(lambda: host_state(plain, leader.name) == "stopped", 10,
                     "the host is reported as stopped")
    assert qemu_pids() == before["pids"]
    plain.start_agent(leader)
    plain.wait_until(lambda: host_state(plain, leader.name) == "online", 30, "the host is online")
    assert all_run(plain) == before["incarnations"]
    assert qemu_pids() == before["pids"]
