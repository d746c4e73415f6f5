"""Pure functions that judge a round. Times are seconds of the monotonic clock."""

import bisect

OUTAGE_MAX = 90  # Seconds, as docs/design/CHAOS.md requires.
# The longest time for which a restart or a role swap may leave a disk with one current copy.
WINDOW_MAX = 10


def longest_outage(times, since, now):
    """Returns the longest time from `since` to `now` without one of the sorted `times`."""
    edges = [since, *times[bisect.bisect(times, since):bisect.bisect(times, now)], now]
    return max(later - earlier for earlier, later in zip(edges, edges[1:]))


def has_one_copy(row):
    """True if a replicated instance's status row says that no replica could take over."""
    return (row.get("replication") or {}).get("state") in ("syncing", "degraded")


def may_wait_for_host(allowed, single_for, rows_at_fault, row, victim):
    """True in the guarantee's only exception: the host `victim` took the only current copy along.

    The disk must have had one copy when the fault hit, which one of `rows_at_fault` shows. That
    must have lasted for `single_for` seconds by then, and the operation is `allowed` more. The
    instance's present `row` must say that it waits for its disk on that host.
    """
    return (single_for < allowed and any(has_one_copy(earlier) for earlier in rows_at_fault)
            and row["reason_code"] == "disk_unavailable" and victim in row["reason"])
