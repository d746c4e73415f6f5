"""A cluster whose guests have a network of their own, apart from that of the agents.

Each host has the bridge br1 with the uplink up1, which leads to the port front<number> of a second
switch. The enclosure is that network's gateway, so tests reach the VMs like any client.
"""

import json
import socket
import subprocess

from . import samples
from .cluster import Cluster
from .network import run

GATEWAY = "10.88.0.1"


class FrontCluster(Cluster):
    """The agents are started, and each host has a /srv of its own."""

    def __init__(self, hosts, **options):
        super().__init__(hosts=hosts, own={"/srv": "srv"}, **options)
        run("ip", "link", "add", "front", "type", "bridge")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "front")
        run("ip", "link", "set", "front", "up")
        for host in self.hosts:
            self.plug_front(host)
        self.start_agents()
        self.wait_until_online()

    def plug_front(self, host):
        """Connects a host that has just been powered on."""
        name = f"front{host.number}"
        # The port may be left from before a power cut.
        subprocess.run(["ip", "link", "delete", name], capture_output=True, check=False)
        run("ip", "link", "add", name, "type", "veth", "peer", "name", "up1", "netns",
            str(host.pid))
        run("ip", "link", "set", name, "master", "front", "up")
        host.run("sh", "-ec", "ip link add br1 type bridge forward_delay 0; "
                 "ip link set up1 master br1 up; ip link set br1 up")

    def close(self):
        super().close()
        # The kernel removes a dead host's ports too late for the next cluster, which reuses them.
        for name in ("front", *(f"front{host.number}" for host in self.hosts)):
            subprocess.run(["ip", "link", "delete", name], capture_output=True, check=False)

    def configuration(self, host):
        front = f"  - {{name: front, cidr: 10.88.0.0/24, bridge: br1, gateway: {GATEWAY}}}\n"
        return super().configuration(host).replace("capacity:", front + "capacity:")

    def apply(self, name, role, template=None, **attributes):
        """Applies a generic resource with the role `n`, and returns agentctl's JSON output."""
        if template is not None:
            attributes["vm_domain"] = str(samples.write(self, f"{name}.xml", template))
        role = {"image": "mini.qcow2", "start": "true", "health_check": "true", "stateful": False,
                **role}
        resource = {"ensure": "running", "vm_mem": "128 MiB", **attributes, "n": role}
        return samples.apply(self, self.leader(), json.dumps({"generic": {name: resource}}))

    def instance(self, name):
        """Returns the status row of the first instance of a resource."""
        return samples.instances(self, name)[f"{name}-n-1"]

    def in_guest(self, name, script):
        """Runs a shell script in the first instance of a resource, and returns its output."""
        return self.agentctl(self.leader(), "exec", f"{name}-n-1", "--", "sh", "-c", script)


def is_reachable(address):
    """True if a client's packets reach the address: it accepts or refuses a connection."""
    try:
        socket.create_connection((address, 9), timeout=2).close()
    except ConnectionRefusedError:
        pass
    except OSError:
        return False
    return True
