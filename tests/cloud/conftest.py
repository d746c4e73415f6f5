"""Fixtures of the cloud tests. `tests/run cloud` runs them inside an enclosure."""

import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "system"))

from harness.fixtures import *  # noqa: E402, F401, F403  (needs the path above)
from ec2 import Ec2  # noqa: E402

MEASURED = []


@pytest.fixture(scope="module", name="ec2")
def ec2_fixture(cluster):
    """The emulated EC2, added as the cloud `aws` to a cluster whose agents run."""
    with Ec2(cluster) as created:
        cluster.start_agents()
        cluster.wait_until_online()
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
