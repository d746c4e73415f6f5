"""MariaDB is backed up under write load, and restored on a new cluster after the first is destroyed.

The new cluster has only the address of the repository and its password: no manifest, no type and
no image. It must have every row that was acknowledged before the backup began.
"""

import shutil
import time

import pytest
import yaml

from harness import backups, enclosure, samples
from harness.backups import S3, backup
from harness.cluster import REPOSITORY, Cluster
from harness.network import Network
from harness.replication import Instance

from deployment import SECONDS
from test_replicated_database import ADDRESS, PASSWORD, RowWriter


def database_type():
    """Writes the type `db`, which is the built-in type `web` with only its database role."""
    directory = enclosure.scratch() / "backup-types" / "db"
    shutil.copytree(REPOSITORY / "resources" / "types" / "web", directory)
    web = yaml.safe_load((directory / "type.yaml").read_text(encoding="utf-8"))
    web.update(type="db", roles={"database": web["roles"]["database"]}, attributes={"database_password": {"generate": "secret"}})
    (directory / "type.yaml").write_text(yaml.safe_dump(web), encoding="utf-8")
    return directory.parent


@pytest.fixture(scope="module", name="lost")
def destroyed_cluster():
    """Maps each repository to its address and to the rows that its backup must have."""
    with S3(Network().control) as s3:
        urls = {"nas": enclosure.scratch() / "nas", "s3": s3.url}
        promised = {}
        with Cluster(hosts=3, types=[database_type()]) as cluster:
            cluster.start_agents()
            cluster.wait_until_online()
            s3.wait_until_ready()
            text = samples.manifest("db", "shop", {"database": ADDRESS}, image="web-mariadb.qcow2",
                                    vm_mem="320 MiB", database_password=PASSWORD)
            cluster.agentctl(cluster.leader(), "apply", samples.write(cluster, "shop.yaml", text),
                             seconds=SECONDS)
            database = Instance(cluster, "shop-database-1")
            database.shell(
                "mariadb -e 'CREATE TABLE web.numbers (number INT PRIMARY KEY, padding TEXT)'")
            with RowWriter(cluster) as writer:
                for name, url in urls.items():
                    backups.add_repository(cluster, name, url)
                    writer.wait_for_writes()
                    promised[name], since = set(writer.acknowledged.copy()), time.monotonic()
                    assert backup(cluster, "create", "shop", "--repo", name)["job"]["warnings"] == []
                    print(f"{name}: the longest stall was {writer.longest_stall(since):.2f} s")
                # A schema change would wait for a lock that `pre_backup` had left behind.
                database.shell("timeout 10 mariadb -e 'CREATE TABLE web.later (number INT)'")
                assert writer.missing() == []
        yield {name: (url, promised[name]) for name, url in urls.items()}


@pytest.mark.parametrize("name", ["nas", "s3"])
def test_a_new_cluster_has_every_acknowledged_row(lost, name):
    url, promised = lost[name]
    empty = enclosure.scratch() / f"images-{name}"
    empty.mkdir()
    with Cluster(hosts=3) as cluster:
        cluster.images = empty
        cluster.start_agents()
        cluster.wait_until_online()
        assert not backups.add_repository(cluster, "old", url)["created"]
        assert [row["other_cluster"] for row in backups.listed(cluster)] == [True]
        if name == "s3":
            backup(cluster, "verify", "shop")
        backup(cluster, "restore", "shop", "--yes")
        assert promised and promised - RowWriter(cluster).stored() == set()
        Instance(cluster, "shop-database-1").wait_until_in_sync()
