"""A running VM is backed up and verified on schedule, and restored in place.

The tests use one VM with a replicated disk and a volume, and run in this order. The
verification runs during the restore, which saves time.
"""

import re
import socket

import pytest

from harness import backups, samples
from harness.backups import Store, backup

HOSTS = 2
POLICY = {"repo": "nas", "every": "1h", "keep": {"hourly": 24, "daily": 7, "weekly": 4},
          "verify": "weekly"}


@pytest.fixture(scope="module", name="listener")
def listener_in_production(cluster):
    """A TCP port in the production network. Each start of the service tries to connect to it."""
    with socket.create_server((cluster.network.control, 7001)) as server:
        server.setblocking(False)
        yield server


@pytest.fixture(scope="module", name="store")
def running_store(cluster, listener):
    """The VM. Its `pre_backup` script writes data that it does not flush."""
    cluster.start_agents()
    cluster.wait_until_online()
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    return Store(cluster).apply(
        "10.77.7.1", POLICY, disk_mode="replicated",
        start=f"echo 1 >/run/table; nc -w 1 {cluster.network.control} 7001 -e true || true",
        pre_backup="echo saved | tee /store/table >/data/created",
        post_backup="echo lost | tee /store/table >/data/created")


def test_the_policy_backs_up_the_running_vm(cluster, store):
    pid = store.pid()
    cluster.wait_until(lambda: store.summary()["last_id"] or store.summary()["problems"],
                       backups.SECONDS, "a backup is complete", poll=0.3)
    assert store.summary()["problems"] == []
    assert (store.pid(), store.disk()["state"], store.read()) == (pid, "in_sync", "lost")


def test_a_copy_under_the_name_of_the_original_is_refused(cluster, store):
    pid = store.pid()
    refusal = backups.failure(cluster, "restore", "db", "--as", "db", "--yes")
    assert "db already exists" in refusal and "leave out --as" in refusal
    assert "must not be empty" in backups.failure(cluster, "restore", "db", "--as", "", "--yes")
    assert (store.pid(), store.read()) == (pid, "lost")


def test_a_restore_brings_the_data_back_and_retains_the_replaced_disk(cluster, store):
    backup(cluster, "restore", "db", "--yes")
    assert store.read() == "saved"
    assert len(samples.retained_disks(cluster, store.name)) >= 1


def test_the_policy_verifies_the_backup_in_isolation(cluster, store, listener):
    cluster.wait_until(lambda: store.summary()["verified_at"] or store.summary()["problems"],
                       backups.SECONDS, "a backup is verified", poll=0.3)
    assert store.summary()["problems"] == []
    assert "the last verified one is" in cluster.agentctl(cluster.leader(), "status")
    for _ in range(2):  # The VM has started twice.
        listener.accept()[0].close()
    with pytest.raises(BlockingIOError):  # The test VM has tried as well.
        listener.accept()
    assert backups.leftovers(cluster) == []


def test_the_metrics_report_the_backups(cluster, store):
    def metrics():
        text = cluster.leader().run("/usr/bin/python3", "-c", "import urllib.request as r; print("
                                    "r.urlopen('http://127.0.0.1:7480/metrics').read().decode())")
        return {name: float(value) for name, value in
                re.findall(r'^cierzo_backup_(\w+)\{resource="db"\} (\S+)$', text, re.MULTILINE)}
    earliest, found, latest = store.summary(), metrics(), store.summary()
    assert earliest["age_seconds"] <= found.pop("age_seconds") <= latest["age_seconds"]
    assert earliest["verified_age_seconds"] <= found.pop("verified_age_seconds") <= latest["verified_age_seconds"]
    assert found == {"interval_seconds": 3600, "verify_interval_seconds": 7 * 86400, "failing": 0}

    (nas := cluster.directory / "nas").rename(away := cluster.directory / "away")
    assert "is missing" in backups.failure(cluster, "create", "db")
    away.rename(nas)
    assert metrics()["failing"] == 1


def test_a_backup_of_the_deleted_resource_is_removed_by_its_id(cluster, store):
    first, second = store.summary()["last_id"], backup(cluster, "create", "db")["job"]["backup"]
    assert "db exists" in backups.failure(cluster, "delete", "db", second, "--yes")
    cluster.agentctl(cluster.leader(), "delete", "--yes", "db", seconds=backups.SECONDS)
    assert "confirmation is required" in backups.failure(cluster, "delete", "db", second)
    backup(cluster, "delete", "db", second, "--yes")
    assert [row["id"] for row in backups.listed(cluster, "db")] == [first]
