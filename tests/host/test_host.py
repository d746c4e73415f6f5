"""The package on a Debian host as it is installed, with systemd and libvirt's own settings. One
machine, emulated, which makes it slow: nothing here is about how fast something is. Each test goes on
where the one before ended.
"""

import pathlib
import subprocess

import pytest

from harness import enclosure
from harness.waiting import Timeout, wait_until
from machine import Machine

BUILD = enclosure.REPOSITORY / "build"
PATIENCE_S = 1200

# As docs/howto.md has it, "On one machine"; and times that an emulated host can keep.
SITE = """
virsh net-autostart default && virsh net-start default
agentctl site init --no-start --bridge virbr0 --network 192.168.122.0/24 --gateway 192.168.122.1
echo 'timing: {heartbeat: 500ms, leader_lease: 5s, host_lease: 20s}' >>/etc/cierzo/agentd.yaml
agentctl site init
"""


def cargo(folder):
    """The package and an image, as a file that is a disk there."""
    package = max(BUILD.glob("cierzo_*_amd64.deb"), key=lambda path: path.stat().st_mtime)
    made = folder / "cargo.tar"
    subprocess.run(["tar", "-cf", made, "-C", BUILD, package.name, "images/mini.qcow2",
                    "images/mini.qcow2.yaml", "images/boot/vmlinux", "images/boot/mini.cpio"],
                   check=True)
    return made


class Host(Machine):
    """The machine with what its administrator asks it."""

    def type(self, script, seconds=PATIENCE_S):
        """What a script says that must end well."""
        code, said = self.shell(script, seconds)
        assert code == 0, f"{script}\n{said}\n{self.log()}"
        return said.strip()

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
        wait_until(lambda: self.short("systemctl is-system-running") == "running", PATIENCE_S,
                   "it has booted, and no unit has failed",
                   lambda: self.shell("systemctl --failed; systemctl list-jobs")[1])


@pytest.fixture(scope="module", name="host")
def booted_host():
    """Booted, with nothing of ours."""
    folder = pathlib.Path(enclosure.scratch())
    host = Host(BUILD / "host", folder, cargo(folder))
    host.up()
    yield host
    host.process.kill()
    host.process.wait()


def test_the_package_waits_for_a_site(host):
    host.type("tar -xf /dev/vdb -C /srv")
    host.type("DEBIAN_FRONTEND=noninteractive apt-get install -y /srv/cierzo_*.deb")
    host.type("cp -r /srv/images/. /var/lib/cierzo/images/")
    assert host.shell("systemctl is-active agentd cierzo-guard")[1].split() == ["inactive"] * 2
    assert host.type("systemctl is-enabled agentd cierzo-guard").split() == ["enabled"] * 2
    assert host.type("systemctl --failed --no-legend") == ""


def test_systemd_starts_a_site(host):
    host.type(SITE)
    assert host.type("systemctl is-active agentd cierzo-guard").split() == ["active"] * 2
    wait_until(lambda: "leader: node1" in host.shell("agentctl status")[1], PATIENCE_S, "it leads",
               host.log)
