"""Tests of the harness itself: hosts are isolated, guests boot, and faults take effect."""

import pathlib
import time
import urllib.request

import pytest

from harness.enclosure import PYTHON
from harness.guest import UnmanagedVm
from harness.waiting import Timeout, wait_until

HOSTS = 3


@pytest.fixture(autouse=True)
def reconnect(cluster):
    """Removes the partitions after each test, even if it fails."""
    yield
    cluster.switch.heal()


# A refused connection proves that the address is reachable. Nothing listens on port 9.
KNOCK = """
import socket, sys
try:
    socket.create_connection((sys.argv[1], 9), timeout=1)
except ConnectionRefusedError:
    pass
"""


def reaches(host, address):
    """True if `host` gets an answer from `address` within a second."""
    try:
        host.run(PYTHON, "-c", KNOCK, address)
        return True
    except RuntimeError:
        return False


def delivers(cluster, source, target):
    """True if a datagram from `source` arrives at `target`. This tests one direction only."""
    listen = ("import socket; s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM);"
              "s.bind(('', 9000)); s.settimeout(15); print('ready', flush=True); s.recv(16);"
              "print('received', flush=True)")
    send = ("import socket; s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM);"
            f"s.sendto(b'x', ('{target.address}', 9000))")
    # A static ARP entry, because an ARP reply would need the other direction.
    mac = target.run("cat", "/sys/class/net/br0/address").strip()
    source.run("ip", "neighbour", "replace", target.address, "lladdr", mac, "dev", "br0")
    daemon = target.start("listener", PYTHON, "-c", listen)  # Its log is removed below.

    def logged(word):
        return word in daemon.log.read_text(encoding="utf-8")
    try:
        cluster.wait_until(lambda: logged("ready"), 10, "the listener is ready", poll=0.02)
        for _ in range(5):
            source.run(PYTHON, "-c", send)
            try:
                wait_until(lambda: logged("received"), 0.3, "the datagram arrives", poll=0.02)
                return True
            except Timeout:
                continue
        return False
    finally:
        target.stop("listener")
        daemon.log.unlink()
        source.run("ip", "neighbour", "delete", target.address, "dev", "br0")


def test_hosts_have_their_own_names_and_reach_each_other(cluster):
    for host in cluster.hosts:
        assert host.run("hostname").strip() == host.name
        for other in cluster.hosts:
            assert reaches(host, other.address)


def test_each_libvirtd_sees_only_its_own_vms(cluster):
    UnmanagedVm(cluster, cluster.host(1), "alone")
    assert "alone" in cluster.host(1).virsh("list", "--name")
    assert "alone" not in cluster.host(2).virsh("list", "--name")
    cluster.host(1).virsh("destroy", "alone")


def test_a_guest_boots_runs_commands_and_obeys_the_power_button(cluster):
    guest = UnmanagedVm(cluster, cluster.host(1), "mini")
    cluster.wait_until(guest.answers, 60, "the guest agent answers")
    assert guest.shell("echo hello; exit 3") == (3, "hello\n")
    guest.shut_down()
    cluster.wait_until(lambda: not guest.running(), 20, "the guest has powered off")


def test_a_guest_is_reachable_from_other_hosts_and_from_the_enclosure(cluster):
    guest = UnmanagedVm(cluster, cluster.host(2), "web", image="web.qcow2")
    cluster.wait_until(guest.answers, 60, "the guest agent answers")
    status, output = guest.shell(
        "ip address add 10.77.1.99/16 dev eth0 && ip link set eth0 up && "
        "echo served >/tmp/index.html && httpd -p 8080 -h /tmp")
    assert status == 0, output

    def page():
        with urllib.request.urlopen("http://10.77.1.99:8080/", timeout=3) as answer:
            return answer.read()
    assert cluster.wait_until(page, 20, "the page is served") == b"served\n"
    assert reaches(cluster.host(3), "10.77.1.99")
    cluster.host(2).virsh("destroy", "web")


def test_outgoing_and_incoming_traffic_are_dropped_independently(cluster):
    one, two = cluster.host(1), cluster.host(2)
    cluster.switch.drop_outgoing(1)
    assert not delivers(cluster, one, two)
    assert delivers(cluster, two, one)
    cluster.switch.heal()
    cluster.switch.drop_incoming(1)
    assert delivers(cluster, one, two)
    assert not delivers(cluster, two, one)
    cluster.switch.heal()
    assert reaches(one, two.address)


def test_a_cut_between_two_hosts_leaves_the_third_connected(cluster):
    one, two, three = cluster.hosts
    cluster.switch.cut(1, 2)
    assert not delivers(cluster, one, two)
    assert delivers(cluster, two, one)
    assert reaches(one, three.address) and reaches(two, three.address)
    cluster.switch.heal()


def test_a_frozen_host_stops_and_continues_after_the_thaw(cluster):
    host = cluster.host(3)
    daemon = host.start("ticker", "sh", "-c", "while :; do echo tick; sleep 0.05; done")
    ticks = lambda: daemon.log.stat().st_size  # noqa: E731
    cluster.wait_until(lambda: ticks() > 0, 10, "the process writes")
    host.freeze()
    frozen_at = ticks()
    time.sleep(0.5)  # The time of ten ticks.
    assert ticks() == frozen_at
    host.thaw()
    cluster.wait_until(lambda: ticks() > frozen_at, 10, "the process writes again")
    host.stop("ticker")


@pytest.mark.parametrize("again", [1, 2])
def test_a_power_cut_kills_all_processes_and_keeps_the_disk(cluster, again):
    host = cluster.host(3)
    guest = UnmanagedVm(cluster, host, f"doomed{again}")
    assert guest.running()
    (host.directory / "on-disk").write_text("kept", encoding="utf-8")
    processes = host.processes()
    host.power_cut()
    assert not reaches(cluster.host(1), host.address)
    assert not [pid for pid in processes if pathlib.Path(f"/proc/{pid}").exists()]
    host.power_on()
    host.start_libvirtd()
    assert host.virsh("list", "--name").split() == []
    assert (host.directory / "on-disk").read_text(encoding="utf-8") == "kept"
    assert reaches(cluster.host(1), host.address)
