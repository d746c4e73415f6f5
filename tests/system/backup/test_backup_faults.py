"""Faults during a backup or a restore harm neither the VM nor earlier backups.

The tests share three hosts and one VM with a replicated disk. After each one, the VM must run with
its data, nothing may be left behind, and the first backup must still be listed.
"""

import os
import shutil
import signal
import subprocess
import time

import pytest

from harness import backups, samples
from harness.backups import Store, backup, begin, ended, failure, listed
from harness.cluster import Cluster
from harness.enclosure import scratch
from harness.network import run
from harness.replication import full_disk
from harness.tracing import strace

SLOW = ("create", "db", "--repo", "slow", "--full")  # It takes about 8 s.


@pytest.fixture(scope="module", name="cluster")
def cluster_with_a_hook():
    """The cluster. Its hook appends each failure to the file `failures`."""
    hooks = scratch() / "hooks"
    hooks.mkdir(mode=0o755)
    (hooks / "log").write_text('#!/bin/sh\n[ "$CIERZO_EVENT" != backup-failed ] || '
                               f'echo "$CIERZO_RESOURCE $CIERZO_MESSAGE" >>{scratch()}/failures\n')
    (hooks / "log").chmod(0o755)
    with Cluster(hosts=3, disk_space="1G", settings=f"hooks: {hooks}") as created:
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        backups.add_repository(created, "slow", created.directory / "nas", "--rate", "2MiB/s")
        yield created


@pytest.fixture(scope="module", name="store")
def store_with_a_backup(cluster):
    """The VM. The ID of its first backup is `store.first`."""
    store = Store(cluster).apply(
        "10.77.7.1", {"repo": "nas", "every": "off", "keep": {"last": 1}},
        pre_backup="touch /run/locked; [ ! -e /run/refuse ] || { echo no lock; exit 3; }",
        post_backup="rm -f /run/locked")
    store.write_ballast(16)
    store.write("first")
    store.first = backup(cluster, "create", "db")["job"]["backup"]
    store.write("current")
    store.shell("sync")
    return store


@pytest.fixture(autouse=True)
def unharmed(cluster, store):
    """Repairs the cluster after a test, and checks the promises of this module."""
    store.wait_until_in_sync()
    yield
    for host in cluster.hosts:
        if not host.powered:
            cluster.boot(host)
    cluster.start_agents()
    cluster.wait_until_online()
    samples.wait_for_state(cluster, "db", "running")
    cluster.wait_until(lambda: backups.leftovers(cluster) == [], 90, "nothing is left behind")
    assert store.read() == "current"
    assert store.shell("ls /run/locked 2>/dev/null; true") == ""
    assert store.first in [row["id"] for row in listed(cluster, "--repo", "nas")]


def assert_interrupted(cluster, job_id, cause):
    """Checks that a backup fails for this cause, and is not listed."""
    row = ended(cluster, job_id)
    assert row["state"] == "failed" and cause in row["message"], row
    assert job_id not in [backup["id"] for backup in listed(cluster, "--repo", "nas")]


def assert_repeated(cluster, job_id, cause):
    """Checks that a backup succeeds under a new ID, and has the guest's data."""
    row = ended(cluster, job_id)
    assert row["state"] == "succeeded" and row["backup"] != job_id, row
    assert f"because of {cause}" in cluster.agentctl(cluster.leader(), "job", "show", job_id)
    assert job_id not in [backup["id"] for backup in listed(cluster, "--repo", "nas")]
    copy = cluster.directory / row["backup"]
    backup(cluster, "extract", "db", "/store/table", copy, "--id", row["backup"])
    assert copy.read_text("utf-8") == "current\n"


def guest(store):
    """The VM's guest agent."""
    return samples.ManagedVm(store.primary(), store.name)


def test_a_backup_continues_under_a_new_leader(cluster, store):
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    cluster.make_leader(next(host for host in cluster.hosts if host is not cluster.leader()))
    assert ended(cluster, job_id)["state"] == "succeeded"
    assert [row["id"] for row in listed(cluster, "--repo", "nas")] == [store.first, job_id]


def test_the_backup_after_a_canceled_one_has_all_changes(cluster, store):
    backup(cluster, "create", "db")
    store.shell("echo unsaved >/store/note; sync")
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    cluster.agentctl(cluster.leader(), "job", "cancel", job_id, seconds=backups.SECONDS)
    assert backups.leftovers(cluster) == []
    assert "full" not in backups.create(cluster, "db")["notes"]
    backup(cluster, "extract", "db", "/store/note", copy := cluster.directory / "note")
    assert copy.read_text("utf-8") == "unsaved\n"


def test_a_backup_is_repeated_after_the_loss_of_a_replica(cluster, store):
    replica, pid = store.wait_until_in_sync(), store.pid()
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    os.kill(replica.server, signal.SIGKILL)
    assert_repeated(cluster, job_id, "a change of the replica")
    store.shell("touch /data/written && sync")
    assert store.pid() == pid


