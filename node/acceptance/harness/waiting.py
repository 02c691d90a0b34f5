"""Deadlines, preconditions and progress output."""

import time

STARTED = time.monotonic()


def within(seconds, condition, interval_s=0.1):
    """Polls `condition` and returns its first truthy result, or `None` after `seconds`."""
    deadline = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(interval_s)
    return result or None


def until(what, condition, seconds=30, interval_s=0.1):
    """Like `within`, but raises `RuntimeError` after `seconds`. `what` describes the condition."""
    __tracebackhide__ = True
    if result := within(seconds, condition, interval_s):
        return result
    raise RuntimeError(f"timed out after {seconds} s waiting for: {what}")


def require(value, what):
    """Returns `value`, which a test needs in order to prove anything. Raises `RuntimeError` if it is falsy."""
    __tracebackhide__ = True
    if not value:
        raise RuntimeError(f"setup failed: {what}")
    return value


def note(text):
    """Prints a milestone or a measurement with the elapsed time. pytest shows it after a failure, or with `-s`."""
    print(f"{time.monotonic() - STARTED:6.1f} s  {text}", flush=True)
