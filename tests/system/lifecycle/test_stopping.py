"""Stop and delete: a guest that ignores shutdown is destroyed, and foreign VMs are not touched."""

import json
import pathlib
import time

import pytest

from harness.guest import UnmanagedVm
from harness.vms import VmWatcher, wait_until_clean, qemu_pids, qemu_pids_on
from harness.cluster import outcomes
from harness.samples import (apply, console, expect_failure, instances, manifest,
                             wait_until_deleted, write)

HOSTS = 2
GRACE = 20  # Seconds from the power button until the VM is destroyed.
TEXT = manifest("deaf", "grim", {"node": "10.77.4.1"}, pool=["node1"],
                shutdown_timeout=f"{GRACE}s")
WIDE = manifest("bare", "wide", {"node": "10.77.4.11-10.77.4.14"})


@pytest.fixture(scope="module")
def foreign(cluster):
    """Creates unmanaged VMs and files whose names resemble those of managed instances."""
    one, two = cluster.hosts
    cluster.start_agents()
    cluster.leader()
    UnmanagedVm(cluster, one, "grim-node-2")  # Looks like an orphaned instance.
    UnmanagedVm(cluster, two, "grim-node")
    UnmanagedVm(cluster, two, "accounts")
    files = {}
    for host, name in ((one, "grim-node-3.qcow2"), (two, "accounts-disk-1.qcow2"),
                       (two, "notes.txt"), (two, "wide-node-9.qcow2")):
        file = pathlib.Path(host.directory, "cierzo", "state", "disks", name)
        file.write_bytes(f"foreign: {name}".encode())
        files[file] = file.read_bytes()
    return qemu_pids(), files


@pytest.fixture(autouse=True)
def untouched(foreign):
    """Checks after each test that the foreign VMs and files are unchanged."""
    yield
    vms, files = foreign
    now = qemu_pids()
    assert {name: now.get(name) for name in vms} == vms
    assert {file: file.read_bytes() if file.exists() else None for file in files} == files


def test_foreign_vms_are_neither_touched_nor_shown(cluster, foreign):
    apply(cluster, cluster.host(1), WIDE)
    apply(cluster, cluster.host(2), TEXT)
    shown = {name for resource in cluster.status()["resources"]
             for name in (row["name"] for row in resource["instances"])}
    assert shown == {"grim-node-1"} | {f"wide-node-{i}" for i in range(1, 5)}
    assert shown | set(foreign[0]) == set(qemu_pids())


def test_a_stopped_resource_is_down_on_every_host_and_keeps_its_disks(cluster):
    cluster.agentctl(cluster.host(2), "stop", "wide", seconds=60)
    assert not [name for name in qemu_pids() if name.startswith("wide")]
    disks = {f"wide-node-{i}" for i in range(1, 5)} | {"wide-node-9"}
    wait_until_clean(cluster, "wide-", disks)
    kept = [file.stem for host in cluster.hosts
            for file in pathlib.Path(host.directory, "cierzo/state/disks").glob("wide-*.qcow2")]
    assert sorted(kept) == sorted(disks)


def test_a_guest_that_ignores_shutdown_is_destroyed_after_the_grace_period(cluster):
    pid = qemu_pids()["grim-node-1"]
    began = time.monotonic()
    assert "raise shutdown_timeout" in cluster.agentctl(cluster.host(1), "stop", "grim",
                                                        seconds=2 * GRACE)
    took = time.monotonic() - began
    assert "grim-node-1" not in qemu_pids()
    assert not pathlib.Path(f"/proc/{pid}").exists()
    assert took >= GRACE - 1, "the VM was destroyed before the grace period ended"
    assert took < 1.5 * GRACE, "the VM was destroyed too late"
    output = console(cluster, "grim-node-1")
    assert "deaf: asked" in output, "the guest must get a shutdown request"
    assert "Power down" not in output, "the guest must not have shut down by itself"


def test_a_second_stop_succeeds_at_once_and_does_nothing(cluster):
    with VmWatcher() as watch:
        before = qemu_pids()
        result = json.loads(cluster.agentctl(cluster.host(2), "--output", "json", "stop", "grim",
                                             seconds=10))
        assert outcomes(result["changes"]) == {"grim": "unchanged"}
        assert result["outcome"] == "converged" and result["waited_seconds"] < 2
        assert qemu_pids() == before
        assert len(watch.runs) == len(before), "no VM may be started"


def test_a_purge_removes_the_disks_and_nothing_else(cluster, foreign):
    for name in ("wide", "grim"):
        cluster.agentctl(cluster.host(1), "delete", "--yes", "--purge", name, seconds=60)
        wait_until_deleted(cluster, name)
    remaining = {file.name for host in cluster.hosts for directory in ("disks", "console")
                 for file in pathlib.Path(host.directory, "cierzo/state", directory).iterdir()}
    assert remaining - {"claims", ".probe", ".cierzo-reserve"} == {file.name for file in foreign[1]}
    assert cluster.status()["resources"] == []


def test_a_name_used_by_a_foreign_vm_or_disk_is_reported(cluster):
    def grim(node):
        return json.dumps({"bare": {"grim": {"ensure": "running", "vm_mem": "128 MiB",
                                             "pool": ["node1"], "node": node}}})
    path = write(cluster, "grim.yaml", grim({"ips": "10.77.4.1-10.77.4.3", "image": "mini.qcow2"}))
    errors = expect_failure(cluster, cluster.host(1), "apply", path).errors
    assert f"{path}:1:" in errors and "node1 has a libvirt VM named grim-node-2" in errors
    apply(cluster, cluster.host(1), grim({"ips": ["10.77.4.1", "10.77.4.3"], "image": "mini.qcow2",
                                          "names": ["grim-node-1", "grim-node-3"]}), "--no-wait")

    def reasons():
        return {name: row["reason"] for name, row in instances(cluster, "grim").items()}
    cluster.wait_until(lambda: "node-1" in " ".join(qemu_pids_on(cluster.host(1))) and
                       "grim-node-3.qcow2" in reasons()["grim-node-3"], 30,
                       "status reports the foreign disk")
    assert cluster.status()["resources"][0]["state"] in ("degraded", "converging")
    cluster.agentctl(cluster.host(1), "delete", "--yes", "grim", seconds=60)
    wait_until_deleted(cluster, "grim")


