"""The pytest fixtures and hooks of all tests that run inside an enclosure."""

import pytest

from . import enclosure, cluster as harness_cluster

LOGS = harness_cluster.BUILD / "logs"
TYPES = enclosure.REPOSITORY / "tests" / "system" / "types"


def pytest_configure():
    """Refuses to run outside an enclosure, where hosts and networks could be left behind."""
    if not enclosure.inside():
        pytest.exit("these tests need an enclosure; start them with `tests/run`", returncode=1)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Saves the logs of the module's cluster in build/logs when a test fails."""
    report = (yield).get_result()
    cluster = item.funcargs.get("cluster") if hasattr(item, "funcargs") else None
    # A fixture of a test can fail its checks too. The last teardown has removed the cluster.
    if report.failed and cluster is not None and cluster.directory.exists():
        directory = LOGS / item.name
        cluster.save_logs(directory)
        if hasattr(cluster, "ceph"):
            cluster.ceph.save_logs(directory / "ceph")
        report.sections.append(("cluster", f"the hosts' logs are in {directory}"))


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture(request):
    """The module's cluster, with the types of tests/system/types. The agents are not started.

    The module's constant HOSTS sets the number of hosts (default: 3).
    """
    with harness_cluster.Cluster(hosts=getattr(request.module, "HOSTS", 3),
                                 types=[TYPES]) as created:
        yield created
