"""During network maintenance, VMs outlast an outage of the switch with their guards armed."""

import time

from harness import hardware, samples
from harness.cluster import Cluster
from harness.replication import Instance
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
OUTAGE_SECONDS = 40  # Longer than destroy_after and the timeouts of a replica's link.


def is_stopped(pid):
    with open(f"/proc/{pid}/stat", encoding="utf-8") as stat:
        return stat.read().rpartition(")")[2].split()[0] == "T"


def test_a_replicated_vm_outlasts_an_outage_and_is_fenced_again_afterward():
    with Cluster(hosts=3, images=recorder_images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        samples.apply(cluster, cluster.leader(), recorder_manifest("db", ADDRESS, stateful=True))
        vm = Instance(cluster, "db-vm-1")
        vm.wait_until_in_sync()
        home, pid, boot = vm.primary(), vm.pid(), vm.shell(BOOT_ID)
        with RecordWriter(cluster, ADDRESS) as writer:
            writer.wait_for_writes()
            cluster.agentctl(home, "maintenance", "on", "--network", "--for", "10m")
            with hardware.silence(cluster, None):
                time.sleep(OUTAGE_SECONDS)  # The length of the fault.
                assert not is_stopped(pid)
                assert "the network is in maintenance" in cluster.status(home)["network_maintenance"]
            assert writer.missing() == []
        vm.wait_until_in_sync()
        assert (vm.pid(), vm.shell(BOOT_ID)) == (pid, boot)

        cluster.wait_until_online()
        cluster.agentctl(home, "maintenance", "off", "--network")
        with hardware.silence(cluster, None):
            cluster.wait_until(lambda: is_stopped(pid), 15, "the guard pauses the VM")
