"""The agents' real probes find the host with a faulty network, and not one that is only busy."""

import signal
import socket
import time

import pytest

from harness import hardware
from harness.cluster import Cluster
from harness.network import port, run

DETECTION_SECONDS = 15  # A fault would be marked by then.


@pytest.fixture
def cluster():
    with Cluster(hosts=3) as created:
        created.start_agents()
        created.wait_until_online()
        created.make_leader(created.host(1))
        yield created


def marks(cluster):
    return {row["name"]: row["degraded"] for row in cluster.status(cluster.host(2))["hosts"]
            if row.get("degraded")}


@pytest.mark.parametrize("fault, kind", [(hardware.packet_loss, "packet_loss"),
                                          (hardware.small_mtu, "mtu")])
def test_a_faulty_leader_is_marked_and_replaced(cluster, fault, kind):
    with fault(cluster, cluster.host(1)):
        found = cluster.wait_until(lambda: marks(cluster), 40, "a host is degraded", poll=1)
        assert found == {"node1": kind}
        # The answer to node1 is larger than the MTU.
        cluster.wait_until(
            lambda: (cluster.status(cluster.host(1)).get("leader") or {}).get("name")
            in ("node2", "node3"), 20, "node1 shows another leader", poll=1)


def test_a_flooded_link_marks_nobody(cluster):
    host = cluster.host(3)
    run("tc", "qdisc", "add", "dev", port(host.number), "root", "tbf", "rate", "10mbit",
        "burst", "4k", "latency", "10ms")
    until = time.monotonic() + DETECTION_SECONDS
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        while time.monotonic() < until:
            for _ in range(4):
                sender.sendto(bytes(1400), (str(host.address), 9))
            time.sleep(0.002)  # That is about twice the link's rate.
    assert "dropped 0," not in run("tc", "-s", "qdisc", "show", "dev", port(host.number))
    assert marks(cluster) == {}


def test_an_agent_without_cpu_time_marks_nobody(cluster):
    until = time.monotonic() + DETECTION_SECONDS
    while time.monotonic() < until:
        for number in (signal.SIGSTOP, signal.SIGCONT):
            cluster.host(3).daemons["agentd"].signal(number)
            time.sleep(0.8)  # The host becomes unreachable each time.
    assert marks(cluster) == {}
