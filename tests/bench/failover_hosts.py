"""Hosts without libvirtd and agents, on which `failover` runs Pacemaker and etcd.

They have the same namespaces, switch and power cut as the hosts of a Cierzo cluster.
"""

import pathlib
import shutil
import subprocess
import sys

import bench_harness  # Adds the harness to the module path.
from harness import enclosure
from harness.host import Host
from harness.network import Switch

PACKAGES = pathlib.Path(__file__).with_name("packages")


class Hosts:
    """`count` powered hosts without daemons. For `own`, see harness.host.Host."""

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
        """Returns the host with this name."""
        return next(host for host in self.hosts if host.name == name)

    def powered(self):
        """Returns the powered hosts."""
        return [host for host in self.hosts if host.powered]

    def log_tail(self):
        """The last lines of every log of every host."""
        return "\n".join(text for text in (host.log_tail() for host in self.hosts) if text)


def missing(programs):
    """Returns the packages of the missing programs. `programs` maps a program to its package."""
    return sorted({package for program, package in programs.items()
                   if shutil.which(program) is None and not pathlib.Path(program).exists()})


def install_option(parser):
    """Adds --install to a command line."""
    parser.add_argument("--install", action="store_true",
                        help="first install tests/bench/packages; under systemd this also starts "
                             "their services")


def install(options):
    """Installs Pacemaker and etcd if --install is given."""
    if options.install:
        subprocess.run([str(bench_harness.REPOSITORY / "tests" / "install"), str(PACKAGES)],
                       stdout=sys.stderr, check=True)
