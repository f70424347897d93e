"""What the mirror's tests share: a running mirror, and the commands of tidectl with their own time limits."""
import re
import signal
from pathlib import Path

from harness.processes import BIN
from harness.tidectl import Tidectl
from harness.wait import WAIT_SECONDS, wait_until

FAILED, USAGE, UNREACHABLE, CONFLICT, DENIED, PROBLEM = 1, 2, 3, 5, 6, 9  # exit codes
MEMORY_BYTES_MAX = 200_000_000  # of a mirror


class Operator(Tidectl):
    """Adds no --timeout, because a refused switch and a failed verification keep trying until that time is over."""
    programs = BIN

    def __init__(self, variables):
        self.variables = variables

    def environment(self):
        return self.variables

    def command(self, *words):
        return [BIN / "tidectl", *words]


class Mirror:
    """A process of `tidectl mirror run`, which can be started again. All its processes write to one log."""

    def __init__(self, spawn, words, environment):
        self.spawn, self.words, self.environment, self.peak_bytes = spawn, words, environment, 0
        self.start()

    def start(self):
        self.process = self.spawn("mirror", *self.words, env=self.environment)

    def said(self):
        return self.process.output()

    def is_running(self):
        """Also records the peak of the resident memory."""
        if not self.process.is_running():
            return False
        peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())
        self.peak_bytes = max(self.peak_bytes, int(peak[1]) * 1024 if peak else 0)
        return True

    def wait_until(self, condition, what, seconds=WAIT_SECONDS):
        """Waits for something that the mirror must do. It must not end meanwhile."""
        wait_until(lambda: not self.is_running() or condition(), lambda: f"{what}; the mirror said: {self.said()[-1500:]}", seconds)
        assert self.is_running(), f"the mirror has ended: {self.said()[-1500:]}"

    def stop(self, status=0, number=signal.SIGINT):
        assert self.is_running(), f"the mirror has ended: {self.said()[-1500:]}"
        assert self.process.stop(number) == status, f"the mirror did not end with {status}: {self.said()[-1500:]}"

    def kill(self):
        self.stop(-signal.SIGKILL, signal.SIGKILL)
