"""A deployed resource, observed through libvirt and through commands in its guests."""

import shlex

from harness.guest import Vm
from harness.type_scripts import default_variables, script_text

SECONDS = 600  # After a reset, an emulated guest can take four minutes to boot on busy cores.


class Deployment:
    """The resource `name` on a running cluster. `rows` collects measurements for `show`."""

    def __init__(self, cluster, directory, name):
        self.cluster, self.directory, self.name, self.rows = cluster, directory, name, []

    def apply(self, manifest):
        """Applies the text of a manifest, and waits until it has converged."""
        file = self.directory / f"{self.name}.yaml"
        file.write_text(manifest, encoding="utf-8")
        self.cluster.agentctl(self.cluster.leader(), "apply", "--yes", file, seconds=SECONDS)

    def vm(self, role, number=1):
        """Returns the VM of an instance."""
        name = f"{self.name}-{role}-{number}"
        for host in self.cluster.hosts:
            if name in host.virsh("list", "--name").split():
                return Vm(host, name)
        raise LookupError(f"no host runs {name}")

    def gone(self, role, number):
        """True if no host runs the instance."""
        return not any(f"{self.name}-{role}-{number}" in host.virsh("list", "--name").split()
                       for host in self.cluster.hosts)

    def wait(self, condition, what):
        """Waits until `condition` is true."""
        return self.cluster.wait_until(condition, SECONDS, what, poll=0.5)

    def script(self, vm, kind, name, **variables):
        """Runs a script of a type in a VM, as an agent would. Returns (exit status, output)."""
        text = script_text(kind, name)
        exports = " ".join(f"{key}={shlex.quote(value)}" for key, value in
                           {**default_variables(kind), "CIERZO_NAME": vm.name, **variables}.items())
        return vm.shell(f"export {exports}; sh -c {shlex.quote(text)}", seconds=SECONDS)

    def show(self, config, title):
        """Prints the measurements, bypassing pytest's output capture."""
        terminal = config.pluginmanager.getplugin("terminalreporter")
        with config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            terminal.write_line(f"\n{title}")
            for row in self.rows:
                terminal.write_line(f"  {row}")
