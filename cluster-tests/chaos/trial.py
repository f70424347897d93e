"""One scenario on one cluster: it starts the loads, measures each fault, and has the histories checked at the end."""

import collections
import contextlib
import json
import random
import re
import signal
import subprocess
import time
import traceback
from argparse import Namespace
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path

import play
import report
from churn_history import History
from churn_load import Churn
from classic_load import Classic
from cluster import Cluster, Shape
from cold_storage import Bucket
from faults import JAVA_AFTER_RESETS, Fault, kill
from lab import Failure, run, until
from loads import BUILT, CHURN, CLASSIC, ROOT, USUAL_CLASSIC, Generator, Official, Operators, Servers, background
from verdicts import ANY_NODE_S, GENERATOR, OFFICIAL_S, SHARD_LANE, Health, Says, Send, longest_gap, unreported_stalls

HOLD_S = 8  # long enough for a failover, and for health to call a stall critical
HEALTH_S = 20  # for health to name a cause
SETTLE_S = 100  # for health to be ok after a heal; a storage node that was full says so for another minute
SLOW_SEND_S = 1.5  # a send that takes so long shows a stall, in which other requests may have timed out
STALE_ROUTE_S = 60  # for so long after a fault, a classic client may use a route or a connection that no longer works
COLD_PART = 0.9  # of the cold bytes that the final read must fetch; some segments hold no message of the generator
LANES = {GENERATOR: 14, "official": 9, "classic-cpp": 8}


@dataclass
class Scenario:
    name: str
    about: str
    story: Callable[["Trial"], None]
    family: int = 0
    shape: Shape = Shape()
    needs: tuple[str, ...] = ("isolation",)  # also: old-bin, churn, bucket, or a controller of control groups
    short: tuple[str, ...] | None = None  # the official clients that it uses as a part of --short; None: it is no part of that
    is_long: bool = False  # it runs only by name
    is_calm: bool = False  # it injects no fault
    clients: tuple[str, ...] = ("java", "go", "python", *USUAL_CLASSIC)
    has_push: bool = False
    spare_computes: int = 0
    operator_period_s: float = 2  # 0: no metadata load
    starts_old: bool = False  # the cluster begins with the programs of --old-bin, if that is given
    afterwards: Callable[["Trial"], None] | None = None
    seed: int | None = None


@dataclass
class Window:
    """One fault. It lasts from `start` to `end`, and the cluster has recovered from it at `settled`."""

    start: float
    is_limit: bool = False  # only a limit is in effect, and every node works
    title: str = ""
    end: float = 0
    settled: float = 0
    gaps: dict[str, float] = field(default_factory=dict)
    gaps_after: dict[str, float] = field(default_factory=dict)


def check_history(path: Path, *flags: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ROOT / "build/bin/tide-check", "--clauses", *flags, path], capture_output=True, text=True, check=False)


def allow_hidden_attempts(path: Path, since: float) -> None:
    """A node that forwards a receive may lose the owner's answer in a fault, and still tell its client that no message came.

    That uses up an attempt, as a receive of unknown outcome does. So each group gets one such receive at the first fault.
    """
    groups = [json.loads(line) for line in re.findall(r'^\{"f": ?"group".*', path.read_text(), re.MULTILINE)]
    with path.open("a") as history:
        for group in groups:
            print(json.dumps({"f": "receive", "o": "info", "t0": int((since - 5) * 1e6), "group": group["group"]}), file=history)


