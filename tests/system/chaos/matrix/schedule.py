"""Derives the rounds of a run from its seed.

The seed determines what is done, to which host and when. It does not determine how far the
operation has come by then, so a finding may need several attempts to appear again.
"""

import dataclasses
import itertools
import random

from .faults import FAULTS
from .operations import OPERATIONS

# The hosts, named by their relation to the round's service when the round begins, and their weights.
VICTIMS = {
    "own": 3,    # runs the service's first VM
    "peer": 2,   # has that VM's replica or standby, or else is the first of the other hosts
    "third": 1,  # is the remaining host
}

LASTING = 0.0  # A duration that means: until the clients are served again.
# Durations in seconds: below the host lease, around it, and around the release of shared disks.
DURATIONS = ((0.3, 1.5), (1.6, 4.0), (4.0, 10.0), (LASTING, LASTING), (LASTING, LASTING))


@dataclasses.dataclass(frozen=True)
class Round:
    """`fault` hits the host `victim`, `delay` seconds after `operation` on `service` has begun.

    `leader` says whether the victim is the leader. faults.py says what `duration` means to a fault.
    """

    operation: str
    service: str
    fault: str
    victim: str
    leader: bool
    delay: float
    duration: float = LASTING
    standby: bool = False  # Whether the services have standbys.

    def options(self):
        """Returns the command-line options that select exactly this round."""
        return (f"--operation {self.operation} --service {self.service} --fault {self.fault} "
                f"--victim {self.victim} --leader {'yes' if self.leader else 'no'} "
                f"--delay {self.delay:g}"
                + (f" --duration {self.duration:g}" if FAULTS[self.fault].timed else "")
                + (" --standby" if self.standby else ""))


def cells(operations=None, faults=None, service=None, standby=False):
    """Returns the (operation, fault) pairs of the matrix, or of the named part of it."""
    return [(operation, fault) for operation in operations or OPERATIONS
            if service is None or service in OPERATIONS[operation].seconds
            if standby or not OPERATIONS[operation].needs_standby
            for fault in faults or FAULTS]


def rounds(seed, pairs, **fixed):
    """Yields rounds without end. No pair is repeated before every pair has had its turn.

    `fixed` overrides fields of every round.
    """
    rng = random.Random(seed)
    decks = (rng.sample(pairs, len(pairs)) for _ in itertools.count())
    for operation, fault in itertools.chain.from_iterable(decks):
        service = fixed.get("service", rng.choice(list(OPERATIONS[operation].seconds)))
        drawn = Round(operation, service, fault,
                      victim=rng.choices(list(VICTIMS), list(VICTIMS.values()))[0],
                      leader=rng.random() < 0.4,
                      delay=round(rng.uniform(0, OPERATIONS[operation].seconds[service]), 2),
                      duration=round(rng.uniform(*rng.choice(DURATIONS)), 2))
        drawn = dataclasses.replace(drawn, **fixed)
        if OPERATIONS[operation].loses_host and drawn.victim == "own":
            drawn = dataclasses.replace(drawn, victim="peer")
        yield drawn if FAULTS[fault].timed else dataclasses.replace(drawn, duration=LASTING)