def test_a_backup_is_repeated_after_a_live_migration(cluster, store):
    source, boot = store.primary(), store.shell("cat /proc/sys/kernel/random/boot_id")
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    cluster.agentctl(cluster.leader(), "host", "drain", source.name, "--yes", seconds=backups.SECONDS)
    cluster.agentctl(cluster.leader(), "host", "undrain", source.name)
    assert_repeated(cluster, job_id, "")
    assert store.primary() is not source
    assert store.shell("cat /proc/sys/kernel/random/boot_id") == boot


def test_a_host_removes_the_lock_that_its_crash_has_left(cluster, store):
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    locks = cluster.directory / "nas" / "locks"
    cluster.wait_until(lambda: backups.job(cluster, job_id)["done_bytes"] > 4 << 20, 30,
                       "restic has its lock")
    (host := store.primary()).power_cut()
    assert_interrupted(cluster, job_id, f"{host.name} was lost")
    assert list(locks.iterdir())
    cluster.boot(host)
    cluster.wait_until(lambda: not list(locks.iterdir()), 60, "the lock is gone")


def test_a_power_cut_during_a_backup_leaves_a_lock_that_can_be_removed(cluster, store):
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    # The pipe holds the first bytes, and restic takes its lock before it reads more.
    cluster.wait_until(lambda: backups.job(cluster, job_id)["done_bytes"] > 4 << 20, 30,
                       "restic has its lock")
    (host := store.primary()).power_cut()
    assert_interrupted(cluster, job_id, f"{host.name} was lost")
    assert f"db backup {job_id} of db failed" in (scratch() / "failures").read_text("utf-8")
    backups.add_repository(cluster, "all", cluster.directory / "nas")
    samples.apply(cluster, cluster.leader(), samples.manifest("plain", "idle", {"node": "10.77.7.9"},
                                                              ensure="stopped"))
    assert "agentctl backup repo unlock all" in failure(cluster, "prune", "idle", "--repo", "all")
    backup(cluster, "repo", "unlock", "all", "--yes")
    backup(cluster, "prune", "idle", "--repo", "all")


def test_a_power_cut_during_a_restore_replaces_no_disk(cluster, store):
    job_id = backup(cluster, "restore", "db", "--id", store.first, "--yes", "--no-wait")["job"]["id"]
    host = store.primary()
    cluster.wait_until(lambda: any(host.directory.glob("cierzo/state/disks/backup/*/disk0.raw")),
                       60, "the root disk is being fetched", poll=0.01)
    host.power_cut()
    row = ended(cluster, job_id)
    assert row["state"] == "failed" and "No disk was replaced" in row["message"], row


def test_a_guest_is_thawed_when_its_agent_is_killed(cluster, store):
    # QEMU's guest agent flushes before it freezes. A stopped replica makes that take a while.
    host, vm, replica = store.primary(), guest(store), store.wait_until_in_sync()
    store.shell("echo dirty >/data/dirty")
    os.kill(replica.server, signal.SIGSTOP)
    job_id = backup(cluster, *SLOW, "--no-wait")["job"]["id"]

    def freezing():
        try:
            run(*host.enter, "timeout", "1", "virsh", "qemu-agent-command", store.name,
                '{"execute": "guest-ping"}')
        except RuntimeError:
            return backups.leftovers(cluster)
        return False
    cluster.wait_until(freezing, 30, "the guest is being frozen")
    host.stop("agentd", signal.SIGKILL)
    cluster.start_agent(host)
    os.kill(replica.server, signal.SIGCONT)
    cluster.wait_until(lambda: vm.agent("guest-fsfreeze-status") == "thawed", 30, "it is thawed")
    ended(cluster, job_id)  # It succeeds if a new leader repeats it.


def test_the_vm_survives_queries_of_its_disks_while_a_backup_begins(cluster, store, tmp_path):
    """The agent and monitoring tools send such queries at any time (PITFALLS.md L40).

    QEMU's reads are delayed, so that a query arrives while it opens a scratch file.
    """
    host, process = store.primary(), store.pid()

    def has_begun():
        host.virsh("domstats", "--block", store.name)
        row = backups.job(cluster, job_id)
        return row["state"] == "failed" or row["message"].startswith("storing")
    with strace(process, tmp_path / "trace", "-e", "trace=pread64", "-e", "inject=pread64:delay_enter=300ms"):
        job_id = backup(cluster, *SLOW, "--no-wait")["job"]["id"]
        cluster.wait_until(has_begun, backups.SECONDS, "the backup has begun", poll=0.01)
    row = ended(cluster, job_id)
    assert store.pid() == process and row["state"] != "failed", row
    assert "cierzo@scratch-" in (tmp_path / "trace").read_text(), "no read of a scratch file was delayed"


def test_the_capture_ends_when_its_agent_stays_dead(cluster, store):
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    host = store.primary()
    assert "Backup" in host.virsh("domjobinfo", store.name)
    assert backups.scratch_file_modes(host) == {"600"}
    host.stop("agentd", signal.SIGKILL)
    cluster.wait_until(lambda: "Backup" not in host.virsh("domjobinfo", store.name), 10,
                       "the watchdog has ended the job", poll=0.02)
    cluster.wait_until(lambda: not backups.scratch_file_modes(host), 10, "the watchdog has freed the job's space")
    cluster.start_agent(host)
    ended(cluster, job_id)


