"""The verdicts on a play. What it heard is written as histories (cluster-tests/checkers/history.h), one for each group, and
`tide-check` judges them. Here is only what a history does not say: that each thing was tried, and who was checked back when.

A push consumer hides its receives and acknowledgements. So each delivery counts as an answer of its own, asked for at the start,
and a listener's success as an acknowledgement of unknown outcome: the order that is judged is the listener's."""
import collections
import copy
import hashlib
import json
import subprocess
from pathlib import Path

from play import ALWAYS, INVISIBLE_MS, MESSAGE_GROUPS, OTHER_ATTEMPTS, POISON_ATTEMPTS, RETRY_MS, TYPES

BIN = Path(__file__).resolve().parents[3] / "build/bin"
CHECK_MS = 2000  # as in test_message_types.py
COPY = 1000000  # added to the value of a second message that one send has made
HIDES_ANSWERS = ("go",)  # of acknowledgements and of the ends of transactions
NAMES = {"normal": "normal: exact set", "fifo": "fifo: exact set and order through failures,",
         "poison": "fifo: what always fails is a dead letter and its message group goes on,",
         "delay": "delay: exact set and nothing early,", "transaction": "transaction: the committed and no other,"}


def digest(kind, body, message_group, due_ms):
    return hashlib.sha256(f"{body} {message_group} {due_ms if kind == 'delay' else 0}".encode()).hexdigest()[:16]


def key(message_group):
    return [*MESSAGE_GROUPS, "order"].index(message_group) + 1 if message_group else 0


def outcome(answer, is_told=True):
    """An error never says that nothing happened: the client may have tried several times."""
    return {"o": "ok" if answer.ok and is_told else "info", "t0": answer.t0, "t1": answer.t1}


class History:
    def __init__(self, play, kind, consumer):
        self.play, self.kind, self.consumer = play, kind, consumer
        self.topic, self.group = play.topics[kind], play.group(kind, consumer)
        self.sent = [message for message in play.sent.values() if message.kind == kind and message.answer]
        self.got = [got for got in play.got if (got.kind, got.consumer) == (kind, consumer)]
        self.places, self.queues, self.events = collections.defaultdict(list), {}, []
        for got in self.got:
            if got.place not in self.places[got.value]:
                self.places[got.value].append(got.place)
        for message in self.sent:
            self.produced(message)
        self.consumed()

    def add(self, what, **fields):
        self.events.append({"f": what, "topic": self.topic, **fields})

    def may_be_several(self, message):
        """A message group has one broker, which knows a send again."""
        return not message.message_group and self.play.cluster.may_be_repeated(message.answer)

    def produced(self, message):
        """Of several copies nobody knows which was answered. Each is then a send of unknown outcome, which its delivery proves."""
        copy_count = len(self.places[message.value]) if self.may_be_several(message) else 0
        is_told = copy_count == 0
        for index in range(max(copy_count, 1)):
            named = {"value": message.value + index * COPY, "hash": digest(self.kind, message.body, message.message_group, message.due_ms)}
            if self.kind == "transaction":
                self.transaction(message, named, is_told)
            else:
                self.add("send", **named, **outcome(message.answer, is_told), due=message.due_ms * 1000, key=key(message.message_group))
            for answer in message.recalls:
                self.add("recall", **named, **outcome(answer))

    def transaction(self, message, named, is_told):
        pace_ms = 0 if self.may_be_several(message) else CHECK_MS
        self.add("half", **named, **outcome(message.answer, is_told), ms=pace_ms, every=pace_ms)
        for decision, answer in message.ends:
            ended = outcome(answer, is_told and self.play.language not in HIDES_ANSWERS)
            if decision != message.decision and not answer.ok:  # behind a rollback that was answered
                ended["o"] = "fail"
            self.add("half_" + decision, **named, **ended)
        for decision, at_us in message.checks:
            self.add("check", **named, t0=at_us)
            if decision != "unknown":
                self.add("half_" + decision, **named, o="info", t0=message.decided_us, t1=at_us)

    def consumed(self):
        deliveries = set()
        for number, got in enumerate(self.got):
            where = {"group": self.group, "queue": self.queues.setdefault((got.shard, got.queue), len(self.queues)), "offset": got.offset,
                     "attempt": got.attempt}
            message = self.play.sent.get(got.value)
            index = self.places[got.value].index(got.place) if message and message.answer and self.may_be_several(message) else 0
            what = {"value": got.value + index * COPY, "hash": digest(self.kind, got.body, got.message_group, got.due_ms),
                    "key": key(got.message_group), "t0": got.t0, "t1": got.t1}
            if self.consumer == "simple":
                self.add("got", **where, **what, told=got.told, ms=INVISIBLE_MS)
            elif (got.place, got.attempt) not in deliveries:  # an ordered consumer calls its listener again by itself
                self.add("got", **where, **what, p=number)
            deliveries.add((got.place, got.attempt))
            if got.ack:
                self.add("ack", **where, **outcome(got.ack, self.play.language not in HIDES_ANSWERS))
            elif got.hide:
                self.add("hide", **where, **outcome(got.hide), ms=RETRY_MS)
            elif got.succeeded:
                self.add("ack", **where, o="info", t0=got.t1)
        lost = [answer.t0 for kind, answer in self.play.lost_receives if kind == self.kind]
        for t0 in lost if self.consumer == "simple" else [self.play.began_us]:
            self.add("receive", group=self.group, o="info", t0=t0)
        for letter in self.play.dead_letters.get(self.consumer, []) if self.kind == "poison" else []:
            self.add("got", topic="%DLQ%" + self.group, group="operator", queue=letter["queue"], offset=letter["offset"], attempt=1,
                     value=int(letter["body"].split(".")[1]), hash=digest(self.kind, letter["body"], "order", 0), t0=letter["seenUs"])
        self.add("group", group=self.group, drained=True, ordered=self.kind in ("fifo", "poison"),
                 max=POISON_ATTEMPTS if self.kind == "poison" else OTHER_ATTEMPTS)

    def check(self, name, events):
        """What tide-check has against these events, which are kept under that name."""
        path = self.play.cluster.folder / "histories" / f"{self.group}-{name}.jsonl"
        path.parent.mkdir(exist_ok=True)
        path.write_text("".join(json.dumps(event) + "\n" for event in events))
        result = subprocess.run([BIN / "tide-check", path], capture_output=True, text=True, check=False)
        return [] if result.returncode == 0 else result.stdout.splitlines()[1:] or [f"{result.returncode} {result.stderr.strip()}"]

    def spoiled(self):
        """The history with one fault of its type, and the clause that has to object."""
        events = copy.deepcopy(self.events)
        first = next(event for event in events if event["f"] == "got")
        same = [event for event in events if event.get("value") == first["value"]]
        if self.kind == "normal":
            return "C1", [dict(event, o="ok") for event in events if not (event["f"] == "got" and event in same)]
        if self.kind == "poison":
            return "C12", events + [dict(event, offset=event["offset"] + 1) for event in events if event.get("group") == "operator"]
        for event in events:
            if self.kind == "fifo" and event["f"] == "ack" and (event["queue"], event["offset"]) == (first["queue"], first["offset"]):
                event["t0"] = event["t1"] = 1 << 62
            elif self.kind == "delay" and event["f"] == "send" and event in same:
                event["due"] = first["t1"] + 1000000
            elif event["f"] == "half_commit" and event in same:
                event["f"] = "half_rollback"
        return {"fifo": "C7", "delay": "C11", "transaction": "C10"}[self.kind], events

    def complaints(self, round_name):
        found = self.check(round_name, self.events)
        found += [f"value {got.value} has the id {got.message_id}" for got in self.got
                  if (message := self.play.sent.get(got.value)) and message.answer.ok and message.answer.words[0] != got.message_id]
        if round_name == "calm" and self.consumer == "push":
            counts = collections.Counter(got.place for got in self.got if got.succeeded)
            found += [f"{place} was done {count} times" for place, count in counts.items() if count > 1]
        if self.kind == "poison":
            calls = sum(int(got.body[0]) == ALWAYS for got in self.got)
            found += [f"it was tried {calls} times"] * (calls > POISON_ATTEMPTS)
        if not any(not got.succeeded for got in self.got):
            return [*found, "nothing failed: no proof"]
        clause, events = self.spoiled()
        if not any(line.startswith(clause + ":") for line in self.check(round_name + "-spoiled", events)):
            found.append(f"{clause} does not object to a spoiled history")
        return found


