"""Fixtures of pytest for tests on a bed, and what a failed one leaves behind. They run inside an
enclosure: `tests/run system`, `tests/run types`.
"""

import pytest

from . import enclosure, cluster as harness_cluster

LOGS = harness_cluster.BUILD / "logs"
TYPES = enclosure.REPOSITORY / "tests" / "system" / "types"


def pytest_configure():
    """Refuses to run outside, where hosts and networks could be left behind."""
    if not enclosure.inside():
        pytest.exit("these tests run in an enclosure: use `tests/run`", returncode=1)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """On a failure keeps the logs of the module's cluster under build/logs."""
    report = (yield).get_result()
    cluster = item.funcargs.get("cluster") if hasattr(item, "funcargs") else None
    if call.when == "call" and report.failed and cluster is not None:
        directory = LOGS / item.name
        cluster.save_logs(directory)
        report.sections.append(("cluster", f"the hosts' logs are in {directory}"))


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture(request):
    """The module's cluster: as many hosts as its constant HOSTS says, agents not started; with the types
    of tests/system/types beside the built-in ones.
    """
    with harness_cluster.Cluster(hosts=getattr(request.module, "HOSTS", 3), types=[TYPES]) as created:
        yield created
