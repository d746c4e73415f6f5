"""Starts with damaged state, with other firmware, and without swtpm. The last test must be last."""

import os
import re

import pytest

from harness import disks, samples
from harness.cluster import Cluster
from harness.firmware import Vault
from harness.network import run


@pytest.fixture(scope="module", name="cluster")
def cluster_with_the_small_guests():
    """The cluster, without a VM."""
    with Cluster(images=disks.images()) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def test_a_tpm_that_is_turned_off_keeps_its_state(cluster):
    vault = Vault(cluster, "vault", "10.77.3.1", firmware="bios").apply()
    vault.write("kept")
    file = samples.write(cluster, "bios.yaml", vault.manifest(firmware=None, tpm=None))
    assert "would lose its UEFI variables" in samples.expect_failure(
        cluster, cluster.leader(), "apply", file).errors
    vault.apply(firmware="uefi", tpm=False)
    disks.write(vault.address, disks.VARIABLE, "changed")
    vault.apply()
    assert disks.read(vault.address, disks.TPM) == "kept"
    vault.agentctl("delete", "vault", "--yes")


def test_a_vm_does_not_start_with_damaged_state(cluster):
    vault = Vault(cluster, "broken", "10.77.3.2", disk_mode="local", firmware="bios").apply()
    file = vault.disk_file().with_suffix(".volumes") / "firmware.qcow2"
    vault.agentctl("stop", "broken")
    run("qemu-io", "-f", "qcow2", "-c", "write 1M 512", "-c", "write 2M 512", str(file))
    vault.agentctl("start", "broken", "--no-wait")
    cluster.wait_until(lambda: "are damaged; restore a backup" in vault.row()["reason"], 30,
                       "the status says why, and what to do")
    assert not vault.hosts()
    vault.agentctl("delete", "broken", "--yes")


@pytest.mark.parametrize("machine, fields", [
    ("q35", {"firmware": "uefi-secure"}),
    ("pc", {"vm_domain": "<domain><os><type machine='pc'>hvm</type></os></domain>"})])
def test_the_firmware_of_other_machines_starts(cluster, machine, fields):
    """Secure Boot refuses the guest, which is not signed."""
    vault = Vault(cluster, machine, "10.77.3.4", disk_mode="local", shutdown_timeout="5s", **fields)
    samples.apply(cluster, cluster.leader(), vault.manifest(), "--no-wait")
    expected = "Access Denied" if machine == "q35" else "BdsDxe: starting"
    cluster.wait_until(lambda: expected in samples.console(cluster, vault.name),
                       samples.BOOT_SECONDS, "the firmware has tried the disk")
    vault.agentctl("delete", machine, "--yes")


def test_uefi_boots_from_a_cd_on_i440fx(cluster):
    vault = Vault(cluster, "setup", "10.77.3.6", disk_mode="local", shutdown_timeout="5s", tpm=False,
                  image="blank", disk_size="64M", cdrom=disks.INSTALLER,
                  vm_domain="<domain><os><type machine='pc'>hvm</type></os></domain>")
    samples.apply(cluster, cluster.leader(), vault.manifest())
    cluster.wait_until(lambda: re.search("BdsDxe: starting.*USB", samples.console(cluster, vault.name)),
                       samples.BOOT_SECONDS, "the firmware has started the CD")
    vault.agentctl("delete", "setup", "--yes")


def test_a_missing_swtpm_counts_in_placement_and_is_an_error_if_no_host_has_it(cluster):
    def remove_swtpm(host):
        layer = host.directory / "without-swtpm"
        layer.mkdir()
        os.mknod(layer / "swtpm", 0o020000, 0)  # It hides the file below.
        host.run("mount", "-t", "overlay", "-o", f"lowerdir={layer}:/usr/bin", "none", "/usr/bin")

    def is_planned_with(text):
        file = samples.write(cluster, "new.yaml", new.manifest())
        return cluster.agentctl(cluster.leader(), "--output", "json", "plan", file).count(text)

    new = Vault(cluster, "new", "10.77.3.3", disk_mode="local", firmware="bios")
    for number in (1, 2):
        remove_swtpm(cluster.host(number))
    cluster.wait_until(lambda: is_planned_with("each of node1, node2 lacks the program swtpm"),
                       60, "the hosts report it")
    file = samples.write(cluster, "pooled.yaml", new.manifest(pool=["node1", "node2"]))
    errors = samples.expect_failure(cluster, cluster.leader(), "apply", file).errors
    column = new.manifest().index('"tpm": ') + len('"tpm": ') + 1
    assert f"pooled.yaml:1:{column}: generic.new.vm: each of node1, node2 lacks" in errors
    assert samples.resource(cluster, "new") is None
    assert new.apply().primary() is cluster.host(3)
