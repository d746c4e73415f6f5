"""With two cluster links, the loss of either one causes no election and pauses no VM.

The cluster starts with one link and gets the second while it runs. The tests run in order.
"""

import pathlib
import re
import time

import pytest

from harness import samples
from harness.cluster import Cluster
from harness.network import run
from harness.vms import qemu_pids, qemu_pids_on

OUTAGE_SECONDS = 20  # Ten host leases, and twice the lifetime of a report on a link.
MIB = 1024 * 1024


@pytest.fixture(scope="module", name="cluster")
def cluster_with_two_networks():
    """Three hosts with one VM each. Migration and replication prefer link 1."""
    with Cluster(types=[samples.TYPES], links=2,
                 settings="migration: {link: 1}\nreplication: {link: 1}") as created:
        created.listed_links = 1
        created.start_agents()
        samples.apply(created, created.leader(),
                      samples.manifest("bare", "idle", {"node": "10.77.9.1-10.77.9.3"}))
        assert all(qemu_pids_on(host) for host in created.hosts)
        yield created


def link_states(cluster):
    """The states of each host's links, such as "up down"."""
    return [" ".join(link["state"] for link in row["links"]) for row in cluster.status()["hosts"]]


def wait_for_links(cluster, *states):
    cluster.wait_until(lambda: link_states(cluster) == list(states), 30, f"the links are {states}")


def paused_vms():
    """The VMs whose process is stopped, as by the guard."""
    def state(pid):
        return pathlib.Path(f"/proc/{pid}/stat").read_text("utf-8").rpartition(")")[2].split()[0]
    return [name for name, pid in qemu_pids().items() if state(pid) == "T"]


def metrics(host):
    return host.run("/usr/bin/python3", "-c", "import urllib.request as r; print(r.urlopen("
                    "'http://127.0.0.1:7480/metrics').read().decode())")


def history(cluster):
    """What an election or a pause would change. A resumed VM has a new incarnation."""
    changes = [re.search(r"^cierzo_leader_changes_total .*", metrics(host), re.MULTILINE)[0]
               for host in cluster.hosts]
    vms = {name: row["incarnation"] for name, row in samples.instances(cluster, "idle").items()}
    return cluster.status()["leader"], changes, vms, qemu_pids()


def expect_no_pause(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert paused_vms() == []
        time.sleep(0.1)


def received_bytes(host):
    """The bytes that the host has received on each link."""
    rows = dict(line.split(":") for line in host.run("cat", "/proc/net/dev").splitlines()[2:])
    by_name = {name.strip(): int(row.split()[0]) for name, row in rows.items()}
    return by_name["up0"], by_name["up1"]


def test_a_wrong_address_is_refused(cluster):
    leader = cluster.leader()
    failed = samples.expect_failure(cluster, leader, "host", "set", leader.name,
                                    "--address", "10.77.0.99")
    assert f"cannot reach the agent of {leader.name} at 10.77.0.99" in failed.errors
    failed = samples.expect_failure(cluster, leader, "host", "set", leader.name,
                                    "--address", "typo.invalid")
    assert "cannot reach the agent" in failed.errors
    assert leader.address in cluster.agentctl(leader, "host", "list")


def test_a_link_is_added_while_the_cluster_runs(cluster):
    before = history(cluster)
    for host in cluster.hosts:
        cluster.agentctl(cluster.host(2), "host", "set", host.name,
                         "--address", ",".join(host.addresses))
    expect_no_pause(5)
    wait_for_links(cluster, "up up", "up up", "up up")
    assert history(cluster) == before


@pytest.mark.parametrize("link, states", [(0, "down up"), (1, "up down")])
def test_a_switch_fails(cluster, link, states):
    before = history(cluster)
    cluster.switch.cut_link(link)
    try:
        expect_no_pause(OUTAGE_SECONDS)
        assert link_states(cluster) == [states] * 3
        assert f"{link} down on 3 hosts" in cluster.agentctl(cluster.host(3), "status")
        assert f'cierzo_link_up{{peer="node1",link="{link}"}} 0' in metrics(cluster.host(3))
        cluster.agentctl(cluster.host(3), "host", "drain", "node3", "--dry-run")
    finally:
        cluster.switch.heal()
    wait_for_links(cluster, "up up", "up up", "up up")
    assert history(cluster) == before


def test_the_leaders_cable_fails_and_an_agent_restarts_meanwhile(cluster):
    cluster.make_leader(cluster.host(1))
    before = history(cluster)
    cluster.switch.cut_link(0, 1)
    try:
        wait_for_links(cluster, "down up", "up up", "up up")
        assert history(cluster) == before
        cluster.restart_agent(cluster.host(2), 9)  # Its configuration lists only link 0.
        expect_no_pause(5)
        assert history(cluster)[2:] == before[2:]
        wait_for_links(cluster, "down up", "up up", "up up")
    finally:
        cluster.switch.heal()
    wait_for_links(cluster, "up up", "up up", "up up")


def test_a_migration_takes_another_link_if_a_firewall_blocks_its_port(cluster):
    home = samples.instances(cluster, "idle")["idle-node-1"]["host"]
    run("nft", "add rule bridge cuts pair ip daddr 192.168.78.0/24 tcp dport 7700-7899 drop")
    try:
        cluster.agentctl(cluster.leader(), "migrate", "idle-node-1", seconds=120)
    finally:
        cluster.switch.heal()
    assert samples.instances(cluster, "idle")["idle-node-1"]["host"] != home
    assert not [event for event in cluster.events(cluster.leader())
                if "failed to" in event["message"]]
    cluster.agentctl(cluster.leader(), "migrate", "idle-node-1", "--to", home, seconds=120)


def test_migration_and_replication_use_their_link(cluster):
    def total():
        return [sum(link) for link in zip(*(received_bytes(host) for host in cluster.hosts))]

    def replica_connections():
        return [line for host in cluster.hosts
                for line in host.run("ss", "-Htn", "dport >= :7700 and dport <= :7899").splitlines()
                if line.startswith("ESTAB")]

    before = total()
    cluster.agentctl(cluster.host(1), "host", "drain", "node3", "--yes", seconds=120)
    first, second = (now - then for now, then in zip(total(), before))
    assert second > 10 * MIB > first
    cluster.agentctl(cluster.host(1), "host", "undrain", "node3")

    samples.apply(cluster, cluster.leader(),
                  samples.manifest("bare", "safe", {"node": "10.77.9.9"}, disk_mode="replicated"))

    def is_in_sync_over(network):
        row = samples.instances(cluster, "safe")["safe-node-1"]
        return row["replication"]["state"] == "in_sync" and any(
            network in line for line in replica_connections())

    cluster.wait_until(lambda: is_in_sync_over("192.168.78."), 60, "the replica uses link 1")
    assert not is_in_sync_over("10.77.0.")
    cluster.switch.cut_link(1)
    try:
        cluster.wait_until(lambda: is_in_sync_over("10.77.0."), 90, "the replica uses link 0")
    finally:
        cluster.switch.heal()


def test_the_loss_of_both_links_still_fences_a_host(cluster):
    host = next(candidate for candidate in cluster.hosts if qemu_pids_on(candidate))
    for link in (0, 1):
        cluster.switch.cut_link(link, host.number)
    cluster.wait_until(paused_vms, 5, f"the guard of {host.name} pauses its VMs")
