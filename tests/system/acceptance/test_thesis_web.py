"""The thesis' acceptance test for a web site with a balancer, two servers and a database.

The web site is available when both servers deliver pages with the database's visit counter.
"""

import urllib.request

import pytest

from harness import enclosure, thesis
from thesis_scenarios import CommonScenarios, Deployment

PAGE = "http://155.210.155.175/"
SERVERS = ["myweb-server-1", "myweb-server-2"]
# busybox httpd forks processes of the same name for requests, so its pid comes from the pid file.
DAEMONS = [("myweb-balancer-1", "nginx"), (SERVERS[0], "cat /run/cierzo-web-server.pid # httpd"),
           ("myweb-database-1", "redis-server")]
INSTANCES = ["myweb-balancer-1", "myweb-database-1", *SERVERS]


def serves(_deployment):
    """True if six consecutive pages are complete and come from both servers."""
    pages = []
    for _ in range(6):
        with urllib.request.urlopen(PAGE, timeout=3) as answer:
            pages.append(dict(line.split(": ", 1) for line in answer.read().decode().splitlines()))
    return ({page["server"] for page in pages} == set(SERVERS)
            and all(page["balancer"] == "myweb-balancer-1" for page in pages)
            and all(page["database"].startswith("myweb-database-1, visit ") for page in pages))


@pytest.fixture(scope="module")
def cluster():
    """The thesis' hosts."""
    directory = enclosure.scratch() / "thesis-web"
    directory.mkdir()
    with thesis.thesis_cluster("web", directory) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module")
def deployment(cluster, request):
    """The web site. Prints the measured times at the end."""
    created = Deployment(cluster, enclosure.scratch() / "thesis-web", "web-thesis.pp", "myweb",
                         INSTANCES, SERVERS,
                         serves, DAEMONS, stateful="myweb-database-1")
    yield created
    created.table.show(request.config, "web")


class TestWeb(CommonScenarios):
    """The common scenarios for the web site."""
