"""What must hold in the run of test_retention.py. Each check yields its complaints."""
from collections.abc import Callable, Iterable
from typing import NamedTuple

INDEX_BYTES_MAX = 64 << 20
JOURNAL_FACTOR = 1.3  # A disk may hold this multiple of the last retention's writes, and SPARE_VOLUMES.
SPARE_VOLUMES = 4
BACK_MS = 10000  # After a full disk, a node returns one free volume every half second.
STEPS_MS = 4000  # Trims and returned volumes follow the retention in steps of a second or two.
SPACE_VOLUMES = 2  # A full disk has less space than this. A volume may just have been returned to it.
GROWTH_FACTOR, GROWTH_SPARE = 1.3, 16  # Volumes and segments may grow, because other nodes take the shares of the two with faults.
FAULT_MS = 10000  # A stalled replica may hold up its shard for replica-trouble, which is 5 s here, and for the roll.
SLACK_MS = 2000  # The clocks of the clients and of the cluster may differ by this much.
METRICS = ("commit_bytes_total", "journal_bytes", "index_bytes", "volumes_count", "segments_count", "free_bytes", "disk_failed")


class Sample(NamedTuple):
    """The fields after the time are the METRICS of a storage node."""
    node: str
    at_ms: int
    written: int
    journal: int
    index: int
    volumes: int
    segments: int
    free: int
    is_failed: int


class Fault(NamedTuple):
    node: str
    begin_ms: int
    end_ms: int


class Run(NamedTuple):
    retention_ms: int
    volume_bytes: int
    begin_ms: int  # The clients send from begin_ms to end_ms.
    end_ms: int
    full: Fault
    failed: Fault
    samples: list[Sample]
    history: Callable[[str], Iterable[tuple[str, int, int]]]  # yields the lines of clients/go/retention, for TOPIC.sent or TOPIC.got

    def times(self, name, wanted):
        """Returns the time of each message's first line of that kind."""
        found = {}
        for what, number, at_ms in self.history(name):
            if what == wanted:
                found.setdefault(number, at_ms)
        return found


def faults(run):
    """Without the faults, the other checks prove little."""
    full, failed = ([sample for sample in run.samples if sample.node == fault.node and fault.begin_ms <= sample.at_ms <= fault.end_ms]
                    for fault in (run.full, run.failed))
    for fault, seen in ((run.full, [sample.free < SPACE_VOLUMES * run.volume_bytes for sample in full]),
                        (run.failed, [sample.is_failed for sample in failed])):
        if not seen or sum(seen) < 0.8 * len(seen):
            yield f"only {sum(seen)} of {len(seen)} samples show {fault}"
    # The node may go on in volumes that the retention frees, and refuse nothing. But it gets no further volumes.
    if any(sample.journal - full[0].journal > run.volume_bytes for sample in full):
        yield "the full disk had space for more than a volume"


def sends(run):
    """A client may give up a send, after its own retries, only at the beginning of a fault."""
    count = 0
    for name in ("busy.sent", "quiet.sent", "still.sent"):
        for what, number, at_ms in run.history(name):
            count += what == "sent"
            if what == "refused" and not any(0 <= at_ms - fault.begin_ms < FAULT_MS for fault in (run.full, run.failed)):
                yield f"{name}: {number} was refused after {at_ms - run.begin_ms} ms"
    if count < 100:
        yield f"only {count} messages were sent"


def index(run):
    yield from (f"the index is too large in {sample}" for sample in run.samples if sample.index > INDEX_BYTES_MAX)


def growth(run):
    """Compares the most that all nodes had together in the second retention with the most in each later one."""
    for what in ("volumes", "segments"):
        most, last = {}, {}
        for sample in run.samples:
            last[sample.node] = getattr(sample, what)
            number = (sample.at_ms - run.begin_ms) // run.retention_ms
            if number >= 1 and sample.at_ms < run.end_ms:
                most[number] = max(most.get(number, 0), sum(last.values()))
        peaks = list(most.values())
        print(f"{what} from the second retention on: {peaks}")
        if len(peaks) < 2:
            yield "fewer than three retentions have passed"
        elif max(peaks[1:]) > GROWTH_FACTOR * peaks[0] + GROWTH_SPARE:
            yield f"the {what} grow: {peaks}"


def disk(run):
    """Applies from the second retention on. A failed disk can free nothing, and a full one returns its space only afterwards."""
    recovered_ms = run.full.end_ms + run.retention_ms / 10 + BACK_MS
    for node in sorted({sample.node for sample in run.samples}):
        own, before = [sample for sample in run.samples if sample.node == node], 0
        end_ms = run.failed.begin_ms if node == run.failed.node else run.end_ms
        for sample in own:
            while own[before + 1].at_ms <= sample.at_ms - run.retention_ms - STEPS_MS:
                before += 1
            is_full = node == run.full.node and run.full.begin_ms <= sample.at_ms < recovered_ms
            allowed = JOURNAL_FACTOR * (sample.written - own[before].written) + SPARE_VOLUMES * run.volume_bytes
            if run.begin_ms + run.retention_ms <= sample.at_ms < end_ms and not is_full and sample.journal > allowed:
                yield f"{node} has {sample.journal >> 20} MiB after {sample.at_ms - run.begin_ms} ms, and may have {int(allowed) >> 20}"


def bodies(run):
    for name in ("busy.got", "quiet.got", "still.got"):
        yield from (f"{name}: {number} has other bytes" for number in run.times(name, "broken"))


def busy(run):
    """The busy shard is read while it is written, so each message must arrive."""
    got = run.times("busy.got", "got").keys()
    print(f"busy: {len(got)} received")
    yield from (f"{number} was never received" for what, number, _ in run.history("busy.sent") if what == "sent" and number not in got)
    yield from (f"{number} was never sent" for number in got - run.times("busy.sent", "send").keys())


def quiet(run):
    """The other shards are read at the end. They must have all that is younger than the retention, and nothing that is older."""
    for name in ("quiet", "still"):
        asked, sent, got = run.times(f"{name}.sent", "send"), run.times(f"{name}.sent", "sent"), run.times(f"{name}.got", "got")
        end_ms = max(got.values(), default=run.end_ms)
        young = [number for number in sent if asked[number] > end_ms - run.retention_ms + SLACK_MS]
        print(f"{name}: {len(sent)} sent, {len(young)} young, {len(got)} received")
        yield from (f"{name}: {number} is gone after {end_ms - asked[number]} ms" for number in young if number not in got)
        yield from (f"{name}: {number} was delivered after {got[number] - sent[number]} ms" for number in got.keys() & sent.keys()
                    if got[number] - sent[number] > run.retention_ms + SLACK_MS)
        if len(sent) < 20 or len(sent) == len(got):
            yield f"{name}: no message was old"
        if name == "quiet" and not young:
            yield f"{name}: no message was young"


def judge(run):
    """Returns the first complaints of each check that has some, by the check's name."""
    return {check.__name__: found[:10] for check in (faults, sends, index, growth, disk, bodies, busy, quiet) if (found := [*check(run)])}
