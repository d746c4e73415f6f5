"""A drill kills a real VM under load, and its standby continues with every acknowledged write."""

import re

from harness.cluster import Cluster
from harness.standbys import WithStandby
from harness.writers import recorder_images


def test_a_drill_fails_over_and_measures_the_recovery_time():
    with Cluster(images=recorder_images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        db = WithStandby(cluster, "db", "10.77.9.1").apply()
        standby, pid = db.wait_for_standby(), db.pid()
        assert f"the root disk of {db.name}" in db.refusal("drill", "db")
        assert db.pid() == pid

        with db.writer() as writer:
            writer.wait_for_writes()
            report = db.agentctl("drill", "db", "--yes")
            assert writer.missing() == []

        print(report)
        assert db.row()["host"] == standby.host.name
        assert re.search(r"the host lease +([\d.]+) s +\1 s \(computed\)", report)
        assert re.search(rf"the takeover of {db.name} +unknown +[\d.]+ s", report)
        assert " is lost" not in db.agentctl("events")
        db.wait_for_standby()
        assert (db.pid(), db.boot_id()) == (standby.pid, standby.boot_id)
        assert re.search(r"Predicted recovery time: \d", db.agentctl("drill", "db", "--dry-run"))
