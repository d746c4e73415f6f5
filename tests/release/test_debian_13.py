"""Follows docs/guides/maintenance.md: apt takes three hosts with the package from Debian 12 to 13.

The hosts have no systemd, and share the kernel of the test machine. The tests run in order.
"""

import contextlib
import json
import os
import pathlib
import re
import subprocess

import pytest

from harness import enclosure, samples
from harness.cluster import BUILD
from harness.copies import copy_images
from harness.joined import JoinedCluster
from harness.network import run
from harness.replication import Instance
from harness.writers import RecordWriter, recorder_images, recorder_manifest
from clean import clean_host, power_on

CHAPTER = (enclosure.REPOSITORY / "docs/guides/maintenance.md").read_text(encoding="utf-8")
GUIDE = CHAPTER.split("\n## Upgrade from Debian 12 to Debian 13\n")[1]
SECONDS = 1200
# Under KVM a default VM gets a named CPU model, and only then does libvirt compare its features.
VMS = {"default": {"disk_mode": "replicated"},
       "named": {"disk_mode": "local", "stateful": True, "cpu_model": "qemu64"},
       "windows": {"disk_mode": "replicated", "cpu_model": "qemu64", "os": "windows", "firmware": "bios", "tpm": False}}

# A host shares / with the test machine, so apt runs in the root that has its /usr, /etc and /var.
IN_OWN_ROOT = """#!/bin/sh -e
unshare --mount sh -ec 'mount --bind /run $0/run; chroot $0 /etc/cierzo/upgrade' {}
"""


def from_guide(beginning):
    """The first command of the guide that begins so."""
    return re.search(f"^{re.escape(beginning)}.*", GUIDE, re.MULTILINE)[0]


class PackagedCluster(JoinedCluster):
    """Clean systems with the package, whose apt has a local mirror."""

    def __init__(self):
        super().__init__(0, programs=pathlib.Path("/usr/bin"),
                         settings="upgrade: {program: /etc/cierzo/in-root, reboot_program: /etc/cierzo/reboot}")
        images = recorder_images()
        for number in (1, 2, 3):
            host = clean_host(number, enclosure.scratch(), self.switch, "images")
            self.hosts.append(host)
            copy_images(images, host.directory / "images")
            root = host.system.root
            (host.directory / "cierzo/agentd.yaml").symlink_to(root / "etc/cierzo/agentd.yaml")
            run("mount", "--mkdir", "--bind", "-r", f"{BUILD}/trixie/root/srv/trixie", f"{root}/srv/trixie")
            host.run("mount", "--bind", "-r", f"{BUILD}/trixie/root/srv/trixie", f"{root}/srv/trixie")
            for path, text in {"apt/sources.list": "deb [trusted=yes] file:/srv/bookworm ./\n",
                               "dpkg/dpkg.cfg.d/fast": "force-unsafe-io\n",
                               "cierzo/in-root": IN_OWN_ROOT.format(root),
                               "cierzo/reboot": "#!/bin/sh\ntouch /run/rebooting\n"}.items():
                (root / "etc" / path).write_text(text, encoding="utf-8")
                (root / "etc" / path).chmod(0o755)

    def upgrade(self, command):
        """Runs an upgrade from the guide to its end, and reboots each host that asks for it."""
        job = json.loads(self.agentctl(self.leader(), *command.split()[1:], "--yes", "--no-wait", "--output", "json"))

        def ended():
            for host in self.hosts:
                if os.path.exists(f"/proc/{host.pid}/root/run/rebooting"):
                    self.shut_down(host)
                    power_on(host)
                    self.start_agent(host)
            row = json.loads(self.agentctl(self.leader(), "job", "show", job["job"]["id"], "--output", "json"))
            return row["state"] in ("succeeded", "failed", "canceled") and row
        row = self.wait_until(ended, SECONDS, "the upgrade ends", poll=2)
        print(*row["output"], *row["errors"], row["message"], sep="\n")
        return row


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The VMs run on node1, each with two vCPUs and a client that writes."""
    with PackagedCluster() as cluster, contextlib.ExitStack() as stack:
        cluster.form("--range", "10.77.1.100-199")
        cluster.writers = []
        for number, (name, settings) in enumerate(VMS.items(), 1):
            samples.apply(cluster, cluster.leader(), recorder_manifest(
                name, f"10.77.9.{number}", vm_ncpu=2, vm_mem="160M", pool=["node1", "node2", "node3"], **settings))
            cluster.writers.append(stack.enter_context(RecordWriter(cluster, f"10.77.9.{number}")))
            cluster.writers[-1].pause = 0.2
        cluster.boots = boot_ids(cluster)
        yield cluster


def boot_ids(cluster):
    """Maps each resource to the boot ID of its guest."""
    return {name: cluster.wait_until(
        lambda name=name: cluster.agentctl(cluster.leader(), "exec", f"{name}-vm-1", "--", "cat",
                                           "/proc/sys/kernel/random/boot_id"), 120, f"{name} answers") for name in VMS}


def test_a_host_without_the_new_package_is_not_changed(cluster):
    for host in cluster.hosts:
        host.run("sh", "-c", from_guide("install -m 755 /usr/share/cierzo/upgrade-to-trixie"))
    assert "+deb13_amd64.deb is missing" in str(cluster.upgrade(from_guide("agentctl host upgrade node3"))["errors"])
    assert "bookworm" in cluster.host(3).run("cat", "/etc/apt/sources.list")


def test_the_first_host_is_upgraded_and_tested(cluster):
    for host in cluster.hosts:
        host.run("sh", "-c", f"cd {BUILD}/trixie && {from_guide('install -D')}")
    assert cluster.upgrade(from_guide("agentctl host upgrade node3"))["state"] == "succeeded"
    assert "QEMU 10." in cluster.host(3).virsh("version")


def test_vms_migrate_between_the_releases(cluster):
    """An emulated default VM cannot return, because the newer emulator has more CPU features."""
    for name, host in (("default", "node3"), ("named", "node3"), ("named", "node1")):
        cluster.agentctl(cluster.leader(), "migrate", f"{name}-vm-1", "--to", host, seconds=120)
        assert Instance(cluster, f"{name}-vm-1").primary().name == host
    assert boot_ids(cluster) == cluster.boots


def test_the_dry_run_names_the_vm_that_must_restart(cluster):
    assert cluster.upgrade(from_guide("agentctl host upgrade node2"))["state"] == "succeeded"
    command = cluster.agentctl_command(cluster.leader(), *from_guide("agentctl host drain node1").split()[1:])
    text = subprocess.check_output(command, stderr=subprocess.STDOUT, text=True, timeout=SECONDS)
    print(text)
    assert {name for name in VMS if f"the drain restarts {name}-vm-1" in text} == {"windows"}
    assert "several cores in one socket" in text


def test_only_that_vm_has_rebooted_when_all_hosts_have_debian_13(cluster):
    assert cluster.upgrade(from_guide("agentctl host upgrade node1"))["state"] == "succeeded"
    for host in cluster.hosts:
        assert host.run("dpkg-query", "--show", "cierzo").strip().endswith("+deb13")
    assert [writer.missing() for writer in cluster.writers] == [[]] * len(VMS)
    boots = boot_ids(cluster)
    assert [name for name in VMS if boots[name] != cluster.boots[name]] == ["windows"]
    cluster.agentctl(cluster.leader(), "migrate", "windows-vm-1", seconds=120)
    assert boot_ids(cluster) == boots
