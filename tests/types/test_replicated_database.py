"""MariaDB on a replicated disk loses no committed row, whichever host or link fails.

A client outside the cluster commits numbered rows all the time. After each test the database must
have every row that it has acknowledged, and its disk must be in sync again. The tests share one
cluster and run in order.
"""

import os
import shutil
import signal
import time

import pymysql
import pytest
import yaml

from harness import enclosure, samples, writers
from harness.cluster import REPOSITORY, Cluster
from harness.replication import Instance, full_disk

from deployment import SECONDS

ADDRESS, PASSWORD = "10.77.1.20", "numbered-rows"
# The ballast and the rate limit make a sync last long enough to be interrupted.
BALLAST_MIB = 32
SETTINGS = """
bandwidth_limit: 10 MiB/s
"""
POLICY = {"recovery.boot_grace_period": "5s"}


class RowWriter(writers.Writer):
    """Commits one row for each record. The padding makes the disk grow steadily."""

    ERRORS = (OSError, pymysql.MySQLError)

    def connect(self, seconds=5):
        return pymysql.connect(host=ADDRESS, user="web", password=PASSWORD, database="web",
                               autocommit=True, connect_timeout=1, read_timeout=seconds)

    def write(self, connection, number):
        connection.cursor().execute("INSERT INTO numbers VALUES (%s, REPEAT('x', 1000))", number)

    def stored(self):
        with self.connect(SECONDS) as connection, connection.cursor() as cursor:
            cursor.execute("SELECT number FROM numbers")
            return {number for number, in cursor}

    def wait_for_writes(self, seconds=SECONDS):
        super().wait_for_writes(seconds)


@pytest.fixture(scope="module", name="cluster")
def cluster_with_a_database_type():
    """Three hosts. Their type `db` is the built-in type `web` with only its database role."""
    directory = enclosure.scratch() / "types" / "db"
    shutil.copytree(REPOSITORY / "resources" / "types" / "web", directory)
    web = yaml.safe_load((directory / "type.yaml").read_text(encoding="utf-8"))
    web.update(type="db", roles={"database": web["roles"]["database"]}, attributes={"database_password": {"generate": "secret"}})
    (directory / "type.yaml").write_text(yaml.safe_dump(web), encoding="utf-8")
    with Cluster(hosts=3, types=[directory.parent], settings=SETTINGS, policy=POLICY,
                 disk_space="1152M") as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module")
def database(cluster):
    """The database's instance. The manifest leaves the kind of disk at its default."""
    text = samples.manifest("db", "shop", {"database": ADDRESS}, image="web-mariadb.qcow2",
                            vm_mem="320 MiB", database_password=PASSWORD)
    cluster.agentctl(cluster.leader(), "apply", samples.write(cluster, "shop.yaml", text),
                     seconds=SECONDS)
    instance = Instance(cluster, "shop-database-1")
    instance.shell("mariadb -e 'CREATE TABLE web.numbers (number INT PRIMARY KEY, padding TEXT)'")
    return instance


@pytest.fixture(scope="module")
def client(cluster, database):
    """The client, which commits rows until the last test has ended."""
    with RowWriter(cluster) as writer:
        yield writer


@pytest.fixture(autouse=True)
def replica(cluster, database, client):
    """The replica at the start of a test. Afterward, repairs the cluster and checks the promise."""
    client.wait_for_writes()
    yield database.wait_until_in_sync()
    cluster.switch.heal()
    for host in cluster.hosts:
        if not host.powered:
            cluster.boot(host)
    cluster.wait_until_online()
    assert client.missing() == []
    database.wait_until_in_sync()


def begin_resync(cluster, database, client, replica):
    """Kills a replica's server, waits until the next sync has made progress, and returns its host."""
    # A resync sends only the changes, so it is held back until there are enough of them.
    cluster.agentctl(cluster.leader(), "maintenance", "on", "--cluster")
    os.kill(replica.server, signal.SIGKILL)
    client.wait_for_writes()
    database.write_ballast(BALLAST_MIB)
    cluster.agentctl(cluster.leader(), "maintenance", "off")

    def copying():
        disk = database.disk()
        return disk["state"] == "syncing" and disk["done_bytes"] > 0 and disk["replica"]
    return cluster.host(cluster.wait_until(copying, 60, "the next replica is being copied"))


def test_power_cut_of_the_primary(cluster, database, client, replica):
    cluster.make_leader(database.primary())
    database.primary().power_cut()
    assert client.missing() == []
    assert database.primary() is replica.host


def test_power_cut_of_the_replica(database, client, replica):
    process = database.pid()
    replica.host.power_cut()
    client.wait_for_writes()
    assert database.wait_until_in_sync().host is not replica.host
    assert database.pid() == process


def test_power_cut_of_both_hosts_of_which_only_the_replica_returns(cluster, database, client,
                                                                   replica):
    database.primary().power_cut()
    replica.host.power_cut()
    cluster.boot(replica.host)
    assert client.missing() == []
    assert database.primary() is replica.host


def test_power_cut_of_the_new_replica_during_a_resync(cluster, database, client, replica):
    process = database.pid()
    target = begin_resync(cluster, database, client, replica)
    target.power_cut()
    client.wait_for_writes()
    assert database.wait_until_in_sync().host is not target
    assert database.pid() == process


def test_power_cut_of_the_primary_during_a_resync(cluster, database, client, replica):
    """Neither the outdated replica nor the incomplete one may be promoted."""
    primary = database.primary()
    begin_resync(cluster, database, client, replica)
    client.wait_for_writes()
    primary.power_cut()
    cluster.wait_until(lambda: database.row()["reason_code"] == "disk_unavailable", 60,
                       "the database waits for its disk")
    assert database.hosts() == []
    cluster.boot(primary)
    assert client.missing() == []
    assert database.primary() is primary


@pytest.mark.parametrize("seconds", [1, 3, 10])
@pytest.mark.parametrize("cut", ["primary", "replica", "link"])
def test_network_cut(cluster, database, replica, cut, seconds):
    """The durations are below the host lease, just above it, and at the timeout of the link."""
    primary = database.primary()
    if cut == "link":
        cluster.make_leader(next(host for host in cluster.hosts
                                 if host not in (primary, replica.host)))
        cluster.switch.cut(primary.number, replica.host.number)
        cluster.switch.cut(replica.host.number, primary.number)
    else:
        host = primary if cut == "primary" else replica.host
        cluster.switch.drop_incoming(host.number)
        cluster.switch.drop_outgoing(host.number)
    time.sleep(seconds)  # The duration of the fault.


def test_full_disk_on_the_replicas_host(cluster, database, client, replica):
    process = database.pid()
    with full_disk(replica.host) as fill_again:
        def has_another_replica():
            fill_again()  # The host deletes the copies that it has retained in the earlier tests.
            return set(database.disk()["in_sync"]) - {replica.host.name}
        # The full host gets a second chance, and is in sync again until the disk has grown.
        cluster.wait_until(has_another_replica, 120, "another host has a replica in sync")
        client.wait_for_writes()
        second = database.wait_until_in_sync()
        assert database.pid() == process
    # Only a failover shows that the next replica has the rows from the time of the failure.
    database.primary().power_cut()
    assert client.missing() == []
    assert database.primary() is second.host