def check_metadata(path: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run([BUILT / "linearizable", path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


class Trial:
    def __init__(self, scenario: Scenario, folder: Path, options: Namespace) -> None:
        self.scenario, self.folder, self.options, self.gates = scenario, folder, options, options.gates
        self.seed = scenario.seed if scenario.seed is not None else options.draws
        self.draw = random.Random(self.seed)
        programs = options.old_bin if scenario.starts_old and options.old_bin else options.bin
        self.cluster = Cluster(folder, options.bin, programs, scenario.shape, options.is_isolated, self.gates)
        self.languages = [name for name in scenario.clients if options.clients is None or name in options.clients]
        self.churn_clients = [name for name in self.languages if name in CHURN]
        self.languages = [name for name in self.languages if name not in CHURN]
        self.bucket: Bucket | None = None
        self.cleanup = contextlib.ExitStack()
        self.churn: Churn | None = None
        self.churn_histories: dict[str, History] = {}
        self.first_version = tuple(map(int, run(programs / "tidectl", "version").split()[1].split(".")))
        if self.first_version < (0, 16):  # with these versions, classic consumers can lose messages in a fault
            self.languages = [name for name in self.languages if name not in CLASSIC]
        self.clients = (GENERATOR, *self.languages)
        self.tolerated = r"upgrade\..*" if scenario.starts_old else ""  # findings that may remain after a heal
        self.official_s: dict[str, float] = {}  # the bounds of clients that cannot meet OFFICIAL_S in this scenario
        self.began = time.time()
        self.sends: list[Send] = []
        self.successes: dict[tuple[str, str], list[float]] = {}
        self.last_begun: dict[tuple[str, str], float] = {}  # when the latest successful send of each lane began
        self.samples: list[Health] = []
        self.windows: list[Window] = []
        self.verdicts: list[tuple[bool, str]] = []
        self.loads: dict[str, Generator | Official | Classic | Operators] = {}
        self.counts: collections.Counter[str] = collections.Counter()
        self.broken: collections.Counter[str] = collections.Counter()
        self.checked: list[str] = []

    def check(self, is_so: bool, what: str, evidence: object = "") -> bool:
        text = what + (f": {evidence}" if evidence and not is_so else "")
        self.verdicts.append((is_so, text))
        # The line ends within the same write, because several threads print verdicts.
        print(f"{'ok' if is_so else 'not ok'} - {self.scenario.name}: {text}\n", end="", flush=True)
        return is_so

    def happens(self, is_so: Callable[[], bool], seconds: float) -> bool:
        try:
            until("", is_so, seconds * self.gates)
        except Failure:
            return False
        return True

    # ---- observing ----

    def record(self, send: Send) -> None:
        self.sends.append(send)
        if not send.error:
            lane = (send.client, send.lane)
            self.last_begun[lane] = max(self.last_begun.get(lane, 0), send.t0)
            self.successes.setdefault(lane, []).append(send.t1)

    def watch_health(self) -> None:
        while True:
            t0, done = time.time(), self.cluster.tidectl("cluster", "health")
            try:
                said = json.loads(done.stdout)
            except ValueError:
                said = {"status": "no answer", "findings": [{"id": "error", "subject": "", "problem": done.stderr, "advice": ""}]}
            self.samples.append(Health(t0, time.time(), said["status"], said["findings"]))
            time.sleep(1.3)

    def was_disturbed(self, t0: float, t1: float) -> bool:
        return any(window.start <= t1 and (window.settled == 0 or t0 <= window.settled) for window in self.windows)

    # ---- judging a fault ----

    def bound_of(self, client: str, bound_s: float) -> float:
        return (bound_s if client == GENERATOR else self.official_s.get(client, OFFICIAL_S)) * self.gates

    def expect_resets(self) -> None:
        self.official_s = JAVA_AFTER_RESETS
        if isinstance(java := self.loads.get("java"), Official):
            java.reconnect_s = JAVA_AFTER_RESETS["java"]

    def await_sends(self, clients: tuple[str, ...], start: float, since: float, bound_s: float) -> dict[str, float]:
        """Waits until each lane of `clients` has sent after `since`, or has exceeded its bound. Returns the longest gaps since `start`."""
        def is_decided(lane: tuple[str, str]) -> bool:
            limit_s = self.bound_of(lane[0], bound_s)
            return self.last_begun[lane] >= since or time.time() - max(self.successes[lane][-1], start) > limit_s + 0.5

        while not all(is_decided(lane) for lane in self.successes if lane[0] in clients):
            time.sleep(0.1)
        end, gaps = time.time(), collections.defaultdict(float)
        for (client, _), times in self.successes.items():
            gaps[client] = max(gaps[client], longest_gap(list(times), start, end))
        return dict(gaps)

    def judge_gaps(self, gaps: dict[str, float], bound_s: float, when: str) -> None:
        bounds = {client: self.bound_of(client, bound_s) for client in gaps}
        self.check(all(gaps[client] <= bounds[client] for client in gaps), f"{when}: sends resume ("
                   + ", ".join(f"{client} {gaps[client]:.1f} s of {bounds[client]:g}" for client in sorted(gaps)) + ")")

    def expect_health(self, says: Says, when: str) -> None:
        since = time.time() - 2
        is_met = self.happens(lambda: self.samples[-1].t1 > since and says.is_met(self.samples[-1]), HEALTH_S)
        self.check(is_met, f"{when}: health says {says}", f"it says {self.samples[-1]}")

    def is_healthy(self, since: float) -> bool:
        sample = self.samples[-1] if self.samples else None
        return sample is not None and sample.t0 > since and sample.status != "no answer" and all(
            finding["severity"] == "info" or re.fullmatch(self.tolerated, finding["id"]) for finding in sample.findings)

    def await_health(self, when: str) -> None:
        since = time.time()
        if not self.happens(lambda: self.is_healthy(since) and all(node.is_ready() for node in self.cluster.nodes), SETTLE_S):
            unready = [node.name for node in self.cluster.nodes if not node.is_ready()]
            raise Failure(f"{when}: the cluster did not recover; health says {self.samples[-1]}; not ready: {unready}")

    @contextlib.contextmanager
    def fault(self, *faults: Fault, serves: bool | tuple[str, ...] = True, seconds: float = HOLD_S, bound_s: float = ANY_NODE_S,
              health: Says | None = None, changes: tuple[int, int] | None = None, limit: Fault | None = None,
              repair: Callable[[], object] | None = None) -> Iterator[Window]:
        """Injects the faults together, runs the body, holds them for `seconds` at least, and heals them.

        serves: a working set of nodes remains, so sends must resume during the fault; or the clients for which that holds.
            Sends must always resume after the heal.
        changes: how many elections and shard moves the fault may cause. repair: an operator's work after the heal.
        limit: a limit of the churn load. It is set before the faults and lifted after them, because that takes a working cluster.
        """
        if self.churn:
            self.churn.build_backlog()
        before = self.cluster.terms() if changes else (0, 0)
        window = Window(time.time(), is_limit=not faults)
        self.windows.append(window)
        with contextlib.ExitStack() as self.injected:
            for fault in [limit, *faults] if limit else faults:
                self.add(fault)
            if self.churn:
                self.injected.enter_context(self.churn.disturbed())
            held_until = time.time() + seconds
            yield window
            time.sleep(max(0, held_until - time.time()))
            if health:
                self.expect_health(health, window.title)
            served = self.clients if serves is True else serves or ()
            window.gaps = self.await_sends(served, window.start, time.time() - 1, bound_s)
            if served:
                self.judge_gaps({client: window.gaps[client] for client in served}, bound_s, window.title)
            if changes:
                self.judge_changes(before, changes, window.title)
            window.end = time.time()
        healed = time.time()
        self.await_sends(self.clients, healed, healed + 1, ANY_NODE_S)
        try:
            if repair:
                repair()
            self.await_health(f"after {window.title}")
        finally:
            window.gaps_after = self.await_sends(self.clients, healed, time.time() - 1, ANY_NODE_S)
            self.judge_gaps(window.gaps_after, ANY_NODE_S, f"after {window.title}")
            window.settled = time.time()

    def add(self, fault: Fault) -> None:
        """Adds a fault to those that are in effect. All are healed together."""
        window, title = self.windows[-1], self.injected.enter_context(fault)
        window.title += f" and {title}" if window.title else title

    def suffer(self, *faults: Fault, **expectations: object) -> Window:
        with self.fault(*faults, **expectations) as window:
            return window

    def judge_changes(self, before: tuple[int, int], allowed: tuple[int, int], when: str) -> None:
        elections, moves = (now - then for now, then in zip(self.cluster.terms(), before, strict=True))
        what = f"{when}: {elections} elections of {allowed[0]} allowed, {moves} shard moves of {allowed[1]} allowed"
        if self.gates == 1:
            self.check(elections <= allowed[0] and moves <= allowed[1], what)
        else:  # a shared machine can stall any process for long enough to cause a failover
            print(f"# {self.scenario.name}: {what}; only judged with TIDE_GATES=1", flush=True)

    # ---- the whole trial ----

    def begin(self) -> None:
        self.cluster.create()
        background(self.watch_health)
        self.await_health("at the start")
        computes = self.scenario.shape.compute + self.scenario.spare_computes
        self.loads[GENERATOR] = Generator(self.cluster, computes, self.options.pace, self.record)
        servers = Servers(self.cluster, self.was_disturbed)
        starts = [lambda name=name: Classic(name, servers, self.record) if name in CLASSIC
                  else Official(name, servers, self.scenario.has_push, self.record) for name in self.languages]
        self.loads |= zip(self.languages, play.together(*starts) if starts else [], strict=True)
        if self.scenario.operator_period_s:
            self.loads["metadata"] = Operators(self.cluster, self.seed, self.scenario.operator_period_s)
        lanes = sum(LANES.get(name, LANES["official"]) for name in self.clients)
        until("every lane has sent a message", lambda: len(self.successes) == lanes, 60 * self.gates)
        time.sleep(2)

    def start_churn(self) -> None:
        if self.churn_clients and not self.churn:
            self.churn = Churn(self.churn_clients, self.cluster)

    def attach_bucket(self) -> Bucket:
        self.bucket = self.bucket or Bucket(self.cluster, self.cleanup)
        return self.bucket

    def make_history_cold(self) -> None:
        """The first kill seals every segment. The second one empties every cache, after the disks have dropped those segments."""
        if self.bucket:
            self.suffer(kill(*self.cluster.of("compute")), serves=False, seconds=0)
            for load in self.loads.values():
                if isinstance(load, Official):  # An unchecked transaction keeps all later blocks of its shard on the disks.
                    load.replace_producer()
            self.bucket.await_cold()
            self.suffer(kill(*self.cluster.of("compute"), *self.cluster.of("storage")), serves=False, seconds=0)

    def judge_final_read(self, bucket: Bucket) -> None:
        read, cold = bucket.final_read(self.loads[GENERATOR].history)
        self.check(read > cold * COLD_PART, f"the final read comes from the bucket (objects with {read:,} of {cold:,} cold bytes)")
        self.check(self.happens(lambda: not self.cluster.ask("bucket", "status")["damaged"], SETTLE_S), "no object counts as damaged")

    def judge_churn(self, churn: Churn) -> None:
        ended = time.time()
        churn.finish()
        troubles = [(window.start, (window.settled or time.time()) + STALE_ROUTE_S) for window in self.windows if not window.is_limit]
        troubles.append((ended, time.time()))  # no send shows the stalls of this period
        troubles += [(send.t0, send.t1 + SLOW_SEND_S) for load in (self, *churn.applications) for send in load.sends
                     if send.t1 - send.t0 > SLOW_SEND_S]
        self.churn_histories = churn.histories(troubles)
        for application in churn.applications:
            failures, complaints = [], collections.defaultdict(list)
            for history in (self.churn_histories[group.name] for group in application.groups):
                (self.folder / f"{history.group}.json").write_text(json.dumps(vars(history)))
                self.counts["operations"] += len(history.calls)
                failures += [call.at for call in history.calls if not call.succeeded]
                for clause, body, what in history.violations():
                    self.broken[clause] += 1
                    complaints[f"{what} in {history.group}"].append(body)
            self.counts.update(operations=len(application.sent), acknowledged=sum(application.sent.values()))
            during = [sum(any(window.start < at < window.end for window in self.windows) for at in times)
                      for times in (application.joins, application.leaves.values(), failures)]
            self.check(all(during), "{}: {} joins, {} leaves and {} failures happened during faults".format(application.name, *during))
            self.check(not complaints, f"{application.name}: each message is handled or a dead letter, and no retry multiplies",
                       "; ".join(f"{len(bodies)} {what}, such as {bodies[0]}" for what, bodies in complaints.items()))

    def judge_load(self, name: str) -> None:
        paths = self.loads[name].finish()
        count = sum(path.read_bytes().count(b"\n") for path in paths)  # first, because the other loads are counted in parallel
        self.counts["operations"] += count
        if name == "metadata":
            done = check_metadata(paths[0])
            self.broken["metadata"] += done.returncode != 0
            self.check(done.returncode == 0, "metadata operations are linearizable", done.stdout.strip())
        else:
            for path in paths if self.windows and not self.scenario.is_calm else []:
                allow_hidden_attempts(path, self.windows[0].start)
            # Versions before 0.13 deliver overdue messages in any order.
            flags = ["--any-delay-order"] if self.first_version < (0, 13) else []
            results = [check_history(path, *flags, *["--proof", "100"] * (name == GENERATOR)) for path in paths]
            said = "".join(done.stdout + done.stderr for done in results)
            for clause, count in re.findall(r"^broken (C\d+) (\d+)", said, re.MULTILINE):
                self.broken[clause] += int(count)
            stored = sum(map(int, re.findall(r"^sends=\d+ ok=(\d+)", said, re.MULTILINE)))
            self.counts["acknowledged"] += stored
            complaints = [line for line in said.splitlines() if not line.startswith("sends=")]
            self.check(all(done.returncode == 0 for done in results), f"{name}: nothing is lost, phantom, early or out of order",
                       "; ".join(sorted(complaints, key=lambda line: not line.startswith("broken"))[:8]))
        self.checked.append(name)

    def finish(self) -> None:
        ended = time.time()
        shards = {lane: [*times, ended] for (_, lane), times in self.successes.items() if lane.startswith(SHARD_LANE)}
        stalls = unreported_stalls([sample for sample in self.samples if sample.t1 < ended], shards, self.gates)
        self.check(not stalls, "health is critical whenever a shard takes no writes",
                   stalls and f"{stalls[0][0]} stalled at {stalls[0][1].t0 - self.began:.0f} s, and health said {stalls[0][1]}")
        judges = [lambda name=name: self.judge_load(name) for name in self.loads]
        judges += [lambda: self.judge_churn(self.churn)] * bool(self.churn)
        if self.bucket:
            self.bucket.begin_final_read()
        play.together(*(lambda judge=judge: self.guarded(judge) for judge in judges))
        if self.bucket:
            self.guarded(lambda: self.judge_final_read(self.bucket))
        crashes = [f"{node} by {signal.Signals(-ending.code).name}" for node in self.cluster.nodes + self.cluster.retired
                   for ending in node.exits if ending.code < 0 and -ending.code not in (signal.SIGKILL, signal.SIGTERM)]
        self.check(not crashes, "no node crashed", dict(collections.Counter(crashes)))
        if self.scenario.afterwards:
            self.scenario.afterwards(self)

    def guarded(self, step: Callable[[], None]) -> bool:
        try:
            step()
            return True
        except (Failure, play.Stuck) as failure:
            return self.check(False, str(failure))
        except Exception:
            return self.check(False, "the test itself failed", traceback.format_exc())

    def run(self) -> None:
        if self.guarded(self.begin):
            self.guarded(lambda: self.scenario.story(self))
            self.guarded(self.make_history_cold)
            self.guarded(self.finish)
        self.cleanup.close()
        if self.options.keep:
            self.cluster.keep_data()
        (self.folder / "health.jsonl").write_text("".join(json.dumps(sample._asdict()) + "\n" for sample in self.samples))
        (self.folder / "sends.jsonl").write_text("".join(json.dumps(send) + "\n" for send in self.sends))
        result = {
            "name": self.scenario.name, "about": self.scenario.about, "family": self.scenario.family, "seed": self.seed,
            "began": self.began, "ended": time.time(), "verdicts": self.verdicts, "counts": self.counts, "broken": self.broken,
            "checked": self.checked, "windows": [asdict(window) for window in self.windows], "health": list(self.samples),
            "exits": [(node.name, ending.at, ending.code) for node in self.cluster.nodes + self.cluster.retired for ending in node.exits],
        } | report.summarize(list(self.sends))
        (self.folder / "result.json").write_text(json.dumps(result))
