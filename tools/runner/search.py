"""Shares a given time among new seeds of the simulations, the fuzzers and drawn faults on real processes."""
import contextlib
import os
import re
import secrets
import shlex
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path

import builds
import catalogue
import processes
from processes import CORES, LOGS, ROOT, Failure, Program, Stopped, say, shown

TREES = {"dev": "build", "asan": "build-clang", "bugs": "build-bugs"}
SANITIZED = f"LSAN_OPTIONS=suppressions={ROOT}/tools/lint/leaks.txt:print_suppressions=0 tools/cmake/sanitized"
FUZZ_SECONDS = 10
TIMED_OUT = 124  # the exit status of timeout(1)
DRAWN_FAULTS = "TIDE_GATES=10 cluster-tests/chaos/run --old-bin $(cluster-tests/upgrade/release) --combinations 6 --seed {seed}"


@dataclass
class Target:
    name: str
    subject: str  # sim, fuzz or chaos
    preset: str
    weight: int
    command: str  # for the shell; {seed} stands for the seed
    advice: Callable[[int, str], list[str]]  # how to repeat and to keep a failure, from its seed and its output
    least_seconds: int = 0  # It does not start when less time is left.
    limit_seconds: int = 300  # A run that takes longer hangs.
    seconds: float = 0
    runs: int = 0
    is_running: bool = False
    failures: list[str] = field(default_factory=list)


def repeated(name: str, subject: str, weight: int, command: str) -> Target:
    return Target(name, subject, "dev", weight, command, lambda seed, _: [f"repeat: {command.format(seed=seed)}"])


def campaign(row: str) -> Target:
    name, preset, _, _, _, weight, *options = row.split()
    command = " ".join([*[SANITIZED] * (preset == "asan"), f"{TREES[preset]}/bin/cluster_sim --seed {{seed}}", *options])
    return Target(name, "sim", preset, int(weight), f"{command} --no-shrink", lambda seed, _: [
        f"repeat: {command.format(seed=seed)}",
        f"With the fix, add to cluster-tests/sim/found.txt: {preset} merge {seed} {' '.join(options)}"])


def fuzzer(name: str, corpus: Path) -> Target:
    program, found = f"{TREES['asan']}/fuzz/{name}", shlex.quote(str(LOGS / "search" / name))

    def advice(_: int, output: str) -> list[str]:
        inputs = [shlex.quote(str(shown(Path(path)))) for path in re.findall(r"Test unit written to (.+)", output)]
        return [f"repeat: {program} {inputs[-1] if inputs else shown(corpus)}", f"With the fix, add that input to {shown(corpus)}."]

    return Target(name, "fuzz", "asan", 1, f"mkdir -p {found} && {program} -seed={{seed}} -max_total_time={FUZZ_SECONDS} "
                  f"-rss_limit_mb=1024 -timeout=10 -artifact_prefix={found}- {found} {shlex.quote(str(corpus))}", advice)


def targets() -> Iterator[Target]:
    rows = (ROOT / "cluster-tests/sim/campaigns.txt").read_text().splitlines()
    yield from (target for target in (campaign(row) for row in rows if row and not row.startswith("#")) if target.weight)
    yield repeated("sim-scale", "sim", 2,
                   "build/bin/scale_sim --seed {seed} --sizes=9/3/36,18/6/72 --period=2s --calm=3s --surge=4s --outage=4s")
    yield repeated("sim-power-cuts", "sim", 2, "build/bin/storage_cuts --seeds {seed} 1")
    yield repeated("sim-three-voters", "sim", 2, "TIDE_SEED={seed} TIDE_SEEDS=1 build/meta/voters_sim_tests --filter voters/part_0")
    for line in (ROOT / TREES["asan"] / "fuzz-targets.txt").read_text().splitlines():
        name, corpus = line.split(" ", 1)
        yield fuzzer(name, Path(corpus))
    yield replace(repeated("chaos-drawn", "chaos", 20, DRAWN_FAULTS), least_seconds=180, limit_seconds=1800)


