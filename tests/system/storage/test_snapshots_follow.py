"""Snapshots follow their disks while all hosts of a cluster are replaced."""

from harness import samples
from harness.backups import Store
from harness.joined import JoinedCluster
from harness.snapshots import listed, snapshot


def agentctl(cluster, *words):
    """Runs agentctl on the leader."""
    return cluster.agentctl(cluster.leader(), *words,
                            seconds=samples.BOOT_SECONDS)


def replace(cluster, host):
    """Retires a host, and adds a new computer in its place."""
    agentctl(cluster, "host", "drain", host.name)
    if cluster.leader() is host:
        agentctl(cluster, "leader", "handover")
    other = next(one for one in cluster.hosts if one is not host)
    cluster.agentctl(other, "host", "remove", host.name, "--yes")
    host.power_cut()
    cluster.erase(host)
    cluster.join(host, other)


def test_a_rollback_works_after_all_three_hosts_were_replaced():
    with JoinedCluster() as cluster:
        cluster.add_mini_image().form()
        stores = [Store(cluster, "db").apply("10.77.8.1"),
                  Store(cluster, "lone").apply("10.77.8.2", disk_mode="local")]
        stores[0].wait_until_in_sync()
        for store in stores:
            store.write_ballast(8)
            for name in ("first", "second"):
                store.write(name)
                snapshot(cluster, "create", store.resource, name)
            store.write("third")
        booted = [store.shell("cat /proc/sys/kernel/random/boot_id")
                  for store in stores]

        for host in cluster.hosts:
            replace(cluster, host)

        stores[0].wait_until_in_sync()
        assert all(row["survives_failover"]
                   for row in listed(cluster, "db").values())
        assert booted == [store.shell("cat /proc/sys/kernel/random/boot_id")
                          for store in stores]
        for store in stores:
            assert store.read() == "third"
            for name in ("second", "first"):
                snapshot(cluster, "rollback", store.resource, name, "--yes")
                assert store.read() == name

        stores[0].wait_until_in_sync()
        stores[0].primary().power_cut()
        cluster.wait_until(stores[0].hosts, 120, "the VM fails over")
        samples.wait_for_state(cluster, "db", "running")
        snapshot(cluster, "rollback", "db", "second", "--yes")
        assert stores[0].read() == "second"
