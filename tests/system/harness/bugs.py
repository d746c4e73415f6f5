"""Clusters that run the test build, into which injected_bugs.cpp injects bugs."""

from . import enclosure
from .cluster import PROGRAMS, Cluster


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
