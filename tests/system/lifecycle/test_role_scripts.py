"""Inline role scripts, the circuit breaker and scaling, on three hosts.

The tests share one `generic` resource and run in order. They check libvirt's domains and the files
that the scripts write in the guests.
"""

import signal

import pytest

from harness import samples
from harness.vms import retained_files

TRIES = 2  # Failed starts of `faulty` until its circuit breaker opens.
PAUSE = 10  # The backoff before a third attempt, in seconds.
MANIFEST = f"""\
generic:
  shop:
    ensure: running
    vm_mem: 128 MiB
    till:
      ip: 10.77.4.10
      image: mini.qcow2
      stateful: false
      start: echo start >>/data/till; touch /run/till
      health_check: {{run: test -e /run/till, interval: 1s, timeout: 20s, failure_threshold: 5}}
      stop: |
        echo "chain: till is closed" >/dev/console
    clerk:
      ips: 10.77.4.11-10.77.4.13
      image: mini.qcow2
      stateful: false
      count: 1
      after: till
      start: echo "$CIERZO_ADDRESSES_TILL" >/data/clerk
    faulty:
      ip: 10.77.4.20
      image: mini.qcow2
      stateful: false
      max_attempts: {TRIES}
      start: |
        read -r now rest </proc/uptime; echo "$now" >>/data/tries
        [ -e /data/key ] || {{ echo "the safe is locked"; exit 3; }}
"""


@pytest.fixture(scope="module", autouse=True)
def resource(cluster):
    """Applies the resource without waiting."""
    cluster.start_agents()
    cluster.leader()
    samples.apply(cluster, cluster.host(1), MANIFEST, "--no-wait")


def domains(cluster):
    """Maps each VM of the resource to the host whose libvirtd lists it."""
    return {name: host for host in cluster.hosts for name in host.virsh("list", "--name").split()
            if name.startswith("shop-")}


def inside(cluster, name):
    """Returns the VM of an instance, on whichever host."""
    return samples.ManagedVm(domains(cluster)[name], name)


def read(guest, path):
    """Returns the lines of a file in a guest. A missing file is empty."""
    return guest.shell(f"cat {path} 2>/dev/null")[1].splitlines()


def row(cluster, name):
    return samples.instances(cluster, "shop")[name]


def clerks(cluster):
    """Returns the scale of the role `clerk` in `agentctl status`."""
    return next(scale for scale in samples.resource(cluster, "shop")["scale"]
                if scale["role"] == "clerk")


def wait_for_domains(cluster, *names):
    cluster.wait_until(lambda: set(domains(cluster)) == set(names), samples.BOOT_SECONDS,
                       f"exactly these VMs exist: {names}")


def wait_to_run(cluster, *names):
    cluster.wait_until(lambda: all(row(cluster, name)["state"] == "running" for name in names),
                       samples.BOOT_SECONDS,
                       f"these instances are running: {names}")


def test_a_role_is_started_and_checked_by_inline_commands(cluster):
    wait_to_run(cluster, "shop-till-1", "shop-clerk-1")
    till = inside(cluster, "shop-till-1")
    assert set(read(till, "/data/till")) == {"start"}
    assert read(inside(cluster, "shop-clerk-1"), "/data/clerk") == ["10.77.4.10"]
    cluster.wait_until(lambda: row(cluster, "shop-till-1")["health"] == "passing", 30,
                       "the health check of till passes")
    before = len(read(till, "/data/till"))
    assert till.shell("rm /run/till")[0] == 0
    cluster.wait_until(lambda: len(read(till, "/data/till")) > before, 60,
                       "the failed health check reruns the start script")


def test_repeated_start_failures_open_a_circuit_breaker_that_survives_a_restart(cluster):
    def breaker_row():
        failed_row = row(cluster, "shop-faulty-1")
        return failed_row if "breaker" in failed_row["reason"] else None

    failed_row = cluster.wait_until(breaker_row, samples.BOOT_SECONDS, "the circuit breaker opens")
    assert failed_row["state"] == "failed"
    assert failed_row["reason"].startswith(
        f"the circuit breaker of faulty is open: start script failed {TRIES} times: "
        "exit status 3: ‹the safe is locked›"), failed_row["reason"]
    assert failed_row["reason"].endswith("agentctl retry shop/shop-faulty-1")
    failing = inside(cluster, "shop-faulty-1")
    cluster.restart_agent(failing.host, signal.SIGKILL)  # The agent loses its in-memory counters.
    cluster.leader()

    def late():
        tries = read(failing, "/data/tries")
        uptime = float(read(failing, "/proc/uptime")[0].split()[0])
        return uptime > float(tries[-1]) + 1.5 * PAUSE and len(tries)
    assert cluster.wait_until(late, 60, "the time for a third attempt has passed") == TRIES
    cluster.wait_until(breaker_row, 30, "status still reports the open circuit breaker")


def test_retry_closes_the_circuit_breaker(cluster):
    failing = inside(cluster, "shop-faulty-1")
    assert failing.shell("touch /data/key")[0] == 0
    assert "reset" in cluster.agentctl(cluster.host(1), "retry", "shop/shop-faulty-1")
    wait_to_run(cluster, "shop-faulty-1")
    assert row(cluster, "shop-faulty-1")["reason"] == ""
    assert len(read(failing, "/data/tries")) == TRIES + 1


def test_scale_out_starts_vms_and_the_next_leader_keeps_them(cluster):
    cluster.agentctl(cluster.host(1), "scale", "shop", "clerk=2", seconds=samples.BOOT_SECONDS)
    all_vms = ("shop-till-1", "shop-clerk-1", "shop-clerk-2", "shop-faulty-1")
    wait_for_domains(cluster, *all_vms)
    before = domains(cluster)
    first = cluster.leader()
    first.stop("agentd", signal.SIGTERM)  # A clean stop; its VMs keep running.
    cluster.wait_until(lambda: cluster.leader() != first, 30, "another host is the leader")
    scale_row = clerks(cluster)
    assert (scale_row["desired"], scale_row["declared"], scale_row["address_count"]) == (2, 1, 3)
    cluster.start_agent(first)
    cluster.wait_until(lambda: all(row(cluster, name)["state"] == "running" for name in all_vms),
                       60, "all instances are running")
    assert domains(cluster) == before, "no VM may move"


def test_scaling_to_zero_stops_the_vms_and_retains_their_disks(cluster):
    cluster.agentctl(cluster.host(2), "scale", "shop", "clerk=0", seconds=samples.BOOT_SECONDS)
    wait_for_domains(cluster, "shop-till-1", "shop-faulty-1")
    # A disk is retained shortly after libvirt has removed its domain.
    cluster.wait_until(lambda: not [disk for host in cluster.hosts
                                    for disk in host.directory.rglob("shop-clerk-*.qcow2")],
                       60, "the disks are retained")
    for name in ("shop-clerk-1", "shop-clerk-2"):
        assert len([file for host in cluster.hosts for file in retained_files(host, name)]) == 1


def test_stop_runs_the_inline_stop_command(cluster):
    cluster.agentctl(cluster.host(1), "stop", "shop", seconds=samples.BOOT_SECONDS)
    wait_for_domains(cluster)
    assert samples.script_log(cluster, "shop-till-1")[-1:] == ["till is closed"]
