"""A cluster with skewed clocks, and the injection and repair of each kind of fault."""

import os
import signal
import time

from harness.cluster import BUILD, Cluster

from .history import Freeze

class SkewedCluster(Cluster):
    """A cluster whose hosts' clocks run at different rates (host_clock.cpp).

    `rates` maps a host's number to its rate. A host keeps its rate until it loses power, and its
    agent and guard share one clock.
    """

    def __init__(self, rates, **options):
        self.rates = rates
        self.namespaces = {}  # PID namespace -> host name. Each boot adds one.
        super().__init__(failover_delay=None, **options)
        for host in self.hosts:
            self._booted(host)

    def _booted(self, host):
        self.namespaces[os.readlink(f"/proc/{host.pid}/ns/pid")] = host.name
        anchor = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
        host.clock = ["env", f"LD_PRELOAD={BUILD / 'bin' / 'libhost_clock.so'}",
                      f"HOST_CLOCK={anchor} {round(1e6 * self.rates[host.number])}"]

    def boot(self, host):
        host.power_on()
        self._booted(host)
        host.start_libvirtd()
        self.start_agent(host)


class Injector:
    """Injects and heals faults. Records `freezes` and `losses` for history.py."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.freezes = []
        self.losses = []  # [at, host]
        self._frozen = {}  # host name -> Freeze
        self._cuts = {}  # (kind, host name) -> the Switch method and its arguments

    def begin(self, fault, host):
        """Injects a fault on `host`, and returns the time."""
        at = time.monotonic()
        getattr(self, f"_begin_{fault.kind}")(fault, host)
        self.losses.append([at, host.name])
        return at

    def heal(self, fault, host):
        """Heals a fault on `host`."""
        getattr(self, f"_heal_{fault.kind}")(fault, host)

    # Host faults

    def _begin_power(self, _fault, host):
        host.power_cut()

    def _heal_power(self, fault, host):
        self.cluster.rates[host.number] = fault.rate
        self.cluster.boot(host)

    def _begin_freeze(self, _fault, host):
        self._frozen[host.name] = Freeze(host.name, time.monotonic())
        self.freezes.append(self._frozen[host.name])
        host.freeze()

    def _heal_freeze(self, _fault, host):
        freeze = self._frozen.pop(host.name)
        freeze.thaw = time.monotonic()
        host.thaw()
        freeze.thawed = time.monotonic()

    # Network faults. Healing one removes all rules of the switch, and then restores the others.

    def _begin_isolate(self, _fault, host):
        self.cluster.switch.link(host.number, up=False)

    def _heal_isolate(self, _fault, host):
        self.cluster.switch.link(host.number, up=True)

    def _cut(self, fault, host, *words):
        self._cuts[(fault.kind, host.name)] = words
        getattr(self.cluster.switch, words[0])(*words[1:])

    def _reconnect(self, fault, host):
        del self._cuts[(fault.kind, host.name)]
        self.cluster.switch.heal()
        for words in self._cuts.values():
            getattr(self.cluster.switch, words[0])(*words[1:])

    def _begin_drop_outgoing(self, fault, host):
        self._cut(fault, host, "drop_outgoing", host.number)

    def _begin_drop_incoming(self, fault, host):
        self._cut(fault, host, "drop_incoming", host.number)

    def _begin_one_way(self, fault, host):
        other = fault.other if fault.other != host.number else self.cluster.hosts[0].number
        if other == host.number:
            other = self.cluster.hosts[-1].number
        self._cut(fault, host, "cut", host.number, other)

    _heal_drop_outgoing = _heal_drop_incoming = _heal_one_way = _reconnect

    # Process faults. The injector restarts dead processes, as systemd would. A guard can also kill
    # a hung agent, which `restart_ended` handles.

    def restart_ended(self):
        """Restarts the agents that have exited. Call it only while no fault is active."""
        for host in self.cluster.hosts:
            agent = host.daemons.get("agentd")
            if host.powered and agent and agent.ended():
                del host.daemons["agentd"]
                self.cluster.start_agent(host)

    @staticmethod
    def _begin_agent_kill(_fault, host):
        host.stop("agentd", signal.SIGKILL)

    def _heal_agent_kill(self, _fault, host):
        self.cluster.start_agent(host)

    @staticmethod
    def _begin_agent_hang(_fault, host):
        host.daemons["agentd"].signal(signal.SIGSTOP)

    @staticmethod
    def _heal_agent_hang(_fault, host):
        host.daemons["agentd"].signal(signal.SIGCONT)
        host.daemons["agentd"].wake_launcher()

    @staticmethod
    def _begin_guard_kill(_fault, host):
        host.stop("guard", signal.SIGKILL)

    def _heal_guard_kill(self, _fault, host):
        self.cluster.start_guard(host)

    @staticmethod
    def _begin_libvirtd_kill(_fault, host):
        host.stop("libvirtd", signal.SIGKILL)

    @staticmethod
    def _heal_libvirtd_kill(_fault, host):
        host.start_libvirtd()

    @staticmethod
    def _begin_libvirtd_hang(_fault, host):
        host.daemons["libvirtd"].signal(signal.SIGSTOP)

    @staticmethod
    def _heal_libvirtd_hang(_fault, host):
        host.daemons["libvirtd"].signal(signal.SIGCONT)
        host.daemons["libvirtd"].wake_launcher()
