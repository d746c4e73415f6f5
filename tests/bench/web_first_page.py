"""Measures the time to the web example's first page, with agents and without.

The baseline is the time that QEMU, the kernels and the services need. It starts the same four VMs
in parallel on prepared disks, sets each address as soon as the guest agent answers, and runs the
type's scripts in dependency order. It checks nothing.
"""

import concurrent.futures
import http.client
import json
import os
import shlex
import statistics
import time
import xml.etree.ElementTree as xml

import libvirt
import libvirt_qemu
import bench_harness  # noqa: F401  (it puts the harness on the path)
from harness.guest import Vm
from harness.type_scripts import default_variables, script_text
from harness.waiting import wait_until
from bench_harness import log
from domains import StartWatcher, description, event_loop, unmanaged_copy

SECONDS = 300  # A generous timeout for emulated guests on busy cores.
TIMEOUT = 20  # Seconds per request.
BALANCER, DATABASE = "10.77.1.10", "10.77.1.20"
SERVERS = [f"10.77.1.{last}" for last in range(11, 19)]


def visit(address=BALANCER, port=80, path="/"):
    """Returns the lines of a page as a dictionary. Raises OSError or HTTPException on failure."""
    connection = http.client.HTTPConnection(address, port, timeout=TIMEOUT)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        text = answer.read().decode()
        if answer.status != 200:
            raise http.client.HTTPException(f"status {answer.status}: {text.strip()}")
        return dict(line.split(": ", 1) for line in text.splitlines() if ": " in line)
    finally:
        connection.close()


def is_served():
    """True if a request for the page succeeds."""
    try:
        return bool(visit())
    except (OSError, http.client.HTTPException):
        return False


class ManualVm(Vm):
    """A VM of the baseline. It uses libvirt's Python binding, which is faster than virsh."""

    def __init__(self, connection, text, address):
        super().__init__(None, xml.fromstring(text).findtext("name"))
        self.domain = connection.createXML(text)
        wait_until(self.answers, SECONDS, f"{self.name} answers", poll=0.1)
        self.shell(f"ip address add {address}/16 dev eth0; ip link set eth0 up")

    def agent(self, command, **arguments):
        """Sends a command to the guest agent."""
        text = json.dumps({"execute": command, "arguments": arguments})
        try:
            return json.loads(libvirt_qemu.qemuAgentCommand(self.domain, text, 5, 0))["return"]
        except libvirt.libvirtError as error:
            raise RuntimeError(str(error)) from error

    def script(self, name):
        """Runs a script of the type, as an agent would."""
        variables = {
            **default_variables("web"),
            "CIERZO_NAME": self.name,
            "CIERZO_ADDRESSES_SERVER": " ".join(SERVERS[:2]),
            "CIERZO_ADDRESSES_DATABASE": DATABASE, "CIERZO_NAMES_DATABASE": "database"}
        exports = " ".join(f"{key}={shlex.quote(value)}" for key, value in variables.items())
        text = script_text("web", name)
        status, output = self.shell(f"export {exports}; sh -c {shlex.quote(text)}", seconds=SECONDS)
        if status != 0:
            raise RuntimeError(f"{name} in {self.name}: {output}")


def by_hand(watch, copies):
    """Returns the baseline's seconds to the first page. `copies` maps instances to (host, XML)."""
    addresses = {"myweb-database-1": DATABASE, "myweb-server-1": SERVERS[0],
                 "myweb-server-2": SERVERS[1], "myweb-balancer-1": BALANCER}

    def make(name):
        host, text = copies[name]
        return ManualVm(watch.connections[host], text, addresses[name])
    with concurrent.futures.ThreadPoolExecutor(len(addresses)) as pool:
        began = time.monotonic()
        database, *servers, balancer = pool.map(make, addresses)
        database.script("database-start")
        list(pool.map(lambda server: server.script("server-start"), servers))
        balancer.script("balancer-start")
        wait_until(is_served, SECONDS, "the baseline serves a page", poll=0.05)
        took = time.monotonic() - began
    for _, domain in watch.domains():
        domain.destroy()
    return took


def evict_image(cluster):
    """Evicts only the web image from the page cache."""
    descriptor = os.open(cluster.images / "web.qcow2", os.O_RDONLY)
    os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(descriptor)


def first_page(cluster, manifest):
    """Returns the seconds from `agentctl apply` to the first page."""
    command = cluster.agentctl_command(cluster.leader(), "apply", "--no-wait", manifest)
    began = time.monotonic()
    cluster.host(1).run(*command[len(cluster.host(1).enter):])
    cluster.wait_until(is_served, SECONDS, "the first page is served", poll=0.05)
    return time.monotonic() - began


class Comparison:
    """Runs both methods on one cluster.

    A first deployment by the agents provides the baseline's domain XML, and warms the caches.
    """

    def __init__(self, cluster, manifest):
        self.cluster, self.manifest, self.watch = cluster, manifest, StartWatcher(cluster)
        first_page(cluster, manifest)
        self._seen = {domain.name(): (host, description(domain))
                      for host, domain in self.watch.domains()}
        self._delete()

    def _delete(self):
        self.cluster.agentctl(self.cluster.leader(), "delete", "--yes", "myweb", seconds=SECONDS)
        self._wait_until_empty()

    def _wait_until_empty(self):
        self.cluster.wait_until(lambda: not self.watch.domains(), SECONDS, "no VM is running")

    def _by_hand(self):
        copies = {name: (host, unmanaged_copy(self.cluster, host, text, "hand", "web.qcow2"))
                  for name, (host, text) in self._seen.items()}
        took = by_hand(self.watch, copies)
        self._wait_until_empty()
        return took

    def _with_cierzo(self):
        took = first_page(self.cluster, self.manifest)
        self._delete()
        return took

    def run_round(self, cache):
        """Returns the seconds of the baseline and of Cierzo. A "cold" `cache` evicts the image
        first.
        """
        times = []
        for way in (self._by_hand, self._with_cierzo):
            if cache == "cold":
                evict_image(self.cluster)
            times.append(way())
        log(f"  first page, {cache}: baseline {times[0]:.1f} s, apply {times[1]:.1f} s")
        return times


def measure(cluster, manifest, rounds, seconds):
    """Returns the median times and ratios of up to `rounds` rounds.

    After the first round, another one starts only if it can finish within `seconds`.
    """
    until = time.monotonic() + seconds
    event_loop()
    comparison, times = Comparison(cluster, manifest), {"cold": [], "warm": []}
    for _ in range(rounds):
        began = time.monotonic()
        for cache, taken in times.items():
            taken.append(comparison.run_round(cache))
        if 2 * time.monotonic() - began > until:
            break
    return {"rounds": len(times["warm"]), **{cache: {
        "by_hand_s": round(statistics.median(hand for hand, _ in taken), 2),
        "apply_s": round(statistics.median(cierzo for _, cierzo in taken), 2),
        "ratio": round(statistics.median(cierzo / hand for hand, cierzo in taken), 3)}
        for cache, taken in times.items()}}
