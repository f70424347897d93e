"""tools/test selects, counts and records tests correctly, and no script is outside its runs."""
import dataclasses
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from scripts import SCRIPTS, Script
from test_scripts import test_script as run_script

ROOT = Path(__file__).resolve().parents[3]
sys.path += [str(ROOT / "tools/runner"), str(ROOT / "cluster-tests/perf")]

import catalogue  # noqa: E402
import execute  # noqa: E402
import main  # noqa: E402
import results  # noqa: E402
import search  # noqa: E402
from regression import is_regression  # noqa: E402

pytestmark = [pytest.mark.merge, pytest.mark.subjects("harness")]


@pytest.fixture(scope="module")
def known():
    return [*catalogue.build_tests(), *catalogue.ctest_tests("dev"), *catalogue.pytest_tests()]


def selected(known, line):
    """Returns the names of the selected tests, and those of pytest's files."""
    options = main.parse(line.split())
    tests = main.narrow(catalogue.select(options.words, known, options.run, options.takes_subjects), options)
    return {test.name for test in tests} | {test.name.split("/")[0] for test in tests if test.tool == "pytest"}


def test_selection(known, monkeypatch):
    """The documented arguments select their tests."""
    monkeypatch.delenv("CI", raising=False)
    for line, some, none in (
            ("", "build/dev meta_tests getting-started sim-short-grpc/1000", "analyze chaos-kill failover"),
            ("merge", "build/asan analyze instructions outputs upgrade chaos-kill grpc-clients/round_trip/rust", "failover perf-size"),
            ("build lint unit", "build/dev lint-selftest meta_tests", "build/asan analyze-deep"),
            ("classic-faults", "classic-faults/owner_dies/5.5.1", "classic-faults/owner_dies/go"),
            ("nightly classic-faults", "classic-faults/owner_dies/go", "failover"),
            ("full", "failover retention rolling helm/default_values sim-long/5000", "perf-size helm-life/step/lose_a_zone"),
            ("full --job messages", "retention", "failover"),
            ("nightly --only sim-.* sim", "sim-long/5000", "meta_sim_tests"),
            ("script upgrade", "upgrade", "outputs"),
            ("nightly script perf-size", "perf-size", "perf-start"),
            ("chaos --seed 7", "chaos-all", "chaos failover"),
            ("chaos", "chaos-all", "chaos failover"),
            ("script chaos", "chaos", "chaos-all"),
            ("merge unit", "meta_tests", "analyze"),
            ("bench", "perf-size ageing", "perf-smoke"),
            ("fsm_user/*", "meta_tests/fsm_user/*", "meta_tests"),
            ("fsm_user meta_tests", "meta_tests", "meta_tests/fsm_user/*"),
            ("full chaos --resume", "chaos-part-1 soak", "chaos-all"),
            ("cluster-tests/e2e/clients/test_grpc_clients.py", "grpc-clients/round_trip/go", "failover")):
        names = selected(known, line)
        assert set(some.split()) <= names and names.isdisjoint(none.split()), line
    for line, error in (("failovr", "Did you mean: failover"), ("classic-faults/owner_dis", "classic-faults/owner_dies"),
                        ("fsm_user/none", "fsm_user"), ("full --only failov", "failover"), ("full --job mirror lint", "No test matches"),
                        ("script lint", "no test"), ("script", "needs the names"), ("--resume", "needs the run full"),
                        ("search", "needs --minutes"), ("full --minutes soon", "whole number"), ("full --only (", "regular expression")):
        with pytest.raises(catalogue.BadSelection, match=error):
            selected(known, line)


def test_everything_is_in_a_run(known):
    """Each script is a test, and each test of the full run has a job, which the workflow runs."""
    listed = subprocess.check_output(["git", "ls-files", "--stage", "cluster-tests", "tools/*/tests/*"], cwd=ROOT, text=True)
    executables = {ROOT / line.split("\t")[1] for line in listed.splitlines() if line.startswith("100755")}
    scripts = {path for path in executables if not path.suffix and not path.parent.name.endswith(".d") and path.exists()}
    others = ("lib/apache model/checked perf/instructions sim/hunt upgrade/make upgrade/make_cold upgrade/interface upgrade/outputs "
              "upgrade/release e2e/differential/run deploy/podman-config harness/kubernetes/boot").split()
    assert not scripts - {(ROOT / "cluster-tests" / path).resolve() for path in others + [script.command.split()[0] for script in SCRIPTS]}
    assert len({test.name for test in known}) == len(known)
    assert not [test.name for test in known if test.is_in("full") and not test.job()]
    jobs = re.search(r"job: \[(.*?)\]", (ROOT / ".github/workflows/full.yml").read_text(), re.S)[1]
    assert re.findall(r"[\w-]+", jobs) == list(catalogue.JOBS)


