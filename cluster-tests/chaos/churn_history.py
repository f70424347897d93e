"""Judges what the listeners of one classic group got. It does not trust offsets or the lag: a skipped message has a lag of 0 too."""

import collections
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

RETRIES = 2  # the consumers' maxReconsumeTimes
ATTEMPTS = RETRIES + 1
SEND_BACK_S = 8  # after a failed call, Java waits 5 s for the send-back, and then 3 s for its own send to the retry topic
ANSWER_S = 2.5  # within which a node answers a send-back
Place = tuple[str, int, int]  # a topic, a queue and an offset


class Call(NamedTuple):
    """One call of a listener."""

    body: str
    at: float
    member: str
    place: Place
    succeeded: bool


class Violation(NamedTuple):
    clause: str
    body: str
    what: str


@dataclass
class History:
    group: str
    tries: int  # how many requests the client may make to hand back one failed message
    sent: dict[str, bool]  # for each body, whether its send was confirmed
    calls: list[Call]
    dead_letters: list[str]
    troubles: list[tuple[float, float]]  # the periods in which a request may have had an unknown outcome, or a shard moved
    leaves: dict[str, float]  # when each former member began to stop

    def unfinished(self) -> set[str]:
        """A message that has reached a listener is stored, so it is owed even if its send was not confirmed."""
        owed = {body for body, is_confirmed in self.sent.items() if is_confirmed} | {call.body for call in self.calls}
        return owed - {call.body for call in self.calls if call.succeeded} - set(self.dead_letters)

    def copies_allowed(self, failed: list[Call]) -> int:
        """Returns how many retries and dead letters these failures of one message may store.

        A stored copy has one successor, however many members fail it. A member that reads it again may retry it again. Around a fault,
        each request may store a successor. So it may when a member stops, because Java then interrupts a send-back and repeats it.
        """
        allowed = 0
        for place in {call.place for call in failed}:
            calls = [call for call in failed if call.place == place]
            times, by_member = [call.at for call in calls], collections.Counter(call.member for call in calls)
            interrupted = sum(call.member in self.leaves and call.at + ANSWER_S > self.leaves[call.member] for call in calls)
            is_troubled = any(start <= max(times) + SEND_BACK_S and min(times) <= end for start, end in self.troubles)
            allowed += len(calls) * self.tries if is_troubled else max(by_member.values()) + interrupted * (self.tries - 1)
        return allowed

    def violations(self) -> Iterator[Violation]:
        calls, dead, unfinished = collections.defaultdict(list), collections.Counter(self.dead_letters), self.unfinished()
        for call in self.calls:
            calls[call.body].append(call)
        for body in {**self.sent, **calls, **dead}:
            failed = [call for call in calls[body] if not call.succeeded]
            copies = dead[body] + len({call.place for call in calls[body] if call.place[0].startswith("%RETRY%")})
            if body not in self.sent:
                yield Violation("C2", body, "never sent")
            elif body in unfinished:
                yield Violation("C3", body, "lost after a failure" if failed else "never delivered")
            elif dead[body] and len(failed) < ATTEMPTS:
                yield Violation("C12", body, "dead before the last attempt")
            elif copies > self.copies_allowed(failed):
                yield Violation("C12", body, "multiplied")
