"""Gives each test a name and a log, and connects pytest to tools/test, which reads the lines that begin with `@`.

conftest.py imports this module before pytest does, which pytest accepts because of this word: PYTEST_DONT_REWRITE
"""
import collections
import json
import os
import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
LOGS = Path(os.environ.get("TIDE_TEST_LOGS") or ROOT / "build/test-logs")
RUN_MARKERS = ("short", "merge", "slow", "brief", "bench")
DEFAULTS = {"length": "subject", "script_flags": []}
TOO_LATE = "the deadline of the run has passed"
LONG_SECONDS = 6600  # the timeout of a long test; pyproject.toml has that of the others


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--length", choices=("short", "merge", "subject", "full"), default=DEFAULTS["length"],
                     help="the run whose sizes and time limits apply; `full` needs an idle machine")
    parser.addoption("--describe", action="store_true", help="print a line of JSON for each collected test and each result")
    parser.addoption("--deadline", type=float, help="start no test after this Unix time")
    parser.addoption("--script-flags", type=json.loads, default=DEFAULTS["script_flags"],
                     help="further arguments of a script, as a JSON list")


def name_of(item: pytest.Function) -> str:
    """A script has its name from scripts.py. test_classic_faults.py::test_home_dies[5.5.1] is classic-faults/home_dies/5.5.1."""
    parameters = [item.callspec.id] if hasattr(item, "callspec") else []
    if item.originalname == "test_script":
        return parameters[0]
    return "/".join([item.path.stem.removeprefix("test_").replace("_", "-"), *([item.cls.__name__] if item.cls else []),
                     item.originalname.removeprefix("test_"), *parameters])


def option(config: pytest.Config, name: str) -> object:
    """Without a path on its command line, pytest 7.2 loads this plugin after it has read its options."""
    return config.getoption(name, DEFAULTS.get(name))


def arguments_of(item: pytest.Item, marker: str) -> list[str]:
    return [word for mark in item.iter_markers(marker) for word in mark.args]


def say(kind: str, **fields: object) -> None:
    print(f"\n@{kind} {json.dumps(fields)}", flush=True)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if repeated := [name for name, count in collections.Counter(map(name_of, items)).items() if count > 1]:
        raise pytest.UsageError(f"Each of these names belongs to several tests: {' '.join(repeated)}")
    is_full = option(config, "length") == "full"
    for item in items:
        if not item.get_closest_marker("timeout") and (is_full or any(map(item.get_closest_marker, ("alone", "slow")))):
            # The whole fault test takes longer than a job, and limits each of its scenarios itself.
            item.add_marker(pytest.mark.timeout(0 if name_of(item) == "chaos-all" else LONG_SECONDS))


def pytest_collection_finish(session: pytest.Session) -> None:
    if not (option(session.config, "describe") and session.config.option.collectonly):
        return
    for item in session.items:
        markers = {mark.name for mark in item.iter_markers()}
        say("test", name=name_of(item), key=item.nodeid, labels=sorted(markers.intersection(RUN_MARKERS)),
            subjects=arguments_of(item, "subjects") or item.path.relative_to(ROOT / "cluster-tests").parts[:-1],
            builds=arguments_of(item, "builds"), groups=arguments_of(item, "setup"), is_alone="alone" in markers,
            is_timed="timed" in markers)


@pytest.fixture(autouse=True)
def log(request: pytest.FixtureRequest) -> Path:
    """The test's log file. Its other logs belong in the folder with the same name."""
    if time.time() > (option(request.config, "deadline") or float("inf")):
        pytest.skip(TOO_LATE)
    path = LOGS / f"{name_of(request.node)}.log"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("")
    request.node.user_properties.append(("log", str(path)))
    return path


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    report = (yield).get_result()
    item.has_failed = getattr(item, "has_failed", False) or report.failed
    path = dict(item.user_properties).get("log")
    if path:
        output = [text for title, text in report.sections if title.endswith(report.when)]
        with open(path, "a", encoding="utf-8", errors="replace") as file:
            file.writelines([*output, report.longreprtext + "\n" if report.failed else ""])
        if report.failed:
            report.sections.append(("log", path))


class Results:
    """Reports a test when its teardown has ended, or when its worker has crashed. A skipped test has failed."""

    def __init__(self) -> None:
        self.phases: dict[str, list[pytest.TestReport]] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        phases = self.phases.setdefault(report.nodeid, [])
        phases.append(report)
        if report.when in ("setup", "call") or phases[0].skipped and TOO_LATE in phases[0].longreprtext:
            return
        say("result", key=report.nodeid, is_passed=all(phase.passed for phase in phases), seconds=sum(phase.duration for phase in phases),
            problem="\n".join(phase.longreprtext for phase in phases if not phase.passed))


def pytest_configure(config: pytest.Config) -> None:
    if threading.current_thread() is threading.main_thread():  # After SIGTERM, the fixtures must still stop their clusters.
        signal.signal(signal.SIGTERM, signal.default_int_handler)
    if option(config, "describe") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Results())
