"""A router that is a VM leaves a host whose switch port forwards nothing."""

from harness.front import FrontCluster, is_reachable
from harness.network import run

ROUTER = "10.89.0.1"


def test_a_gateway_vm_leaves_a_dead_switch_port():
    with FrontCluster(3) as cluster:
        run("ip", "address", "add", "10.89.0.2/24", "dev", "front")
        cluster.agentctl(cluster.leader(), "network", "add", "inner", "--bridge", "br1",
                         "--cidr", "10.89.0.0/24", "--gateway", ROUTER)
        run("nft", "add table bridge seen { set probes { type ifname; flags dynamic; }; "
            "chain count { type filter hook forward priority 0; "
            f"arp operation reply arp saddr ip {ROUTER} arp daddr ip 0.0.0.0 "
            "add @probes { oifname }; }; }")
        cluster.apply("a", {"interfaces": [{"ip": "10.77.1.10"}, {"ip": ROUTER}]})
        cluster.wait_until(
            lambda: run("nft", "list set bridge seen probes").count("front") >= 2, 30,
            "the gateway has answered both other hosts")
        cluster.in_guest("a", "touch /run/before")
        home = cluster.host(cluster.instance("a")["host"])
        run("nft", f"add rule bridge cuts from iifname front{home.number} drop")
        assert not is_reachable(ROUTER)
        cluster.wait_until(lambda: is_reachable(ROUTER), 90, "the gateway is reachable")
        cluster.wait_until(lambda: cluster.instance("a")["health"] == "passing", 30, "it is healthy")
        cluster.in_guest("a", "test -e /run/before")
