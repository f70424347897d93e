"""The one way to wait in a test. A timeout raises an error, so a test cannot ignore it."""
import time
from collections.abc import Callable
from typing import TypeVar

WAIT_SECONDS = 90  # This only ends a test that has failed. It is longer than the slowest timers of the clients.
POLL_SECONDS = 0.2
Result = TypeVar("Result")


def wait_until(condition: Callable[[], Result], describe: str | Callable[[], object], seconds: float = WAIT_SECONDS) -> Result:
    """Returns the first true result of `condition`. `describe` is the text of the failure, or a function that returns it."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() >= deadline:
            raise AssertionError(f"timed out after {seconds:g} s: {describe() if callable(describe) else describe}")
        time.sleep(POLL_SECONDS)
    return result
