"""Watches and judges the run over three retentions (cluster-tests/e2e/messages/retention).

usage: judge.py watch SAMPLES.TSV STOPFILE SECONDS NODE=HOST:PORT...
       judge.py judge FOLDER RETENTION_S VOLUME_BYTES
       judge.py selftest

FOLDER holds samples.tsv (a line for each look at a storage node), faults.tsv (`NODE WHAT BEGIN_MS END_MS`, WHAT is full or failed;
a line `- run BEGIN_MS END_MS` says from when to when was sent), and the histories of clients/go/retention: of the busy shard `busy.sent` and
`busy.got`, received at once; of the quiet ones `quiet.sent` and `still.sent`, received at the end by groups that never were there
before: `quiet.got`, `still.got`.
"""
import os
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import NamedTuple

INDEX_BYTES_MAX = 64 << 20
JOURNAL_FACTOR = 1.3  # of what was written within the last retention
SPARE_VOLUMES = 4
BACK_MS = 10000  # after a full disk: a free volume goes back every half second
STEPS_MS = 4000  # trims, and free volumes that go back, follow the retention in steps of a second or two
SPACE_VOLUMES = 2  # on a full disk at most: one may have gone back to it just then; the node keeps more than that in reserve
GROWTH_FACTOR = 1.3  # of volumes and segments, from one retention to the next: other nodes have the shares of two that are gone
GROWTH_SPARE = 16
FAULT_MS = 10000  # so long a replica that does not follow may hold up a shard: replica-trouble, which is 5 s here, and the roll
SLACK_MS = 2000  # between the clocks of clients and cluster
METRICS = ("commit_bytes_total", "journal_bytes", "index_bytes", "volumes_count", "segments_count", "free_bytes", "disk_full", "disk_failed")


class Sample(NamedTuple):
    node: str
    at_ms: int
    written: int
    journal: int
    index: int
    volumes: int
    segments: int
    free: int
    is_full: int
    is_failed: int


class Fault(NamedTuple):
    node: str
    what: str
    begin_ms: int
    end_ms: int


class Line(NamedTuple):
    what: str
    number: int
    at_ms: int


# ---- watching ----

def look(node: str, address: str) -> Sample | None:
    """None: it does not answer now."""
    try:
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=5) as answer:
            lines = answer.read().decode().splitlines()
    except OSError:
        return None
    values = dict(line.rsplit(" ", 1) for line in lines if line.startswith("tidemq_storage_"))
    return Sample(node, int(time.time() * 1000), *(int(float(values["tidemq_storage_" + name])) for name in METRICS))


def watch(path: str, stop: str, seconds: str, *nodes: str) -> None:
    with open(path, "w", encoding="utf-8") as out:
        while not os.path.exists(stop):
            for name, _, address in (node.partition("=") for node in nodes):
                sample = look(name, address)
                if sample:
                    print(*sample, sep="\t", file=out, flush=True)
            time.sleep(float(seconds))


# ---- judging ----

class Run(NamedTuple):
    folder: str
    retention_ms: int
    volume_bytes: int
    begin_ms: int
    end_ms: int
    samples: list[Sample]
    faults: list[Fault]

    def history(self, name: str) -> Iterator[Line]:
        with open(os.path.join(self.folder, name), encoding="utf-8") as lines:
            for line in lines:
                what, number, at_ms = line.split(maxsplit=3)[:3]
                yield Line(what, int(number), int(at_ms))

    def failed_ms(self, node: str) -> float:
        return min((fault.begin_ms for fault in self.faults if fault.node == node and fault.what == "failed"), default=float("inf"))


def load(folder: str, retention_s: float, volume_bytes: int) -> Run:
    def rows(name: str) -> list[list[str]]:
        with open(os.path.join(folder, name), encoding="utf-8") as lines:
            return [line.split() for line in lines]
    samples = [Sample(row[0], *map(int, row[1:])) for row in rows("samples.tsv")]
    faults = [Fault(row[0], row[1], int(row[2]), int(row[3])) for row in rows("faults.tsv")]
    run = next(fault for fault in faults if fault.what == "run")
    return Run(folder, int(retention_s * 1000), volume_bytes, run.begin_ms, run.end_ms, samples, [fault for fault in faults if fault != run])


