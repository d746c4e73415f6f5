"""The package on a standard Debian host, with systemd and libvirt's default settings.

The host is emulated and slow, so nothing here tests speed. The tests run in order.
"""

import pathlib
import subprocess

import pytest

from harness import enclosure
from harness.waiting import Timeout, wait_until
from emulated_host import EmulatedHost

BUILD = enclosure.REPOSITORY / "build"
TIMEOUT = 1200

# The setup of docs/guides/small-clusters.md for a single host, with timing for an emulated one.
INIT_CLUSTER = """
virsh net-autostart default && virsh net-start default
agentctl cluster init --no-start --bridge virbr0 --network 192.168.122.0/24 --gateway 192.168.122.1
echo 'timing: {heartbeat: 500ms, leader_lease: 5s, host_lease: 20s}' >>/etc/cierzo/agentd.yaml
agentctl cluster init
"""


def payload(directory):
    """Creates a tar file with the package and an image, which the host reads as a disk."""
    package = max(BUILD.glob("cierzo_*_amd64.deb"), key=lambda path: path.stat().st_mtime)
    archive = directory / "cargo.tar"
    subprocess.run(["tar", "-cf", archive, "-C", BUILD, package.name, "images/mini.qcow2",
                    "images/mini.qcow2.yaml", "images/boot/vmlinux", "images/boot/mini.cpio"],
                   check=True)
    return archive


class DebianHost(EmulatedHost):
    """The emulated host, with an administrator's commands."""

    def type(self, script, seconds=TIMEOUT):
        """Runs a script that must succeed, and returns its output."""
        code, output = self.shell(script, seconds)
        assert code == 0, f"{script}\n{output}\n{self.log()}"
        return output.strip()

    def short(self, command):
        """Returns the output of a quick command. Raises RuntimeError if it does not finish."""
        try:
            return self.shell(command, 30)[1].strip()
        except Timeout as error:
            raise RuntimeError(command) from error

    def log(self):
        """Returns the last journal lines of the agent, the guard and libvirtd."""
        return self.shell("journalctl --no-pager -n 60 -u agentd -u cierzo-guard -u libvirtd")[1]

    def up(self):
        """Waits until the host has booted."""
        wait_until(lambda: self.short("systemctl is-system-running") == "running", TIMEOUT,
                   "the host has booted without a failed unit",
                   lambda: self.shell("systemctl --failed; systemctl list-jobs")[1])


@pytest.fixture(scope="module", name="host")
def booted_host():
    """The booted host, without Cierzo."""
    directory = pathlib.Path(enclosure.scratch())
    host = DebianHost(BUILD / "host", directory, payload(directory))
    host.up()
    yield host
    host.process.kill()
    host.process.wait()


def test_the_units_stay_inactive_until_a_cluster_is_created(host):
    host.type("tar -xf /dev/vdb -C /srv")
    host.type("DEBIAN_FRONTEND=noninteractive apt-get install -y /srv/cierzo_*.deb")
    host.type("cp -r /srv/images/. /var/lib/cierzo/images/")
    assert host.shell("systemctl is-active agentd cierzo-guard")[1].split() == ["inactive"] * 2
    assert host.type("systemctl is-enabled agentd cierzo-guard").split() == ["enabled"] * 2
    assert host.type("systemctl --failed --no-legend") == ""


def test_cluster_init_starts_the_units(host):
    host.type(INIT_CLUSTER)
    assert host.type("systemctl is-active agentd cierzo-guard").split() == ["active"] * 2
    wait_until(lambda: "leader: node1" in host.shell("agentctl status")[1], TIMEOUT,
               "node1 is the leader",
               host.log)
