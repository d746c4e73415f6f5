"""Fixtures of the cloud tests. `tests/run cloud` runs them inside an enclosure."""

import contextlib
import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "system"))

from harness.fixtures import *  # noqa: E402, F401, F403  (needs the path above)
from ec2 import Ec2  # noqa: E402
from openstack_cloud import OpenStack  # noqa: E402
from openstack_services import Services  # noqa: E402

MEASURED = []


@pytest.fixture(scope="module", name="online_cluster")
def online_cluster_fixture(cluster):
    """The cluster, with its agents running."""
    cluster.start_agents()
    cluster.wait_until_online()
    return cluster


@pytest.fixture(scope="module", name="ec2")
def ec2_fixture(online_cluster):
    """The emulated EC2, added as the cloud `aws`."""
    with Ec2(online_cluster) as created:
        created.add_cloud()
        yield created


@pytest.fixture(scope="session", name="openstack_services")
def openstack_services_fixture():
    """The services of OpenStack, which all modules share because they are slow to start."""
    with contextlib.closing(Services()) as started:
        yield started


@pytest.fixture(scope="module", name="openstack")
def openstack_fixture(openstack_services, online_cluster):
    """An empty project of OpenStack, added as the cloud `uni`."""
    with OpenStack(online_cluster, openstack_services) as created:
        created.add_cloud()
        yield created


@pytest.fixture(name="measured")
def measured_fixture():
    """A list of lines that are printed at the end of the run."""
    return MEASURED


def pytest_terminal_summary(terminalreporter):
    """Prints the measured times."""
    for line in MEASURED:
        terminalreporter.write_line(line)
