"""Runs a command in its own namespaces, so that it cannot leave anything behind.

    python3 -m harness.enclosure COMMAND [ARGUMENT...]

This holds even after kill -9. Through the parent-death signal, `unshare` dies with this process,
and the namespace's first process dies with `unshare`. The kernel then kills every process in the
PID namespace, and removes the network, the mounts and the tmpfs. A frozen file system would
prevent that, so a process outside waits for the end and thaws those of loop_disk.py.

The first process inside is this file again. It reaps orphans and exits with COMMAND's status.
"""

import contextlib
import ctypes
import fcntl
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
# Parallel runs can set CIERZO_CLUSTERS to use separate directories.
SCRATCH_BASE = REPOSITORY / os.environ.get("CIERZO_CLUSTERS", "build/clusters")
PYTHON = "/usr/bin/python3"
PR_SET_PDEATHSIG = 1
LOOP_FILE = "loop-disk.ext4"

NAMESPACES = ["unshare", "--pid", "--mount", "--net", "--uts", "--fork", "--kill-child",
              "--mount-proc"]


def die_with_parent():
    """For Popen's preexec_fn: the kernel kills the new process when its parent dies."""
    ctypes.CDLL(None, use_errno=True).prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def inside():
    """True if this process runs inside an enclosure."""
    return "CIERZO_SCRATCH" in os.environ


def scratch():
    """Returns the enclosure's scratch directory, which is removed when the enclosure ends."""
    return pathlib.Path(os.environ["CIERZO_SCRATCH"])


def loop_devices(directory):
    """Returns the devices of the loop disks in a scratch directory."""
    found = []
    for file in pathlib.Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # The device has just been freed.
            if LOOP_FILE in file.read_text(encoding="utf-8").partition(f"/{directory.name}/")[2]:
                found.append(f"/dev/{file.parents[1].name}")
    return found


def _thaw(directory):
    """Thaws the loop disks in a scratch directory. Their own mounts may be gone or out of reach."""
    for device in loop_devices(directory):
        subprocess.run(["unshare", "--mount", "sh", "-c",
                        f"mount -t ext4 {device} /run && /sbin/fsfreeze --unfreeze /run"],
                       capture_output=True, check=False)


def _release(directory):
    """Thaws the loop disks until they are freed, because a freeze may still be in progress."""
    deadline = time.monotonic() + 30
    while loop_devices(directory) and time.monotonic() < deadline:
        _thaw(directory)
        time.sleep(0.2)  # The killed processes need a moment to exit.


def _remove_abandoned():
    """Removes the scratch directories of killed enclosures, whose locks are free."""
    for directory in SCRATCH_BASE.glob("cluster-*"):
        try:
            with open(directory / "lock", "a", encoding="utf-8") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                _thaw(directory)
                shutil.rmtree(directory, ignore_errors=True)
        except OSError:  # Locked by a running enclosure, or already removed.
            continue


def run(command, environment=None, descriptors=()):
    """Runs `command` in an enclosure and returns its exit status (128 + n for signal n).

    Ctrl-C reaches the command, which can clean up. SIGTERM and SIGHUP kill it at once. It inherits
    `descriptors`, such as sockets in the network outside.
    """
    SCRATCH_BASE.mkdir(parents=True, exist_ok=True)
    _remove_abandoned()
    directory = pathlib.Path(tempfile.mkdtemp(prefix="cluster-", dir=SCRATCH_BASE))
    for path in (directory, *directory.parents):
        if REPOSITORY in path.parents:  # QEMU's user must reach the hosts' disks.
            path.chmod(path.stat().st_mode | 0o011)
    child = None

    def end(number, _frame):
        if child is not None:
            child.kill()
        else:
            sys.exit(128 + number)

    with open(directory / "lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        variables = {**os.environ, **(environment or {}), "CIERZO_SCRATCH": str(directory)}
        previous = {number: signal.signal(number, end)
                    for number in (signal.SIGTERM, signal.SIGHUP)}
        previous[signal.SIGINT] = signal.signal(signal.SIGINT, lambda *_: None)
        try:
            child = subprocess.Popen(
                [*NAMESPACES, PYTHON, __file__, "--first", *command],
                env=variables, preexec_fn=die_with_parent, pass_fds=descriptors)
            # Its input closes at the end of the block, or when this process is killed.
            with subprocess.Popen(
                    ["sh", "-c", 'read -r _; exec "$@"', "sh", PYTHON, __file__, "--release",
                     directory], stdin=subprocess.PIPE, start_new_session=True):
                status = child.wait()
        finally:
            for number, handler in previous.items():
                signal.signal(number, handler)
            shutil.rmtree(directory, ignore_errors=True)
    return status if status >= 0 else 128 - status


def _first(command):
    """The enclosure's first process: mounts /run and /sys, runs the command and reaps orphans."""
    os.umask(0o022)  # QEMU's user must be able to enter the hosts' directories.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    subprocess.run(["mount", "-t", "sysfs", "sysfs", "/sys"], check=True)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    terminal_signals = (signal.SIGINT, signal.SIGQUIT)  # The terminal sends them to the command as well.
    for number in terminal_signals:
        signal.signal(number, signal.SIG_IGN)
    # Keep the reference: a discarded Popen reaps its process, and os.wait() would never see it.
    child = subprocess.Popen(
        command, close_fds=False,
        preexec_fn=lambda: [signal.signal(number, signal.SIG_DFL) for number in terminal_signals])
    while True:
        pid, status = os.wait()
        if pid == child.pid:
            _thaw(scratch())
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


if __name__ == "__main__":
    if sys.argv[1:2] == ["--first"]:
        sys.exit(_first(sys.argv[2:]))
    if sys.argv[1:2] == ["--release"]:
        sys.exit(_release(pathlib.Path(sys.argv[2])))
    sys.exit(run(sys.argv[1:]))