def verdicts(play, round_name):
    """Check -> why it failed, or nothing."""
    found = {}
    for kind in (*TYPES, "poison") if round_name == "calm" else TYPES:
        for consumer in play.consumers:
            found[f"{NAMES[kind]} by {consumer} consumers"] = "; ".join(History(play, kind, consumer).complaints(round_name)[:3])
    since_us = play.cluster.kills[0][0] if play.cluster.kills else 0
    sent, came_us = list(play.sent.values()), {got.value: got.t1 for got in reversed(play.got)}

    def demand(check, tried, holds):
        wrong = [message.value for message in tried if not holds(message)]
        found[check] = f"not so for the values {wrong[:5]}" if wrong else "" if tried else "it was not tried"

    def decided_by_check(message, after_us):
        """A commit has come, and behind that."""
        is_checked = any(decision == message.decision and at_us > after_us for decision, at_us in message.checks)
        if message.decision == "rollback":
            return is_checked and message.value not in came_us
        return is_checked and came_us.get(message.value, 0) > message.decided_us

    demand("delay: what is recalled never comes", [m for m in sent if any(a.ok and a.t0 > since_us for a in m.recalls)],
           lambda m: m.value not in came_us and m.recalls[0].words == m.answer.words[:1])
    demand("delay: what has come cannot be recalled", [m for m in sent if m.recalls and came_us.get(m.value, 1 << 62) < m.recalls[0].t0],
           lambda m: not m.recalls[0].ok)
    demand("transaction: those of a killed producer are checked back at another",
           [m for m in sent if m.orphaned_us > play.round_began_us and m.answer.ok], lambda m: decided_by_check(m, m.orphaned_us))
    demand("transaction: after the answer unknown it is checked again",
           [m for m in sent if m.checks and m.checks[0][0] == "unknown" and m.answer.ok and not m.ends],
           lambda m: decided_by_check(m, m.checks[0][1]))
    demand("transaction: a commit after the rollback is refused", [m for m in sent if len(m.ends) == 2],
           lambda m: not m.ends[1][1].ok and m.value not in came_us)
    demand("transaction: a producer is still checked after all its nodes were restarted",
           [m for m in sent if m.decided_us > play.restarted_us > 0 and m.answer.ok and not m.ends],
           lambda m: decided_by_check(m, play.restarted_us))
    return found


def keep(play):
    """All that a play which is stuck has heard, for whoever looks into it."""
    with play.lock:
        lines = [*play.sent.values(), *play.got, *play.lost_receives]
        (play.cluster.folder / f"{play.language}-heard.txt").write_text("".join(f"{line}\n" for line in lines))