Verdict = tuple[list[str], str]  # complaints, and a figure to print


def sends(run: Run) -> Verdict:
    """Refused is what the client gave up, after its own tries: only where a fault begins."""
    count, complaints, excused = 0, [], 0
    for name in ("busy.sent", "quiet.sent", "still.sent"):
        for line in run.history(name):
            count += line.what == "sent"
            if line.what != "refused":
                continue
            if any(fault.begin_ms <= line.at_ms < fault.begin_ms + FAULT_MS for fault in run.faults):
                excused += 1
            else:
                complaints.append(f"{name}: {line.number} was refused {(line.at_ms - run.begin_ms) / 1000:.1f} s after the begin")
    return complaints or ([] if count >= 100 else ["no proof"]), f"{count} sent, {excused} failed when a fault began"


def index(run: Run) -> Verdict:
    most = max(run.samples, key=lambda sample: sample.index)
    return ([f"{most.node}: {most.index} bytes"] if most.index > INDEX_BYTES_MAX else []), f"at most {most.index >> 10} KiB"


def faults(run: Run) -> Verdict:
    """They were there: without them the rest says little."""
    complaints = []
    for fault in run.faults:
        during = [sample for sample in run.samples if sample.node == fault.node and fault.begin_ms <= sample.at_ms <= fault.end_ms]
        seen = sum(sample.free < SPACE_VOLUMES * run.volume_bytes if fault.what == "full" else sample.is_failed for sample in during)
        if seen < 0.8 * len(during) or not during:
            complaints.append(f"{fault.node} was {fault.what} in {seen} of {len(during)} looks")
        # It may go on in volumes that retention frees, and refuse nothing: but it gets no more of them.
        grown = max(sample.journal for sample in during) - during[0].journal if during else 0
        if fault.what == "full" and grown > run.volume_bytes:
            complaints.append(f"{fault.node} had space for {grown >> 20} MiB more")
    return complaints, ", ".join(f"{fault.node} {fault.what} for {(fault.end_ms - fault.begin_ms) // 1000} s" for fault in run.faults)


def growth(run: Run) -> Verdict:
    """The most that all nodes together had in the second retention, and in each later one."""
    complaints, figures = [], []
    for what in ("volumes", "segments"):
        most: dict[int, int] = {}
        last: dict[str, int] = {}
        for sample in run.samples:
            last[sample.node] = getattr(sample, what)
            if sample.at_ms < run.end_ms:
                number = (sample.at_ms - run.begin_ms) // run.retention_ms
                most[number] = max(most.get(number, 0), sum(last.values()))
        later = [most[number] for number in sorted(most) if number >= 1]
        figures.append(f"{what} {' '.join(str(most[number]) for number in sorted(most))}")
        if len(later) < 2:
            complaints.append("no proof: fewer than three retentions")
        elif max(later[1:]) > GROWTH_FACTOR * later[0] + GROWTH_SPARE:
            complaints.append(f"{what} grow: {later}")
    return complaints, ", ".join(figures)


def disk(run: Run) -> Verdict:
    """From the second retention on, as long as something is sent. A disk that failed can free nothing; while one is full, its node keeps
    what it has, and gives back what it does not need soon after."""
    complaints, worst, most = [], 0.0, 0.0
    for node in sorted({sample.node for sample in run.samples}):
        mine = [sample for sample in run.samples if sample.node == node]
        full = [(fault.begin_ms, fault.end_ms + run.retention_ms / 10 + BACK_MS) for fault in run.faults if fault.node == node and fault.what == "full"]
        before = 0
        for sample in mine:
            while mine[before + 1].at_ms <= sample.at_ms - run.retention_ms - STEPS_MS:
                before += 1
            if sample.at_ms < run.begin_ms + run.retention_ms or sample.at_ms >= min(run.failed_ms(node), run.end_ms):
                continue
            if any(begin_ms <= sample.at_ms < end_ms for begin_ms, end_ms in full):
                continue
            allowed = JOURNAL_FACTOR * (sample.written - mine[before].written) + SPARE_VOLUMES * run.volume_bytes
            worst, most = max(worst, sample.journal / allowed), max(most, sample.written / allowed)
            if sample.journal > allowed:
                complaints.append(f"{node} has {sample.journal >> 20} MiB {(sample.at_ms - run.begin_ms) / 1000:.0f} s after the begin, "
                                  f"allowed are {int(allowed) >> 20}")
    return complaints, f"at most {worst:.0%} of that, when {most:.0%} had been written"


