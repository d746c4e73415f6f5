"""A VM that clients cannot reach is not healthy, and is never restarted for that.

The tests share one VM on two hosts, and run in order. Its health check needs the gateway.
"""

import pytest

from harness.front import GATEWAY, FrontCluster, is_reachable
from harness.network import run

ADDRESS = "10.88.0.10"
CHECK = {"run": f"ping -c1 -W1 {GATEWAY}", "interval": "1s", "failure_threshold": 2}
HISTORY = "cat /proc/sys/kernel/random/boot_id /data/starts"


@pytest.fixture(scope="module", name="cluster")
def two_hosts():
    """The cluster with the resource `a`. No test may reboot its guest or run its start again."""
    with FrontCluster(2) as created:
        created.apply("a", {"ip": ADDRESS, "start": "echo start >>/data/starts", "health_check": CHECK})
        created.history = created.in_guest("a", HISTORY)
        assert is_reachable(ADDRESS)
        yield created


def wait_for_fault(cluster, text):
    """Waits until the status says that the VM is unreachable, and why."""
    cluster.wait_until(lambda: text in cluster.instance("a")["reason"], 60, text, poll=0.5)
    row = cluster.instance("a")
    assert (row["health"], row["reason_code"]) == ("failing", "network_fault")


def wait_for_recovery(cluster):
    """Waits until the VM serves again, and checks that it has been left alone."""
    cluster.wait_until(lambda: cluster.instance("a")["health"] == "passing"
                       and is_reachable(ADDRESS), 90, "the VM is reachable", poll=0.5)
    assert cluster.in_guest("a", HISTORY) == cluster.history


def test_a_second_holder_of_the_address_is_named(cluster):
    run("ip", "address", "add", f"{ADDRESS}/32", "dev", "front")
    try:
        wait_for_fault(cluster, f"uses its address {ADDRESS}")
    finally:
        run("ip", "address", "delete", f"{ADDRESS}/32", "dev", "front")
    wait_for_recovery(cluster)


def test_a_host_that_has_the_address_of_its_vm_is_reported(cluster):
    home = cluster.host(cluster.instance("a")["host"])
    home.run("ip", "address", "add", f"{ADDRESS}/32", "dev", "br1")
    try:
        wait_for_fault(cluster, f"its host uses its address {ADDRESS}")
    finally:
        home.run("ip", "address", "delete", f"{ADDRESS}/32", "dev", "br1")
        run("ip", "neighbor", "flush", "dev", "front")
    wait_for_recovery(cluster)


def test_a_guest_that_loses_its_address_is_reported(cluster):
    cluster.in_guest("a", "ip -4 address flush dev eth0")
    wait_for_fault(cluster, f"does not answer at {ADDRESS}")
    cluster.in_guest("a", f"ip address add {ADDRESS}/24 dev eth0")
    wait_for_recovery(cluster)


def test_vms_stay_while_no_host_has_an_uplink_and_then_move(cluster):
    home = cluster.host(cluster.instance("a")["host"])
    other = next(host for host in cluster.hosts if host is not home)
    for host in cluster.hosts:
        run("ip", "link", "set", f"front{host.number}", "down")
    wait_for_fault(cluster, f"on {home.name}, the uplink up1 of the bridge br1 is down")
    row = next(row for row in cluster.status()["hosts"] if row["name"] == home.name)
    assert not row["healthy"] and "up1" in row["reason"]

    run("ip", "link", "set", f"front{other.number}", "up")
    wait_for_recovery(cluster)
    assert cluster.instance("a")["host"] == other.name
    cluster.apply("b", {"ip": "10.88.0.11"}, pool=[home.name, other.name])
    assert is_reachable("10.88.0.11")
    assert not [row for row in cluster.events(other)
                if "b-n-1" in row["message"] and home.name in row["message"]]
    cluster.agentctl(other, "delete", "b", "--yes", seconds=90)
    run("ip", "link", "set", f"front{home.number}", "up")


def test_a_switch_port_that_forwards_nothing_is_found_by_the_gateway(cluster):
    home = cluster.host(cluster.instance("a")["host"])
    port = f"front{home.number}"
    run("nft", f"add rule bridge cuts from iifname {port} drop")  # The carrier stays.
    cluster.wait_until(lambda: cluster.instance("a")["host"] != home.name, 90, "the VM has moved")
    wait_for_recovery(cluster)
