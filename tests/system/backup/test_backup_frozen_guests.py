"""A guest that stays frozen is reported, is reset only if that is safe, and is not frozen again.

The freeze of three guests hangs at the same time. The tests share that fault, and run in order.
The last ones show that a guest which is only slow is waited for.
"""

import json
import os
import signal
import socket
import time

import pytest

from harness import backups, samples, snapshots
from harness.replication import Instance
from harness.webhook import cluster_with_webhook
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESSES = {"idle": "10.77.1.21", "kept": "10.77.1.22", "busy": "10.77.1.23"}
ROLES = {"idle": {"stateful": True, "hang_timeout": "10s"},
         "kept": {"stateful": True, "disk_mode": "local", "hang_timeout": "off"},
         "busy": {"disk_mode": "local", "hang_timeout": "10s", "volumes": {"raw": {"size": "32M"}}}}
# It pauses for less than its hang_timeout, and bypasses the frozen file system.
RAW_WRITES = "while dd if=/dev/zero of=/dev/vdb bs=4k count=1 conv=fsync; do sleep 3; done"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
FREEZE_LIMIT_SECONDS = 600
# The guest agent runs this before each freeze, and after each thaw.
HOOK = "#!/bin/sh\n. /run/$1\necho $1 >>/run/hook.log\n"


def guest(cluster, name):
    """The only instance of a resource."""
    return Instance(cluster, f"{name}-vm-1")


def run_detached(cluster, name, script):
    """Starts a script that goes on while the guest agent hangs."""
    guest(cluster, name).shell(f"setsid sh -c '{script}' </dev/null >/dev/null 2>&1 & sleep 1")


def block_freezes(cluster, name):
    """Makes each freeze of the guest hang, until it reboots or its port 7001 gets a connection."""
    run_detached(cluster, name, "exec stalled_writer /data/stalled")
    guest(cluster, name).shell("pidof stalled_writer && sync")


def wait_for_slow_freeze(cluster, job_id):
    """Waits until the job says that its guest takes long to freeze."""
    cluster.wait_until(lambda: "to freeze" in backups.job(cluster, job_id)["message"], 60,
                       f"job {job_id} waits for a freeze")


def use_up_freeze_time(vm):
    """Ages the file from whose time a host counts the minutes that it gives a freeze."""
    began = time.time() - FREEZE_LIMIT_SECONDS
    os.utime(vm.primary().directory / "cierzo/state/backup/captures" / vm.name, (began, began))


def set_hook(vm, freeze="true", thaw="true"):
    """Sets the commands that the guest's freeze hook runs, and clears its log."""
    vm.shell(f"echo '{freeze}' >/run/freeze; echo '{thaw}' >/run/thaw; : >/run/hook.log")


def problem(cluster, name):
    """The instance's row among the problems of `agentctl status`, or None."""
    return next((row for row in cluster.status()["problems"]
                 if row["key"].endswith(f"/{name}-vm-1")), None)


def assert_serves_again(cluster, name):
    """Waits until the guest takes writes and has no problem."""
    with RecordWriter(cluster, ADDRESSES[name]) as writer:
        writer.wait_for_writes()
    cluster.wait_until(lambda: not problem(cluster, name), 30, f"{name} has no problem")


def assert_backup_skips_the_freeze(cluster, name):
    """Makes a backup, which must succeed and name the way back."""
    job = backups.create(cluster, name, "--repo", "nas")
    assert any(f"agentctl retry {name}-vm-1 --freeze" in text for text in job["warnings"]), job
    assert not backups.listed(cluster, name, "--repo", "nas")[-1]["frozen"]


