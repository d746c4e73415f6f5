"""The packet filter of labs: seats of several VMs, several labs, and hosts whose nft fails."""

import json
import pathlib
import signal

import pytest

from harness import samples
from harness.cluster import REPOSITORY, SOCKET

HOSTS = 2
MANIFEST = """\
lab:
  pairs:
    ensure: running
    roster: [ana, ben]
    ips: 10.77.6.10-10.77.6.19
    image: mini.qcow2
    vm_mem: 128 MiB
    disk_mode: local
    roles: {db: {pool: [node1]}, desk: {pool: [node2]}}
  open:
    {ensure: running, seats: 2, ips: 10.77.7.10-10.77.7.19, image: mini.qcow2, vm_mem: 128 MiB,
     disk_mode: local, isolate_seats: false}
"""
LATER = """\
lab:
  later:
    {ensure: running, seats: 1, ips: 10.77.8.10, image: mini.qcow2, vm_mem: 128 MiB, pool: [node1]}
"""
OPEN = {"open-vm-student1", "open-vm-student2"}


@pytest.fixture(scope="module", autouse=True)
def labs(cluster):
    """An isolated lab whose seats span both hosts, and a lab without isolation."""
    cluster.start_agents()
    samples.apply(cluster, cluster.leader(), MANIFEST)


def reached_by(cluster, instance):
    """The other instances that answer the pings of this one."""
    names = {row["address"]: row["name"] for resource in cluster.status()["resources"]
             for row in resource["instances"] if row["name"] != instance}
    answered = cluster.agentctl(cluster.host(2), "exec", instance, "--", "sh", "-c", f"""
        for to in {" ".join(names)}; do ping -q -c 1 -W 2 $to >/dev/null && echo $to & done; wait""")
    return {names[address] for address in answered.split()}


def test_only_the_seats_of_isolated_labs_are_blocked(cluster):
    assert reached_by(cluster, "pairs-desk-ana") == {"pairs-db-ana", *OPEN}
    assert "open-vm-student2" in reached_by(cluster, "open-vm-student1")


def test_host_without_nft_starts_no_seat_and_disconnects_its_own(cluster):
    host = cluster.host(1)
    host.run("mount", "--bind", "/bin/false", "/usr/sbin/nft")
    samples.apply(cluster, cluster.host(2), LATER, "--no-wait")
    cluster.wait_until(lambda: "cannot load its packet filter" in json.dumps(cluster.status()), 30,
                       "the start is refused")
    cluster.wait_until(lambda: not reached_by(cluster, "pairs-db-ana"), 30, "it is disconnected")
    assert "later-vm-student1" not in host.virsh("list", "--name")
    host.run("umount", "/usr/sbin/nft")
    samples.wait_for_state(cluster, "later", "running")


def test_restarted_agent_rebuilds_the_rules_and_a_later_lab_is_blocked(cluster):
    host = cluster.host(1)
    host.stop("agentd", signal.SIGKILL)
    host.run("nft", "flush", "ruleset")
    cluster.start_agent(host)
    cluster.wait_until(lambda: "to_seat" in host.run("nft", "list", "ruleset"), 30, "rules are back")
    samples.wait_for_state(cluster, "pairs", "running")
    assert reached_by(cluster, "pairs-db-ana") == {"pairs-desk-ana", *OPEN}
    assert reached_by(cluster, "later-vm-student1") == OPEN


def test_the_saved_rules_return_without_the_agent(cluster):
    """The script of cierzo-filter.service runs until the host ends, so this test is the last."""
    host = cluster.host(1)
    host.stop("agentd")
    host.start("keep-filter", REPOSITORY / "agent/package/keep-filter",
               pathlib.Path(SOCKET).with_suffix(".nft"))
    for _ in ("before its monitor listens", "afterward"):
        host.run("nft", "flush", "ruleset")
        cluster.wait_until(lambda: "from_czs" in host.run("nft", "list", "ruleset"), 30,
                           "the rules of the seats are back")
    cluster.start_agent(host)
    samples.wait_for_state(cluster, "pairs", "running")
