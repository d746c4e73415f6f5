"""Somebody deletes or adds files under running VMs. The cluster has the defaults of `cluster init`."""

import os
import re
import shutil

import pytest

from harness import samples
from harness.backups import Store
from harness.joined import JoinedCluster


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Two hosts."""
    with JoinedCluster(2) as created:
        yield created.add_mini_image().form()


def problem(cluster, text):
    """Waits for the problem of `agentctl status` that has this text, and returns it."""
    return cluster.wait_until(
        lambda: next((row for row in cluster.status()["problems"] if text in str(row)), None), 90, text)


def follow(cluster, host, hint):
    """Runs the command at the end of a hint in a shell."""
    command = re.search(r": ((?:exec|agentctl) .*)", hint)[1]
    host.run("env", f"PATH={cluster.programs}:{os.environ['PATH']}", "bash", "-c", command)


@pytest.mark.parametrize("disk", ["local", "replicated"])
def test_the_hint_saves_a_deleted_disk(cluster, disk):
    store = Store(cluster, disk).apply("10.77.8.1", disk=disk)
    if disk == "replicated":
        store.wait_until_in_sync()
    host, process, root = store.primary(), store.pid(), store.disk_file()
    shutil.rmtree(root.with_suffix(".volumes"))
    for file in root.parent.glob(f"{store.name}.*"):
        file.unlink()
    found = problem(cluster, root.name)
    assert found["critical"]
    if disk == "local":
        assert "only copy" in samples.expect_failure(cluster, host, "restart", store.name).errors
        cluster.agentctl(host, "set", disk, "vm_mem=96M", "--no-wait")
        cluster.wait_until(lambda: "neither restarted nor moved" in store.row()["reason"], 30, "the update waits")
    store.write("after-the-deletion")
    assert store.pid() == process and not root.exists()
    follow(cluster, host, found["hint"])
    assert store.pid() != process and store.read() == "after-the-deletion"
    cluster.agentctl(host, "delete", disk, "--purge", "--yes")


def test_a_deleted_image_is_copied_back(cluster):
    store = Store(cluster).apply("10.77.8.2")
    store.wait_until_in_sync()
    store.write("kept")
    process, image = store.pid(), store.primary().directory / "cierzo/state/images/mini.qcow2"
    content = image.read_bytes()
    image.unlink()
    cluster.wait_until(image.exists, 60, "the image is back")
    assert image.read_bytes() == content and store.pid() == process
    cluster.agentctl(cluster.leader(), "restart", store.name, seconds=samples.BOOT_SECONDS)
    assert store.read() == "kept"
