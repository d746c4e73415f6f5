"""A new image is rehearsed on the data of a running resource.

Its two stateful VMs are on different hosts, and only the third host has the new images. The
database has the default disk, which is replicated. The tests share
that cluster, and run in this order.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess

import pytest

from harness import backups, image, samples, writers
from harness.copies import copy_images
from harness.replication import Instance
from harness.restores import agentctl

DATABASE, APPLICATION = "10.77.9.1", "10.77.9.2"
# The database accepts an empty volume, and otherwise only the format of its own image.
START = """format=$(cat /etc/format 2>/dev/null || echo 1)
[ -e /store/format ] || echo $format >/store/format
grep -qx $format /store/format || { echo "cannot read format $(cat /store/format)"; seq 5; exit 1; }
"""


def manifest(cluster, database_image):
    """Writes the manifest, and returns its path."""
    common = {"stateful": True, "volumes": {"store": {"size": "32M", "mount": "/store"}},
              "health_check": {"run": "test -d /store", "interval": "500ms"}}
    return samples.write(cluster, "shop.yaml", json.dumps({"generic": {"shop": {
        "ensure": "running", "vm_mem": "128 MiB",
        "db": {**common, "ip": DATABASE, "image": database_image, "pool": ["node1", "node2"],
               "start": START},
        "app": {**common, "ip": APPLICATION, "image": "mini.qcow2", "pool": ["node2"],
                "disk_mode": "local"}}}}))


@contextlib.contextmanager
def rehearsal(cluster, verb, database_image, check):
    """Yields the process of agentctl and the host of the test VMs, once one of these runs."""
    command = cluster.agentctl_command(cluster.hosts[2], *verb.split(), "--rehearse", "--check", check,
                                       manifest(cluster, database_image))
    # A shell makes its background jobs ignore SIGINT.
    with subprocess.Popen(["env", "--default-signal=INT", *command], stdin=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True, start_new_session=True) as client:
        def find_host():
            assert client.poll() is None, client.stderr.read()
            return next((host for host in cluster.hosts if "verify." in host.virsh("list")), None)
        try:
            yield client, cluster.wait_until(find_host, backups.SECONDS, "a test VM runs")
        finally:
            if client.poll() is None:
                os.killpg(client.pid, signal.SIGKILL)


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """Three hosts with their own images, and the resource."""
    with samples.OwnImagesCluster(hosts=3, images=writers.recorder_images()) as created:
        for host in created.hosts:
            copy_images(created.images, samples.images_of(host))
        directory = samples.images_of(created.hosts[2])
        for name, number in (("good", "1"), ("bad", "2"), ("replaced", "1")):
            image.add_to_mini(directory, directory / f"{name}.qcow2", {"/etc/format": number})
            sidecar = directory / f"{name}.qcow2.yaml"
            sidecar.write_text(sidecar.read_text("utf-8").replace(f"{directory}/", ""), "utf-8")
        created.start_agents()
        created.wait_until_online()
        agentctl(created, "apply", manifest(created, writers.RECORDER_IMAGE))
        assert Instance(created, "shop-db-1").wait_until_in_sync().host is created.hosts[1]
        yield created


def test_an_image_that_cannot_read_the_data_is_refused_and_no_client_notices(cluster):
    database = Instance(cluster, "shop-db-1")
    process = database.pid()
    with writers.RecordWriter(cluster, DATABASE, "/store/records") as client:
        client.wait_for_writes()
        refusal = samples.expect_failure(cluster, cluster.leader(), "apply", "--yes", "--rehearse",
                                         manifest(cluster, "bad.qcow2"), seconds=backups.SECONDS)
        assert not client.missing()
    assert "the start script of db failed" in refusal.errors
    assert "cannot read format 1" in refusal.errors
    assert sorted(client.acknowledged) == list(range(1, len(client.acknowledged) + 1))
    print(f"{len(client.acknowledged)} writes; longest stall: {client.longest_stall(0):.2f} s")
    assert database.disk()["state"] == "in_sync"
    assert database.pid() == process and "bad.qcow2" not in agentctl(cluster, "get", "shop")
    assert not backups.leftovers(cluster)


def test_ctrl_c_cancels_the_job_and_removes_the_copy(cluster):
    with rehearsal(cluster, "apply --yes", "good.qcow2", "sleep 200") as (client, host):
        # The host's users have no socket and no interface through which to send frames to a test VM.
        cluster.wait_until(lambda: host.virsh("list", "--state-running").count("verify.") == 2, 60, "both test VMs run")
        assert "qemu" not in host.run("ss", "-Huanp") and "czt" not in host.run("ip", "link")
        assert not any(map(backups.scratch_file_modes, cluster.hosts)), "the captures have ended"
        os.killpg(client.pid, signal.SIGINT)
        assert "the rehearsal was canceled" in client.communicate(timeout=60)[1]
    assert not backups.leftovers(cluster)
    assert "it was canceled by" in agentctl(cluster, "--output", "json", "job", "list")
    assert "good.qcow2" not in agentctl(cluster, "get", "shop")


def test_an_image_that_is_replaced_meanwhile_is_not_applied(cluster):
    directory = samples.images_of(cluster.hosts[2])
    with rehearsal(cluster, "apply --yes", "replaced.qcow2", "true") as (client, _):
        shutil.copy(directory / "bad.cpio", directory / "replaced.cpio")
        assert "replaced.qcow2 was replaced" in client.communicate(timeout=backups.SECONDS)[1]
    assert "replaced.qcow2" not in agentctl(cluster, "get", "shop")


def test_an_image_without_a_checksum_is_watched_as_well(cluster):
    path = cluster.images / writers.RECORDER_IMAGE
    with rehearsal(cluster, "apply --yes", str(path), "true") as (client, _):
        os.replace(shutil.copy(path, f"{path}.new"), path)
        assert f"{path} was replaced" in client.communicate(timeout=backups.SECONDS)[1]
    assert str(path) not in agentctl(cluster, "get", "shop")


def test_a_good_image_is_applied_after_a_check_in_the_isolated_copy(cluster):
    application = Instance(cluster, "shop-app-1")
    digest = application.shell("head -c 999999 /dev/urandom | tee /store/rows | md5sum").split()[0]
    # Only the database of production has the recorder.
    ask_production = f"nc -w 2 {DATABASE} {writers.RECORDER_PORT} -e true"
    application.shell(ask_production)
    check = (f"md5sum /store/rows && rm /store/rows && ping -c 1 -w 5 {DATABASE} && "
             f"! {ask_production}")
    output = agentctl(cluster, "apply", "--yes", "--rehearse", "--check", check, "--check-on", "app",
                      manifest(cluster, "good.qcow2"))
    assert digest in output and digest in application.shell("md5sum /store/rows")
    assert Instance(cluster, "shop-db-1").shell("cat /etc/format") == "1"
    assert not backups.leftovers(cluster)


def test_the_loss_of_its_host_ends_a_rehearsal_and_leaves_no_copy(cluster):
    with rehearsal(cluster, "plan", "good.qcow2", "sleep 200") as (client, host):
        host.power_cut()
        assert f"{host.name} was lost" in client.communicate(timeout=backups.SECONDS)[1]
    assert not backups.leftovers(cluster)
    cluster.boot(host)
    cluster.wait_until(lambda: not backups.leftovers(cluster), 60, "the host has removed its copy")
