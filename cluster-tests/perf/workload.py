"""Plans for tidebench's workload modes, the production workload, and tables of medians with ranges."""
import random
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

PROTOCOLS = ("classic", "grpc")


@dataclass(frozen=True)
class Topic:
    name: str
    queues: int
    weight: int
    is_delayed: bool = False


@dataclass(frozen=True)
class Subscription:
    topic: str
    tags: str = "*"
    queue: str = "all"


@dataclass
class Group:
    name: str
    subscriptions: list[Subscription] = field(default_factory=list)
    is_late: bool = False


@dataclass
class Plan:
    topics: list[Topic]
    groups: list[Group] = field(default_factory=list)

    def text(self, retry_queues: int) -> str:
        """Returns the plan in the format of tools/tidebench/workload/workload_plan.h."""
        lines = [f"topic {one.name} {one.queues} {one.weight} {'delay' if one.is_delayed else 'normal'}" for one in self.topics]
        for group in self.groups:
            lines.append(f"group {group.name} {retry_queues} {'late' if group.is_late else 'steady'}")
            lines += [f"reads {one.topic} {one.tags} {one.queue}" for one in group.subscriptions]
        return "\n".join(lines) + "\n"


# ---- the production workload

DELAYED_SHARE = 0.05
# These filters match 40, 25, 10 and 1 % of a topic.
FILTERS = ("paid||shipped", "paid", "returned||disputed", "disputed")


def production_flags(rate: int, wait_seconds: int, pause_seconds: float) -> list[object]:
    """A retry waits for `wait_seconds`, and a delayed message for half of that time or up to all of it."""
    return ["--rate", rate, "--connections", 8, "--inflight", 512, "--mixed-sizes", "--retry-percent", 1,
            "--retry-after", f"{wait_seconds}s", "--delay", f"{wait_seconds * 500}ms", "--spread", f"{wait_seconds * 500}ms",
            "--pause", f"{pause_seconds * 1000:.0f}ms"]


def production_plan(topic_count: int, prefix: str = "") -> Plan:
    """Returns the same plan on every call.

    The topic of rank k gets 1/k of the traffic of the busiest one. Every twentieth topic has delayed messages, and these topics
    share 5 % of the traffic. A topic has one to four groups. Its first group reads everything, and every second other group has a
    filter. A group stands for a service, and reads about seven topics. The late group reads a busy, a middling and a quiet topic.
    """
    draw = random.Random(1)
    ranks = range(1, topic_count + 1)
    delayed = set(ranks[9::20])
    sums = {True: sum(1 / rank for rank in delayed), False: sum(1 / rank for rank in ranks if rank not in delayed)}
    shares = {True: DELAYED_SHARE, False: 1 - DELAYED_SHARE}
    plan = Plan([], [Group(f"{prefix}service-{number}") for number in range(max(4, topic_count // 3))])
    late = Group(f"{prefix}late", is_late=True)
    for rank in ranks:
        is_delayed = rank in delayed
        topic = Topic(f"{prefix}topic-{rank}", 8, round(1e9 * shares[is_delayed] / rank / sums[is_delayed]), is_delayed)
        plan.topics.append(topic)
        for index, group in enumerate(draw.sample(plan.groups, 1 + rank % 4)):
            group.subscriptions.append(Subscription(topic.name, draw.choice(FILTERS) if index > 0 and draw.random() < 0.5 else "*"))
        if rank in (1, 12, 100):
            late.subscriptions.append(Subscription(topic.name))
    plan.groups = [group for group in plan.groups if group.subscriptions] + [late]
    return plan


# ---- tables

def spread(values: Iterable[float], digits: int = 0) -> str:
    """Returns the median, and the range if there are several values."""
    found = sorted(values)
    if not found:
        return ""
    median = f"{statistics.median(found):,.{digits}f}"
    return median if len(found) == 1 else f"{median} ({found[0]:,.{digits}f} to {found[-1]:,.{digits}f})"


def print_table(title: str, head: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Prints a Markdown table whose columns are also aligned in a terminal."""
    if not rows:
        return
    widths = [max(len(cell) for cell in column) for column in zip(head, *rows, strict=True)]
    print(f"\n{title}\n")
    for row in (head, ["-" * width for width in widths], *rows):
        print("| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)) + " |")
    print(flush=True)
