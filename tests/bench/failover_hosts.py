"""Hosts of the bed without libvirt and agents, for what `failover` measures beside Cierzo.

The same namespaces, the same switch and the same power cut as the agents' hosts have; what runs in
them is told by whoever uses this.
"""

import pathlib
import shutil
import subprocess
import sys

import bench_harness  # Puts the bed on the path.
from harness import enclosure
from harness.host import Host
from harness.network import Switch

PACKAGES = pathlib.Path(__file__).with_name("packages")


class Hosts:
    """`count` hosts with power and nothing running. `own`: as harness.host.Host takes it."""

    def __init__(self, count, own=None):
        self.directory = enclosure.scratch() / "hosts"
        self.switch = Switch()
        self.hosts = []
        for number in range(1, count + 1):
            self.hosts.append(Host(number, self.directory / f"node{number}", self.switch, own))
        for host in self.hosts:
            host.power_on()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in self.hosts:
            if host.powered:
                host.power_cut()
        self.switch.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def named(self, name):
        """The host of this name."""
        return next(host for host in self.hosts if host.name == name)

    def powered(self):
        """Those that have power."""
        return [host for host in self.hosts if host.powered]

    def log_tail(self):
        """The last lines of every log of every host."""
        return "\n".join(text for text in (host.log_tail() for host in self.hosts) if text)


def missing(programs):
    """Those of the programs (program -> its Debian package) that are not installed, as packages."""
    return sorted({package for program, package in programs.items()
                   if shutil.which(program) is None and not pathlib.Path(program).exists()})


def install_option(parser):
    """Adds --install to a command line."""
    parser.add_argument("--install", action="store_true",
                        help="first install the packages of tests/bench/packages; where systemd "
                        "runs, they start their services")


def install(options):
    """Installs what is measured beside Cierzo, where that was asked for."""
    if options.install:
        subprocess.run([str(bench_harness.REPOSITORY / "tests" / "install"), str(PACKAGES)],
                       stdout=sys.stderr, check=True)
