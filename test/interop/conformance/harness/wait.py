"""Waiting for a condition."""

import os
import time

HANG = 120.0  # seconds after which a wait counts as a hang, as in the Go tests


def time_limit(seconds: float) -> float:
    """Returns how long to wait for something that should take at most the given time.

    Only soak runs enforce that time, because they have an idle host. Other runs only detect a hang.
    """
    return seconds if os.environ.get("FELIX_SOAK") else max(seconds, HANG)


def wait_until(condition, what, timeout=15.0, every=0.02):
    """Polls until condition() is true and returns what it returned; fails with `what` after time_limit(timeout)."""
    timeout = time_limit(timeout)
    deadline = time.monotonic() + timeout
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {timeout:g} s: {what() if callable(what) else what}")
        time.sleep(every)
