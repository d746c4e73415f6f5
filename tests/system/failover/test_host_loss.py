"""Hosts that are lost: what time proves, what an administrator's word proves, and the brake.

Two voters of three outlive everything here, so that somebody always leads. Of four hosts one is less
than the cluster's brake allows, and two are more.
"""

import json
import pathlib
import time

import pytest

from harness import enclosure, cluster as harness_cluster
from harness.vms import VmWatcher, qemu_pids, qemu_pids_on
from harness.cluster import REPOSITORY, outcomes
from harness.samples import TYPES, apply, instances, manifest, expect_failure, wait_for_state, shared_image

SECRET = "sesame-of-the-fence"
HOST_LEASE, GUARD, DESTROY_AFTER, KILL = 2.0, 0.05, 5.0, 1.0  # Seconds: the defaults.


class Controller:
    """What harness/fence_harness asks to cut a host's power: in the place of a management controller."""

    def __init__(self, directory):
        self.directory = directory
        directory.mkdir()
        (directory / "secret").write_text(SECRET + "\n", encoding="utf-8")

    def device(self, plug):
        """The `fence` of a host, in YAML."""
        program = REPOSITORY / "tests" / "system" / "harness" / "fence_harness"
        return (f"{{agent: {program}, options: {{ip: {self.directory}, plug: {plug}, "
                f"passwd_file: {self.directory}/secret}}}}")

    def asked(self, plug):
        """The actions it was asked for."""
        file = self.directory / f"{plug}.asked"
        return file.read_text(encoding="utf-8").split() if file.exists() else []

    def cut(self, host):
        """Cuts the power as it was asked to, and says so."""
        host.power_cut()
        (self.directory / f"{host.name}.off").touch()


@pytest.fixture(scope="module")
def cluster():
    """Four hosts, three voters; more than 40 % of them away pull the brake. node3 can be fenced."""
    directory = enclosure.scratch() / "controller"
    controller = Controller(directory)
    with harness_cluster.Cluster(hosts=4, voters=3, types=[TYPES], settings="recovery: {mass_failure_threshold: 40%}",
                       fences={3: controller.device("node3")}) as created:
        created.controller = controller
        created.start_agents()
        others = ["node4", "node1", "node2"]
        text = (manifest("bare", "own", {"node": "10.77.30.1"}, pool=others)
                + manifest("plain", "iso", {"node": "10.77.30.11"}, on_isolation="ignore",
                           pool=others)
                + manifest("box", "common", {"box": "10.77.30.21"}, disk="shared",
                           image=shared_image(created), pool=others))
        apply(created, created.leader(), text)
        yield created


def events(cluster, kind):
    return [event["message"] for event in cluster.events(cluster.leader()) if event["kind"] == kind]


def host_row(cluster, name):
    return next(row for row in cluster.status()["hosts"] if row["name"] == name)


def confirm(cluster, *names):
    return json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "confirm-lost", "--yes",
                                    *names))


def test_each_disk_and_isolation_waits_for_its_own_proof(cluster):
    victim = cluster.host(4)
    assert set(qemu_pids_on(victim)) == {"own-node-1", "iso-node-1", "common-box-1"}
    with VmWatcher() as watch:
        cut_at = victim.power_cut()
        # Its own disk: as soon as the permit has ended.
        cluster.wait_until(lambda: "own-node-1" in qemu_pids(), 20, "own is started elsewhere")
        assert "common-box-1" not in qemu_pids(), "whoever had its disk may still write"
        assert host_row(cluster, "node4")["fencing_status"] == "lease_expired"
        reason = instances(cluster, "common")["common-box-1"]["reason"]
        assert "may not have let go of its shared disk yet" in reason
        # The shared disk: once its host must have killed what it paused.
        cluster.wait_until(lambda: "common-box-1" in qemu_pids(), 30, "common is started elsewhere")
        # Counted from the cut: the last permit began up to a heartbeat earlier.
        assert time.monotonic() - cut_at > HOST_LEASE + GUARD + DESTROY_AFTER + KILL - 0.2
        assert host_row(cluster, "node4")["fencing_status"] == "disks_released"
        # What runs on when isolated: never by time.
        row = instances(cluster, "iso")["iso-node-1"]
        assert row["state"] == "unknown" and "agentctl confirm-lost node4" in row["reason"], row
        assert "iso-node-1" not in qemu_pids()
        assert watch.duplicates == []


def test_confirm_lost_asks_refuses_and_frees(cluster):
    leader = cluster.leader()
    failed = expect_failure(cluster, leader, "confirm-lost", "--yes", "node4", leader.name)
    assert failed.status == 2 and f"{leader.name}: is alive" in failed.errors
    failed = expect_failure(cluster, leader, "confirm-lost", "node4")  # No terminal to ask on.
    assert "confirm-lost --yes node4\n" in failed.errors and "run twice" in failed.errors
    assert "start iso-node-1" in failed.errors, "it says what will be started"
    assert "iso-node-1" not in qemu_pids(), "so far it was only asked"
    result = confirm(cluster, "node4")
    assert outcomes(result["hosts"]) == {"node4": "confirmed"}
    assert [row["instance"] for row in result["actions"]] == ["iso-node-1"]
    cluster.wait_until(lambda: "iso-node-1" in qemu_pids(), 20, "iso is started elsewhere")
    row = host_row(cluster, "node4")
    assert (row["state"], row["fencing_status"]) == ("lost", "confirmed")
    assert outcomes(confirm(cluster, "node4")["hosts"]) == {"node4": "unchanged"}


