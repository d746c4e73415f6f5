"""The operations of the matrix.

An operation is a generator. It prepares the cluster up to its first `yield`, runs while the fault
hits up to the second, and then takes back what would hinder the next round. The fault may make a
command fail. That is no finding, because only the clients judge.
"""

import contextlib
import dataclasses
import json
import math
import os
import signal
import subprocess
import time

from harness.cluster import NO_LEADER, CommandFailed
from harness.vms import qemu_pids_on
from harness.waiting import Timeout, wait_until

from .judge import WINDOW_MAX
from .workload import ADDRESSES, REPLICATED, SHARED, STATELESS, Backup

WAIT_SECONDS = 30  # The administrator waits this long for the effect of a command.


class Administrator:
    """Runs agentctl on `host`, which the fault spares. `errors` has the failed commands' output."""

    def __init__(self, cluster, host):
        self.host = host
        self.errors = []
        self._cluster = cluster

    def _agentctl(self, *words):
        try:
            return self._cluster.agentctl(self.host, *words, seconds=2 * WAIT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise RuntimeError(str(error)) from error

    def attempt(self, *words):
        """Runs a command that waits for its effect. Returns its output, or None if it fails.

        The command is repeated only while there is no leader.
        """
        def answered():
            try:
                return [self._agentctl(*words, "--timeout", WAIT_SECONDS)]
            except RuntimeError as error:
                if isinstance(error, CommandFailed) and error.status == NO_LEADER:
                    raise
                self.errors.append(str(error))
                return [None]
        return wait_until(answered, WAIT_SECONDS, f"a leader answers `agentctl {words[0]}`")[0]

    def insist(self, *words):
        """Repeats an idempotent command until it succeeds."""
        wait_until(lambda: [self._agentctl(*words)], WAIT_SECONDS,
                   f"`agentctl {words[0]}` succeeds")


def drain(scene):
    """Drains the service's host."""
    yield
    scene.admin.attempt("host", "drain", "--yes", scene.hosts["own"].name)
    yield
    scene.admin.insist("host", "undrain", scene.hosts["own"].name)


def _set_pool(scene, hosts):
    return scene.workload.manifest(scene.service, pool=[host.name for host in hosts])


def rebalance(scene):
    """Moves a VM of the service by the order of its pool: to the victim, if that has none."""
    used = {row["host"] for name, row in scene.workload.rows(scene.admin.host).items()
            if name.startswith(scene.service)}
    pool = sorted(scene.hosts.values(),
                  key=lambda host: (host.name in used, host is not scene.victim,
                                    host is scene.hosts["own"]))
    scene.admin.insist("apply", "--no-wait", _set_pool(scene, pool))
    yield
    scene.admin.attempt("rebalance", "--yes")
    yield
    scene.admin.insist("apply", "--no-wait", _set_pool(scene, []))


def update(scene):
    """Changes the service's memory, which causes a rolling update."""
    memory = None if scene.workload.changed(scene.service, "vm_mem") else "136 MiB"
    yield
    scene.admin.attempt("apply", scene.workload.manifest(scene.service, vm_mem=memory))
    yield


def _take_down_and_up(scene, down, up):
    yield
    scene.admin.attempt(*down)
    scene.admin.insist(*up, "--no-wait")
    scene.admin.attempt(*up)
    yield


def stop_start(scene):
    """Stops the service and starts it again."""
    return _take_down_and_up(scene, ("stop", scene.service), ("start", scene.service))


def scale(scene):
    """Scales the service in by one VM, and out again. A stateful VM must get its disk back."""
    count = len(ADDRESSES[scene.service])
    return _take_down_and_up(scene, ("scale", "--yes", scene.service, f"vm={count - 1}"),
                             ("scale", "--yes", scene.service, f"vm={count}"))


def resync(scene):
    """Removes the replica's host from the pool, so that the third host gets a new replica."""
    yield
    scene.admin.attempt("apply", _set_pool(scene, [scene.hosts["own"], scene.hosts["third"]]))
    yield
    scene.admin.insist("apply", "--no-wait", _set_pool(scene, []))


def _back_up(scene):
    began = time.monotonic()
    if output := scene.admin.attempt("--output", "json", "backup", "create", scene.service):
        scene.workload.backups[scene.service] = Backup(json.loads(output)["job"]["backup"], began)


def backup(scene):
    """Backs the service up. If that succeeds, the next restore puts the backup to the test."""
    scene.workload.add_repository()
    yield
    _back_up(scene)
    yield


def restore(scene):
    """Restores the service's latest backup in place."""
    workload, client = scene.workload, scene.workload.clients[f"{scene.service}-vm-1"]
    workload.add_repository()
    if scene.service not in workload.backups:
        _back_up(scene)
    assert scene.service in workload.backups, f"a backup without a fault failed: {scene.admin.errors}"
    client.expect_restore(workload.backups[scene.service].began)
    yield
    output = scene.admin.attempt("backup", "restore", "--yes", scene.service,
                                 "--id", workload.backups[scene.service].id)
    yield
    scene.wait_until_settled()
    client.wait_for_writes()
    client.forbid_restore()
    assert output is None or client.restored, "the restore succeeded, but the VM has its old disk"
    denied = any("No disk was replaced" in text for text in scene.admin.errors)
    if denied and scene.service != STATELESS:  # A failover also takes a stateless VM's mark away.
        assert not client.restored, "the restore replaced a disk, and said that it had not"


def _take_over(scene, end_vm):
    """Ends the service's first VM, and notes in the result whether its standby has replaced it."""
    name = f"{scene.service}-vm-1"
    client, peer = scene.workload.clients[name], scene.hosts["peer"]
    vm, standby = (qemu_pids_on(host)[name] for host in (scene.hosts["own"], peer))
    yield
    end_vm(vm)
    count = len(client.acknowledged) + 1  # One reply may have been on its way.
    with contextlib.suppress(Timeout):  # The round limits the outage.
        wait_until(lambda: len(client.acknowledged) > count, WAIT_SECONDS, f"{name} serves")
    yield
    scene.result.took_over = (qemu_pids_on(peer).get(name) == standby
                              and scene.row(name)["host"] == peer.name)


def crash(scene):
    """Kills the service's first VM."""
    def kill(pid):
        with contextlib.suppress(ProcessLookupError):  # The fault came first.
            os.kill(pid, signal.SIGKILL)
    return _take_over(scene, kill)


def takeover(scene):
    """Cuts the power of the service's host, which stays off until all clients are served."""
    yield from _take_over(scene, lambda _: scene.hosts["own"].power_cut())
    scene.workload.boot(scene.hosts["own"])


@dataclasses.dataclass(frozen=True)
class Operation:
    """A row of the matrix.

    `seconds` maps each service that the operation applies to to its usual duration without a fault.
    `window` is the time for which it may leave the replicated disk with one copy, if it acts on one
    of the services in `resyncs`. If it `loses_host`, its duration begins when that host is lost.
    """

    steps: object
    seconds: dict
    resyncs: tuple = (REPLICATED,)
    window: float = WINDOW_MAX
    needs_standby: bool = False
    loses_host: bool = False


# libvirt refuses to migrate the shared disk's VM, because the harness has no network file system.
# A drain restarts that VM after three attempts.
OPERATIONS = {
    # A drain also moves the VMs and the replicas of other services.
    "drain": Operation(drain, {REPLICATED: 3, SHARED: 20, STATELESS: 2}, tuple(ADDRESSES)),
    "rebalance": Operation(rebalance, {REPLICATED: 2, STATELESS: 0.7}),
    "update": Operation(update, {REPLICATED: 7, SHARED: 6, STATELESS: 20}),
    "stop_start": Operation(stop_start, {REPLICATED: 7, SHARED: 6, STATELESS: 7}),
    "scale": Operation(scale, {REPLICATED: 7, STATELESS: 6}),
    "resync": Operation(resync, {REPLICATED: 1}, ()),
    "backup": Operation(backup, {REPLICATED: 2.5, SHARED: 2.5, STATELESS: 3}, ()),
    "restore": Operation(restore, {REPLICATED: 11, SHARED: 10, STATELESS: 12}, window=math.inf),
    "crash": Operation(crash, {REPLICATED: 1.5, STATELESS: 1}, needs_standby=True),
    "takeover": Operation(takeover, {REPLICATED: 1, STATELESS: 0.5}, needs_standby=True,
                          loses_host=True),
}
