"""From nothing to the first page of the web example: by agents, and by hand beside it.

By hand is the sum of what QEMU, the kernels and the services need by themselves: the same four
machines on the same hosts with their disks ready, all at once, each told its address as soon as its
guest agent answers, then the type's own scripts in the type's order. It knows all of that
beforehand, and checks nothing.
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
import yaml

import bench_harness
from harness.guest import Machine
from harness.waiting import wait_until
from bench_harness import say
from domains import Watch, description, event_loop, foreign_copy

SECONDS = 300  # Longer than anything here takes: emulated guests on busy cores.
PATIENCE = 20  # Of a visitor, for one page.
BALANCER, DATABASE = "10.77.1.10", "10.77.1.20"
SERVERS = [f"10.77.1.{last}" for last in range(11, 19)]
SCRIPTS = bench_harness.REPOSITORY / "resources" / "types" / "web"


def visit(address=BALANCER, port=80, path="/"):
    """The lines of a page as a dictionary. OSError or HTTPException: it failed."""
    connection = http.client.HTTPConnection(address, port, timeout=PATIENCE)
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
    """Is there a page now?"""
    try:
        return bool(visit())
    except (OSError, http.client.HTTPException):
        return False


class Bare(Machine):
    """A machine without agents, asked through libvirt's own library: nothing is cheaper."""

    def __init__(self, connection, text, address):
        super().__init__(None, xml.fromstring(text).findtext("name"))
        self.domain = connection.createXML(text)
        wait_until(self.answers, SECONDS, f"{self.name} answers", poll=0.1)
        self.shell(f"ip address add {address}/16 dev eth0; ip link set eth0 up")

    def agent(self, command, **arguments):
        """Asks the guest agent."""
        text = json.dumps({"execute": command, "arguments": arguments})
        try:
            return json.loads(libvirt_qemu.qemuAgentCommand(self.domain, text, 5, 0))["return"]
        except libvirt.libvirtError as error:
            raise RuntimeError(str(error)) from error

    def script(self, name):
        """Runs a script of the type, as an agent would."""
        attributes = yaml.safe_load((SCRIPTS / "type.yaml").read_text("utf-8"))["attributes"]
        variables = {
            **{f"CIERZO_ATTRIBUTE_{key.upper()}": str(attribute.get("default", "by-hand"))
               for key, attribute in attributes.items()},
            "CIERZO_NAME": self.name,
            "CIERZO_ADDRESSES_SERVER": " ".join(SERVERS[:2]),
            "CIERZO_ADDRESSES_DATABASE": DATABASE, "CIERZO_NAMES_DATABASE": "database"}
        exports = " ".join(f"{key}={shlex.quote(value)}" for key, value in variables.items())
        text = (SCRIPTS / name).read_text(encoding="utf-8")
        status, said = self.shell(f"export {exports}; sh -c {shlex.quote(text)}", seconds=SECONDS)
        if status != 0:
            raise RuntimeError(f"{name} in {self.name}: {said}")


def by_hand(watch, copies):
    """Seconds until the first page of `copies`, name of the instance -> (host, XML); ends them."""
    addresses = {"myweb-database-1": DATABASE, "myweb-server-1": SERVERS[0],
                 "myweb-server-2": SERVERS[1], "myweb-balancer-1": BALANCER}

    def make(name):
        host, text = copies[name]
        return Bare(watch.connections[host], text, addresses[name])
    with concurrent.futures.ThreadPoolExecutor(len(addresses)) as pool:
        began = time.monotonic()
        database, *servers, balancer = pool.map(make, addresses)
        database.script("database-start")
        list(pool.map(lambda server: server.script("server-start"), servers))
        balancer.script("balancer-start")
        wait_until(is_served, SECONDS, "the first page by hand", poll=0.05)
        took = time.monotonic() - began
    for _, domain in watch.domains():
        domain.destroy()
    return took


def forget_image(site):
    """Takes the image out of the page cache, and nothing else of this machine."""
    descriptor = os.open(site.images / "web.qcow2", os.O_RDONLY)
    os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(descriptor)


def first_page(site, manifest):
    """Seconds from `apply` until the first page."""
    command = site.agentctl_command(site.leader(), "apply", "--no-wait", manifest)
    began = time.monotonic()
    site.host(1).run(*command[len(site.host(1).enter):])
    site.wait_until(is_served, SECONDS, "the first page", poll=0.05)
    return time.monotonic() - began


class Turns:
    """Both ways on one site. What is started by hand is what the agents started at first, which
    also warms up whatever both of them need.
    """

    def __init__(self, site, manifest):
        self.site, self.manifest, self.watch = site, manifest, Watch(site)
        first_page(site, manifest)
        self._seen = {domain.name(): (host, description(domain))
                      for host, domain in self.watch.domains()}
        self._delete()

    def _delete(self):
        self.site.agentctl(self.site.leader(), "delete", "--yes", "myweb", seconds=SECONDS)
        self._gone()

    def _gone(self):
        self.site.wait_until(lambda: not self.watch.domains(), SECONDS, "nothing runs")

    def _by_hand(self):
        copies = {name: (host, foreign_copy(self.site, host, text, "hand", "web.qcow2"))
                  for name, (host, text) in self._seen.items()}
        took = by_hand(self.watch, copies)
        self._gone()
        return took

    def _ours(self):
        took = first_page(self.site, self.manifest)
        self._delete()
        return took

    def turn(self, cache):
        """Seconds by hand, and ours; `cold`: each with the image out of the page cache."""
        times = []
        for way in (self._by_hand, self._ours):
            if cache == "cold":
                forget_image(self.site)
            times.append(way())
        say(f"  first page, {cache}: by hand {times[0]:.1f} s, apply {times[1]:.1f} s")
        return times


def measure(site, manifest, rounds, seconds):
    """Medians in seconds of so many turns, and the median of each turn's ratio. Of fewer, where another
    would not end within `seconds`: of one at least.
    """
    until = time.monotonic() + seconds
    event_loop()
    turns, times = Turns(site, manifest), {"cold": [], "warm": []}
    for _ in range(rounds):
        began = time.monotonic()
        for cache, taken in times.items():
            taken.append(turns.turn(cache))
        if 2 * time.monotonic() - began > until:
            break
    return {"rounds": len(times["warm"]), **{cache: {
        "by_hand_s": round(statistics.median(hand for hand, _ in taken), 2),
        "apply_s": round(statistics.median(ours for _, ours in taken), 2),
        "ratio": round(statistics.median(ours / hand for hand, ours in taken), 3)}
        for cache, taken in times.items()}}
