"""The checks before the README's two commands, on fake computers."""

import os
import pathlib
import subprocess

import pytest

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
PREFLIGHT = ("tests/preflight", "8", "1")

# The files of a computer that can run VMs, and on which no package is installed. bin/ has shell scripts.
CAPABLE = {
    "etc/os-release": "ID=debian VERSION_ID=13",
    "proc/meminfo": "MemTotal: 16000000 kB",
    "proc/self/status": "CapEff: 000001ffffffffff",
    "sys/fs/cgroup/memory.max": "max",
    "dev/net/tun": "",
    "bin/dpkg": "echo amd64",
    "bin/g++": "echo 16.1.0",
    "bin/c++": "echo 16.1.0",
    "bin/cmake": "echo cmake version 4.10.0",
    "bin/df": "echo; echo disk 0 0 50000000",
    "bin/id": "echo 0",
    "bin/nproc": "echo 4",
    "bin/unshare": "true",
    "bin/dpkg-query": "true",
    "bin/apt-get": 'touch "$CIERZO_SYSROOT/installed"; exit 1',
}


def run_on(root, changes, command):
    """Runs a command on the capable computer with these changes. None removes a file."""
    for name, text in (CAPABLE | changes).items():
        if text is not None:
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(f"#!/bin/sh\n{text}\n" if name.startswith("bin/") else f"{text}\n", "utf-8")
            (root / name).chmod(0o755)
    return subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, timeout=60, check=False,
                          env={"CIERZO_SYSROOT": root, "TMPDIR": root, "PATH": f"{root}/bin:{os.environ['PATH']}"})


def test_a_capable_computer_only_learns_the_time(tmp_path):
    done = run_on(tmp_path, {}, PREFLIGHT)
    assert (done.returncode, done.stdout) == (0, "") and "about 5 min" in done.stderr


def test_a_minimal_debian_without_mount_can_run_vms(tmp_path):
    unshare = 'while [ "${1#-}" != "$1" ]; do shift; done; PATH=/nonexistent exec "$@"'
    done = run_on(tmp_path, {"bin/unshare": unshare}, PREFLIGHT)
    assert (done.returncode, done.stdout) == (0, "")


@pytest.mark.parametrize("file, text, reason", [
    ("etc/os-release", "ID=ubuntu VERSION_ID=24.04 PRETTY_NAME=Ubuntu", "Ubuntu is untested"),
    ("bin/dpkg", "echo arm64", "need amd64"),
    ("sys/fs/cgroup/memory.max", 3 << 30, "there are 3072 MiB"),
    ("bin/df", "echo; echo disk 0 0 8000000", "there are 7 GiB"),
    ("bin/id", "echo 1000", "only root"),
    ("bin/unshare", "false", "CAP_SYS_ADMIN"),
    ("proc/self/status", "CapEff: 000001ffffffefff", "CAP_NET_ADMIN"),
    ("dev/net/tun", None, "/dev/net/tun")])
def test_each_obstacle_to_vms_is_named_and_fails_the_ci(tmp_path, file, text, reason):
    done = run_on(tmp_path, {file: text}, PREFLIGHT)
    assert done.returncode == 0 and reason in done.stdout and done.stdout.count("\n") == 1
    done = run_on(tmp_path, {file: text}, [".ci/run"])
    assert done.returncode != 0 and reason in done.stderr and not (tmp_path / "installed").exists()


@pytest.mark.parametrize("command", ["agent/quickstart", "tests/run"])
@pytest.mark.parametrize("file, text, reason", [
    ("etc/os-release", "ID=fedora VERSION_ID=42 PRETTY_NAME=Fedora", "not Fedora"),
    ("bin/dpkg", "echo i386", "not i386"),
    ("bin/g++", "echo 14.2.0", "g++ has the version 14.2.0"),
    ("bin/g++", "exit 127", "GCC 16 or newer, but g++ is missing"),
    ("bin/c++", "echo 12.2.0", "c++ has the version 12.2.0"),
    ("bin/cmake", "echo cmake version 3.31.6", "CMake 4.4 or newer"),
    ("proc/meminfo", "MemTotal: 1048576 kB", "there are 1024 MiB"),
    ("bin/df", "echo; echo disk 0 0 2097152", "there are 2 GiB"),
    ("bin/id", "echo 1000", "sudo ")])
def test_nothing_is_installed_where_no_build_can_run(tmp_path, command, file, text, reason):
    done = run_on(tmp_path, {file: text}, [command])
    assert done.returncode == 2 and reason in done.stderr and not (tmp_path / "installed").exists()


@pytest.mark.parametrize("command", [
    "agent/quickstart --demo=wbe", "agent/quickstart --demo", "agent/quickstart batch",
    "agent/quickstart --output json", "tests/run ci --strict", "tests/run compile --tpyo"])
def test_a_typo_is_refused_before_any_work(command):
    done = subprocess.run(command.split(), cwd=pathlib.Path(__file__).parents[2], capture_output=True, text=True,
                          timeout=10, check=False)
    assert done.returncode != 0 and done.stderr.endswith(" --help\n") and done.stderr.count("\n") == 1
