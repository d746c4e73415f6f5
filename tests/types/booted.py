"""Boots a Debian with systemd in namespaces, inside an enclosure.

For the scripts of a type this is equivalent to a VM, and it boots in seconds.
"""

import os
import subprocess

import yaml

from harness import enclosure
from harness.host import children_of
from harness.cluster import BUILD
from harness.type_scripts import default_variables, script_text
from harness.waiting import wait_until

ROOT = BUILD / "debian-services" / "root"  # Created by tests/types/debian.
ADDRESS = "10.9.9.1"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"  # The PATH that the agent sets.

# $1 is a writable directory, and $2 the hostname. systemd gets a cgroup subtree of its own.
GROUP = """
mkdir -p $1/changed $1/work $1/root $1/groups
mount -t cgroup2 cgroup2 $1/groups
mkdir $1/groups/$2 && echo $$ >$1/groups/$2/cgroup.procs || exit 1
exec unshare --pid --mount --net --uts --ipc --cgroup --fork --kill-child sh -ec "$3" boot "$1/root" "$2"
"""
BOOT = f"""
root=$1
mount -t overlay -o lowerdir={ROOT},upperdir=$root/../changed,workdir=$root/../work overlay $root
hostname $2
echo $2 >$root/etc/hostname
printf '127.0.0.1 localhost\\n{ADDRESS} %s\\n' $2 >$root/etc/hosts
ip link set lo up
ip address add {ADDRESS}/32 dev lo
mount -t proc proc $root/proc
mount -t sysfs sysfs $root/sys
mount -t cgroup2 cgroup2 $root/sys/fs/cgroup
for directory in run tmp dev; do mount -t tmpfs -o mode=755 tmpfs $root/$directory; done
chmod 1777 $root/tmp
for device in null zero full random urandom tty; do
  touch $root/dev/$device
  mount --bind /dev/$device $root/dev/$device
done
mkdir $root/dev/pts $root/dev/shm $root/run/outside
mount -t devpts -o newinstance,ptmxmode=666 devpts $root/dev/pts
ln -s pts/ptmx $root/dev/ptmx
ln -s /proc/self/fd $root/dev/fd
cd $root
pivot_root . run/outside
exec env -i container=other PATH={PATH} chroot . \\
  sh -c 'umount -l /run/outside; exec /lib/systemd/systemd --log-target=console'
"""


class Booted:
    """A system with the hostname `name`, which runs until `close`."""

    def __init__(self, name):
        self.name = name
        self._directory = enclosure.scratch() / name
        self._directory.mkdir()
        with open(self._directory / "console", "wb") as console:
            self._process = subprocess.Popen(
                ["sh", "-c", GROUP, "boot", str(self._directory), name, BOOT],
                stdin=subprocess.DEVNULL,
                stdout=console, stderr=console, preexec_fn=enclosure.die_with_parent)
        wait_until(lambda: self.shell("systemctl is-system-running")[1] in ("running", "degraded"),
                   120, f"{name} has booted", logs=(self._directory / "console").read_text, poll=0.5)

    def close(self):
        """Kills the system, and removes its cgroups."""
        self._process.kill()
        self._process.wait(timeout=30)
        group = self._directory / "groups" / self.name

        def removed():
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)
            return not group.exists()
        wait_until(removed, 30, f"the processes of {self.name} have exited")

    def shell(self, text, seconds=200, **variables):
        """Runs shell code as the agent runs a script. Returns (exit status, output)."""
        first = children_of(self._process.pid)[0]
        environment = {"PATH": PATH, "HOME": "/root", "SCRIPT": f"unset SCRIPT\n{text}",
                       **variables}
        done = subprocess.run(
            ["nsenter", f"--target={first}", "--mount", "--uts", "--ipc", "--net", "--pid",
             "--cgroup",
             "--root", "--wd", "env", "-i",
             *(f"{key}={value}" for key, value in environment.items()),
             "sh", "-c", 'cd /; umask 022; eval "$SCRIPT"'],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            timeout=seconds, check=False)
        return done.returncode, done.stdout.strip()


class Role:
    """One role of a resource `q`, all of whose roles run on the same system."""

    def __init__(self, guest, kind, name, **attributes):
        self.guest, self._kind = guest, kind
        declared = yaml.safe_load(script_text(kind, "type.yaml"))
        self._variables = {
            "CIERZO_TYPE": kind, "CIERZO_ROLE": name, "CIERZO_RESOURCE": "q",
            "CIERZO_NAME": guest.name, "CIERZO_ADDRESS": ADDRESS,
            **{f"CIERZO_ADDRESSES_{role.upper()}": ADDRESS for role in declared["roles"]},
            **{f"CIERZO_NAMES_{role.upper()}": guest.name for role in declared["roles"]},
            **default_variables(kind),
            **{f"CIERZO_ATTRIBUTE_{key.upper()}": str(value) for key, value in attributes.items()}}

    def run(self, script, **variables):
        """Runs a script of the type. Returns (exit status, output)."""
        text = script_text(self._kind, script)
        return self.guest.shell(text, **{**self._variables, **variables})
