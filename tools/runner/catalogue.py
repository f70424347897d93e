"""Asks ctest and pytest which tests there are, and selects among them."""
import difflib
import fnmatch
import json
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import builds
from processes import Program

PYTEST = [sys.executable, "-m", "pytest", "--describe", "-q", "-m", ""]
OTHER_PRESETS = ("asan", "tsan", "bugs")  # those that have tests beside dev
RUN_LABELS = {"short", "merge", "slow", "brief", "bench"}
# The parts of the full run. A test belongs to the first job that matches it. .github/workflows/full.yml repeats the names.
JOBS = {
    "bugs": "bugs",
    "analyze": "analyze-deep",
    "code": "build lint unit cost model fuzz asan coverage",
    "sim": "sim",
    "clients": "clients classic differential tools harness",
    "messages": "messages",
    "tenancy": "tenancy upgrade",
    "operations": "operations faults bucket",
    "mirror": "mirror",
    "hosts": "e2e",  # and any new folder of cluster-tests/e2e
    "chaos-1": "chaos-part-[1-4]",
    "chaos-2": "chaos-part-[5-8] chaos-upgrade-oldest",
    "soak": "chaos",
    "debian-12": "deploy-fresh/bookworm",
    "debian-13": "deploy-fresh/trixie",
    "install": "deploy-portable-*",
    "deploy": "deploy",
}


class BadSelection(Exception):
    """The arguments select no test."""


@dataclass(frozen=True)
class Test:
    name: str
    tool: str  # cmake, ctest or pytest
    key: str  # the tool's name for it
    labels: frozenset[str]  # tools/cmake/tide.cmake and pyproject.toml explain them
    subjects: tuple[str, ...]
    presets: tuple[str, ...]  # the builds that it needs; the first one is its own
    groups: tuple[str, ...] = ()  # of tools/setup
    is_alone: bool = False
    is_timed: bool = False
    pattern: str = ""  # selects tests inside a Criterion program

    def is_in(self, run: str) -> bool:
        """The run `subject` is that of a subject which is named without a run."""
        if run in ("full", "subject"):
            return self.labels.isdisjoint({"bench", "brief" if run == "full" else "slow"})
        return run in self.labels

    def is_named(self, word: str) -> bool:
        """A word is a name, a pattern, the first parts of a name, or the beginning of pytest's id."""
        return (self.name == word or fnmatch.fnmatchcase(self.name, word) or fnmatch.fnmatchcase(self.name, word.rstrip("/") + "/*")
                or self.tool == "pytest" and (self.key == word or self.key.startswith((word + "::", word + "["))))

    def matches(self, word: str) -> bool:
        return word in self.subjects or self.is_named(word)

    def job(self) -> str:
        return next((job for job, words in JOBS.items() if any(map(self.matches, words.split()))), "")


def build_tests() -> list[Test]:
    """The precompiled headers of `quick` can clash with a file's own names, which no other build would show."""
    labels = {"dev": {"short", "merge"}, "asan": {"merge", "slow"}, "quick": {"merge", "slow"}}
    return [Test(f"build/{preset}", "cmake", preset, frozenset(runs), ("build",), (preset,), ("check",) if preset == "asan" else ())
            for preset, runs in labels.items()]


def ctest_tests(preset: str) -> Iterator[Test]:
    listed = Program(["ctest", "--preset", preset, "-C", "full", "--show-only=json-v1"]).output()
    for entry in json.JSONDecoder().raw_decode(listed, listed.index("{"))[0]["tests"]:
        labels = {label for property in entry["properties"] if property["name"] == "LABELS" for label in property["value"]}
        kind, = labels - RUN_LABELS
        is_sanitized = preset in ("asan", "tsan")
        subject = "asan" if is_sanitized and kind != "fuzz" else "sim" if kind == "seeds" else kind
        name = f"{preset}/{entry['name']}" if is_sanitized and kind in ("unit", "sim") else entry["name"]
        needs_tools = preset == "asan" or kind in ("lint", "cost", "model", "coverage")
        yield Test(name, "ctest", entry["name"], frozenset(labels & RUN_LABELS), (subject,), (preset,), ("check",) if needs_tools else ())


