"""Pure functions that analyze the output of watch.py. Times are seconds of the monotonic clock."""

import dataclasses
import json

from . import watch

GUARD_DELAY = 0.05  # The guard's maximum delay after a thaw, as docs/safety.md assumes.


@dataclasses.dataclass
class VmProcess:
    """The QEMU process of the VM `name` on `host`. `gone` is None while it exists."""

    name: str
    host: str
    pid: int
    seen: float
    gone: float = None
    pauses: list = dataclasses.field(default_factory=list)  # [from, to]; to is None while paused

    def lives(self, at):
        """True if the process existed at the time `at`."""
        return self.seen <= at and (self.gone is None or self.gone > at)

    def silent_since(self, at):
        """Returns since when the VM had been paused or dead at `at`, or None if it was running."""
        if self.gone is not None and self.gone <= at:
            paused = self.pauses and self.pauses[-1][1] is None and self.pauses[-1][0]
            return paused or self.gone
        for begin, end in self.pauses:
            if begin <= at and (end is None or end > at):
                return begin
        return None


@dataclasses.dataclass
class Freeze:
    """A frozen host. Continuing its processes lasted from `thaw` until `thawed`."""

    host: str
    begin: float
    thaw: float = None
    thawed: float = None


@dataclasses.dataclass
class History:
    """Everything that the watcher has recorded."""

    vm_processes: list
    duplicates: list  # (at, name, hosts)
    polls: int = 0
    longest_gap: float = 0.0
    late: int = 0


def read(lines, host_of):
    """Parses the watcher's lines. `host_of` maps a PID namespace to its host's name."""
    live, vm_processes, duplicates = {}, [], []
    history = History(vm_processes, duplicates)
    for line in lines:
        row = json.loads(line)
        at, what = row["at"], row["what"]
        if what == "seen":
            live[row["pid"]] = VmProcess(row["name"], host_of[row["namespace"]], row["pid"], at)
            vm_processes.append(live[row["pid"]])
        elif what == "gone":
            live.pop(row["pid"]).gone = at
        elif what == "paused":
            live[row["pid"]].pauses.append([at, None])
        elif what == "runs":
            live[row["pid"]].pauses[-1][1] = at
        elif what == "duplicate":
            duplicates.append((at, row["name"], sorted(live[pid].host for pid in row["pids"])))
        elif what == "late":
            history.late += 1
        elif what == "end":
            history.polls, history.longest_gap = row["polls"], row["longest"]
    return history


def violations(history, freezes):
    """Returns (name, hosts, from, to) for each VM that ran unpaused on two hosts.

    An overlap is allowed during a thaw, which continues one process at a time, and for GUARD_DELAY
    after it.
    """
    def excused(at, hosts):
        return any(freeze.host in hosts and freeze.thaw is not None and freeze.thaw <= at
                   and (freeze.thawed is None
                        or at <= freeze.thawed + GUARD_DELAY + watch.POLL_INTERVAL)
                   for freeze in freezes)
    found = {}
    for at, name, hosts in history.duplicates:
        if not excused(at, hosts):
            row = found.setdefault((name, tuple(hosts)), [at, at])
            row[1] = at
    return [(name, list(hosts), begin, end) for (name, hosts), (begin, end) in found.items()]


def after_thaw(history, freezes):
    """Returns for each VM that ran twice within 1 s of a thaw how long after the thaw it did."""
    found = {}
    for at, name, hosts in history.duplicates:
        for freeze in freezes:
            if freeze.host in hosts and freeze.thaw is not None and 0 <= at - freeze.thaw < 1:
                key = (name, freeze.host, freeze.thaw)
                found[key] = max(found.get(key, 0.0), at - freeze.thaw)
    return list(found.values())


def false_pauses(history, freezes):
    """Returns the duration of each pause after which the VM resumed, except on frozen hosts."""
    def frozen(process, begin):
        return any(freeze.host == process.host and freeze.begin <= begin
                   and (freeze.thawed is None or begin <= freeze.thawed) for freeze in freezes)
    return [end - begin for process in history.vm_processes for begin, end in process.pauses
            if end is not None and not frozen(process, begin)]


def replacements(history, losses):
    """Returns two durations for each failover: from the fault to the start of the new process, and
    from the moment when the old process stopped running to that start.

    `losses` has the (time, host, end of the round) of each fault.
    """
    found = []
    for at, host, until in losses:
        for old in [process for process in history.vm_processes if process.host == host
                    and process.lives(at)]:
            new = min((process for process in history.vm_processes if process.name == old.name
                       and process is not old and at < process.seen < until
                       and process.host != host),
                      key=lambda process: process.seen, default=None)
            if new is not None:
                silent = old.silent_since(new.seen)
                found.append((new.seen - at, None if silent is None else new.seen - silent))
    return found
