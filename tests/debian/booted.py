"""Boots a clean Debian with systemd in namespaces, to test what apt does to running units.

This takes seconds. tests/host boots a complete emulated host with libvirt's default settings.
"""

import subprocess

from harness import enclosure
from harness.host import children_of
from harness.waiting import wait_until
from clean import System

# The setup of a container: systemd needs cgroups, and a root directory that is a mount point.
BOOT = """
cd "$0" && mount -t proc proc proc && mount -t sysfs sysfs sys &&
mount -t cgroup2 cgroup2 sys/fs/cgroup && mount -t tmpfs -o mode=755 tmpfs run &&
pivot_root . mnt && cd / && umount -l mnt &&
exec env -i container=lxc PATH=/usr/sbin:/usr/bin:/sbin:/bin \\
  /lib/systemd/systemd --unit=multi-user.target
"""


class Booted(System):
    """A clean Debian that systemd has booted."""

    def __init__(self, directory):
        super().__init__(directory)
        # These units start slowly, and the tests do not need them.
        for unit in ("libvirtd.service", "libvirt-guests.service"):
            (self.root / "etc/systemd/system" / unit).symlink_to("/dev/null")
        with open(directory / "boot.log", "wb") as log:
            self._process = subprocess.Popen(
                [*enclosure.NAMESPACES, "--ipc", "--cgroup", "sh", "-c", BOOT, self.root],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                preexec_fn=enclosure.die_with_parent)
        self.pid = wait_until(lambda: children_of(self._process.pid), 10, "systemd starts")[0]
        wait_until(lambda: "active" in self.type("systemctl is-active multi-user.target").split(),
                   120, "the system has booted", logs=(directory / "boot.log").read_text)

    def type(self, command):
        """Runs a shell command as root, and returns its output regardless of the exit status."""
        return subprocess.run(
            ["nsenter", "--target", str(self.pid), "--all", "env", "-i",
             "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "sh", "-c",
             command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, check=False).stdout.strip()

    def close(self):
        """Kills the system."""
        self._process.kill()
        self._process.wait()
