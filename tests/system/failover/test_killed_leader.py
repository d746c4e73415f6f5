"""The leader dies in the middle of starting, stopping and replacing: the next one finishes it.

During all of it a watcher looks at every hypervisor of every host a hundred times a second: no
instance ever runs twice. After each test nothing is left that should not be there. Five hosts, so
that two can be without power.
"""

import signal

import pytest

from harness.vms import Watch, clean, hypervisors, hypervisors_of
from harness.samples import apply, console, gone, instances, manifest, said, settled

HOSTS = 5
PATIENCE = 60


@pytest.fixture(scope="module")
def watch(site):
    site.start_agents()
    site.leader()
    with Watch() as watching:
        yield watching
    assert watching.looks > 1000, "it was looked at all the time"
    assert watching.doubles == []


@pytest.fixture(autouse=True)
def never_twice(watch):
    """After every test, so that the one that is to blame fails."""
    yield
    assert watch.doubles == []


def moment(site, condition, what):
    """Waits for something outside that may last only for an instant."""
    return site.wait_until(condition, PATIENCE, what, poll=0.005)


def crash(site):
    """Kills the leader's agent; starts it again once somebody else leads. Returns the host."""
    victim = site.leader()
    victim.stop("agentd", signal.SIGKILL)
    site.wait_until(lambda: site.leader() is not victim, PATIENCE, "another leads")
    site.start_agent(victim)
    return victim


def cut(site):
    """Cuts the power of the leader's host and returns it with what ran on it."""
    victim = site.leader()
    names = {name for name, pid in hypervisors().items() if pid in set(victim.processes())}
    victim.power_cut()
    return victim, names


def delete(site, name):
    site.agentctl(site.leader(), "delete", "--yes", name, seconds=PATIENCE)
    gone(site, name)
    assert not [domain for domain in hypervisors() if domain.startswith(name)]
    clean(site, name, set())


def started_once(watch, names, lost=()):
    """Every instance was started once, those that a host took along at most once more."""
    for name in names:
        starts = watch.starts(name)
        assert starts == 1 or (name in lost and starts == 2), (name, starts, watch.runs)


def test_power_cut_when_the_first_machine_appears(site, watch):
    names = {f"six-node-{i}" for i in range(1, 7)}
    text = manifest("bare", "six", {"node": "10.77.3.1-10.77.3.6"})
    asked = next(host for host in site.hosts if host is not site.leader())
    leader = site.leader()
    apply(site, asked, text, "--no-wait")
    moment(site, lambda: hypervisors_of(leader), "a machine appears where the leader is")
    running = {name for host in site.hosts if host is not leader
               for name in host.virsh("list", "--state-running", "--name").split()}
    victim, lost = cut(site)
    assert victim is leader
    settled(site, "six", "running")
    assert watch.live("six-") == names
    # Also elsewhere a domain that its CPUs do not run yet when the leader changes is ended, and
    # begun again in the new term (rule 17): one after the other, the watch sees to that. What ran
    # before the cut is left alone, and what the next leader begins it begins once.
    started_once(watch, names, names - running)
    leader = site.leader()
    orders = [event["subject"] for event in site.events(leader)
              if event["kind"] == "start" and event["host"] == leader.name]
    assert orders and len(orders) == len(set(orders)), orders
    assert lost, "the leader's host had begun something"
    assert "lost" in {row["state"] for row in site.status()["hosts"]}
    site.boot(victim)
    settled(site, "six", "running")
    clean(site, "six-", names)
    delete(site, "six")


