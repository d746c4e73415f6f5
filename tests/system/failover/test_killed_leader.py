"""The leader dies in the middle of starting, stopping and replacing: the next one finishes it.

During all of it a watcher looks at every hypervisor of every host a hundred times a second: no
instance ever runs twice. After each test nothing is left that should not be there. Five hosts, so
that two can be without power.
"""

import signal

import pytest

from harness.vms import VmWatcher, wait_until_clean, qemu_pids, qemu_pids_on
from harness.samples import apply, console, wait_until_deleted, instances, manifest, script_log, wait_for_state

HOSTS = 5
TIMEOUT = 60


@pytest.fixture(scope="module")
def watch(cluster):
    cluster.start_agents()
    cluster.leader()
    with VmWatcher() as watching:
        yield watching
    assert watching.polls > 1000, "it was looked at all the time"
    assert watching.duplicates == []


@pytest.fixture(autouse=True)
def never_twice(watch):
    """After every test, so that the one that is to blame fails."""
    yield
    assert watch.duplicates == []


def catch(cluster, condition, what):
    """Waits for something outside that may last only for an instant."""
    return cluster.wait_until(condition, TIMEOUT, what, poll=0.005)


def kill_leader_agent(cluster):
    """Kills the leader's agent; starts it again once somebody else leads. Returns the host."""
    victim = cluster.leader()
    victim.stop("agentd", signal.SIGKILL)
    cluster.wait_until(lambda: cluster.leader() is not victim, TIMEOUT, "another leads")
    cluster.start_agent(victim)
    return victim


def power_off_leader(cluster):
    """Cuts the power of the leader's host and returns it with what ran on it."""
    victim = cluster.leader()
    names = {name for name, pid in qemu_pids().items() if pid in set(victim.processes())}
    victim.power_cut()
    return victim, names


def delete(cluster, name):
    cluster.agentctl(cluster.leader(), "delete", "--yes", name, seconds=TIMEOUT)
    wait_until_deleted(cluster, name)
    assert not [domain for domain in qemu_pids() if domain.startswith(name)]
    wait_until_clean(cluster, name, set())


def started_once(watch, names, lost=()):
    """Every instance was started once, those that a host took along at most once more."""
    for name in names:
        starts = watch.starts(name)
        assert starts == 1 or (name in lost and starts == 2), (name, starts, watch.runs)


def test_power_cut_when_the_first_machine_appears(cluster, watch):
    names = {f"six-node-{i}" for i in range(1, 7)}
    text = manifest("bare", "six", {"node": "10.77.3.1-10.77.3.6"})
    asked = next(host for host in cluster.hosts if host is not cluster.leader())
    leader = cluster.leader()
    apply(cluster, asked, text, "--no-wait")
    catch(cluster, lambda: qemu_pids_on(leader), "a machine appears where the leader is")
    running = {name for host in cluster.hosts if host is not leader
               for name in host.virsh("list", "--state-running", "--name").split()}
    victim, lost = power_off_leader(cluster)
    assert victim is leader
    wait_for_state(cluster, "six", "running")
    assert watch.live("six-") == names
    # Also elsewhere a domain that its CPUs do not run yet when the leader changes is ended, and
    # begun again in the new term (rule 17): one after the other, the watch sees to that. What ran
    # before the cut is left alone, and what the next leader begins it begins once.
    started_once(watch, names, names - running)
    leader = cluster.leader()
    orders = [event["subject"] for event in cluster.events(leader)
              if event["kind"] == "start" and event["host"] == leader.name]
    assert orders and len(orders) == len(set(orders)), orders
    assert lost, "the leader's host had begun something"
    assert "lost" in {row["state"] for row in cluster.status()["hosts"]}
    cluster.boot(victim)
    wait_for_state(cluster, "six", "running")
    wait_until_clean(cluster, "six-", names)
    delete(cluster, "six")


