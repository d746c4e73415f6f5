"""The switch: a bridge in the enclosure's network namespace, with one port per host.

The enclosure has the `control` address on the switch, so tests reach the VMs like any client.

Partitions are firewall rules on the switch, so the host's interface stays up. A rule drops the
outgoing or incoming traffic of a host, or the traffic from one host to another.

A cluster with two links has a second bridge, which carries only link 1.
"""

import dataclasses
import ipaddress
import subprocess

from .waiting import SLOWDOWN

SWITCH = "switch"
SECOND_SWITCH = "switch1"


@dataclasses.dataclass(frozen=True)
class Network:
    """The addresses of a cluster: one IPv4 network for both hosts and VMs."""

    cidr: str = "10.77.0.0/16"
    control: str = "10.77.0.1"  # The enclosure's address, and the guests' gateway.
    first_host: str = "10.77.0.11"  # node1. The other hosts follow consecutively.

    def host(self, number):
        """The address of host `number`."""
        return str(ipaddress.ip_address(self.first_host) + number - 1)

    @property
    def prefix(self):
        """The length of the network's prefix."""
        return ipaddress.ip_network(self.cidr).prefixlen


def run(*command):
    """Runs a command and returns its stdout. Raises RuntimeError with its output on failure."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=30 * SLOWDOWN,
                          check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def port(number):
    """The switch's port of host `number`."""
    return f"port{number}"


def second_port(number):
    """The second switch's port of host `number`."""
    return f"second{number}"


def second_address(number):
    """The address of host `number` on link 1, in a /24 network."""
    return f"192.168.78.{10 + number}"


class Switch:
    """Owns the bridge, its ports and its firewall rules."""

    def __init__(self, network=Network(), links=1):
        self.network = network
        self.links = links
        if links == 2:
            run("ip", "link", "add", SECOND_SWITCH, "up", "type", "bridge", "mcast_snooping", "0")
        run("ip", "link", "add", SWITCH, "type", "bridge", "stp_state", "0", "forward_delay", "0",
            "mcast_snooping", "0")
        run("ip", "address", "add", f"{network.control}/{network.prefix}", "dev", SWITCH)
        run("ip", "link", "set", SWITCH, "up")
        run("nft", "add table bridge cuts; "
            "add chain bridge cuts from { type filter hook prerouting priority 0; }; "
            "add chain bridge cuts to { type filter hook postrouting priority 0; }; "
            "add chain bridge cuts pair { type filter hook forward priority 0; }")

    def plug(self, number, pid):
        """Connects the network namespace of process `pid` to a port, through its interface up0.

        Link 1 is its interface up1.
        """
        name = port(number)
        run("ip", "link", "add", name, "type", "veth", "peer", "name", "up0", "netns", str(pid))
        run("ip", "link", "set", name, "master", SWITCH, "up")
        if self.links == 2:
            run("ip", "link", "add", second_port(number), "type", "veth", "peer", "name", "up1",
                "address", f"02:00:00:78:00:{number:02x}", "netns", str(pid))
            run("ip", "link", "set", second_port(number), "master", SECOND_SWITCH, "up")

    def _ports(self, number):
        return [port(number), second_port(number)][:self.links]

    def unplug(self, number):
        """Removes a host's ports and their veth peers, if they exist."""
        for name in self._ports(number):
            subprocess.run(["ip", "link", "delete", name], capture_output=True, check=False)

    def link(self, number, up):
        """Takes a host's links down or up."""
        for name in self._ports(number):
            run("ip", "link", "set", name, "up" if up else "down")

    def cut_link(self, link, number="*"):
        """Drops all packets of one cluster link: those of one host, or of all hosts."""
        name = f'"{self._ports(number)[link]}"'
        run("nft", "add", "rule", "bridge", "cuts", "from", "iifname", name, "drop")
        run("nft", "add", "rule", "bridge", "cuts", "to", "oifname", name, "drop")

    def drop_outgoing(self, number):
        """Drops all packets from the host."""
        run("nft", "add", "rule", "bridge", "cuts", "from", "iifname", port(number), "drop")

    def drop_incoming(self, number):
        """Drops all packets to the host."""
        run("nft", "add", "rule", "bridge", "cuts", "to", "oifname", port(number), "drop")

    def cut(self, source, target):
        """Drops the packets from `source` to `target`. The other direction still works."""
        run("nft", "add", "rule", "bridge", "cuts", "pair", "iifname", port(source),
            "oifname", port(target), "drop")

    def heal(self):
        """Removes all firewall rules. Links that are down stay down."""
        for chain in ("from", "to", "pair"):
            run("nft", "flush", "chain", "bridge", "cuts", chain)

    def close(self):
        """Removes the switch."""
        for name in (SWITCH, SECOND_SWITCH)[:self.links]:
            run("ip", "link", "delete", name)
        run("nft", "delete", "table", "bridge", "cuts")
