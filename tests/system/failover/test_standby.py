"""A standby reaches neither clients nor data until it takes over, and then serves without a boot."""

import pytest

from harness import samples, snapshots
from harness.cluster import Cluster
from harness.standbys import WithStandby
from harness.vms import is_connected
from harness.writers import recorder_images

ADDRESS = "10.77.9.1"
# The guest resets its interface, claims the address, and cleans up.
ATTACK = f"""\
cd /sys/bus/virtio/drivers/virtio_net && device=$(echo virtio*) &&
  echo $device >unbind && echo $device >bind &&
  ip link set eth0 up && ip addr add {ADDRESS}/16 dev eth0 || exit 1
arping -A -c 1 -w 1 -I eth0 {ADDRESS}
ip addr flush dev eth0 && ip link set eth0 down
"""


@pytest.fixture(name="cluster")
def cluster_fixture():
    """Three hosts with the image of the recorder."""
    with Cluster(images=recorder_images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        yield cluster


def live_sleeps(processes):
    """Returns the running `sleep` commands in the output of `ps -o args`.

    pidof would also find a killed process, which BusyBox's init reaps up to a second later.
    """
    return [line for line in processes.splitlines() if line.startswith("sleep")]


def test_a_standby_is_isolated_and_then_takes_over_with_the_data(cluster):
    db = WithStandby(cluster, "db", ADDRESS).apply()
    standby = db.wait_for_standby()
    with db.writer() as writer:
        assert standby.shell("ls /sys/block")[1].split() == ["vda"]
        assert ADDRESS not in standby.shell("ip addr")[1]
        assert standby.shell("touch /store/early")[0] != 0
        status, output = standby.shell(ATTACK)
        assert status == 0, output
        assert not is_connected(standby.pid)
        db.shell("touch /data/on-the-old-root && sync")
        snapshots.snapshot(cluster, "create", "db", "before")

        db.fail_over(writer)

        assert (db.pid(), db.boot_id()) == (standby.pid, standby.boot_id)
        assert db.wait_for_standby().host is not standby.host
        assert db.shell("cat /store/starts").split() == ["started"] * 2
        db.shell("test ! -e /data/on-the-old-root")
        assert any("standby took over" in disk["reason"]
                   for disk in samples.retained_disks(cluster, db.name))
        assert writer.missing() == []

    assert "only on the retained disk" in db.agentctl("snapshot", "list", "db")
    snapshots.snapshot(cluster, "rollback", "db", "before", "--yes")
    db.shell("test -e /data/on-the-old-root")


def test_prepare_standby_runs_without_volumes_and_a_hanging_one_delays_no_takeover(cluster):
    # The daemon that it leaves in the mount point would not see the volume.
    look = ("echo $CIERZO_NAME $(ls /sys/block /store) >>/data/prepared; cd /store; "
            "setsid sleep 1234 </dev/null >/dev/null 2>&1 &")
    db = WithStandby(cluster, "warm", "10.77.9.2", prepare_standby=look).apply()
    standby = db.wait_for_standby()
    cluster.wait_until(lambda: not db.row()["standby"].get("reason"), 60, "the script has ended")
    seen = "warm-vm-1 /store: /sys/block: vda\n"
    assert standby.shell("cat /data/prepared") == (0, seen)
    assert live_sleeps(standby.shell("ps -o args")[1]) == []
    db.shell("test ! -e /data/prepared")

    db.apply(prepare_standby=look + " sleep 100; touch /store/late")
    cluster.wait_until(lambda: standby.shell("cat /data/prepared") == (0, 2 * seen), 60,
                       "the changed script runs in the same standby")
    cluster.wait_until(lambda: sorted(live_sleeps(standby.shell("ps -o args")[1])) == ["sleep 100", "sleep 1234"],
                       10, "it hangs, and its daemon runs")
    with db.writer() as writer:
        db.fail_over(writer)
    assert (db.pid(), db.boot_id()) == (standby.pid, standby.boot_id)
    assert live_sleeps(db.shell("ps -o args")) == []
    db.shell("test ! -e /store/late")
