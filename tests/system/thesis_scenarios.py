"""The thesis' acceptance run, the same for each of its types (test_thesis_*.py): the five scenarios
that it has for all of them, and every daemon killed, and what watches it.

Numbers are the thesis' own. One cluster lives through them in this order: the manifest as it stands,
applied outside its pool (4), machines powered off (1, 2); then with all hosts in its pool, applied
at one of them (5), on two of which and more each daemon is killed; the leader's host without power
(3); and what watches the daemons is killed.

Scenario 3 differs from the thesis in one step. The leader's host also runs the stateful instance,
which waits for its disk. The test gives that disk up with `agentctl disk abandon` as soon as
`status` names the command, and the measured time includes this step.

In the thesis a god watched each daemon, in the machine of that daemon. Here it is the checks that
the agent makes through the guest agent of that machine: killed is the guest agent. That the
watching has come back is shown by the daemons, which are killed at the same moment.

"It serves" is what a user of the service sees, never what our own status says.
"""

import json
import time

from harness import thesis, samples
from harness.guest import Vm
from harness.cluster import BUILD
from harness.waiting import Timeout

SECONDS = 240  # Longer than anything here takes: emulated guests on two busy cores.


# What the thesis says that each took. Starts and stops it measured, on KVM, of machines that were up
# already; recovery follows from its runs of Puppet every 30 minutes; god looked every 30 s.
THESIS = {"start": "74-76 s", "stop": "15 s", "vm": "30-60 min", "leader": "90 min",
          "daemon": "30 s", "watcher": "30 min"}
TABLES = BUILD / "thesis"  # One file for each module that has ended; tests/system/thesis reads them.


class Table:
    """How long each scenario took, for the end of the module."""

    def __init__(self):
        self.rows = []

    def add(self, scenario, seconds, kind):
        """`kind`: a key of THESIS."""
        self.rows.append((scenario, seconds, kind))

    def show(self, config, title):
        """Keeps it, and prints it on pytest's terminal, also where output is captured."""
        TABLES.mkdir(parents=True, exist_ok=True)
        (TABLES / f"{title}.json").write_text(json.dumps(self.rows), encoding="utf-8")
        terminal = config.pluginmanager.getplugin("terminalreporter")
        with config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            terminal.write_line(f"\n{title}: from the cut (or `apply`) until its users are served")
            terminal.write_line(f"  {'':<46} {'here':>8}   the thesis")
            for scenario, seconds, kind in self.rows:
                terminal.write_line(f"  {scenario:<46} {seconds:6.1f} s   {THESIS[kind]}")


class Deployment:
    """A cluster and the one resource of it that a scenario is about.

    `serves(day)` is true when the whole service answers as its users see it. `victims` are two of
    its machines whose loss a user notices. `daemons`: (machine, daemon) as `pids` takes them.
    `stateful` is the name of the resource's stateful instance.
    """

    def __init__(self, cluster, directory, manifest, name, instances, victims, serves, daemons, stateful):
        self.cluster, self.directory, self.manifest, self.name = cluster, directory, manifest, name
        self.instances, self.victims, self._serves = set(instances), victims, serves
        self.daemons, self.stateful = daemons, stateful
        self.table = Table()

    def vms(self):
        """Instance -> (host, the domain's UUID), of what the hypervisors say that they run."""
        found = {}
        for host in self.cluster.hosts:
            if not host.powered:
                continue
            for name in host.virsh("list", "--name").split():
                assert name not in found, f"{name} runs twice: {found[name][0].name}, {host.name}"
                found[name] = (host, host.virsh("domuuid", name).strip())
        return found

    def vm(self, name):
        """The machine of an instance, for a look inside."""
        return Vm(self.vms()[name][0], name)

    def hand_leadership_to(self, host):
        """Makes `host` the leader and waits until it reports the resource as running."""
        if self.cluster.leader() is not host:
            self.cluster.agentctl(host, "leader", "handover", host.name)
        samples.wait_for_state(self.cluster, self.name, "running", SECONDS)

    def serves_with(self, before, gone):
        """True when all machines run, those in `gone` as others than `before`, and it serves."""
        now = self.vms()
        return (set(now) == self.instances and self._serves(self)
                and all(now[name] != before[name] for name in gone))

    def starts(self, scenario, host, manifest):
        """Applies at a host, waits until it serves and notes the seconds."""
        since = time.monotonic()
        self.cluster.agentctl(host, "apply", manifest, seconds=SECONDS)
        self.cluster.wait_until(lambda: self.serves_with({}, []), SECONDS, scenario, poll=0.2)
        self.table.add(scenario, time.monotonic() - since, "start")

    def pids(self, vm, daemon):
        """The processes of a daemon in a machine. `daemon`: a name, or a command that prints them."""
        command = daemon if " " in daemon else f"pidof {daemon}"
        return set(self.vm(vm).shell(command, seconds=5)[1].split())

    def runs(self, vm, victims):
        """Victim -> its processes; None where the guest agent does not tell of them in time: it is
        slow, or was killed with the question.
        """
        try:
            return {victim: self.pids(vm, victim) for victim in victims}
        except (Timeout, OSError, ValueError, LookupError, RuntimeError):
            return None

    def kills(self, scenario, vm, victims, kind):
        """Kills all processes of all `victims` in a machine at one moment; waits until others run
        in their place and it serves, on the same machines. Notes the seconds.
        """
        vms = self.vms()
        before = self.cluster.wait_until(lambda: self.runs(vm, victims), SECONDS,
                                      f"{vm} tells what runs")
        assert all(before.values()), f"not running: {before}"
        doomed = " ".join(pid for pids in before.values() for pid in sorted(pids))
        since = time.monotonic()

        ordered = False

        def killed():
            # Where no answer came it may have been done all the same: what is seen decides, and
            # what is not seen is waited for.
            nonlocal ordered
            if ordered:
                now = self.runs(vm, victims)
                if now is None or all(not now[victim] & before[victim] for victim in victims):
                    return now is not None
            ordered = True
            # Not before the guest agent has answered: it may be among them.
            self.vm(vm).agent("guest-exec", path="/bin/sh",
                                        arg=["-c", f"(sleep 0.3; kill -9 {doomed}) &"])
            return True
        self.cluster.wait_until(killed, SECONDS, f"{scenario}: the order to kill is taken", poll=1)

        def healed():
            now = self.runs(vm, victims)
            if now is None:
                return False
            return all(now[victim] and not now[victim] & before[victim] for victim in victims)
        self.cluster.wait_until(healed, SECONDS, f"{scenario}: others run", poll=0.2)
        self.cluster.wait_until(lambda: self.serves_with({}, []), SECONDS, scenario, poll=0.2)
        self.table.add(scenario, time.monotonic() - since, kind)
        assert self.vms() == vms, "it was healed in its machine, which was not replaced"

    def recovers(self, scenario, before, gone, since, kind="vm"):
        """Waits until it serves again and notes the seconds since `since`."""
        self.cluster.wait_until(lambda: self.serves_with(before, gone), SECONDS, scenario, poll=0.2)
        self.table.add(scenario, time.monotonic() - since, kind)
        now = self.vms()
        untouched = self.instances - set(gone)
        assert {name: now[name] for name in untouched} == {
            name: before[name] for name in untouched}, "what was not lost was left alone"


