"""Starts the programs of a run, each under a keeper, and ends them all when the run is interrupted."""
import contextlib
import os
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LOGS = Path(os.environ.get("TIDE_TEST_LOGS") or ROOT / "build/test-logs")
CORES = len(os.sched_getaffinity(0))
KEEPER = ROOT / "cluster-tests/harness/keeper.py"

lock = threading.Lock()
running: set["subprocess.Popen[str]"] = set()
stopping = threading.Event()


class Stopped(Exception):
    """The run has been interrupted, or its time is over. The output of an ended program is then no result."""


class Failure(Exception):
    """The run cannot go on."""


class Program:
    """Iterate over it for its lines of output. Afterwards, `status` is its exit status."""

    def __init__(self, words: Sequence[object], environment: Mapping[str, str] | None = None) -> None:
        self.words, self.status = [str(word) for word in words], -1
        self.environment = {**(environment or {}), **os.environ}  # The user's variables win.

    def __iter__(self) -> Iterator[str]:
        with lock:
            if stopping.is_set():
                raise Stopped
            process = subprocess.Popen([sys.executable, "-B", "-S", str(KEEPER), *self.words], cwd=ROOT, env=self.environment,
                                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
            running.add(process)
        for line in process.stdout or ():
            if not stopping.is_set():
                yield line.rstrip("\n")
        self.status = process.wait()
        with lock:
            running.discard(process)
        if stopping.is_set():
            raise Stopped

    def output(self) -> str:
        """The program must succeed."""
        text = "\n".join(self)
        if self.status != 0:
            raise Failure(f"{text[-4000:]}\n{' '.join(self.words)} failed.")
        return text


def stop_all() -> None:
    with lock:
        stopping.set()
        left = list(running)
    for process in left:
        process.terminate()
    for process in left:
        with contextlib.suppress(subprocess.TimeoutExpired):  # The kernel may block a process, for example in a hung mount.
            process.wait(120)


def say(text: str) -> None:
    print(text + "\n", end="", flush=True)  # A single write keeps the lines of different threads apart.


def shown(path: Path) -> Path:
    return path.relative_to(ROOT) if path.is_relative_to(ROOT) else path
