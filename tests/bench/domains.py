"""Domains as libvirt sees them on the hosts of a cluster, past any agent: when they start."""

import concurrent.futures
import threading
import time
import uuid
import xml.etree.ElementTree as xml

import libvirt

import bench_harness
from bench_harness import PLAIN


class StartWatcher:
    """Counts libvirt's lifecycle events of every host of a cluster."""

    def __init__(self, cluster):
        self.connections = {}
        self._changed = threading.Condition()
        self._started = {}
        for host in cluster.hosts:
            socket = f"/proc/{host.pid}/root/run/libvirt/libvirt-sock"
            connection = libvirt.open(f"qemu+unix:///system?socket={socket}")
            connection.domainEventRegisterAny(
                None, libvirt.VIR_DOMAIN_EVENT_ID_LIFECYCLE, self._event, None)
            self.connections[host.name] = connection

    def _event(self, _connection, domain, event, _detail, _opaque):
        with self._changed:
            if event == libvirt.VIR_DOMAIN_EVENT_STARTED:
                self._started[domain.name()] = time.monotonic()
                self._changed.notify_all()

    def reset(self):
        """Before a new turn."""
        with self._changed:
            self._started.clear()

    def last_started(self, count, seconds=120):
        """The time of the last of `count` starts, once there are so many."""
        with self._changed:
            if not self._changed.wait_for(lambda: len(self._started) >= count, seconds):
                raise RuntimeError(f"only {sorted(self._started)} of {count} started")
            return max(self._started.values())

    def domains(self):
        """(host, virDomain) of every running domain."""
        return [(host, domain) for host, connection in self.connections.items()
                for domain in connection.listAllDomains(libvirt.VIR_CONNECT_LIST_DOMAINS_ACTIVE)]


def event_loop():
    """libvirt's events, for as long as the process lives; its errors come as exceptions only."""
    libvirt.registerErrorHandler(lambda *_: None, None)
    libvirt.virEventRegisterDefaultImpl()

    def turn():
        while True:
            libvirt.virEventRunDefaultImpl()
    threading.Thread(target=turn, daemon=True).start()


def description(domain):
    """What libvirt would make the same domain from: XML."""
    return domain.XMLDesc(libvirt.VIR_DOMAIN_XML_INACTIVE | libvirt.VIR_DOMAIN_XML_MIGRATABLE)


def unmanaged_copy(cluster, host, text, prefix, image):
    """The same under another name and on a fresh disk, without our metadata: XML again."""
    tree = xml.fromstring(text)
    for element in tree.findall("metadata"):
        tree.remove(element)
    name = f"{prefix}-{tree.findtext('name')}"
    tree.find("name").text = name
    tree.find("uuid").text = str(uuid.uuid4())
    source = tree.find("devices/disk/source")
    disk = cluster.host(host).directory / f"{name}.qcow2"
    base = cluster.images / image
    cluster.host(host).run("qemu-img", "create", "-q", "-f", "qcow2", "-b", base, "-F", "qcow2", disk)
    source.set("file", str(disk))
    return xml.tostring(tree, encoding="unicode")


class StartComparison:
    """The same machines started in several ways, on one cluster."""

    def __init__(self, cluster):
        self.cluster, self.watch = cluster, StartWatcher(cluster)

    def with_cierzo(self, count):
        """Seconds from starting agentctl to the last domain; leaves the machines up."""
        types, manifest = bench_harness.plain_resource(self.cluster.directory, count, "96 MiB")
        command = self.cluster.agentctl_command(self.cluster.leader(), "--types", types, "apply",
                                             "--no-wait", manifest)
        self.watch.reset()
        began = time.monotonic()
        self.cluster.host(1).run(*command[len(self.cluster.host(1).enter):])
        return self.watch.last_started(count) - began

    def copies(self, prefix):
        """[(host, XML)] of what runs, under other names and with disks of their own."""
        return [(host, unmanaged_copy(self.cluster, host, description(domain), prefix, "mini.qcow2"))
                for host, domain in self.watch.domains()]

    def clear(self):
        """Deletes what `ours` has declared."""
        self.cluster.agentctl(self.cluster.leader(), "delete", "--yes", PLAIN, seconds=120)
        self.wait_until_empty()

    def wait_until_empty(self):
        """Waits until no machine is left."""
        self.cluster.wait_until(lambda: not self.watch.domains(), 60, "no machine is left")

    def plain_loop(self, domains):
        """Seconds for a thread each to create `domains`, [(host, XML)]; destroys them again."""
        self.watch.reset()
        with concurrent.futures.ThreadPoolExecutor(len(domains)) as pool:
            began = time.monotonic()
            created = list(pool.map(
                lambda one: self.watch.connections[one[0]].createXML(one[1]), domains))
            took = self.watch.last_started(len(domains)) - began
            list(pool.map(lambda domain: domain.destroy(), created))
        self.wait_until_empty()
        return took
