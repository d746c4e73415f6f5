"""The package on a Debian host as it is installed, with systemd and libvirt's own settings. One
machine, emulated, which makes it slow: nothing here is about how fast something is. Each test goes on
where the one before ended.
"""

import pathlib
import subprocess

import pytest

from harness import enclosure
from harness.waiting import Timeout, wait_until
from emulated_host import EmulatedHost

BUILD = enclosure.REPOSITORY / "build"
TIMEOUT = 1200

# As docs/howto.md has it, "On one machine"; and times that an emulated host can keep.
INIT_CLUSTER = """
virsh net-autostart default && virsh net-start default
agentctl cluster init --no-start --bridge virbr0 --network 192.168.122.0/24 --gateway 192.168.122.1
echo 'timing: {heartbeat: 500ms, leader_lease: 5s, host_lease: 20s}' >>/etc/cierzo/agentd.yaml
agentctl cluster init
"""


def payload(directory):
    """The package and an image, as a file that is a disk there."""
    package = max(BUILD.glob("cierzo_*_amd64.deb"), key=lambda path: path.stat().st_mtime)
    archive = directory / "cargo.tar"
    subprocess.run(["tar", "-cf", archive, "-C", BUILD, package.name, "images/mini.qcow2",
                    "images/mini.qcow2.yaml", "images/boot/vmlinux", "images/boot/mini.cpio"],
                   check=True)
    return archive


class DebianHost(EmulatedHost):
    """The machine with what its administrator asks it."""

    def type(self, script, seconds=TIMEOUT):
        """What a script says that must end well."""
        code, output = self.shell(script, seconds)
        assert code == 0, f"{script}\n{output}\n{self.log()}"
        return output.strip()

    def short(self, command):
        """What a command says that is over at once; RuntimeError where the machine went down."""
        try:
            return self.shell(command, 30)[1].strip()
        except Timeout as error:
            raise RuntimeError(command) from error

    def log(self):
        """What the units have said last."""
        return self.shell("journalctl --no-pager -n 60 -u agentd -u cierzo-guard -u libvirtd")[1]

    def up(self):
        """Waits until it has booted."""
        wait_until(lambda: self.short("systemctl is-system-running") == "running", TIMEOUT,
                   "it has booted, and no unit has failed",
                   lambda: self.shell("systemctl --failed; systemctl list-jobs")[1])


@pytest.fixture(scope="module", name="host")
def booted_host():
    """Booted, with nothing of ours."""
    directory = pathlib.Path(enclosure.scratch())
    host = DebianHost(BUILD / "host", directory, payload(directory))
    host.up()
    yield host
    host.process.kill()
    host.process.wait()


def test_the_package_waits_for_a_cluster(host):
    host.type("tar -xf /dev/vdb -C /srv")
    host.type("DEBIAN_FRONTEND=noninteractive apt-get install -y /srv/cierzo_*.deb")
    host.type("cp -r /srv/images/. /var/lib/cierzo/images/")
    assert host.shell("systemctl is-active agentd cierzo-guard")[1].split() == ["inactive"] * 2
    assert host.type("systemctl is-enabled agentd cierzo-guard").split() == ["enabled"] * 2
    assert host.type("systemctl --failed --no-legend") == ""


def test_systemd_starts_a_cluster(host):
    host.type(INIT_CLUSTER)
    assert host.type("systemctl is-active agentd cierzo-guard").split() == ["active"] * 2
    wait_until(lambda: "leader: node1" in host.shell("agentctl status")[1], TIMEOUT, "it leads",
               host.log)
