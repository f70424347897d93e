"""Reads the arguments of tools/test, whose first comment describes them, and conducts the run."""
import argparse
import os
import random
import re
import shlex
import shutil
import signal
import sys
import textwrap
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NoReturn

import builds
import catalogue
import processes
import search
from catalogue import JOBS, OTHER_PRESETS, BadSelection, Test
from execute import Execution
from processes import LOGS, ROOT, Failure, say, shown
from results import Record, Results, current_commit, log_of, totals

RUNS = ("merge", "full", "search", "bench")
# The runs that take each flag.
FLAGS = {"job": ["full"], "resume": ["full", "bench"], "minutes": ["full", "bench", "search"], "only": ["full", "bench"],
         "report": ["full", "bench"], "seed": ["search"], "before": ["bench"]}


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise BadSelection(f"{message}. See: tools/test --help")


def whole_number(text: str) -> int:
    if not re.fullmatch("[0-9]{1,10}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number")
    return int(text)


def regular_expression(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a regular expression: {error}") from error


def parse(arguments: list[str]) -> argparse.Namespace:
    """`run` says which tests are selected, and `length` how long they run."""
    parser = Parser(allow_abbrev=False, add_help=False)
    parser.add_argument("words", nargs="*")
    for flag in ("resume", "report", "list", "shuffle"):
        parser.add_argument(f"--{flag}", action="store_true", default=None)
    parser.add_argument("--job", choices=JOBS)
    parser.add_argument("--minutes", type=whole_number)
    parser.add_argument("--seed", type=whole_number)
    parser.add_argument("--only", type=regular_expression)
    parser.add_argument("--before")
    at = 2 if arguments[:2] in (["nightly", "chaos"], ["full", "chaos"]) else 1
    has_flags = arguments[at - 1:at] == ["chaos"] and arguments[at:at + 1] != [] and arguments[at].startswith("-")
    has_flags &= arguments[:1] != ["full"] or arguments[at:at + 1] == ["--seed"]  # The other flags of `full` are its own.
    options = parser.parse_intermixed_args([*arguments[:at - 1], "chaos-all"] if has_flags or arguments == ["chaos"] else arguments)
    options.script_flags = arguments[at:] if has_flags else []

    words = ["full", *options.words[1:]] if options.words[:1] == ["nightly"] else options.words
    named = words.pop(0) if words[:1] and words[0] in RUNS else ""
    options.takes_subjects = words[:1] != ["script"]
    options.words = words if options.takes_subjects else words[1:]
    if not (options.takes_subjects or options.words):
        parser.error("`script` needs the names of tests")
    is_ci = os.environ.get("CI") == "true"
    options.is_everything = bool(options.list) and not named and not words
    options.run = named or ("subject" if words else "merge" if is_ci else "short")
    options.length = "full" if named in ("full", "bench") else "merge" if is_ci else options.run
    for flag, runs in FLAGS.items():
        if getattr(options, flag) is not None and options.run not in runs:
            parser.error(f"--{flag} needs the run {' or '.join(runs)}")
    if options.run == "search" and not (options.minutes or options.list):
        parser.error("The search needs --minutes N, with N of at least 1")
    return options


def known_tests(options: argparse.Namespace) -> list[Test]:
    """A run that needs neither clang nor the linters must not install them, so the other presets are read only when needed."""
    builds.set_up(["check"] if options.length in ("merge", "full") else [], ["build"])
    if options.length in ("merge", "full"):
        builds.configure("dev")
    else:
        builds.configure_as_it_is(is_quick=options.run == "short")
    tests = [*catalogue.build_tests(), *catalogue.ctest_tests("dev"), *catalogue.pytest_tests()]
    if options.run in ("merge", "full") or options.is_everything or any(
            word == "sim" or "*" in word or not catalogue.choose(word, tests, options.run, True) for word in options.words):
        builds.set_up(["check"] if any(word.startswith(("asan", "fuzz")) for word in options.words) else [])
        presets = [preset for preset in OTHER_PRESETS if preset != "asan" or shutil.which("clang-22")]
        if "asan" not in presets:
            say("left out - the tests of the preset asan, because clang is not installed. Run: tools/setup check")
        list(ThreadPoolExecutor().map(builds.configure, presets))
        tests += [test for preset in presets for test in catalogue.ctest_tests(preset)]
    return tests


def narrow(tests: list[Test], options: argparse.Namespace) -> list[Test]:
    chosen = [test for test in tests if options.job in (None, test.job())
              and (not options.only or options.only.fullmatch(test.name) or options.only.fullmatch(test.name.split("/")[0]))]
    if not chosen:
        word = re.sub(r"[^\w/-]", "", options.only.pattern) if options.only else ""
        raise BadSelection(f"No test matches all of these arguments. {catalogue.suggest(word, (test.name for test in tests))}")
    return chosen


def print_list(tests: Sequence[Test], has_overview: bool) -> None:
    say(f"{'test':58} {'subjects':16} {'job':11} runs")
    for test in tests:
        runs = [run for run in ("short", "merge", "full", "bench") if test.is_in(run)]
        say(f"{test.name:58} {' '.join(test.subjects):16} {test.job() if 'full' in runs else '':11} {' '.join(runs) or 'if named'}")
    if has_overview:
        say(textwrap.fill(f"subjects: {' '.join(sorted({subject for test in tests for subject in test.subjects}))}", 120))
        say(textwrap.fill(f"jobs: {' '.join(JOBS)}", 120))


def write_figures(tests: Sequence[Test]) -> None:
    outputs = {test.name: log_of(test).read_text(errors="replace") for test in tests if log_of(test).exists()}
    path = ROOT / f"build/bench/{current_commit()}.txt"
    path.parent.mkdir(exist_ok=True)
    path.write_text("".join(f"==== {name}\n{output}\n" for name, output in outputs.items()))
    for name, output in outputs.items():
        for goal in re.findall(r"^goal missed - (.*)", output, re.M):
            say(f"goal missed in {name}: {goal}")
    say(f"figures: {shown(path)}")


def repeat_command(test: Test, options: argparse.Namespace) -> str:
    run = [options.run] if options.length == "full" else []
    name = ["chaos", *options.script_flags] if options.script_flags else [*["script"] * (test.name in test.subjects), test.name]
    return shlex.join([".ci/run" if options.length == "merge" else "tools/test", *run, *name,
                       *(["--before", options.before] if options.before else [])])


def run_tests(options: argparse.Namespace) -> int:
    began, everything = time.time(), known_tests(options)
    tests = everything if options.is_everything else catalogue.select(options.words, everything, options.run, options.takes_subjects)
    tests = narrow(tests, options)
    if options.list:
        print_list(tests, options.is_everything)
        return 0
    builds.set_up((group for test in tests for group in test.groups), (subject for test in tests for subject in test.subjects))
    if options.run == "subject" and any({"build", "cost", "perf"}.intersection(test.subjects) for test in tests):
        builds.configure("dev")  # These tests depend on the optimization.
    if options.before:
        os.environ["TIDE_BEFORE"] = options.before
    if options.shuffle:
        random.shuffle(tests)
    record = Record(options.run) if options.run in ("full", "bench") else None
    earlier = record.read() if record and options.resume else {}
    passed_before = {test.name: earlier[test.name] for test in tests if test.name in earlier and earlier[test.name].is_passed()}
    due = [test for test in tests if test.name not in passed_before]
    if record:
        record.begin([test for test in everything if test.is_in(options.run)], due)
    results = Results(lambda test: repeat_command(test, options), record)
    where = f"Its log is {shown(log_of(tests[0]))}." if len(tests) == 1 else f"Their logs are in {shown(LOGS)}."
    say(f"Running {due[0].name if len(due) == 1 else f'{len(due)} tests and test programs'}. {where}")
    deadline = None if options.minutes is None else began + options.minutes * 60
    Execution(results, options.length, deadline, bool(options.shuffle), options.script_flags).run(due)

    if record and options.run == "bench":
        measured = {result.name for result in record.read().values() if result.commit == results.commit}
        write_figures([test for test in everything if test.name in measured])
    for summary in results.summaries:
        say(summary)
    passed, failed = totals([*passed_before.values(), *results.ended.values()])
    left = sum(test.name not in results.ended for test in due)
    if left:
        again = re.sub(r" --minutes[ =]\d+| --resume", "", shlex.join(["tools/test", *sys.argv[1:]]))
        say(f"Tests and test programs that did not run: {left}." + (f" Continue with: {again} --resume" if record else ""))
    say(f"The run took {(time.time() - began) // 60:.0f}:{int(time.time() - began) % 60:02} minutes. {where}")
    say(f"{passed} passed, {failed} failed")
    return 1 if failed else 3 if left else 0


def ignore_signals() -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)  # With SIG_IGN, Python reports a pending signal as an error.


def interrupt(*_: object) -> NoReturn:
    """A second signal must not interrupt the clean-up, or the tests would go on in their threads."""
    ignore_signals()
    raise KeyboardInterrupt


def main() -> int:
    # At any other fatal signal, the kernel tells the keepers, which then end the processes.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, interrupt)
    try:
        options = parse(sys.argv[1:])
        if options.report:
            return Record(options.run).report()
        if options.run == "search" and options.list:
            say("\n".join(f"{target.name:32} {target.subject}" for target in search.choose(options.words)))
            return 0
        return search.run(options.words, options.minutes, options.seed) if options.run == "search" else run_tests(options)
    except BadSelection as error:
        print(f"test: {error}", file=sys.stderr)
        return 2
    except Failure as error:
        say(f"{error}\n0 passed, 1 failed")
        return 1
    except KeyboardInterrupt:
        print("test: The run was interrupted, and is ending its processes.", file=sys.stderr)
        return 130
    finally:
        ignore_signals()
        processes.stop_all()


if __name__ == "__main__":
    sys.exit(main())
