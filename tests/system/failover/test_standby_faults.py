"""A broken standby is replaced, and a fault during a takeover costs a boot but no data.

The tests share one instance, and a client that writes all the time.
"""

import os
import signal

import pytest

from harness.cluster import Cluster
from harness.standbys import WithStandby
from harness.vms import is_connected
from harness.writers import recorder_images


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with the image of the recorder."""
    with Cluster(images=recorder_images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        yield cluster


@pytest.fixture(scope="module", name="db")
def db_fixture(cluster):
    """The instance."""
    return WithStandby(cluster, "db", "10.77.9.1").apply()


@pytest.fixture(scope="module", name="writer")
def writer_fixture(db):
    """Its client."""
    with db.writer() as writer:
        yield writer


def test_a_standby_outlasts_its_agent_and_libvirtd(cluster, db, writer):
    standby = db.wait_for_standby()
    standby.host.stop("libvirtd")
    standby.host.start_libvirtd()
    cluster.wait_until(standby.answers, 30, "libvirtd has reconnected to the guest agent")
    standby.shell("rm /run/cierzo/log/standby")
    cluster.restart_agent(standby.host, signal.SIGKILL)
    cluster.wait_until(lambda: standby.shell("test -e /run/cierzo/log/standby")[0] == 0, 60,
                       "the new agent has examined the standby")
    assert db.wait_for_standby().pid == standby.pid
    cluster.boot(db.fail_over(writer))
    assert db.boot_id() == standby.boot_id


def test_a_standby_that_hangs_unnoticed_gives_way_to_a_boot(cluster, db, writer):
    standby = db.wait_for_standby()
    cluster.boot(db.fail_over(writer, lambda: os.kill(standby.pid, signal.SIGSTOP)))
    assert db.primary() is standby.host and db.boot_id() != standby.boot_id


def test_a_failed_hot_plug_gives_way_to_a_boot_of_the_former_root_disk(cluster, db, writer):
    standby = db.wait_for_standby()
    db.shell("touch /data/former && sync")
    obstacle = standby.host.directory / "obstacle.img"
    obstacle.write_bytes(bytes(1 << 20))
    standby.host.virsh("attach-disk", db.name, obstacle, "sda")
    cluster.boot(db.fail_over(writer))
    db.shell("test -e /data/former")


@pytest.mark.parametrize("fault", ["fails", "hangs"])
def test_a_failed_setup_of_the_guest_gives_way_to_a_boot(cluster, db, writer, fault):
    standby = db.wait_for_standby()
    obstacle = "mkdir" if fault == "fails" else "mkfifo"
    assert standby.shell(f"{obstacle} /run/cierzo/volumes")[0] == 0
    os.kill(db.pid(), signal.SIGKILL)
    if fault == "hangs":
        cluster.wait_until(lambda: standby.shell("test -e /run/cierzo/log/configure")[0] == 0, 60,
                           "the setup has begun")
        os.kill(standby.pid, signal.SIGSTOP)
    cluster.wait_until(
        lambda: any("the standby could not take over" in event["message"]
                    and ("exit status" in event["message"]) == (fault == "fails")
                    for event in cluster.events(cluster.leader())), 60, "the takeover is given up")
    assert writer.missing() == [] and db.boot_id() != standby.boot_id


@pytest.mark.parametrize("moment", ["the root disk is exchanged", "the volume is attached"])
def test_the_agent_dies_during_the_takeover(cluster, db, writer, moment):
    standby = db.wait_for_standby()

    def has_come():
        if moment == "the volume is attached":
            return is_connected(standby.pid)
        return not (db.standby_directory(standby.host) / "disk.qcow2").exists()

    def kill_agent():
        cluster.wait_until(has_come, 60, moment, poll=0.001)
        cluster.restart_agent(standby.host, signal.SIGKILL)
    cluster.boot(db.fail_over(writer, kill_agent))
    db.wait_for_standby()
    assert db.compare_copies() == 2 and writer.missing() == []


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP], ids=["dead", "hung"])
def test_a_broken_standby_is_replaced(db, writer, number):
    standby, process = db.wait_for_standby(), db.pid()
    os.kill(standby.pid, number)
    db.wait_for_standby(other_than=standby)
    assert db.pid() == process and writer.missing() == []
