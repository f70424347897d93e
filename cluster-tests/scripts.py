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


def e2e(command, runs="", name=None, **forms):
    add(f"e2e {command.split('/')[0]}", f"e2e/{command}", runs, name, **forms)


def upgrade(command, runs="", name=None, **more):
    add("e2e upgrade", f"upgrade/{command}", runs, name, **more)


def bench(name, command):
    add("perf", command, "bench alone", name)


# The clients of the first two time out after 3 s.
e2e("clients/send-receive", "short alone", short="java node")
e2e("clients/message-types", "alone", full="full")
e2e("clients/admin-api", "short")
e2e("clients/failed-calls")
e2e("clients/http2-conformance", "merge")
e2e("clients/large-bursts")
e2e("clients/large-bursts --proxy", name="large-bursts-proxy")
e2e("clients/mqadmin")
e2e("clients/mqadmin 4.9.8", "slow", "mqadmin-4.9.8")
e2e("clients/mqadmin 5.5.1 1", "slow", "mqadmin-one-node")
e2e("clients/proxies", full="node")

e2e("classic/examples", name="classic-examples", full="full")
e2e("classic/integrations", "slow", "classic-integrations")
e2e("differential/run", "merge brief", "differential", merge="one")
e2e("differential/run live", "slow", "differential-live")

e2e("messages/delay", "merge")
e2e("messages/export-import", "short merge", full="full")
e2e("messages/filters-priority-lite", "short", full="full")
e2e("messages/group-offsets", "short merge", full="full")
e2e("messages/purge", "short merge")
e2e("messages/retention", full="1200 50 4096")  # an hour
e2e("messages/search-and-dead-letters", "short merge")
e2e("messages/transactions", full="full")

e2e("tenancy/access-rules", "short merge")
e2e("tenancy/apply", "short merge", full="full")
e2e("tenancy/autoscale", "alone")  # Its load has to keep pace.
e2e("tenancy/billing", "short merge")
e2e("tenancy/classic-settings")
e2e("tenancy/growth", "brief")
e2e("tenancy/growth full", "slow alone", "growth-full")
e2e("tenancy/isolation", "short merge")
e2e("tenancy/lists", "short merge", full="full")
e2e("tenancy/quotas", "alone", full="full")  # Its load has to keep pace.
e2e("tenancy/scale-to-zero", "short")

e2e("operations/backup-restore", full="full")
e2e("operations/bucket", full="--full")
e2e("operations/bucket-backup", "slow")
e2e("operations/bucket-client")
e2e("operations/bucket-credentials", "slow")
e2e("operations/bucket-health", "slow")
e2e("operations/bucket-restore", "slow")
e2e("operations/bucket-small-disks", "slow alone")
e2e("operations/certificate-renewal")
e2e("operations/change-voters")
e2e("operations/console")
e2e("operations/console-api")
e2e("operations/console-pages", "brief")
e2e("operations/console-pages full", name="console-pages-all")
e2e("operations/console-scale", "alone")  # It prints times.
e2e("operations/console-scale instances", "alone", "console-instances")
e2e("operations/getting-started", "short merge")
e2e("operations/health", full="full")
e2e("operations/init-and-join", "merge")
e2e("operations/one-to-three", "short")
e2e("operations/replace-storage")
e2e("operations/scrub")
e2e("operations/secrets", "short merge")
e2e("operations/start-and-stop", "merge")

e2e("faults/bucket-damage", "slow")
e2e("faults/bucket-damage --other-bucket", "slow", "bucket-replaced")
e2e("faults/bucket-outage", full="--full")
e2e("faults/clock-jumps")
e2e("faults/damaged-files", full="full")
e2e("faults/full-disk-one-copy")
e2e("faults/full-disk-three-copies")
e2e("faults/one-voter-left")
e2e("faults/port-flood", "alone")  # It needs both cores.
e2e("faults/stale-storage-disk")
e2e("faults/storage-catch-up")
e2e("faults/two-copies-lost")
e2e("faults/voter-failures")

e2e("mirror/bad-input", "brief", "mirror-bad-input")
e2e("mirror/bad-input full", name="mirror-bad-input-all")
e2e("mirror/bad-input full 4.9.7", "slow", "mirror-bad-input-4.9")
e2e("mirror/commands", name="mirror-commands-apache")
e2e("mirror/detours", name="mirror-detours")
e2e("mirror/drained", name="mirror-drained")
e2e("mirror/drained 4.9.3", "slow", "mirror-drained-4.9.3")
e2e("mirror/migrate", name="mirror-migrate")
e2e("mirror/migrate full", "alone", "mirror-million")  # It needs both cores.
e2e("mirror/migrate full 4.9.7", "slow alone", "mirror-migrate-4.9")
e2e("mirror/standby", "brief", "mirror-standby")
e2e("mirror/standby full", "slow", "mirror-standby-full")
e2e("mirror/standby growth", name="mirror-standby-growth")
e2e("mirror/standby replicated", "brief", "mirror-standby-replicated")
e2e("mirror/standby replicated full", "slow", "mirror-standby-replicated-full")
e2e("mirror/target", name="mirror-target")

add("e2e tools", "../tools/api/tests/openapi", "short merge")
add("e2e tools", "../tools/tidectl/tests/commands", "merge")
add("e2e tools", "../tools/tidectl/tests/habits", "merge", full="full")
add("e2e tools", "../tools/tidectl/tests/mirror", "merge", "mirror-commands")
for mocked in ("packages", "processes", "setup", "tokens"):
    add("e2e tools", f"deploy/{mocked}", "merge")
add("e2e tools", "perf/production --smoke", "merge", "perf-smoke")

upgrade("cold", "merge", "upgrade-cold")
upgrade("interface", "merge")
upgrade("old_words", "merge", "old-words")
upgrade("outputs", "merge")
upgrade("run", "merge", "upgrade", merge="--sample 0")
# The next version is this source with a higher format, so that there is an upgrade even if the previous release has the same format.
upgrade("rolling @previous build-next/bin", "slow alone", builds="next")
upgrade(f"rolling {OLDEST}", "slow alone", "rolling-oldest")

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
add("chaos", "e2e/faults/failover")

for kind in ("systemd", "images", "dev-image", "compose", "provisioner", "fresh"):
    add("deploy", f"deploy/{kind}", "alone", f"deploy-{kind}")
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
bench("autoscale-timed", "e2e/tenancy/autoscale timed")
bench("ageing", "e2e/messages/ageing --judge")
