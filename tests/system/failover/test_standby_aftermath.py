"""A standby that has taken over is an ordinary VM, with its volume on either bus."""

import json

import pytest

from harness import backups, samples, vms
from harness.cluster import Cluster
from harness.network import run
from harness.standbys import WithStandby
from harness.writers import recorder_images


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with the image of the recorder."""
    with Cluster(images=recorder_images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        yield cluster


@pytest.mark.parametrize("name, address, settings", [
    ("virtio", "10.77.9.1", {"scsi_disks": "none"}),
    ("scsi", "10.77.9.2", {"scsi_disks": "all", "disk_size": "2G"})])
def test_the_vm_can_be_backed_up_migrated_and_restarted(cluster, name, address, settings):
    if not (cluster.directory / "backups").exists():
        backups.add_repository(cluster, "main", cluster.directory / "backups")
    db = WithStandby(cluster, name, address, **settings).apply()
    standby = db.wait_for_standby()
    with db.writer() as writer:
        cluster.boot(db.fail_over(writer))
        assert db.boot_id() == standby.boot_id
        if name == "scsi":  # Only this way of trimming reaches the replica.
            modes = db.shell("cat /sys/class/scsi_disk/*/provisioning_mode")
            assert modes.split() == ["writesame_16"] * 2
        db.shell("echo after the takeover >/dev/ttyS0")
        assert "after the takeover" in db.agentctl("logs", db.name)
        following = db.wait_for_standby()
        assert json.loads(db.agentctl("top", db.name, "--output", "json"))["instances"]
        backups.backup(cluster, "create", name)

        db.agentctl("migrate", db.name, "--to", following.host.name)
        assert (db.primary(), db.boot_id()) == (following.host, standby.boot_id)
        assert writer.missing() == []

        db.shell("(sleep 1; reboot) >/dev/null 2>&1 &")
        # The reboot would swallow a command, whose result the harness would then wait for.
        cluster.wait_until(lambda: "reboot: Restarting system" in db.agentctl("logs", db.name),
                           samples.BOOT_SECONDS, "the guest has shut down", poll=0.5)
        cluster.wait_until(lambda: db.boot_id() != standby.boot_id, samples.BOOT_SECONDS,
                           "the guest has rebooted", poll=1)
        assert writer.missing() == []
        db.agentctl("restart", db.name)
        assert writer.missing() == []
    db.agentctl("delete", name, "--yes")
    vms.wait_until_clean(cluster, name, [])


def test_the_former_disk_needs_only_the_changes_after_a_rolling_update(cluster):
    db = WithStandby(cluster, "rolling", "10.77.9.3").apply()
    former, following = db.primary(), db.wait_for_standby().host
    db.write_ballast(2)
    with db.writer() as writer:
        writer.wait_for_writes()
        db.apply(vm_mem="160M")
        assert db.primary() is following and writer.missing() == []
    replica = db.wait_until_in_sync()
    assert replica.host is former
    assert f"{former.name} needs only the blocks that have changed" in str(
        [event for event in cluster.events(cluster.leader()) if db.name in str(event)])
    db.shell("test ! -e /data/ballast")
    db.compare_copies()
    run("qemu-img", "compare", "-U", str(db.disk_file().with_suffix(".volumes") / "store.qcow2"),
        str(replica.directory / "volumes/store.qcow2"))
