"""A standby takes over an address from DHCP, and a volume with three copies."""

import pytest

from harness.dhcp import DhcpCluster
from harness.front import is_reachable
from harness.samples import BOOT_SECONDS
from harness.standbys import Standby, WithStandby

MAC, ADDRESS = "52:54:00:88:00:01", "10.88.0.50"


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts and a DHCP server."""
    with DhcpCluster(3) as cluster:
        cluster.serve(f"static_lease {MAC} {ADDRESS}")
        yield cluster


def test_the_standby_gets_the_lease_and_the_other_replica_follows(cluster):
    db = WithStandby(cluster, "db", None, image="mini.qcow2", copies=3,
                     interfaces=[{"ip": "dhcp", "mac": MAC}])
    del db.role["ip"]
    db.apply()

    def standby_host(copies):
        row = db.row()
        return (row["replication"]["current_copies"] == copies
                and row["standby"]["state"] == "ready" and cluster.host(row["standby"]["host"]))
    standby = Standby(cluster.wait_until(lambda: standby_host(3), BOOT_SECONDS,
                                         "a standby is ready", poll=0.3), db.name)

    lost = db.primary()
    lost.power_cut()

    cluster.wait_until(lambda: is_reachable(ADDRESS), 60, "the address answers")
    cluster.wait_until(lambda: standby_host(2) not in (False, standby.host), BOOT_SECONDS,
                       "the third host has a replica and a standby", poll=0.3)
    assert (db.boot_id(), db.row()["address"]) == (standby.boot_id, ADDRESS)
    assert db.shell("cat /store/starts").split() == ["started"] * 2
    cluster.boot(lost)
    cluster.plug_front(lost)
    assert db.compare_copies() == 3
