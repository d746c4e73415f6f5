"""Derives the faults of a run from its seed, so that a run can be repeated.

A round has one or two faults on different hosts, so five voters always keep quorum. After each
round the cluster must converge. The seed does not determine what the agents are doing when a fault
hits.
"""

import dataclasses
import random

# The kinds of faults, and their weights.
KINDS = {
    "power": 3,          # power cut; the host boots with another clock rate
    "freeze": 3,         # every process of the host is stopped
    "isolate": 2,        # the host's link is down
    "drop_outgoing": 1,           # packets from the host are dropped
    "drop_incoming": 1,           # packets to the host are dropped
    "one_way": 1,        # packets from the host to one other host are dropped
    "agent_kill": 2,     # the agent is killed
    "agent_hang": 1,     # the agent is stopped; its guard may kill it
    "guard_kill": 1,     # the guard is killed, for at most GUARD_RESTART
    "libvirtd_kill": 1,  # libvirtd is killed
    "libvirtd_hang": 1,  # libvirtd is stopped
}

# Durations in seconds: below the leader lease, and below, around and above the host lease.
LENGTHS = ((0.1, 0.45), (0.5, 1.5), (1.6, 2.4), (2.5, 6.0))

# docs/safety.md assumes that a guard restarts this quickly, because nothing fences VMs without it.
GUARD_RESTART = 0.4

LEADER = 0  # A host number that means the current leader.


@dataclasses.dataclass(frozen=True)
class Fault:
    """A fault on `host` (a number or LEADER), from `begin` to `end` seconds into its round.

    `other` is the second host of one_way. `rate` is the host's clock rate after a power cut.
    """

    kind: str
    host: int
    begin: float
    end: float
    other: int = 0
    rate: float = 1.0


def clock_rate(rng):
    """Returns a random clock rate. Any two rates differ by less than the allowed drift of 1 %."""
    return round(rng.uniform(0.9955, 1.0045), 4)


def rounds(seed, count, hosts, kinds=None):
    """Returns `count` faults as a list of rounds. Each round is a list of Faults."""
    rng = random.Random(seed)
    deck = []
    created = []
    left = count
    while left:
        pair = left > 1 and rng.random() < 0.5
        numbers = rng.sample(range(1, hosts + 1), 2)
        this = []
        for position in range(2 if pair else 1):
            if not deck:  # Drawing from a deck makes every kind appear.
                deck = [kind for kind, often in KINDS.items() if kinds is None or kind in kinds
                        for _ in range(often)]
                rng.shuffle(deck)
            begin = rng.uniform(0, 1.5) if position else 0.0
            length = rng.uniform(*rng.choice(LENGTHS))
            kind = deck.pop()
            if kind == "guard_kill":
                length = min(length, GUARD_RESTART)
            number = numbers[position]
            others = [other for other in range(1, hosts + 1) if other != number]
            led = position == 0 and rng.random() < 0.4
            this.append(Fault(kind, LEADER if led else number, round(begin, 3),
                              round(begin + length, 3), rng.choice(others),
                              clock_rate(rng)))
        created.append(this)
        left -= len(this)
    return created
