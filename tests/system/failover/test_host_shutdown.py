"""A host that is powered off hands its VMs over, and a client loses no write.

The tests share one VM with a replicated disk, and run in order.
"""

import concurrent.futures
import signal

import pytest

from harness import samples
from harness.cluster import Cluster, CommandFailed
from harness.replication import Instance
from harness.vms import qemu_pids
from harness.writers import RecordWriter, recorder_images, recorder_manifest

NAME, ADDRESS = "db-vm-1", "10.77.1.20"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
# The guest notes an orderly shutdown on its disk.
START = "sed -i '2i echo clean >>/data/shutdowns' /etc/rc.shutdown"


@pytest.fixture(scope="module", name="cluster")
def three_hosts():
    """The cluster with the resource `db`."""
    with Cluster(images=recorder_images()) as created:
        created.start_agents()
        created.wait_until_online()
        samples.apply(created, created.leader(),
                      recorder_manifest("db", ADDRESS, stateful=True, start=START))
        yield created


@pytest.fixture(name="vm")
def vm_with_a_client(cluster):
    """The instance, in sync and with all hosts on. Afterward it must have every write."""
    for host in cluster.hosts:
        if not host.powered:
            cluster.boot(host)
    cluster.wait_until_online()
    instance = Instance(cluster, NAME)
    instance.wait_until_in_sync()
    instance.shell("rm -f /data/shutdowns /data/records")
    with RecordWriter(cluster, ADDRESS) as instance.writer:
        instance.writer.wait_for_writes()
        yield instance


def test_the_vm_is_live_migrated_even_from_the_leader(cluster, vm):
    home, boot = vm.primary(), vm.shell(BOOT_ID)
    cluster.make_leader(home)
    assert "can be powered off" in cluster.shut_down(home)
    assert vm.writer.missing() == []
    assert vm.shell(BOOT_ID) == boot


def test_without_time_to_migrate_the_vm_shuts_down_and_continues_on_its_replica(cluster, vm):
    replica = vm.wait_until_in_sync().host
    cluster.shut_down(vm.primary(), "--migrate-for", "0")
    assert vm.writer.missing() == []
    assert (vm.primary(), vm.shell("cat /data/shutdowns")) == (replica, "clean")


def test_hosts_that_all_go_off_at_once_move_nothing(cluster, vm):
    home = vm.primary()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        outputs = list(pool.map(cluster.shut_down, cluster.hosts))
    assert not [output for output in outputs if "migrated" in output]
    for host in sorted(cluster.hosts, key=lambda candidate: candidate is not home):
        cluster.boot(host)
    assert vm.writer.missing() == []
    assert (vm.primary(), vm.shell("cat /data/shutdowns")) == (home, "clean")


def test_without_a_leader_only_a_host_without_vms_is_ready_to_go_off(cluster, vm):
    """The last host is in this state if it has missed the leader's last answer."""
    home, replica = vm.primary(), vm.wait_until_in_sync().host
    third, = (host for host in cluster.hosts if host not in (home, replica))
    third.power_cut()
    replica.stop("agentd", signal.SIGKILL)
    with pytest.raises(CommandFailed, match="leader"):
        cluster.shut_down(home)
    cluster.start_agent(replica)
    assert "runs no VMs" in cluster.shut_down(replica)
    for host in (home, replica, third):
        cluster.boot(host)
    assert vm.writer.missing() == []


def test_what_ran_starts_after_a_cluster_shutdown_although_its_host_stays_off(cluster, vm):
    home = vm.primary()
    cluster.agentctl(home, "cluster", "shutdown")
    assert qemu_pids() == {}
    others = [host for host in cluster.hosts if host is not home]
    cluster.shut_down(home)
    for host in others:
        host.power_cut()
    for host in others:
        cluster.boot(host)
    assert vm.writer.missing() == []
    assert vm.shell("cat /data/shutdowns") == "clean"
