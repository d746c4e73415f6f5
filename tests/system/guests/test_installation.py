"""The installation from an ISO image onto a blank disk. One host has that image at first, and
none at the failover."""

import json
import os
import signal

import pytest

from harness import disks, samples
from harness.firmware import Vault


@pytest.fixture(scope="module", name="cluster")
def cluster_without_images():
    """The cluster, whose hosts have their own image directories."""
    with samples.OwnImagesCluster() as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def has_installer(vm):
    """True if a host has the ISO image. The row of a failed copy has no digest."""
    rows = json.loads(vm.agentctl("--output", "json", "image", "list"))["images"]
    return any(row["image"] == disks.INSTALLER and row.get("sha256") for row in rows)


@pytest.mark.parametrize("kind, number", [("bios", 3), ("uefi", 4)])
def test_an_installed_system_boots_migrates_and_fails_over(cluster, kind, number):
    imported = cluster.agentctl(cluster.host(1), "--output", "json", "image", "import",
                                disks.DIRECTORY / disks.INSTALLER)
    assert json.loads(imported)["image"] == disks.INSTALLER
    vm = Vault(cluster, kind, f"10.77.3.{number}", image="blank", disk_size="64M", stateful=None,
               cdrom=disks.INSTALLER, firmware=kind, tpm=kind == "bios").apply()
    place = disks.TPM if kind == "bios" else disks.VARIABLE
    vm.wait_until_in_sync()
    vm.agentctl("migrate", vm.name)
    vm.wait_until_in_sync()
    for location in (place, disks.FILE):
        disks.write(vm.address, location, "installed")
    for host in cluster.hosts:
        (samples.images_of(host) / disks.INSTALLER).unlink(missing_ok=True)
    cluster.wait_until(lambda: not has_installer(vm), 30, "no host reports the ISO image")
    vm.cut_power()
    assert "a CD-ROM drive stays empty" in vm.agentctl("events")
    vm.apply(cdrom=None)
    assert [disks.read(vm.address, location)
            for location in (place, disks.FILE)] == ["installed"] * 2
    vm.agentctl("delete", kind, "--yes")


def test_an_installer_survives_pauses_and_a_hang_of_its_qemu_ends_with_a_reset(cluster):
    cluster.agentctl(cluster.host(1), "image", "import", disks.DIRECTORY / disks.INSTALLER)
    vm = Vault(cluster, "setup", "10.77.3.5", image="blank", disk_size="64M",
               cdrom=disks.INSTALLER, tpm=False, hang_timeout="off")
    samples.apply(cluster, cluster.leader(), vm.manifest(), "--no-wait")
    host = vm.primary()
    cluster.wait_until(lambda: "running" in host.virsh("domstate", vm.name), 60, "the VM runs")

    def has_written_after_a_pause():
        for command in ("stop", "cont"):  # Each stop drains all drives.
            host.virsh("qemu-monitor-command", vm.name, json.dumps({"execute": command}))
        return "vda wr_req 0" not in host.virsh("domblkstat", vm.name, "vda")
    cluster.wait_until(has_written_after_a_pause, 180, "the installer has booted", poll=0.2)
    disks.wait_until_up(cluster, vm.address)
    vm.wait_until_in_sync()
    disks.write(vm.address, disks.FILE, "installed")
    pid = vm.pid()
    vm.agentctl("maintenance", "on", host.name)  # It keeps the VM paused until QEMU hangs.
    host.virsh("suspend", vm.name)
    os.kill(pid, signal.SIGSTOP)
    vm.agentctl("maintenance", "off", host.name)
    text = "its QEMU process does not respond"
    cluster.wait_until(lambda: text in vm.agentctl("events"), 90, "the hang is an event", poll=1)
    assert any(text in problem["text"] for problem in cluster.status()["problems"])
    assert "paused" in host.virsh("domstate", vm.name)
    assert "was reset" in cluster.agentctl(cluster.leader(), "reset", vm.name, seconds=90)
    assert vm.pid() != pid
    disks.wait_until_up(cluster, vm.address)
    assert disks.read(vm.address, disks.FILE) == "installed"
    samples.wait_for_state(cluster, "setup", "running")
