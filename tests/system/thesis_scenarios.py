"""The thesis' acceptance scenarios, which acceptance/test_thesis_*.py run for each type.

The scenarios have the thesis' numbers, and run on one cluster in this order:

    4     the unchanged manifest is applied on a host outside its pool
    1, 2  VMs are powered off
    5     the manifest is applied with all hosts in its pool
          each daemon is killed
    3     the leader's host loses power
          the guest agent is killed together with the daemons

In scenario 3 the leader's host also runs the stateful instance, which must restart on its replica
with its data.

The thesis supervised each daemon with god, and killed god. Here health checks through the guest
agent supervise the daemons. The daemons' restart proves that supervision has recovered.

Availability is measured as a user of the service, not with `agentctl status`.
"""

import json
import time

from harness import thesis, samples
from harness.guest import Vm
from harness.cluster import BUILD
from harness.replication import Instance
from harness.waiting import Timeout

SECONDS = 240  # A generous timeout for emulated guests on two busy cores.


# The thesis' times. It measured start and stop under KVM, on VMs that had already booted. Its
# recovery times follow from Puppet runs every 30 minutes, and from god's checks every 30 s.
THESIS = {"start": "74-76 s", "stop": "15 s", "vm": "30-60 min", "leader": "90 min",
          "daemon": "30 s", "watcher": "30 min"}
TABLES = BUILD / "thesis"  # One file per module, for tests/system/thesis.


class Table:
    """The duration of each scenario of one module."""

    def __init__(self):
        self.rows = []

    def add(self, scenario, seconds, kind):
        """Adds a row. `kind` is a key of THESIS."""
        self.rows.append((scenario, seconds, kind))

    def show(self, config, title):
        """Saves the table and prints it, bypassing pytest's output capture."""
        TABLES.mkdir(parents=True, exist_ok=True)
        (TABLES / f"{title}.json").write_text(json.dumps(self.rows), encoding="utf-8")
        terminal = config.pluginmanager.getplugin("terminalreporter")
        with config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            terminal.write_line(f"\n{title}: time from the fault or `apply` until the service is available")
            terminal.write_line(f"  {'':<46} {'Cierzo':>8}   thesis")
            for scenario, seconds, kind in self.rows:
                terminal.write_line(f"  {scenario:<46} {seconds:6.1f} s   {THESIS[kind]}")


class Deployment:
    """A cluster and the resource that the scenarios test.

    `serves(deployment)` is true when the whole service is available to users. `victims` are two VMs
    whose loss users notice. `daemons` has (VM, daemon) pairs for `pids`. `stateful` names the
    stateful instance.
    """

    def __init__(self, cluster, directory, manifest, name, instances, victims, serves, daemons,
                 stateful):
        self.cluster, self.directory, self.manifest, self.name = cluster, directory, manifest, name
        self.instances, self.victims, self._serves = set(instances), victims, serves
        self.daemons, self.stateful = daemons, stateful
        self.table = Table()

    def vms(self):
        """Maps each running VM to its (host, domain ID), which is new at each start."""
        found = {}
        for host in self.cluster.hosts:
            if not host.powered:
                continue
            for row in host.virsh("list").strip().splitlines():
                domain_id, name = row.split()[:2]
                assert name not in found, f"{name} runs twice: {found[name][0].name}, {host.name}"
                found[name] = (host, domain_id)
        return found

    def vm(self, name):
        """Returns the VM of an instance, to run commands in it."""
        return Vm(self.vms()[name][0], name)

    def hand_leadership_to(self, host):
        """Makes `host` the leader and waits until it reports the resource as running."""
        if self.cluster.leader() is not host:
            self.cluster.agentctl(host, "leader", "handover", host.name)
        samples.wait_for_state(self.cluster, self.name, "running", SECONDS)

    def serves_with(self, before, gone):
        """True if all VMs run, those in `gone` differ from `before`, and the service is available.
        """
        now = self.vms()
        return (set(now) == self.instances and self._serves(self)
                and all(now[name] != before[name] for name in gone))

    def starts(self, scenario, host, manifest):
        """Applies a manifest on `host`, and records the time until the service is available."""
        since = time.monotonic()
        self.cluster.agentctl(host, "apply", manifest, seconds=SECONDS)
        self.cluster.wait_until(lambda: self.serves_with({}, []), SECONDS, scenario, poll=0.2)
        self.table.add(scenario, time.monotonic() - since, "start")

    def pids(self, vm, daemon):
        """Returns the pids of a daemon in a VM. `daemon` is a name, or a command that prints pids.
        """
        command = daemon if " " in daemon else f"pidof {daemon}"
        return set(self.vm(vm).shell(command, seconds=5)[1].split())

    def runs(self, vm, victims):
        """Maps each daemon in `victims` to its pids. Returns None if the guest agent is slow or
        dead.
        """
        try:
            return {victim: self.pids(vm, victim) for victim in victims}
        except (Timeout, OSError, ValueError, LookupError, RuntimeError):
            return None

    def kills(self, scenario, vm, victims, kind):
        """Kills the daemons `victims` of a VM at once, and records the time until the service
        recovers.
        """
        vms = self.vms()
        before = self.cluster.wait_until(lambda: self.runs(vm, victims), SECONDS,
                                         f"the guest agent of {vm} lists the daemons")
        assert all(before.values()), f"not running: {before}"
        doomed = " ".join(pid for pids in before.values() for pid in sorted(pids))
        since = time.monotonic()

        ordered = False

        def killed():
            # A kill without a reply may still have run. Check the pids before repeating it.
            nonlocal ordered
            if ordered:
                now = self.runs(vm, victims)
                if now is None or all(not now[victim] & before[victim] for victim in victims):
                    return now is not None
            ordered = True
            # The delay lets the guest agent reply first, because it can be a victim.
            self.vm(vm).agent("guest-exec", path="/bin/sh",
                              arg=["-c", f"(sleep 0.3; kill -9 {doomed}) &"])
            return True
        self.cluster.wait_until(killed, SECONDS,
                                f"{scenario}: the guest agent accepts the kill command", poll=1)

        def healed():
            now = self.runs(vm, victims)
            if now is None:
                return False
            return all(now[victim] and not now[victim] & before[victim] for victim in victims)
        self.cluster.wait_until(healed, SECONDS, f"{scenario}: the daemons are restarted", poll=0.2)
        self.cluster.wait_until(lambda: self.serves_with({}, []), SECONDS, scenario, poll=0.2)
        self.table.add(scenario, time.monotonic() - since, kind)
        assert self.vms() == vms, "the daemons must recover without a VM restart"

    def recovers(self, scenario, before, gone, since, kind="vm"):
        """Waits until the service is available again, and records the time since `since`."""
        self.cluster.wait_until(lambda: self.serves_with(before, gone), SECONDS, scenario, poll=0.2)
        self.table.add(scenario, time.monotonic() - since, kind)
        now = self.vms()
        untouched = self.instances - set(gone)
        assert {name: now[name] for name in untouched} == {
            name: before[name] for name in untouched}, "the other VMs must not be restarted"


