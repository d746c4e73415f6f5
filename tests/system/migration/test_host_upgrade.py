"""`agentctl host upgrade` on three hosts, while a client outside writes to a replicated disk.

Nothing here can reboot the test machine. A host's reboot program only creates a file, and the test
then shuts that host down and boots it. The tests run in order.
"""

import json
import os
import re
import signal
import subprocess
import time

import pytest

from harness import enclosure, samples
from harness.cluster import Cluster, CommandFailed
from harness.replication import Instance
from harness.snapshots import listed, places, snapshot
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
# Each host has a /run of its own, which a boot empties.
PROGRAM = """
hostname >>"$0.runs"
touch /run/upgrading
until [ -e /run/go-on ]; do sleep 0.1; done
touch /run/reboot-required
"""


def install(name, script):
    """Installs a program for all hosts, and returns its path."""
    path = enclosure.scratch() / name
    path.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
    path.chmod(0o755)
    return path


@pytest.fixture(scope="module")
def cluster():
    """Three hosts, led by node1."""
    programs = {"program": str(install("upgrade", "")),
                "reboot_program": str(install("ask-for-reboot", "touch /run/rebooting"))}
    with Cluster(images=recorder_images(), settings=f"upgrade: {json.dumps(programs)}") as created:
        created.start_agents()
        created.wait_until_online()
        created.make_leader(created.host(1))
        yield created


def has(host, name):
    """True if the host has that file in /run."""
    return os.path.exists(f"/proc/{host.pid}/root/run/{name}")


def drained(cluster):
    """The names of the drained hosts."""
    return [row["name"] for row in cluster.status()["hosts"] if row["drain"] != "no"]


def refusal(cluster, *options):
    """Runs an upgrade that must fail, and returns all that it has printed."""
    with pytest.raises(CommandFailed) as failed:
        cluster.agentctl(cluster.host(1), "host", "upgrade", *options)
    print(failed.value)
    return failed.value.output + failed.value.errors


def test_nothing_begins_without_confirmation_or_with_the_program_of_another_user(cluster):
    view = json.loads(cluster.agentctl(cluster.host(2), "host", "upgrade", "--dry-run", "--output", "json"))
    assert [row["host"] for row in view["hosts"]] == ["node3", "node1", "node2"]
    assert "confirmation is required" in refusal(cluster)
    program = install("upgrade", "")
    os.chown(program, 1000, 0)
    cluster.wait_until(lambda: "must belong to root" in refusal(cluster), 10, "the program is refused")
    assert "node3 cannot run its upgrade program" in refusal(cluster, "--dry-run")
    os.chown(program, 0, 0)
    assert "no jobs" in cluster.agentctl(cluster.host(1), "job", "list")


def test_a_failed_program_stops_the_upgrade_and_says_how_to_go_on(cluster):
    install("upgrade", "echo 'E: broken packages'; exit 100")
    cluster.wait_until(lambda: cluster.agentctl(cluster.host(1), "host", "upgrade", "--dry-run"), 10,
                       "the program is accepted")
    output = refusal(cluster, "--yes")
    assert "on node2 exited with status 100" in output and "E: broken packages" in output
    assert "agentctl host upgrade node2 node3 node1" in output
    assert drained(cluster) == ["node2"]
    assert "its upgrade has stopped" in cluster.agentctl(cluster.host(1), "host", "list")


def test_no_write_is_lost_through_restarts_reboots_and_a_power_cut(cluster):
    first, second, third = cluster.hosts
    runs = install("upgrade", PROGRAM).with_suffix(".runs")
    samples.apply(cluster, first, recorder_manifest("db", ADDRESS, stateful=True, disk_mode="replicated",
                                                    pool=["node1", "node3", "node2"]))
    db = Instance(cluster, "db-vm-1")
    db.wait_until_in_sync()
    db.shell("true")  # The snapshot freezes the guest, which must have booted.
    snapshot(cluster, "create", "db", "precious")

    def restart_agent_in_program(host, number):
        cluster.wait_until(lambda: has(host, "upgrading"), 120, f"{host.name} runs its program")
        assert drained(cluster) == [host.name] and host not in db.hosts()
        cluster.restart_agent(host, number)
        cluster.wait_until_online()

    def reboot(host):
        host.run("touch", "/run/go-on")
        cluster.wait_until(lambda: has(host, "rebooting"), 120, f"{host.name} is told to reboot")
        assert db.disk()["state"] == "in_sync"
        cluster.shut_down(host)
        cluster.boot(host)

    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        boot, since = db.shell(BOOT_ID), time.monotonic()
        client = subprocess.Popen(cluster.agentctl_command(first, "host", "upgrade", "--yes"),
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        restart_agent_in_program(second, signal.SIGKILL)
        assert "has not ended" in refusal(cluster, "node3", "--yes")

        third.power_cut()
        second.run("touch", "/run/go-on")
        cluster.wait_until(lambda: "quorum without node2, because node3 is lost"
                           in cluster.agentctl(first, "job", "list"),
                           30, "the reboot is held back")
        writer.wait_for_writes()
        assert not has(second, "rebooting")
        cluster.boot(third)
        reboot(second)

        restart_agent_in_program(third, signal.SIGTERM)
        reboot(third)
        restart_agent_in_program(first, signal.SIGTERM)
        cluster.make_leader(first)
        reboot(first)

        output = client.communicate(timeout=30)[0]  # It has ended with its host.
        print(output)
        assert "one copy while node3 is down: db-vm-1" in output
        job = re.search(r"agentctl job show --wait (\w+)", output)[1]
        assert "upgraded 3 hosts" in cluster.agentctl(second, "job", "show", "--wait", job, seconds=120)
        assert db.disk()["state"] == "in_sync" and drained(cluster) == []
        assert writer.missing() == [] and db.shell(BOOT_ID) == boot
        print(f"upgrade of three hosts: {time.monotonic() - since:.0f} s, {len(writer.acknowledged)} "
              f"writes, longest stall {writer.longest_stall(since):.1f} s")
    assert runs.read_text(encoding="utf-8").split() == ["node2", "node3", "node1"]


def test_both_copies_still_have_the_snapshot(cluster):
    assert {host for _, host in places(cluster, "db", "precious")} == {"node1", "node3"}
    assert listed(cluster, "db")["precious"]["survives_failover"]
