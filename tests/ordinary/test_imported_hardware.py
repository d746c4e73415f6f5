"""A guest boots from each controller of an OVA, and the generation ID follows a VM's data."""

import json
import re
import subprocess

import pytest

from harness import backups, disks, imports, samples
from harness.cluster import Cluster
from harness.snapshots import snapshot


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """One host."""
    with Cluster(hosts=1, images=imports.own_images()) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.mark.parametrize("number, controller", list(enumerate(
    ["lsilogicsas", "VirtualSCSI", "VirtioSCSI", "AHCI", "PIIX4"], start=1)))
def test_a_guest_boots_and_writes_to_its_disk(cluster, number, controller):
    host, name, address = cluster.host(1), f"box{number}", f"10.77.6.{number}"
    iso = cluster.directory / "tools.iso"
    subprocess.run(["genisoimage", "-quiet", "-o", iso, __file__], check=True)
    ova = imports.pack_ova(host.directory, name, [disks.DIRECTORY / "drivers.qcow2"],
                           [f"52:54:00:4d:06:0{number}"], [controller], iso=iso)
    manifest = imports.manifest(cluster, host, ova, "--ip", address, name=name)
    cluster.agentctl(host, "apply", manifest, seconds=samples.BOOT_SECONDS)
    disks.wait_until_up(cluster, address)
    disks.write(address, disks.FILE, controller)
    assert disks.read(address, disks.FILE) == controller
    image = cluster.images / f"{name}-imported-cd1.iso"
    assert image.read_bytes() == iso.read_bytes()
    assert image.name in host.virsh("domblklist", f"{name}-server-1")
    cluster.agentctl(host, "delete", "--yes", name)


def test_an_appliance_without_a_disk_boots_from_its_cd(cluster):
    host, loader, iso = cluster.host(1), cluster.directory / "loader", cluster.directory / "cd.iso"
    # mov dx, 0x3f8; then `mov al, BYTE; out dx, al` for each byte; then hlt, forever.
    code = b"".join(b"\xb0%c\xee" % byte for byte in b"from the CD\n")
    loader.write_bytes((b"\xba\xf8\x03" + code + b"\xf4\xeb\xfd").ljust(2048, b"\0"))
    subprocess.run(["genisoimage", "-quiet", "-o", iso, "-b", "loader", "-no-emul-boot", loader],
                   check=True)
    ova = imports.pack_ova(host.directory, "live", [], ["52:54:00:4d:06:08"], iso=iso)
    manifest = imports.manifest(cluster, host, ova, "--ip", "10.77.6.8", name="live")
    cluster.agentctl(host, "apply", "--no-wait", manifest)
    cluster.wait_until(lambda: "from the CD" in samples.console(cluster, "live-server-1"), 30,
                       "the loader on the CD runs")


def test_apply_warns_if_the_vm_does_not_fit_on_the_host_of_its_disks(cluster):
    host, disk = cluster.host(1), imports.marked_file(cluster.directory / "big.raw", "", 1 << 20)
    ova = imports.pack_ova(host.directory, "big", [disk], ["52:54:00:4d:06:07"])
    text = imports.manifest(cluster, host, ova, "--ip", "10.77.6.7", name="big").read_text("utf-8")
    manifest = samples.write(cluster, "big.yaml", re.sub("vm_mem: .*", "vm_mem: 900 GiB", text))
    with imports.applying(cluster, host, manifest, "first starts on node1, which lacks"):
        pass


def test_the_generation_id_changes_when_the_data_goes_back(cluster):
    host = cluster.host(1)
    backups.Store(cluster).apply("10.77.6.9", os="windows")

    def generation(resource="db"):
        samples.wait_for_state(cluster, resource, "running")
        answer = host.virsh("qemu-monitor-command", f"{resource}-vm-1",
                            '{"execute": "query-vm-generation-id"}')
        return json.loads(answer)["return"]["guid"]

    seen = [generation()]
    backups.add_repository(cluster, "nas", cluster.directory / "nas")
    backups.create(cluster, "db")
    snapshot(cluster, "create", "db", "a")
    for _ in range(2):
        snapshot(cluster, "rollback", "db", "a", "--yes", "--no-undo")
        seen.append(generation())
    backups.backup(cluster, "restore", "db", "--yes")
    seen.append(generation())
    assert len(set(seen)) == 4
    for command in ("stop", "start"):
        cluster.agentctl(host, command, "db", seconds=samples.BOOT_SECONDS)
    assert generation() == seen[-1]
    backups.backup(cluster, "restore", "db", "--as", "copy", "--first-address", "10.77.6.10",
                   "--yes")
    assert generation("copy") not in seen