def busy(run: Run) -> Verdict:
    """Received as it comes: each message, with its bytes."""
    sent = {line.number for line in run.history("busy.sent") if line.what == "sent"}
    asked = {line.number for line in run.history("busy.sent") if line.what == "send"}
    got, complaints = set(), []
    for line in run.history("busy.got"):
        if line.what == "broken":
            complaints.append(f"{line.number} has other bytes")
        elif line.what == "got":
            got.add(line.number)
    complaints += [f"{number} was never received" for number in sorted(sent - got)]
    complaints += [f"{number} was never sent" for number in sorted(got - asked)]
    return complaints, f"{len(sent)} messages"


def quiet(run: Run, name: str) -> Verdict:
    """Read at the end: all that is younger than the retention, and nothing that is older."""
    sent = {line.number: line.at_ms for line in run.history(name + ".sent") if line.what == "sent"}
    asked = {line.number: line.at_ms for line in run.history(name + ".sent") if line.what == "send"}
    got, complaints = {}, []
    for line in run.history(name + ".got"):
        if line.what == "broken":
            complaints.append(f"{line.number} has other bytes")
        elif line.what == "got":
            got.setdefault(line.number, line.at_ms)
    end_ms = max(got.values(), default=run.end_ms)
    young = [number for number, at_ms in asked.items() if number in sent and at_ms > end_ms - run.retention_ms + SLACK_MS]
    complaints += [f"{number} is {(end_ms - asked[number]) / 1000:.0f} s old and gone" for number in young if number not in got]
    for number, at_ms in got.items():
        age_ms = at_ms - sent.get(number, at_ms)
        if age_ms > run.retention_ms + SLACK_MS:
            complaints.append(f"{number} was given {age_ms / 1000:.0f} s after it was sent")
    if len(sent) < 20 or len(sent) == len(got):
        complaints.append("no proof: nothing was old")
    if name == "quiet" and not young:
        complaints.append("no proof: nothing was young any more")
    return complaints, f"{len(sent)} sent, {len(young)} young, {len(got)} received"


CHECKS: dict[str, Callable[[Run], Verdict]] = {
    "the faults were there": faults,
    "no send was refused beyond a fault's begin": sends,
    "the index takes 64 MiB of a storage node at most": index,
    "volumes and segments do not grow from one retention to the next": growth,
    "a disk holds 1.3 times what was written within the last retention, and four volumes": disk,
    "busy shard: each message is received whole": busy,
    "quiet shards: what is younger than the retention is there, whole, and nothing else": lambda run: quiet(run, "quiet"),
    "shards that nobody wrote to since: the same": lambda run: quiet(run, "still"),
}


def judge(run: Run) -> dict[str, Verdict]:
    return {name: check(run) for name, check in CHECKS.items()}


# ---- the judge is judged ----

