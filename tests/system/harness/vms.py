"""The machines of a cluster as the kernel shows them: hypervisor processes, and a watcher of them.

Nothing here asks an agent or a libvirtd, so it says what is true while these are dead or wrong.
"""

import os
import pathlib
import threading
import time

QEMU = b"qemu-system-x86_64"
# Of 10 ms. A guest that runs has had more at once, an idle one within a second or so.
TICKS_TO_ARRIVE = 2
POLL_INTERVAL = 0.005  # Seconds. A domain lives for longer than that, also one that fails at once.


def domain_of(pid):
    """The name of the domain that this process runs; None where it is no hypervisor."""
    try:
        words = pathlib.Path("/proc", str(pid), "cmdline").read_bytes().split(b"\0")
    except OSError:
        return None
    if not words[0].endswith(QEMU):
        return None
    names = [word for word in words if word.startswith(b"guest=")]
    return names[0].decode().split("=")[1].split(",")[0] if names else None


def _started(pid):
    """When the process started, in ticks; None where it has ended, also when not yet reaped."""
    try:
        stat = pathlib.Path("/proc", str(pid), "stat").read_text(encoding="utf-8")
    except OSError:
        return None
    fields = stat.rpartition(")")[2].split()
    return None if fields[0] in "ZX" else int(fields[19])


def processes():
    """The ids of all processes."""
    return [int(entry) for entry in os.listdir("/proc") if entry.isdigit()]


def qemu_pids():
    """Name of the domain -> pid of its hypervisor, of every host (of two copies one)."""
    found = {pid: domain_of(pid) for pid in processes()}
    return {name: pid for pid, name in found.items() if name}


def qemu_pids_on(host):
    """The same of one host."""
    found = {pid: domain_of(pid) for pid in host.processes()}
    return {name: pid for pid, name in found.items() if name}


def has_run(pid):
    """Has the guest of this hypervisor ever run here? What comes from another host has not, until it
    is let run (rule 24): till then the threads of its processors have next to no time.
    """
    if "-incoming" not in arguments(pid):
        return True
    ticks = 0
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        words = (thread / "stat").read_text(encoding="utf-8")
        if "(CPU " in words:  # "CPU 0/KVM", "CPU 0/TCG"
            ticks += sum(int(field) for field in words.rpartition(")")[2].split()[11:13])
    return ticks > TICKS_TO_ARRIVE


def arguments(pid):
    """The command line of a hypervisor, as a list of words."""
    return pathlib.Path("/proc", str(pid), "cmdline").read_bytes().decode().split("\0")


def disks(pid):
    """The overlays a hypervisor has open, as (device, inode): a disk that was made anew is another,
    whatever its name.
    """
    found = set()
    for entry in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        if os.readlink(entry).endswith(".qcow2") and "/disks/" in os.readlink(entry):
            status = entry.stat()
            found.add((status.st_dev, status.st_ino))
    return found


class VmWatcher(threading.Thread):
    """Looks at all hypervisors every few milliseconds, from its start to `close`.

    `runs`: every hypervisor that ever lived, as (name, pid, start time); `doubles`: what must never
    be, two of one instance at one instant, but for one that arrives and has not run.
    """

    def __init__(self):
        super().__init__(daemon=True)
        self.runs = []
        self.duplicates = []
        self.polls = 0
        self._live = {}  # (pid, start time) -> name
        self._done = threading.Event()
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """Ends the watch."""
        self._done.set()
        self.join()

    def starts(self, name):
        """How often a hypervisor of this name was started."""
        return sum(1 for run in self.runs if run[0] == name)

    def live(self, prefix=""):
        """The names that live now and begin with `prefix`."""
        return {name for name in list(self._live.values()) if name.startswith(prefix)}

    def run(self):
        while not self._done.is_set():
            self._poll()
            time.sleep(POLL_INTERVAL)

    def _poll(self):
        # A process that was seen is the same one only as long as it started at the same time.
        live = {key: name for key, name in self._live.items() if _started(key[0]) == key[1]}
        known = {pid for pid, _ in live}
        for pid in processes():
            name = None if pid in known else domain_of(pid)
            started = _started(pid) if name else None
            if started is not None:
                live[(pid, started)] = name
                self.runs.append((name, pid, started))
        # What was listed may have ended while the rest was: only two that live *now* are two.
        names = {}
        for (pid, started), name in live.items():
            names.setdefault(name, []).append((pid, started))
        for name, candidates in names.items():
            if len(candidates) > 1 and self._are_duplicates(candidates):
                self.duplicates.append((name, candidates))
        self._live = live
        self.polls += 1


    @staticmethod
    def _are_duplicates(candidates):
        try:
            ran = [has_run(pid) for pid, _ in candidates]
        except OSError:  # One has ended since.
            return False
        return sum(ran) > 1 and all(_started(pid) == started for pid, started in candidates)


def state_files(host):
    """The entries of a host's disk and console directories, without the retention area."""
    state = host.directory / "cierzo" / "state"
    return [file for directory in ("disks", "console") for file in sorted((state / directory).glob("*"))
            if file != state / "disks" / "retained"]


def retained_files(host, instance="*"):
    """The disk files in a host's retention area: of one instance, or of all instances."""
    return sorted(host.directory.glob(f"cierzo/state/disks/retained/{instance}.*/disk.qcow2"))


def wait_until_clean(cluster, prefix, disks, seconds=60):
    """Waits until `leaks` finds nothing: libvirtd tidies up a moment after a hypervisor ended."""
    cluster.wait_until(lambda: leaks(cluster, prefix, disks) == [], seconds,
                    f"only the disks of {sorted(disks)} are left of {prefix}*")


def leaks(cluster, prefix, disks):
    """What hosts with power have of domains whose names begin with `prefix`, and should not.

    `disks` are the names whose disks may be there. Domains and taps without a hypervisor, disks,
    files that were being made and consoles of others: a list of words, empty where all is well.
    """
    found = []
    for host in cluster.hosts:
        if not host.powered:
            continue
        live = qemu_pids_on(host)
        domains = set(host.virsh("list", "--all", "--name").split())
        found += [f"{host.name}: domain {name} without a hypervisor"
                  for name in domains - set(live)]
        taps = [line for line in host.run("ip", "-o", "link").splitlines() if ": vnet" in line]
        if len(taps) != len(live):
            found.append(f"{host.name}: {len(taps)} taps for {len(live)} hypervisors")
        for file in state_files(host):
            name, _, suffix = file.name.partition(".")
            whole = suffix in ("qcow2", "owner", "log")
            if name.startswith(prefix) and (name not in disks or not whole):
                found.append(f"{host.name}: {file.parent.name}/{file.name}")
    return found