@pytest.fixture(scope="module", name="cluster")
def three_frozen_guests():
    """The cluster after the failed backups, with `notified`, `boots` and the `writer` of idle."""
    with cluster_with_webhook(images=recorder_images(tools=["stalled_writer"])) as (
            created, url, created.notified):
        created.agentctl(created.leader(), "notify", "add", "hook", url)
        backups.add_repository(created, "nas", created.directory / "nas")
        resources = {}
        for name, role in ROLES.items():
            resources |= json.loads(recorder_manifest(name, ADDRESSES[name], **role))["generic"]
        samples.apply(created, created.leader(), json.dumps({"generic": resources}))
        guest(created, "idle").wait_until_in_sync()
        created.boots = {name: guest(created, name).shell(BOOT_ID) for name in ROLES}
        run_detached(created, "busy", RAW_WRITES)
        with RecordWriter(created, ADDRESSES["idle"]) as created.writer:
            created.writer.wait_for_writes()
            for name in ROLES:
                block_freezes(created, name)
            jobs = [backups.backup(created, "create", name, "--repo", "nas", "--no-wait")["job"]["id"]
                    for name in ROLES]
            for name, job_id in zip(ROLES, jobs):
                wait_for_slow_freeze(created, job_id)
                use_up_freeze_time(guest(created, name))
            for job_id in jobs:
                row = backups.ended(created, job_id)
                assert row["state"] == "failed" and "does not respond to a freeze" in row["message"], row
            yield created


def test_a_guest_that_has_written_nothing_is_reset_and_serves_with_its_data(cluster):
    assert cluster.writer.missing() == []
    assert guest(cluster, "idle").shell(BOOT_ID) != cluster.boots["idle"]
    assert_serves_again(cluster, "idle")
    cluster.wait_until(lambda: any("is reset, because its guest has stayed frozen" in title
                                   for title in cluster.notified), 30, "the reset is notified")


def test_the_problem_is_critical_and_outlasts_the_agent_and_the_leader(cluster):
    leader = cluster.leader()
    cluster.restart_agent(guest(cluster, "kept").primary(), signal.SIGKILL)
    cluster.wait_until_online()
    cluster.make_leader(next(host for host in cluster.hosts if host is not leader))
    for name, outlook in (("kept", "hang_timeout is off"), ("busy", "only if it has written")):
        row = cluster.wait_until(
            lambda name=name, outlook=outlook: (found := problem(cluster, name))
            and outlook in found["text"] and found, 30, f"{name} is reported")
        assert row["critical"] and f"agentctl reset {name}-vm-1" in row["text"], row


def test_a_guest_that_is_still_frozen_is_backed_up_and_then_reset_by_hand(cluster):
    assert_backup_skips_the_freeze(cluster, "kept")
    refusal = samples.expect_failure(cluster, cluster.leader(), "retry", "kept-vm-1", "--freeze")
    assert "is still frozen" in refusal.errors
    assert problem(cluster, "kept")["critical"]
    cluster.agentctl(cluster.leader(), "reset", "kept-vm-1", seconds=samples.BOOT_SECONDS)
    assert_serves_again(cluster, "kept")


def test_a_guest_that_has_written_is_left_alone_and_thawed_when_it_answers(cluster):
    socket.create_connection((ADDRESSES["busy"], 7001), 10).close()
    assert_serves_again(cluster, "busy")
    assert guest(cluster, "busy").shell(BOOT_ID) == cluster.boots["busy"]


def test_later_backups_and_snapshots_do_not_freeze_until_a_retry(cluster):
    guest(cluster, "idle").wait_until_in_sync()
    block_freezes(cluster, "idle")
    assert_backup_skips_the_freeze(cluster, "idle")
    snapshot = cluster.agentctl(cluster.leader(), "--output", "json", "snapshot", "create", "idle")
    assert "has stayed frozen before" in snapshot
    assert cluster.writer.missing() == []

    socket.create_connection((ADDRESSES["idle"], 7001), 10).close()
    cluster.agentctl(cluster.leader(), "retry", "idle-vm-1", "--freeze")
    assert backups.create(cluster, "idle", "--repo", "nas")["warnings"] == []
    assert backups.listed(cluster, "idle", "--repo", "nas")[-1]["frozen"]


def test_a_role_opts_out_without_a_restart_or_a_warning(cluster):
    boot = guest(cluster, "kept").shell(BOOT_ID)
    samples.apply(cluster, cluster.leader(),
                  recorder_manifest("kept", ADDRESSES["kept"], **ROLES["kept"], freeze=False))
    block_freezes(cluster, "kept")
    assert backups.create(cluster, "kept", "--repo", "nas")["warnings"] == []
    assert not backups.listed(cluster, "kept", "--repo", "nas")[-1]["frozen"]
    assert guest(cluster, "kept").shell(BOOT_ID) == boot


