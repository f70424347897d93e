"""The judges of time and of `cluster health`. They are pure functions of what a trial recorded. Times are in seconds."""

import itertools
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

GENERATOR = "generator"
SHARD_LANE = "priority-"  # the generator has one such lane for each shard
ANY_NODE_S, OFFICIAL_S = 10, 45  # within which sends resume
CRITICAL_S = 5  # a shard that takes no writes for so long is a critical finding
REPORTING_S = 2  # for the cluster to report it, and for the pause between two sends of a lane


class Send(NamedTuple):
    client: str
    lane: str
    t0: float
    t1: float
    error: str


class Health(NamedTuple):
    t0: float
    t1: float
    status: str
    findings: list[dict[str, str]]

    def __str__(self) -> str:
        return self.status + "".join(f"; {finding['id']} {finding['subject'] or ''}".rstrip() for finding in self.findings)


@dataclass
class Says:
    """What `cluster health` must say. `findings` maps a pattern of ids to the nodes that such findings must name."""

    findings: dict[str, list[object]] = field(default_factory=dict)
    never: tuple[str, ...] = ()
    status: str = "warning|critical"

    def __str__(self) -> str:
        parts = [f"{pattern} {' '.join(map(str, nodes))}".strip() for pattern, nodes in self.findings.items()]
        return ", ".join([self.status.replace("|", " or "), *parts, *(f"not {name}" for name in self.never)])

    def is_met(self, health: Health) -> bool:
        for pattern, nodes in self.findings.items():
            texts = [f"{f['subject']} {f['problem']} {f['advice']}" for f in health.findings if re.fullmatch(pattern, f["id"])]
            if not texts or not all(re.search(rf"\b{node}\b", " ".join(texts)) for node in nodes):
                return False
        return re.fullmatch(self.status, health.status) is not None and not any(f["id"] in self.never for f in health.findings)


def longest_gap(successes: Iterable[float], start: float, end: float) -> float:
    times = [start, *sorted(at for at in successes if start < at < end), end]
    return max(later - earlier for earlier, later in itertools.pairwise(times))


def unreported_stalls(samples: list[Health], shards: dict[str, list[float]], gates: float) -> list[tuple[str, Health]]:
    """Returns the answers that were not critical although a shard took no write before and during the whole command."""
    stall_s = (CRITICAL_S + REPORTING_S) * gates
    stalls = [(lane, a, b) for lane, times in shards.items() for a, b in itertools.pairwise(sorted(times)) if b - a > stall_s]
    return [(lane, sample) for sample in samples if sample.status != "critical"
            for lane, a, b in stalls if a + stall_s <= sample.t0 and sample.t1 <= b]


def percentile(values: Iterable[float], part: float) -> float:
    ordered = sorted(values)
    return ordered[min(int(len(ordered) * part), len(ordered) - 1)] if ordered else float("inf")
