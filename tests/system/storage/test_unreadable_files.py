"""A file that describes a disk or a replica cannot be read. Only that copy becomes unusable."""

import contextlib
import os
import signal

import pytest

from harness.backups import Store
from harness.joined import JoinedCluster


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts."""
    with JoinedCluster(2) as created:
        yield created.add_mini_image().form()


@pytest.fixture(scope="module", name="db")
def db_fixture(cluster):
    """An instance with a replicated disk that has data."""
    db = Store(cluster).apply("10.77.8.1")
    db.wait_until_in_sync()
    db.write("kept")
    db.shell("sync")
    return db


@contextlib.contextmanager
def unreadable(cluster, file):
    """Makes a file unreadable, and waits until `agentctl status` names it."""
    def is_named():
        return f"/{file.parent.name}/{file.name}" in str(cluster.status()["problems"])
    saved, loop = file.with_name("saved"), file.with_name("loop")
    os.link(file, saved)
    loop.symlink_to(file.name)  # Unlike a lack of permissions, a loop also stops root.
    loop.rename(file)
    cluster.wait_until(is_named, 30, "the status names the file")
    yield
    saved.rename(file)
    cluster.wait_until(lambda: not is_named(), 30, "the problem has ended")


def expect_restart_after_crash(cluster, store):
    """Kills the VM, and waits for the next one."""
    process = store.pid()
    os.kill(process, signal.SIGKILL)
    cluster.wait_until(lambda: store.hosts() and store.pid() != process, 60, "the VM has restarted")


def test_an_unreadable_replica_is_kept_and_other_vms_restart(cluster, db):
    replica = db.wait_until_in_sync()
    other = Store(cluster, "beside-replica").apply("10.77.8.2", disk_mode="local", pool=[replica.host.name])
    with unreadable(cluster, replica.directory / "replica"):
        expect_restart_after_crash(cluster, other)
        assert "is unusable" in db.disk()["reason"]
    assert db.wait_until_in_sync().directory == replica.directory


def test_a_vm_waits_for_its_unreadable_disk_and_other_vms_restart(cluster, db):
    host, owner = db.primary(), db.disk_file().with_suffix(".owner")
    other = Store(cluster, "beside-disk").apply("10.77.8.3", disk_mode="local", pool=[host.name])
    with unreadable(cluster, owner):
        os.kill(db.pid(), signal.SIGKILL)
        cluster.wait_until(lambda: owner.name in db.row()["reason"], 30, "the instance waits")
        cluster.restart_agent(host)
        expect_restart_after_crash(cluster, other)
        assert db.hosts() == []
    db.wait_until_in_sync()
    assert db.read() == "kept"