@pytest.fixture(scope="module", name="slow")
def guest_with_a_freeze_hook(cluster):
    """An instance that is reset soon if it seems to hang, or fails a check that writes."""
    cluster.agentctl(cluster.leader(), "delete", "--yes", "busy")
    samples.apply(cluster, cluster.leader(), recorder_manifest(
        "slow", "10.77.1.24", stateful=True, disk_mode="local", hang_timeout="10s",
        health_check={"run": "date >/data/checked", "interval": "500ms"}))
    vm = guest(cluster, "slow")
    old_agent = vm.shell("pidof qemu-ga")
    vm.shell(f"printf %s '{HOOK}' >/etc/hook; chmod +x /etc/hook; mkdir -p /etc/qemu; "
             "printf '[general]\\nfsfreeze-hook=/etc/hook\\n' >/etc/qemu/qemu-ga.conf; "
             "(sleep 1; killall qemu-ga) </dev/null >/dev/null 2>&1 &")
    cluster.wait_until(lambda: vm.shell("pidof qemu-ga") != old_agent, 30, "the agent has the hook",
                       poll=1)
    cluster.wait_until(lambda: vm.row()["state"] == "running", 30, "slow is running")
    return vm


def test_a_slow_freeze_and_a_slow_thaw_give_a_frozen_backup_and_no_alarm(cluster, slow):
    boot = slow.shell(BOOT_ID)
    set_hook(slow, freeze="sleep 45", thaw="sleep 15")
    job_id = backups.backup(cluster, "create", "slow", "--repo", "nas", "--no-wait")["job"]["id"]
    wait_for_slow_freeze(cluster, job_id)
    assert backups.create(cluster, "idle", "--repo", "nas")["warnings"] == []
    assert "to freeze" in backups.job(cluster, job_id)["message"]
    states = set()

    def has_ended():
        states.add(slow.row()["state"])
        return backups.job(cluster, job_id)["state"] != "running"
    cluster.wait_until(has_ended, backups.SECONDS, "the backup has ended", poll=1)
    row = backups.job(cluster, job_id)
    assert (row["state"], row["warnings"], states) == ("succeeded", [], {"running"}), row
    assert backups.listed(cluster, "slow", "--repo", "nas")[-1]["frozen"]
    assert slow.shell(f"{BOOT_ID} /run/hook.log").split() == [boot, "freeze", "thaw"]


def test_a_failed_thaw_gives_neither_a_frozen_backup_nor_a_frozen_snapshot(cluster, slow):
    set_hook(slow, thaw="exit 1")
    warnings = backups.create(cluster, "slow", "--repo", "nas")["warnings"]
    assert any("the thaw failed" in text for text in warnings), warnings
    assert not backups.listed(cluster, "slow", "--repo", "nas")[-1]["frozen"]
    snapshots.snapshot(cluster, "create", "slow")
    (name, row), = snapshots.listed(cluster, "slow").items()
    assert not row["frozen"]
    snapshots.snapshot(cluster, "delete", "slow", name, "--yes")


def test_a_migration_waits_for_a_slow_freeze(cluster, slow):
    boot, target = slow.shell(BOOT_ID), cluster.host(slow.primary().number % 3 + 1)
    set_hook(slow, freeze="sleep 20")
    job_id = backups.backup(cluster, "create", "slow", "--repo", "nas", "--no-wait")["job"]["id"]
    wait_for_slow_freeze(cluster, job_id)
    cluster.agentctl(target, "migrate", slow.name, "--to", target.name, seconds=backups.SECONDS)
    assert slow.primary() is target
    assert slow.shell(f"{BOOT_ID} /run/hook.log").split() == [boot, "freeze", "thaw"]
    backups.ended(cluster, job_id)


def test_a_guest_that_freezes_after_its_host_s_agent_was_stopped_is_thawed(cluster, slow):
    host = slow.primary()
    set_hook(slow, freeze="sleep 15")
    job_id = backups.backup(cluster, "create", "slow", "--repo", "nas", "--no-wait")["job"]["id"]
    wait_for_slow_freeze(cluster, job_id)
    host.stop("agentd")
    vm = samples.ManagedVm(host, slow.name)
    cluster.wait_until(lambda: vm.shell("cat /run/hook.log")[1].split() == ["freeze", "thaw"], 60,
                       "the guest was frozen and thawed", poll=1)
