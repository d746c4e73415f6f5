"""A replicated disk moves to another storage class, and fails over there without the default."""

from harness import samples
from harness.cluster import Cluster
from harness.replication import Instance
from harness.waiting import wait_until
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"


def manifest(storage_class):
    return recorder_manifest("safe", ADDRESS, stateful=True, storage_class=storage_class)


def test_a_disk_changes_its_class_and_outlives_the_default_class():
    with Cluster(images=recorder_images(), disk_space="512M",
                 settings="storage: {classes: {fast: /run/fast}}") as cluster:
        for host in cluster.hosts:
            host.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=512M", "tmpfs", "/run/fast")
        cluster.start_agents()
        cluster.wait_until_online()
        samples.apply(cluster, cluster.leader(), manifest("default"))
        safe = Instance(cluster, "safe-vm-1")
        with RecordWriter(cluster, ADDRESS) as writer:
            writer.wait_for_writes()
            samples.apply(cluster, cluster.leader(), manifest("fast"))
            safe.wait_for_disk("in_sync")
            primary = safe.primary()
            assert "/run/fast/" in primary.virsh("domblklist", safe.name)
            assert not safe.disk_file().exists()

            others = [host for host in cluster.hosts if host is not primary]
            for host in others:
                host.run("umount", "--lazy", str(safe.disk_file(host).parent))
            wait_until(lambda: cluster.agentctl(primary, "hosts").count("is not mounted") == 2, 30,
                       "the unmounted directories are reported")
            primary.power_cut()
            writer.wait_for_writes()
            assert writer.missing() == []
            for host in others:
                assert host.run("ls", "-A", str(safe.disk_file(host).parent)).strip() == ""
