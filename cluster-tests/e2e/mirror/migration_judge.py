"""Judges the ledger of a migration. Shop.java writes it, with one line for each message that is sent, delivered or found in a queue.

A `side` is old (Apache RocketMQ) or new (TideMQ). A topic and a number identify a message. Each rule yields its violations. Each rule
also has a forgery: a change of a correct ledger that the rule must notice.
"""
import collections
import sys

Sent = collections.namedtuple("Sent", "side topic number id digest key due outcome")  # acknowledged, rolled-back or failed
# `origin` is the topic from which it was pulled, which may be the group's retry topic. The outcome is done, retry or dead.
Got = collections.namedtuple("Got", "side topic number id digest group origin broker queue offset time outcome")
Stored = collections.namedtuple("Stored", "side topic number id digest index broker queue offset born")  # `index` counts over all brokers

GROUPS = {"orders": ["shipping"], "payments": ["bookkeeping"], "reminders": ["shipping"], "invoices": ["shipping", "reports"]}
ORDERED, DEAD = "payments", "%DLQ%shipping"
RULES = []


class Ledger:
    def __init__(self):
        self.sent, self.got, self.stored, self.position = [], [], [], 0
        self.commits = {}  # The last offsets of the groups at the source, by (group, topic, broker, queue).

    def read(self, path):
        """Adds the whole lines that are new."""
        kinds = {"sent": (Sent, self.sent), "got": (Got, self.got), "stored": (Stored, self.stored)}
        with open(path) as file:
            file.seek(self.position)
            for line in file:
                if not line.endswith("\n"):
                    break
                self.position += len(line)
                kind, *fields = map(sys.intern, line.split())
                kinds[kind][1].append(kinds[kind][0](*fields))
        return self

    def copy(self):
        other = Ledger()
        other.sent, other.got, other.stored, other.commits = list(self.sent), list(self.got), list(self.stored), dict(self.commits)
        return other

    def is_uncommitted(self, group, topic, entry):
        return int(entry.offset) >= self.commits.get((group, topic, entry.broker, entry.queue), 0)


def rule(forge):
    def register(function):
        RULES.append((function, forge))
        return function
    return register


def name(entry):
    return "orders" if entry.topic == DEAD else entry.topic, entry.number


def first(entries, **fields):
    return next(entry for entry in entries if all(getattr(entry, field) == value for field, value in fields.items()))


def change(entries, entry, **fields):
    entries[entries.index(entry)] = entry._replace(**fields)


def drop(entries, entry):
    entries[:] = [other for other in entries if name(other) != name(entry) or other.side != entry.side]


@rule(lambda ledger: change(ledger.sent, ledger.sent[0], outcome="failed"))
def sends(ledger):
    """no send fails during the move"""
    return (sent for sent in ledger.sent if sent.outcome == "failed")


@rule(lambda ledger: drop(ledger.got, first(reversed(ledger.got), topic=ORDERED)))
def consumed(ledger):
    """each group consumes every acknowledged message, or gives it up as a dead letter"""
    ended = {(got.group, got.topic, got.number) for got in ledger.got if got.outcome != "retry"}
    return ((group, sent) for sent in ledger.sent if sent.outcome == "acknowledged"
            for group in GROUPS[sent.topic] if (group, sent.topic, sent.number) not in ended)


@rule(lambda ledger: change(ledger.sent, first(ledger.sent, topic="invoices", outcome="acknowledged"), outcome="rolled-back"))
def rolled_back(ledger):
    """no message of a transaction that was rolled back is stored or consumed"""
    names = {name(sent) for sent in ledger.sent if sent.outcome == "rolled-back"}
    return (entry for entry in (*ledger.got, *ledger.stored) if name(entry) in names)


@rule(lambda ledger: change(ledger.got, first(ledger.got, side="new"), digest="0"))
def content(ledger):
    """ids, bodies, tags, keys, flags and properties are those that were sent"""
    sent = {name(sent): (sent.id, sent.digest) for sent in ledger.sent}
    return (entry for entry in (*ledger.got, *ledger.stored) if sent.get(name(entry)) != (entry.id, entry.digest))


