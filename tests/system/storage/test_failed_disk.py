"""The VMs that can leave a host do so when its drive returns I/O errors (rule 37)."""

import contextlib
import json
import os
import signal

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
        if file_system == "ext4":  # The older disks are still listed, and cannot be removed.
            for name in ("replicated", "stateless"):
                source = vms[name].primary()
                cluster.agentctl(second, "migrate", vms[name].name, seconds=60)
                assert vms[name].primary() not in (source, failed)
            cluster.agentctl(second, "migrate", vms["stateless"].name, seconds=60)
            assert writers["replicated"].missing() == []
            drain = cluster.agentctl(second, "host", "drain", failed.name, "--dry-run")
            assert drain.count("its older disk stays on the unusable storage") == 3, drain

            # The drive is replaced by an empty one, which must not become the disk of `local`.
            failed.power_cut()
            failed.power_on()
            failed.run("mount", "-t", "tmpfs", "tmpfs", failed.directory / "cierzo/state/disks")
            failed.start_libvirtd()
            cluster.start_agent(failed)
            cluster.wait_until_online()
            cluster.agentctl(second, "host", "undrain", failed.name)
            cluster.agentctl(second, "migrate", vms["stateless"].name, "--to", failed.name, seconds=90)
            writers["stateless"].wait_for_writes()
            assert vms["local"].hosts() == [] and "abandon" in vms["local"].row()["reason"]


def test_a_host_that_boots_without_its_only_drive_delays_no_recovery():
    with Cluster(images=recorder_images(), loop_disks=True) as cluster, contextlib.ExitStack() as stack:
        cluster.start_agents()
        cluster.wait_until_online()
        failed, second, third = cluster.hosts
        pool = [failed.name, second.name, third.name]
        roles = {"replicated": {"disk_mode": "replicated"}, "local": {"stateful": True, "disk_mode": "local"}}
        vms, writers = {}, {}
        for number, (name, role) in enumerate(roles.items(), 1):
            samples.apply(cluster, second, recorder_manifest(name, f"10.77.9.{number}", pool=pool, **role))
            vms[name] = Instance(cluster, f"{name}-vm-1")
            writers[name] = stack.enter_context(RecordWriter(cluster, f"10.77.9.{number}"))
            writers[name].wait_for_writes()
            assert vms[name].hosts() == [failed]
        vms["replicated"].wait_until_in_sync()
        disks = failed.directory / "cierzo/state/disks"

        failed.power_cut()
        failed.power_on()
        failed.run("mount", "--bind", disks, "/mnt")
        failed.run("umount", disks)
        failed.start_libvirtd()
        cluster.start_agent(failed)
        cluster.wait_until(lambda: "is not mounted" in cluster.agentctl(second, "host", "list"), 30,
                           "the host reports its missing drive")
        writers["replicated"].wait_for_writes()
        vms["replicated"].wait_until_in_sync()
        os.kill(vms["replicated"].pid(), signal.SIGKILL)
        assert writers["replicated"].missing() == []
        assert vms["local"].hosts() == [] and failed.run("ls", "-A", disks) == ""

        failed.run("mount", "--bind", "/mnt", disks)
        assert writers["local"].missing() == []
