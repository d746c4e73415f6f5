"""The command line of the chaos test. `tests/run chaos` builds it and runs it in an enclosure."""

import argparse
import json
import pathlib
import sys

from harness.cluster import BUILD

from . import report, run, schedule
from .matrix import command as matrix

SLICE = 40  # Faults per cluster. Further faults use a new cluster and the next seed.


def main():
    """Injects the requested number of faults. Exits with status 1 if a check fails."""
    parser = argparse.ArgumentParser(prog="tests/run chaos", description="Real agents, guards, "
                                     "libvirtds and QEMU under random faults.",
                                     epilog="For faults during operations, see: tests/run chaos "
                                     "matrix --help")
    parser.add_argument("--faults", type=int, default=8, help="number of faults (default: 8)")
    parser.add_argument("--seed", type=int, default=1,
                        help="first seed; every 40 faults use a new cluster and the "
                        "next seed (default: 1)")
    parser.add_argument("--kinds", help="comma-separated kinds of faults (default: all): "
                        + ", ".join(schedule.KINDS))
    parser.add_argument("--programs", type=pathlib.Path, default=BUILD / "bin", metavar="DIRECTORY",
                        help="directory with agentd, cierzo-guard and agentctl (default: build/bin)")
    parser.add_argument("--output", choices=("text", "json"), default="text")
    options = parser.parse_args()
    kinds = options.kinds and options.kinds.split(",")
    for kind in kinds or []:
        if kind not in schedule.KINDS:
            parser.error(f"no such kind of fault: {kind} (accepted: {', '.join(schedule.KINDS)})")
    reports, seed, left = [], options.seed, options.faults
    while left:
        count = min(left, SLICE)
        run.log(f"seed {seed}, {count} faults")
        reports.append(run.run(count, seed, kinds, options.programs))
        for text in reports[-1]["failures"]:
            run.log(f"FAILED: {text}\nto reproduce: tests/run chaos --faults {count} --seed {seed}"
                    + (f" --kinds {options.kinds}" if kinds else ""))
        left -= count
        seed += 1
    whole = report.together(reports)
    print(json.dumps({**whole, "each": reports}) if options.output == "json"
          else "\n".join(report.table(whole)))
    sys.exit(1 if whole["failures"] else 0)


if sys.argv[1:2] == ["matrix"]:
    sys.exit(matrix.main(sys.argv[2:]))
main()
