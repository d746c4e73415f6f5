"""Small resources of the test's own types, and what their guests say.

bare    `node`: no script, so no guest is waited for; it runs as soon as its domain does
chain   `first`, then `second`: each with start, check and stop, which write on their console
deaf    `node`: its start makes the guest ignore the power button and its guest agent
"""

import json
import pathlib
import re
import shutil

from .guest import UnmanagedVm
from .cluster import REPOSITORY, CommandFailed

TYPES = REPOSITORY / "tests" / "system" / "types"
BOOT_SECONDS = 120  # Four small guests under emulation on two cores that others use as well.


class ManagedVm(UnmanagedVm):
    """A guest that an agent started: asked by the hypervisor, as harness.guest.Guest is."""

    def __init__(self, host, name):  # pylint: disable=super-init-not-called
        self.host, self.name = host, name


def manifest(type_name, title, roles, **attributes):
    """The YAML text of one resource. `roles`: name -> addresses, "10.77.3.1-10.77.3.2"."""
    given = {"ensure": "running", "vm_mem": "128 MiB", **attributes}
    lines = [f"{type_name}:", f"  {title}:"]
    lines += [f"    {key}: {json.dumps(value)}" for key, value in given.items() if key != "image"]
    image = given.get("image", "mini.qcow2")
    lines += [f"    {role}: {{ips: {json.dumps(ips)}, image: {image}}}"
              for role, ips in roles.items()]
    return "\n".join(lines) + "\n"


def shared_image(cluster):
    """A disk of its own for an instance with `disk: shared`, where every host of the cluster sees it."""
    shared = cluster.directory / "shared.qcow2"
    shutil.copy(cluster.images / "mini.qcow2", shared)
    sidecar = (cluster.images / "mini.qcow2.yaml").read_text(encoding="utf-8")
    (cluster.directory / "shared.qcow2.yaml").write_text(
        sidecar.replace("boot/", f"{cluster.images}/boot/"), encoding="utf-8")
    return str(shared)


def write(cluster, name, text):
    """Writes a manifest where every host can read it; returns its path."""
    path = cluster.directory / name
    path.write_text(text, encoding="utf-8")
    return path


def apply(cluster, host, text, *options, seconds=BOOT_SECONDS, name="manifest.yaml"):
    """Applies a manifest's text at `host`; returns what apply said, as an object."""
    return json.loads(cluster.agentctl(host, "--output", "json", "--types", TYPES, "apply",
                                    write(cluster, name, text), *options, seconds=seconds))


def expect_failure(cluster, host, *arguments, seconds=30):
    """Runs an agentctl command that must fail; returns the CommandFailed."""
    try:
        output = cluster.agentctl(host, *arguments, seconds=seconds)
    except CommandFailed as failed:
        return failed
    raise AssertionError(f"agentctl {arguments} should have failed: {output}")


def resource(cluster, name, host=None):
    """The row of a resource in `agentctl status`; None where there is none."""
    rows = cluster.status(host)["resources"]
    return next((row for row in rows if row["name"] == name), None)


def instances(cluster, name, host=None):
    """Name -> row of the instances of a resource."""
    return {row["name"]: row for row in resource(cluster, name, host)["instances"]}


def retained_disks(cluster, instance=None):
    """The rows of `agentctl disk list`, newest first: of one instance, or of all instances."""
    words = ["--output", "json", "disk", "list", *([instance] if instance else [])]
    return json.loads(cluster.agentctl(cluster.leader(), *words))["disks"]


def wait_until_blocked_on_disk(cluster, instance, host, seconds=60):
    """Waits until `agentctl status` reports that a stateful instance waits for its disk on `host`."""
    def reported():
        return any(row["name"] == instance and waits_for_disk(row, host)
                   for one in cluster.status()["resources"] for row in one["instances"])
    cluster.wait_until(reported, seconds, f"{instance} waits for its disk on {host.name}")


def waits_for_disk(row, host):
    """True if an instance's status row names `host` and the command that abandons the disk."""
    return (row["state"] == "absent" and host.name in row["reason"]
            and f"agentctl disk abandon {row['name']}" in row["reason"])


def wait_for_state(cluster, name, state, seconds=BOOT_SECONDS):
    """Waits until a resource is in this state."""
    cluster.wait_until(lambda: (resource(cluster, name) or {}).get("state") == state, seconds,
                    f"{name} is {state}")


def wait_until_deleted(cluster, name, seconds=60):
    """Waits until the catalog has no such resource."""
    cluster.wait_until(lambda: "hosts" in cluster.status() and resource(cluster, name) is None, seconds,
                    f"{name} is forgotten")


def console(cluster, name):
    """What the guest wrote on its console since its last start, wherever it ran last."""
    files = [host.directory / "cierzo" / "state" / "console" / f"{name}.log" for host in cluster.hosts]
    files = [file for file in files if file.exists()]
    if not files:
        return ""
    newest = max(files, key=lambda file: file.stat().st_mtime)
    return pathlib.Path(newest).read_text(encoding="utf-8", errors="replace")


def script_log(cluster, name):
    """The words of chain's scripts in this boot of the guest: ["start first one", ...]."""
    return re.findall(r"chain: ([^\r\n]*)", console(cluster, name))
