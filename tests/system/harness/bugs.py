"""Clusters that run the test build, into which injected_bugs.cpp injects bugs."""

import contextlib
import threading

from . import enclosure
from .cluster import PROGRAMS, Cluster

RESTART_SECONDS = 0.1  # RestartSec of agentd.service


def inject(*lines):
    """Replaces the injected bugs in place, because the processes have mapped the file."""
    with open(enclosure.scratch() / "bugs", "r+b") as file:
        file.write("".join(f"{line}\n" for line in lines).encode().ljust(4096, b"\0"))


def log_of(host):
    """The log of all agents that have run on the host."""
    return (host.directory / "log" / "agentd.log").read_text(encoding="utf-8")


class ClusterWithBugs(Cluster):
    """It has no bug until inject() is called."""

    def __init__(self, **options):
        programs = enclosure.scratch() / "programs"
        programs.mkdir()
        for name in ("agentd-with-bugs", "agentctl", "cierzo-guard"):
            (programs / name.removesuffix("-with-bugs")).symlink_to(PROGRAMS / name)
        (enclosure.scratch() / "bugs").touch()
        inject()
        super().__init__(programs=programs, **options)
        for host in self.hosts:
            host.clock = ["env", f"CIERZO_BUGS={enclosure.scratch()}/bugs"]


class SupervisedCluster(ClusterWithBugs):
    """Restarts agents as systemd does, and counts their deaths."""

    deaths = 0
    power = threading.Lock()  # Hold it to cut a host's power.

    @contextlib.contextmanager
    def supervised(self):
        def supervise():
            while not done.wait(RESTART_SECONDS):
                with self.power:
                    for host in self.hosts:
                        if host.powered and host.daemons["agentd"].ended():
                            self.deaths += 1
                            self.restart_agent(host)

        done, supervisor = threading.Event(), threading.Thread(target=supervise)
        supervisor.start()
        try:
            yield
        finally:
            done.set()
            supervisor.join()
