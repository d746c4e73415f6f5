"""Plays rounds on one cluster, and replaces it after a failed round. Progress goes to stderr."""

import concurrent.futures
import contextlib
import dataclasses
import itertools
import subprocess
import time
import traceback

from harness import hardware
from harness.cluster import BUILD
from harness.waiting import Timeout, wait_until

from ..run import log
from . import judge, report
from .faults import FAULTS
from .operations import OPERATIONS, Administrator
from .workload import REPLICATED_VM, Workload

ROUNDS_PER_CLUSTER = 50  # The clients' records would fill the guests' disks after about 200.
POLL_SECONDS = 0.2
SECOND_LOSS_SECONDS = 3  # Longer than a host lease.


@dataclasses.dataclass
class Result:
    """The result of a round. It has passed if `failures` is empty."""

    number: int
    round: object
    failures: list = dataclasses.field(default_factory=list)
    outages: dict = dataclasses.field(default_factory=dict)  # VM -> its longest, in seconds
    waited_for_host: bool = False  # The exception applied. That wait is not among the outages.
    in_operation: bool = False  # The fault hit before the operation had ended.
    took_over: bool = False  # After `crash` or `takeover`, the former standby is the VM.
    notes: list = dataclasses.field(default_factory=list)
    seconds: float = 0.0
    logs: str = ""


class Scene:
    """One round in progress. Operations and faults use its public attributes."""

    def __init__(self, workload, result, outage_max):
        self.workload, self.cluster = workload, workload.cluster
        self.service, self.duration = result.round.service, result.round.duration
        self.notes = result.notes
        self.hosts = self._name_hosts()
        self.victim = self.hosts[result.round.victim]
        self._lost = self.hosts["own"] if OPERATIONS[result.round.operation].loses_host else None
        self.admin = Administrator(self.cluster, next(
            host for host in self.cluster.hosts if host not in (self.victim, self._lost)))
        self.result, self._round, self._outage_max = result, result.round, outage_max
        self._since = {}  # VM -> the time from which its outages count
        self._rows_at_fault = []
        self._single_for = 0.0

    def _name_hosts(self):
        row = self.workload.rows(self.cluster.leader())[f"{self.service}-vm-1"]
        peer = ((row.get("replication") or {}).get("replica")
                or (row.get("standby") or {}).get("host"))
        hosts = sorted(self.cluster.hosts,
                       key=lambda host: (host.name != row["host"], host.name != peer))
        return dict(zip(("own", "peer", "third"), hosts))

    def play(self, executor):
        """Plays the round. Raises AssertionError at the first violation that ends it."""
        self.notes.append(", ".join(f"{key} is {host.name}" for key, host in self.hosts.items()))
        for row in self.cluster.status()["hosts"]:
            if row.get("degraded"):  # By an earlier round. It could neither lead nor get a VM.
                self.admin.insist("host", "undrain", row["name"])
        if self._round.leader:
            self.cluster.make_leader(self.victim)
        elif self._lost:
            self.cluster.make_leader(self._lost)
        elif self.cluster.leader() is self.victim:
            self.cluster.make_leader(self.admin.host)
        steps = OPERATIONS[self._round.operation].steps(self)
        next(steps)
        self.wait_until_settled()
        operation = executor.submit(self._operate, steps)
        self._wait_for_the_fault()
        bring_back = self._inject(operation)
        self._wait_until_served(operation, victim_is_away=bool(bring_back))
        if bring_back:
            bring_back()
        if self.result.waited_for_host:
            self._since[REPLICATED_VM] = time.monotonic()
            self._wait_until_served(operation)
        next(steps, None)
        self.wait_until_settled()
        self._wait_until_served(operation)
        for name, client in self.workload.clients.items():
            if lost := client.lost():
                self.result.failures.append(
                    f"{name} lost {len(lost)} acknowledged writes, from {lost[0]} to {lost[-1]}")

    def _operate(self, steps):
        began = time.monotonic()
        next(steps)
        self.notes.append(f"the operation took {time.monotonic() - began:.1f} s")

    def row(self, name):
        """Waits for a leader, and returns an instance's row in its status."""
        return wait_until(lambda: self.workload.rows(self.admin.host)[name], 30,
                          "a leader answers", poll=0.02)

    def _wait_for_the_fault(self):
        """Waits for the round's delay, and measures how long the disk has then had one copy."""
        if self._lost:
            wait_until(lambda: not self._lost.powered and any(
                row["state"] == "lost" for row in self.cluster.status(self.admin.host)["hosts"]),
                30, f"{self._lost.name} is lost", poll=0.02)
        redundant_at = began = time.monotonic()
        while (left := began + self._round.delay - time.monotonic()) > 0:
            time.sleep(min(left, 0.5))
            if left > 0.5 and not judge.has_one_copy(self.row(REPLICATED_VM)):
                redundant_at = time.monotonic()
        self._single_for = time.monotonic() - redundant_at

    def _inject(self, operation):
        fault = FAULTS[self._round.fault]
        self._rows_at_fault.append(self.row(REPLICATED_VM))
        self.result.in_operation = not operation.done()
        self._since = dict.fromkeys(self.workload.clients, time.monotonic())
        self.notes.append(f"the fault began at {report.time_of_day()}")
        if self._lost and self._round.fault in hardware.LASTING:
            self.duration = self.duration or SECOND_LOSS_SECONDS
        bring_back = fault.inject(self)
        if bring_back and self._lost:  # One of three hosts has no quorum, and can heal nothing.
            time.sleep(SECOND_LOSS_SECONDS)
            bring_back()
            return None
        # The operation may have given the replica up since the first look. A host that is shutting
        # down can do that too, which must not count.
        if bring_back and fault.sudden:
            self._rows_at_fault.append(self.row(REPLICATED_VM))
        return bring_back

    def _may_wait_for_host(self):
        operation = OPERATIONS[self._round.operation]
        allowed = operation.window if self.service in operation.resyncs else 0
        return judge.may_wait_for_host(allowed, self._single_for, self._rows_at_fault,
                                       self.row(REPLICATED_VM), self.victim.name)

    def _supervise(self):
        """Stands in for systemd, updates the outages, and ends the round if one is too long."""
        self.cluster.restart_ended_agents()
        now, outages = time.monotonic(), self.result.outages
        for name, since in self._since.items():
            outages[name] = round(
                judge.longest_outage(self.workload.clients[name].times(), since, now), 1)
        if down := [name for name, seconds in outages.items() if seconds > self._outage_max]:
            rows = self.workload.rows(self.admin.host)
            raise AssertionError("; ".join(
                f"{name} did not serve for {self._outage_max:g} s, and is "
                + (f"{rows[name]['state']}: {rows[name]['reason']}" if name in rows else "unlisted")
                for name in down))

    def _wait_until_served(self, operation, victim_is_away=False):
        """Waits until the operation has ended and every VM has then acknowledged a new write.

        While the victim is away, the guarantee's exception ends the wait too.
        """
        def unserved(since):
            # The first reply may have been on its way already.
            return {name for name, client in self.workload.clients.items()
                    if client.times()[-2] < since}
        began, ended = time.monotonic(), None
        while True:  # The operation's commands time out, and _supervise limits the outages.
            self._supervise()
            if ended is None and operation.done():
                operation.result()
                ended = time.monotonic()
            if ended is not None and not unserved(ended):
                return
            is_last = unserved(max(began, time.monotonic() - 1)) == {REPLICATED_VM}
            if victim_is_away and is_last and self._may_wait_for_host():
                self.result.waited_for_host = True
                return
            time.sleep(POLL_SECONDS)

    def wait_until_settled(self):
        """Waits until all hosts are online, all VMs run, and replicas and standbys are ready."""
        problems = ["no agent answers"]

        def settled():
            self._supervise()
            problems[:] = self.workload.unsettled(self.admin.host)
            return not problems
        try:
            wait_until(settled, self._outage_max, "the cluster is at rest", poll=POLL_SECONDS)
        except Timeout as timeout:
            raise AssertionError(f"{timeout}: {'; '.join(problems)}") from None


