"""A guest that hangs is reset, and one that only looks hung is left alone.

The tests share one VM with a replicated disk, and run in order.
"""

import json
import os
import signal

import pytest

from harness import samples
from harness.replication import Instance
from harness.webhook import cluster_with_webhook
from harness.writers import RecordWriter, recorder_images, recorder_manifest

NAME, ADDRESS = "db-vm-1", "10.77.1.20"
HANG_TIMEOUT = 5
# Longer than the detection of a silent guest agent, the next ARP probe and HANG_TIMEOUT together.
SILENT_SECONDS = 28
PANIC = "echo 0 >/proc/sys/kernel/panic; echo c >/proc/sysrq-trigger"
ARP_IGNORE = "/proc/sys/net/ipv4/conf/all/arp_ignore"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


@pytest.fixture(scope="module", name="cluster")
def three_hosts():
    """The cluster with the resource `db`. `notified` has the titles of its notifications."""
    with cluster_with_webhook(images=recorder_images()) as (created, url, titles):
        created.notified = titles
        created.agentctl(created.leader(), "notify", "add", "hook", url)
        samples.apply(created, created.leader(), recorder_manifest(
            "db", ADDRESS, stateful=True, start="true", hang_timeout=f"{HANG_TIMEOUT}s",
            health_check={"run": "true", "interval": "1s"}))
        yield created


def run_detached(vm, script):
    """Starts a script in the guest that outlives the guest agent."""
    samples.ManagedVm(vm.primary(), NAME).agent(
        "guest-exec", path="/usr/bin/setsid",
        arg=["sh", "-c", f"(sleep 0.3; {script}) </dev/null >/dev/null 2>&1 &"])


def resets(cluster):
    """The leader's events about resets of the VM."""
    return [event["message"] for event in cluster.events(cluster.leader())
            if event["message"].startswith(f"reset {NAME}")]


def test_a_guest_whose_kernel_has_panicked_serves_again_with_its_data(cluster):
    vm = Instance(cluster, NAME)
    replica, pid = vm.wait_until_in_sync(), vm.pid()
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        run_detached(vm, PANIC)
        cluster.wait_until(lambda: resets(cluster), 60, "the guest is reset", poll=1)
        assert writer.missing() == []
    assert "no sign of life" in resets(cluster)[0]
    cluster.wait_until(lambda: any("its guest hangs" in title for title in cluster.notified), 30,
                       "the reset is notified")
    assert (vm.wait_until_in_sync(), vm.pid()) == (replica, pid), "a reset must not cost a resync"


def test_a_guest_that_suspends_to_idle_is_woken_with_its_memory(cluster):
    vm = Instance(cluster, NAME)
    vm.wait_until_in_sync()
    boot = vm.shell(BOOT_ID)
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        run_detached(vm, "echo mem >/sys/power/state && echo is awake >/dev/console")
        cluster.wait_until(lambda: "is awake" in samples.console(cluster, NAME), 45, "it wakes")
        samples.wait_for_state(cluster, "db", "running")
        assert writer.missing() == []
    assert vm.shell(BOOT_ID) == boot


def test_a_vm_whose_qemu_process_hangs_serves_again_with_its_data(cluster):
    vm = Instance(cluster, NAME)
    vm.wait_until_in_sync()
    pid = vm.pid()
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        os.kill(pid, signal.SIGSTOP)
        cluster.wait_until(lambda: vm.pid() != pid, 60, "the VM is restarted", poll=1)
        assert writer.missing() == []


@pytest.mark.parametrize("silence, resume", [
    # A crash dump: nothing answers, but the disk is busy.
    (f"killall -STOP qemu-ga; for _ in $(seq {SILENT_SECONDS}); do date >/data/dump; sync; sleep 1; done",
     "killall -CONT qemu-ga"),
    # A slow shutdown: the guest agent has ended, and nothing else happens.
    (f"chmod -x /usr/sbin/qemu-ga; killall qemu-ga; sleep {SILENT_SECONDS}",
     "chmod +x /usr/sbin/qemu-ga"),
    # It answers nothing, but sends packets.
    (f"killall -STOP qemu-ga; echo 8 >{ARP_IGNORE}; ip link set eth0 up; ping -w {SILENT_SECONDS} 10.77.1.99",
     f"echo 0 >{ARP_IGNORE}; killall -CONT qemu-ga"),
], ids=["crash dump", "shutdown", "packets"])
def test_a_silent_guest_that_is_busy_is_not_reset(cluster, silence, resume):
    vm = Instance(cluster, NAME)
    vm.wait_until_in_sync()
    boot, before = vm.shell(BOOT_ID), resets(cluster)
    run_detached(vm, f"ip link set eth0 down; {silence}; {resume}; ip link set eth0 up")
    samples.wait_for_state(cluster, "db", "degraded")
    vm.wait_until_in_sync()
    assert (vm.shell(BOOT_ID), resets(cluster)) == (boot, before)


def test_a_guest_that_hangs_before_its_migration_is_reset_on_its_new_host(cluster):
    vm = Instance(cluster, NAME)
    vm.wait_until_in_sync()
    home, before = vm.primary(), len(resets(cluster))
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        run_detached(vm, PANIC)
        cluster.wait_until(lambda: "Kernel panic" in samples.console(cluster, NAME)[-4000:], 10,
                           "the kernel panics")
        cluster.agentctl(cluster.leader(), "host", "drain", home.name, "--no-wait")
        cluster.wait_until(lambda: len(resets(cluster)) > before, 60, "the guest is reset", poll=1)
        assert writer.missing() == []
    assert f" on {home.name}" not in resets(cluster)[-1]
    cluster.agentctl(cluster.leader(), "host", "undrain", home.name)


def test_a_slow_shutdown_is_not_cut_off(cluster):
    vm = Instance(cluster, NAME)
    vm.wait_until_in_sync()
    vm.shell("sed -i '2i sleep 35; echo saved >/data/late' /etc/rc.shutdown")
    output = cluster.agentctl(cluster.leader(), "stop", "db", seconds=90)
    assert "destroyed" not in output
    cluster.agentctl(cluster.leader(), "start", "db", seconds=samples.BOOT_SECONDS)
    assert vm.shell("cat /data/late") == "saved"


def test_a_panic_that_the_guest_reports_ends_the_vm_at_once(cluster):
    """The example guests have no pvpanic driver, so the test writes to the device's port."""
    samples.apply(cluster, cluster.leader(), json.dumps({"generic": {"dog": {
        "ensure": "running", "vm_mem": "128 MiB", "watchdog": True,
        "vm": {"ip": "10.77.1.21", "image": "mini.qcow2", "start": "true", "stateful": False}}}}))
    vm = Instance(cluster, "dog-vm-1")
    assert vm.shell("grep -l 0x25ab /sys/bus/pci/devices/*/device"), "the guest sees an i6300esb"
    pid = vm.pid()
    vm.primary().virsh("qemu-monitor-command", "--hmp", vm.name, "o /b 0x505 1")
    cluster.wait_until(lambda: vm.pid() != pid, 20, "the VM is restarted")
