"""A guest with three interfaces: DHCP, a static IPv6 address, and one that it manages itself."""

import json

import pytest

from harness import samples
from harness.dhcp import GATEWAY6, DhcpCluster
from harness.front import GATEWAY, is_reachable

VM, STATIC = "a-n-1", "fd00:88::50"
INTERFACES = [{"network": "front", "ip": "dhcp"}, {"ip": STATIC},
              {"network": "front", "ip": "unmanaged"}]


@pytest.fixture(scope="module", name="cluster")
def two_hosts():
    """The guest runs on node1. Its lease is too long to be renewed during the tests."""
    with DhcpCluster(2) as created:
        created.serve()
        created.apply("a", {"interfaces": INTERFACES, "start": "echo $CIERZO_ADDRESS >/tmp/own"},
                      pool=["node1", "node2"])
        created.wait_until(lambda: leased(created), 30, "the status shows the lease")
        yield created


def leased(cluster):
    """The addresses that the status shows for the DHCP interface."""
    return cluster.instance("a")["interfaces"][0]["addresses"]


def assert_connected(cluster):
    """Clients reach both addresses, and the guest can use no other on its DHCP interface."""
    assert is_reachable(leased(cluster)[0]) and is_reachable(STATIC)
    assert "passes" not in cluster.in_guest("a", f"""
        ip address add 10.88.0.99/32 dev eth0
        ping -q -c 1 -W 1 -I 10.88.0.99 {GATEWAY} && echo passes
        ip address del 10.88.0.99/32 dev eth0""")


def test_each_interface_gets_its_address(cluster):
    assert_connected(cluster)
    assert cluster.in_guest("a", "cat /tmp/own").strip() == STATIC
    assert f"default via {GATEWAY6} dev eth1" in cluster.in_guest("a", "ip -6 route")
    assert f"{STATIC} {VM}" in cluster.in_guest("a", "cat /etc/hosts")


def test_the_lease_outlasts_a_live_migration_and_a_restart_of_the_agent(cluster):
    before = leased(cluster)
    cluster.stop_serving()
    cluster.in_guest("a", "ip address add 10.99.0.7/24 dev eth2")
    cluster.agentctl(cluster.leader(), "migrate", VM, "--to", "node2")
    assert_connected(cluster)
    # One of two hosts has no quorum. Until it notices, it shows the state from before the restart.
    cluster.host(2).stop("agentd")
    cluster.wait_until(lambda: cluster.status(cluster.host(1))["local_view"], 30,
                       "the leader has stepped down")
    cluster.start_agent(cluster.host(2))
    cluster.wait_until_online()
    cluster.wait_until(lambda: cluster.instance("a")["interfaces"][2]["guest_addresses"], 30,
                       "the status shows what the guest says of its unmanaged interface")
    assert f"{before[0]},{STATIC},(10.99.0.7)" in cluster.agentctl(cluster.leader(), "status", "a")
    assert_connected(cluster)


def test_a_vlan_on_a_bridge_that_does_not_filter_is_refused(cluster):
    role = {"image": "mini.qcow2", "interfaces": [{"network": "front", "ip": "dhcp", "vlan": 20}]}
    text = json.dumps({"generic": {"b": {"ensure": "running", "n": role}}})
    failed = samples.expect_failure(cluster, cluster.leader(), "apply",
                                    samples.write(cluster, "b.yaml", text))
    assert "b.yaml:1:" in failed.errors and "br1 does not filter VLANs" in failed.errors
    assert samples.resource(cluster, "b") is None
