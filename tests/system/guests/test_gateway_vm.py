"""A router that is a VM leaves a host whose switch port forwards nothing."""

import contextlib

import pytest

from harness.front import FrontCluster, is_reachable
from harness.network import run

ROUTER, NEIGHBOR = "10.89.0.1", "10.89.0.10"
ROLE = {"interfaces": [{"ip": "10.77.1.10"}, {"ip": ROUTER}]}


@contextlib.contextmanager
def cluster_with_router(role):
    """Yields a cluster whose resource `a` is the gateway, and has answered all other hosts."""
    with FrontCluster(3) as cluster:
        run("ip", "address", "add", "10.89.0.2/24", "dev", "front")
        cluster.agentctl(cluster.leader(), "network", "add", "inner", "--bridge", "br1",
                         "--cidr", "10.89.0.0/24", "--gateway", ROUTER)
        run("nft", "add table bridge seen { set probes { type ifname; flags dynamic; }; "
            "chain count { type filter hook forward priority 0; "
            f"arp operation reply arp saddr ip {ROUTER} arp daddr ip 0.0.0.0 "
            "add @probes { oifname }; }; }")
        cluster.apply("a", role)
        cluster.wait_until(
            lambda: run("nft", "list set bridge seen probes").count("front") >= 2, 30,
            "the gateway has answered both other hosts")
        yield cluster


def kill_port_and_await_router(cluster, seconds):
    home = cluster.host(cluster.instance("a")["host"])
    run("nft", f"add rule bridge cuts from iifname front{home.number} drop")
    assert not is_reachable(ROUTER)
    cluster.wait_until(lambda: is_reachable(ROUTER), seconds, "the gateway is reachable")
    cluster.wait_until(lambda: cluster.instance("a")["health"] == "passing", 30, "it is healthy")


def test_a_gateway_vm_leaves_a_dead_switch_port():
    with cluster_with_router(ROLE) as cluster:
        cluster.in_guest("a", "touch /run/before")
        kill_port_and_await_router(cluster, 90)
        cluster.in_guest("a", "test -e /run/before")


@pytest.mark.parametrize("disk", [{}, {"stateful": True, "disk_mode": "replicated"}],
                         ids=["stateless", "replicated"])
def test_a_gateway_vm_that_cannot_be_live_migrated_restarts_elsewhere(disk):
    with cluster_with_router(ROLE | disk) as cluster:
        # A VM that waits for a restart with new settings cannot be live-migrated.
        cluster.apply("a", ROLE | disk, vm_mem="120 MiB", update="manual")
        home = cluster.instance("a")["host"]
        cluster.apply("b", {"ip": NEIGHBOR})
        if cluster.instance("b")["host"] != home:
            cluster.agentctl(cluster.leader(), "migrate", "b-n-1", "--to", home, seconds=90)
        cluster.apply("b", {"ip": NEIGHBOR}, vm_mem="120 MiB", update="manual")
        cluster.in_guest("a", "touch /run/before; echo rule 1 >/data/rules")
        kill_port_and_await_router(cluster, 150)
        cluster.in_guest("a", "test ! -e /run/before")
        if disk:
            assert cluster.in_guest("a", "cat /data/rules") == "rule 1\n"
        cluster.wait_until(lambda: is_reachable(NEIGHBOR), 120, "the other VM of its host follows")
