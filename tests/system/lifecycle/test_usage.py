"""The usage figures show a guest's load, and outlast a migration, an agent's crash and faults.

The tests share three hosts and two VMs, and run in this order.
"""

import json
import os
import re
import signal

import pytest

from harness import samples, vms
from harness.security import in_guest

BUSY, IDLE = "used-node-1", "used-node-2"
FIGURES = 7
MIB = 1 << 20


@pytest.fixture(scope="module", name="cluster")
def cluster_with_vms(cluster):
    """Two VMs without a balloon device."""
    cluster.start_agents()
    cluster.wait_until_online()
    samples.apply(cluster, cluster.leader(),
                  samples.manifest("plain", "used", {"node": "10.77.9.1-10.77.9.2"}))
    samples.wait_for_state(cluster, "used", "running")
    for name in (BUSY, IDLE):
        cluster.wait_until(lambda name=name: in_guest(cluster, name, "echo up"),
                           samples.BOOT_SECONDS, f"{name} has booted", poll=1)
    return cluster


def top(cluster, *words):
    """The JSON of `agentctl top`."""
    return json.loads(cluster.agentctl(cluster.leader(), "top", *words, "--output", "json"))


def row(cluster, name):
    """The only row of a VM."""
    (found,) = top(cluster, name)["instances"]
    return found


def get(host, path):
    """The body of a response of the host's API."""
    return host.run("curl", "-sSf", "--noproxy", "*", f"http://127.0.0.1:7480{path}")


def points(host, name):
    """The last hour of a VM."""
    return json.loads(get(host, f"/v1/usage/instances/{name}?duration_seconds=3600"))["points"]


def wait_for_all_figures(cluster, name):
    """Waits until no figure of the VM is unknown."""
    cluster.wait_until(lambda: len(row(cluster, name)["usage"]) == FIGURES, 60,
                       f"{name} has all figures", poll=1)


def test_the_figures_show_what_a_guest_does(cluster):
    wait_for_all_figures(cluster, BUSY)
    host = cluster.host(row(cluster, BUSY)["host"])
    in_guest(cluster, BUSY, "dd if=/dev/urandom of=/data/load bs=1M count=16 conv=fsync && "
             "ping -q -A -c 20 -s 60000 10.77.9.2")

    def total(name, figure):
        return sum(10 * point["usage"].get(figure, 0) for point in points(host, name))

    cluster.wait_until(lambda: total(BUSY, "disk_write_bytes_per_second") > 12 * MIB
                       and total(BUSY, "network_out_bytes_per_second") > 0.8 * MIB, 60,
                       "the graphs show the load", poll=1)
    assert total(BUSY, "disk_write_bytes_per_second") - total(IDLE, "disk_write_bytes_per_second") < 32 * MIB
    assert total(BUSY, "cpu_percent") > 0
    view = top(cluster)
    assert (len(view["hosts"]), len(view["instances"]), view["missing"]) == (3, 2, [])
    for consumer in view["hosts"] + view["instances"]:
        assert 16 * MIB < consumer["usage"]["memory_bytes"] <= consumer["memory_total_bytes"]
    meminfo = dict(re.findall(r"(\w+): +(\d+)", in_guest(cluster, IDLE, "cat /proc/meminfo")))
    wait_for_all_figures(cluster, IDLE)
    assert row(cluster, IDLE)["usage"]["guest_memory_bytes"] == pytest.approx(
        1024 * (int(meminfo["MemTotal"]) - int(meminfo["MemAvailable"])), abs=8 * MIB)
    written = re.search(rf'cierzo_vm_disk_written_bytes_total{{resource="used",vm="{BUSY}"}} (.+)',
                        get(host, "/metrics"))
    assert float(written[1]) > 12 * MIB
    print(cluster.agentctl(host, "top"))


def test_a_graph_survives_a_migration_and_the_crash_of_an_agent(cluster):
    source, target = (cluster.host(row(cluster, name)["host"]) for name in (BUSY, IDLE))
    before = points(source, BUSY)[:-1]  # Both hosts may contribute to the last step.
    cluster.agentctl(source, "migrate", BUSY, "--to", target.name, seconds=samples.BOOT_SECONDS)
    assert row(cluster, BUSY)["host"] == target.name
    cluster.restart_agent(source, signal.SIGKILL)
    cluster.wait_until_online()
    wait_for_all_figures(cluster, BUSY)
    for host in cluster.hosts:
        after = points(host, BUSY)
        assert before and after[:len(before)] == before and len(after) > len(before) + 1
    assert f'vm="{BUSY}"' not in get(source, "/metrics")


def test_a_hung_qemu_and_a_lost_host_leave_the_other_figures(cluster):
    host = cluster.host(row(cluster, BUSY)["host"])
    lost = next(candidate for candidate in cluster.hosts
                if candidate not in (host, cluster.leader()))
    os.kill(vms.qemu_pids_on(host)[BUSY], signal.SIGSTOP)
    lost.power_cut()
    assert top(cluster)["missing"] == [lost.name]
    cluster.wait_until(lambda: "disk_read_bytes_per_second" not in row(cluster, BUSY)["usage"], 60,
                       "the disk figures of the hung VM are unknown", poll=1)
    wait_for_all_figures(cluster, IDLE)
