"""One host of the harness: its power, network link, daemons and commands."""

import glob
import hashlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time
import warnings

from . import enclosure
from .network import run, second_address
from .waiting import SLOWDOWN, wait_until

HOST_INIT = pathlib.Path(__file__).with_name("host_init.py")

# libvirtd logs this four times per second for every booting guest.
NOISE = "Guest agent is not responding: QEMU guest agent is not connected"

# libvirt probes QEMU again after one of these has changed.
PROBED_PATHS = ("/usr/bin/qemu-system-*", "/usr/lib/*/qemu", "/usr/sbin/libvirtd")

LIBVIRTD_CONF = """\
listen_tls = 0
listen_tcp = 0
auth_unix_rw = "none"
auth_unix_ro = "none"
host_uuid = "{uuid}"
log_outputs = "3:file:/var/log/libvirt/libvirtd.log"
"""

# As on Debian, QEMU runs as libvirt-qemu, and libvirt gives it the files of each VM. A host has no
# AppArmor and no cgroup controllers. With another stdio_handler it would need virtlogd.
QEMU_CONF = """\
security_driver = "none"
namespaces = [ ]
cgroup_controllers = [ ]
stdio_handler = "file"
"""


def children_of(pid):
    """The process ids of the direct children of `pid`."""
    found = []
    for entry in os.listdir("/proc"):
        if entry.isdigit():
            try:
                stat = pathlib.Path(f"/proc/{entry}/stat").read_text(encoding="utf-8")
            except OSError:
                continue
            if int(stat.rpartition(")")[2].split()[1]) == pid:
                found.append(int(entry))
    return found


class Daemon:
    """A process inside a host. `pid` is its process id as seen from the enclosure."""

    def __init__(self, host, name, command):
        self.name = name
        self.log = host.directory / "log" / f"{name}.log"
        with open(self.log, "ab") as log:
            self._process = subprocess.Popen(
                [*host.enter, "setsid", *command], stdin=subprocess.DEVNULL, stdout=log,
                stderr=log)
        # nsenter forks to get into the PID namespace: the daemon is its only child.
        self.pid = wait_until(lambda: children_of(self._process.pid) or self.ended(), 10,
                              f"{name} starts on {host.name}", poll=0.01)
        self.pid = self.pid[0] if isinstance(self.pid, list) else None

    def ended(self):
        """True when the process is gone and reaped."""
        return self._process.poll() is not None

    def status(self):
        """The exit status, or the negated number of the fatal signal; None while it runs."""
        return self._process.poll()

    def signal(self, number):
        """Sends a signal, unless the process has exited."""
        try:
            if self.pid is not None and not self.ended():
                os.kill(self.pid, number)
        except ProcessLookupError:
            pass

    def wait(self, seconds=30):
        """Waits until the process exits."""
        self.wake_launcher()
        self._process.wait(timeout=seconds)

    def wake_launcher(self):
        """Continues nsenter, which stops itself when the daemon it started is stopped."""
        if not self.ended():
            self._process.send_signal(signal.SIGCONT)


