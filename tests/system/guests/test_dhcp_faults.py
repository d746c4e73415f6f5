"""DHCP with wrong servers, a hostile guest, a missing agent and a lost host, in this order."""

import signal
import struct

import pytest

from harness import frames, samples
from harness.dhcp import DhcpCluster
from harness.front import GATEWAY, is_reachable
from harness.network import run

VM, MAC, OTHER = "a-n-1", "52:54:00:88:00:01", "10.88.0.60"
ROLE = {"interfaces": [{"ip": "dhcp", "mac": MAC}], "start": "echo $CIERZO_ADDRESS >/tmp/own"}
ASK = "udhcpc -n -q -t 2 -T 1 -i eth0 -s /var/lib/cierzo/udhcpc.eth0"
BRIDGE_NETFILTER = "/proc/sys/net/bridge/bridge-nf-call-iptables"


@pytest.fixture(scope="module", name="cluster")
def three_hosts():
    """The guest runs on node3 and has stopped its DHCP client. `other` is a static neighbor."""
    with DhcpCluster(3) as created:
        created.serve(f"static_lease {MAC} 10.88.0.50")
        created.apply("a", ROLE, pool=["node3", "node2"])
        created.apply("other", {"ip": OTHER}, pool=["node1"])
        created.in_guest("a", "killall udhcpc")
        yield created


def ask(cluster, expected, options=""):
    """Lets the guest ask for a lease, and waits until the status shows the `expected` address."""
    output = cluster.in_guest("a", f"for try in 1 2 3; do METRIC=0 {ASK} {options} 2>&1 && break;"
                                   "done; true")
    cluster.wait_until(lambda: cluster.instance("a")["address"] == expected, 15,
                       f"the address is '{expected}' after: {output}")
    return output


def wait_for_role(cluster, address):
    """Waits until the role has been started with this address."""
    cluster.wait_until(lambda: cluster.in_guest("a", "cat /tmp/own").strip() == address, 30,
                       f"the start script has got {address}")
    assert f"{address} {VM}" in cluster.in_guest("a", "cat /etc/hosts")


def test_a_new_lease_replaces_the_old_one_everywhere(cluster):
    wait_for_role(cluster, "10.88.0.50")
    cluster.serve(f"static_lease {MAC} 10.88.0.51")
    ask(cluster, "10.88.0.51")
    wait_for_role(cluster, "10.88.0.51")
    cluster.in_guest("a", "ip address add 10.88.0.50/24 dev eth0")
    assert is_reachable("10.88.0.51") and not is_reachable("10.88.0.50")


def test_a_server_that_is_not_permitted_does_not_reach_the_guest(cluster):
    run("sh", "-ec", "ip link add rogue type veth peer name rogue-port; ip link set rogue up;"
        "ip link set rogue-port master front up; ip address add 10.88.0.66/32 dev rogue")
    cluster.serve(f"static_lease {MAC} 10.88.0.52", interface="rogue")
    assert "10.88.0.52" not in ask(cluster, "10.88.0.51")
    cluster.stop_serving()
    run("ip", "link", "delete", "rogue")


def test_the_address_of_another_system_is_refused(cluster):
    cluster.serve(f"static_lease {MAC} {OTHER}")
    assert OTHER in ask(cluster, "")
    other = cluster.instance("other")["interfaces"][0]["mac"]
    assert f"{OTHER} is in use by {other}" in cluster.instance("a")["reason"]
    run("ip", "neighbor", "flush", "dev", "front")
    assert is_reachable(OTHER) and other in run("ip", "neighbor", "show", OTHER)


def test_a_guest_that_does_not_renew_its_lease_loses_the_address(cluster):
    cluster.serve(f"static_lease {MAC} 10.88.0.53", seconds=8)
    ask(cluster, "10.88.0.53")
    assert is_reachable("10.88.0.53")
    cluster.wait_until(lambda: not cluster.instance("a")["address"], 20, "the lease has expired")
    assert not is_reachable("10.88.0.53")


