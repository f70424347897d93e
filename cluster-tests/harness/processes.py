"""Runs the programs of a test, in the foreground or in the background."""
import os
import re
import signal
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BIN = ROOT / "build/bin"


def plain_environment():
    """The developer's own context must not reach a test."""
    return {name: value for name, value in os.environ.items() if not name.startswith("TIDEMQ_") and name != "NOTIFY_SOCKET"}


def attempt(*words, input=None, **options):
    """Runs a program, which may fail. Returns a CompletedProcess. `options` are those of subprocess.run()."""
    stdin = {"stdin": subprocess.DEVNULL} if input is None else {"input": input}
    text = {} if isinstance(input, bytes) or options.get("text") is False else {"text": True, "errors": "replace"}
    return subprocess.run([str(word) for word in words], capture_output=True, check=False,
                          **{"env": plain_environment(), **stdin, **text, **options})


def describe(done):
    return f"{' '.join(done.args)} ended with {done.returncode}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}"


def run(*words, **options):
    """Runs a program, which must succeed, and returns its output."""
    done = attempt(*words, **options)
    assert done.returncode == 0, describe(done)
    return done.stdout


def assert_ends(done, status, pattern=""):
    """Checks the exit status, and that the output or the errors match the regular expression. Returns both."""
    text = done.stdout + done.stderr
    assert done.returncode == status and re.search(pattern, text, re.M), f"expected {status} and {pattern!r}, but {describe(done)}"
    return text


def assert_checks(done):
    """For a client program that makes its own checks, and prints `ok - NAME` or `not ok - NAME` for each."""
    print(done.stdout, done.stderr)
    assert not re.findall(r"(?m)^not ok.*", done.stdout)
    assert_ends(done, 0, r"^ok - ")


class Process:
    """A program in the background, whose output is appended to `log`. The fixture `spawn` ends it and its children."""

    def __init__(self, log, *words, **options):
        self.log = log
        with log.open("a") as output:
            self.process = subprocess.Popen([str(word) for word in words], **{
                "env": plain_environment(), "stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, "process_group": 0, **options})
        self.pid = self.process.pid

    def output(self):
        return self.log.read_text(errors="replace")

    def is_running(self):
        return self.process.poll() is None

    def wait(self, seconds=300):
        """Returns the exit status."""
        return self.process.wait(seconds)

    def finish(self, seconds=300):
        """Waits for the program, which must succeed, and returns its output."""
        assert self.wait(seconds) == 0, f"{' '.join(self.process.args)} ended with {self.process.returncode}:\n{self.output()[-3000:]}"
        return self.output()

    def stop(self, number=signal.SIGTERM):
        """Returns the exit status."""
        self.process.send_signal(number)
        return self.wait()

    def kill(self):
        if self.is_running():
            os.killpg(self.pid, signal.SIGKILL)
        self.process.wait()
