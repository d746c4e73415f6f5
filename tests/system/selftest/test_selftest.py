"""`agentctl selftest` beside a production VM, on three hosts from `cluster init` and `host join`."""

import contextlib
import json
import time

import pytest

from harness import backups, enclosure, samples
from harness.copies import copy_images
from harness.joined import JoinedCluster
from harness.replication import Instance
from harness.selftests import (SECONDS, begin, recorder_firewall, remains, report_of, selftest, steps,
                               without_arrival_repair)
from harness.webhook import webhook
from harness.writers import recorder_images, recorder_manifest


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The cluster has a VM on node1, a repository, and a webhook and a hook for its `alarms`."""
    with JoinedCluster(settings="upgrade: {program: /usr/bin/true, reboot_program: /usr/bin/false}") as cluster, \
            webhook(cluster) as (url, titles):
        cluster.form("--range", "10.77.1.100-199")
        first, hooks = cluster.host(1), enclosure.scratch() / "hooks"
        copy_images(recorder_images(), first.directory / "cierzo/state/images")
        samples.apply(cluster, first, recorder_manifest("db", "10.77.1.100", disk_mode="replicated",
                                                        pool=["node1", "node2", "node3"]))
        backups.add_repository(cluster, "nas", cluster.directory / "nas")
        cluster.agentctl(first, "notify", "add", "pager", url, "--after", "1s")
        hooks.touch()
        for host in cluster.hosts:
            hook = host.directory / "cierzo/hooks.d/log"
            hook.parent.mkdir(exist_ok=True)
            hook.write_text(f"#!/bin/sh\necho $CIERZO_EVENT >>{hooks}\n", encoding="utf-8")
            hook.chmod(0o755)
        cluster.alarms = lambda: (list(titles), hooks.read_text(encoding="utf-8"))
        yield cluster


@contextlib.contextmanager
def production_is_undisturbed(cluster):
    """Checks that nothing moves the production VM, pages anybody or stays behind."""
    before = Instance(cluster, "db-vm-1").pid(), cluster.alarms()
    yield
    assert (Instance(cluster, "db-vm-1").pid(), cluster.alarms()) == before
    assert remains(cluster) == []


def test_healthy_hosts_pass_every_step(cluster):
    with production_is_undisturbed(cluster):
        process = begin(cluster, "--repo", "nas")
        while process.poll() is None:
            assert "selftest" not in str(cluster.status()["next_loss"])
            time.sleep(1)
        report = report_of(cluster, process)
    assert report["passed"] and report["lost_writes"] == 0 and report["acknowledged_writes"] > 200
    assert steps(report, "skipped") == report["warnings"] == backups.listed(cluster) == []
    assert report["address"] == "10.77.1.101"
    for host in cluster.hosts:
        assert {f"{host.name} migrate", f"{host.name} network"} <= set(steps(report, "passed"))
    rows = {row["step"]: row for row in report["steps"]}
    assert rows["migrate"]["pause_seconds"] > 0 and rows["migrate"]["flush_seconds"] > 0
    assert all(rows[step]["recovery_seconds"] > 0 for step in ("rollback", "restore", "drill"))


def test_a_host_that_drops_bridged_packets_is_named(cluster):
    with production_is_undisturbed(cluster), recorder_firewall(cluster.host(2)):
        report = selftest(cluster)
    assert steps(report, "failed") == ["node2 network"] and report["lost_writes"] == 0
    assert "a firewall on node2" in json.dumps(report) and "node3 rollback" in steps(report, "passed")


def test_a_host_on_which_an_arriving_vm_loses_its_disk_is_named(cluster):
    """Debian 12 does not have that fault, and serves as the control."""
    with without_arrival_repair(cluster, cluster.host(3)), production_is_undisturbed(cluster):
        report = selftest(cluster, "--host", "node3")
    has_fault = int(report["hosts"][1]["qemu_version"].split(".")[0]) >= 10
    assert steps(report, "failed") == ["node3 migrate"] * has_fault and report["lost_writes"] == 0
    events = [row for row in cluster.events(cluster.leader()) if "has closed its disk" in row["message"]]
    assert len(events) == has_fault


def test_an_upgraded_host_stays_drained_until_it_passes(cluster):
    first, third = cluster.host(1), cluster.host(3)
    upgrade = "host upgrade node3 --reboot never --selftest"
    with recorder_firewall(third):
        failed = samples.expect_failure(cluster, first, *upgrade.split(), "--yes", seconds=SECONDS)
    assert "the self-test of node3 has failed: network on node3" in failed.errors
    assert f"agentctl {upgrade}" in failed.errors
    assert "is drained" in samples.expect_failure(cluster, first, "migrate", "db-vm-1", "--to", "node3").errors
    cluster.agentctl(first, *upgrade.split(), "--yes", seconds=SECONDS)
    jobs = json.loads(cluster.agentctl(first, "job", "list", "--output", "json"))["jobs"]
    report = [row["selftest"] for row in jobs if row["kind"] == "selftest"][-1]
    assert steps(report, "skipped") == ["node3 backup", "node3 restore"]
    assert "node3 drill" in steps(report, "passed")
    assert {row["drain"] for row in cluster.status()["hosts"]} == {"no"} and remains(cluster) == []