def pytest_tests() -> Iterator[Test]:
    for line in Program([*PYTEST, "--collect-only", "cluster-tests"]).output().splitlines():
        if line.startswith("@test "):
            test = json.loads(line.removeprefix("@test "))
            yield Test(test["name"], "pytest", test["key"], frozenset(test["labels"]), tuple(test["subjects"]), ("dev", *test["builds"]),
                       tuple(test["groups"]), test["is_alone"], test["is_timed"])


def criterion_tests(programs: Sequence[Test]) -> Iterator[Test]:
    """Finds each Test(suite, name) in the sources of the programs. Where a macro completes a name, the name ends with `*`."""
    for entry in json.loads((builds.DEV / "compile_commands.json").read_text()):
        target, source = re.search(r"CMakeFiles/(\w+)\.dir/", entry["command"]), Path(entry["file"])
        if target and source.name.startswith("test_"):
            names = re.findall(r"\bTest\((\w+),\s*(\w+)(##)?", source.read_text(errors="replace"))
            for program in (program for program in programs if program.tool == "ctest" and program.key == target[1]):
                for suite, name, is_macro in names:
                    pattern = f"{suite}/{name}{'*' if is_macro else ''}"
                    yield replace(program, name=program.name.removesuffix(program.key) + pattern, pattern=pattern)


def inside_programs(word: str, tests: Sequence[Test]) -> list[Test]:
    """Returns the programs that have the Criterion tests of `[asan/][PROGRAM/]SUITE[/NAME]`. The last two may be patterns."""
    prefix = "asan/" if word.startswith("asan/") else ""
    programs = [test for test in tests if test.name == prefix + test.key]
    parts = word.removeprefix(prefix).split("/")
    if len(parts) > 1 and (named := [test for test in programs if test.key == parts[0]]):
        programs, parts = named, parts[1:]
    pattern = "/".join(parts if len(parts) > 1 else [*parts, "*"])
    found = {test.key: test for test in criterion_tests(programs)
             if fnmatch.fnmatchcase(test.pattern, pattern) or fnmatch.fnmatchcase(pattern, test.pattern)}
    return [replace(test, name=f"{prefix}{key}/{pattern}", pattern=pattern) for key, test in found.items()]


def suggest(word: str, names: Iterable[str], run: str = "") -> str:
    known = sorted({"/".join(name.split("/")[:length]) for name in names for length in range(1, name.count("/") + 2)})
    last = word.rsplit("/", 1)[-1]  # The word may be a script's path.
    similar = difflib.get_close_matches(word, known, 5) + sorted((name for name in known if last and last in name), key=len)[:5]
    return (f"Did you mean: {', '.join(dict.fromkeys(similar))}? " if similar else "") + f"`tools/test {run}--list` prints the names."


def choose(word: str, tests: Sequence[Test], run: str, takes_subjects: bool) -> list[Test]:
    """If the run has none of the word's tests, the user gets them anyway."""
    matching = [test for test in tests if (test.matches(word) if takes_subjects else test.is_named(word))]
    return [test for test in matching if test.is_in(run)] or matching or inside_programs(word, tests)


def select(words: Sequence[str], tests: Sequence[Test], run: str, takes_subjects: bool) -> list[Test]:
    if not words:
        return [test for test in tests if test.is_in(run)]
    chosen = {word: choose(word, tests, run, takes_subjects) for word in words}
    for word in (word for word in words if not chosen[word]):
        names = [name for test in [*tests, *criterion_tests(tests)] for name in (test.name, *test.subjects)]
        raise BadSelection(f"There is no test or subject {word!r}. {suggest(word, [*names, 'merge', 'full', 'search', 'bench'])}")
    found = dict.fromkeys(test for word in words for test in chosen[word])
    return [test for test in found if not any(test.name.startswith(f"{whole.name}/") for whole in found if whole.tool == "ctest")]
