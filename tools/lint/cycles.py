"""Finds include cycles. A module is a .c file with its header. tools/lint/cycles.txt lists the cycles that may exist."""
from collections.abc import Iterator
from pathlib import Path

Graph = dict[str, set[str]]
LIST = "tools/lint/cycles.txt"


def reachable(graph: Graph, start: str) -> set[str]:
    seen, left = {start}, [start]
    while left:
        found = graph.get(left.pop(), set()) - seen
        seen |= found
        left += found
    return seen


def cycles(graph: Graph) -> list[set[str]]:
    """Returns each largest set of modules that all reach each other. A module and its private header are no cycle."""
    reach = {module: reachable(graph, module) for module in graph}
    found = {frozenset(other for other in reach[module] if module in reach.get(other, ())) for module in graph}
    return [set(cycle) for cycle in sorted(found, key=min) if cycle - {min(cycle), min(cycle) + "_private"}]


def breaches(root: str, graph: Graph) -> Iterator[str]:
    path = Path(root, LIST)
    lines = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
    allowed = {line.split()[1]: int(line.split()[0]) for line in lines if line and not line.startswith("#")}
    for cycle in cycles(graph):
        limit = max(allowed.pop(module, 1) for module in cycle)
        if len(cycle) > limit:
            yield f"{min(cycle)}: an include cycle has grown from {limit} to {len(cycle)} modules: {' '.join(sorted(cycle))}"
        elif len(cycle) < limit:
            yield f"{LIST}: the cycle of {min(cycle)} has only {len(cycle)} modules; lower its number"
    for module in allowed:
        yield f"{LIST}: {module} is in no cycle; remove its line"