def test_agent_killed_while_the_first_scripts_run(cluster, watch):
    names = {f"pair-{role}-{i}" for role in ("first", "second") for i in (1, 2)}
    text = manifest("chain", "pair", {"first": "10.77.3.11-10.77.3.12",
                                      "second": "10.77.3.13-10.77.3.14"})
    apply(cluster, cluster.leader(), text, "--no-wait")
    catch(cluster, lambda: script_log(cluster, "pair-first-1") or script_log(cluster, "pair-first-2"),
           "a script runs")
    victim = kill_leader_agent(cluster)
    wait_for_state(cluster, "pair", "running")
    started_once(watch, names)
    here = {name for name, row in instances(cluster, "pair").items() if row["host"] == victim.name}
    for name in names - here:  # A script that another host runs is waited for, not repeated.
        role = name.split("-")[1]
        assert script_log(cluster, name).count(f"start {role} one") == 1, console(cluster, name)
    wait_until_clean(cluster, "pair-", names)


def test_agent_killed_while_the_first_stop_scripts_run(cluster, watch):
    names = set(instances(cluster, "pair"))
    cluster.agentctl(cluster.leader(), "stop", "--no-wait", "pair")
    catch(cluster, lambda: "stop second" in script_log(cluster, "pair-second-1") + script_log(cluster, "pair-second-2"),
           "a stop script runs")
    kill_leader_agent(cluster)
    wait_for_state(cluster, "pair", "stopped")
    assert not watch.live("pair-")
    for name in names:
        role = name.split("-")[1]
        assert f"stop {role}" in script_log(cluster, name), "its stop script ran"
        assert "Power down" in console(cluster, name), "and it was shut down, not killed"
    started_once(watch, names)
    wait_until_clean(cluster, "pair-", names)


def test_power_cut_when_the_first_machine_is_down(cluster, watch):
    names = {f"pair-{role}-{i}" for role in ("first", "second") for i in (1, 2)}
    before = {name: watch.starts(name) for name in names}
    cluster.agentctl(cluster.leader(), "start", "pair", seconds=120)
    cluster.agentctl(cluster.leader(), "stop", "--no-wait", "pair")
    catch(cluster, lambda: len(watch.live("pair-")) < 4, "a machine is down")
    victim, _ = power_off_leader(cluster)
    wait_for_state(cluster, "pair", "stopped")
    assert not watch.live("pair-")
    cluster.boot(victim)
    wait_for_state(cluster, "pair", "stopped")
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"},
                    TIMEOUT, "all hosts are back")
    again = {name: watch.starts(name) - before[name] for name in names}
    assert again == {name: 1 for name in names}
    wait_until_clean(cluster, "pair-", names)
    delete(cluster, "pair")


def test_power_cut_when_two_of_four_guests_serve(cluster, watch):
    names = {f"quad-first-{i}" for i in range(1, 5)}
    apply(cluster, cluster.leader(), manifest("chain", "quad", {
        "first": "10.77.3.21-10.77.3.24", "second": "10.77.3.25"}), "--no-wait")
    catch(cluster, lambda: sum("serves" in script_log(cluster, name) for name in names) >= 2,
           "two guests serve")
    victim, lost = power_off_leader(cluster)
    wait_for_state(cluster, "quad", "running")
    names.add("quad-second-1")
    assert watch.live("quad-") == names
    started_once(watch, names, lost)
    cluster.boot(victim)
    wait_until_clean(cluster, "quad-", names)


def test_leader_dies_while_what_was_lost_is_replaced(cluster, watch):
    """A host goes with what it ran; when its first machine appears elsewhere the leader goes."""
    names = set(instances(cluster, "quad"))
    leader = cluster.leader()
    rows = instances(cluster, "quad")
    host = next(cluster.host(row["host"]) for row in rows.values() if row["host"] != leader.name)
    lost = {name for name, row in rows.items() if row["host"] == host.name}
    before = {name: watch.starts(name) for name in names}
    host.power_cut()
    catch(cluster, lambda: any(watch.starts(name) > before[name] for name in lost),
           "a replacement appears")
    second, also = power_off_leader(cluster)
    wait_for_state(cluster, "quad", "running")
    assert watch.live("quad-") == names
    hosts = {row["host"] for row in instances(cluster, "quad").values()}
    assert hosts & {host.name, second.name} == set()
    for name in names:
        more = watch.starts(name) - before[name]
        wanted = {0} if name not in lost | also else {1, 2} if name in lost else {1}
        assert more in wanted, (name, more, watch.runs)
    for dead in (host, second):
        cluster.boot(dead)
    wait_until_clean(cluster, "quad-", names)
    delete(cluster, "quad")
