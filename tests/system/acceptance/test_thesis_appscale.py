"""The thesis' acceptance test for AppScale, which is a fake (tests/fakes/appscale).

One VM has the roles master, appengine, database and login, and two VMs have the role open. The
platform is available when the dashboard shows every VM with its roles and a running AppController.
"""

import re
import urllib.request

import pytest

from harness import enclosure, samples, thesis
from thesis_scenarios import CommonScenarios, Deployment

DASHBOARD = "http://155.210.155.73/"  # The address in the thesis.
OPEN = ["myappscale-open-1", "myappscale-open-2"]
MASTER = "myappscale-master-1"
DAEMONS = [(MASTER, "AppController")]
MASTERS_ROLES = {"master", "appengine", "database", "login", "shadow", "load_balancer", "zookeeper",
                 "memcache", "rabbitmq"}


def dashboard():
    """Maps each address on the dashboard to its (roles, state)."""
    with urllib.request.urlopen(DASHBOARD, timeout=10) as answer:
        lines = [line.split() for line in answer.read().decode().splitlines()]
    return {address: (set(roles.split(",")), state) for address, roles, state in lines}


def consent_if_asked(deployment):
    """Does what the master's log advises. The thesis' tools erase the data at each start, so they need consent."""
    cluster = deployment.cluster
    reason = samples.instances(cluster, deployment.name)[MASTER]["reason"]
    log = cluster.agentctl(cluster.leader(), "logs", MASTER) if "controller-start:" in reason else ""
    if advice := re.search(r"agentctl (exec .*?); agentctl (retry \w+)", log):
        for command in advice.groups():
            cluster.agentctl(cluster.leader(), *command.split())


class AttendedDeployment(Deployment):
    """A platform whose administrator also watches while a scenario waits for a daemon."""

    def runs(self, vm, victims):
        consent_if_asked(self)
        return super().runs(vm, victims)


def serves(deployment):
    """True if the dashboard shows every VM of the manifest as running."""
    consent_if_asked(deployment)
    return dashboard() == {"155.210.155.73": (MASTERS_ROLES, "running"),
                           "155.210.155.177": ({"open"}, "running"),
                           "155.210.155.178": ({"open"}, "running")}


@pytest.fixture(scope="module")
def cluster():
    """The thesis' hosts."""
    directory = enclosure.scratch() / "thesis-appscale"
    directory.mkdir()
    with thesis.thesis_cluster("appscale", directory) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module")
def deployment(cluster, request):
    """The AppScale platform. Prints the measured times at the end."""
    created = AttendedDeployment(cluster, enclosure.scratch() / "thesis-appscale", "appscale.pp", "myappscale",
                                 [MASTER, *OPEN], OPEN, serves, DAEMONS, stateful=MASTER)
    yield created
    created.table.show(request.config, "AppScale")


class TestAppScale(CommonScenarios):
    """The common scenarios for AppScale."""

    def test_the_generated_admin_password_is_readable_only_by_root_on_the_master(self, deployment):
        status, mode = deployment.vm(MASTER).shell("stat -c %a /root/cierzo/administrator")
        assert (status, mode.strip()) == (0, "600")
        _, text = deployment.vm(MASTER).shell("cat /root/cierzo/administrator")
        email, password = text.split()
        assert email == "admin@myappscale.invalid" and len(password) == 32
        logs = "".join(path.read_text(encoding="utf-8", errors="replace")
                       for host in deployment.cluster.hosts
                       for path in (host.directory / "log").glob("*.log"))
        assert password not in logs
