"""The scripts that pytest runs as one test each, and the runs that have them. A new test uses the harness instead (README.md).

A script is in the full run, and runs when its subject is named. `runs` holds the markers that change this (pyproject.toml).
In a command, @previous stands for the programs of the previous release, and @COMMIT for those of that commit (upgrade/release).
"""
import os
from typing import NamedTuple

OLDEST = "@6035855"  # 0.15.0


class Script(NamedTuple):
    name: str
    command: str  # relative to this folder
    runs: str
    subjects: tuple[str, ...]
    forms: dict[str, str]  # the arguments that a run adds
    builds: str


SCRIPTS: list[Script] = []


def add(subjects, command, runs="", name=None, builds="", **forms):
    SCRIPTS.append(Script(name or command.split()[0].rsplit("/", 1)[1], command, runs, tuple(subjects.split()), forms, builds))


def bench(name, command):
    add("perf", command, "bench alone", name)


add("e2e tools", "../tools/api/tests/openapi", "short merge")
add("e2e tools", "../tools/tidectl/tests/commands", "merge")
add("e2e tools", "../tools/tidectl/tests/habits", "merge", full="full")
add("e2e tools", "../tools/tidectl/tests/mirror", "merge", "mirror-commands")
for mocked in ("packages", "processes", "setup", "tokens"):
    add("e2e tools", f"deploy/{mocked}", "merge")
add("e2e tools", "perf/production --smoke", "merge", "perf-smoke")

add("e2e hosts", "hosts/five", "alone", "hosts")
add("e2e hosts", "hosts/five life build-next", "slow alone", "hosts-life", builds="next")
for page in ("repair", "restore", "zones"):
    add("e2e hosts", f"hosts/{page}", "slow alone", f"hosts-{page}")

add("chaos", "chaos/run --short", "brief", "chaos")
add("chaos", "chaos/run --old-bin @previous", "brief alone", "chaos-all")
add("chaos", "chaos/run kill --clients none --pace 0.5", "merge brief", "chaos-kill")
for part in range(1, 9):
    add("chaos", f"chaos/run --old-bin @previous --part {part}", "slow alone", f"chaos-part-{part}")
add("chaos", f"chaos/run upgrade --old-bin {OLDEST}", "slow alone", "chaos-upgrade-oldest")
add("chaos", "chaos/run --old-bin @previous --seed 1", "slow alone", "chaos-drawn")
add("chaos", "chaos/run full-load", "slow alone", "chaos-load")
add("chaos", "chaos/gaps", "slow alone")
add("chaos", "chaos/soak", full="100 400000")  # 100 kills under 400,000 messages

for kind in ("systemd", "images", "dev-image", "compose", "provisioner"):
    add("deploy", f"deploy/{kind}", "alone", f"deploy-{kind}")
for suite in ("bookworm", "trixie"):
    add("deploy", f"deploy/fresh {suite}", "alone", f"deploy-fresh/{suite}")
for processor in ("amd64", "arm64"):
    add("deploy", f"deploy/portable {processor}", "alone", f"deploy-portable-{processor}")

bench("perf-regression/production", "perf/production --no-peer --before @previous --rounds 7 --warmup 20 --seconds 10")
bench("perf-regression/sends", "perf/run --no-peer --before @previous --rounds 7 --shapes 8x8,8x128,receive --seconds 3 --warmup 1")
bench("perf-sparse", "perf/sparse --judge --before @previous")
for kind in ("production", "timers", "start", "size", "queues", "backlog", "turns", "drain", "fifo", "neighbour", "grown", "search",
             "bucket", "kept"):
    bench(f"perf-{kind}", f"perf/{kind} --judge")
bench("perf-restart", f"perf/restart --judge --gb {os.environ.get('TIDE_RESTART_GB', 20)}")
bench("perf-tenants", "perf/tenants --judge")
bench("perf-mirror", "perf/mirror full")
