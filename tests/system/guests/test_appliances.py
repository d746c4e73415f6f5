"""A guest without an agent is checked from its host, and reset when it hangs.

The tests share one VM, and run in order.
"""

import pytest

from harness import appliances, samples
from harness.cluster import Cluster

ADDRESS = "10.77.1.20"
MANIFEST = appliances.manifest("fw", channel="none", vm=appliances.role(ADDRESS, appliances.HTTP))


@pytest.fixture(scope="module", name="cluster")
def one_host():
    """The cluster, without a resource."""
    with Cluster(hosts=1, images=appliances.images()) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def test_a_check_without_a_route_is_refused_with_its_position(cluster):
    host = cluster.leader()
    host.run("ip", "route", "add", "unreachable", "10.77.9.0/24")
    path = samples.write(cluster, "far.yaml", """generic:
  far:
    ensure: running
    vm:
      ip: 10.77.9.1
      image: mini.qcow2
      health_check: {tcp: 22}
""")
    errors = samples.expect_failure(cluster, host, "apply", path).errors
    assert f"{path}:7:21: generic.far.vm.health_check: node1 has no route to" in errors
    assert samples.resource(cluster, "far") is None


def test_a_missing_route_is_a_problem_but_no_failure(cluster):
    host = cluster.leader()
    samples.apply(cluster, host, MANIFEST)
    boot = appliances.boot_id(ADDRESS)  # `apply` has waited for the web server.
    host.run("ip", "route", "add", "blackhole", ADDRESS)
    appliances.wait_for_health(cluster, "fw", ["unknown"])
    row = samples.instances(cluster, "fw")["fw-vm-1"]
    assert row["reason_code"] == "health_check_unknown" and "no route" in row["reason"]
    assert samples.resource(cluster, "fw")["state"] == "degraded"
    host.run("ip", "route", "delete", "blackhole", ADDRESS)
    appliances.wait_for_health(cluster, "fw", ["passing"])
    assert appliances.boot_id(ADDRESS) == boot


def test_a_hung_appliance_is_reset_and_keeps_its_data(cluster):
    appliances.run(ADDRESS, "echo kept >/data/rules; sync")
    appliances.hang(ADDRESS)
    cluster.wait_until(lambda: appliances.resets(cluster), 30, "the VM is reset", poll=0.3)
    samples.wait_for_state(cluster, "fw", "running")
    assert appliances.run(ADDRESS, "cat /data/rules") == "kept"
    assert len(appliances.resets(cluster)) == 1


def test_exec_says_why_it_cannot_run(cluster):
    failed = samples.expect_failure(cluster, cluster.leader(), "exec", "fw-vm-1", "--", "true")
    assert "channel: none" in failed.errors
