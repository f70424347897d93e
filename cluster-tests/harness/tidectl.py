"""What a test asks of any cluster: the commands of tidectl, and a node's metrics."""
import json
import re
import urllib.request

from harness import processes
from harness.wait import wait_until


def read_metrics(address):
    """Returns the samples of a node's HTTP address, by their names with their labels."""
    with urllib.request.urlopen(f"http://{address}/metrics", timeout=60) as page:
        samples = (line.rsplit(" ", 1) for line in page.read().decode().splitlines() if line and not line.startswith("#"))
        return {name: float(value) for name, value in samples}


class Tidectl:
    """A subclass has `programs`, the folder of its build, and environment(), which makes tidectl talk to its cluster."""

    def command(self, *words):
        """The default timeout is long, so that a busy machine fails no test."""
        return [self.programs / "tidectl", *words, *([] if "--timeout" in words else ["--timeout", "120s"])]

    def attempt(self, *words, **options):
        """Runs tidectl, which may fail. Returns a CompletedProcess. `options` are those of subprocess.run(), such as `input`."""
        return processes.attempt(*self.command(*words), **{"env": self.environment(), **options})

    def succeeds(self, *words):
        return self.attempt(*words).returncode == 0

    def run(self, *words, **options):
        """Runs tidectl, which must succeed, and returns its output."""
        return processes.run(*self.command(*words), **{"env": self.environment(), **options})

    def expect(self, status, pattern, *words, **options):
        """Runs tidectl, which must end with that status and print a match of the regular expression. Returns all that it printed."""
        return processes.assert_ends(self.attempt(*words, **options), status, pattern)

    def expect_soon(self, status, pattern, *words):
        """Like expect(), but repeats the command, for example until the nodes have learnt of a change. Returns its standard output."""
        calls = []

        def ends_as_expected():
            calls.append(done := self.attempt(*words))
            return done.returncode == status and re.search(pattern, done.stdout + done.stderr, re.M)
        wait_until(ends_as_expected, lambda: processes.describe(calls[-1]))
        return calls[-1].stdout

    def query(self, *words, **options):
        return json.loads(self.run(*words, "-o", "json", **options))

    def report(self, *words):
        """Like query(), for a command whose exit status is a verdict, such as `cluster health`. Returns {} if it has printed nothing."""
        return json.loads(self.attempt(*words, "-o", "json").stdout or "{}")

    def findings(self, name=None):
        """Returns the findings of `cluster health`, or those with one id."""
        return [finding for finding in self.report("cluster", "health")["findings"] if name in (None, finding["id"])]
