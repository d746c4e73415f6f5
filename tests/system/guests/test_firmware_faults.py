"""Faults around the UEFI variables and the TPM state. The tests share one VM, and run in order."""

import concurrent.futures
import os
import signal
import time

import pytest

from harness import appliances, disks, samples
from harness.cluster import Cluster
from harness.firmware import Vault
from harness.network import run


@pytest.fixture(scope="module", name="cluster")
def cluster_with_a_vault():
    """The cluster, with the VM as `cluster.vault`."""
    with Cluster(images=disks.images()) as created:
        created.start_agents()
        created.wait_until_online()
        created.vault = Vault(created, "vault", "10.77.3.1", firmware="bios").apply()
        created.vault.wait_until_in_sync()
        yield created


def test_the_guest_cannot_reach_the_volume(cluster):
    vault = cluster.vault
    assert "firmware" in vault.monitor("human-monitor-command", **{"command-line": "info block"})
    assert vault.monitor("qom-get", path="/machine/peripheral/ua-cierzo-firmware-bus",
                         property="attached") is False
    assert appliances.run(vault.address, "ls /sys/block") == "vda"
    controller, = [device for device in vault.monitor("query-pci")[0]["devices"]
                   if device["qdev_id"] == "usb"]
    assert controller["bus"] == 0, "the guest could eject it from a root port"


def test_the_tpm_confirms_no_write_before_it_is_saved(cluster):
    vault = cluster.vault
    keeper, = vault.helpers("cierzo-firmware")
    os.kill(keeper, signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(disks.write, vault.address, disks.TPM, "held")
        time.sleep(1)
        was_confirmed = writing.done()
        os.kill(keeper, signal.SIGCONT)
        writing.result()
    assert not was_confirmed


def test_a_keeper_that_dies_is_replaced_and_needs_no_daemon(cluster):
    vault, home = cluster.vault, cluster.vault.primary()
    keeper, = vault.helpers("cierzo-firmware")
    os.kill(keeper, signal.SIGKILL)
    cluster.wait_until(lambda: vault.helpers("cierzo-firmware") not in ([], [keeper]), 30,
                       "a new keeper runs")
    home.stop("agentd", signal.SIGKILL)
    home.stop("libvirtd", signal.SIGKILL)
    vault.write("without daemons")
    home.power_cut()
    vault.check()
    cluster.boot(home)
    cluster.wait_until(lambda: not list(home.directory.glob("lib/swtpm/*")), 30,
                       "the old host has deleted the TPM state")
    vault.wait_until_in_sync()


def test_a_vm_whose_keeper_cannot_start_is_paused_and_the_status_says_why(cluster):
    vault, home = cluster.vault, cluster.vault.primary()
    monitor = f"/run/libvirt/cierzo/qmp.tunnelmigrate.dest.{vault.name}"
    home.run("mv", monitor, "/run/libvirt/aside")
    os.kill(*vault.helpers("cierzo-firmware"), signal.SIGKILL)
    cluster.wait_until(lambda: "cannot save the UEFI variables" in vault.row()["reason"], 30,
                       "the status has the cause")
    assert vault.monitor("query-status")["status"] == "paused"
    home.run("mv", "/run/libvirt/aside", monitor)
    vault.check("without daemons")


def test_the_tpm_waits_for_a_replica_that_hangs_and_goes_on_without_it(cluster):
    vault = cluster.vault
    replica = vault.wait_until_in_sync()
    os.kill(replica.server, signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(disks.write, vault.address, disks.TPM, "stalled")
        time.sleep(3)
        assert not writing.done()
    vault.wait_until_in_sync()
    vault.write("after the stall")
    vault.agentctl("restart", vault.name)
    vault.check()
    vault.wait_until_in_sync()


def test_no_confirmed_write_is_lost_in_a_stream_of_them(cluster):
    vault, confirmed = cluster.vault, []

    def count():
        while True:
            disks.write(vault.address, disks.TPM, str(len(confirmed) + 1))
            confirmed.append(True)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(count)
        cluster.wait_until(lambda: len(confirmed) > 2, 60, "the guest writes")
        vault.agentctl("migrate", vault.name)
        vault.wait_until_in_sync()
        home, before = vault.primary(), len(confirmed)
        cluster.wait_until(lambda: len(confirmed) > before + 2, 60, "it writes after the migration")
        home.power_cut()
    disks.wait_until_up(cluster, vault.address)
    assert int(disks.read(vault.address, disks.TPM)) >= len(confirmed)
    cluster.boot(home)
    vault.wait_until_in_sync()


def test_a_tpm_that_is_turned_off_keeps_its_state(cluster):
    vault = cluster.vault
    vault.write("kept")
    file = samples.write(cluster, "bios.yaml", vault.manifest(firmware=None, tpm=None))
    assert "would lose its UEFI variables" in samples.expect_failure(
        cluster, cluster.leader(), "apply", file).errors
    vault.apply(firmware="uefi", tpm=False)
    disks.write(vault.address, disks.VARIABLE, "changed")
    vault.apply()
    assert disks.read(vault.address, disks.TPM) == "kept"


def test_a_vm_does_not_start_with_damaged_state(cluster):
    vault = Vault(cluster, "broken", "10.77.3.2", disk="local", firmware="bios").apply()
    file = vault.disk_file().with_suffix(".volumes") / "firmware.qcow2"
    vault.agentctl("stop", "broken")
    run("qemu-io", "-f", "qcow2", "-c", "write 1M 512", "-c", "write 2M 512", str(file))
    vault.agentctl("start", "broken", "--no-wait")
    cluster.wait_until(lambda: "are damaged" in vault.row()["reason"], 30, "the status says why")
    assert not vault.hosts()


@pytest.mark.parametrize("machine, fields", [
    ("q35", {"firmware": "uefi-secure"}),
    ("pc", {"vm_domain": "<domain><os><type machine='pc'>hvm</type></os></domain>"})])
def test_the_firmware_of_other_machines_starts(cluster, machine, fields):
    """Secure Boot refuses the guest, which is not signed."""
    vault = Vault(cluster, machine, "10.77.3.4", disk="local", shutdown_timeout="5s", **fields)
    samples.apply(cluster, cluster.leader(), vault.manifest())
    expected = "Access Denied" if machine == "q35" else "BdsDxe: starting"
    cluster.wait_until(lambda: expected in samples.console(cluster, vault.name),
                       samples.BOOT_SECONDS, "the firmware has tried the disk")
    vault.agentctl("delete", machine, "--yes")


def test_a_missing_swtpm_counts_in_placement_and_is_an_error_if_no_host_has_it(cluster):
    def remove_swtpm(host):
        layer = host.directory / "without-swtpm"
        layer.mkdir()
        os.mknod(layer / "swtpm", 0o020000, 0)  # It hides the file below.
        host.run("mount", "-t", "overlay", "-o", f"lowerdir={layer}:/usr/bin", "none", "/usr/bin")

    def is_planned_with(text):
        file = samples.write(cluster, "new.yaml", new.manifest())
        return cluster.agentctl(cluster.leader(), "--output", "json", "plan", file).count(text)

    cluster.vault.agentctl("delete", "vault", "--yes")
    new = Vault(cluster, "new", "10.77.3.3", disk="local", firmware="bios")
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
