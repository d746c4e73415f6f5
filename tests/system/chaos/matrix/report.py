"""The results of the matrix as text."""

import datetime

from .faults import FAULTS
from .workload import ADDRESSES


def time_of_day():
    """The present time, for comparison with the hosts' logs."""
    return datetime.datetime.now().time().isoformat("milliseconds")


def summary(result):
    """Returns one line about a round."""
    verdict = f"FAILED: {result.failures[0].splitlines()[0]}" if result.failures else "passed"
    return (f"{verdict}; longest outage {max(result.outages.values(), default=0):.1f} s"
            + ("; the replicated VM waited for its only copy" if result.waited_for_host else "")
            + ("; the standby took over" if result.took_over else "")
            + ("" if result.in_operation else "; the fault missed the operation")
            + f"; {result.seconds:.0f} s in all")


def details(result):
    """Yields the lines that describe a failed round."""
    for text in result.failures:
        yield f"FAILED: round {result.number}: {text}"
    for text in result.notes:
        yield "  " + text.strip().replace("\n", "\n    ")
    yield f"  logs: {result.logs}"
    yield f"  to reproduce: tests/run chaos matrix --rounds 1 {result.round.options()}"


def table(results):
    """Yields the lines of the report: the longest outage for each fault, and the failed rounds."""
    yield (f"{len(results)} rounds in {sum(result.seconds for result in results):.0f} s; "
           f"{sum(result.in_operation for result in results)} faults hit during their operation")
    yield f"{'':40}longest outage in seconds"
    yield (f"{'fault':16}{'rounds':>7}{'failed':>7}{'waited':>7}"
           + "".join(f"{service:>12}" for service in ADDRESSES))
    for fault in FAULTS:
        if own := [result for result in results if result.round.fault == fault]:
            longest = [max((seconds for result in own for name, seconds in result.outages.items()
                            if name.startswith(service)), default=0) for service in ADDRESSES]
            yield (f"{fault:16}{len(own):>7}{sum(bool(result.failures) for result in own):>7}"
                   f"{sum(result.waited_for_host for result in own):>7}"
                   + "".join(f"{seconds:>12.1f}" for seconds in longest))
    if any(result.waited_for_host for result in results):
        yield "waited: a host took the only current copy along; that outage counts from its return"
    for result in results:
        if result.failures:
            yield from details(result)
