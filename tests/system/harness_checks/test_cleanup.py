"""However a cluster ends, it leaves no process, interface, mount or directory behind."""

import os
import pathlib
import signal
import subprocess

import pytest

from harness import enclosure
from harness.host import children_of
from harness.waiting import wait_until

# A program that starts a cluster with a VM, and then waits for a signal.
HOLD = """
import signal
from harness.guest import UnmanagedVm
from harness.cluster import Cluster
with Cluster(hosts=2) as cluster:
    UnmanagedVm(cluster, cluster.host(1), "held")
    print("up", flush=True)
    signal.pause()
"""

# The same with a frozen file system, and a process that waits for it.
FREEZE = """
import signal, subprocess
from harness.enclosure import scratch
from harness.loop_disk import LoopDisk
from harness.waiting import wait_until
LoopDisk(scratch(), scratch() / "disk").freeze()
writer = subprocess.Popen(["touch", scratch() / "disk" / "file"])
wait_until(lambda: ") D " in open(f"/proc/{writer.pid}/stat").read(), 10, "the writer hangs")
print(scratch(), flush=True)
signal.pause()
"""


def processes():
    """Returns the pids of all processes in the tests' own enclosure."""
    return {int(entry) for entry in os.listdir("/proc") if entry.isdigit()}


def traces():
    """Returns the interfaces, mounts and directories that a cluster could leak."""
    return {
        "interfaces": os.listdir("/sys/class/net"),
        "mounts": pathlib.Path("/proc/self/mounts").read_text(encoding="utf-8").splitlines(),
        "directories": sorted(path.name for path in enclosure.SCRATCH_BASE.iterdir()
                              if path != enclosure.scratch()),
    }


ENDS = {
    "Ctrl-C": lambda program: os.killpg(program.pid, signal.SIGINT),
    "the terminal closed": lambda program: os.killpg(program.pid, signal.SIGHUP),
    "SIGTERM": lambda program: program.send_signal(signal.SIGTERM),
    "kill -9": lambda program: program.send_signal(signal.SIGKILL),
    "kill -9 of unshare": lambda program: os.kill(children_of(program.pid)[0], signal.SIGKILL),
}


@pytest.mark.parametrize("name", ENDS)
def test_nothing_is_left_behind_after(name):
    processes_before, traces_before = processes(), traces()
    program = subprocess.Popen(
        [enclosure.PYTHON, "-m", "harness.enclosure", enclosure.PYTHON, "-c", HOLD],
        cwd=pathlib.Path(__file__).parents[1], stdout=subprocess.PIPE, text=True,
        start_new_session=True,
        env={**os.environ, "PYTHONPATH": str(pathlib.Path(__file__).parents[1])})
    try:
        assert program.stdout.readline() == "up\n"
        assert len(processes() - processes_before) > 5, "the cluster is not running"
        ENDS[name](program)
        program.wait(timeout=30)
        # The first process of the outer enclosure reaps the orphans, so no zombie remains either.
        wait_until(lambda: processes() <= processes_before, 30, f"no process remains after {name}")
    finally:
        program.kill()
        program.wait()
        program.stdout.close()
    if name == "kill -9":  # The next enclosure removes the abandoned directory.
        assert enclosure.run(["true"]) == 0
    assert traces() == traces_before


@pytest.mark.parametrize("name", ENDS)
def test_a_frozen_disk_and_its_writer_are_gone_after(name):
    before = processes()
    with subprocess.Popen(
            [enclosure.PYTHON, "-m", "harness.enclosure", enclosure.PYTHON, "-c", FREEZE],
            stdout=subprocess.PIPE, text=True, start_new_session=True,
            env={**os.environ, "PYTHONPATH": str(pathlib.Path(__file__).parents[1])}) as program:
        scratch = pathlib.Path(program.stdout.readline().strip())
        devices = enclosure.loop_devices(scratch)
        ENDS[name](program)
    assert devices
    wait_until(lambda: processes() <= before and not enclosure.loop_devices(scratch), 30,
               f"no process and no loop device remain after {name}")


def test_an_enclosure_ends_with_the_status_of_its_command():
    assert enclosure.run(["sh", "-c", "exit 7"]) == 7
    assert enclosure.run(["sh", "-c", "kill -9 $$"]) == 128 + 9


def test_background_processes_end_with_the_enclosure():
    before = processes()
    assert enclosure.run(["sh", "-c", "setsid sleep 1000 & sleep 0.1"]) == 0
    wait_until(lambda: processes() <= before, 10, "the background process has exited")