def test_agent_killed_while_the_first_scripts_run(site, watch):
    names = {f"pair-{role}-{i}" for role in ("first", "second") for i in (1, 2)}
    text = manifest("chain", "pair", {"first": "10.77.3.11-10.77.3.12",
                                      "second": "10.77.3.13-10.77.3.14"})
    apply(site, site.leader(), text, "--no-wait")
    moment(site, lambda: said(site, "pair-first-1") or said(site, "pair-first-2"),
           "a script runs")
    victim = crash(site)
    settled(site, "pair", "running")
    started_once(watch, names)
    here = {name for name, row in instances(site, "pair").items() if row["host"] == victim.name}
    for name in names - here:  # A script that another host runs is waited for, not repeated.
        role = name.split("-")[1]
        assert said(site, name).count(f"start {role} one") == 1, console(site, name)
    clean(site, "pair-", names)


def test_agent_killed_while_the_first_stop_scripts_run(site, watch):
    names = set(instances(site, "pair"))
    site.agentctl(site.leader(), "stop", "--no-wait", "pair")
    moment(site, lambda: "stop second" in said(site, "pair-second-1") + said(site, "pair-second-2"),
           "a stop script runs")
    crash(site)
    settled(site, "pair", "stopped")
    assert not watch.live("pair-")
    for name in names:
        role = name.split("-")[1]
        assert f"stop {role}" in said(site, name), "its stop script ran"
        assert "Power down" in console(site, name), "and it was shut down, not killed"
    started_once(watch, names)
    clean(site, "pair-", names)


def test_power_cut_when_the_first_machine_is_down(site, watch):
    names = {f"pair-{role}-{i}" for role in ("first", "second") for i in (1, 2)}
    before = {name: watch.starts(name) for name in names}
    site.agentctl(site.leader(), "start", "pair", seconds=120)
    site.agentctl(site.leader(), "stop", "--no-wait", "pair")
    moment(site, lambda: len(watch.live("pair-")) < 4, "a machine is down")
    victim, _ = cut(site)
    settled(site, "pair", "stopped")
    assert not watch.live("pair-")
    site.boot(victim)
    settled(site, "pair", "stopped")
    site.wait_until(lambda: {row["state"] for row in site.status()["hosts"]} == {"online"},
                    PATIENCE, "all hosts are back")
    again = {name: watch.starts(name) - before[name] for name in names}
    assert again == {name: 1 for name in names}
    clean(site, "pair-", names)
    delete(site, "pair")


def test_power_cut_when_two_of_four_guests_serve(site, watch):
    names = {f"quad-first-{i}" for i in range(1, 5)}
    apply(site, site.leader(), manifest("chain", "quad", {
        "first": "10.77.3.21-10.77.3.24", "second": "10.77.3.25"}), "--no-wait")
    moment(site, lambda: sum("serves" in said(site, name) for name in names) >= 2,
           "two guests serve")
    victim, lost = cut(site)
    settled(site, "quad", "running")
    names.add("quad-second-1")
    assert watch.live("quad-") == names
    started_once(watch, names, lost)
    site.boot(victim)
    clean(site, "quad-", names)


def test_leader_dies_while_what_was_lost_is_replaced(site, watch):
    """A host goes with what it ran; when its first machine appears elsewhere the leader goes."""
    names = set(instances(site, "quad"))
    leader = site.leader()
    rows = instances(site, "quad")
    host = next(site.host(row["host"]) for row in rows.values() if row["host"] != leader.name)
    lost = {name for name, row in rows.items() if row["host"] == host.name}
    before = {name: watch.starts(name) for name in names}
    host.power_cut()
    moment(site, lambda: any(watch.starts(name) > before[name] for name in lost),
           "a replacement appears")
    second, also = cut(site)
    settled(site, "quad", "running")
    assert watch.live("quad-") == names
    hosts = {row["host"] for row in instances(site, "quad").values()}
    assert hosts & {host.name, second.name} == set()
    for name in names:
        more = watch.starts(name) - before[name]
        wanted = {0} if name not in lost | also else {1, 2} if name in lost else {1}
        assert more in wanted, (name, more, watch.runs)
    for dead in (host, second):
        site.boot(dead)
    clean(site, "quad-", names)
    delete(site, "quad")
