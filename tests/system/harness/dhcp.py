"""A cluster whose network `front` has a DHCP server and IPv6. The server is busybox's udhcpd."""

import subprocess

from . import enclosure
from .front import GATEWAY, FrontCluster
from .network import run

GATEWAY6 = "fd00:88::1"


class DhcpCluster(FrontCluster):
    """The server has not been started yet."""

    def __init__(self, hosts, **options):
        self.server = None
        super().__init__(hosts, **options)
        run("ip", "address", "add", f"{GATEWAY6}/64", "dev", "front", "nodad")

    def configuration(self, host):
        own = f"gateway: {GATEWAY}"
        more = (f"{own}, dhcp_servers: {GATEWAY}}}\n"
                f"  - {{name: front6, cidr: 'fd00:88::/64', bridge: br1, gateway: '{GATEWAY6}'")
        return super().configuration(host).replace(own, more)

    def serve(self, *settings, interface="front", seconds=3600):
        """Replaces the DHCP server by one with these further lines of udhcpd.conf."""
        self.stop_serving()
        leases, file = self.directory / f"{interface}.leases", self.directory / "udhcpd.conf"
        leases.touch()
        file.write_text("\n".join(
            [f"interface {interface}", "start 10.88.0.100", "end 10.88.0.199", "min_lease 1",
             f"lease_file {leases}", f"pidfile {self.directory}/udhcpd.pid",
             "opt subnet 255.255.255.0", f"opt lease {seconds}", *settings, ""]), encoding="utf-8")
        self.server = subprocess.Popen(["busybox", "udhcpd", "-f", "-a", "50", file],
                                       stderr=subprocess.DEVNULL,
                                       preexec_fn=enclosure.die_with_parent)

    def stop_serving(self):
        """Ends the DHCP server, if there is one."""
        if self.server is not None:
            self.server.kill()
            self.server.wait()
        self.server = None

    def close(self):
        self.stop_serving()
        super().close()
