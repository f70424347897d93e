"""Tests the judges: each must object when the record of a real, passed trial is spoiled in one known way."""

import copy
import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import judge
import play
import report
from churn_history import ATTEMPTS, History
from classic_history import QUEUES, Call, Message, Record
from classic_load import Classic
from loads import Official
from trial import Trial, check_history, check_metadata
from verdicts import GENERATOR, SHARD_LANE, Health, Says, Send, longest_gap, unreported_stalls

Events = list[dict[str, Any]]
HOUR_US = 3_600_000_000


def read(path: Path) -> Events:
    return [json.loads(line) for line in path.read_text().splitlines()]


def write(t: Trial, events: Events) -> Path:
    path = t.folder / "spoiled.jsonl"
    path.write_text("".join(json.dumps(event) + "\n" for event in events))
    return path


def first(events: Events, **fields: object) -> dict[str, Any]:
    return next(event for event in events if fields.items() <= event.items())


def drop(events: Events, **fields: object) -> None:
    events[:] = [event for event in events if not fields.items() <= event.items()]


def sent(events: Events) -> int:
    return first(events, f="send", o="ok")["value"]


def redeliver(events: Events, attempts: int, later_us: int) -> None:
    ack = first(events, f="ack", o="ok", attempt=1)
    got = first(events, f="got", **{key: ack[key] for key in ("group", "queue", "offset", "attempt")})
    events.append(got | {"attempt": 1 + attempts, "told": 1 + attempts, "t0": got["t0"] + later_us, "t1": got["t1"] + later_us})


def forget_acknowledgement(events: Events) -> None:
    got = first(events, f="got", group="fifo-audit")
    for event in events:
        if event["f"] == "ack" and all(event[key] == got[key] for key in ("group", "queue", "offset")):
            event["t0"] = event["t1"] = got["t1"] + HOUR_US


def roll_back(events: Events) -> None:
    value = first(events, f="got")["value"]
    for event in events:
        if event["f"] == "half_commit" and event["value"] == value:
            event["f"] = "half_rollback"


def make_due_earlier(events: Events) -> None:
    """Every message was sent long before its time, and the later it was due, the earlier it is due now."""
    sends = [event for event in events if event["f"] == "send"]
    earliest = min(send["due"] for send in sends)
    for send in sends:
        send.update(due=2 * earliest - send["due"], t0=1, t1=2)


def lower_priority(events: Events) -> None:
    """The audit reads a backlog, so all other messages wait while it gets the first."""
    lowest = first(events, f="got", group="priority-audit")
    for event in events:
        if event["f"] == "got" and event["group"] == "priority-audit":
            event["rank"] = 1 if event is lowest else 100


# The clause that must object, the topic whose events are spoiled, and how.
SPOILS: list[tuple[str, str, str, Callable[[Events], object]]] = [
    ("C1", "normal", "a lost message", lambda events: drop(events, f="got", value=sent(events))),
    ("C2", "normal", "a phantom message", lambda events: drop(events, f="send", value=sent(events))),
    ("C2", "lite", "changed bytes", lambda events: first(events, f="send", o="ok").update(hash="0" * 16)),
    ("C3", "priority", "a loss after consumption", lambda events: drop(events, f="got", group="priority-audit", value=sent(events))),
    ("C4", "normal", "a delivery after its acknowledgement", lambda events: redeliver(events, 1, HOUR_US)),
    ("C5", "normal", "the same attempt twice", lambda events: redeliver(events, 0, 0)),
    ("C6", "priority", "a delivery within the invisible time", lambda events: redeliver(events, 1, 1)),
    ("C7", "normal", "a reordered queue", lambda events: first(events, f="send", o="ok").update(t0=1 << 60, t1=1 << 60)),
    ("C7", "fifo", "a reordered message group", forget_acknowledgement),
    ("C8", "normal", "a changed offset", lambda events: first(events, f="send", o="ok").update(offset=1 << 40)),
    ("C9", "fifo", "a duplicate", lambda events: events.append(first(events, f="got") | {"offset": 1 << 40})),
    ("C10", "transaction", "a delivery after a rollback", roll_back),
    ("C11", "delay", "an early delivery",
     lambda events: first(events, f="send", value=first(events, f="got")["value"]).update(due=1 << 60)),
    ("C11", "delay", "delayed messages out of order", make_due_earlier),
    ("C11", "delay", "a delivery after a recall", lambda events: events.append({"f": "recall", "value": first(events, f="got")["value"]})),
    ("C12", "retry", "a dead letter twice",
     lambda events: events.append(first(events, f="got", group="dead-letters") | {"offset": 1 << 40})),
    ("C14", "priority", "a low priority before a waiting high one", lower_priority),
    ("C15", "normal", "an answer of an old owner", lambda events: first(events, f="got", group="normal-work").update(epoch=1 << 20)),
]


