"""Bridges that are recreated or missing on a host. A guest cannot notice that it is detached."""

import signal

import pytest

from harness import samples
from harness.vms import qemu_pids_on
from harness.cluster import Cluster

NAME, OTHER = "mine-node-1", "late-node-1"
LATE = "{name: late, cidr: 10.88.0.0/16, bridge: br7}"
# The effect of `systemctl restart networking` with ifupdown.
RECREATE_BRIDGE = """\
set -e
mac=$(cat /sys/class/net/br0/address)
address=$(ip -o -4 address show dev br0 | awk '{print $4}')
up=$(ls /sys/class/net/br0/brif | grep -v ^cz)
ip link del br0
ip link add br0 type bridge stp_state 0 forward_delay 0 mcast_snooping 0
ip link set br0 address "$mac" up
ip link set "$up" master br0 up
ip address add "$address" dev br0
"""


class Bridged(Cluster):
    """A cluster with a second network, whose bridge does not exist at first."""

    def configuration(self, host):
        text = super().configuration(host)
        return text.replace("networks:\n", f"networks:\n  - {LATE}\n")


@pytest.fixture(scope="module")
def cluster():
    with Bridged(hosts=1, types=[samples.TYPES]) as created:
        created.start_agents()
        samples.apply(created, created.leader(),
                      samples.manifest("bare", "mine", {"node": "10.77.9.1"}))
        yield created


def on_bridge(host, bridge):
    """Returns the VM interfaces that are attached to a bridge."""
    return [name for name in host.run("ls", f"/sys/class/net/{bridge}/brif").split()
            if name.startswith("czv")]


def test_a_vm_is_reattached_to_a_recreated_bridge(cluster):
    host = cluster.host(1)
    assert len(on_bridge(host, "br0")) == 1
    before = qemu_pids_on(host)[NAME]
    agent = host.daemons["agentd"]
    agent.signal(signal.SIGSTOP)  # Its repair must not precede the check of the fault.
    try:
        host.run("sh", "-c", RECREATE_BRIDGE)
        assert not on_bridge(host, "br0")
    finally:
        agent.signal(signal.SIGCONT)
        agent.wake_launcher()
    cluster.wait_until(lambda: on_bridge(host, "br0"), 30, "the VM is attached to the bridge")
    assert qemu_pids_on(host)[NAME] == before


def test_a_vm_waits_for_a_missing_bridge(cluster):
    host = cluster.host(1)
    text = samples.manifest("bare", "late", {"node": "10.88.9.1"})
    samples.apply(cluster, host, text, "--no-wait", name="late.yaml")
    cluster.wait_until(lambda: "the bridge br7 does not exist" in
                       samples.instances(cluster, "late")[OTHER]["reason"], 30,
                       "status reports the missing network")
    host.run("sh", "-c", "ip link add br7 type bridge && ip link set br7 up")
    cluster.wait_until(lambda: OTHER in qemu_pids_on(host), 30, "the VM has started")
    assert len(on_bridge(host, "br7")) == 1
