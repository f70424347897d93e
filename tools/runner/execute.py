"""Runs the selected tests with CMake, ctest and pytest."""
import json
import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import TextIO

import builds
from catalogue import OTHER_PRESETS, PYTEST, Test
from processes import CORES, LOGS, Program
from results import Results, log_of

WORKERS = min(2 * CORES, 12)  # Tests with real processes mostly wait.
# How much the simulations of single components do, for each length and preset. base/tests/sweep.h explains the sweeps.
SIZES = {
    ("short", "dev"): {"TIDE_SHORT_SWEEPS": "1"},
    ("merge", "dev"): {"TIDE_CUTS": "1000", "TIDE_SEEDS": "160"},
    ("merge", "asan"): {"TIDE_SHORT_SWEEPS": "1", "TIDE_CUTS": "1000", "TIDE_SEEDS": "160"},
    ("subject", "dev"): {"TIDE_CUTS": "2000"},
    ("subject", "asan"): {"TIDE_CUTS": "2000", "TIDE_SEEDS": "160"},
    ("full", "dev"): {"TIDE_LOADS": "20"},
    ("full", "asan"): {"TIDE_CUTS": "1500", "TIDE_SEEDS": "160"},
}
CTEST_END = re.compile(r" *\d+/\d+ Test +#(\d+): (\S+) \.* *(.*?) +([\d.]+) sec")
CRITERION_FAILURE = re.compile(r"^\[(?:FAIL|----)\] +(\w+::\w+): ", re.M)
COMPLAINT = re.compile(r"\[FAIL\]|\[----\].*(Assertion Failed|Unexpected signal|Timed out)|ERROR: |SUMMARY: |runtime error")


@dataclass
class Execution:
    results: Results
    length: str  # short, merge, subject or full
    deadline: float | None = None  # a Unix time
    is_shuffled: bool = False
    script_flags: Sequence[str] = ()
    built: dict[str, bool] = field(default_factory=dict)

    def is_over(self) -> bool:
        return self.deadline is not None and time.time() > self.deadline

    def build(self, preset: str, selected: Sequence[Test]) -> bool:
        """A build counts as a test if it is selected, or if it fails."""
        if preset not in self.built:
            began, problem = time.monotonic(), builds.build(preset)
            self.built[preset] = not problem
            test = next((test for test in selected if test.tool == "cmake" and test.key == preset), None)
            if test or problem:
                self.results.add(test or Test(f"build/{preset}", "cmake", preset, frozenset(), ("build",), (preset,)),
                                 time.monotonic() - began, problem)
        return self.built[preset]

    def end_ctest(self, test: Test, verdict: str, seconds: float) -> None:
        text = log_of(test).read_text()
        counts = re.findall(r"Synthesis: Tested: (\d+)", text)
        complaints = [line for line in text.splitlines() if COMPLAINT.search(line)] or text.splitlines()[-30:]
        problem = "" if verdict == "Passed" else "\n".join([*complaints, f"ctest: {verdict.strip('*')}"])
        self.results.add(test, seconds, problem, int(counts[-1]) if counts else 1, sorted(set(CRITERION_FAILURE.findall(text))))

    def ctest(self, tests: Sequence[Test]) -> None:
        """The tests have the same preset and pattern."""
        preset, pattern, due = tests[0].presets[0], tests[0].pattern, {test.key: test for test in tests}
        environment = SIZES.get((self.length, preset), {}) | builds.environment() | ({"CRITERION_TEST_PATTERN": pattern} if pattern else {})
        program = Program(["nice", "ctest", "--preset", preset, "-C", "full", "-V", "-j", CORES,
                           "-R", f"^({'|'.join(map(re.escape, due))})$", *["--schedule-random"] * self.is_shuffled], environment)
        logs: dict[str, TextIO] = {}  # by ctest's numbers of the running tests
        for line in program:
            if (output := re.match(r"(\d+): (.*)", line)) and output[1] in logs:
                print(re.sub(r"\033\[[0-9;]*m", "", output[2]), file=logs[output[1]], flush=True)
            elif (start := re.fullmatch(r" *Start +(\d+): (\S+)", line)) and start[2] in due:
                log_of(due[start[2]]).parent.mkdir(parents=True, exist_ok=True)
                logs[start[1]] = log_of(due[start[2]]).open("w")
            elif (end := CTEST_END.match(line)) and end[1] in logs:
                logs.pop(end[1]).close()
                self.end_ctest(due.pop(end[2]), end[3], float(end[4]))
        for test in due.values():
            self.results.add(test, 0, f"ctest ended with the status {program.status}, and without a result for this test.")

    def pytest(self, tests: Sequence[Test], workers: int) -> None:
        if not tests or self.is_over():
            return
        due, others = {test.key: test for test in tests}, []
        program = Program([*PYTEST, "-n", min(workers, len(due)) if workers > 1 < len(due) else 0, f"--length={self.length}",
                           f"--script-flags={json.dumps(self.script_flags)}", *([f"--deadline={self.deadline}"] if self.deadline else []),
                           *due], builds.environment())
        for line in program:
            if not line.startswith("@result "):
                others.append(line)
            elif test := due.pop((result := json.loads(line.removeprefix("@result ")))["key"], None):
                self.results.add(test, result["seconds"], "" if result["is_passed"] else result["problem"] or "It failed.")
        (LOGS / "pytest.log").write_text("\n".join(others))
        for test in due.values() if not self.is_over() else ():
            self.results.add(test, 0, "\n".join([*others[-10:], f"pytest ended with the status {program.status}, and without a result."]))

    def computing(self, tests: Sequence[Test]) -> None:
        """The builds and the tests of ctest, which keep the cores busy."""
        for preset in ("dev", *OTHER_PRESETS, "quick"):
            own = [test for test in tests if test.tool != "pytest" and test.presets[0] == preset]
            if not own or self.is_over() or not self.build(preset, tests):
                continue
            for pattern in dict.fromkeys(test.pattern for test in own):
                same = [test for test in own if test.tool == "ctest" and test.pattern == pattern]
                step = CORES if self.deadline else len(tests)  # ctest can stop at a time, but only by killing tests.
                for first in range(0, len(same), step):
                    if not self.is_over():
                        self.ctest(same[first:first + step])

    def run(self, tests: Sequence[Test]) -> None:
        needed = {preset for test in tests if test.tool == "pytest" for preset in test.presets}
        needed |= {"dev"} & {test.presets[0] for test in tests}
        if not all(self.build(preset, tests) for preset in sorted(needed)):
            return
        # The full run enforces time limits, so nothing runs beside the tests that check them.
        is_strict = self.length == "full"
        alone = [test for test in tests if test.is_alone or is_strict and test.is_timed]
        together = [test for test in tests if test.tool == "pytest" and test not in alone]
        lanes: list[Callable[[], None]] = [lambda: self.computing(tests), lambda: self.pytest(together, WORKERS)]
        pool = ThreadPoolExecutor(1 if is_strict else len(lanes))  # An interruption must not wait for its threads.
        for lane in [pool.submit(lane) for lane in lanes]:
            lane.result()
        self.pytest(alone, 1)
