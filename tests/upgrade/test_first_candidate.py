"""The one way out of 0.1.0-rc1: its backup, restored on a new cluster.

The steps are those of the changelog. tests/upgrade/first-candidate provides
the old programs.
"""

import json

from harness import backups, samples
from harness.cluster import BUILD, PROGRAMS, REPOSITORY, Cluster
from harness.replication import Instance
from harness.writers import RECORDER_IMAGE, RecordWriter, recorder_images

CANDIDATE = BUILD / "rc1"
ADDRESS = "10.77.9.1"
FILES = ("/data/records", "/store/records")  # On the root disk and a volume.
# The attributes `disk` and `to` have other names today.
MANIFEST = json.dumps({"generic": {"db": {
    "ensure": "running", "vm_mem": "128 MiB",
    "backup": {"to": "nas", "at": "02:00"},
    "vm": {"ip": ADDRESS, "image": RECORDER_IMAGE, "stateful": True,
           "disk": "replicated",
           "volumes": {"store": {"size": "32M", "mount": "/store"}}}}}})


def write_records(cluster):
    """Returns the records that the guest has acknowledged for each file."""
    written = {}
    for file in FILES:
        with RecordWriter(cluster, ADDRESS, file) as writer:
            writer.wait_for_writes()
        written[file] = set(writer.acknowledged)
    return written


def create_new_cluster(cluster):
    """Gives the hosts this release, and keeps nothing of the old cluster."""
    for host in cluster.hosts:
        host.power_cut()
    for host in cluster.hosts:
        cluster.replace_hardware(host)
    for file in cluster.images.glob("recorder.*"):
        file.unlink()
    cluster.programs = PROGRAMS
    cluster.types[0] = REPOSITORY / "resources" / "types"
    for host in cluster.hosts:
        cluster.boot(host)
    cluster.wait_until_online()


def test_its_backup_is_restored_with_the_data():
    programs = CANDIDATE / "build" / "bin"
    assert programs.exists(), "run tests/upgrade/first-candidate first"
    with Cluster(programs=programs, images=recorder_images(),
                 failover_delay=None) as cluster:
        cluster.types[0] = CANDIDATE / "resources" / "types"
        cluster.has_run_previous = True
        cluster.start_agents()
        nas, leader = cluster.directory / "nas", cluster.leader()
        backups.add_repository(cluster, "nas", nas, allow_local=False)
        cluster.agentctl(leader, "apply",
                         samples.write(cluster, "db.yaml", MANIFEST),
                         seconds=samples.BOOT_SECONDS)
        written = write_records(cluster)
        cluster.agentctl(leader, "stop", "db")
        backups.backup(cluster, "create", "db")

        create_new_cluster(cluster)
        backups.add_repository(cluster, "nas", nas)
        backups.backup(cluster, "restore", "db", "--yes")
        cluster.agentctl(cluster.leader(), "start", "db",
                         seconds=samples.BOOT_SECONDS)
        Instance(cluster, "db-vm-1").wait_until_in_sync()
        for file, records in written.items():
            assert records <= RecordWriter(cluster, ADDRESS, file).stored()
        assert backups.create(cluster, "db")["state"] == "succeeded"
