"""Snapshots under faults, moves and changes of the manifest, on local, replicated and RBD disks.

The tests share three hosts with Ceph. Each has a resource of its own.
"""

import json
import os
import signal
import socket

import pytest

from harness import samples
from harness.backups import Store
from harness.ceph import POOL, Ceph
from harness.cluster import Cluster
from harness.replication import full_disk
from harness.snapshots import failure, ids_in, listed, places, snapshot


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The cluster, with Ceph as `cluster.ceph`."""
    with Cluster(hosts=3, disk_space="1G", policy={"recovery.boot_grace_period": "5s"}) as created, \
            Ceph(created.network.control) as ceph:
        created.ceph = ceph
        created.settings = ceph.settings()
        created.start_agents()
        created.wait_until_online()
        yield created


def agentctl(cluster, *words):
    """Runs agentctl on the leader and returns its output."""
    return cluster.agentctl(cluster.leader(), *words, seconds=samples.BOOT_SECONDS)


@pytest.fixture(autouse=True)
def repaired(cluster):
    """Deletes the resource `db` after a test, and checks that its snapshots go with it."""
    yield
    for host in cluster.hosts:
        if not host.powered:
            cluster.boot(host)
    cluster.wait_until_online()
    agentctl(cluster, "delete", "db", "--yes")
    assert snapshot(cluster, "list")["snapshots"] == []


def with_snapshot(cluster, disk, **changes):
    """A VM that had "first" at the snapshot `a`, and has "second" now."""
    store = Store(cluster).apply("10.77.8.1", disk_mode=disk, **changes)
    if disk == "replicated":
        store.wait_until_in_sync()
    store.write("first")
    store.warnings = snapshot(cluster, "create", "db", "a")["warnings"]
    store.write("second")
    store.shell("sync")
    return store


def test_a_snapshot_survives_a_failover_and_is_deleted_from_a_host_that_returns(cluster):
    store = with_snapshot(cluster, "replicated", replica_timeout="10m")
    primary, old = store.primary(), listed(cluster, "db")["a"]["id"]
    primary.power_cut()
    cluster.wait_until(lambda: store.hosts(), 120, "the VM fails over")
    samples.wait_for_state(cluster, "db", "degraded")
    snapshot(cluster, "rollback", "db", "a", "--yes")
    assert store.read() == "first"

    snapshot(cluster, "delete", "db", "a", "--yes")
    assert "does not survive" in snapshot(cluster, "create", "db", "a")["warnings"][0]
    cluster.boot(primary)
    replica = store.wait_until_in_sync()
    assert replica.host == primary and store.compare_copies() == 2
    cluster.wait_until(lambda: old not in ids_in(replica.directory / "disk.qcow2"), 60,
                       "the deleted snapshot is gone from the replica")
    assert places(cluster, "db", "a") == {("disk", store.primary().name), ("replica", primary.name)}


def test_a_power_cut_during_a_rollback_promotes_no_replica(cluster):
    store = with_snapshot(cluster, "replicated")
    primary, owner = store.primary(), store.disk_file().with_suffix(".owner")
    cluster.make_leader(primary)
    job = snapshot(cluster, "rollback", "db", "a", "--yes", "--no-wait")["job"]["id"]
    cluster.wait_until(lambda: "rolling back" in owner.read_text("utf-8"), 120,
                       "the files are being changed", poll=0.002)
    primary.power_cut()
    cluster.wait_until(lambda: "is lost" in store.row()["reason"], 120, "the VM waits for its host")
    assert store.hosts() == []
    cluster.boot(primary)
    agentctl(cluster, "job", "show", "--wait", job)
    samples.wait_for_state(cluster, "db", "running")
    assert store.read() == "first" and store.compare_copies() == 2


def test_a_drain_takes_the_snapshots_of_a_local_disk_along(cluster):
    store = with_snapshot(cluster, "local")
    home = store.primary()
    assert "does not survive the loss of that host" in store.warnings[0]
    agentctl(cluster, "host", "drain", home.name)
    agentctl(cluster, "host", "undrain", home.name)
    away = store.primary()
    cluster.wait_until(lambda: places(cluster, "db", "a") == {("disk", away.name)}, 30,
                       "the former disk is deleted")
    snapshot(cluster, "rollback", "db", "a", "--yes")
    assert (store.read(), store.primary()) == ("first", away)
    snapshot(cluster, "rollback", "db", "undo-1", "--yes")
    assert store.read() == "second"


def test_a_guest_that_does_not_answer_gets_a_snapshot_without_a_freeze(cluster):
    store = with_snapshot(cluster, "replicated", health_check=None)
    # The guest agent first reports the end of this command. It continues when the port opens.
    address, port = cluster.network.control, 7001
    store.shell("(sleep 1; killall -STOP qemu-ga; "
                f"until nc -w 1 {address} {port} -e true; do sleep 1; done; "
                "killall -CONT qemu-ga) </dev/null >/dev/null 2>&1 &")
    guest = samples.ManagedVm(store.primary(), store.name)
    cluster.wait_until(lambda: "respond" in store.row()["reason"], 30, "the guest is silent")
    assert "not frozen" in snapshot(cluster, "create", "db", "b")["warnings"][0]
    assert not listed(cluster, "db")["b"]["frozen"]
    with socket.create_server((address, port)):
        cluster.wait_until(guest.answers, 60, "the guest answers again")
    store.write("third")
    snapshot(cluster, "rollback", "db", "b", "--yes")
    assert store.read() == "second"


def test_a_replica_that_hangs_or_is_full_fails_the_snapshot_and_not_the_guest(cluster):
    store = with_snapshot(cluster, "replicated")
    replica, process, kept = store.wait_until_in_sync(), store.pid(), ids_in(store.disk_file())
    with full_disk(replica.host):
        assert replica.host.name in failure(cluster, "create", "db", "b")
    replica = store.wait_until_in_sync()
    os.kill(replica.server, signal.SIGSTOP)
    snapshot(cluster, "create", "db", "c", "--no-wait")
    cluster.wait_until(lambda: store.wait_until_in_sync() != replica, 120, "a new replica")
    store.write("third")
    assert store.pid() == process and store.compare_copies() == 2
    cluster.wait_until(lambda: ids_in(store.disk_file()) == {
        row["id"] for row in listed(cluster, "db").values()} >= kept, 60, "nothing is left over")


def test_apply_takes_a_snapshot_before_a_volume_grows_or_is_added(cluster):
    store = Store(cluster).apply("10.77.8.1", disk_mode="local")
    store.write("first")
    manifest = json.loads((cluster.directory / "manifest.yaml").read_text("utf-8"))
    volumes = manifest["generic"]["db"]["vm"]["volumes"]
    volumes["store"]["size"] = "64M"
    samples.apply(cluster, cluster.leader(), json.dumps(manifest), "--snapshot")
    samples.apply(cluster, cluster.leader(), json.dumps(manifest), "--snapshot")
    (name, row), = listed(cluster, "db").items()
    assert name == f"revision-{row['revision']}"
    store.write("second")
    snapshot(cluster, "rollback", "db", name, "--yes")
    assert store.read() == "first"
    assert int(store.shell("df -m /store | awk 'NR == 2 {print $2}'")) > 40

    volumes["logs"] = {"size": "32M", "mount": "/logs"}
    samples.apply(cluster, cluster.leader(), json.dumps(manifest))
    store.write("third")
    snapshot(cluster, "rollback", "db", name, "--yes")
    assert store.read() == "first" and "/logs" in store.shell("cat /proc/mounts")


def test_an_rbd_snapshot_survives_a_failover_and_works_for_a_stopped_vm(cluster):
    store = with_snapshot(cluster, "rbd")
    assert store.warnings == []
    store.primary().power_cut()
    cluster.wait_until(lambda: store.hosts(), 120, "the VM fails over")
    samples.wait_for_state(cluster, "db", "running")
    snapshot(cluster, "rollback", "db", "a", "--yes")
    assert store.read() == "first"
    agentctl(cluster, "stop", "db")
    snapshot(cluster, "rollback", "db", "undo-1", "--yes", "--no-undo")
    agentctl(cluster, "start", "db")
    assert store.read() == "second"
    snapshot(cluster, "delete", "db", "a", "--yes")
    images = [name for name in cluster.ceph.images() if "db-vm-1" in name]
    counts = [len(json.loads(cluster.ceph.run("rbd", "snap", "ls", "--format=json", f"{POOL}/{name}")))
              for name in images]
    assert counts == [1, 1]