def label_of(daemon):
    """Returns a daemon's name for the table."""
    return daemon.rpartition("# ")[2]


class CommonScenarios:
    """The scenarios of every type. The test module provides the fixture `deployment`."""

    def test_4_a_manifest_applied_outside_its_pool_runs_in_the_pool(self, deployment):
        cluster = deployment.cluster
        leader = cluster.leader()
        outside = next(host for host in cluster.hosts[1:] if host is not leader)
        deployment.starts("4 applied outside the pool", outside,
                          thesis.MANIFESTS / deployment.manifest)
        assert {host.name for host, _ in deployment.vms().values()} == {cluster.host(1).name}

    def test_1_powered_off_vms_are_replaced(self, deployment):
        before = deployment.vms()
        inside, outside = deployment.victims
        since = time.monotonic()
        deployment.vm(inside).agent("guest-exec", path="/bin/sh", arg=["-c", "poweroff"])
        before[outside][0].virsh("destroy", outside)
        deployment.recovers("1 one VM powered off, one destroyed", before, deployment.victims,
                            since)

    def test_2_a_replacement_vm_is_replaced_again(self, deployment):
        before = deployment.vms()
        victim = deployment.victims[0]
        since = time.monotonic()
        before[victim][0].virsh("destroy", victim)
        deployment.recovers("2 replacement VM destroyed", before, [victim], since)

    def test_5_a_manifest_with_a_larger_pool_runs_on_several_hosts(self, deployment):
        cluster = deployment.cluster
        if deployment.vms():  # There are none if the earlier tests were deselected.
            since = time.monotonic()
            cluster.agentctl(cluster.host(3), "delete", "--yes", deployment.name, seconds=SECONDS)
            deployment.table.add("  stopped and deleted", time.monotonic() - since, "stop")
        assert deployment.vms() == {}
        deployment.starts("5 applied in the pool", cluster.host(2),
                          thesis.with_all_hosts(deployment.manifest, deployment.directory))
        # The VMs of one role are spread over the hosts. Different roles follow the pool's order.
        assert len({host for host, _ in deployment.vms().values()}) > 1

    def test_each_killed_daemon_is_restarted(self, deployment):
        for vm, daemon in deployment.daemons:
            deployment.kills(f"{label_of(daemon)} killed", vm, [daemon], "daemon")

    def test_3_the_vms_fail_over_when_the_leader_loses_power(self, deployment):
        cluster = deployment.cluster
        before = deployment.vms()
        leader = before[deployment.stateful][0]
        deployment.hand_leadership_to(leader)
        lost = [name for name, (host, _) in before.items() if host is leader]
        stateful = Instance(cluster, deployment.stateful)
        stateful.wait_until_in_sync()
        stateful.shell("mkdir -p /data && echo before >/data/mark && sync")
        since = leader.power_cut()
        deployment.recovers("3 leader powered off", before, lost, since, "leader")
        assert stateful.shell("cat /data/mark") == "before"
        assert cluster.leader() is not leader

    def test_daemons_killed_together_with_the_guest_agent_are_restarted(self, deployment):
        for vm in dict.fromkeys(vm for vm, _ in deployment.daemons):
            daemons = [daemon for other, daemon in deployment.daemons if other == vm]
            names = ", ".join(label_of(daemon) for daemon in daemons)
            deployment.kills(f"{names}, guest agent", vm, [*daemons, "qemu-ga"], "watcher")
