"""The results of one or more runs, as a JSON object and as text."""

import math

from . import history


def make(chaos, seen, injector, writer, wrong):
    """Returns the report of one run. `failures` describes each violated guarantee."""
    ends = [loss for loss in injector.losses if len(loss) == 3]
    replaced = history.replacements(seen, ends)
    violations = history.violations(seen, injector.freezes)
    failures = [f"{name} ran on {' and '.join(hosts)} at once for {1000 * (end - begin):.0f} ms"
                for name, hosts, begin, end in violations] + wrong
    if chaos.failure:
        failures.append(chaos.failure)
    return {
        "seed": chaos.seed,
        "faults": sum(len(done.faults) for done in chaos.rounds),
        "rounds": len(chaos.rounds),
        "failures": failures,
        "writes": {"acknowledged": writer.acknowledged, "refused": writer.refused,
                   "unknown": writer.unknown},
        "polls": seen.polls, "longest_gap_ms": round(1000 * seen.longest_gap, 1),
        "late_polls": seen.late,
        "vm_processes": len(seen.vm_processes),
        "ms": {
            "leaderless": milliseconds(done.leaderless for done in chaos.rounds),
            "loss_to_replacement": milliseconds(row[0] for row in replaced),
            "old_vm_stopped_before_new": milliseconds(row[1] for row in replaced),
            "false_pauses": milliseconds(history.false_pauses(seen, injector.freezes)),
            "overlap_after_thaw": milliseconds(history.after_thaw(seen, injector.freezes)),
            "converged_after_heal": milliseconds(done.converged for done in chaos.rounds),
        },
        "round_details": [{"faults": done.faults, "converged": done.converged}
                          for done in chaos.rounds],
    }


def milliseconds(values):
    """Converts seconds to sorted milliseconds, and drops None."""
    return sorted(round(1000 * value, 1) for value in values if value is not None)


def together(reports):
    """Merges the reports of several runs, without their rounds."""
    whole = {"runs": len(reports)}
    for key in ("faults", "rounds", "polls", "late_polls", "vm_processes"):
        whole[key] = sum(report[key] for report in reports)
    whole["failures"] = [f"seed {report['seed']}: {text}" for report in reports
                         for text in report["failures"]]
    whole["longest_gap_ms"] = max(report["longest_gap_ms"] for report in reports)
    for part in ("writes", "ms"):
        whole[part] = {}
        for report in reports:
            for key, value in report[part].items():
                empty = 0 if part == "writes" else []
                whole[part][key] = whole[part].get(key, empty) + value
    whole["ms"] = {key: sorted(values) for key, values in whole["ms"].items()}
    return whole


def table(report):
    """Yields the lines of the text report."""
    yield (f"{report['faults']} faults in {report['rounds']} rounds; {report['vm_processes']} QEMU "
           f"processes; {report['polls']} polls, {report['late_polls']} of them late, longest gap "
           f"{report['longest_gap_ms']} ms")
    writes = report["writes"]
    yield (f"writes: {writes['acknowledged']} acknowledged, {writes['refused']} refused without a "
           f"leader, {writes['unknown']} unanswered")
    yield f"{'ms':32}{'count':>7}{'min':>9}{'p50':>9}{'p90':>9}{'max':>9}"
    for key, values in report["ms"].items():
        name = key.replace("_", " ")
        if not values:
            yield f"{name:32}{0:>7}"
            continue
        figures = [values[0], share(values, 0.5), share(values, 0.9), values[-1]]
        yield f"{name:32}{len(values):>7}" + "".join(f"{value:>9.0f}" for value in figures)
    for text in report["failures"]:
        yield f"FAILED: {text}"


def share(values, part):
    """Returns a percentile (`part` from 0 to 1) of sorted values, by nearest rank."""
    return values[max(0, math.ceil(part * len(values)) - 1)]
