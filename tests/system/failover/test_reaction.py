"""What happens to a machine, or to an agent, and how the cluster answers it: a hypervisor process that
dies, an agent that is killed or stopped. How fast is measured in tests/bench/reaction; here the
deadlines are generous, and what counts is what is done.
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
    """Name -> row of `agentctl status`."""
    return {row["name"]: row for resource in cluster.status(host)["resources"]
            for row in resource["instances"]}


def host_state(cluster, name):
    """What the cluster says of a host: alive, suspect, lost or held."""
    return {row["name"]: row["state"] for row in cluster.status()["hosts"]}[name]


def all_run(cluster):
    cluster.wait_until(
        lambda: {row["state"] for row in instances(cluster).values()} == {"running"}
        and sorted(qemu_pids()) == sorted(NODES), 60, "every machine runs")


def incarnations(cluster):
    return {name: row["incarnation"] for name, row in instances(cluster).items()}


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
    """Every test begins with a cluster at rest; returns what runs then."""
    all_run(plain)
    return {"pids": qemu_pids(), "incarnations": incarnations(plain)}


def test_a_hypervisor_that_is_killed_runs_again_on_its_disk_and_the_others_are_left_alone(
        plain, before):
    victim = "p-node-2"
    disk = disks(before["pids"][victim])
    host = instances(plain)[victim]["host"]
    assert len(disk) == 1
    os.kill(before["pids"][victim], signal.SIGKILL)
    plain.wait_until(lambda: qemu_pids().get(victim, before["pids"][victim])
                     != before["pids"][victim], 20, "another process runs the machine", poll=0.02)
    all_run(plain)
    assert disks(qemu_pids()[victim]) == disk
    assert instances(plain)[victim]["host"] == host
    assert instances(plain)[victim]["incarnation"] != before["incarnations"][victim]
    for name in NODES:
        if name != victim:
            assert qemu_pids()[name] == before["pids"][name]
            assert incarnations(plain)[name] == before["incarnations"][name]


def test_a_death_is_told_while_the_domain_still_stands_in_libvirt_s_list(plain, before):
    """The kernel says it: that libvirtd cannot be asked just now changes nothing."""
    victim = "p-node-1"
    host = plain.host(instances(plain)[victim]["host"])
    libvirtd = host.daemons["libvirtd"]
    libvirtd.signal(signal.SIGSTOP)
    try:
        os.kill(before["pids"][victim], signal.SIGKILL)
        # Well before anybody could find out that libvirtd hangs, which takes seconds.
        plain.wait_until(lambda: instances(plain)[victim]["state"] != "running", 3,
                         f"{victim} is known to be dead", poll=0.02)
    finally:
        libvirtd.signal(signal.SIGCONT)
        libvirtd.wake_launcher()
    plain.wait_until(lambda: qemu_pids().get(victim, before["pids"][victim])
                     != before["pids"][victim], 60, "another process runs the machine")


def test_every_machine_of_a_host_at_once(plain, before):
    for pid in before["pids"].values():
        os.kill(pid, signal.SIGKILL)
    plain.wait_until(lambda: set(qemu_pids()) == set(NODES)
                     and not set(qemu_pids().values()) & set(before["pids"].values()), 60,
                     "all of them run again")


def test_the_leader_s_agent_is_killed_and_no_machine_notices(plain, before):
    leader = plain.leader()
    term = plain.status()["leader"]["term"]
    plain.restart_agent(leader, signal.SIGKILL)
    plain.wait_until(lambda: plain.status()["leader"]["term"] > term, 10, "a later term began")
    plain.wait_until(lambda: host_state(plain, leader.name) == "online", 10, "it is back")
    all_run(plain)
    assert qemu_pids() == before["pids"]
    assert incarnations(plain) == before["incarnations"]


def test_another_agent_is_killed_and_nobody_else_notices(plain, before):
    leader = plain.leader()
    term = plain.status()["leader"]["term"]
    other = next(host for host in plain.hosts if host is not leader)
    plain.restart_agent(other, signal.SIGKILL)
    plain.wait_until(lambda: host_state(plain, other.name) == "online", 10, "it is back")
    all_run(plain)
    assert plain.status()["leader"]["term"] == term
    assert qemu_pids() == before["pids"]
    assert incarnations(plain) == before["incarnations"]


def test_a_leader_that_is_stopped_hands_over_and_is_held(plain, before):
    leader = plain.leader()
    leader.stop("agentd", signal.SIGTERM)
    # The others need not wait until its lease ends: it released it.
    plain.wait_until(lambda: plain.leader() is not leader, 10, "another host leads")
    plain.wait_until(lambda: host_state(plain, leader.name) == "stopped", 10, "its host is held")
    assert qemu_pids() == before["pids"]
    plain.start_agent(leader)
    plain.wait_until(lambda: host_state(plain, leader.name) == "online", 30, "it is back")
    all_run(plain)
    assert qemu_pids() == before["pids"]
    assert incarnations(plain) == before["incarnations"]
