"""The thesis' acceptance run for its AppScale platform: one machine with the roles of master,
appengine, database and login, and two open ones beside it.

It serves when the dashboard answers and shows every machine with its roles, its AppController
running. AppScale is a stand-in (tests/fakes/appscale).
"""

import urllib.request

import pytest

from harness import enclosure, thesis
from thesis_scenarios import CommonScenarios, Deployment

DASHBOARD = "http://155.210.155.73/"  # Of 2012.
OPEN = ["myappscale-open-1", "myappscale-open-2"]
MASTER = "myappscale-master-1"
DAEMONS = [(MASTER, "AppController")]
MASTERS_ROLES = {"master", "appengine", "database", "login", "shadow", "load_balancer", "zookeeper",
                 "memcache", "rabbitmq"}


def dashboard():
    """Address -> (roles, state) of the dashboard's page."""
    with urllib.request.urlopen(DASHBOARD, timeout=10) as answer:
        lines = [line.split() for line in answer.read().decode().splitlines()]
    return {address: (set(roles.split(",")), state) for address, roles, state in lines}


def serves(_deployment):
    """Everything that the manifest says is on the dashboard, and running."""
    return dashboard() == {"155.210.155.73": (MASTERS_ROLES, "running"),
                           "155.210.155.177": ({"open"}, "running"),
                           "155.210.155.178": ({"open"}, "running")}


@pytest.fixture(scope="module")
def cluster():
    """The thesis' machines."""
    directory = enclosure.scratch() / "thesis-appscale"
    directory.mkdir()
    with thesis.thesis_cluster("appscale", directory) as created:
        created.start_agents()
        yield created


@pytest.fixture(scope="module")
def deployment(cluster, request):
    """The platform; at the end the times are printed."""
    created = Deployment(cluster, enclosure.scratch() / "thesis-appscale", "appscale.pp", "myappscale", [MASTER, *OPEN],
               OPEN, serves, DAEMONS, stateful=MASTER)
    yield created
    created.table.show(request.config, "AppScale")


class TestAppScale(CommonScenarios):
    """The scenarios, on the platform."""

    def test_nobody_knows_the_administrators_password_who_was_not_told(self, deployment):
        """The manifest names none: it was made up, and only the master's root can read it."""
        status, mode = deployment.vm(MASTER).shell("stat -c %a /root/cierzo/administrator")
        assert (status, mode.strip()) == (0, "600")
        _, text = deployment.vm(MASTER).shell("cat /root/cierzo/administrator")
        email, password = text.split()
        assert email == "admin@myappscale.invalid" and len(password) == 32
        logs = "".join(path.read_text(encoding="utf-8", errors="replace")
                       for host in deployment.cluster.hosts for path in (host.directory / "log").glob("*.log"))
        assert password not in logs
