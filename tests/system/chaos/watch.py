"""Polls the QEMU processes of all hosts every few milliseconds, and records changes until SIGTERM.

    python3 -m chaos.watch FILE [VM...]

It is a separate process, so that the test cannot delay it. Each line of FILE is a JSON object with
the monotonic time `at` in seconds and one of these values of `what`:

  seen, gone      QEMU started or exited; `name` is the VM, `namespace` its host's PID namespace
  paused, runs    the process entered or left state T
  duplicate       two unpaused processes have the same name; repeated at every poll
  late            the gap between two polls, `seconds`, exceeded LATE
  end             the number of `polls`, and the `longest` gap in seconds

A VM whose vCPUs libvirt has paused or not yet started counts as running. This is stricter than the
guarantee. Only the destination of a live migration does not count until its guest has run. The
named VMs have standbys. A process of theirs counts once it has opened a volume or sent a frame.
"""

import contextlib
import json
import os
import signal
import sys
import time

from harness.vms import domain_of, has_run, is_connected

POLL_INTERVAL = 0.005
LATE = 0.025
# Any process can exec QEMU. Processes older than YOUNG seconds are polled less often.
YOUNG = 2.0
OTHERS_EVERY = 0.05


PF_EXITING = 0x4  # linux/sched.h
KILLED = 1 << (signal.SIGKILL - 1)


def state_of(pid):
    """Returns the (state, start time in ticks) of a process, or None if it has exited.

    A stopped QEMU that is killed has state R for about 60 ms while its memory is freed. It executes
    no guest code then, so a process that is exiting or has SIGKILL pending counts as exited.
    """
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return None
    if fields[0] in "ZX" or int(fields[6]) & PF_EXITING or int(fields[28]) & KILLED:
        return None
    return fields[0], int(fields[19])


class Poller:
    """Compares each poll with the previous one, and emits the changes."""

    def __init__(self, emit, with_standby=()):
        self._emit = emit
        self._with_standby = with_standby
        self._connected = set()  # (pid, start time)
        self._live = {}  # (pid, start time) -> [name, paused]
        self._others = {}  # pid of another process -> when it was first seen
        self._others_next = 0.0

    def __call__(self, now):
        for (pid, started), row in list(self._live.items()):
            state = state_of(pid)
            if state is None or state[1] != started:
                self._emit(now, "gone", pid=pid, name=row[0])
                del self._live[(pid, started)]
            elif (state[0] in "Tt") != row[1]:
                row[1] = not row[1]
                self._emit(now, "paused" if row[1] else "runs", pid=pid, name=row[0])
        self._find(now)
        self._compare(now)

    def _find(self, now):
        known = {pid for pid, _ in self._live}
        listed = {int(entry) for entry in os.listdir("/proc") if entry.isdigit()} - known
        self._others = {pid: self._others.get(pid, now) for pid in listed}
        full_scan = now >= self._others_next
        if full_scan:
            self._others_next = now + OTHERS_EVERY
        for pid, since in self._others.items():
            if full_scan or now - since < YOUNG:
                self._take(now, pid)

    def _take(self, now, pid):
        name = domain_of(pid)
        state = state_of(pid) if name else None
        if state is None:
            return
        try:
            namespace = os.readlink(f"/proc/{pid}/ns/pid")
        except OSError:
            return
        self._live[(pid, state[1])] = [name, state[0] in "Tt"]
        self._emit(now, "seen", pid=pid, name=name, namespace=namespace)
        if state[0] in "Tt":
            self._emit(now, "paused", pid=pid, name=name)

    def _is_standby(self, name, process):
        if name not in self._with_standby:
            return False
        with contextlib.suppress(OSError):  # A descriptor was closed. The next poll decides.
            if process not in self._connected and is_connected(process[0]):
                self._connected.add(process)
        return process not in self._connected

    def _compare(self, now):
        names = {}
        for (pid, started), (name, paused) in self._live.items():
            if not paused and not self._is_standby(name, (pid, started)):
                names.setdefault(name, []).append((pid, started))
        for name, vm_processes in names.items():
            # The first process may have been stopped before the second was read, so check again.
            if len(vm_processes) > 1 and all(runs_now(pid, started)
                                             for pid, started in vm_processes):
                self._emit(now, "duplicate", name=name, pids=[pid for pid, _ in vm_processes])


def runs_now(pid, started):
    """True if the process exists, is not stopped, and does not wait for a live migration."""
    try:
        if not has_run(pid):
            return False
    except OSError:  # The process or one of its threads has exited. The next poll decides.
        return False
    state = state_of(pid)
    return state is not None and state[1] == started and state[0] not in "Tt"


def main(path, *with_standby):
    """Polls until SIGTERM."""
    over = []
    signal.signal(signal.SIGTERM, lambda *_: over.append(True))
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except PermissionError:  # For example in a container. The report shows the resulting gaps.
        os.nice(-15)
    with open(path, "w", encoding="utf-8", buffering=1) as file:
        def emit(at, what, **more):
            print(json.dumps({"at": round(at, 4), "what": what, **more}), file=file)
        poller = Poller(emit, with_standby)
        polls, longest, before = 0, 0.0, time.monotonic()
        while not over:
            now = time.monotonic()
            if now - before > LATE:
                emit(now, "late", seconds=round(now - before, 4))
            longest = max(longest, now - before)
            poller(now)
            polls += 1
            before = now
            time.sleep(max(0.0, POLL_INTERVAL - (time.monotonic() - now)))
        emit(time.monotonic(), "end", polls=polls, longest=round(longest, 4))


if __name__ == "__main__":
    main(*sys.argv[1:])
