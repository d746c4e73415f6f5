"""What apt does to the units of a host that belongs to a cluster: systemd runs them."""

import pytest

from harness import enclosure
from harness.waiting import wait_until
from booted import Booted
from clean import package

INSTALL = "dpkg -i /srv/cierzo.deb"


@pytest.fixture(scope="module", name="host")
def booted_host():
    """A host with the package that is a cluster by itself."""
    created = Booted(enclosure.scratch() / "booted")
    (created.root / "srv/cierzo.deb").write_bytes(package().read_bytes())
    created.type(INSTALL)
    assert states(created) == ["inactive", "inactive"], "there is no cluster yet"
    output = created.type("agentctl cluster init --address 127.0.0.1")
    assert states(created) == ["active", "active"], output
    yield created
    created.close()


def states(host):
    """Of agent and guard."""
    return host.type("systemctl is-active agentd cierzo-guard").split()


def processes(host):
    """Their numbers."""
    return host.type("systemctl show --property MainPID --value agentd cierzo-guard").split()


def test_an_upgrade_renews_both(host):
    before = processes(host)
    output = host.type(INSTALL)
    wait_until(lambda: states(host) == ["active", "active"], 10, output)
    assert not set(before) & set(processes(host))


def test_an_upgrade_leaves_a_stopped_agent_stopped(host):
    host.type("systemctl stop agentd")
    host.type(INSTALL)
    wait_until(lambda: states(host) == ["inactive", "active"], 10, "the guard is back")
    host.type("systemctl start agentd")


def test_what_was_removed_runs_again_with_the_package(host):
    output = host.type("apt-get remove -y cierzo")
    assert states(host) == ["inactive", "inactive"], output
    output = host.type(INSTALL)
    assert states(host) == ["active", "active"], output


def test_a_purge_ends_all_of_it(host):
    host.type("echo cierzo cierzo/purge-state boolean true | debconf-set-selections")
    output = host.type("apt-get purge -y cierzo")
    assert host.type("pgrep agentd; pgrep cierzo-guard") == "", output
    assert host.type("systemctl --failed --no-legend; ls -d /etc/cierzo /var/lib/cierzo /run/cierzo "
                     "2>/dev/null") == "", output
    assert "could not be found" in host.type("systemctl status agentd")
