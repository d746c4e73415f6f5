"""Faults around the UEFI variables and the TPM state. The tests share one VM, and run in order."""

import concurrent.futures
import os
import signal
import time

import pytest

from harness import appliances, disks
from harness.cluster import Cluster
from harness.firmware import Vault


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


def test_a_stalled_disk_does_not_make_the_bios_disable_the_tpm(cluster):
    vault = cluster.vault
    replica = vault.wait_until_in_sync()
    os.kill(replica.server, signal.SIGSTOP)
    vault.monitor("system_reset")
    time.sleep(3)
    os.kill(replica.server, signal.SIGCONT)
    vault.check()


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
