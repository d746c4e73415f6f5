"""Measures VM starts with libvirt's own events, independently of the agents."""

import concurrent.futures
import threading
import time
import uuid
import xml.etree.ElementTree as xml

import libvirt

import bench_harness
from bench_harness import PLAIN


class StartWatcher:
    """Records libvirt's start events on every host of a cluster."""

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
        """Discards the recorded starts."""
        with self._changed:
            self._started.clear()

    def last_started(self, count, seconds=120):
        """Waits for `count` starts, and returns the time of the last one."""
        with self._changed:
            if not self._changed.wait_for(lambda: len(self._started) >= count, seconds):
                raise RuntimeError(f"only {sorted(self._started)} of {count} started")
            return max(self._started.values())

    def domains(self):
        """Returns the (host, virDomain) of every running domain."""
        return [(host, domain) for host, connection in self.connections.items()
                for domain in connection.listAllDomains(libvirt.VIR_CONNECT_LIST_DOMAINS_ACTIVE)]


def event_loop():
    """Runs libvirt's event loop in a thread, and stops libvirt from printing errors."""
    libvirt.registerErrorHandler(lambda *_: None, None)
    libvirt.virEventRegisterDefaultImpl()

    def turn():
        while True:
            libvirt.virEventRunDefaultImpl()
    threading.Thread(target=turn, daemon=True).start()


def description(domain):
    """Returns the XML from which libvirt can recreate a domain."""
    return domain.XMLDesc(libvirt.VIR_DOMAIN_XML_INACTIVE | libvirt.VIR_DOMAIN_XML_MIGRATABLE)


def unmanaged_copy(cluster, host, text, prefix, image):
    """Returns the XML of a copy with another name, a new disk and no Cierzo metadata."""
    tree = xml.fromstring(text)
    for element in tree.findall("metadata"):
        tree.remove(element)
    # Cierzo would filter the tap device, and may be probing the original at its MAC address.
    for interface in tree.findall("devices/interface"):
        for element in interface.findall("target") + interface.findall("mac"):
            interface.remove(element)
    name = f"{prefix}-{tree.findtext('name')}"
    tree.find("name").text = name
    tree.find("uuid").text = str(uuid.uuid4())
    source = tree.find("devices/disk/source")
    disk = cluster.host(host).directory / f"{name}.qcow2"
    base = cluster.images / image
    cluster.host(host).run("qemu-img", "create", "-q", "-f", "qcow2", "-b", base, "-F", "qcow2",
                           disk)
    source.set("file", str(disk))
    return xml.tostring(tree, encoding="unicode")


class StartComparison:
    """Starts the same VMs with different methods on one cluster."""

    def __init__(self, cluster):
        self.cluster, self.watch = cluster, StartWatcher(cluster)

    def with_cierzo(self, count):
        """Returns the seconds from `agentctl apply` to the last start. The VMs keep running."""
        types, manifest = bench_harness.plain_resource(self.cluster.directory, count, "96 MiB")
        return self.time_apply(count, "--types", types, "apply", "--no-wait", manifest)

    def with_lab(self, count):
        """The same for a lab with one VM for each seat."""
        manifest = self.cluster.directory / "lab.yaml"
        manifest.write_text(
            f"lab:\n  {PLAIN}:\n    ensure: running\n    seats: {count}\n    vm_mem: 96 MiB\n"
            "    ips: 10.77.2.1-10.77.2.250\n    image: mini.qcow2\n    disk_mode: local\n",
            encoding="utf-8")
        return self.time_apply(count, "apply", "--no-wait", manifest)

    def time_apply(self, count, *arguments):
        """Runs agentctl, and returns the seconds until `count` VMs have started."""
        command = self.cluster.agentctl_command(self.cluster.leader(), *arguments)
        self.watch.reset()
        began = time.monotonic()
        self.cluster.host(1).run(*command[len(self.cluster.host(1).enter):])
        return self.watch.last_started(count) - began

    def copies(self, prefix):
        """Returns the (host, XML) of an unmanaged copy of each running VM."""
        return [(host,
                 unmanaged_copy(self.cluster, host, description(domain), prefix, "mini.qcow2"))
                for host, domain in self.watch.domains()]

    def clear(self):
        """Deletes the resource that `with_cierzo` has applied."""
        # All guests must boot before they can shut down.
        self.cluster.agentctl(self.cluster.leader(), "delete", "--yes", PLAIN, seconds=360)
        self.wait_until_empty()

    def wait_until_empty(self):
        """Waits until no VM is running."""
        self.cluster.wait_until(lambda: not self.watch.domains(), 60, "no VM is running")

    def plain_loop(self, domains):
        """Returns the seconds to start each (host, XML) in its own thread. Then destroys the VMs."""
        self.watch.reset()
        with concurrent.futures.ThreadPoolExecutor(len(domains)) as pool:
            began = time.monotonic()
            created = list(pool.map(
                lambda definition: self.watch.connections[definition[0]].createXML(definition[1]),
                domains))
            took = self.watch.last_started(len(domains)) - began
            list(pool.map(lambda domain: domain.destroy(), created))
        self.wait_until_empty()
        return took