def label_of(daemon):
    """What the table calls a daemon."""
    return daemon.rpartition("# ")[2]


class CommonScenarios:
    """What every type does. The fixture `day` is the test module's."""

    def test_4_applied_as_it_stands_at_a_host_outside_the_pool_the_pool_does_the_work(self, deployment):
        cluster = deployment.cluster
        leader = cluster.leader()
        outside = next(host for host in cluster.hosts[1:] if host is not leader)
        deployment.starts("4 applied as it stands outside the pool", outside,
                   thesis.MANIFESTS / deployment.manifest)
        assert {host.name for host, _ in deployment.vms().values()} == {cluster.host(1).name}

    def test_1_machines_that_are_powered_off_are_replaced(self, deployment):
        before = deployment.vms()
        inside, outside = deployment.victims
        since = time.monotonic()
        deployment.vm(inside).agent("guest-exec", path="/bin/sh", arg=["-c", "poweroff"])
        before[outside][0].virsh("destroy", outside)
        deployment.recovers("1 powered off, one inside, one from outside", before, deployment.victims, since)

    def test_2_a_machine_that_is_a_replacement_is_replaced_again(self, deployment):
        before = deployment.vms()
        victim = deployment.victims[0]
        since = time.monotonic()
        before[victim][0].virsh("destroy", victim)
        deployment.recovers("2 a replacement powered off", before, [victim], since)

    def test_5_applied_at_a_host_in_the_pool_it_runs_on_more_than_one(self, deployment):
        cluster = deployment.cluster
        if deployment.vms():  # None where only this test and the next are run.
            since = time.monotonic()
            cluster.agentctl(cluster.host(3), "delete", "--yes", deployment.name, seconds=SECONDS)
            deployment.table.add("  stopped and deleted", time.monotonic() - since, "stop")
        assert deployment.vms() == {}
        deployment.starts("5 applied in the pool", cluster.host(2),
                   thesis.with_all_hosts(deployment.manifest, deployment.directory))
        # Those of one role are spread; of different roles, the pool's order is kept.
        assert len({host for host, _ in deployment.vms().values()}) > 1

    def test_each_daemon_that_is_killed_is_started_again(self, deployment):
        for vm, daemon in deployment.daemons:
            deployment.kills(f"{label_of(daemon)} killed", vm, [daemon], "daemon")

    def test_3_the_leaders_host_loses_power_another_leads_and_replaces(self, deployment):
        cluster = deployment.cluster
        before = deployment.vms()
        leader = before[deployment.stateful][0]
        deployment.hand_leadership_to(leader)
        lost = [name for name, (host, _) in before.items() if host is leader]
        since = leader.power_cut()
        samples.wait_until_blocked_on_disk(cluster, deployment.stateful, leader)
        assert deployment.stateful not in deployment.vms()
        cluster.agentctl(cluster.leader(), "disk", "abandon", deployment.stateful, "--yes", seconds=SECONDS)
        deployment.recovers("3 the leader's host off, its disk abandoned", before, lost, since, "leader")
        assert cluster.leader() is not leader

    def test_what_watches_a_machine_is_killed_with_all_its_daemons_and_all_come_back(self, deployment):
        for vm in dict.fromkeys(vm for vm, _ in deployment.daemons):
            daemons = [daemon for other, daemon in deployment.daemons if other == vm]
            names = ", ".join(label_of(daemon) for daemon in daemons)
            deployment.kills(f"{names}, their watcher", vm, [*daemons, "qemu-ga"], "watcher")
