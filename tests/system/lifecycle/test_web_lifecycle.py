"""The life cycle of a web site: apply, agent restarts, host failures, stop, start, delete.

The tests share one cluster and run in order.
"""

import json
import pathlib
import signal
import socket
import threading
import time
import urllib.request

import pytest

from harness.vms import wait_until_clean, qemu_pids, retained_files, state_files
from harness.cluster import outcomes
from harness.samples import apply, console, small_web_example

PAGE = "http://10.77.1.10/"
BOOT_SECONDS = 180  # Four guests under emulation on two busy cores.


def instances(cluster, host=None):
    """Maps each instance to its row in `agentctl status`."""
    return {row["name"]: row for resource in cluster.status(host)["resources"]
            for row in resource["instances"]}


def running(cluster):
    return cluster.wait_until(
        lambda: [r["state"] for r in cluster.status()["resources"]] == ["running"], BOOT_SECONDS,
        "the web site is running")


def page():
    """Returns the balancer's page, or "" if the request fails."""
    try:
        with urllib.request.urlopen(PAGE, timeout=3) as answer:
            return answer.read().decode()
    except OSError:
        return ""


def served(cluster):
    cluster.wait_until(lambda: "database: myweb-database-1" in page(), 60, "the page is served")


@pytest.fixture(scope="module")
def web(cluster):
    cluster.start_agents()
    leader = cluster.leader()
    apply(cluster, leader, small_web_example(), seconds=BOOT_SECONDS)
    served(cluster)
    return cluster


def test_apply_waits_until_the_web_site_is_running(web):
    assert {row["state"] for row in instances(web).values()} == {"running"}
    assert {row["health"] for row in instances(web).values()} == {"passing"}


def test_applying_the_same_again_changes_nothing(web):
    before = qemu_pids()
    result = apply(web, web.host(3), small_web_example())
    assert outcomes(result["changes"]) == {"myweb": "unchanged"}
    assert "nothing to do" in web.agentctl(web.host(2), "plan")
    assert qemu_pids() == before


def test_an_agent_crash_affects_no_vm(web):
    before = qemu_pids()
    leader = web.leader()
    web.restart_agent(leader, signal.SIGKILL)
    running(web)
    assert qemu_pids() == before


def test_a_cleanly_stopped_agent_leaves_its_vms_running(web):
    before = qemu_pids()
    other = next(host for host in web.hosts if host is not web.leader())
    web.hosts[other.number - 1].stop("agentd", signal.SIGTERM)
    state = lambda: {row["name"]: row["state"] for row in web.status()["hosts"]}[other.name]
    web.wait_until(lambda: state() == "stopped", 10, f"{other.name} is reported as stopped")
    assert qemu_pids() == before
    web.start_agent(other)
    web.wait_until(lambda: state() == "online", 30, f"{other.name} is online")
    running(web)
    assert qemu_pids() == before


def test_a_killed_libvirtd_affects_no_vm(web):
    before = qemu_pids()
    host = web.host(instances(web)["myweb-balancer-1"]["host"])
    host.stop("libvirtd", signal.SIGKILL)
    web.wait_until(lambda: "unknown" in {row["state"] for row in instances(web).values()}, 30,
                   "the host's VMs are unknown")
    host.start_libvirtd()
    running(web)
    assert qemu_pids() == before


def test_a_host_that_lost_power_rejoins_and_retains_its_old_disk(web):
    """The host must not run the database, because the test is about a stateless VM's disk."""
    rows = instances(web)
    server = next(name for name in ("myweb-server-2", "myweb-server-1")
                  if rows[name]["host"] != rows["myweb-database-1"]["host"])
    victim = web.host(rows[server]["host"])
    victim.power_cut()
    web.wait_until(lambda: instances(web)[server]["host"] not in ("", victim.name), 60,
                   f"{server} fails over")
    running(web)
    web.boot(victim)
    web.wait_until(lambda: {row["name"]: row["state"] for row in web.status()["hosts"]}[
        victim.name] == "online", 60, f"{victim.name} is online")
    web.wait_until(lambda: retained_files(victim, server), 60,
                   f"the old disk of {server} is retained")
    running(web)
    served(web)


def test_the_web_site_recovers_from_a_full_outage(web):
    for host in web.hosts:
        host.power_cut()
    for host in web.hosts:
        web.boot(host)
    web.leader()
    running(web)
    served(web)


SERVICES = {"balancer": [("10.77.1.10", 80)],
            "server": [("10.77.1.11", 8080), ("10.77.1.12", 8080)],
            "database": [("10.77.1.20", 6379)]}


class PortProbe(threading.Thread):
    """Connects to a service until `over` is set. `last_open` is the time of the last success."""

    def __init__(self, address, over):
        super().__init__(daemon=True)
        self.address, self.over, self.last_open = address, over, 0.0
        self.start()

    def run(self):
        while not self.over.is_set():
            try:
                socket.create_connection(self.address, timeout=0.3).close()
                self.last_open = time.monotonic()
            except OSError:
                pass
            time.sleep(0.005)  # The poll interval.


def test_stop_ends_the_services_in_order_and_then_every_vm(web):
    """The balancer's port closes first, and the database's port last."""
    over = threading.Event()
    probes = {role: [PortProbe(address, over) for address in addresses]
              for role, addresses in SERVICES.items()}
    web.wait_until(lambda: all(probe.last_open for some in probes.values() for probe in some), 30,
                   "every service accepts connections")
    web.agentctl(web.host(1), "stop", "myweb", seconds=120)
    over.set()
    closed = {role: [probe.last_open for probe in some] for role, some in probes.items()}
    assert max(closed["balancer"]) < min(closed["server"]), closed
    assert max(closed["server"]) < min(closed["database"]), closed
    assert qemu_pids() == {}
    names = set(instances(web))
    for name in names:
        assert "Power down" in console(web, name), "the VM must be shut down, not killed"
    wait_until_clean(web, "myweb-", names)
    assert web.status()["resources"][0]["state"] == "stopped"


def test_a_second_stop_succeeds_at_once(web):
    result = json.loads(web.agentctl(web.host(3), "--output", "json", "stop", "myweb", seconds=10))
    assert outcomes(result["changes"]) == {"myweb": "unchanged"} and result["waited_seconds"] < 2
    assert qemu_pids() == {}


def test_start_restores_the_web_site_with_its_disks(web):
    def disks():
        disk = "cierzo/state/disks/myweb-database-1.qcow2"
        found = {host.name: pathlib.Path(host.directory, disk) for host in web.hosts}
        return {name: path.stat().st_ino for name, path in found.items() if path.exists()}
    before = disks()
    web.agentctl(web.host(2), "start", "myweb", seconds=BOOT_SECONDS)
    served(web)
    host = instances(web)["myweb-database-1"]["host"]
    assert disks()[host] == before[host], "the database must keep its disk"


def test_delete_removes_the_resource_and_retains_its_disks(web):
    retained = {file for host in web.hosts for file in retained_files(host)}
    web.agentctl(web.host(2), "delete", "--yes", "myweb", seconds=120)
    assert web.status()["resources"] == []
    assert qemu_pids() == {}
    assert not [file for host in web.hosts for file in state_files(host)]
    now = {file for host in web.hosts for file in retained_files(host)}
    for role in ("database", "server", "balancer"):
        assert any(f"myweb-{role}-" in str(file) for file in now - retained)
    assert now > retained, "delete must keep retained disks"
