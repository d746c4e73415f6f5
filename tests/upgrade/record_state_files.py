"""Records the small state files of a real cluster in tests/agent/corpus/formats/RELEASE.

    tests/run system tests/upgrade/record_state_files.py

This is a step of docs/design/RELEASING.md and no test, so its name keeps it out of `tests/run full`. The hosts
use the paths of the Debian package, so the files need no editing.
"""

import contextlib
import json
import re
import sqlite3
import subprocess

from harness import backups, enclosure, samples, snapshots
from harness.cluster import PROGRAMS
from harness.joined import JoinedCluster
from harness.replication import Instance

CORPUS = enclosure.REPOSITORY / "tests/agent/corpus/formats"
SHOP = """\
generic:
  shop:
    ensure: running
    vm_mem: 128 MiB
    backup: {repo: nas, every: "off"}
    db:
      ip: 10.77.8.1
      image: mini.qcow2
      stateful: true
      disk_mode: replicated
      pool: [node1, node2]
      volumes: {data: {size: 16M}}
      start: echo started
"""
NOTES = """\
generic:
  notes:
    ensure: running
    vm_mem: 128 MiB
    page: {ip: 10.77.8.2, image: mini.qcow2, stateful: true, disk_mode: local, pool: [node1]}
"""
# Patterns below /var/lib/cierzo. They name no key, and no file with data of a guest: nothing writes to
# the volume, so its file has only the stamp and the snapshots.
PRIMARY_FILES = ("disks/shop-db-1.owner", "disks/shop-db-1.stamp", "disks/shop-db-1.volumes/data.qcow2",
                 "backup/chains/shop-db-1")
REPLICA_FILES = ("disks/replicas/*/owner", "disks/replicas/*/replica", "disks/replicas/*/history")
FIRST_HOST_FILES = ("membership/node1", "disks/retained/notes-page-1.*/owner", "disks/retained/ages")


def use_cluster(cluster, nas):
    """Leaves a retained disk, and a replicated disk with a snapshot, a rollback and a backup."""
    # Without --dns, the files would name the DNS server of this computer.
    cluster.add_mini_image().form("--range", "10.77.1.100-199", "--dns", "10.77.0.1")
    for host in cluster.hosts:
        host.run("mount", "--bind", nas, "/mnt")
    backups.add_repository(cluster, "nas", "/mnt/backups")
    samples.apply(cluster, cluster.leader(), NOTES)
    cluster.agentctl(cluster.leader(), "delete", "notes", "--yes", seconds=samples.BOOT_SECONDS)
    samples.apply(cluster, cluster.leader(), SHOP)
    database = Instance(cluster, "shop-db-1")
    database.wait_until_in_sync()
    snapshots.snapshot(cluster, "create", "shop", "monday")
    snapshots.snapshot(cluster, "rollback", "shop", "monday", "--yes")
    database.wait_until_in_sync()
    backups.create(cluster, "shop")
    return database


def read_state_files(host, patterns):
    """Maps the path of each matching file in the host's state directory to its content."""
    state = host.directory / "cierzo/state"
    assert all(list(state.glob(pattern)) for pattern in patterns), (patterns, list(state.rglob("*")))
    return {str(path.relative_to(state)): path.read_bytes() for pattern in patterns for path in state.glob(pattern)}


def read_backup_description(repository):
    """Returns restic's list of the snapshots, which has Cierzo's tags, and the manifest of the VM's part."""
    listing = subprocess.check_output(**backups.restic(repository, "snapshots", "--json"))
    part, = [row for row in json.loads(listing) if "cierzo=part" in row["tags"] and "instance=shop-db-1" in row["tags"]]
    path, = [path for path in part["paths"] if path.endswith("/manifest.json")]
    return {"repository/snapshots.json": listing,
            "repository/manifest.json": subprocess.check_output(**backups.restic(repository, "dump", part["id"], path))}


def read_database(cluster, host):
    """Returns the host's state.db without its free pages, which could hold former secrets."""
    copy = cluster.directory / "state.db"
    host.stop("agentd")
    with contextlib.closing(sqlite3.connect(host.directory / "cierzo/state/state.db")) as database:
        database.execute("VACUUM INTO ?", [str(copy)])
    return copy.read_bytes()


def read_files(cluster):
    """Maps the name of each fixture to its content."""
    nas = cluster.directory / "nas"
    nas.mkdir()
    database = use_cluster(cluster, nas)
    first, third = cluster.host(1), cluster.host(3)
    cluster.wait_until((first.directory / "cierzo/state/disks/retained/ages").exists, 30, "the ages are stored")
    # The harness has appended this key to the text of `cluster init`.
    configuration = (first.directory / "cierzo/agentd.yaml").read_bytes().rpartition(b"virtualization: ")[0]
    files = {"agentd.yaml": configuration,
             "domain.xml": database.primary().virsh("dumpxml", database.name).encode(),
             "catalog.json": cluster.agentctl(first, "catalog", "export").encode(),
             **read_state_files(database.primary(), PRIMARY_FILES),
             **read_state_files(database.wait_until_in_sync().host, REPLICA_FILES),
             **read_state_files(first, FIRST_HOST_FILES),
             **read_backup_description(nas / "backups")}

    # A fencing record is an entry of the catalog.
    cluster.make_leader(first)
    third.power_cut()
    cluster.wait_until(lambda: cluster.status(first)["hosts"][2]["state"] == "lost", 60, "node3 is lost")
    cluster.agentctl(first, "host", "confirm-lost", third.name, "--yes")
    return {**files, "state.db": read_database(cluster, first)}


def test_record_the_files_of_a_new_release():
    version = subprocess.check_output([PROGRAMS / "agentd", "--version"], text=True)
    number, suffix = re.search(r"(\d+\.\d+\.\d+)(-\w+)?", version).groups()
    assert not suffix, f"{number}{suffix} is a candidate; set the release's version first"
    directory = CORPUS / number
    assert not directory.exists(), f"{directory} exists, and the files of a release are never recorded again"
    # A host stores the ages of its retained disks each twentieth of the period.
    with JoinedCluster(policy={"retention.period": "5m"}) as cluster:
        files = read_files(cluster)
    assert [name for name, content in files.items() if bytes(enclosure.REPOSITORY) in content] == [], \
        "these files contain a path of this computer"
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)
    print(f"Say in {directory}/README.md that this program wrote the files: {version}")