class Search:
    def __init__(self, chosen: Sequence[Target], first_seed: int, seconds: float) -> None:
        self.targets, self.next_seed, self.deadline, self.lock = chosen, first_seed, time.monotonic() + seconds, threading.Lock()

    def take(self) -> tuple[Target, int] | None:
        """Returns the target that is furthest behind its share. A target that has failed gets no more time."""
        with self.lock:
            left = self.deadline - time.monotonic()
            due = [target for target in self.targets if left > target.least_seconds and not target.failures]
            if not due:
                return None
            target = min(due, key=lambda target: (target.is_running, target.seconds / target.weight, -target.weight))
            target.is_running, self.next_seed = True, self.next_seed + 1
            return target, self.next_seed - 1

    def try_seed(self, target: Target, seed: int) -> None:
        began = time.monotonic()
        program = Program(["timeout", "--verbose", "--kill-after=60", target.limit_seconds,
                           "bash", "-c", target.command.replace("{seed}", str(seed))])
        try:
            output = "\n".join(program)
        except Stopped:
            say(f"left out - {target.name}, seed {seed}, which had run for {time.monotonic() - began:.0f} s when the search ended")
            raise
        with self.lock:
            target.seconds, target.runs, target.is_running = target.seconds + time.monotonic() - began, target.runs + 1, False
        if program.status != 0 or re.search(r"^left out - ", output, re.M):
            log = LOGS / f"search/{target.name}-{seed}.log"
            log.write_text(output + "\n")
            cause = f", which did not end within {target.limit_seconds} s" if program.status == TIMED_OUT else ""
            target.failures.append("\n    ".join([f"failed: {target.name}, seed {seed}{cause}", f"log: {shown(log)}",
                                                 *target.advice(seed, output)]))
            say(target.failures[-1])

    def work(self) -> None:
        with contextlib.suppress(Stopped):
            while taken := self.take():
                self.try_seed(*taken)


def choose(words: Sequence[str]) -> list[Target]:
    builds.set_up(["check"])
    builds.configure("asan")
    known = list(targets())
    chosen = {word: [target for target in known if word == target.subject or fnmatchcase(target.name, word)] for word in words}
    for word in (word for word in words if not chosen[word]):
        names = [name for target in known for name in (target.name, target.subject)]
        raise catalogue.BadSelection(f"The search has no campaign, fuzzer or subject {word!r}. {catalogue.suggest(word, names, 'search ')}")
    return [target for target in known if not words or any(target in found for found in chosen.values())]


def run(words: Sequence[str], minutes: int, first_seed: int | None) -> int:
    """The builds do not count towards the time."""
    chosen = choose(words)
    builds.configure("dev")
    for preset in sorted({target.preset for target in chosen}):
        if problem := builds.build(preset):
            raise Failure(problem)
    if any(target.subject == "chaos" for target in chosen):
        if os.geteuid() != 0:
            raise Failure("The drawn faults need root. Without it, run: tools/test search --minutes N sim fuzz")
        builds.set_up(["system", "clients", "bucket"])
        Program(["cluster-tests/upgrade/release"], builds.environment()).output()
    first_seed = first_seed or 1_000_000 + secrets.randbelow(2_000_000_000)  # The fixed seeds are below a million.
    say(f"The search takes {minutes} minutes, and its first seed is {first_seed}.")
    (LOGS / "search").mkdir(exist_ok=True)
    search, pool = Search(chosen, first_seed, minutes * 60), ThreadPoolExecutor(CORES)
    workers = [pool.submit(search.work) for _ in range(CORES)]
    wait(workers, minutes * 60)
    processes.stop_all()
    for worker in workers:
        worker.result()
    for target in (target for target in chosen if target.runs):
        say(f"{'FAILED' if target.failures else 'ok':7} {target.name:32} {target.runs:6} runs {target.seconds:6.0f} s")
    if waiting := [target.name for target in chosen if not target.runs]:
        say(f"left out - the time was too short for: {' '.join(waiting)}")
    for failure in (failure for target in chosen for failure in target.failures):
        say(failure)
    failed = sum(bool(target.failures) for target in chosen)
    say(f"{len(chosen) - len(waiting) - failed} passed, {failed} failed")
    return int(failed > 0 or len(waiting) == len(chosen))
