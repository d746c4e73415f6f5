"""The faults of the matrix.

A fault is a function of the round's Scene. If it leaves the victim out of the cluster, it returns
the function that brings the victim back. That is called when the clients are served again.
"""

import contextlib
import dataclasses
import functools
import os
import signal
import time

from harness import hardware
from harness.cluster import CommandFailed
from harness.replication import Instance
from harness.vms import qemu_pids_on
from harness.waiting import wait_until
from harness.writers import RecorderConnection

from ..history import Freeze
from .workload import REPLICATED_VM, SHARED

RESTART_SECONDS = 0.1  # RestartSec of agentd.service and libvirtd.service.
LOCK_LEASE_SECONDS = 20
SWITCH_OFF_SECONDS, LATE_PORT_SECONDS = 15, 5
HALF_WORKING_SECONDS = 45  # Long enough for a hung disk to count as failed.
TARGET_SECONDS = 60  # The operation may have to start a process before it can be killed.


def power_cut(scene):
    """The victim loses power. Its page cache survives."""
    scene.victim.power_cut()
    return lambda: scene.workload.boot(scene.victim)


def power_loss(scene):
    """The victim loses power, and with it whatever it has not synced."""
    scene.victim.power_loss()
    return lambda: scene.workload.boot(scene.victim)


def shutdown(scene):
    """The victim is shut down cleanly. A duration limits its time for live migrations."""
    options = ("--migrate-for", f"{scene.duration:.0f}s") if scene.duration else ()
    try:
        scene.cluster.shut_down(scene.victim, *options)
    except CommandFailed as failed:  # systemd would not care either.
        scene.notes.append(str(failed))
    return lambda: scene.workload.boot(scene.victim)


def _end_after_duration(scene, end):
    if not scene.duration:
        return end
    time.sleep(scene.duration)
    end()
    return None


def network_cut(scene):
    """All packets from and to the victim and its VMs are dropped for the duration."""
    scene.cluster.switch.cut_link(0, scene.victim.number)
    return _end_after_duration(scene, scene.cluster.switch.heal)


def switch_restart(scene):
    """The switch is off for the duration, and the victim's port returns after the others."""
    with hardware.silence(scene.cluster, scene.victim):
        with hardware.silence(scene.cluster):
            time.sleep(scene.duration or SWITCH_OFF_SECONDS)  # The length of the fault.
        time.sleep(LATE_PORT_SECONDS)  # The fault goes on for this port.


def half_working(fault, scene):
    """A fault of hardware.LASTING hits the victim for the duration.

    It cannot last until the clients are served: most of these faults let some writes pass, and a VM
    may have to wait for a hung disk.
    """
    if fault is hardware.cut_path:  # The administrator's host must reach every leader.
        fault = functools.partial(fault, peer=next(
            host for host in scene.cluster.hosts if host not in (scene.victim, scene.admin.host)))
    with fault(scene.cluster, scene.victim):
        end = time.monotonic() + (scene.duration or HALF_WORKING_SECONDS)
        while time.monotonic() < end:
            scene.cluster.restart_ended_agents()
            time.sleep(RESTART_SECONDS)  # As long as systemd waits before a restart.


def freeze(scene):
    """All processes of the victim are stopped for the duration.

    A file server takes a frozen client's locks away, but the kernel that these hosts share does
    not. The host of the shared disk therefore continues at the latest when that would happen.
    """
    if not scene.duration and f"{SHARED}-vm-1" in qemu_pids_on(scene.victim):
        scene.duration = LOCK_LEASE_SECONDS
    record = Freeze(scene.victim.name, time.monotonic())
    scene.workload.freezes.append(record)
    scene.victim.freeze()

    def thaw():
        record.thaw = time.monotonic()
        scene.victim.thaw()
        record.thawed = time.monotonic()
    return _end_after_duration(scene, thaw)


def agent_kill(scene):
    """The victim's agent is killed, and restarted as by systemd."""
    scene.victim.stop("agentd", signal.SIGKILL)
    time.sleep(RESTART_SECONDS)
    scene.cluster.start_agent(scene.victim)


def libvirtd_kill(scene):
    """The victim's libvirtd is killed, and restarted as by systemd."""
    scene.victim.stop("libvirtd", signal.SIGKILL)
    time.sleep(RESTART_SECONDS)
    scene.victim.start_libvirtd()


def _hit_process(scene, what, find, hit):
    """Calls `hit(name, pid)` for one of the processes that `find(host)` maps VM names to.

    The victim's processes come first, and among them those of the round's service.
    """
    def hit_one():
        found = [(host, name, pid) for host in scene.cluster.hosts if host.powered
                 for name, pid in sorted(find(host).items())]
        found.sort(key=lambda row: (row[0] is not scene.victim,
                                    not row[1].startswith(scene.service)))
        for host, name, pid in found:
            with contextlib.suppress(OSError):  # The process has ended, or its guest is booting.
                hit(name, pid)
                return f"the fault hit {what} of {name} on {host.name}"
        return None
    scene.notes.append(wait_until(hit_one, TARGET_SECONDS, f"{what} of a VM can be hit", poll=0.02))


def _kill(_name, pid):
    os.kill(pid, signal.SIGKILL)


def qemu_kill(scene):
    """A QEMU process is killed. It may be a standby, or the destination of a live migration."""
    _hit_process(scene, "QEMU", qemu_pids_on, _kill)


def replica_kill(scene):
    """The server of a replica is killed."""
    servers = Instance(scene.cluster, REPLICATED_VM).servers
    _hit_process(scene, "the replica server",
                 lambda host: {REPLICATED_VM: pid for pid in servers(host)}, _kill)


def guest_hang(scene):
    """The kernel of a guest that serves panics, and does not reboot."""
    def panic(name, _pid):
        with RecorderConnection(scene.workload.clients[name].address, 0.25, 5) as connection:
            connection.ask("panic", "-")
    _hit_process(scene, "the guest", qemu_pids_on, panic)


@dataclasses.dataclass(frozen=True)
class Fault:
    """A column of the matrix. A `timed` fault has a duration. A `sudden` one takes no time."""

    inject: object
    timed: bool = False
    sudden: bool = True


FAULTS = {
    "power_cut": Fault(power_cut),
    "power_loss": Fault(power_loss),
    "shutdown": Fault(shutdown, timed=True, sudden=False),
    "network_cut": Fault(network_cut, timed=True),
    "freeze": Fault(freeze, timed=True),
    "agent_kill": Fault(agent_kill),
    "libvirtd_kill": Fault(libvirtd_kill),
    "qemu_kill": Fault(qemu_kill),
    "replica_kill": Fault(replica_kill),
    "guest_hang": Fault(guest_hang),
    "switch_restart": Fault(switch_restart, timed=True),
    **{name: Fault(functools.partial(half_working, fault), timed=True)
       for name, fault in hardware.LASTING.items()},
}
