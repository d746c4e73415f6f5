"""One VM under KVM starts, is fenced and resumed, migrates, grows and fails over.

The tests share the VM, which has a replicated disk, and run in this order.
"""

import time

import pytest

from harness.cluster import AGENT_PORT
from harness.guard_memory import paused, runs
from harness.network import run
from harness.sizes import Elastic
from harness.writers import RECORDER_IMAGE, RecordWriter
from kvm_cluster import HOST_LEASE, KvmCluster, assert_runs_under_kvm, migrate

ADDRESS = "10.77.9.1"
PAUSE_SECONDS = 30
CLOCK_SECONDS = 5  # The allowed error of the guest's clock.


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    """The running cluster."""
    with KvmCluster() as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module", name="vm")
def vm_fixture(cluster):
    """The VM, once it is running."""
    vm = Elastic(cluster, "db", ADDRESS, image=RECORDER_IMAGE)
    del vm.role["volumes"]
    return vm.apply()


def guest_clock(vm, command):
    """Returns the least and the greatest offset from our time of day that a reading allows."""
    before = time.time()
    reading = float(vm.shell(command).split()[0])
    return reading - time.time(), reading - before


def is_on_time(vm):
    """True if the guest's time of day is right."""
    least, greatest = guest_clock(vm, "date +%s")
    return least < CLOCK_SECONDS and greatest > -CLOCK_SECONDS


def pause_and_resume(cluster, vm, seconds):
    """Disconnects the agents until the VM has been paused for `seconds`."""
    process, incarnation = vm.pid(), vm.row()["incarnation"]
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        # The replica stays reachable. Otherwise QEMU could pause the VM before the guard does.
        for end in ("sport", "dport"):
            run("nft", f"add rule bridge cuts pair tcp {end} {AGENT_PORT} drop")
        began = time.monotonic()
        try:
            cluster.wait_until(lambda: paused(process), 30, "the guard has paused the VM")
            assert time.monotonic() - began > HOST_LEASE / 2, "the lease has not expired yet"
            time.sleep(seconds)
            assert paused(process)
        finally:
            cluster.switch.heal()
        cluster.wait_until(lambda: runs(process), 30, "the VM is resumed")
        assert writer.missing() == []
        assert writer.longest_stall(began) > seconds
    vm.wait_until_in_sync()
    assert vm.pid() == process and vm.row()["incarnation"] != incarnation


def test_the_agent_finds_kvm_and_starts_a_guest_with_it(vm):
    assert_runs_under_kvm(vm)
    assert "<cpu mode='custom'" in vm.primary().virsh("dumpxml", vm.name)
    vm.wait_until_in_sync()


def test_a_fenced_guest_resumes_with_the_right_time(cluster, vm):
    """kvm-clock counts the pause. The time of day is wrong before, to show that it is set too."""
    boot = vm.boot_id()
    vm.shell("date -s @$(($(date +%s) - 3600))")
    assert not is_on_time(vm)
    least, _ = guest_clock(vm, "cat /proc/uptime")
    pause_and_resume(cluster, vm, PAUSE_SECONDS)
    assert vm.boot_id() == boot
    assert guest_clock(vm, "cat /proc/uptime")[1] > least - CLOCK_SECONDS
    assert is_on_time(vm)


def test_a_live_migration_keeps_the_guest_its_clock_and_its_writes(cluster, vm):
    boot, replica = vm.boot_id(), vm.wait_until_in_sync()
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        migrate(vm, replica.host)
        assert writer.missing() == []
    assert vm.boot_id() == boot
    assert_runs_under_kvm(vm)
    assert is_on_time(vm)


def test_memory_and_cpus_grow_without_a_restart(vm):
    process, memory = vm.pid(), vm.memory_mib()
    vm.apply(vm_mem="384M", vm_ncpu=2)
    assert (vm.pid(), vm.cpus(), vm.memory_mib()) == (process, 2, memory + 128)
    assert_runs_under_kvm(vm, cpus=2)


def test_the_replica_takes_over_with_every_acknowledged_write(cluster, vm):
    boot, cpus, replica = vm.boot_id(), vm.cpus(), vm.wait_until_in_sync()
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        vm.primary().power_cut()
        assert vm.primary() is replica.host
        assert writer.missing() == []
    assert vm.boot_id() != boot
    assert_runs_under_kvm(vm, cpus=cpus)
