"""UEFI variables that a VM changes too shortly before its end to reach the firmware volume."""

import contextlib
import os
import signal

import pytest

from harness import appliances, disks
from harness.cluster import Cluster
from harness.firmware import Vault


@pytest.fixture(scope="module", name="vault")
def vm_with_uefi():
    """A VM on a replicated disk."""
    with Cluster(images=disks.images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        vault = Vault(cluster, "vault", "10.77.3.1", tpm=False)
        vault.places = [disks.VARIABLE]
        yield vault.apply()


@contextlib.contextmanager
def stopped_keeper(vault):
    """No change is saved within this block."""
    keeper, = vault.helpers("cierzo-firmware")
    os.kill(keeper, signal.SIGSTOP)
    yield
    os.kill(keeper, signal.SIGCONT)


def test_a_guest_that_powers_off_keeps_its_last_change(vault):
    vault.wait_until_in_sync()
    pid = vault.pid()
    with stopped_keeper(vault):
        vault.write("before the power-off")
        appliances.run(vault.address, "(sleep 0.3; poweroff -f) </dev/null >/dev/null 2>&1 &")
        vault.cluster.wait_until(lambda: not os.path.exists(f"/proc/{pid}"), 30, "QEMU has ended")
    vault.check()


def test_the_last_change_follows_a_stopped_vm_to_another_host(vault):
    replica = vault.wait_until_in_sync()
    with stopped_keeper(vault):
        vault.write("before the stop")
        vault.agentctl("stop", vault.name)
    vault.agentctl("start", vault.name, "--to", replica.host.name)
    assert vault.primary() is replica.host
    vault.check()
