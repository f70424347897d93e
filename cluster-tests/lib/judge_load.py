"""Checks the log of a load program (`load` in each language's folder) with tide-check.

usage: judge_load.py LOG.JSONL     prints what tide-check says; exit 0 if the history is sound

The programs log each call when it begins and when it ends, in milliseconds. This converts their log to the format of
cluster-tests/checkers/history.h. A spoiled copy of the history must fail, which shows that the conversion hides nothing.
"""

import collections
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

TIDE_CHECK = Path(__file__).resolve().parents[2] / "build/bin/tide-check"
INVISIBLE_MS = 10000  # what every load program asks for
COPY = 1 << 32  # added to the value of each further copy that a client's retry has stored
SENT, CHANGED = "1" * 16, "2" * 16  # the programs compare the bytes themselves, so two hashes are enough
Event = dict[str, Any]


def times(begun_ms: int, ended_ms: int) -> Event:
    return {"t0": begun_ms * 1000, "t1": ended_ms * 1000 + 999}


def sends(log: list[Event], copies: dict[int, list[tuple[str, int]]]) -> Iterator[Event]:
    """A retry at another broker may store a second copy. The answer then belongs to the copy with its offset, if that is known."""
    answers = {line["n"]: line for line in log if line["t"] == "sent"}
    for line in (line for line in log if line["t"] == "send"):
        answer, places = answers.get(line["n"]), copies.get(line["n"]) or [("", -1)]
        offset = answer.get("offset") if answer else None
        matching = [k for k, (_, stored_at) in enumerate(places) if offset in (None, stored_at)] or [0]
        for k in range(len(places)):
            send = {"f": "send", "o": "info", "value": line["n"] + 1 + k * COPY, "hash": SENT, **times(line["at"], line["at"])}
            if answer and matching == [k]:
                send |= {"o": "ok", **times(line["at"], answer["at"])} | ({} if offset is None else {"offset": offset})
            yield send


def convert(log: list[Event]) -> list[Event]:
    copies: dict[int, list[tuple[str, int]]] = collections.defaultdict(list)
    queues: dict[str, int] = {}
    events = [{"f": "group", "drained": True}]
    for line in log:
        if line["t"] == "receive-error":
            events.append({"f": "receive", "o": "info"})
        if line["t"] not in ("got", "acked", "ack-uncertain"):
            continue
        place = (line["place"], line["offset"])
        where = {"queue": queues.setdefault(line["place"], len(queues)), "offset": line["offset"], "attempt": line["attempt"]}
        if line["t"] == "got":
            copies[line["n"]] += [] if place in copies[line["n"]] else [place]
            events.append({"f": "got", **where, **times(line["started"], line["at"]), "told": line["told"], "ms": INVISIBLE_MS,
                           "value": line["n"] + 1 + copies[line["n"]].index(place) * COPY, "hash": SENT if line["good"] else CHANGED})
        else:
            events.append({"f": "ack", "o": "ok" if line["t"] == "acked" else "info", **where, **times(line["at"], line["at"])})
    return [event | {"topic": "load", "group": "load"} for event in [*events, *sends(log, copies)]]


def check(log: list[Event]) -> subprocess.CompletedProcess[str]:
    return subprocess.run([TIDE_CHECK, "--proof", "100", "/dev/stdin"], input="".join(json.dumps(event) + "\n" for event in convert(log)),
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def main() -> int:
    log = [json.loads(line) for line in Path(sys.argv[1]).read_text().splitlines() if line.strip()]
    done = check(log)
    print(done.stdout, end="")
    if done.returncode != 0:
        return 1
    lost = next(line["n"] for line in log if line["t"] == "sent")
    if "\nC1: " not in check([line for line in log if (line["t"], line.get("n")) != ("got", lost)]).stdout:
        print("tide-check does not notice a lost message")
        return 1
    return 0


sys.exit(main())
