"""A partitioned host rejects changes and reports that it has no quorum, while the others continue.

After the partition heals, each VM must exist exactly once.
"""

import concurrent.futures
import json

import pytest

from harness.vms import VmWatcher, qemu_pids, qemu_pids_on
from harness.cluster import NO_LEADER
from harness.samples import apply, instances, manifest, expect_failure, resource, wait_for_state, write, TYPES

HOSTS = 3


def pair(name, network, **attributes):
    return manifest("bare", name, {"node": f"10.77.{network}.1-10.77.{network}.2"}, **attributes)


@pytest.fixture(scope="module")
def running(cluster):
    cluster.start_agents()
    apply(cluster, cluster.leader(), pair("old", 7))
    return cluster


def check_no_quorum(cluster, alone, missing):
    """Checks that the host `alone` rejects every write and marks its status as a local view."""
    cluster.wait_until(lambda: cluster.status(alone)["local_view"], 30,
                       "the isolated host shows its local view")
    before = qemu_pids_on(alone)
    file = write(cluster, "refused.yaml", pair("refused", 9))
    subcommands = (("stop", "old"), ("start", "old"), ("delete", "--yes", "old"),
                   ("--types", TYPES, "apply", file), ("--types", TYPES, "plan", file))
    with concurrent.futures.ThreadPoolExecutor() as together:  # Each waits for a leader first.
        answers = list(together.map(lambda words: expect_failure(cluster, alone, *words),
                                    subcommands))
    for failed in answers:
        assert failed.status == NO_LEADER, failed
        assert "no leader: 1 of 3 voters reachable, 2 needed" in failed.errors, failed.errors
        for name in missing:
            assert name in failed.errors, "the error must name the unreachable hosts"
    text = expect_failure(cluster, alone, "status")
    assert text.status == NO_LEADER
    assert text.output.startswith("no leader: 1 of 3 voters reachable, 2 needed")
    assert "showing this host's local view" in text.output
    view = cluster.status(alone)
    assert view["local_view"] and view.get("leader") is None
    rows = {row["name"]: row for row in resource(cluster, "old", alone)["instances"]}
    for name, row in rows.items():
        if name in before:
            assert (row["host"], row["state"]) == (alone.name, "paused"), \
                "the guard must pause the VM"
        else:
            assert row["state"] == "unknown", \
                ("the VMs of other hosts must be unknown", row, before)
    assert qemu_pids_on(alone) == before, "the isolated host must change nothing"


def wait_until_each_runs_once(cluster, name, count):
    """Waits until each instance has one QEMU process, on the host that status reports."""
    def held():
        per_host = {host.name: {d for d in qemu_pids_on(host) if d.startswith(f"{name}-")}
                    for host in cluster.hosts}
        shown = {name: row["host"] for name, row in instances(cluster, name).items()}
        return (sum(len(names) for names in per_host.values()) == count == len(shown)
                and all(name in per_host[host] for name, host in shown.items()))
    cluster.wait_until(held, 60, f"each instance of {name} exists once")
    wait_for_state(cluster, name, "running")


def test_an_isolated_follower_rejects_changes_while_the_quorum_continues(running):
    leader = running.leader()
    alone = next(host for host in reversed(running.hosts) if host is not leader)
    others = [host.name for host in running.hosts if host is not alone]
    running.switch.link(alone.number, False)
    try:
        check_no_quorum(running, alone, others)
        assert running.leader() is leader
        result = apply(running, leader, pair("meanwhile", 8, pool=others))
        assert result["outcome"] == "converged"
        wait_until_each_runs_once(running, "meanwhile", 2)
        assert resource(running, "meanwhile", alone) is None
    finally:
        running.switch.link(alone.number, True)
    running.wait_until(lambda: not running.status(alone)["local_view"], 30,
                       "the isolated host has rejoined")
    wait_until_each_runs_once(running, "old", 2)
    wait_until_each_runs_once(running, "meanwhile", 2)
    assert resource(running, "meanwhile", alone)["state"] == "running"


def test_an_isolated_leader_steps_down_and_another_host_is_elected(running):
    declared = {row["name"] for row in running.status()["resources"]}
    with VmWatcher() as watch:
        alone = running.leader()
        others = [host for host in running.hosts if host is not alone]
        before = json.loads(running.agentctl(alone, "--output", "json", "status"))["leader"]["term"]
        running.switch.link(alone.number, False)
        try:
            def leads():
                leader = running.status(others[0]).get("leader") or {}
                return leader.get("term", 0) > before and leader["name"] != alone.name
            running.wait_until(leads, 30, "another host is the leader")
            check_no_quorum(running, alone, [host.name for host in others])
            result = apply(running, others[1], pair("after", 10, pool=[h.name for h in others]))
            assert result["outcome"] == "converged"
        finally:
            running.switch.link(alone.number, True)
        running.wait_until(lambda: not running.status(alone)["local_view"], 30,
                           "the isolated host has rejoined")
        for name in {"old", "after"} | declared:
            wait_until_each_runs_once(running, name, 2)
        # Pending commands of the old term must not have started anything.
        assert watch.starts("after-node-1") == watch.starts("after-node-2") == 1
    assert not [name for name in qemu_pids() if name.startswith("refused")]
