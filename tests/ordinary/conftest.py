"""Fixtures and options of the test of ordinary VMs. `tests/run ordinary` runs it."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "system"))

from harness.fixtures import *  # noqa: E402, F401, F403  (needs the path above)


def pytest_addoption(parser):
    """Adds --guests."""
    parser.addoption("--guests", default="debian,appliance,uefi",
                     help="the guests to import (default: %(default)s)")
