"""The PostgreSQL that a new root disk starts by itself serves no client before `start` has run."""

import os
import shutil
import signal
import socket

import psycopg2
import pytest

from harness import disks, samples
from harness.cluster import Cluster
from harness.standbys import WithStandby

ADDRESS, DATA, UNIT = "10.77.6.10", "/var/lib/postgresql", "postgresql@15-main"
# While the gate exists, the script relies on a running service, and does not end.
START = f"""\
[ -e {DATA}/gate ] || exec systemctl start {UNIT}
systemctl is-active {UNIT} >>{DATA}/states || exit 1
while [ -e {DATA}/gate ]; do sleep 1; done
"""


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with the image of PostgreSQL."""
    with Cluster(images=disks.directory_with(disks.DIRECTORY / "postgres.qcow2")) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        yield cluster


def query(text):
    """Commits the statements, and returns the rows of the last one."""
    with psycopg2.connect(host=ADDRESS, user="postgres", connect_timeout=30) as connection:
        cursor = connection.cursor()
        cursor.execute(text)
        return cursor.fetchall()


def test_the_service_waits_for_start_after_a_takeover_and_after_a_reboot(cluster):
    db = WithStandby(cluster, "db", ADDRESS, image="postgres.qcow2", vm_mem="384M", start=START,
                     scsi_disks="none",  # The image has no SCSI modules.
                     volumes={"data": {"size": "256M", "mount": DATA}}).apply()
    standby = db.wait_for_standby()
    query("CREATE TABLE numbers AS SELECT 7; SELECT 1")
    db.shell(f"touch {DATA}/gate {DATA}/states && sync")

    def expect_two_attempts(boots):
        def states():
            status, output = standby.shell(f"cat {DATA}/states")
            return status == 0 and output.split().count("active") == boots and output.split()
        assert cluster.wait_until(states, samples.BOOT_SECONDS, "start has found the service",
                                  poll=1) == ["inactive", "active"] * boots
        db.shell(f"/usr/lib/postgresql/15/bin/pg_isready --timeout 30 --host {ADDRESS}")
        with pytest.raises(TimeoutError):
            socket.create_connection((ADDRESS, 5432), 2)

    os.kill(db.pid(), signal.SIGKILL)
    expect_two_attempts(1)
    db.shell("sync")
    standby.host.virsh("reset", db.name)
    expect_two_attempts(2)

    db.shell(f"rm {DATA}/gate")
    cluster.wait_until(lambda: db.row()["state"] == "running", samples.BOOT_SECONDS, "it runs")
    assert query("SELECT * FROM numbers") == [(7,)]
    assert db.shell("find /etc/systemd /run/systemd/system -name 'cierzo-*.conf'") == ""


def test_the_service_waits_for_start_after_a_change_of_the_image(cluster):
    db = WithStandby(cluster, "new", "10.77.6.11", image="postgres.qcow2", vm_mem="384M",
                     standby=False, disk_mode="local", scsi_disks="none",
                     start=f"echo $(systemctl is-active {UNIT}) >{DATA}/state",
                     volumes={"data": {"size": "256M", "mount": DATA}}).apply()
    db.shell(f"rm {DATA}/state; touch {DATA}/kept")
    newer = cluster.directory / "newer.qcow2"
    shutil.copy(disks.DIRECTORY / "postgres.qcow2", newer)
    db.apply("--yes", image=str(newer))
    assert db.shell(f"cat {DATA}/kept {DATA}/state").split() == ["inactive"]
    cluster.wait_until(lambda: socket.create_connection(("10.77.6.11", 5432), 2), 60, "it serves")