def test_the_next_leader_knows_what_was_confirmed(cluster):
    for name in ("own", "iso", "common"):  # A start that is under way ends with its term. (rule 17)
        wait_for_state(cluster, name, "running")
    before = cluster.leader()
    cluster.restart_agent(before)
    leader = cluster.leader()
    cluster.wait_until(lambda: host_row(cluster, "node4")["state"] == "lost", 20, "node4 is lost")
    assert host_row(cluster, "node4")["fencing_status"] == "confirmed", leader.name


def test_a_host_that_returns_is_no_longer_confirmed_lost(cluster):
    elsewhere = qemu_pids()
    with VmWatcher() as watch:
        cluster.boot(cluster.host(4))
        cluster.wait_until(lambda: host_row(cluster, "node4")["state"] == "online", 30, "node4 is back")
        assert host_row(cluster, "node4")["fencing_status"] == "none"
        assert any("node4" in text and "taken back" in text for text in events(cluster, "host"))
        for name in ("own", "iso", "common"):
            wait_for_state(cluster, name, "running")
        assert qemu_pids() == elsewhere and watch.duplicates == []
    # It can be lost, and confirmed, anew.
    failed = expect_failure(cluster, cluster.leader(), "confirm-lost", "--yes", "node4")
    assert "node4: is alive" in failed.errors


def test_with_two_of_four_hosts_away_nothing_is_replaced_until_they_are_confirmed(cluster):
    text = manifest("bare", "many", {"node": "10.77.30.41-10.77.30.42"},
                    pool=["node3", "node4"])
    apply(cluster, cluster.leader(), text)
    wide = manifest("bare", "many", {"node": "10.77.30.41-10.77.30.42"})
    apply(cluster, cluster.leader(), wide)
    gone = set(qemu_pids_on(cluster.host(3))) | set(qemu_pids_on(cluster.host(4)))
    assert {"many-node-1", "many-node-2"} <= gone
    with VmWatcher() as watch:
        cluster.host(3).power_cut()
        cluster.host(4).power_cut()
        cluster.wait_until(lambda: cluster.status()["mass_failure"], 30, "the brake is on")
        view = cluster.status()
        assert view["mass_failure"] == ("brake: 2 of 4 hosts lost or suspect; agentctl confirm-lost node3 "
                                 "node4 if they are really down")
        cluster.wait_until(lambda: all(host_row(cluster, name)["state"] == "lost"
                                    for name in ("node3", "node4")), 20, "both are lost")
        for name in ("many-node-1", "many-node-2"):
            assert instances(cluster, "many")[name]["reason"] == view["mass_failure"]
        assert cluster.agentctl(cluster.leader(), "status").startswith("brake: 2 of 4 hosts")
        assert cluster.agentctl(cluster.leader(), "hosts").startswith("brake: 2 of 4 hosts")
        # A new leader comes to the same answer.
        cluster.restart_agent(cluster.leader())
        cluster.wait_until(lambda: cluster.status().get("mass_failure"), 30, "the next leader brakes, too")
        assert not gone & set(qemu_pids())
        confirm(cluster, "node3", "node4")
        cluster.wait_until(lambda: gone <= set(qemu_pids()), 30, "they are started elsewhere")
        assert cluster.status()["mass_failure"] == ""
        assert watch.duplicates == []
    assert any(text.startswith("brake: released") for text in events(cluster, "mass-failure"))
    assert cluster.controller.asked("node3") == [], "nobody is fenced while the brake is on"


def test_a_fence_program_proves_what_time_cannot(cluster):
    controller, victim = cluster.controller, cluster.host(3)
    for host in (victim, cluster.host(4)):
        cluster.boot(host)
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"}, 60,
                    "all hosts are alive")
    apply(cluster, cluster.leader(), manifest("plain", "fenced", {"node": "10.77.30.51"},
                                        on_isolation="ignore", pool=["node3", "node1", "node2"]))
    assert "fenced-node-1" in qemu_pids_on(victim)
    # At first its controller refuses: that is told, and tried again.
    (controller.directory / "node3.refuse").touch()
    with VmWatcher() as watch:
        victim.freeze()  # It may wake up at any time, and its machine runs on when isolated.
        cluster.wait_until(lambda: "failed 1 time" in host_row(cluster, "node3")["reason"], 30,
                        "the failure is shown")
        assert "login with *** was refused" in host_row(cluster, "node3")["reason"]
        assert not (controller.directory / "node3.wanted").exists()
        (controller.directory / "node3.refuse").unlink()
        cluster.wait_until((controller.directory / "node3.wanted").exists, 30, "it is asked again")
        assert "fenced-node-1" not in vms_elsewhere(cluster, victim), "nothing is proved yet"
        controller.cut(victim)
        cluster.wait_until(lambda: "fenced-node-1" in qemu_pids(), 30, "it is started elsewhere")
        assert watch.duplicates == []
    assert host_row(cluster, "node3")["fencing_status"] == "fenced"
    assert controller.asked("node3") == ["off", "off", "status"]
    for host in cluster.hosts:
        for log in pathlib.Path(host.directory, "log").rglob("*.log"):
            assert SECRET not in log.read_text(encoding="utf-8", errors="replace"), log
    assert not [text for text in events(cluster, "fence") if SECRET in text]


def vms_elsewhere(cluster, host):
    """The machines of all hosts but one."""
    return {name for other in cluster.hosts if other is not host and other.powered
            for name in qemu_pids_on(other)}
