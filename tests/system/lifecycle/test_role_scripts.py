"""What a role needs of the engine, on three real hosts: commands straight in the manifest, a breaker that opens and
is reset, scaling while it runs. All is looked at from outside: domains, and files on the guests' disks.

One cluster, one `generic` resource; the tests live on it in this order.
"""

import signal

import pytest

from harness import samples
from harness.vms import retained_files

TRIES = 2  # Of `sick`, before its breaker opens.
PAUSE = 10  # Seconds: what a third try would have waited for.
MANIFEST = f"""\
generic:
  shop:
    ensure: running
    vm_mem: 128 MiB
    till:
      ip: 10.77.4.10
      image: mini.qcow2
      start: echo start >>/data/till; touch /run/till
      health_check: {{run: test -e /run/till, interval: 1s, timeout: 20s, failure_threshold: 5}}
      stop: |
        echo "chain: till is closed" >/dev/console
    clerk:
      ips: 10.77.4.11-10.77.4.13
      image: mini.qcow2
      count: 1
      after: till
      start: echo "$CIERZO_ADDRESSES_TILL" >/data/clerk
    sick:
      ip: 10.77.4.20
      image: mini.qcow2
      max_attempts: {TRIES}
      start: |
        read -r now rest </proc/uptime; echo "$now" >>/data/tries
        [ -e /data/key ] || {{ echo "the safe is locked"; exit 3; }}
"""


@pytest.fixture(scope="module", autouse=True)
def resource(cluster):
    """The resource, applied; nobody waits for it to be well."""
    cluster.start_agents()
    cluster.leader()
    samples.apply(cluster, cluster.host(1), MANIFEST, "--no-wait")


def domains(cluster):
    """The guests of the resource that the hypervisors have: name -> host."""
    return {name: host for host in cluster.hosts for name in host.virsh("list", "--name").split()
            if name.startswith("shop-")}


def inside(cluster, name):
    """A guest, wherever it runs."""
    return samples.ManagedVm(domains(cluster)[name], name)


def read(guest, path):
    """The lines of a file in a guest; none where there is no such file."""
    return guest.shell(f"cat {path} 2>/dev/null")[1].splitlines()


def row(cluster, name):
    return samples.instances(cluster, "shop")[name]


def clerks(cluster):
    """What status says of the scale of `clerk`."""
    return next(scale for scale in samples.resource(cluster, "shop")["scale"] if scale["role"] == "clerk")


def wait_for_domains(cluster, *names):
    cluster.wait_until(lambda: set(domains(cluster)) == set(names), samples.BOOT_SECONDS, f"exactly these run: {names}")


def wait_to_run(cluster, *names):
    cluster.wait_until(lambda: all(row(cluster, name)["state"] == "running" for name in names), samples.BOOT_SECONDS,
                    f"these are running: {names}")


def test_a_role_is_started_and_checked_by_the_commands_of_its_manifest(cluster):
    wait_to_run(cluster, "shop-till-1", "shop-clerk-1")
    till = inside(cluster, "shop-till-1")
    assert set(read(till, "/data/till")) == {"start"}
    assert read(inside(cluster, "shop-clerk-1"), "/data/clerk") == ["10.77.4.10"]
    cluster.wait_until(lambda: row(cluster, "shop-till-1")["health"] == "passing", 30, "the check of till passes")
    before = len(read(till, "/data/till"))
    assert till.shell("rm /run/till")[0] == 0
    cluster.wait_until(lambda: len(read(till, "/data/till")) > before, 60, "a failing check starts it again")


def test_a_start_that_always_fails_opens_the_breaker_which_is_told_and_kept(cluster):
    def breaker_row():
        failed_row = row(cluster, "shop-sick-1")
        return failed_row if "breaker" in failed_row["reason"] else None

    failed_row = cluster.wait_until(breaker_row, samples.BOOT_SECONDS, "its breaker opens")
    assert failed_row["state"] == "failed"
    assert failed_row["reason"].startswith(
        f"the breaker of sick is open: start failed {TRIES} times: exit status 3: the safe is locked"), failed_row["reason"]
    assert failed_row["reason"].endswith("agentctl retry shop/shop-sick-1")
    failing = inside(cluster, "shop-sick-1")
    cluster.restart_agent(failing.host, signal.SIGKILL)  # It had counted; what it knew is gone.
    cluster.leader()

    def late():
        tries = read(failing, "/data/tries")
        return float(read(failing, "/proc/uptime")[0].split()[0]) > float(tries[-1]) + 1.5 * PAUSE and len(tries)
    assert cluster.wait_until(late, 60, "a third try would have been made") == TRIES
    cluster.wait_until(breaker_row, 30, "it is told as before")


def test_reset_has_it_tried_again_and_it_heals(cluster):
    failing = inside(cluster, "shop-sick-1")
    assert failing.shell("touch /data/key")[0] == 0
    assert "reset" in cluster.agentctl(cluster.host(1), "retry", "shop/shop-sick-1")
    wait_to_run(cluster, "shop-sick-1")
    assert row(cluster, "shop-sick-1")["reason"] in ("", "fresh disk")
    assert len(read(failing, "/data/tries")) == TRIES + 1


def test_scaling_up_starts_domains_and_the_next_leader_keeps_them(cluster):
    cluster.agentctl(cluster.host(1), "scale", "shop", "clerk=2", seconds=samples.BOOT_SECONDS)
    all_vms = ("shop-till-1", "shop-clerk-1", "shop-clerk-2", "shop-sick-1")
    wait_for_domains(cluster, *all_vms)
    before = domains(cluster)
    first = cluster.leader()
    first.stop("agentd", signal.SIGTERM)  # Cleanly: its guests run on.
    cluster.wait_until(lambda: cluster.leader() != first, 30, "another host leads")
    scale_row = clerks(cluster)
    assert (scale_row["desired"], scale_row["declared"], scale_row["addresses"]) == (2, 1, 3)
    cluster.start_agent(first)
    cluster.wait_until(lambda: all(row(cluster, name)["state"] == "running" for name in all_vms), 60, "all are running")
    assert domains(cluster) == before, "nothing was moved"


def test_scaling_down_ends_domains_and_none_is_legal(cluster):
    cluster.agentctl(cluster.host(2), "scale", "shop", "clerk=0", seconds=samples.BOOT_SECONDS)
    wait_for_domains(cluster, "shop-till-1", "shop-sick-1")
    # Its disk goes after the domain: between the two libvirt's list has it no more.
    cluster.wait_until(lambda: not [disk for host in cluster.hosts for disk in host.directory.rglob("shop-clerk-*.qcow2")],
                    60, "their disks are out of use")
    for name in ("shop-clerk-1", "shop-clerk-2"):
        assert len([file for host in cluster.hosts for file in retained_files(host, name)]) == 1


def test_stop_runs_the_command_of_the_manifest(cluster):
    cluster.agentctl(cluster.host(1), "stop", "shop", seconds=samples.BOOT_SECONDS)
    wait_for_domains(cluster)
    assert samples.script_log(cluster, "shop-till-1")[-1:] == ["till is closed"]
