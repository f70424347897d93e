"""Counts and reports the checks of a Python test script, in the same format as check.sh."""
import os

results: list[bool] = []


def check(is_ok: object, name: str, detail: object = "") -> bool:
    """Prints `ok - NAME` or `not ok - NAME: DETAIL`. Returns whether the check passed. Several threads may call it at once."""
    results.append(bool(is_ok))
    line = f"ok - {name}" if is_ok else f"not ok - {name}: {detail}" if detail else f"not ok - {name}"
    print(line + "\n", end="", flush=True)  # A single write keeps the lines of different threads apart.
    return bool(is_ok)


def goal(is_met: object, name: str) -> None:
    """Checks a figure of speed or size. With TIDE_GOALS=list, as in `tools/test bench`, a miss is only printed."""
    if is_met or os.environ.get("TIDE_GOALS") != "list":
        check(is_met, name)
    else:
        print(f"goal missed - {name}", flush=True)


def summarize() -> int:
    """Prints the line that tools/test reads. Returns the exit status, which is 0 only if a check passed and none failed."""
    print(f"{results.count(True)} passed, {results.count(False)} failed", flush=True)
    return 0 if results and all(results) else 1
