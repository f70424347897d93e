"""What an application does with one official client, written down as it happens. judge.py says whether that was right.

Each type has a topic, and each topic a group of simple consumers and one of push consumers."""
import base64
import itertools
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from agent import Agent, Answer, now_us

TYPES = ("normal", "fifo", "delay", "transaction")
PATIENCE_S = 180  # with each thing that has to happen
INVISIBLE_MS = 10000  # the shortest that a receive may ask for
RETRY_MS = 1000
ALWAYS = 9  # failures: more than the attempts of the groups that read the topic `poison`
POISON_ATTEMPTS, OTHER_ATTEMPTS = 2, 100
MESSAGE_GROUPS = [f"order-{number}" for number in range(6)]
HAS_PUSH = ("java", "go", "python", "node", "cpp")
HAS_HIDE = HAS_PUSH
HAS_RECALL = ("java", "go", "python", "node", "cpp")
HAS_UNKNOWN = ("java", "go", "python", "node", "rust")
ENDS_TWICE = ("go", "java", "python", "node", "cpp")
KEEPS_ITS_STREAM = ("java", "node", "cpp")
WHOLE_SECONDS = ("python", "rust")


class Stuck(Exception):
    """Something did not happen."""


@dataclass
class Sent:
    value: int
    kind: str
    body: str
    message_group: str = ""
    due_ms: int = 0
    decision: str = ""  # of the application's own transaction
    decided_us: int = 0
    orphaned_us: int = 0
    answer: Answer = None
    recalls: list = field(default_factory=list)  # of Answer
    ends: list = field(default_factory=list)  # of (decision, Answer)
    checks: list = field(default_factory=list)  # of (decision, when)

    def is_owed(self):
        return self.answer.ok and not self.recalls and self.decision != "rollback"

    def is_open(self):
        """A check has to come. None need come after an end that failed: that may have happened."""
        return self.kind == "transaction" and self.answer.ok and not self.ends and all(said == "unknown" for said, _ in self.checks)


@dataclass
class Got:
    """A message in a receive's answer, or one call of a listener."""
    kind: str
    consumer: str  # simple, push
    body: str
    message_id: str
    receipt: str
    told: int
    message_group: str
    due_ms: int
    t0: int
    t1: int
    succeeded: bool = False
    ack: Answer = None
    hide: Answer = None

    def __post_init__(self):
        """Our receipts say where a message stands."""
        self.value = int(self.body.split(".")[1])
        self.shard, self.queue, self.offset, self.attempt = struct.unpack_from("<QIQI", base64.urlsafe_b64decode(self.receipt + "=="), 26)
        self.place = (self.kind, self.shard, self.queue, self.offset)


def together(*works):
    with ThreadPoolExecutor(len(works)) as pool:
        return [future.result() for future in [pool.submit(work) for work in works]]


