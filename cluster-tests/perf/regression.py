"""Decides whether a figure is worse than that of an earlier build, which was measured in the same rounds."""
import statistics
from collections.abc import Sequence

from check import check

RATIO_MIN = 0.85
ROUNDS_MIN = 5


def is_regression(ratios: Sequence[float]) -> bool:
    """Each ratio is that of one round, and 1.1 is 10 % better. Noise moves the median of a few rounds, but rarely all in one direction."""
    return statistics.median(ratios) < RATIO_MIN and max(ratios) < 1


def check_no_regression(name: str, ratios: Sequence[float]) -> None:
    if len(ratios) < ROUNDS_MIN:
        print(f"# {name}: a regression can only be judged with at least {ROUNDS_MIN} rounds")
        return
    check(not is_regression(ratios), f"{name} has not regressed: it is {statistics.median(ratios):.2f} times as good as before "
          f"({min(ratios):.2f} to {max(ratios):.2f})")
