"""The VMs that can leave a host do so when its drive returns I/O errors (rule 37)."""

import contextlib
import json

import pytest

from harness import samples
from harness.cluster import Cluster
from harness.loop_disk import LoopDisk
from harness.replication import Instance
from harness.writers import RecordWriter, recorder_images, recorder_manifest


# ext4 becomes read-only and still lists its files from the cache. XFS shuts down at its next write
# to the log, and then fails every call.
@pytest.mark.parametrize("file_system, fail", [("ext4", LoopDisk.fail_drive), ("xfs", LoopDisk.crash)],
                         ids=["ext4", "xfs"])
def test_vms_leave_a_failed_disk(file_system, fail):
    with Cluster(images=recorder_images(), loop_disks=file_system) as cluster, \
            contextlib.ExitStack() as stack:
        cluster.start_agents()
        cluster.wait_until_online()
        failed, second, third = cluster.hosts
        roles = {"replicated": {"disk_mode": "replicated"},
                 "bystander": {"disk_mode": "replicated", "pool": [second.name, failed.name]},
                 "stateless": {},
                 "unmigratable": {},
                 "local": {"stateful": True, "disk_mode": "local"}}
        addresses = {name: f"10.77.9.{number}" for number, name in enumerate(roles, 1)}

        def apply(**unmigratable):
            resources = {}
            for name, role in roles.items():
                role = {"pool": [failed.name, second.name, third.name], **role}
                resources |= json.loads(recorder_manifest(name, addresses[name], **role))["generic"]
            resources["unmigratable"] |= unmigratable
            samples.apply(cluster, second, json.dumps({"generic": resources}))
        apply()
        vms = {name: Instance(cluster, f"{name}-vm-1") for name in roles}
        replica = vms["replicated"].wait_until_in_sync().host
        assert vms["bystander"].wait_until_in_sync().host is failed
        roles["bystander"]["pool"].append(third.name)
        # A VM that waits for a restart with new settings cannot be live-migrated.
        apply(vm_mem="120 MiB", update="manual")
        writers = {name: stack.enter_context(RecordWriter(cluster, addresses[name])) for name in roles}
        for name, writer in writers.items():
            writer.wait_for_writes()
            assert vms[name].hosts() == [second if name == "bystander" else failed]
        bystander_pid = vms["bystander"].pid()

        fail(failed.loop_disk)
        cluster.wait_until(lambda: replica in vms["replicated"].hosts(), 60, "the replica takes over")
        assert writers["replicated"].missing() == []
        for name in ("stateless", "unmigratable"):
            cluster.wait_until(lambda: vms[name].primary() is not failed, 60, f"the {name} VM is replaced")
            writers[name].wait_for_writes()
        for name in ("replicated", "bystander"):
            assert vms[name].wait_until_in_sync().host is not failed
        assert writers["bystander"].missing() == []
        assert vms["bystander"].pid() == bystander_pid

        assert "its disk fails writes or is read-only" in cluster.agentctl(second, "status")
        assert vms["local"].hosts() == [failed]
        if file_system == "ext4":
            assert vms["local"].row()["health"] == "failing"
            assert f"its disk on {failed.name} returns I/O errors" in vms["local"].row()["reason"]
        assert vms["local"].files_on(second) + vms["local"].files_on(third) == []
