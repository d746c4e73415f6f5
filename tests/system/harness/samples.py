"""Helpers that apply small resources and observe them. The most used types in tests/system/types:

bare    `node` has no script, so it is running as soon as its VM has started
chain   `second` starts after `first`; their start and stop scripts log to the console
deaf    `node` ignores the power button and the guest agent's shutdown command
"""

import json
import pathlib
import re
import shutil

from .guest import UnmanagedVm
from .cluster import REPOSITORY, Cluster, CommandFailed

TYPES = REPOSITORY / "tests" / "system" / "types"
WEB_EXAMPLE = REPOSITORY / "manifests" / "examples" / "web.yaml"
BOOT_SECONDS = 120  # Enough for four emulated guests on two busy cores.


class ManagedVm(UnmanagedVm):
    """A VM that an agent has started, accessed through libvirt."""

    def __init__(self, host, name):  # pylint: disable=super-init-not-called
        self.host, self.name = host, name


class OwnImagesCluster(Cluster):
    """A cluster in which each host has its own, empty image directory."""

    def configuration(self, host):
        images_of(host).mkdir(exist_ok=True)
        return super().configuration(host).replace(f"images: {self.images}",
                                                   f"images: {images_of(host)}")


def images_of(host):
    """The image directory of a host."""
    return host.directory / "images"


def manifest(type_name, title, roles, **attributes):
    """Returns the YAML of one resource. `roles` maps a role to its address or address range."""
    given = {"ensure": "running", "vm_mem": "128 MiB", **attributes}
    lines = [f"{type_name}:", f"  {title}:"]
    lines += [f"    {key}: {json.dumps(value)}" for key, value in given.items() if key != "image"]
    image = given.get("image", "mini.qcow2")
    more = ", stateful: false" if type_name == "generic" else ""
    lines += [f"    {role}: {{ips: {json.dumps(ips)}, image: {image}{more}}}"
              for role, ips in roles.items()]
    return "\n".join(lines) + "\n"


def readme_manifest():
    """The manifest exactly as the README prints it."""
    readme = (REPOSITORY / "README.md").read_text(encoding="utf-8")
    block = re.search(r"^web:\n(?:  .*\n)+", readme, re.MULTILINE)
    assert block, "README.md has no web manifest"
    return block[0]


def small_web_example():
    """Returns the web example without its standbys and its volume, which most tests do not need."""
    return re.sub(r", standby: true|,\s+volumes: \{.*?\}\}", "",
                  WEB_EXAMPLE.read_text(encoding="utf-8"))


def shared_image(cluster):
    """Creates an image for `disk_mode: shared` that every host can access, and returns its path."""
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
    """Applies the manifest `text` on `host`, and returns agentctl's JSON output."""
    return json.loads(cluster.agentctl(host, "--output", "json", "--types", TYPES, "apply",
                                       write(cluster, name, text), "--yes", *options, seconds=seconds))


def expect_failure(cluster, host, *arguments, seconds=30):
    """Runs an agentctl command that must fail; returns the CommandFailed."""
    try:
        output = cluster.agentctl(host, *arguments, seconds=seconds)
    except CommandFailed as failed:
        return failed
    raise AssertionError(f"agentctl {arguments} should have failed: {output}")


def resource(cluster, name, host=None):
    """Returns the row of a resource in `agentctl status`, or None."""
    rows = cluster.status(host)["resources"]
    return next((row for row in rows if row["name"] == name), None)


def instances(cluster, name, host=None):
    """Maps the name of each instance of a resource to its row in `agentctl status`."""
    return {row["name"]: row for row in resource(cluster, name, host)["instances"]}


def is_protected(row):
    """True if an instance runs, its replica is in sync, and its standby is ready, if it has them."""
    return (row["state"] == "running"
            and (row.get("replication") or {}).get("state", "in_sync") == "in_sync"
            and (row.get("standby") or {}).get("state", "ready") == "ready")


def retained_disks(cluster, instance=None):
    """The rows of `agentctl disk list`, newest first: of one instance, or of all instances."""
    words = ["--output", "json", "disk", "list", *([instance] if instance else [])]
    return json.loads(cluster.agentctl(cluster.leader(), *words))["disks"]


def undo_of_restore(cluster, instance):
    """The arguments that `agentctl disk restore` names for undoing the last restore."""
    output = cluster.agentctl(cluster.leader(), "disk", "restore", instance, "--dry-run")
    return re.search("To undo that: agentctl (.*)", output)[1].split()


def wait_until_blocked_on_disk(cluster, instance, host, seconds=60):
    """Waits until `agentctl status` reports that a stateful instance waits for its disk on `host`."""
    def reported():
        return any(row["name"] == instance and waits_for_disk(row, host)
                   for resource in cluster.status()["resources"] for row in resource["instances"])
    cluster.wait_until(reported, seconds, f"{instance} waits for its disk on {host.name}")


def waits_for_disk(row, host):
    """True if an instance's status row names `host` and the next command.

    A VM that may still run there needs a confirmation before its disk can be abandoned.
    """
    command = {"unknown": f"host confirm-lost {host.name}", "pending": f"disk abandon {row['name']}"}
    return (row["reason_code"] == "disk_unavailable" and host.name in row["reason"]
            and row["state"] in command and f"agentctl {command[row['state']]}" in row["reason"])


def wait_for_state(cluster, name, state, seconds=BOOT_SECONDS):
    """Waits until a resource is in this state."""
    cluster.wait_until(lambda: (resource(cluster, name) or {}).get("state") == state, seconds,
                       f"{name} is {state}")


def wait_until_deleted(cluster, name, seconds=60):
    """Waits until the catalog has no such resource."""
    cluster.wait_until(lambda: "hosts" in cluster.status() and resource(cluster, name) is None,
                       seconds,
                       f"{name} is deleted")


def console(cluster, name):
    """Returns the console output of a VM since its last start, on whichever host."""
    files = [host.directory / "cierzo" / "state" / "console" / f"{name}.log"
             for host in cluster.hosts]
    files = [file for file in files if file.exists()]
    if not files:
        return ""
    newest = max(files, key=lambda file: file.stat().st_mtime)
    return pathlib.Path(newest).read_text(encoding="utf-8", errors="replace")


def script_log(cluster, name):
    """Returns the lines that chain's scripts logged since boot, such as "start first one"."""
    return re.findall(r"chain: ([^\r\n]*)", console(cluster, name))
