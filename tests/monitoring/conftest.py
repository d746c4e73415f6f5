"""Fixtures of the tests with a browser and with Prometheus. `tests/run monitoring` runs them inside
an enclosure.
"""

import pathlib
import sys

import pytest

HERE = pathlib.Path(__file__).parent
sys.path.insert(0, str(HERE.parent / "system"))

from harness.fixtures import *  # noqa: E402, F401, F403  (needs the path above)
from harness.fixtures import TYPES  # noqa: E402
from harness.cluster import Cluster  # noqa: E402


@pytest.fixture(scope="module", name="cluster")
def cluster_with_hook(tmp_path_factory):
    """One cluster for the tests of a module, with running agents and a hook that records its events."""
    hooks = tmp_path_factory.mktemp("hooks.d")
    hook = hooks / "write-down"
    hook.write_text(f"#!/bin/sh\ncat >>{hooks}/received\n", encoding="utf-8")
    hook.chmod(0o755)
    with Cluster(types=[TYPES, HERE / "types"], settings=f"hooks: {hooks}") as cluster:
        cluster.hooks = hooks
        cluster.start_agents()
        yield cluster