def test_a_guest_gets_no_new_lease_until_its_agent_can_learn_it(cluster):
    host = cluster.host(3)
    cluster.stop_serving()
    cluster.in_guest("a", "METRIC=0 setsid udhcpc -f -T 1 -A 1 -i eth0 "
                          "-s /var/lib/cierzo/udhcpc.eth0 </dev/null >/dev/null 2>&1 &")
    host.stop("agentd")
    cluster.serve(f"static_lease {MAC} 10.88.0.54")
    # The guest asks every second, so it would have taken the lease by the end of two attempts.
    assert not is_reachable("10.88.0.54") and not is_reachable("10.88.0.54")
    cluster.start_agent(host)
    cluster.wait_until(lambda: is_reachable("10.88.0.54"), 30, "the guest has its lease")
    wait_for_role(cluster, "10.88.0.54")


def test_a_crashed_agent_misses_no_lease(cluster):
    """The guest ignores its host's isolation, so that it is neither paused nor failed over."""
    host, mac, address = cluster.host(2), "52:54:00:88:00:02", "10.88.0.56"
    kept = f"static_lease {MAC} 10.88.0.54"
    cluster.serve(f"{kept}\nstatic_lease {mac} 10.88.0.55")
    cluster.apply("b", {"interfaces": [{"ip": "dhcp", "mac": mac}]}, pool=["node2"],
                  on_isolation="ignore")
    cluster.stop_serving()
    cluster.in_guest("b", "killall udhcpc; METRIC=0 setsid udhcpc -f -T 1 -A 1 -i eth0 "
                          "-s /var/lib/cierzo/udhcpc.eth0 </dev/null >/dev/null 2>&1 &")
    host.stop("agentd", signal.SIGKILL)
    cluster.serve(f"{kept}\nstatic_lease {mac} {address}")
    assert not is_reachable(address) and not is_reachable(address)
    cluster.start_agent(host)
    cluster.wait_until(lambda: is_reachable(address), 30, "the guest has its lease")


def test_a_backup_is_verified_with_all_interfaces(cluster):
    cluster.apply("two", {"interfaces": [{"ip": "dhcp"}, {"ip": "10.77.1.60"}], "stateful": True,
                          "disk_mode": "local", "health_check": "test -e /sys/class/net/eth1"},
                  pool=["node1"])
    leader = cluster.leader()
    cluster.agentctl(leader, "backup", "repo", "add", "local", cluster.directory / "repository",
                     "--allow-local")
    cluster.agentctl(leader, "backup", "create", "two", seconds=120)
    cluster.agentctl(leader, "backup", "verify", "two", seconds=180)


def test_no_vm_can_pose_as_the_server_or_as_another_client(cluster):
    cluster.apply("open", {"ip": "10.77.1.61"}, allowed_addresses="any", pool=["node1"])
    mac = bytes.fromhex(cluster.instance("open")["interfaces"][0]["mac"].replace(":", ""))
    # br_netfilter would drop the invalid header by itself, but most hosts do not load it.
    for execute in (run, cluster.host(1).run):
        execute("sh", "-c", f"[ ! -e {BRIDGE_NETFILTER} ] || echo 0 >{BRIDGE_NETFILTER}")
    assert frames.passing("open-n-1", mac, {
        "as the server": frames.ipv4(GATEWAY, "255.255.255.255", 17, (67, 68)),
        "behind a tag": frames.vlan(0) + frames.ipv4(GATEWAY, "255.255.255.255", 17, (67, 68)),
        "invalid header": frames.with_invalid_length(
            frames.ipv4(GATEWAY, "255.255.255.255", 17, (67, 68))),
        "as itself": frames.ipv4("10.77.1.61", "255.255.255.255", 17, (67, 68)),
    }) == {"as itself"}
    own = bytes.fromhex(MAC.replace(":", ""))

    def request(client):
        body = struct.pack(">B27x6s", 1, client).ljust(240, b"\0")
        return frames.ipv4("0.0.0.0", "255.255.255.255", 17, (68, 67), bytes(4) + body)
    assert frames.passing(VM, own, {"its own": request(own), "another's": request(mac)},
                          switch="front") == {"its own"}


def test_a_vm_that_fails_over_gets_its_lease_again(cluster):
    cluster.host(3).power_cut()
    cluster.wait_until(lambda: cluster.instance("a")["host"] == "node2", 60, "it has failed over")
    samples.wait_for_state(cluster, "a", "running")
    assert cluster.instance("a")["address"] == "10.88.0.54" and is_reachable("10.88.0.54")
