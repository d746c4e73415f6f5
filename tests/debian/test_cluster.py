"""Three hosts with only the package installed form a cluster.

There is no systemd, so the tests run the units' commands. test_getting_started.py tests the use of
such a cluster.
"""

import json
import os
import socket
import subprocess

import pytest

from harness import enclosure, virtualization
from harness.network import Switch
from harness.cluster import CACHE, IMAGES
from harness.waiting import wait_until
from clean import clean_host, start_units, unit_command


@pytest.fixture(scope="module", name="hosts")
def clean_hosts():
    """Three clean hosts on a switch."""
    switch = Switch()
    created = []
    for number in (1, 2, 3):
        created.append(clean_host(number, enclosure.scratch(), switch, IMAGES))
    yield created
    for host in created:
        host.power_cut()
    switch.close()


def agentctl(host, *words, text=None):
    """Runs the installed agentctl on a host, and returns its stdout."""
    done = subprocess.run([*host.enter, "agentctl", *words], input=text, capture_output=True,
                          text=True, timeout=180, check=False)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}{host.log_tail()}"
    return done.stdout


def set_virtualization(host):
    """Sets `virtualization`, because the test machine's /dev/kvm may be unable to boot a guest."""
    kind = virtualization.probe(IMAGES, CACHE / "virtualization.json")
    host.run("sh", "-c", f"echo 'virtualization: {kind}' >>/etc/cierzo/agentd.yaml")


def rows(host):
    """Maps each host's name to its row in `agentctl host list`."""
    view = json.loads(agentctl(host, "host", "list", "--output", "json"))
    return {row["name"]: row for row in view["hosts"]}


def test_the_agent_notifies_systemd_of_readiness_and_liveness(hosts):
    first = hosts[0]
    agentctl(first, "cluster", "init")
    set_virtualization(first)
    path = enclosure.scratch() / "notify"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify_socket:
        notify_socket.bind(str(path))
        os.chmod(path, 0o666)
        notify_socket.settimeout(30)
        first.start("cierzo-guard", *unit_command(first, "cierzo-guard"))
        first.start("agentd", "env", f"NOTIFY_SOCKET={path}", "WATCHDOG_USEC=200000",
                    *unit_command(first, "agentd"))
        assert notify_socket.recv(100) == b"READY=1"
        assert [notify_socket.recv(100) for _ in range(3)] == [b"WATCHDOG=1"] * 3
    wait_until(lambda: rows(first)["node1"]["state"] == "online", 30, "node1 is online")


def test_two_hosts_join_with_one_token_each(hosts):
    first, second, third = hosts
    token = agentctl(first, "host", "invite")
    assert second.name in agentctl(second, "host", "join", "-", text=token)
    set_virtualization(second)
    start_units(second)
    again = subprocess.run([*third.enter, "agentctl", "host", "join", "-"], input=token,
                           capture_output=True, text=True, check=False)
    assert "used by another host" in again.stderr, "a token must admit only one host"
    token = agentctl(second, "host", "invite", "node3")
    assert third.name in agentctl(third, "host", "join", "-", text=token)
    set_virtualization(third)
    start_units(third)
    wait_until(lambda: all(row["voter"] and row["state"] == "online"
                           for row in rows(first).values()),
               60, "all three hosts are online voters", logs=first.log_tail)
    assert set(rows(hosts[2])) == {"node1", "node2", "node3"}