def program(name, preset):
    return catalogue.Test(name, "ctest", name.split("/")[-1], frozenset(), ("unit",), (preset,))


def test_counting(tmp_path, monkeypatch):
    """A unit test counts once, and fails if it fails in any build. A sanitizer's report fails a program whose tests have all passed."""
    monkeypatch.setattr(results, "LOGS", tmp_path)
    ended = results.Results(str, None)

    def end(test, verdict, lines):
        results.log_of(test).parent.mkdir(parents=True, exist_ok=True)
        results.log_of(test).write_text("\n".join(lines))
        execute.Execution(ended, "merge").end_ctest(test, verdict, 1)

    end(program("a_tests", "dev"), "Passed", ["[====] Synthesis: Tested: 10 | Passing: 10"])
    end(program("asan/a_tests", "asan"), "***Failed", ["[FAIL] suite::one: (0.01s)", "[====] Synthesis: Tested: 10 | Passing: 9"])
    assert results.totals(ended.ended.values()) == (9, 1)
    end(program("asan/b_tests", "asan"), "***Failed", ["[====] Synthesis: Tested: 5 | Passing: 5", "ERROR: LeakSanitizer"])
    assert results.totals(ended.ended.values()) == (13, 2)
    for suite in ("one/*", "two/*"):
        end(dataclasses.replace(program("c_tests", "dev"), name=f"c_tests/{suite}", pattern=suite), "Passed", ["Synthesis: Tested: 3"])
    assert results.totals(ended.ended.values()) == (19, 2)


def test_repeat_command(known, monkeypatch):
    """The command that a failed test prints selects that test and no other, with the same length and flags."""
    monkeypatch.delenv("CI", raising=False)
    for line in ("upgrade", "full hosts", "chaos --seed 7", "full chaos --seed 7", "fsm_user", "bench perf-regression --before HEAD"):
        options = main.parse(line.split())
        for test in catalogue.select(options.words, known, options.run, options.takes_subjects):
            again = main.parse(shlex.split(main.repeat_command(test, options))[1:])
            assert catalogue.select(again.words, known, again.run, again.takes_subjects) == [test], line
            assert (again.length, again.script_flags, again.before) == (options.length, options.script_flags, options.before), line


def test_record(tmp_path, monkeypatch):
    """A test that was interrupted has lost its earlier success, and the others keep theirs."""
    monkeypatch.setattr(results, "LOGS", tmp_path)
    record, tests = results.Record("full"), [program(name, "dev") for name in "abc"]
    record.begin(tests, tests)
    for test in tests:
        results.Results(str, record).add(test, 1, "")
    assert record.report() == 0
    record.begin(tests, tests[1:])
    results.Results(str, record).add(tests[1], 1, "it failed")
    assert [result.is_passed() for result in record.read().values()] == [True, False, False]
    assert record.report() == 1


@pytest.mark.parametrize("body", ["echo 1 passed, 0 failed; exit 1", "echo 1 passed, 1 failed", "echo 0 passed, 0 failed", "true",
                                  "echo 'left out - bucket: it needs SeaweedFS'; echo 1 passed, 0 failed"],
                         ids=["status", "failure", "no-check", "no-result", "missing-tool"])
def test_failing_script(tmp_path, request, body):
    path = tmp_path / "script"
    path.write_text(f"#!/bin/bash\n{body}\n")
    path.chmod(0o755)
    with pytest.raises(pytest.fail.Exception):
        run_script(Script("script", str(path), "", (), {}, ""), tmp_path / "log", request)


def test_search_reports_a_failure(tmp_path, monkeypatch):
    """The search prints a command that fails in the same way, and then leaves that campaign."""
    monkeypatch.setattr(search, "LOGS", tmp_path)
    (tmp_path / "search").mkdir()
    target = search.repeated("planted", "sim", 1, "test {seed} != 13")
    search.Search([target], 10, 600).work()
    assert target.runs == 4 and "repeat: test 13 != 13" in target.failures[0]
    hanging = dataclasses.replace(search.repeated("hanging", "sim", 1, "sleep 600"), limit_seconds=1)
    search.Search([hanging], 10, 600).work()
    assert "seed 10, which did not end within 1 s" in hanging.failures[0]


def test_regression():
    assert is_regression([0.7, 0.8, 0.95])
    assert not is_regression([0.7, 0.8, 1.02]) and not is_regression([0.9, 0.9, 0.9])