class Play:
    def __init__(self, language, cluster):
        self.language, self.cluster = language, cluster
        self.consumers = ("simple", "push") if language in HAS_PUSH else ("simple",)
        self.topics = {kind: f"{language}-{kind}" for kind in (*TYPES, "poison")}
        self.values, self.agents = itertools.count(1), []
        self.lock = threading.Lock()  # who holds it sees sent, got and lost_receives stand still
        self.sent, self.got, self.lost_receives = {}, [], []
        self.trouble, self.flows, self.is_flowing = None, [], False
        self.dead_letters, self.began_us, self.restarted_us = {}, now_us(), 0
        self.agent, self.to_recall, self.round_began_us = None, None, 0

    def group(self, kind, consumer):
        return f"{self.topics[kind]}-{consumer}"

    # ---- processes and threads ----

    def spawn(self):
        folder = self.cluster.folder / "clients" / f"{self.language}-{len(self.agents)}"
        self.agents.append(Agent(self.language, folder, self.cluster.endpoints(self.language), self.cluster.keys, self.heard))
        return self.agents[-1]

    def stop(self):
        for agent in self.agents:
            agent.kill()

    def background(self, work, *arguments):
        def guarded():
            try:
                work(*arguments)
            except Exception as error:  # whoever waits next raises it
                self.trouble = self.trouble or error
        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def until(self, missing):
        """Until `missing()` names nothing."""
        deadline = time.monotonic() + PATIENCE_S
        while what := missing():
            if self.trouble:
                raise self.trouble
            if time.monotonic() > deadline:
                raise Stuck(f"after {PATIENCE_S} s it still waits for {what}")
            time.sleep(0.2)

    def start_client(self, agent, *words):
        """A client gives up its start after some seconds, which a busy machine may take."""
        def missing():
            answer = agent.ask(*words)
            return not answer.ok and f"{words}: {' '.join(answer.words)}"
        self.until(missing)

    # ---- producing ----

    def new(self, kind, fails=0, **more):
        value = next(self.values)
        return Sent(value, kind, f"{fails}.{value}." + "abcdefghij"[value % 10] * (value * 37 % 700), **more)

    def submit(self, message, agent, *words):
        with self.lock:
            self.sent[message.value] = message
        message.answer = agent.ask(*words)
        return message

    def send(self, kind, fails=0, message_group="", delay_ms=None):
        due_ms = 0 if delay_ms is None else now_us() // 1000 + delay_ms
        due_ms += -due_ms % 1000 if self.language in WHOLE_SECONDS else 0
        message = self.new(kind, fails, message_group=message_group, due_ms=due_ms)
        return self.submit(message, self.agent, "send", self.topics[kind], message.body, message_group or "-", due_ms)

    def recall(self, message):
        """Not what the client may have sent to two brokers: the handle would name one of them."""
        if self.language in HAS_RECALL and message.answer.ok and not self.cluster.may_be_repeated(message.answer):
            message.recalls.append(self.agent.ask("recall", self.topics["delay"], message.answer.words[1]))
        return any(answer.ok for answer in message.recalls)

    def recall_in_time(self):
        self.until(lambda: not self.recall(self.send("delay", delay_ms=5000)) and "a recall in time")

    def begin(self, agent=None, fails=0):
        message = self.new("transaction", fails)
        return self.submit(message, agent or self.agent, "begin", self.topics["transaction"], message.body)

    def decide(self, message, decision):
        message.decision = decision if message.answer.ok else "rollback"
        message.decided_us = self.agent.ask("decide", message.body, message.decision).t0

    def end(self, message, decision):
        if message.answer.ok:
            message.ends.append((decision, self.agent.ask(decision, message.body)))

    def transact(self, decision, is_ended=True, fails=0):
        message = self.begin(fails=fails)
        self.decide(message, decision)
        if is_ended:
            self.end(message, decision)
        return message

    def step(self, kind, number, message_group=""):
        """The number-th message of a stream. Some early ones fail; each holds up its message group."""
        fails = 2 if number in ((2,) if message_group else (2, 17, 32)) else 0
        if kind == "transaction":
            self.transact(("commit", "rollback", "commit")[number % 3], number % 5 != 4, fails)
        elif kind == "delay":
            self.send(kind, fails, delay_ms=number * 373 % 6000 - 1000)
        else:
            self.send(kind, fails, message_group)

    def streams(self):
        return [(kind, "") for kind in TYPES if kind != "fifo"] + [("fifo", name) for name in MESSAGE_GROUPS]

    def orphans(self):
        """Another process sends half messages and is killed. Only then does this one know what to say of them."""
        agent, messages = self.spawn(), []
        self.start_client(agent, "producer", self.topics["transaction"])
        self.until(lambda: messages.append(self.begin(agent)) or sum(m.answer.ok for m in messages) < 4 and "half messages")
        agent.kill()
        decisions = itertools.cycle(("commit", "rollback"))
        for message in messages:
            message.orphaned_us = now_us()
            self.decide(message, next(decisions) if message.answer.ok else "rollback")

    # ---- consuming ----

    def take(self, kind, consumer, word, t0, t1):
        body, message_id, receipt, told, message_group, due_ms = word.split(",")
        return Got(kind, consumer, body, message_id, receipt, int(told), message_group, int(due_ms), t0, t1)

    def heard(self, what, *words):
        with self.lock:
            if what == "checked":
                self.sent[int(words[0].split(".")[1])].checks.append((words[1], now_us()))
            else:
                self.got.append(self.take(words[0].split("-")[1], "push", words[1], self.began_us, now_us()))
                self.got[-1].succeeded = words[2] == "success"

    def consume(self, kind, failed):
        """After a failure nothing more of that message group is worked on: it is given back too, where the client can."""
        group = self.group(kind, "simple")
        while True:
            answer = self.agent.ask("receive", group, self.topics[kind], 1 if kind == "poison" else 8, INVISIBLE_MS)
            batch = [self.take(kind, "simple", word, answer.t0, answer.t1) for word in answer.words if answer.ok]
            with self.lock:
                self.got += batch
                self.lost_receives += [] if answer.ok else [(kind, answer)]
            halted = set()
            for got in batch:
                fails = int(got.body[0])  # once is enough: without `hide` it costs the invisible time
                if got.message_group in halted - {""} or fails == ALWAYS or (fails > 0 and got.value not in failed):
                    failed.add(got.value)
                    halted.add(got.message_group)
                    got.hide = self.agent.ask("hide", group, got.receipt, RETRY_MS) if self.language in HAS_HIDE else None
                else:
                    got.ack = self.agent.ask("ack", group, got.receipt)
                    got.succeeded = True
                    halted.update([] if got.ack.ok else [got.message_group])
            time.sleep(0 if answer.ok else 0.2)

    def start_consumers(self):
        """Two of each kind compete for the FIFO topic."""
        starts = [("simple", kind) for kind in self.topics]
        starts += [("push", kind) for kind in (*self.topics, "fifo") if "push" in self.consumers]
        together(*(lambda c=c, k=k: self.start_client(self.agent, c, self.group(k, c), self.topics[k]) for c, k in starts))
        failed = set()
        for kind in (*self.topics, "fifo"):
            self.background(self.consume, kind, failed)

    # ---- the rounds ----

    def outstanding(self):
        """What has yet to happen. Whatever one group got, the other is owed too."""
        messages = [message for message in self.sent.values() if message.kind in TYPES]
        for consumer in self.consumers:
            done = [got for got in self.got if got.consumer == consumer and got.succeeded]
            values, places = {got.value for got in done}, {got.place for got in done}
            owed = [(m.kind, m.value) for m in messages if m.is_owed() and m.value not in values]
            owed += [(got.kind, got.value) for got in self.got if got.kind in TYPES and got.place not in places]
            if owed:
                return f"{len(set(owed))} messages at its {consumer} consumers: {sorted(set(owed))[:5]}"
        still_open = [message.value for message in messages if message.is_open()]
        return still_open and f"checks of {len(still_open)} transactions: {still_open[:5]}"

    def settle(self, judge):
        """What must never come has had its chance when later messages have come. Returns judge(), taken at that moment."""
        def missing():
            with self.lock:
                what = self.outstanding()
                verdicts[:] = [] if what else [judge()]
                return what
        verdicts = []
        self.until(lambda: [m.value for m in list(self.sent.values()) if m.is_open()][:5])
        last_due_ms = max(message.due_ms for message in self.sent.values())
        for _ in range(self.cluster.QUEUES):
            self.send("delay", delay_ms=last_due_ms - now_us() // 1000 + 1)
            self.transact("commit")
        self.until(missing)
        self.round_began_us = now_us()
        return verdicts[0]

    def calm(self, count):
        """`count` messages of each type, and as many in the message groups together. Half of those wait for the consumers."""
        def stream(kind, message_group, numbers):
            return lambda: [self.step(kind, number, message_group) for number in numbers]
        self.agent = self.spawn()
        self.start_client(self.agent, "producer", *self.topics.values())
        half = count // len(MESSAGE_GROUPS) // 2
        together(*(stream("fifo", name, range(half)) for name in MESSAGE_GROUPS), self.poison)
        self.start_consumers()
        together(*(stream(kind, name, range(half, 2 * half) if name else range(count)) for kind, name in self.streams()),
                 self.recalls, self.late_commit, self.undecided, self.orphans)
        for consumer in self.consumers:
            self.until(lambda consumer=consumer: self.dead_letter(consumer))

    def poison(self):
        for fails in (0, ALWAYS, 0):
            self.until(lambda fails=fails: not self.send("poison", fails, "order").answer.ok and "a send")

    def dead_letter(self, consumer):
        last = max(message.value for message in list(self.sent.values()) if message.kind == "poison")
        if not any(got.value == last and got.consumer == consumer and got.succeeded for got in self.got):
            return f"the message behind the one that always fails, at its {consumer} consumer"
        self.dead_letters[consumer] = self.cluster.stored("%DLQ%" + self.group("poison", consumer))
        return not self.dead_letters[consumer] and "the dead letter"

    def recalls(self):
        def too_late():
            came = [self.sent[got.value] for got in self.got if got.kind == "delay"]
            for message in (message for message in came if message.answer and not message.recalls):
                self.recall(message)
                if message.recalls:
                    return None
            return "a delayed message"
        if self.language in HAS_RECALL:
            self.recall_in_time()
            self.until(too_late)

    def late_commit(self):
        def missing():
            message = self.transact("rollback")
            if not any(answer.ok for _, answer in message.ends):
                return "a rollback"
            return self.end(message, "commit")
        if self.language in ENDS_TWICE:
            self.until(missing)

    def undecided(self):
        if self.language in HAS_UNKNOWN:
            tries = []
            self.until(lambda: tries.append(self.begin()) or not tries[-1].answer.ok and "a half message")
            self.until(lambda: not tries[-1].checks and "a first check")
            for message in tries:
                self.decide(message, "commit")

    def flow(self):
        """All streams, slowly, until `ebb`."""
        def stream(kind, message_group):
            for number in itertools.takewhile(lambda _: self.is_flowing, itertools.count()):
                self.step(kind, number, message_group)
                time.sleep(0.5 if message_group else 0.15)
        self.is_flowing = True
        self.flows = [self.background(stream, *arguments) for arguments in self.streams()]

    def before_kill(self):
        """One message is recalled at its first owner, and one at the next."""
        if self.language in HAS_RECALL:
            self.recall_in_time()
        self.to_recall = self.send("delay", delay_ms=8000)

    def goes_on(self, kinds):
        """Until new messages of so many kinds have been sent and received."""
        def missing():
            came = {got.kind for got in self.got[seen:] if got.value > newest}
            return len(came) < kinds and f"new messages: it has {sorted(came)}"
        newest, seen = next(self.values), len(self.got)
        self.until(missing)

    def ebb(self):
        """An application whose producer is no longer checked has to start another."""
        self.is_flowing = False
        self.until(lambda: any(thread.is_alive() for thread in self.flows) and "its last sends")
        self.restarted_us = now_us()
        self.until(lambda: not self.transact("commit", is_ended=False).answer.ok and "a half message")
        if self.language not in KEEPS_ITS_STREAM:
            successor = self.spawn()
            for message in [message for message in self.sent.values() if message.kind == "transaction"]:
                successor.ask("decide", message.body, message.decision)
            self.start_client(successor, "producer", self.topics["transaction"])
