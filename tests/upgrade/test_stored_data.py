"""What the previous release has stored stays usable through the upgrade.

Its real programs create running VMs, a snapshot, a deleted resource with a
retained disk, backups, and a restore that is still open. The tests run in
order.
"""

import json
import signal

import pytest

from harness import backups, samples
from harness.cluster import PREVIOUS, Cluster
from harness.replication import Instance
from harness.vms import VmWatcher, qemu_pids
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESSES = {"live": "10.77.9.1", "deleted": "10.77.9.2", "lost": "10.77.9.3"}
EXCLUDED = 3  # The exit status of an agent that lacks the format level.


def ask(cluster, *words):
    """Returns the JSON of a command that may start VMs."""
    return json.loads(cluster.agentctl(
        cluster.leader(), "--output", "json", *words,
        seconds=backups.SECONDS))


def manifest(name):
    """Only one host may run `lost`, so its maintenance keeps a job open."""
    if name == "lost":
        local = json.loads(recorder_manifest(
            name, ADDRESSES[name], stateful=True, disk_mode="local"))
        local["generic"][name]["pool"] = ["node3"]
        return json.dumps(local)
    return recorder_manifest(name, ADDRESSES[name], disk_mode="replicated")


def write(cluster, name):
    """Writes records, and returns all that the resource has afterward."""
    with RecordWriter(cluster, ADDRESSES[name]) as writer:
        writer.wait_for_writes()
    return read(cluster, name)


def read(cluster, name):
    reader = RecordWriter(cluster, ADDRESSES[name])
    return cluster.wait_until(lambda: [reader.stored()], samples.BOOT_SECONDS,
                              f"{name} answers")[0]


def install(cluster, host, previous):
    """Installs a release in the order of agent/package/debian/postinst."""
    host.stop("agentd")
    (cluster.previous.add if previous else cluster.previous.discard)(host.name)
    host.stop("guard", signal.SIGKILL)
    cluster.start_agent(host)
    cluster.restarting.add(host)


def lead(cluster, host):
    """A host that has just started is not eligible, so this takes tries."""
    cluster.wait_until(lambda: cluster.make_leader(host) or True, 60,
                       f"{host.name} leads", poll=0.5)
    cluster.wait_until_online()


@pytest.fixture(scope="module", name="cluster")
def cluster_with_old_data():
    assert (PREVIOUS / "build/bin/agentd").exists(), \
        "run tests/upgrade/previous first"
    with Cluster(images=recorder_images(),
                 settings="retention: {min_free: 0}") as cluster:
        cluster.previous = {host.name for host in cluster.hosts}
        cluster.start_agents()
        cluster.wait_until_online()
        backups.add_repository(cluster, "nas", cluster.directory / "nas",
                               allow_local=False)
        cluster.records = {}
        for name in ADDRESSES:
            samples.apply(cluster, cluster.leader(), manifest(name))
            cluster.records[name] = write(cluster, name)
        Instance(cluster, "live-vm-1").wait_until_in_sync()
        for name in ("live", "lost"):
            backups.create(cluster, name, "--repo", "nas")
        cluster.at_snapshot = write(cluster, "live")
        ask(cluster, "snapshot", "create", "live", "old", "--yes")
        ask(cluster, "delete", "deleted", "--yes")
        ask(cluster, "delete", "lost", "--yes", "--purge")
        ask(cluster, "maintenance", "on", "node3")
        cluster.restore = backups.backup(
            cluster, "restore", "lost", "--yes", "--no-wait")["job"]["id"]
        with VmWatcher() as watch:
            yield cluster
        assert watch.duplicates == []


def test_the_vms_keep_running_and_the_restore_stays_open(cluster):
    processes = qemu_pids()
    with RecordWriter(cluster, ADDRESSES["live"]) as writer:
        for host in cluster.hosts:
            install(cluster, host, previous=False)
            cluster.wait_until_online()
            writer.wait_for_writes()
        assert writer.missing() == []
    assert qemu_pids() == processes
    assert backups.job(cluster, cluster.restore)["state"] == "waiting"


def test_the_open_restore_ends_with_its_data_despite_an_apply(cluster):
    samples.apply(cluster, cluster.leader(), manifest("lost"), "--no-wait")
    ask(cluster, "maintenance", "off", "node3")
    assert backups.ended(cluster, cluster.restore)["state"] == "succeeded"
    assert read(cluster, "lost") == cluster.records["lost"]


def test_a_host_goes_back_and_leads(cluster):
    host, processes = cluster.host(3), qemu_pids()
    canceled = backups.backup(cluster, "verify", "lost", "--no-wait")["job"]
    ask(cluster, "job", "cancel", canceled["id"])
    install(cluster, host, previous=True)
    lead(cluster, host)
    assert backups.job(cluster, canceled["id"])["state"] == "failed"
    assert backups.create(cluster, "lost", "--repo", "nas")["state"] \
        == "succeeded"
    assert cluster.status()["format_level"] == 1
    assert qemu_pids() == processes


def test_the_level_is_raised(cluster):
    install(cluster, cluster.host(3), previous=False)
    cluster.wait_until_online()
    cluster.wait_until(
        lambda: cluster.status()["possible_format_level"] == 2, 60,
        "all hosts support level 2")
    assert ask(cluster, "cluster", "upgrade", "--yes") == {
        "previous_format_level": 1, "format_level": 2}


def test_the_old_snapshot_is_rolled_back_to(cluster):
    assert read(cluster, "live") > cluster.at_snapshot
    ask(cluster, "snapshot", "rollback", "live", "old", "--yes")
    assert read(cluster, "live") == cluster.at_snapshot


def test_the_old_backup_is_restored(cluster):
    backups.backup(cluster, "restore", "live", "--yes")
    assert read(cluster, "live") == cluster.records["live"]


def test_the_old_deletion_is_undone(cluster):
    ask(cluster, "undelete", "deleted")
    assert read(cluster, "deleted") == cluster.records["deleted"]


def test_no_host_can_go_back_any_more(cluster):
    host = cluster.host(3)
    install(cluster, host, previous=True)
    agent = host.daemons["agentd"]
    cluster.wait_until(agent.ended, 30, "the old agent ends")
    assert agent.status() == EXCLUDED
    install(cluster, host, previous=False)
    cluster.wait_until_online()
    assert read(cluster, "lost") == cluster.records["lost"]
