"""A process of `tidectl mirror run` under the control of a test."""
import re
import signal
import subprocess
from pathlib import Path

MEMORY_BYTES_MAX = 200_000_000


class Mirror:
    def __init__(self, run, words, environment):
        """Starts the command `words`. The Run kills it at the end."""
        self.words, self.environment, self.log = [str(word) for word in words], environment, run.folder / f"mirror-{next(run.numbers)}.log"
        self.peak_bytes = 0
        run.agents.append(self)
        self.start()

    def start(self):
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(self.words, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def said(self):
        return self.log.read_text()

    def is_running(self):
        """Also records the peak of the resident memory."""
        if self.process.poll() is not None:
            return False
        peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())
        self.peak_bytes = max(self.peak_bytes, int(peak[1]) * 1024 if peak else 0)
        return True

    def stop(self, how=signal.SIGINT):
        """Returns the exit code."""
        if self.is_running():
            self.process.send_signal(how)
        return self.process.wait(120)

    def kill(self):
        return self.stop(signal.SIGKILL)
