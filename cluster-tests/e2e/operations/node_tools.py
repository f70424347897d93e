"""Functions that the tests of starting, joining and replacing nodes share."""
import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import processes


def faketime():
    """Returns the variables that let libfaketime move the wall clock, and no other."""
    libraries = list(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    assert libraries, "libfaketime is missing. Run: tools/setup check"
    return {"LD_PRELOAD": str(libraries[0]), "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}


def assert_in_no_file(text, *paths):
    """The status of grep does not count, because a running node may remove a file during the search."""
    assert paths and not processes.attempt("grep", "-rlaF", "-e", text, *paths).stdout


@contextlib.contextmanager
def repeating(action, pause=0.2):
    """Calls action(0), action(1) and so on in a thread until the block ends. Then it raises the error of a call that has failed."""
    has_ended = threading.Event()

    def repeat():
        for number in itertools.count():
            action(number)
            if has_ended.wait(pause):
                return
    with ThreadPoolExecutor() as pool:
        calls = pool.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
    calls.result()
