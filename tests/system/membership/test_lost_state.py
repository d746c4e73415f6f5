"""Follows the manual after a loss of state, on a cluster from `cluster init` and `host join`.

The tests run in order. A stateful VM with a local disk runs on the first host.
"""

import pytest

from harness import samples, snapshots
from harness.copies import copy_images
from harness.joined import JoinedCluster
from harness.replication import Instance
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"
MANIFEST = recorder_manifest("db", ADDRESS, stateful=True, disk_mode="local", pool=["node1"])


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The cluster, with the `writer` of its VM and the `pid` of that VM."""
    with JoinedCluster() as cluster:
        copy_images(recorder_images(), cluster.host(1).directory / "cierzo/state/images")
        samples.apply(cluster.form(), cluster.leader(), MANIFEST)
        cluster.pid = Instance(cluster, "db-vm-1").pid()
        with RecordWriter(cluster, ADDRESS) as cluster.writer:
            cluster.writer.wait_for_writes()
            yield cluster


def clear_state(cluster, hosts, files="/var/lib/cierzo/state.db*"):
    """Does what "Clear a host's state" in docs/guides/hosts.md says."""
    for host in hosts:
        host.stop("agentd")
        host.run("sh", "-c", f"rm -r {files}")
    cluster.start_agents()


def assert_unharmed(cluster):
    """Checks that all hosts are in one cluster, and that the VM has neither restarted nor lost a write."""
    cluster.wait_until_online()
    samples.wait_for_state(cluster, "db", "running")
    assert all(len(cluster.status(host)["hosts"]) == 3 for host in cluster.hosts)
    assert cluster.writer.missing() == [] and Instance(cluster, "db-vm-1").pid() == cluster.pid


@pytest.mark.parametrize("number, files", [(1, "state.db*"), (3, "state.db*"), (1, "*.db* /var/lib/cierzo/membership")])
def test_a_cleared_host_rejoins(cluster, number, files):
    host = cluster.host(number)

    def admissions():
        return sum(log.read_text("utf-8").count("received the cluster's state")
                   for log in host.directory.glob("log/agentd*.log"))
    before = admissions()
    clear_state(cluster, [host], f"/var/lib/cierzo/{files}")
    cluster.wait_until(lambda: admissions() > before, 60, f"{host.name} has its state back")
    assert_unharmed(cluster)


def test_the_vm_outlasts_the_loss_of_every_state(cluster):
    first = cluster.host(1)
    snapshots.snapshot(cluster, "create", "db", "one")
    saved = snapshots.listed(cluster, "db")["one"]["id"]
    clear_state(cluster, cluster.hosts)
    cluster.wait_until(lambda: "keep the VMs and disks, run: agentctl cluster recover" in str(cluster.status(first)),
                       30, "the status names the command")
    cluster.wait_until(lambda: cluster.agentctl(first, "cluster", "recover", "--yes"), 30, "a host lease has passed")
    cluster.wait_until_online()
    cluster.wait_until(lambda: "db-vm-1" in cluster.agentctl(first, "host", "list"), 30, "the VM is reported as kept")
    samples.apply(cluster, first, MANIFEST)
    assert_unharmed(cluster)
    assert snapshots.listed(cluster, "db")[f"recovered-{saved}"]["available"]