def histories(t: Trial) -> None:
    whole = read(t.folder / "generator.jsonl")
    for clause, topic, what, spoil in SPOILS:
        events = [dict(event) for event in whole if event["topic"] in (topic, f"%DLQ%{topic}-work")]
        is_sound = check_history(write(t, events)).returncode == 0
        spoil(events)
        t.check(is_sound and f"broken {clause} " in check_history(write(t, events)).stdout, f"{clause} objects to {what}")
    for client in [load for load in t.loads.values() if isinstance(load, Official)]:
        for kind in client.topics:
            clause, events = judge.History(client, kind, "simple").spoiled()
            t.check(f"broken {clause} " in check_history(write(t, events)).stdout, f"{clause} objects to a spoiled {client.topics[kind]}")


def first_call(record: Record) -> Call:
    return record.deliveries[0]


def message_of(record: Record, call: Call) -> Message:
    return next(message for message in record.sent if message.value == call.value)


def withhold(record: Record, is_withheld: Callable[[Call], bool]) -> None:
    record.deliveries = [call for call in record.deliveries if not is_withheld(call)]


def lose_last(record: Record) -> None:
    value = [message.value for message in record.sent if message.is_confirmed and message.decision != "rollback"][-1]
    withhold(record, lambda call: call.value == value)


def store_again(record: Record, tries: int) -> None:
    """The message is stored once more than its client has tried."""
    call = first_call(record)
    message_of(record, call).tries = tries
    record.deliveries += [replace(call, place=(call.place[0], (1 << 40) + k), at=record.end) for k in range(tries)]


def overtake(record: Record) -> None:
    """A message is processed only after all later ones of its queue, although its listener was called in time."""
    call = first_call(record)
    withhold(record, lambda other: other.place == call.place)
    record.deliveries = [replace(call, succeeded=False), *record.deliveries, replace(call, at=record.end)]


def reorder(record: Record) -> None:
    call = first_call(record)
    withhold(record, lambda other: other.place == call.place)
    record.deliveries.append(replace(call, at=record.end))


def never_check(record: Record) -> None:
    value = next(message.value for message in record.sent if message.is_confirmed and message.is_decided_by_check)
    record.checks = [call for call in record.checks if call.value != value]
    withhold(record, lambda call: call.value == value)


def change_sent(**fields: object) -> Callable[[Record], object]:
    """Returns a spoil that changes the message of the first delivery."""
    return lambda record: vars(message_of(record, first_call(record))).update(fields)


# These spoil what the client has reported, and not the history, so they also test the translation of classic_history.py.
CLASSIC_SPOILS: list[tuple[str, str, str, Callable[[Record], object]]] = [
    *(("C1", kind, "a run without deliveries", lambda record: record.deliveries.clear()) for kind in play.TYPES),
    *(("C1", kind, "one lost message", lose_last) for kind in ("normal", "fifo", "transaction")),
    ("C2", "normal", "a phantom message", lambda record: record.deliveries.append(Call(b"phantom", record.end, (0, 1 << 40)))),
    ("C2", "normal", "changed bytes in a repeated delivery",
     lambda record: record.deliveries.append(replace(first_call(record), body=first_call(record).body + b"!", at=record.end))),
    ("C2", "fifo", "a queue that the selector did not choose",
     lambda record: change_sent(selector=(first_call(record).place[0] + 1) % QUEUES)(record)),
    ("C3", "normal", "a lost retry", lambda record: withhold(record, lambda call: call.is_retry)),
    ("C7", "fifo", "a reordered queue", reorder),
    ("C7", "fifo", "a failed message that is overtaken", overtake),
    ("C8", "normal", "a changed offset", change_sent(place=(0, 1 << 40), tries=1)),
    ("C9", "fifo", "a duplicate without a retry", lambda record: store_again(record, 1)),
    ("C9", "normal", "more copies than tries", lambda record: store_again(record, 3)),
    ("C10", "transaction", "a delivery after a rollback", change_sent(decision="rollback")),
    ("C10", "transaction", "a transaction that is never checked", never_check),
    ("C11", "delay", "an early delivery", change_sent(due=1 << 60)),
]


def classic_histories(t: Trial) -> None:
    for client in [load for load in t.loads.values() if isinstance(load, Classic) and not load.is_cpp]:
        for clause, kind, what, spoil in CLASSIC_SPOILS:
            record = copy.deepcopy(client.records[kind])
            is_sound = check_history(write(t, record.history())).returncode == 0
            spoil(record)
            t.check(is_sound and f"broken {clause} " in check_history(write(t, record.history())).stdout,
                    f"{clause} objects to {what} in {record.topic}")