class Matrix(contextlib.AbstractContextManager):
    """Plays rounds. `images` is the result of recorder_images().

    Either all of its rounds have standbys, or none.
    """

    def __init__(self, images, programs=BUILD / "bin", outage_max=judge.OUTAGE_MAX):
        self._images, self._programs, self._outage_max = images, programs, outage_max
        self._workload = None
        self._played = 0

    def __exit__(self, *_):
        if self._workload is not None:
            self._workload.close()
            self._workload = None

    def play(self, number, this, logs):
        """Plays the Round `this`, and returns its Result. A failure saves the logs in `logs`."""
        result, began, scene = Result(number, this), time.monotonic(), None
        log(f"round {number}: {this.options()}")
        with concurrent.futures.ThreadPoolExecutor(1) as executor:
            try:
                if self._workload is None:
                    self._workload = Workload(self._images, self._programs, this.standby)
                    self._played = 0
                    self._workload.start()
                scene = Scene(self._workload, result, self._outage_max)
                scene.play(executor)
            except AssertionError as violation:
                result.failures.append(str(violation))
            except (OSError, RuntimeError, subprocess.SubprocessError):
                if self._workload is None:  # The harness cannot run here.
                    raise
                result.failures.append(traceback.format_exc())
            result.notes += scene.admin.errors if scene else []
            result.failures += self._workload.duplicates(began)
            if result.failures:
                result.logs = str(logs)
                self._workload.save_logs(logs)
                (logs / "round.txt").write_text("\n".join(report.details(result)) + "\n", "utf-8")
        self._played += 1
        # The agents remember a host that half worked, which would be a second fault in later rounds.
        if result.failures or self._played == ROUNDS_PER_CLUSTER or this.fault in hardware.LASTING:
            self.__exit__()
        result.seconds = round(time.monotonic() - began, 1)
        log(f"  {report.summary(result)}")
        return result

    def play_all(self, numbered_rounds, logs, seconds=None):
        """Plays (number, Round) pairs, and returns the Results. No round begins after `seconds`."""
        began = time.monotonic()
        in_time = itertools.takewhile(
            lambda _: seconds is None or time.monotonic() - began < seconds, numbered_rounds)
        return [self.play(number, this, logs / f"round-{number}") for number, this in in_time]
