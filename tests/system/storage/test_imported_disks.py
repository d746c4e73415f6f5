"""All disks of an imported VM are replicated, and the guest finds them as before."""

import pytest

from harness import imports, samples
from harness.cluster import Cluster
from harness.replication import Instance


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts and a witness."""
    with Cluster(hosts=3, witnesses=[3], images=imports.own_images()) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def test_a_second_disk_is_replicated_and_migrates(cluster):
    host = cluster.host(1)
    data = imports.marked_file(host.directory / "data.raw", "old", (8 << 20) + 512)
    imports.define(cluster, host, "db",
                   imports.disk(data, "vdb", "virtio", more="<serial>DATA-1</serial>"))
    before = imports.checksums(data)
    manifest = imports.manifest(cluster, host, "db", "--ip", "10.77.6.20")
    cluster.agentctl(host, "apply", "--no-wait", manifest, seconds=samples.BOOT_SECONDS)
    vm = Instance(cluster, "db-server-1")
    vm.wait_until_in_sync()  # Attaching the replica pauses the VM, which then refuses commands.
    assert vm.shell("head -c 3 /dev/vdb; cat /sys/block/vdb/serial /sys/block/vdb/size") == (
        "oldDATA-116385")
    vm.shell("ip addr add 10.77.6.20/16 dev eth0; ip link set eth0 up; printf new >/dev/vdb; sync")
    cluster.agentctl(host, "migrate", vm.name, seconds=samples.BOOT_SECONDS)
    assert vm.primary() != host
    assert vm.shell("echo 3 >/proc/sys/vm/drop_caches; head -c 3 /dev/vdb") == "new"
    assert imports.checksums(data) == before
