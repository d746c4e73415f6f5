"""A cluster as an administrator makes it: with `cluster init`, `host join` and their defaults."""

import shutil

from .cluster import TIMING, Cluster
from .copies import copy_images
from .waiting import SLOWDOWN

OWN = {"/etc/cierzo": "cierzo", "/var/lib/cierzo": "cierzo/state"}


class JoinedCluster(Cluster):
    """Hosts without images. `form` starts their agents, and `settings` extends their agentd.yaml."""

    def __init__(self, hosts=3, **options):
        super().__init__(hosts, own=OWN, **options)

    def add_mini_image(self, name="mini"):
        """Gives the first host the tests' small guest as NAME.qcow2, and returns the cluster."""
        images = self.hosts[0].directory / "cierzo/state/images"
        copy_images(self.images / "boot", images / "boot")
        for ending in (".qcow2", ".qcow2.yaml"):
            shutil.copy(self.images / f"mini{ending}", images / f"{name}{ending}")
        return self

    def form(self, *options):
        """Creates the cluster with these options of `cluster init`, and returns it."""
        first = self.hosts[0]
        for host in self.hosts:
            self.install(host)
            if host is first:
                self.agentctl(host, "cluster", "init", "--no-start", *options)
            else:
                self.agentctl(host, "host", "join", "--no-start", self.agentctl(first, "host", "invite").strip())
            self.start_new_agent(host)
            self.wait_until_online()
        self.set_initial_policy()
        if len(self.hosts) == 3:
            self.wait_until(lambda: all(row["voter"] for row in self.status()["hosts"]), 60, "all vote")
        return self

    def erase(self, host):
        """Makes a host that is powered off a new computer, and boots it without an agent."""
        shutil.rmtree(host.directory / "cierzo")
        (host.directory / "cierzo/state").mkdir(parents=True)
        host.power_on()
        host.start_libvirtd()

    def join(self, host, member):
        """Adds a new computer to the cluster of `member`, and waits until it votes."""
        self.install(host)
        self.agentctl(host, "host", "join", "--no-start", self.agentctl(member, "host", "invite").strip())
        self.start_new_agent(host)
        self.wait_until_online()
        self.wait_until(lambda: all(row["voter"] for row in self.status()["hosts"]), 60, "all vote")

    def install(self, host):
        """Does what Debian and the package do for a host. Each boot needs that again."""
        # Debian's installer writes this. libvirt looks its host up at each start, and DNS would time out.
        host.run("sh", "-ec", "echo 127.0.0.1 localhost >/run/hosts; echo 127.0.1.1 $(hostname) >>/run/hosts\n"
                 "mount --bind /run/hosts /etc/hosts")
        host.run("ip", "route", "add", "default", "via", self.network.control)
        host.run("mkdir", "-p", "/var/lib/cierzo/images")  # The package does that.

    def start_new_agent(self, host):
        """Completes the agentd.yaml that `cluster init` or `host join` has written, and starts the agent."""
        # The test machine's /dev/kvm may be unable to boot a guest.
        lines = [f"virtualization: {self.virtualization}", self.settings]
        if SLOWDOWN > 1 and host is self.hosts[0]:
            lines.append(f"timing: {{{TIMING}}}")
        with open(host.directory / "cierzo/agentd.yaml", "a", encoding="utf-8") as file:
            print(*lines, sep="\n", file=file)
        self.start_agent(host)

    def start_agent(self, host):
        self.start_guard(host)
        host.start("agentd", *host.clock, self.programs / "agentd")
