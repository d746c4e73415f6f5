"""The steps of a day's work with single VMs. Each public one deletes the VMs that it creates."""

import pytest
from selenium.webdriver.common.keys import Keys

from harness import disks, samples
from harness.internet import MIRROR, Internet
from harness.network import run
from harness.replication import Instance
from web_page import SUBMIT

HARDWARE = "[aria-label=Hardware]"
SECONDS = 180
CLOUD_SECONDS = 600  # The emulated guest installs its guest agent.


def _open(page, resource):
    """Opens the screen of a resource's only VM, and returns that VM."""
    page.go(f"resource/{resource}")
    page.click("td a[href^='#/vm/']")
    page.shows("#tabs", "Hardware")
    page.tab("Hardware")
    page.shows(HARDWARE, "Root disk")
    return Instance(page.cluster, *samples.instances(page.cluster, resource))


def _wait_until_protected(page, vm, seconds=SECONDS):
    page.wait_until(lambda: samples.is_protected(vm.row()), f"{vm.name} is protected", seconds)
    page.shows("#facts .state", "running")


def _create(page, name):
    page.shows("#new-vm .preview", f"{name} will be created")
    page.screenshot(f"new-vm-{name}")
    page.click("#new-vm .primary")
    page.shows("#new-vm", "is being created", seconds=SECONDS)


def _confirm_restart(page, vm):
    """Submits a dialog whose plan must announce a restart, and waits for that restart."""
    before = vm.row()["incarnation"]
    page.shows("dialog .preview", "VMs to restart", vm.name)
    page.shows(SUBMIT, "and restart")
    page.confirm()
    page.wait_until(lambda: vm.row()["incarnation"] != before, f"{vm.name} restarts", SECONDS)
    _wait_until_protected(page, vm)


def _confirm_live(page, vm, has_effect):
    """Submits a dialog that must not restart the VM, and waits for its effect."""
    before = vm.row()["incarnation"]
    page.shows("dialog .preview", "without a restart")
    assert "restart" not in page.text(SUBMIT)
    page.confirm()
    page.wait_until(has_effect, f"{vm.name} has changed", SECONDS)
    assert vm.row()["incarnation"] == before


def _delete(page, resource):
    _open(page, resource)
    page.begin("delete")
    page.click("[name=purge]")
    page.shows("dialog", "permanently deleted")
    page.confirm(resource)
    samples.wait_until_deleted(page.cluster, resource, SECONDS)


def use_a_cloud_image(page):
    key = Internet.make_key(page.cluster.directory)
    page.begin("new_vm", name="wiki", memory="640M", disk_size="3G",
               ssh_keys=key.with_suffix(".pub").read_text("ascii"))
    page.choose(image="debian-13")
    _create(page, "wiki")
    command = page.text("#new-vm code").split()
    assert page.cluster.network.control in page.wait_until(lambda: run(
        *command, "-i", str(key), "-oBatchMode=yes", "-oStrictHostKeyChecking=no",
        "-oUserKnownHostsFile=/dev/null", f"getent hosts {MIRROR}"), "SSH works", CLOUD_SECONDS)
    _wait_until_protected(page, _open(page, "wiki"), CLOUD_SECONDS)

    def begin_to_delete_the_image():
        page.go("storage")
        page.click("[aria-label='Delete debian-13.qcow2']")

    begin_to_delete_the_image()
    page.shows("dialog .bad", "wiki")
    page.screenshot("image-in-use")
    page.press(Keys.ESCAPE)
    _delete(page, "wiki")
    begin_to_delete_the_image()
    page.click("[name=forget_revisions]")
    page.confirm("debian-13.qcow2")
    page.wait_until(lambda: not list(page.cluster.directory.glob("*/images/debian-13.qcow2")),
                    "no host has the image")


def install_from_an_iso(page):
    page.begin("new_vm", name="office", memory=disks.MEMORY, disk_size="64M")
    page.begin("import_image")
    page.shows("dialog", "Import image")
    page.fill(image=disks.INSTALLER, file=disks.DIRECTORY / disks.INSTALLER)
    page.confirm()
    page.choose(image=disks.INSTALLER, firmware="uefi", network="cluster")
    page.click("[name=tpm]")
    _create(page, "office")
    vm = _open(page, "office")
    page.shows(HARDWARE, "UEFI", "TPM 2.0", disks.INSTALLER)
    address = vm.row()["address"]
    disks.wait_until_up(page.cluster, address, 2 * SECONDS)  # It boots twice.
    for place in (disks.TPM, disks.VARIABLE):
        disks.write(address, place, "installed")
    _wait_until_protected(page, vm)
    page.begin("remove_cd")
    _confirm_live(page, vm, lambda: disks.INSTALLER not in vm.primary().virsh("dumpxml", vm.name))
    disks.wait_until_up(page.cluster, address)
    disks.write(address, disks.FILE, "morning")
    _restore_beside_the_original(page)
    assert disks.read(address, disks.TPM) == "installed"
    _delete(page, "office")


