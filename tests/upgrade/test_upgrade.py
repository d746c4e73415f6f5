"""A site is upgraded one host at a time from the previous release, with machines running: old and new
agents lead one another, whatever dies meanwhile is started again, and the upgrade itself stops nothing.
"""

import os
import shutil
import signal
import subprocess

import pytest

from harness import enclosure
from harness.vms import Watch, hypervisors, hypervisors_of
from harness.cluster import PREVIOUS, CommandFailed, Cluster
from harness.samples import BOOT_SECONDS, TYPES, instances, manifest, settled, write

HOSTS = 3
CHAIN = {"first": "10.77.9.1", "second": "10.77.9.2"}
NODES = "10.77.9.11-10.77.9.13"


@pytest.fixture(scope="module", name="site")
def cluster():
    """A cluster with only two of the test types. The previous release rejects `stateful` in others."""
    types = enclosure.scratch() / "types"
    for name in ("bare", "chain"):
        shutil.copytree(TYPES / name, types / name)
    with Cluster(hosts=HOSTS, types=[types]) as made:
        yield made


def apply(site, host, text):
    """Applies a manifest with the cluster's types only, and waits until it has converged."""
    site.agentctl(host, "--output", "json", "apply", write(site, "upgrade.yaml", text),
                  seconds=BOOT_SECONDS)


@pytest.fixture(scope="module", name="old")
def old_site(site):
    """Three hosts of the previous release, which run services and machines without any."""
    assert (PREVIOUS / "build" / "bin" / "agentd").exists(), "run tests/upgrade/previous first"
    site.previous = {host.name for host in site.hosts}
    site.start_agents()
    apply(site, site.leader(), manifest("chain", "web", CHAIN))
    apply(site, site.leader(), manifest("bare", "idle", {"node": NODES}))
    site.killed = 0
    with Watch() as watch:
        site.watch = watch
        yield site


@pytest.fixture(autouse=True)
def nothing_twice_or_for_nothing(old):
    """Whatever a test did: no machine ran twice, and none was started but for one that was killed."""
    yield
    assert old.watch.doubles == []
    assert len(old.watch.runs) == 5 + old.killed, old.watch.runs


def exchange(site, host, previous):
    """Installs the other release on a host, as the package does it: agent/package/postinst."""
    before = hypervisors()
    host.stop("agentd")
    (site.previous.add if previous else site.previous.discard)(host.name)
    host.stop("guard", signal.SIGKILL)
    site.start_agent(host)
    all_alive(site)
    assert hypervisors() == before, "they have run on"


def all_alive(site):
    """Waits until somebody leads and all hosts are alive, as every host's agentctl says it."""
    for host in site.hosts:
        def alive(host=host):
            status = site.status(host)
            return status.get("leader") and {row["state"] for row in status["hosts"]} == {"alive"}
        site.wait_until(alive, 30, f"{host.name} sees all hosts alive")


def node1_leads(site):
    """Restarts the agents of whoever else leads, as they are. Of those that may lead the first does; one
    that has just started may not (rule 7), so it can take a few.
    """
    for _ in range(6):
        if site.leader() is site.host(1):
            return
        site.restart_agent(site.leader())
        all_alive(site)
    pytest.fail("node1 never leads")


def works(site):
    """Every host does what the leader wants: what is killed there runs again, and changes arrive."""
    for host in site.hosts:
        names = hypervisors_of(host)
        if not names:
            continue
        name = min(names)
        os.kill(names[name], signal.SIGKILL)
        site.killed += 1
        site.wait_until(lambda name=name, pid=names[name]: hypervisors().get(name, pid) != pid, 60,
                        f"{name}, killed on {host.name}, runs again")
    for name in ("web", "idle"):
        settled(site, name, "running")
    before = hypervisors()
    for host in site.hosts:  # Whoever leads does with it what it did with the same before.
        apply(site, host, manifest("bare", "idle", {"node": NODES}))
        assert {row["state"] for row in instances(site, "web", host).values()} == {"running"}
    assert hypervisors() == before


def test_an_old_leader_works_with_an_upgraded_host(old):
    exchange(old, old.host(1), previous=False)
    if old.leader() is old.host(1):
        old.restart_agent(old.host(1))
        all_alive(old)
    assert old.leader() is not old.host(1)
    works(old)


def test_what_an_old_leader_does_not_know_is_refused_in_words(old):
    with pytest.raises(CommandFailed, match="which leads, is of an earlier release"):
        old.agentctl(old.host(1), "drain", "node2", "--dry-run")


def test_an_upgraded_leader_works_with_old_hosts(old):
    node1_leads(old)
    works(old)
    hosts = old.agentctl(old.host(1), "hosts")
    assert "VERSION" in hosts and hosts.count("its agent is of an earlier release") == 2
    said = subprocess.run(old.agentctl_command(old.host(1), "drain", "node2", "--dry-run"),
                          capture_output=True, text=True, timeout=60, check=True)
    assert said.stderr.count("warning: the agent of node") == 2


def test_all_are_upgraded(old):
    exchange(old, old.host(2), previous=False)
    exchange(old, old.host(3), previous=False)
    works(old)
    assert "VERSION" not in old.agentctl(old.host(1), "hosts")


def test_and_one_goes_back(old):
    exchange(old, old.host(1), previous=True)
    node1_leads(old)
    works(old)
