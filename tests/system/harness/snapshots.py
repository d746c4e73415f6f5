"""Runs `agentctl snapshot`, and looks at the snapshots in the hosts' files."""

import json

from . import samples
from .network import run


def snapshot(cluster, *words, host=None):
    """Runs `agentctl snapshot`, and returns its JSON. Raises CommandFailed on failure."""
    return json.loads(cluster.agentctl(host or cluster.leader(), "--output", "json", "snapshot",
                                       *words, seconds=samples.BOOT_SECONDS))


def failure(cluster, *words):
    """Runs an `agentctl snapshot` that must fail, and returns its standard error."""
    return samples.expect_failure(cluster, cluster.leader(), "snapshot", *words,
                                  seconds=samples.BOOT_SECONDS).errors


def listed(cluster, resource):
    """Maps the name of each snapshot to its row in `agentctl snapshot list`."""
    return {row["name"]: row for row in snapshot(cluster, "list", resource)["snapshots"]}


def places(cluster, resource, name):
    """The place and the host of each copy of a snapshot."""
    return {(copy["place"], copy["host"]) for copy in listed(cluster, resource)[name]["copies"]}


def ids_in(path):
    """The IDs of Cierzo's snapshots in a qcow2 file, which may be in use."""
    info = json.loads(run("qemu-img", "info", "-U", "--output=json", str(path)))
    return {snapshot["name"].removeprefix("cierzo-snapshot-")
            for snapshot in info.get("snapshots", [])
            if snapshot["name"].startswith("cierzo-snapshot-")}
