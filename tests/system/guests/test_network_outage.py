"""A VM that cannot be live-migrated restarts elsewhere when its host stays cut off from the clients."""

import pytest

from harness.front import FrontCluster, is_reachable
from harness.network import run

ROLES = {"kept": {"ip": "10.88.0.10", "stateful": True, "disk_mode": "replicated"},
         "fresh": {"ip": "10.88.0.11"},
         "pinned": {"ip": "10.88.0.12", "stateful": True, "disk_mode": "local"}}
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def cut_the_uplink(host, is_faulty):
    run("ip", "link", "set", f"front{host.number}", "down" if is_faulty else "up")


def drop_forwarded_packets(host, is_faulty):
    """Does what the installation of Docker does."""
    host.run("sysctl", "net.bridge.bridge-nf-call-iptables=1")
    host.run("nft", "table ip wall { chain forward { type filter hook forward priority 0; policy drop; }; }"
             if is_faulty else "delete table ip wall")


@pytest.mark.parametrize("set_fault", [cut_the_uplink, drop_forwarded_packets])
def test_clients_are_served_again_unless_the_data_cannot_follow(set_fault):
    with FrontCluster(2) as cluster:
        home, other = cluster.hosts
        cluster.agentctl(home, "host", "drain", other.name, "--yes")
        for name in ("fresh", "pinned"):
            cluster.apply(name, ROLES[name])
        cluster.agentctl(home, "host", "undrain", other.name)
        cluster.apply("kept", ROLES["kept"], pool=[home.name, other.name])
        if cluster.instance("kept")["host"] != home.name:
            cluster.agentctl(home, "migrate", "kept-n-1", "--to", home.name, seconds=90)
        for name, role in ROLES.items():
            # A VM that waits for a restart with new settings cannot be live-migrated.
            cluster.apply(name, role, vm_mem="120 MiB", update="manual")
            assert cluster.instance(name)["host"] == home.name
        # Without periodic writeback, only an orderly shutdown saves this line.
        cluster.in_guest("kept", "echo 0 >/proc/sys/vm/dirty_writeback_centisecs; echo order 1 >/data/orders")
        pinned_boot = cluster.in_guest("pinned", BOOT_ID)

        set_fault(home, True)
        assert not is_reachable(ROLES["kept"]["ip"])
        for name in ("kept", "fresh"):
            cluster.wait_until(lambda: is_reachable(ROLES[name]["ip"]) and
                               cluster.instance(name)["health"] == "passing",
                               90, f"clients reach {name}", poll=0.5)
            assert cluster.instance(name)["host"] == other.name
        assert cluster.in_guest("kept", "cat /data/orders") == "order 1\n"
        assert "it is stateful and has a local disk" in cluster.instance("pinned")["reason"]

        set_fault(home, False)
        cluster.wait_until(lambda: is_reachable(ROLES["pinned"]["ip"]), 30, "clients reach pinned")
        assert cluster.in_guest("pinned", BOOT_ID) == pinned_boot
