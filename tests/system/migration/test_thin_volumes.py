"""A thin volume migrates only to a host with space for its data, and stays thin there."""

import json
import os
import tempfile

from harness import samples
from harness.cluster import Cluster
from harness.replication import Instance

MIB = 1 << 20


def test_a_migration_needs_space_for_the_data():
    with Cluster(hosts=2, disk_space="512M") as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        leader = cluster.leader()
        role = {"ip": "10.77.9.1", "image": "mini.qcow2", "disk_mode": "local", "stateful": True,
                "volumes": {"data": {"size": "20G", "thin": True}}}
        samples.apply(cluster, leader, json.dumps(
            {"generic": {"db": {"ensure": "running", "vm_mem": "128 MiB", "vm": role}}}))
        vm = Instance(cluster, "db-vm-1")
        source, = [host for host in cluster.hosts if vm.name in host.virsh("list")]
        target, = [host for host in cluster.hosts if host != source]
        disks = target.directory / "cierzo" / "state" / "disks"

        def await_free_space(host, holds):
            def is_reported():
                row, = [host_row for host_row in cluster.status()["hosts"]
                        if host_row["name"] == host.name]
                return holds(row["disk_free_bytes"])
            cluster.wait_until(is_reported, 30, f"{host.name} reports its free space")

        vm.shell("yes data | head -c 1048576 >/tmp/part; for i in $(seq 150); do cat /tmp/part; "
                 "done >/dev/vdb; sync")
        await_free_space(source, lambda free: free < 362 * MIB)
        with tempfile.TemporaryFile(dir=disks) as filler:
            os.posix_fallocate(filler.fileno(), 0, 370 * MIB)
            await_free_space(target, lambda free: free < 150 * MIB)
            errors = samples.expect_failure(cluster, leader, "migrate", vm.name,
                                            "--to", target.name).errors
            print(errors)
            assert f"{target.name} has" in errors
            assert "of free disk space but the VM needs" in errors
        await_free_space(target, lambda free: free > 400 * MIB)
        cluster.agentctl(leader, "migrate", vm.name, "--to", target.name)
        assert vm.name in target.virsh("list")
        assert (disks / f"{vm.name}.volumes" / "data.qcow2").stat().st_blocks * 512 < 160 * MIB