def _restore_beside_the_original(page):
    page.tab("Backups")
    page.begin("back_up")
    page.confirm()
    page.shows("[aria-label=Backups] table", "nas", seconds=SECONDS)
    page.begin("restore_copy")
    page.refuses("name", "office")
    page.fill(name="archive")
    page.shows("dialog .preview", "disconnected", "Connect network")
    page.screenshot("restore-a-copy")
    page.confirm()
    copy = _open(page, "archive")
    page.shows(HARDWARE, "disconnected")
    page.wait_until(lambda: "guest: up" in samples.console(page.cluster, copy.name),
                    "the copy has booted", SECONDS)
    _wait_until_protected(page, copy)
    page.screenshot("vm-disconnected")
    # This guest takes its address from its MAC address, so it is safe to connect.
    address = copy.row()["address"]
    with pytest.raises(OSError):
        disks.read(address, disks.FILE)
    page.begin("connect_network")
    _confirm_live(page, copy, lambda: disks.read(address, disks.FILE) == "morning")
    _delete(page, "archive")


def change_and_clone_a_vm(page):
    page.begin("new_vm", name="notes", memory="160M")
    page.click("#new-vm fieldset summary")
    page.choose(image="web.qcow2", guest_setup="agent")
    _create(page, "notes")
    vm = _open(page, "notes")
    _wait_until_protected(page, vm)
    vm.shell("echo morning >/data/note && sync")
    page.begin("resize_vm", vm_mem="256M", vm_ncpu=2)
    _confirm_restart(page, vm)
    assert vm.shell("grep -c ^processor /proc/cpuinfo") == "2"
    assert int(vm.shell("grep MemTotal /proc/meminfo").split()[1]) > 160 * 1024
    _add_devices_while_it_is_stopped(page, vm)

    replica = vm.disk()["replica"]
    page.begin("migrate_vm")
    page.choose(host=replica)
    page.confirm()
    page.shows("#facts", f"on {replica}", seconds=SECONDS)
    _wait_until_protected(page, vm)

    page.tab("Snapshots")
    page.begin("take_snapshot", name="morning")
    page.confirm()
    page.shows("[aria-label=Snapshots]", "morning", "available")
    vm.shell("echo evening >/data/note && sync")
    _clone(page, vm)
    _open(page, "notes")
    page.tab("Snapshots")
    page.begin("roll_back_snapshot")
    page.confirm(vm.name)
    page.shows("#job-bar", f"Snapshot rollback {vm.name} succeeded", seconds=SECONDS)
    _wait_until_protected(page, vm)
    assert vm.shell("cat /data/note") == "morning"
    _delete(page, "notes")


def _add_devices_while_it_is_stopped(page, vm):
    page.begin("stop_vm")
    page.confirm()
    page.shows("#facts .state", "stopped")
    stopped = samples.resource(page.cluster, vm.name.removesuffix("-vm-1"))
    assert stopped["ensure"] == "stopped", "a lone VM is stopped through its resource"
    page.begin("add_disk", name="files", mount="/srv/files")
    page.refuses("size", "large")
    page.screenshot("add-disk-error")
    page.fill(size="64M")
    page.confirm()
    page.begin("add_interface", **{"interfaces.1.ip": "unmanaged"})
    page.choose(**{"interfaces.1.network": "cluster"})
    page.confirm()
    page.shows(HARDWARE, "256 MiB", "2 vCPUs", "Disk files", "Interface 2")
    page.begin("start")
    page.confirm()
    _wait_until_protected(page, vm)
    vm.shell("grep /srv/files /proc/mounts && test -e /sys/class/net/eth1")
    page.screenshot("vm-hardware")


def _clone(page, vm):
    page.begin("clone", name="draft")
    page.shows("dialog .preview", "draft will be created")
    page.screenshot("clone")
    page.confirm()
    copy = _open(page, "draft")
    _wait_until_protected(page, copy)
    assert copy.shell("cat /data/note") == "evening"
    assert copy.row()["address"] != vm.row()["address"]
    _delete(page, "draft")
