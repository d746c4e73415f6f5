"""The leader dies while it starts, stops or fails over VMs, and the next leader finishes the work.

A watcher checks throughout that no VM runs twice, and each test checks for leaks. There are five
hosts, so that two can be off.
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
    assert watching.polls > 1000, "the watcher polled too rarely"
    assert watching.duplicates == []


@pytest.fixture(autouse=True)
def never_twice(watch):
    """Checks for duplicate VMs after every test, so that the responsible test fails."""
    yield
    assert watch.duplicates == []


def catch(cluster, condition, what):
    """Waits for a condition that may hold only briefly."""
    return cluster.wait_until(condition, TIMEOUT, what, poll=0.005)


def kill_leader_agent(cluster):
    """Kills the leader's agent, restarts it when another host leads, and returns its host."""
    victim = cluster.leader()
    victim.stop("agentd", signal.SIGKILL)
    cluster.wait_until(lambda: cluster.leader() is not victim, TIMEOUT,
                       "another host is the leader")
    cluster.start_agent(victim)
    return victim


def power_off_leader(cluster):
    """Powers off the leader, and returns its host and the names of its VMs."""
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
    """Checks that each VM started once. The VMs in `lost` may have started twice."""
    for name in names:
        starts = watch.starts(name)
        assert starts == 1 or (name in lost and starts == 2), (name, starts, watch.runs)


def test_starting_completes_after_the_leader_loses_power_at_the_first_vm(cluster, watch):
    names = {f"six-node-{i}" for i in range(1, 7)}
    text = manifest("bare", "six", {"node": "10.77.3.1-10.77.3.6"})
    asked = next(host for host in cluster.hosts if host is not cluster.leader())
    leader = cluster.leader()
    apply(cluster, asked, text, "--no-wait")
    catch(cluster, lambda: qemu_pids_on(leader), "a VM starts on the leader's host")
    running = {name for host in cluster.hosts if host is not leader
               for name in host.virsh("list", "--state-running", "--name").split()}
    victim, lost = power_off_leader(cluster)
    assert victim is leader
    wait_for_state(cluster, "six", "running")
    assert watch.live("six-") == names
    # On any host, a VM whose vCPUs do not run yet at the leader change is destroyed and started
    # again in the new term (rule 17). VMs that were running are not touched, and the new leader
    # starts each VM at most once.
    started_once(watch, names, names - running)
    leader = cluster.leader()
    orders = [event["subject"] for event in cluster.events(leader)
              if event["kind"] == "start" and event["host"] == leader.name]
    assert orders and len(orders) == len(set(orders)), orders
    assert lost, "the leader's host must have had a VM"
    assert "lost" in {row["state"] for row in cluster.status()["hosts"]}
    cluster.boot(victim)
    wait_for_state(cluster, "six", "running")
    wait_until_clean(cluster, "six-", names)
    delete(cluster, "six")


def test_start_scripts_are_not_repeated_after_the_leader_is_killed(cluster, watch):
    names = {f"pair-{role}-{i}" for role in ("first", "second") for i in (1, 2)}
    text = manifest("chain", "pair", {"first": "10.77.3.11-10.77.3.12",
                                      "second": "10.77.3.13-10.77.3.14"})
    apply(cluster, cluster.leader(), text, "--no-wait")
    catch(cluster,
          lambda: script_log(cluster, "pair-first-1") or script_log(cluster, "pair-first-2"),
          "a start script runs")
    victim = kill_leader_agent(cluster)
    wait_for_state(cluster, "pair", "running")
    started_once(watch, names)
    here = {name for name, row in instances(cluster, "pair").items() if row["host"] == victim.name}
    for name in names - here:  # A script on another host must not be repeated.
        role = name.split("-")[1]
        assert script_log(cluster, name).count(f"start {role} one") == 1, console(cluster, name)
    wait_until_clean(cluster, "pair-", names)


def test_stopping_completes_after_the_leader_is_killed_during_stop_scripts(cluster, watch):
    names = set(instances(cluster, "pair"))
    cluster.agentctl(cluster.leader(), "stop", "--no-wait", "pair")
    catch(cluster, lambda: "stop second" in script_log(cluster, "pair-second-1")
          + script_log(cluster, "pair-second-2"),
          "a stop script runs")
    kill_leader_agent(cluster)
    wait_for_state(cluster, "pair", "stopped")
    assert not watch.live("pair-")
    for name in names:
        role = name.split("-")[1]
        assert f"stop {role}" in script_log(cluster, name), "the stop script did not run"
        assert "Power down" in console(cluster, name), "the VM must be shut down, not killed"
    started_once(watch, names)
    wait_until_clean(cluster, "pair-", names)


def test_stopping_completes_after_the_leader_loses_power_at_the_first_stopped_vm(cluster, watch):
    names = {f"pair-{role}-{i}" for role in ("first", "second") for i in (1, 2)}
    before = {name: watch.starts(name) for name in names}
    cluster.agentctl(cluster.leader(), "start", "pair", seconds=120)
    cluster.agentctl(cluster.leader(), "stop", "--no-wait", "pair")
    catch(cluster, lambda: len(watch.live("pair-")) < 4, "a VM has stopped")
    victim, _ = power_off_leader(cluster)
    wait_for_state(cluster, "pair", "stopped")
    assert not watch.live("pair-")
    cluster.boot(victim)
    wait_for_state(cluster, "pair", "stopped")
    cluster.wait_until(lambda: {row["state"] for row in cluster.status()["hosts"]} == {"online"},
                       TIMEOUT, "all hosts are online")
    again = {name: watch.starts(name) - before[name] for name in names}
    assert again == {name: 1 for name in names}
    wait_until_clean(cluster, "pair-", names)
    delete(cluster, "pair")


def test_starting_completes_after_the_leader_loses_power_with_half_the_guests_ready(cluster, watch):
    names = {f"quad-first-{i}" for i in range(1, 5)}
    apply(cluster, cluster.leader(), manifest("chain", "quad", {
        "first": "10.77.3.21-10.77.3.24", "second": "10.77.3.25"}), "--no-wait")
    catch(cluster, lambda: sum("serves" in script_log(cluster, name) for name in names) >= 2,
          "two guests are ready")
    victim, lost = power_off_leader(cluster)
    wait_for_state(cluster, "quad", "running")
    names.add("quad-second-1")
    assert watch.live("quad-") == names
    started_once(watch, names, lost)
    cluster.boot(victim)
    wait_until_clean(cluster, "quad-", names)


def test_failover_completes_after_the_leader_loses_power_during_it(cluster, watch):
    names = set(instances(cluster, "quad"))
    leader = cluster.leader()
    rows = instances(cluster, "quad")
    host = next(cluster.host(row["host"]) for row in rows.values() if row["host"] != leader.name)
    lost = {name for name, row in rows.items() if row["host"] == host.name}
    before = {name: watch.starts(name) for name in names}
    host.power_cut()
    catch(cluster, lambda: any(watch.starts(name) > before[name] for name in lost),
          "a replacement VM starts")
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
