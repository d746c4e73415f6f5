"""Every kind of disk is backed up, and restored in place and as a copy. So is a whole web site."""

import pytest

from harness import backups, samples
from harness.backups import Store, backup
from harness.ceph import Ceph
from harness.cluster import REPOSITORY, Cluster


@pytest.fixture(scope="module", name="cluster")
def cluster_with_ceph():
    """Three hosts with Ceph and a repository."""
    with Cluster(hosts=3) as created, Ceph(created.network.control, "memstore") as ceph:
        created.settings = ceph.settings()
        created.start_agents()
        created.wait_until_online()
        backups.add_repository(created, "nas", created.directory / "nas")
        yield created


def agentctl(cluster, *words):
    """Runs agentctl on the leader."""
    return cluster.agentctl(cluster.leader(), *words, seconds=backups.SECONDS)


@pytest.mark.parametrize("disk", ["local", "rbd", "shared"])
def test_a_disk_is_restored_in_place_and_as_a_copy(cluster, disk):
    table = "/data/table" if disk == "shared" else "/store/table"
    shared = {"image": str(samples.shared_image(cluster)), "volumes": None}
    store = Store(cluster, disk, table).apply("10.77.7.1", disk=disk,
                                              **(shared if disk == "shared" else {}))
    store.write("early")
    first = backups.create(cluster, disk)
    assert first["warnings"] == []
    assert first["read_bytes"] < backups.listed(cluster, disk)[0]["bytes"] / 2  # Most is holes.
    store.write("saved")
    second = backups.create(cluster, disk)
    assert "incremental" in second["notes"] and "full" not in second["notes"], second
    store.write("newer")

    refusal = backups.failure(cluster, "restore", disk, "--as", "copy", "--yes")
    assert "10.77.7.1" in refusal and "--first-address" in refusal
    as_copy = ["restore", disk, "--as", "copy", "--first-address", "10.77.7.2", "--yes"]
    if disk == "shared":  # The copy is a file outside the image directory.
        as_copy += backups.failure(cluster, *as_copy).split()[-2:]
    backup(cluster, *as_copy)
    copy = Store(cluster, "copy", table)
    assert (copy.read(), store.read()) == ("saved", "newer")
    assert "10.77.7.2/" in copy.shell("ip -4 addr")
    agentctl(cluster, "delete", "--yes", "copy")

    backup(cluster, "restore", disk, "--yes")
    assert store.read() == "saved"
    if disk == "shared":
        assert len(list(cluster.directory.glob("shared.qcow2.replaced-*"))) == 1
    else:
        replaced = cluster.wait_until(lambda: samples.retained_disks(cluster, store.name), 30,
                                      "the replaced disk is listed")
        agentctl(cluster, "disk", "restore", store.name, "--id", replaced[0]["id"], "--yes")
        assert store.read() == "newer"
    agentctl(cluster, "delete", "--yes", disk)


def test_a_backed_up_vm_migrates_and_is_then_backed_up_in_full(cluster):
    store = Store(cluster).apply("10.77.7.1", disk="local")
    backup(cluster, "create", "db")
    source, boot = store.primary(), store.shell("cat /proc/sys/kernel/random/boot_id")
    agentctl(cluster, "drain", source.name, "--yes")
    agentctl(cluster, "undrain", source.name)
    assert store.shell("cat /proc/sys/kernel/random/boot_id") == boot
    assert "incremental" not in backups.create(cluster, "db")["notes"]
    agentctl(cluster, "delete", "--yes", "db")


def test_an_external_snapshot_hides_no_change(cluster):
    """libvirt gives the new file an empty bitmap that has the name of ours."""
    store = Store(cluster).apply("10.77.7.1", disk="local")
    snapshot = ("snapshot-create-as", store.name, "night", "--disk-only", "--no-metadata")
    store.primary().virsh(*snapshot)
    backup(cluster, "create", "db")
    store.write("between")
    store.shell("sync")
    for device in ("vda", "vdb"):
        store.primary().virsh("blockcommit", store.name, device, "--shallow", "--active", "--pivot",
                              "--delete")
    store.primary().virsh(*snapshot)
    backup(cluster, "create", "db")
    backup(cluster, "extract", "db", "/store/table", copy := cluster.directory / "table")
    assert copy.read_text("utf-8") == "between\n"
    agentctl(cluster, "delete", "--yes", "db")


def test_a_stopped_resource_is_backed_up_and_restored_after_its_deletion(cluster):
    Store(cluster).apply("10.77.7.1", disk="local").write("saved")
    agentctl(cluster, "stop", "db")
    backup(cluster, "create", "db")
    agentctl(cluster, "delete", "--yes", "db")
    backup(cluster, "restore", "db", "--yes")
    assert Store(cluster).read() == "saved"
    agentctl(cluster, "delete", "--yes", "db")


def test_a_lab_is_backed_up_without_revealing_its_secret(cluster):
    samples.apply(cluster, cluster.leader(), """\
lab:
  class:
    ensure: running
    roster: [ana, ben]
    ips: 10.77.6.10-10.77.6.11
    image: mini.qcow2
    vm_mem: 128 MiB
    disk: local
    roles: {vm: {pre_backup: "env >/data/seen"}}
""")
    backup(cluster, "create", "class")
    seen = agentctl(cluster, "exec", "class-vm-ben", "--", "cat", "/data/seen")
    assert "CIERZO_ATTRIBUTE_USER=ben" in seen
    assert "PASSWORD_SEED" not in seen and "class-vm-ana" not in seen
    backup(cluster, "verify", "class")
    assert backups.leftovers(cluster) == []
    agentctl(cluster, "delete", "--yes", "class")


def test_the_test_vms_of_a_web_site_reach_each_other(cluster):
    agentctl(cluster, "apply", REPOSITORY / "manifests" / "examples" / "web.yaml")
    assert backup(cluster, "create", "myweb")["job"]["warnings"] == []
    assert backup(cluster, "verify", "myweb")["job"]["warnings"] == []
    assert backups.leftovers(cluster) == []
    assert samples.resource(cluster, "myweb")["state"] == "running"