def sound(folder: str) -> dict[str, list[str]]:
    """Three retentions of 100 s, one node; two MiB a second."""
    files = {"faults.tsv": ["- run 0 300000", "a full 100000 200000", "b failed 250000 300000"], "samples.tsv": []}
    for second in range(301):
        for node in "ab":
            is_full, is_failed = int(node == "a" and 100 <= second <= 200), int(node == "b" and second >= 250)
            files["samples.tsv"].append(f"{node} {second * 1000} {second << 21} {min(second, 100) << 21} 1000 {min(second, 100)} 20 {int(not is_full) << 30} "
                                        f"{is_full} {is_failed}")
    for name in ("busy", "quiet", "still"):
        times = range(0, 100000 if name == "still" else 300000, 1000)
        files[name + ".sent"] = [f"{what} {at // 1000} {at}" for at in times for what in ("send", "sent")]
        files[name + ".got"] = [f"got {at // 1000} {at if name == 'busy' else 300000}" for at in times if name == "busy" or at > 200000]
    return files


def selftest() -> int:
    names = list(CHECKS)
    breaks: dict[str, tuple[int, str, Callable[[list[str]], list[str]]]] = {
        "a disk that was not full": (0, "samples.tsv", lambda rows: [row.replace(" 0 1 0", " 1073741824 1 0") for row in rows]),
        "one that had space for more": (0, "samples.tsv", lambda rows: [" ".join([*row.split()[:3], row.split()[2], *row.split()[4:]]) if " 0 1 0" in row else row
                                                                       for row in rows]),
        "a disk that did not fail": (0, "samples.tsv", lambda rows: [row[:-1] + "0" for row in rows]),
        "a refusal out of the blue": (1, "busy.sent", lambda rows: rows + ["refused 7 90000 storage is full"]),
        "a refusal long after a fault began": (1, "quiet.sent", lambda rows: rows + ["refused 7 140000 storage is full"]),
        "an index that is too large": (2, "samples.tsv", lambda rows: [row.replace(" 1000 ", f" {65 << 20} ") for row in rows]),
        "segments that stay": (3, "samples.tsv", lambda rows: [row.replace(" 20 ", f" {int(row.split()[1]) // 1000} ") for row in rows]),
        "volumes that stay": (4, "samples.tsv", lambda rows: [" ".join([*row.split()[:3], row.split()[2], *row.split()[4:]]) for row in rows]),
        "a message that was lost": (5, "busy.got", lambda rows: rows[1:]),
        "other bytes": (5, "busy.got", lambda rows: rows + ["broken 9 9000"]),
        "an invented message": (5, "busy.got", lambda rows: rows + ["got 999 9000"]),
        "sends that ended too early": (6, "quiet.sent", lambda rows: rows[:200]),
        "a young message that is gone": (6, "quiet.got", lambda rows: rows[:-1]),
        "an old one that is given": (6, "quiet.got", lambda rows: rows + ["got 150 300000"]),
        "an old one in a shard without sends": (7, "still.got", lambda rows: ["got 50 300000"]),
    }
    failed = 0
    with tempfile.TemporaryDirectory() as folder:
        def found(files: dict[str, list[str]]) -> list[str]:
            for name, rows in files.items():
                with open(os.path.join(folder, name), "w", encoding="utf-8") as out:
                    out.write("".join(row + "\n" for row in rows))
            return [name for name, (complaints, _) in judge(load(folder, 100, 4 << 20)).items() if complaints]
        for what, (check, name, change) in {"a sound run": (-1, "busy.got", list), **breaks}.items():
            files = sound(folder)
            files[name] = change(files[name])
            seen = found(files)
            if (check < 0 and seen) or (check >= 0 and names[check] not in seen):
                failed += 1
                print(f"not ok - selftest: {what}: {seen}")
    print(f"{len(breaks) + 1 - failed} passed, {failed} failed")
    return int(failed > 0)


def main(words: list[str]) -> int:
    if words[0] == "watch":
        watch(*words[1:])
        return 0
    if words[0] == "selftest":
        return selftest()
    verdicts = judge(load(words[1], float(words[2]), int(words[3])))
    for name, (complaints, figure) in verdicts.items():
        print(f"{'not ok' if complaints else 'ok'} - {name}: {figure}")
        for complaint in complaints[:10]:
            print(f"    {complaint}")
        if len(complaints) > 10:
            print(f"    ... {len(complaints)} in all")
    return sum(1 for complaints, _ in verdicts.values() if complaints)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