def test_a_guest_that_someone_else_froze_is_reported_and_left_frozen(cluster, store):
    vm = guest(store)
    vm.agent("guest-fsfreeze-freeze")
    cluster.wait_until(lambda: "frozen" in store.row()["reason"], 30, "the status says so")
    assert "virsh domfsthaw" in failure(cluster, "create", "db")
    assert vm.agent("guest-fsfreeze-status") == "frozen"
    vm.agent("guest-fsfreeze-thaw")


def test_a_failing_pre_backup_script_fails_the_backup(cluster, store):
    store.shell("touch /run/refuse")
    assert "vm-pre-backup failed: exit status 3: ‹no lock›" in failure(cluster, "create", "db")
    assert "no lock" in cluster.agentctl(cluster.leader(), "status")
    store.shell("rm /run/refuse")


def test_a_backup_does_not_take_the_last_space_of_its_host(cluster, store):
    job_id = begin(cluster, *SLOW, step="storing the root disk")
    with full_disk(store.primary()):
        time.sleep(0.3)
    assert_interrupted(cluster, job_id, "is reserved for the VMs")


def test_a_full_or_missing_repository_is_named(cluster, store):
    small = cluster.directory / "small"
    small.mkdir()
    for host in cluster.hosts:
        host.run("mount", "-t", "tmpfs", "-o", "size=4M", "tmpfs", small)
    first = cluster.hosts[0]
    added = backups.add_repository(cluster, "small", small)
    assert len(added["warnings"]) == 2 and "is missing" in added["warnings"][0]
    if store.primary() is not first:
        assert "repository small" in failure(cluster, "create", "db", "--repo", "small")
        store.primary().run("cp", "-a", f"{cluster.directory}/nas/config",
                            f"{cluster.directory}/nas/keys", small)
    assert "is full" in failure(cluster, "create", "db", "--repo", "small")
    backup(cluster, "repo", "remove", "small", "--yes")


def test_a_wrong_password_is_refused(cluster):
    assert backup(cluster, "repo", "password", "nas")["password"] == backups.PASSWORD
    with pytest.raises(backups.CommandFailed, match="does not accept the password"):
        backups.add_repository(cluster, "nas", cluster.directory / "nas", password="guessed")


def test_a_password_with_a_byte_order_mark_opens_its_repository(cluster):
    """Format level 1 has kept the mark of a password's file."""
    old, new = cluster.directory / "marked", cluster.directory / "unmarked"
    restic = ["env", f"RESTIC_PASSWORD=\ufeff{backups.PASSWORD}", "restic", "--no-cache", "-r"]
    subprocess.run([*restic, old, "init"], check=True)
    for password in (backups.PASSWORD, "\ufeff" + backups.PASSWORD):
        added = backups.add_repository(cluster, "marked", old, password=password)
        assert "byte order mark" in added["warnings"][0]
        assert listed(cluster, "--repo", "marked") == []
    backups.add_repository(cluster, "unmarked", new, password=f"\ufeff{backups.PASSWORD}\r")
    restic[1] = f"RESTIC_PASSWORD={backups.PASSWORD}"
    subprocess.run([*restic, new, "snapshots"], check=True)


def test_a_damaged_backup_is_neither_verified_nor_restored(cluster, store):
    copy = cluster.directory / "damaged"
    shutil.copytree(cluster.directory / "nas", copy)
    for pack in copy.glob("data/*/*"):
        if pack.stat().st_size > 1 << 20:
            with open(pack, "r+b") as file:
                file.write(bytes(pack.stat().st_size // 2))
    backups.add_repository(cluster, "damaged", copy)
    which = ("db", "--repo", "damaged", "--id", store.first)
    assert "is damaged" in failure(cluster, "verify", *which)
    assert "is damaged" in failure(cluster, "restore", *which, "--yes")


def test_a_backup_with_good_checksums_that_does_not_serve_fails_verification(cluster, store):
    backup(cluster, "verify", "db", "--id", store.first)
    store.shell(f"mv {store.table} /run/moved")
    useless = backup(cluster, "create", "db")["job"]["backup"]
    store.shell(f"mv /run/moved {store.table}; sync")
    subprocess.run(**backups.restic(cluster.directory / "nas", "check", "--read-data", "--no-lock"),
                   check=True, capture_output=True)
    assert "the health check of vm failed in the test VM of db-vm-1" in failure(cluster, "verify", "db")
    assert "health check" in store.summary()["problems"][0]

    # The policy keeps one backup, but the verified one stays as well.
    backup(cluster, "repo", "unlock", "nas", "--yes")  # Earlier tests have killed restic.
    backup(cluster, "prune", "db", "--yes")
    assert [(row["id"], bool(row["verified_at"]), row["verification_failed"])
            for row in listed(cluster, "--repo", "nas")] == [(store.first, True, False),
                                                             (useless, False, True)]