@rule(lambda ledger: ledger.got.insert(0, ledger.got.pop(ledger.got.index(first(reversed(ledger.got), topic=ORDERED)))))
def order(ledger):
    """the ordered messages of each key are consumed in order, across both clusters"""
    keys = {sent.number: sent.key for sent in ledger.sent if sent.topic == ORDERED}
    seen, newest = set(), {}
    for got in ledger.got:
        if got.topic == ORDERED:
            # A repetition after the move starts earlier, but it must be in order too.
            for scope in (got.side,) if got.number in seen else (got.side, "both"):
                if int(got.number) <= newest.get((scope, keys.get(got.number)), -1):
                    yield got
                newest[scope, keys.get(got.number)] = int(got.number)
            seen.add(got.number)


@rule(lambda ledger: change(ledger.got, first(ledger.got, topic="reminders", side="new"), time="0"))
def delays(ledger):
    """no delayed message arrives early"""
    due = {sent.number: int(sent.due) for sent in ledger.sent if sent.topic == "reminders"}
    return (got for got in ledger.got if got.topic == "reminders" and int(got.time) < due.get(got.number, 0))


@rule(lambda ledger: ledger.got.append(first(ledger.got, side="old", group="bookkeeping")._replace(side="new")))
def repeats(ledger):
    """a group gets a message again only if it was behind the group's last commit at the source"""
    # Each copy of a message that a group had not committed may be consumed here once. A retry that still waited is such a copy.
    allowed = collections.Counter((group, name(sent)) for sent in ledger.sent if sent.side == "new" for group in GROUPS[sent.topic])
    allowed.update((group, name(stored)) for stored in ledger.stored if stored.side == "old" and stored.topic in GROUPS
                   for group in GROUPS[stored.topic] if ledger.is_uncommitted(group, stored.topic, stored))
    retries = collections.Counter()
    for got in ledger.got:
        is_retry = got.origin != got.topic
        if got.side == "new" or is_retry and not ledger.is_uncommitted(got.group, got.origin, got):
            (retries if is_retry else allowed)[got.group, name(got)] -= 1
        if got.outcome == "retry":
            retries[got.group, name(got)] += 1
    return (entry for counts in (allowed, retries) for entry, count in counts.items() if count < 0)


@rule(lambda ledger: ledger.stored.append(first(ledger.stored, side="new", topic="orders")))
def copies(ledger):
    """TideMQ stores each message and dead letter of the source exactly once"""
    expected = collections.Counter((stored.topic, stored.number) for stored in ledger.stored if stored.side == "old")
    expected.update(name(sent) for sent in ledger.sent if sent.side == "new" and sent.outcome == "acknowledged")
    expected.update((DEAD, got.number) for got in ledger.got if got.side == "new" and got.outcome == "dead")
    expected.subtract((stored.topic, stored.number) for stored in ledger.stored if stored.side == "new")
    return (f"{entry} is {'missing' if count > 0 else 'extra'}" for entry, count in expected.items() if count)


@rule(lambda ledger: change(ledger.stored, first(ledger.stored, side="old", topic=ORDERED), offset="-1"))
def places(ledger):
    """a copy has its queue and its born time, and an ordered one also has its offset"""
    def place(stored):
        return stored.topic, stored.number, stored.born, stored.topic != DEAD and stored.index, stored.topic == ORDERED and stored.offset

    here = {place(stored) for stored in ledger.stored if stored.side == "new"}
    return (stored for stored in ledger.stored if stored.side == "old" and place(stored) not in here)


@rule(lambda ledger: drop(ledger.stored, first(ledger.stored, side="old", topic=ORDERED)))
def source(ledger):
    """the source has exactly the messages that its producers sent"""
    sent = {name(sent) for sent in ledger.sent if sent.side == "old" and sent.outcome == "acknowledged"}
    return iter(sent ^ {name(stored) for stored in ledger.stored if stored.side == "old" and stored.topic != DEAD})
