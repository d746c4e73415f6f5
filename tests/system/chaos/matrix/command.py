"""The command line of the matrix: `tests/run chaos matrix`."""

import argparse
import dataclasses
import itertools
import json
import pathlib

from harness.cluster import BUILD
from harness.writers import recorder_images

from . import judge, report, schedule
from .faults import FAULTS
from .operations import OPERATIONS
from .run import Matrix
from .workload import ADDRESSES


def _add_list(group, option, accepted):
    def parse(text):
        for name in text.split(","):
            if name not in accepted:
                raise argparse.ArgumentTypeError(f"{name} is none of {', '.join(accepted)}")
        return text.split(",")
    group.add_argument(option, type=parse, metavar="NAME,...", help=", ".join(accepted))


def _parser():
    parser = argparse.ArgumentParser(
        prog="tests/run chaos matrix",
        description="Injects one fault into each operation on real VMs. Clients outside the cluster "
        "must be served again, with every acknowledged write.")
    parser.add_argument("--rounds", type=int, default=10, help="number of rounds (default: 10)")
    parser.add_argument("--seed", type=int, default=1, help="seed of the schedule (default: 1)")
    parser.add_argument("--first", type=int, default=1, metavar="N",
                        help="begin with round N of the schedule, to continue a run (default: 1)")
    parser.add_argument("--minutes", type=float,
                        help="begin no round after this time; a failing round takes about 2 minutes")
    parser.add_argument("--max-outage", type=float, default=judge.OUTAGE_MAX, metavar="SECONDS",
                        help=f"a longer outage fails the round (default: {judge.OUTAGE_MAX})")
    parser.add_argument("--standby", action="store_true",
                        help="give the services standbys, and add the operations crash and takeover")
    parser.add_argument("--programs", type=pathlib.Path, default=BUILD / "bin", metavar="DIRECTORY",
                        help="directory with agentd, cierzo-guard and agentctl (default: build/bin)")
    parser.add_argument("--output", choices=("text", "json"), default="text")
    group = parser.add_argument_group("choice of rounds (default: the seed chooses)")
    _add_list(group, "--operation", OPERATIONS)
    _add_list(group, "--fault", FAULTS)
    group.add_argument("--service", choices=ADDRESSES, help="the subject of the operation")
    group.add_argument("--victim", choices=schedule.VICTIMS,
                       help="the host of the service's first VM, of its replica, or the third one")
    group.add_argument("--leader", choices=("yes", "no"), help="whether the victim is the leader")
    group.add_argument("--delay", type=float, metavar="SECONDS",
                       help="time from the start of the operation to the fault")
    group.add_argument("--duration", type=float, metavar="SECONDS",
                       help="length of the fault, or a shutdown's time for live migrations; "
                       "0: until the clients are served, or the fault's default")
    return parser


def main(arguments):
    """Plays the rounds and prints the report. Returns the exit status: 1 if a round has failed."""
    parser = _parser()
    options = parser.parse_args(arguments)
    pairs = schedule.cells(options.operation, options.fault, options.service, options.standby)
    if not pairs:
        parser.error("these operations need another --service, or --standby")
    fixed = {key: value for key in ("service", "victim", "delay", "duration", "standby")
             if (value := getattr(options, key)) is not None}
    if options.leader:
        fixed["leader"] = options.leader == "yes"
    rounds = itertools.islice(enumerate(schedule.rounds(options.seed, pairs, **fixed), 1),
                              options.first - 1, options.first - 1 + options.rounds)
    with Matrix(recorder_images(), options.programs.resolve(), options.max_outage) as matrix:
        results = matrix.play_all(rounds, BUILD / "logs" / f"matrix-{options.seed}",
                                  options.minutes and 60 * options.minutes)
    print(json.dumps([dataclasses.asdict(result) for result in results])
          if options.output == "json" else "\n".join(report.table(results)))
    return 1 if any(result.failures for result in results) else 0
