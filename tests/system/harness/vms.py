"""Observes the QEMU processes of a cluster in /proc.

The results do not depend on an agent or libvirtd, so they are valid while those are dead or wrong.
"""

import os
import pathlib
import threading
import time

QEMU = b"qemu-system-x86_64"
# Ticks of 10 ms. A busy guest exceeds this CPU time at once, an idle one within about a second.
TICKS_TO_ARRIVE = 2
POLL_INTERVAL = 0.005  # Seconds. Even a VM that fails at once lives longer.


def _read(pid, name):
    """Returns a file of a process. It avoids pathlib and buffers, which would slow every poll."""
    with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
        return file.read()


def domain_of(pid):
    """Returns the name of the VM that a process runs, or None if it is not QEMU."""
    try:
        words = _read(pid, "cmdline").split(b"\0")
    except OSError:
        return None
    if not words[0].endswith(QEMU):
        return None
    names = [word for word in words if word.startswith(b"guest=")]
    return names[0].decode().split("=")[1].split(",")[0] if names else None


def _started(pid):
    """Returns the start time of a process in ticks, or None if it has exited."""
    try:
        stat = _read(pid, "stat").decode()
    except OSError:
        return None
    fields = stat.rpartition(")")[2].split()
    return None if fields[0] in "ZX" else int(fields[19])


def processes():
    """The ids of all processes."""
    return [int(entry) for entry in os.listdir("/proc") if entry.isdigit()]


def qemu_pids():
    """Maps the name of each VM on any host to its QEMU pid. A duplicate VM appears once."""
    found = {pid: domain_of(pid) for pid in processes()}
    return {name: pid for pid, name in found.items() if name}


def qemu_pids_on(host):
    """Maps the name of each VM on one host to its QEMU pid."""
    found = {pid: domain_of(pid) for pid in host.processes()}
    return {name: pid for pid, name in found.items() if name}


def has_run(pid):
    """True if the guest has ever run in this QEMU process.

    The target of a live migration has not run until it is resumed (rule 24). Until then its vCPU
    threads use almost no CPU time.
    """
    if "-incoming" not in arguments(pid):
        return True
    ticks = 0
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        words = (thread / "stat").read_text(encoding="utf-8")
        if "(CPU " in words:  # "CPU 0/KVM", "CPU 0/TCG"
            ticks += sum(int(field) for field in words.rpartition(")")[2].split()[11:13])
    return ticks > TICKS_TO_ARRIVE


def is_connected(pid):
    """True if QEMU has a volume open, or has ever sent a frame. A standby does neither (rule 29)."""
    taps = []
    for number in os.listdir(f"/proc/{pid}/fd"):
        path = os.readlink(f"/proc/{pid}/fd/{number}")
        if "volumes/" in path:
            return True
        if path == "/dev/net/tun":
            taps.append(pathlib.Path(f"/proc/{pid}/fdinfo/{number}").read_text("ascii").split()[-1])
    lines = pathlib.Path(f"/proc/{pid}/net/dev").read_text("ascii").splitlines()[2:]
    return any(name.strip() in taps and int(counters.split()[0]) > 0
               for name, counters in (line.split(":") for line in lines))


def arguments(pid):
    """Returns the command line of a process as a list."""
    return _read(pid, "cmdline").decode().split("\0")


def disks(pid):
    """Returns the (device, inode) of each overlay that QEMU has open, which identifies the disk."""
    found = set()
    for entry in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        if os.readlink(entry).endswith(".qcow2") and "/disks/" in os.readlink(entry):
            status = entry.stat()
            found.add((status.st_dev, status.st_ino))
    return found


class VmWatcher(threading.Thread):
    """Polls all QEMU processes every few milliseconds until `close`.

    `runs` has the (name, pid, start time) of every process seen. `duplicates` has each case of one
    VM running twice, and must stay empty. A migration target that has not run does not count.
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
        """Stops polling."""
        self._done.set()
        self.join()

    def starts(self, name):
        """Returns how often the VM `name` has been started."""
        return sum(1 for run in self.runs if run[0] == name)

    def live(self, prefix=""):
        """Returns the names of the current VMs that start with `prefix`."""
        return {name for name in list(self._live.values()) if name.startswith(prefix)}

    def run(self):
        while not self._done.is_set():
            self._poll()
            time.sleep(POLL_INTERVAL)

    def _poll(self):
        # The start time detects a reused pid.
        live = {key: name for key, name in self._live.items() if _started(key[0]) == key[1]}
        known = {pid for pid, _ in live}
        for pid in processes():
            name = None if pid in known else domain_of(pid)
            started = _started(pid) if name else None
            if started is not None:
                live[(pid, started)] = name
                self.runs.append((name, pid, started))
        # A process can exit during the scan, so possible duplicates are checked again.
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
        except OSError:  # One of the processes has exited.
            return False
        return sum(ran) > 1 and all(_started(pid) == started for pid, started in candidates)


def state_files(host):
    """The entries of a host's directories of disks, replicas and consoles, without retained disks.
    """
    state = host.directory / "cierzo" / "state"
    inner = "replicas", "standbys", "scrubbed"
    return [file for directory in ("disks", *(f"disks/{name}" for name in inner), "console")
            for file in sorted((state / directory).glob("*"))
            if file.name not in (*inner, "retained", "claims", ".probe", ".cierzo-reserve")
            and not file.match("scrubbed/*.resync-*")]  # An audit is kept like a retained disk.


def retained_files(host, instance="*"):
    """The disk files in a host's retention area: of one instance, or of all instances."""
    return sorted(host.directory.glob(f"cierzo/state/disks/retained/{instance}.*/disk.qcow2"))


def wait_until_clean(cluster, prefix, disks, seconds=60):
    """Waits until `leaks` finds nothing. libvirtd cleans up shortly after QEMU exits."""
    def clean():
        if found := leaks(cluster, prefix, disks):
            raise RuntimeError(found)  # The timeout reports it.
        return True
    cluster.wait_until(clean, seconds, f"of {prefix}*, only the disks of {sorted(disks)} are left")


def leaks(cluster, prefix, disks):
    """Describes what the powered hosts have leaked. The list is empty if there are no leaks.

    Leaks are domains and taps without a QEMU process. Among the files that start with `prefix`,
    leaks are temporary files, and the disks and console logs of VMs that are not in `disks`.
    """
    found = []
    for host in cluster.hosts:
        if not host.powered:
            continue
        live = qemu_pids_on(host)
        domains = set(host.virsh("list", "--all", "--name").split())
        found += [f"{host.name}: domain {name} has no QEMU process"
                  for name in domains - set(live)]
        # libvirt names the taps of foreign VMs. The firewall probe keeps its ports, czf*, for good.
        taps = [line for line in host.run("ip", "-o", "link").splitlines()
                if (": cz" in line and ": czf" not in line) or ": vnet" in line]
        if len(taps) != len(live):
            found.append(f"{host.name}: {len(taps)} taps for {len(live)} QEMU processes")
        for file in state_files(host):
            name, _, suffix = file.name.partition(".")
            whole = (suffix in ("qcow2", "qcow2.flushes", "owner", "stamp", "log")
                     or (file / "replica").exists())
            if name.startswith(prefix) and (name not in disks or not whole):
                found.append(f"{host.name}: {file.parent.name}/{file.name}")
    return found
