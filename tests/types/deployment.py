"""A resource that agents run, seen from outside: its machines by the hypervisors, its service by
commands in them.
"""

import shlex

from harness.guest import Vm
from harness.cluster import REPOSITORY

SECONDS = 600  # An emulated guest that was reset was seen to boot for 232 s, on two busy cores.


class Deployment:
    """The resource `name` of a cluster whose agents run. `rows` are figures, shown at the end."""

    def __init__(self, cluster, directory, name):
        self.cluster, self.directory, self.name, self.rows = cluster, directory, name, []

    def apply(self, manifest):
        """Applies a manifest, a text, and waits until it is as declared."""
        file = self.directory / f"{self.name}.yaml"
        file.write_text(manifest, encoding="utf-8")
        self.cluster.agentctl(self.cluster.leader(), "apply", file, seconds=SECONDS)

    def vm(self, role, number=1):
        """The machine of an instance."""
        name = f"{self.name}-{role}-{number}"
        for host in self.cluster.hosts:
            if name in host.virsh("list", "--name").split():
                return Vm(host, name)
        raise LookupError(f"no host runs {name}")

    def gone(self, role, number):
        """True when no host runs it."""
        return not any(f"{self.name}-{role}-{number}" in host.virsh("list", "--name").split()
                       for host in self.cluster.hosts)

    def wait(self, condition, what):
        """Waits until it is true."""
        return self.cluster.wait_until(condition, SECONDS, what, poll=0.5)

    def script(self, vm, kind, name, **variables):
        """Runs a script of a type in a machine as its agent would; (status, what it said)."""
        text = (REPOSITORY / "resources" / "types" / kind / name).read_text(encoding="utf-8")
        exports = " ".join(f"{key}={shlex.quote(value)}" for key, value in
                           {"CIERZO_NAME": vm.name, **variables}.items())
        return vm.shell(f"export {exports}; sh -c {shlex.quote(text)}", seconds=SECONDS)

    def show(self, config, title):
        """Prints the figures on pytest's terminal, also where output is captured."""
        terminal = config.pluginmanager.getplugin("terminalreporter")
        with config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            terminal.write_line(f"\n{title}")
            for row in self.rows:
                terminal.write_line(f"  {row}")
