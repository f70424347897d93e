"""Prints and counts the results of a run, and records those of a long run so that it can be resumed."""
import json
import re
import subprocess
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from catalogue import JOBS, Test
from processes import LOGS, ROOT, say, shown

NOTE = re.compile(r"^(?:left out - |goal missed - |report: |coverage: |changed - ).*", re.M)
PROBLEM_LINES_MAX = 40


@dataclass
class Result:
    """`identity` is the same for a Criterion program in every build, so that each of its tests counts once."""
    name: str
    identity: str
    job: str
    count: int = 0  # 0 until the test has ended
    failures: list[str] = field(default_factory=list)
    seconds: float = 0
    commit: str = ""

    def is_passed(self) -> bool:
        return self.count > 0 and not self.failures


def pending(test: Test) -> Result:
    return Result(test.name, test.key + test.pattern if test.tool == "ctest" else test.name, test.job())


def totals(results: Iterable[Result]) -> tuple[int, int]:
    """Returns how many tests have passed wherever they ran, and how many have failed anywhere."""
    counts: dict[str, int] = {}
    failures: dict[str, set[str]] = {}
    for result in results:
        counts[result.identity] = max(counts.get(result.identity, 0), result.count)
        failures.setdefault(result.identity, set()).update(result.failures)
    return sum(max(count - len(failures[name]), 0) for name, count in counts.items()), sum(map(len, failures.values()))


def log_of(test: Test) -> Path:
    return LOGS / f"{test.name.replace('*', '_')}.log"


def current_commit() -> str:
    described = subprocess.run(["git", "describe", "--always", "--dirty", "--exclude", "*"], cwd=ROOT, capture_output=True, text=True,
                               check=False)
    return described.stdout.strip() or "unknown"


class Record:
    """A file with a line of JSON for each result. The last line of a test counts."""

    def __init__(self, run: str) -> None:
        self.path = LOGS / f"{run}.jsonl"

    def read(self) -> dict[str, Result]:
        lines = self.path.read_text().split("\n")[:-1] if self.path.exists() else []
        return {result.name: result for result in (Result(**json.loads(line)) for line in lines)}

    def add(self, results: Iterable[Result]) -> None:
        with open(self.path, "a", encoding="utf-8") as file:
            file.write("".join(json.dumps(asdict(result)) + "\n" for result in results))

    def begin(self, everything: Sequence[Test], due: Sequence[Test]) -> None:
        """A test that is due loses its earlier result at once, so that an interrupted run does not keep an old success."""
        recorded = self.read()
        self.path.write_text("")
        self.add(recorded[test.name] if test.name in recorded and test not in due else pending(test) for test in everything)

    def report(self) -> int:
        results = list(self.read().values())
        if not results:
            say(f"test: No run is recorded in {shown(self.path)}.")
            return 1
        say("job          left  passed  failed  minutes  commits")
        for job in (job for job in [*JOBS, ""] if any(result.job == job for result in results)):
            own = [result for result in results if result.job == job]
            passed, failed = totals(own)
            say(f"{job or 'all':11} {sum(not result.count for result in own):5} {passed:7} {failed:7} "
                f"{sum(result.seconds for result in own) / 60:8.0f}  {' '.join(sorted({result.commit for result in own} - {''}))}")
        for result in results:
            if result.failures:
                say(f"failed: {result.name}")
        return int(not all(result.is_passed() for result in results))


class Results:
    def __init__(self, repeat: Callable[[Test], str], record: Record | None) -> None:
        """`repeat` returns the command that runs a test again."""
        self.repeat, self.record, self.commit = repeat, record, current_commit()
        self.ended: dict[str, Result] = {}
        self.summaries: list[str] = []
        self.lock = threading.Lock()

    def add(self, test: Test, seconds: float, problem: str, count: int = 1, failures: Sequence[str] = ()) -> None:
        """The test has failed if there is a `problem`. `count` and `failures` are those of a Criterion program."""
        result = pending(test)
        result.count, result.seconds, result.commit = max(count, 1), round(seconds, 1), self.commit
        result.failures = (list(failures) or [result.identity]) if problem else []
        log = log_of(test)
        lines = [f"{'FAILED' if problem else 'ok':7} {test.name:58} {seconds:5.0f} s" + (f"  {count} tests" if count > 1 else "")]
        details = NOTE.findall(log.read_text(errors="replace")) if log.exists() else []
        if problem:
            where = [f"log: {shown(log)}", f"repeat: {self.repeat(test)}"]
            details += [*problem.splitlines()[-PROBLEM_LINES_MAX:], *where]
            self.summaries.append("\n    ".join([f"failed: {test.name}", *(line[:300] for line in problem.splitlines()[-3:]), *where]))
        with self.lock:
            self.ended[test.name] = result
            say("\n        ".join(lines + details))
            if self.record:
                self.record.add([result])