def churn_spoils(history: History) -> list[tuple[str, str, History]]:
    """Returns what the judge must say, what is wrong, and the spoiled history."""
    calls, letters = history.calls, history.dead_letters
    failed = {call.body for call in calls if not call.succeeded}
    plain = next(call for call in calls if call.body not in failed and history.sent[call.body])
    retry = next(call for call in calls if call.succeeded and call.place[0].startswith("%RETRY%"))
    failure = next(call for call in calls if call.body == retry.body and not call.succeeded and not call.place[0].startswith("%RETRY%"))
    others = [call for call in calls if call.body != retry.body]
    copies = [retry._replace(place=(retry.place[0], 0, (1 << 40) + k)) for k in range(history.tries + 1)]
    in_fault = [(failure.at, failure.at)]

    def only(*own: object, dead: int = 0, troubles: list[tuple[float, float]] | None = None) -> History:
        return History(history.group, history.tries, {retry.body: True}, list(own), [retry.body] * dead, troubles or [], {})

    return [
        ("never delivered", "a skipped message", replace(history, calls=[call for call in calls if call.body != plain.body])),
        ("lost after a failure", "a lost retry", replace(history, calls=[*others, failure])),
        ("lost after a failure", "a lost retry of an unconfirmed send", replace(only(failure), sent={retry.body: False})),
        ("lost after a failure", "a lost dead letter", replace(history, dead_letters=[body for body in letters if body != letters[0]])),
        ("never sent", "changed bytes", replace(history, calls=[*calls, plain._replace(body=plain.body + "!")])),
        ("never sent", "a phantom dead letter", replace(history, dead_letters=[*letters, "phantom"])),
        ("dead before the last attempt", "an early dead letter", only(*[failure] * (ATTEMPTS - 1), dead=1)),
        ("multiplied", "a retry without a failure", replace(history, calls=[*calls, copies[0]._replace(body=plain.body)])),
        ("multiplied", "a retry for each member that failed", only(failure, failure._replace(member="twin"), *copies[:2])),
        ("multiplied", "more retries than requests in a fault", only(failure, *copies, troubles=in_fault)),
        ("multiplied", "a dead letter twice", only(*(failure._replace(member=str(k)) for k in range(ATTEMPTS)), dead=2)),
    ]


def churn_histories(t: Trial) -> None:
    """A history with real violations has already failed the trial, and cannot show that the judge notices a new one."""
    sound = [history for history in t.churn_histories.values() if not any(history.violations())]
    for cases in zip(*map(churn_spoils, sound), strict=True):
        missed = [spoiled.group for said, _, spoiled in cases if [violation.what for violation in spoiled.violations()] != [said]]
        t.check(not missed, f"the judge of listeners objects to {cases[0][1]}", missed)


def metadata(t: Trial) -> None:
    events = read(t.folder / "metadata.jsonl")
    end = max(event["t1"] for event in events)

    def then(*operations: tuple[str, int, str]) -> int:
        more = [{"topic": "new", "verb": verb, "value": value, "outcome": outcome, "t0": end + 10 * k, "t1": end + 10 * k + 5}
                for k, (verb, value, outcome) in enumerate([("create", 1, "ok"), *operations])]
        return check_metadata(write(t, events + more)).returncode

    t.check(then(("update", 2, "unknown"), ("show", 1, "ok"), ("show", 2, "ok")) == 0, "Porcupine accepts an uncertain write that is late")
    t.check(then(("update", 2, "ok"), ("show", 1, "ok")) == 4, "Porcupine objects to a stale read")
    t.check(then(("show", 0, "absent")) == 4 and then(("create", 2, "ok")) == 4, "Porcupine objects to a lost topic")
    events.append(events[0] | {"verb": "show", "outcome": "ok", "value": -1})
    t.check(then() == 4, "Porcupine objects to a value that was never written")


def times_and_health(t: Trial) -> None:
    times, long_s = t.successes[GENERATOR, SHARD_LANE + "0"], 11 * t.gates
    start, end = times[0], max(times)
    stalled = [at if at == start else at + long_s for at in times]
    t.check(longest_gap(stalled, start, end + long_s) >= long_s, "a stall in the middle of a fault is measured")
    t.check(longest_gap(times, start, end + long_s) > long_s - 0.001, "a stall that lasts to the end of a fault is measured")
    during = Health(start + long_s - 1, start + long_s - 0.5, "warning", [])
    t.check(len(unreported_stalls([during, during._replace(status="critical")], {"shard": stalled}, t.gates)) == 1,
            "health that is not critical during a stall is noticed")
    finding = {"id": "storage.lost", "subject": "storage-11", "problem": "", "advice": ""}
    said = during._replace(findings=[finding])
    wrong = [Says({"link.cut": []}), Says({"storage.lost": ["storage-1"]}), Says(never=("storage.lost",)), Says(status="critical")]
    t.check(Says({"storage.lost": ["storage-11"]}).is_met(said) and not any(says.is_met(said) for says in wrong),
            "a wrong cause, node or severity is noticed")


def markup(t: Trial) -> None:
    text = '"><script>alert()</script>'
    window = {"start": 1, "end": 3, "title": text, "gaps": {text: 1}, "gaps_after": {}}
    sample = (1, 2, text, [dict.fromkeys(("id", "subject", "problem", "advice"), text)])
    result = {"name": text, "about": text, "family": 1, "began": 0, "ended": 9, "verdicts": [(False, text)], "counts": {},
              "broken": {"C1": 1}, "checked": [], "windows": [window], "health": [sample, sample], "exits": [(text, 1, 1)]}
    page = report.page(text, text, [result | report.summarize([Send(text, text, 1, 2, text)])], [text])
    t.check("<script" not in page and "&lt;script&gt;" in page, "the report shows markup as text")


def all_judges(t: Trial) -> None:
    for part in (histories, classic_histories, metadata, times_and_health, markup):
        part(t)
