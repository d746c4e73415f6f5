"""What the default settings keep of a guest's data."""

import time

import pytest

from harness import backups, samples
from harness.backups import Store
from harness.joined import JoinedCluster
from harness.replication import Instance

CLASS = """\
lab:
  class:
    ensure: running
    roster: [ana]
    ips: 10.77.8.10
    image: mini.qcow2
    vm_mem: 128M
generic:
  cache:
    ensure: running
    vm_mem: 128M
    vm: {ip: 10.77.8.11, image: mini.qcow2, stateful: false}
"""
PAIR = """\
generic:
  kv:
    ensure: running
    vm_mem: 128M
    backup: {repo: nas, every: 4s, verify: off, keep: {last: 1}}
    vm: {ips: 10.77.8.21-22, image: mini.qcow2}
"""


@pytest.fixture(scope="module", name="cluster")
def new_cluster():
    with JoinedCluster() as cluster:
        yield cluster.add_mini_image().form()


def agentctl(cluster, *words):
    return cluster.agentctl(cluster.leader(), *words,
                            seconds=samples.BOOT_SECONDS)


def test_a_deleted_lab_and_a_stateless_vm_return_with_their_files(cluster):
    samples.apply(cluster, cluster.leader(), CLASS)
    for name, vm in (("class", "class-vm-ana"), ("cache", "cache-vm-1")):
        Instance(cluster, vm).shell(f"echo {name} >/data/work; sync")
        agentctl(cluster, "delete", name, "--yes")
        agentctl(cluster, "undelete", name)
        assert Instance(cluster, vm).shell("cat /data/work") == name
        agentctl(cluster, "delete", name, "--purge", "--yes")


def test_the_schedule_saves_a_removed_vm_and_the_writes_before_a_stop(cluster):
    def await_backups(count):
        seen = {row["id"] for row in backups.listed(cluster, "kv")}
        for _ in range(count):
            seen |= cluster.wait_until(
                lambda: {row["id"] for row in backups.listed(cluster, "kv")}
                - seen, 90, "there is another backup", poll=1)

    def saved(vm):
        file = cluster.directory / f"{vm}.saved"
        backups.backup(cluster, "extract", "kv", f"{vm}:/work", file)
        return file.read_text(encoding="utf-8").strip()

    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    samples.apply(cluster, cluster.leader(), PAIR)
    Instance(cluster, "kv-vm-2").shell("echo removed >/data/work")
    await_backups(2)
    agentctl(cluster, "scale", "kv", "vm=1", "--yes")
    await_backups(2)
    agentctl(cluster, "set", "kv", "backup.every=20s")
    Instance(cluster, "kv-vm-1").shell("echo last >/data/work")
    agentctl(cluster, "stop", "kv")
    await_backups(1)
    assert [saved("kv-vm-1"), saved("kv-vm-2")] == ["last", "removed"]
    agentctl(cluster, "delete", "kv", "--purge", "--yes")
    samples.apply(cluster, cluster.leader(),
                  PAIR.replace("every: 4s", "every: off"))
    preview = backups.backup(cluster, "restore", "kv", "--dry-run")
    assert "an earlier resource" in " ".join(preview["warnings"])
    agentctl(cluster, "delete", "kv", "--purge", "--yes")


def test_a_vm_from_a_single_host_fails_over_after_its_restart(cluster):
    store = Store(cluster, "notes").apply("10.77.8.1", pool=["node1"])
    store.write("first")
    store.apply("10.77.8.1")
    assert "notes.vm cannot fail over" in agentctl(cluster, "status")
    agentctl(cluster, "restart", store.name)
    store.wait_until_in_sync()
    (host := store.primary()).power_cut()
    cluster.wait_until(store.hosts, 120, "the VM fails over")
    samples.wait_for_state(cluster, "notes", "running")
    assert store.read() == "first"
    cluster.boot(host)
    cluster.wait_until_online()


def test_the_writes_on_a_host_that_was_given_up_do_not_expire(cluster):
    store = Store(cluster, "lone").apply("10.77.8.2", disk_mode="local")
    store.write("only here")
    store.shell("sync")
    (host := store.primary()).power_cut()
    samples.wait_until_blocked_on_disk(cluster, store.name, host)
    agentctl(cluster, "host", "confirm-lost", host.name, "--yes")
    agentctl(cluster, "disk", "abandon", store.name, "--yes")
    agentctl(cluster, "cluster", "set", "retention.period=5s", "--yes")
    cluster.boot(host)
    cluster.wait_until(lambda: samples.retained_disks(cluster, store.name),
                       60, "the disk is retained")
    time.sleep(20)  # Several retention periods.
    (disk,) = samples.retained_disks(cluster, store.name)
    assert "agentctl disk purge" in agentctl(cluster, "status")
    agentctl(cluster, "disk", "restore", store.name, "--id", disk["id"],
             "--yes")
    samples.wait_for_state(cluster, "lone", "running")
    assert store.shell("cat /store/table") == "only here"
