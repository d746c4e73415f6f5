"""Polls a condition with a timeout. Times are seconds of the monotonic clock."""

import os
import time

MAX_PAUSE = 0.5  # Seconds. Limits the pause after a slow poll.
# Multiplies the timeouts and pauses of the harness where the hosts themselves are emulated.
SLOWDOWN = int(os.environ.get("CIERZO_SLOWDOWN", "1"))


class Timeout(AssertionError):
    """A condition did not become true in time. The message names it and includes the logs."""


def wait_until(condition, seconds, what, logs=None, poll=0.1, backoff=1):
    """Polls `condition` until it returns a true value, and returns that value.

    The exceptions that a starting or dying daemon causes count as false. After `seconds`, a Timeout
    reports the description `what`, the last exception and `logs()`. A slow condition is polled less
    often, to leave CPU time to the guests. Each pause is `backoff` times the last, up to MAX_PAUSE.
    """
    seconds *= SLOWDOWN
    deadline = time.monotonic() + seconds
    error = None
    while True:
        started = time.monotonic()
        try:
            value = condition()
            error = None
            if value:
                return value
        except (OSError, ValueError, KeyError, LookupError, RuntimeError) as caught:
            error = caught
        if time.monotonic() >= deadline:
            text = f"timed out after {seconds:g} s waiting until {what}"
            if error is not None:
                text += f"\nlast error: {error!r}"
            if logs is not None:
                text += "\n" + logs()
            raise Timeout(text)
        time.sleep(max(poll * SLOWDOWN, min(time.monotonic() - started, MAX_PAUSE * SLOWDOWN)))
        poll = max(poll, min(poll * backoff, MAX_PAUSE))
