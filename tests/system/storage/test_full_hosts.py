"""Hosts whose file systems fill up recover, and no VM is destroyed on the way.

node1 has ext4 and node2 has XFS. Each has its state database on that file system too, and runs one
of the two VMs and the replica of the other.
"""

import contextlib
import json
import os
import tempfile

import pytest

from harness import samples
from harness.cluster import Cluster
from harness.replication import Instance, full_disk

MIB = 1 << 20


@pytest.fixture(scope="module", name="cluster")
def cluster_with_vms():
    def resource(address, pool, **disks):
        return {"ensure": "running", "vm_mem": "128 MiB",
                "n": {"ip": address, "image": "mini.qcow2", "pool": pool, **disks}}
    with Cluster(hosts=2, state_disks=["ext4", "xfs"]) as created:
        created.start_agents()
        created.wait_until_online()
        samples.apply(created, created.leader(), json.dumps({"generic": {
            "log": resource("10.77.9.1", ["node1", "node2"],
                            volumes={"t": {"size": "2G", "thin": True}}),
            "db": resource("10.77.9.2", ["node2", "node1"], disk_size="64M",
                           volumes={"t": {"size": "32M"}})}}))
        yield created


def write(vm, mib):
    """Begins to overwrite the VM's volume, and returns a function that awaits the end."""
    vm.shell("rm -f /run/done; yes data | head -c 1048576 >/run/part; "
             f"(sleep 1; for i in $(seq 0 {mib - 1}); do "  # The command's reply precedes a pause.
             "dd if=/run/part of=/dev/vdb bs=1M seek=$i conv=fsync || exit; "
             "done; touch /run/done) </dev/null >/dev/null 2>&1 &")
    return lambda: vm.shell("until [ -e /run/done ]; do sleep 0.2; done")


def codes(cluster):
    return [row["reason_codes"] for row in cluster.status()["hosts"]]


def await_pause(cluster, vm):
    cluster.wait_until(lambda: vm.row()["reason_code"] == "out_of_space", 60,
                       f"{vm.name} is paused for lack of space")


def test_a_drain_migrates_a_vm_that_is_paused_for_space():
    with Cluster(hosts=2, state_disks=["ext4", "ext4"]) as own:
        own.start_agents()
        own.wait_until_online()
        samples.apply(own, own.leader(), json.dumps({"generic": {"log": {
            "ensure": "running", "vm_mem": "128 MiB",
            "n": {"ip": "10.77.9.1", "image": "mini.qcow2", "pool": ["node1", "node2"],
                  "disk_mode": "local", "volumes": {"t": {"size": "2G", "thin": True}}}}}}))
        log, state = Instance(own, "log-n-1"), own.host(1).directory / "cierzo" / "state"
        with tempfile.TemporaryFile(dir=state) as filler:
            space = os.statvfs(state)
            os.posix_fallocate(filler.fileno(), 0, space.f_bavail * space.f_frsize - 50 * MIB)
            finish = write(log, 60)
            await_pause(own, log)
            own.agentctl(own.leader(), "host", "drain", "node1", seconds=40)
            finish()
        assert log.row()["host"] == "node2"
        assert (log.shell("dd if=/dev/vdb bs=1M count=60 2>/dev/null | md5sum")
                == log.shell("for i in $(seq 60); do cat /run/part; done | md5sum"))


def test_a_thin_volume_is_paused_before_it_takes_reserved_space(cluster):
    log, db = Instance(cluster, "log-n-1"), Instance(cluster, "db-n-1")
    before = [(vm.wait_until_in_sync(), vm.pid()) for vm in (log, db)]
    with contextlib.ExitStack() as fillers:
        for host in cluster.hosts:
            state = host.directory / "cierzo" / "state"
            space = os.statvfs(state)
            # This leaves the 96 MiB of db, and about the margin.
            os.posix_fallocate(fillers.enter_context(tempfile.TemporaryFile(dir=state)).fileno(),
                               0, space.f_bavail * space.f_frsize - (96 + 60) * MIB)
        cluster.wait_until(lambda: all("low_space" in host_codes for host_codes in codes(cluster)),
                           30, "both hosts warn")
        finish = write(log, 70)
        await_pause(cluster, log)
        write(db, 32)()
        assert (log.row()["state"], db.row()["state"]) == ("paused", "running")
    finish()
    assert [(vm.wait_until_in_sync(), vm.pid()) for vm in (log, db)] == before
    cluster.wait_until(lambda: codes(cluster) == [[], []], 30, "the warnings end")


def test_a_snapshot_is_deleted_on_hosts_without_a_free_byte(cluster):
    db, leader = Instance(cluster, "db-n-1"), cluster.leader()
    db.wait_until_in_sync()
    process = db.pid()
    for name in ("old", "new"):
        write(db, 32)()
        cluster.agentctl(leader, "snapshot", "create", "db", name)
    with full_disk(cluster.host(1)), full_disk(cluster.host(2)):
        finish = write(db, 4)
        await_pause(cluster, db)
        for name in ("old", "new"):
            cluster.agentctl(leader, "snapshot", "delete", "db", name, "--yes")
        finish()
        cluster.wait_until(lambda: all("out_of_space" not in host_codes
                                       for host_codes in codes(cluster)), 30,
                           "both hosts have the space of the snapshot")
        assert not any(host.daemons["agentd"].ended() for host in cluster.hosts)
    assert db.compare_copies() == 2
    assert db.pid() == process
