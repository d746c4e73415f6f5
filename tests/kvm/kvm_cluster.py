"""A cluster whose guests run under KVM, which may itself be emulated."""

import json
import pathlib

from harness.cluster import Cluster
from harness.waiting import SLOWDOWN
from harness.writers import RECORDER_IMAGE, recorder_images

HOST_LEASE = 3 * SLOWDOWN  # Seconds.
TIMING = (f"heartbeat: {200 * SLOWDOWN}ms, leader_lease: {SLOWDOWN}s, host_lease: {HOST_LEASE}s, "
          f"answer_timeout: {25 * SLOWDOWN}ms, guard_delay: {50 * SLOWDOWN}ms")


class KvmCluster(Cluster):
    """Two hosts and a witness, whose agents have to find KVM by themselves."""

    def __init__(self):
        images = recorder_images()
        # Like any ordinary guest, the recorder chooses its own clock source.
        sidecar = images / f"{RECORDER_IMAGE}.yaml"
        settings = sidecar.read_text("utf-8")
        sidecar.write_text(settings.replace("clocksource=acpi_pm tsc=reliable", ""), "utf-8")
        super().__init__(hosts=3, witnesses=[3], images=images, timing=TIMING, accelerator="auto")


def migrate(vm, target):
    """Moves an Instance to the other host.

    Under emulation, the destination's QEMU may start more slowly than a migration's first attempt
    allows. `agentctl migrate` would fail then, while a drain allows more time at the next attempt.
    """
    cluster, source = vm.cluster, vm.primary()
    cluster.agentctl(source, "host", "drain", source.name, "--yes", "--no-wait")
    cluster.wait_until(lambda: vm.hosts() == [target], 120, "the VM has moved", poll=0.5)
    cluster.agentctl(source, "host", "undrain", source.name)


def assert_runs_under_kvm(vm, cpus=1):
    """Asks the host's kernel, QEMU and the guest of an Instance."""
    files = [str(file.resolve()) for file in pathlib.Path(f"/proc/{vm.pid()}/fd").iterdir()]
    assert sum("anon_inode:kvm-vcpu:" in file for file in files) == cpus
    reply = vm.primary().virsh("qemu-monitor-command", vm.name, '{"execute": "query-kvm"}')
    assert json.loads(reply)["return"]["enabled"]
    assert "kvm-clock" in vm.shell("cat /sys/devices/system/clocksource/*0/available_clocksource")
