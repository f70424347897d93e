"""Turns what a classic client has sent and received on one topic into a history for `tide-check`.

The classic protocol differs from gRPC in three ways that matter here (docs/internals/guarantees.md):

- Each try of a send can store a copy. A copy gets a value of its own, and counts as a send of unknown outcome.
- A consumer commits offsets, so a message may come again. Only its first delivery and its first success count for its group.
  Later deliveries go to a group that owes nothing, where their bytes, place and time are still checked.
- A producer does not learn the outcome of a commit. If the half message was confirmed, the commit must hold by the end.
"""

import collections
import hashlib
from dataclasses import dataclass, field
from typing import Any

from judge import CHECK_MS, COPY

QUEUES = 4
Place = tuple[int, int]  # a queue and an offset
Event = dict[str, Any]


@dataclass
class Message:
    """Times are in microseconds."""

    value: int
    body: bytes
    selector: int | None = None
    due: int = 0
    decision: str = ""  # of a transaction
    is_decided_by_check: bool = False
    t0: int = 0
    t1: int = 0
    is_confirmed: bool = False
    place: Place | None = None  # by the answer; a delayed or transactional message gets its place later
    tries: int = 1  # the most requests that the client may have made for it


@dataclass
class Call:
    """One call of a consumer's listener, or of a producer's transaction checker."""

    body: bytes
    at: int
    place: Place = (0, 0)
    succeeded: bool = True
    is_retry: bool = False  # it came through the group's retry topic, so its place is in that topic

    @property
    def value(self) -> int:
        """No message has the value 0, so the checker reports a body without a number as invented."""
        number = self.body.partition(b".")[0]
        return int(number) if number.isdigit() else 0


def digest(body: bytes, chosen_queue: int | None) -> str:
    """The queue that a selector has chosen is binding, so it counts as a part of the message."""
    return hashlib.sha256(f"{body!r} {chosen_queue}".encode()).hexdigest()[:16]


@dataclass
class Record:
    topic: str
    is_ordered: bool
    end: int
    sent: list[Message] = field(default_factory=list)
    deliveries: list[Call] = field(default_factory=list)
    checks: list[Call] = field(default_factory=list)

    def places(self) -> dict[int, list[Place]]:
        """Returns where each value is stored. The place that its answer has named comes first."""
        places = collections.defaultdict(list, {message.value: [message.place] for message in self.sent if message.place})
        for call in self.deliveries:
            if not call.is_retry and call.place not in places[call.value]:
                places[call.value].append(call.place)
        return places

    def is_complete(self) -> bool:
        """Says whether everything that must still happen has happened. It only ends the wait; `tide-check` gives the verdict."""
        done = {(call.value, call.place) for call in self.deliveries if call.succeeded and not call.is_retry}
        retried = {call.value for call in self.deliveries if call.succeeded and call.is_retry}
        places, checked = self.places(), {call.value for call in self.checks}
        confirmed = [message for message in self.sent if message.is_confirmed]
        return (all(places[message.value] for message in confirmed if message.decision != "rollback")
                and all(message.value in checked for message in confirmed if message.is_decided_by_check)
                and all(value in retried or (value, place) in done for value in places for place in places[value]))

    def history(self) -> list[Event]:
        places = self.places()
        events = [event for message in self.sent for event in self.produced(message, len(places[message.value]))]
        asked = {message.value for message in self.sent if message.decision}
        events += [{"f": "check", "value": call.value, "t0": call.at} for call in self.checks if call.value not in asked]
        events += [*self.consumed(places), {"f": "group", "group": self.topic, "drained": True, "ordered": self.is_ordered}]
        return [event | {"topic": self.topic} for event in events]

    def produced(self, message: Message, place_count: int) -> list[Event]:
        events, copies = [], max(1, min(place_count, message.tries))
        for copy in range(copies):
            # The confirmed copy of a delayed message is unknown, and a copy that was stored after its due time has no order.
            is_confirmed = message.is_confirmed and copy == 0 and not (message.due and copies > 1)
            named = {"value": message.value + copy * COPY,
                     "hash": digest(message.body, None if message.selector is None else message.selector % QUEUES)}
            send = named | {"f": "send", "o": "ok" if is_confirmed else "info", "t0": message.t0, "t1": message.t1}
            if message.decision:
                events += self.transaction(message, named, send)
            else:
                events.append(send | {"due": message.due} | ({"offset": message.place[1]} if message.place and is_confirmed else {}))
        return events

    def transaction(self, message: Message, named: Event, send: Event) -> list[Event]:
        pace_ms = CHECK_MS if message.tries == 1 else 0  # each copy has checks of its own
        checks = [call for call in self.checks if call.value == message.value]
        events = [send | {"f": "half", "ms": pace_ms, "every": pace_ms}]
        events += [named | {"f": "check", "hash": digest(call.body, None), "t0": call.at} for call in checks]
        # A client runs its local transaction only if the half message was confirmed.
        decided = [message.t0] * (message.is_confirmed and not message.is_decided_by_check) + [call.at for call in checks]
        if decided:
            events.append(send | {"f": "half_" + message.decision, "t0": decided[0], "t1": self.end})
        return events

    def consumed(self, places: dict[int, list[Place]]) -> list[Event]:
        tries = {message.value: message.tries for message in self.sent}
        events: list[Event] = []
        counts: collections.Counter[Place] = collections.Counter()
        for number, call in enumerate(self.deliveries):
            # A retry does not say of which copy it is.
            for queue, offset in (places[call.value] if call.is_retry else []) or [call.place]:
                copy = places[call.value].index((queue, offset)) if places[call.value] else 0
                where = {"group": self.topic, "queue": queue, "offset": offset, "attempt": 1, "t0": call.at, "p": number}
                got = where | {"f": "got", "value": call.value + (copy * COPY if copy < tries.get(call.value, 1) else 0),
                               "hash": digest(call.body, queue if self.is_ordered else None), "key": queue + 1 if self.is_ordered else 0}
                earlier = counts[queue, offset]
                counts[queue, offset] += 1
                events.append(got | {"group": f"{self.topic}-again", "attempt": earlier} if earlier else got)
                events += [where | {"f": "ack", "o": "info"}] * call.succeeded
        return events