class Host:
    """The host node<number>, counted from 1. It is off until `power_on`.

    `directory` is its disk. `own` maps paths in the host to the directories that are mounted there.
    A relative directory is on the host's disk.
    """

    def __init__(self, number, directory, switch, own=None):
        self.number = number
        self.name = f"node{number}"
        self.address = switch.network.host(number)
        self.addresses = [self.address, second_address(number)][:switch.links]  # By link.
        self.directory = directory
        self._switch = switch
        self._process = None
        self.pid = None  # The host's first process, as seen from the enclosure.
        self._stopped_before = set()  # Processes that were already stopped at the last freeze.
        self.daemons = {}
        self.loop_disk = None  # The LoopDisk with its VM disks, if it has one.
        self.file_systems = []  # All of its LoopDisks, in the order of their mounts.
        self.clock = []  # Command prefix that gives agent and guard a skewed clock.
        for part in ("etc", "lib", "log", "cache", "cierzo"):
            (directory / part).mkdir(parents=True)
        (directory / "etc" / "libvirtd.conf").write_text(
            LIBVIRTD_CONF.format(uuid=f"00000000-0000-4000-8000-{number:012d}"), encoding="utf-8")
        (directory / "etc" / "qemu.conf").write_text(QEMU_CONF, encoding="utf-8")
        (directory / "etc" / "libvirt.conf").touch()
        places = {path: directory / source for path, source in (own or {}).items()}
        for place in places.values():
            place.mkdir(parents=True, exist_ok=True)
        (directory / "own").write_text(
            "".join(f"{path}\t{place}\n" for path, place in places.items()), encoding="utf-8")

    # Power

    def power_on(self):
        """Starts the host: namespaces and network, no daemon yet."""
        (self.directory / "ready").unlink(missing_ok=True)
        with open(self.directory / "log" / "host_init.log", "ab") as log:
            self._process = subprocess.Popen(
                [*enclosure.NAMESPACES, enclosure.PYTHON, str(HOST_INIT), self.name,
                 str(self.directory)],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                start_new_session=True,  # Ctrl-C at a prompt must not reach the hosts.
                preexec_fn=enclosure.die_with_parent)
        wait_until((self.directory / "ready").exists, 10, f"{self.name} is up", poll=0.01)
        self.pid = children_of(self._process.pid)[0]
        self._switch.plug(self.number, self.pid)
        self.run("ip", "link", "set", "lo", "up")
        self.run("ip", "link", "add", "br0", "type", "bridge", "stp_state", "0", "forward_delay",
                 "0", "mcast_snooping", "0")
        # The MAC address must survive a reboot, because the peers' ARP caches have it.
        self.run("ip", "link", "set", "br0", "address", f"02:00:00:77:00:{self.number:02x}")
        self.run("ip", "link", "set", "up0", "master", "br0", "up")
        self.run("ip", "address", "add", f"{self.address}/{self._switch.network.prefix}",
                 "dev", "br0")
        self.run("ip", "link", "set", "br0", "up")
        for address in self.addresses[1:]:
            self.run("ip", "address", "add", f"{address}/24", "dev", "up1")
            self.run("ip", "link", "set", "up1", "up")

    def power_cut(self):
        """Takes the link down, kills every process, and returns the monotonic time of the cut.

        The order matters: the kernel resets the connections of killed processes, which would notify
        the peers. A real host without power sends nothing.
        """
        self._switch.link(self.number, up=False)
        cut_at = time.monotonic()
        os.kill(self.pid, signal.SIGKILL)
        if self.loop_disk:
            self.loop_disk.thaw()  # A process that waits for it cannot die.
        # The launchers of a frozen host are stopped too, and must run to reap their children.
        self._process.send_signal(signal.SIGCONT)
        for daemon in self.daemons.values():
            daemon.wake_launcher()
        self._process.wait(timeout=30)
        for daemon in self.daemons.values():
            daemon.wait()
        self.daemons.clear()
        self.pid = None
        self._switch.unplug(self.number)
        return cut_at

    def power_loss(self):
        """Like power_cut, but its file systems also lose everything that was not synced."""
        assert self.file_systems, "this needs Cluster(loop_disks=True)"
        self._switch.link(self.number, up=False)
        for disk in self.file_systems:
            disk.crash()
        cut_at = self.power_cut()
        for disk in reversed(self.file_systems):
            disk.close()
        for disk in self.file_systems:
            disk.reopen()
        return cut_at

    @property
    def powered(self):
        """True between power_on and power_cut."""
        return self.pid is not None

    # Freezing simulates a host that its own hypervisor or firmware suspends.

    def processes(self):
        """The process ids of everything in the host, as seen from the enclosure."""
        own = os.readlink(f"/proc/{self.pid}/ns/pid")
        found = []
        for entry in os.listdir("/proc"):
            if entry.isdigit():
                try:
                    if os.readlink(f"/proc/{entry}/ns/pid") == own:
                        found.append(int(entry))
                except OSError:
                    continue
        return found

    def freeze(self):
        """Stops every process. Repeats until no new process has appeared in between."""
        def state(pid):
            try:
                stat = pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8")
            except OSError:
                return "Z"  # The process has exited.
            return stat.rpartition(")")[2].split()[0]

        # Processes that are already stopped, such as fenced VMs, stay stopped after the thaw.
        self._stopped_before = {pid for pid in self.processes() if state(pid) == "T"}

        def all_stopped():
            self._signal_all(signal.SIGSTOP, self.processes())
            # State D counts as stopped: a parent stays in vfork() while its child is stopped.
            return all(state(pid) in "TZD" for pid in self.processes())
        wait_until(all_stopped, 10, f"{self.name} is frozen", poll=0.01)

    def thaw(self):
        """Continues every process that was running before the freeze."""
        self._signal_all(signal.SIGCONT, set(self.processes()) - self._stopped_before)
        for daemon in self.daemons.values():
            daemon.wake_launcher()

    @staticmethod
    def _signal_all(number, pids):
        for pid in pids:
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                continue

    # Commands and daemons

    @property
    def enter(self):
        """The command prefix that runs a program on this host, in the repository's directory."""
        return ["nsenter", "--target", str(self.pid), "--mount", "--uts", "--net", "--pid",
                f"--wdns={enclosure.REPOSITORY}"]

    def run(self, *command):
        """Runs a command on the host and returns its stdout. Raises RuntimeError on failure."""
        return run(*self.enter, *[str(word) for word in command])

    def start(self, name, *command):
        """Starts a daemon; its output goes to the host's log directory."""
        self.daemons[name] = Daemon(self, name, [str(word) for word in command])
        return self.daemons[name]

    def stop(self, name, number=signal.SIGTERM):
        """Stops a daemon with a signal (SIGKILL simulates a crash) and waits until it exits."""
        daemon = self.daemons.pop(name)
        daemon.signal(number)
        daemon.wait()

    def start_libvirtd(self, *options, wait=True):
        """Starts the host's libvirtd, and by default waits until it answers."""
        self.start("libvirtd", "libvirtd", "--config", "/etc/libvirt/libvirtd.conf", *options)
        if wait:
            self.wait_for_libvirtd()

    def wait_for_libvirtd(self):
        """Waits until the host's libvirtd answers."""
        wait_until(lambda: self.virsh("list") is not None, 30, f"libvirtd of {self.name} answers",
                   logs=self.log_tail, poll=0.05)

    def virsh(self, *command):
        """Runs virsh in the host."""
        return self.run("virsh", "--quiet", "--connect", "qemu:///system", *command)

    def describe_vms(self):
        """Returns the registers, disk counters and queue, and agent channel of every running VM.

        Each VM is read twice, which shows whether a silent guest has halted, spins or still advances.
        Its channel is shown as both QEMU and libvirt see it, in case libvirt has missed an event.
        After a failure libvirtd may be gone or hung, so the text may be empty or end with an error.
        """
        script = """for vm in $(virsh --quiet list --name); do for pass in 1 2; do
                      echo "== $vm, reading $pass: $(virsh --quiet domstate --reason "$vm")"
                      virsh qemu-monitor-command "$vm" --hmp 'info registers -a'
                      virsh domblkstat "$vm"; sleep 0.2
                    done
                    virsh qemu-monitor-command "$vm" --hmp \\
                      'info virtio-queue-status /machine/peripheral/virtio-disk0/virtio-backend 0'
                    virsh qemu-monitor-command "$vm" '{"execute": "query-chardev"}'
                    virsh dumpxml "$vm" | grep guest_agent; done"""
        return subprocess.run(["timeout", "--signal=KILL", "10", *self.enter, "env",
                               "LIBVIRT_DEFAULT_URI=qemu:///system", "sh", "-c", script], check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace").stdout

    # Files

    def share_capabilities(self, cache):
        """Copies libvirt's cache of QEMU capabilities from `cache`, and fills that if necessary.

        Otherwise every libvirtd would probe QEMU for its first VM, which takes seconds. `cache` has
        a directory for each state of the installation, which appears atomically and never changes.
        """
        own = self.directory / "cache" / "qemu" / "capabilities"
        shared = cache / self._identify_installation()
        if shared.exists():
            shutil.copytree(shared, own, dirs_exist_ok=True)
            return
        self.start_libvirtd()
        try:
            subprocess.run([*self.enter, "virsh", "--connect", "qemu:///system", "capabilities"],
                           stdout=subprocess.DEVNULL, timeout=30 * SLOWDOWN, check=True)
        except subprocess.TimeoutExpired:
            # The probe hangs (PITFALLS.md L30), and no agent runs yet that would end it.
            warnings.warn(f"libvirt's probe of QEMU hung, so {self.name} starts without its cache")
            self.power_cut()
            self.power_on()
            return
        self.stop("libvirtd")
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as staging:
            try:
                os.rename(shutil.copytree(own, f"{staging}/new"), shared)
            except OSError:
                if not shared.exists():  # Otherwise another cluster was faster.
                    raise

    @staticmethod
    def _identify_installation():
        """Returns a name that changes whenever libvirt would discard its QEMU capabilities."""
        facts = [os.uname().release, os.uname().version, os.access("/dev/kvm", os.W_OK)]
        facts += [(path, os.stat(path).st_ctime_ns)
                  for pattern in PROBED_PATHS for path in sorted(glob.glob(pattern))]
        facts += re.findall(r"(?m)^(?:model|stepping|microcode|flags)\b.*",
                            pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"))
        return hashlib.sha256(repr(facts).encode()).hexdigest()[:16]

    def log_tail(self, lines=25):
        """The last lines of every log of the host."""
        text = []
        for log in sorted((self.directory / "log").glob("*.log")):
            tail = [line for line in log.read_text(encoding="utf-8", errors="replace").splitlines()
                    if NOISE not in line][-lines:]
            if tail:
                text.append(f"--- {self.name}: {log.name}")
                text.extend(tail)
        return "\n".join(text)
