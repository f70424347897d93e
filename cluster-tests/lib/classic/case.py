"""What the test cases of classic clients share: their topics, clients and messages, and the comparison of what has arrived."""
import collections
import contextlib
import itertools
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness.wait import WAIT_SECONDS, wait_until

from classic import wire

QUIET_SECONDS = 1.5  # A case looks this long for messages that should not arrive.
QUEUES = 4
JAVA_SETTINGS = {"HeartbeatBrokerInterval": 3000, "PersistConsumerOffsetInterval": 1000, "VipChannelEnabled": "false"}
SYSTEM_PROPERTY = re.compile(r"[A-Z0-9_]+|__\w+")


def content(message):
    """Returns what must be equal in a message that was sent and one that has arrived."""
    properties = message["properties"]
    keys = message.get("keys") or properties.get("KEYS", "").split()
    return (message["body"], message["topic"], message.get("tag") or properties.get("TAGS"), tuple(sorted(keys)), message["flag"],
            tuple(sorted(pair for pair in properties.items() if not SYSTEM_PROPERTY.fullmatch(pair[0]))))


def count(messages):
    return collections.Counter(map(content, messages))


def difference(expected, arrived):
    missing, extra = count(expected) - count(arrived), count(arrived) - count(expected)
    examples = [[(body[:40], *rest) for body, *rest in itertools.islice(side, 2)] for side in (missing, extra)]
    return f"of {len(expected)} messages, {missing.total()} are missing and {extra.total()} are extra, such as {examples}"


def assert_same(expected, arrived):
    assert expected, "the case expects no message"
    assert count(arrived) == count(expected), difference(expected, arrived)
    ids = {message["body"]: message["sent"]["id"] for message in expected if "id" in message.get("sent", {})}
    changed = [(ids[message["body"]], message["id"]) for message in arrived if ids.get(message["body"], message["id"]) != message["id"]]
    assert not changed, f"message ids have changed: {changed[:2]}"


def expect(expected, *consumers, event="consumed"):
    """Waits until the consumers together have exactly these messages, each as often as it is listed. Returns what they have."""
    def arrived():
        return [message for consumer in consumers for message in consumer.messages(event)]

    wait_until(lambda: len(arrived()) >= len(expected), lambda: difference(expected, arrived()))
    time.sleep(QUIET_SECONDS)
    messages = arrived()
    assert_same(expected, messages)
    return messages


def expect_at_least_once(expected, *consumers):
    """Like expect(), but allows duplicates."""
    def arrived():
        return list({content(message): message for consumer in consumers for message in consumer.messages()}.values())

    wait_until(lambda: len(arrived()) >= len(expected), lambda: difference(expected, arrived()))
    time.sleep(QUIET_SECONDS)
    assert_same(expected, arrived())


def assert_in_order(sent, arrived):
    """The messages of each selector have arrived in the order of their sends."""
    for selector in {message["selector"] for message in sent}:
        bodies = [message["body"] for message in sent if message["selector"] == selector]
        wanted = set(bodies)
        assert [message["body"] for message in arrived if message["body"] in wanted] == bodies, f"the selector {selector} is out of order"


def wait_for_shares(*consumers):
    """Waits until the consumers have divided all queues among themselves."""
    def shares():
        return [(consumer.events("assigned") or [{"members": 0, "queues": []}])[-1] for consumer in consumers]

    wait_until(lambda: all(share["members"] == len(consumers) for share in shares())
               and sorted(queue for share in shares() for queue in share["queues"]) == list(range(QUEUES)),
               lambda: f"the shares are {shares()}")
    return [share["queues"] for share in shares()]


class Client:
    """A producer or consumer inside an agent."""

    def __init__(self, agent, name):
        self.agent, self.name, self.is_running = agent, name, True

    def call(self, verb, **fields):
        return self.agent.call(verb, self.name, **fields)

    def stop(self):
        if self.is_running and self.agent.process.poll() is None:
            self.is_running = False
            self.call("stop")

    def events(self, kind):
        return [event for event in self.agent.events.get(self.name, []) if event["event"] == kind]

    def messages(self, event="consumed"):
        return [entry["message"] for entry in self.events(event)]

    def try_send(self, messages, kind="sync"):
        return self.call("send", kind=kind, messages=messages)

    def send(self, messages, kind="sync"):
        """Every send must succeed. Each message gets its result under `sent`. Returns the messages."""
        outcomes = self.try_send(messages, kind)
        errors = [outcome["error"] for outcome in outcomes if "error" in outcome]
        assert not errors, f"{len(errors)} of {len(outcomes)} sends failed: {errors[0]}"
        if kind == "batch":
            outcomes = [{"queue": outcomes[0]["queue"], "offset": outcomes[0]["offset"] + i} for i in range(len(messages))]
        for message, outcome in zip(messages, outcomes, strict=True):
            message["sent"] = outcome
        return messages

    def refusal(self, message):
        """The send must fail. Returns the error that the application sees."""
        outcome, = self.try_send([message])
        assert "error" in outcome, f"the send succeeded: {outcome}"
        return outcome["error"]


class Case:
    """Its name is also that of its topic and of its consumer group."""

    def __init__(self, cluster, agent, name):
        self.cluster, self.agent = cluster, agent
        self.name = f"{name}-{agent.client}".replace(".", "").replace("_", "-")
        self.numbers, self.clients = itertools.count(), []

    def create_topic(self, *flags, name=None):
        self.cluster.run("topic", "create", name or self.name, "--queues", QUEUES, *flags)

    def drafts(self, number, properties=None, **fields):
        """Returns messages that all differ, with binary bodies, tags, keys, properties and flags."""
        return [{"topic": self.name, "body": f"{self.name} {i} é".encode() + b"\0\xff", "tag": f"tag{i % 3}", "keys": [f"key{i}", "shared"],
                 "flag": i % 5, "properties": {"number": str(i), "city": "杭州 = a b", **(properties or {})}, **fields}
                for i in itertools.islice(self.numbers, number)]

    def ordered_drafts(self, number):
        return [{**message, "selector": i % (2 * QUEUES)} for i, message in enumerate(self.drafts(number))]

    def start(self, kind, agent=None, keys=(), settings=None, **fields):
        """Java clients with the same `instance` share connections, credentials and errors. `keys` is None for unsigned requests."""
        agent, name = agent or self.agent, f"{self.name}-{next(self.numbers)}"
        is_shared = agent.is_java and keys == () and "nameServer" not in fields and "sql" not in fields
        if keys is not None:
            fields["accessKey"], fields["secretKey"] = keys or self.cluster.keys
        fields = {"group": self.name, "nameServer": self.cluster.address(), "instance": "shared" if is_shared else name, **fields}
        fields["instance"] += f"-{self.cluster.port_base}"
        patience = {"MqClientApiTimeout": 20000} if agent.is_at_least(4, 9) else {}
        settings = {name: str(value) for name, value in {**JAVA_SETTINGS, **patience, **(settings or {})}.items()}
        agent.call("start", name, kind=kind, settings=settings, **fields)
        self.clients.append(Client(agent, name))
        return self.clients[-1]

    def producer(self, kind="producer", settings=None, **fields):
        # After its default of 3 s, a client on a busy machine would send a duplicate.
        settings = {"SendMsgTimeout": 20000, **(settings or {})}
        return self.start(kind, settings=settings, **{"group": f"{self.name}-p{next(self.numbers)}", **fields})

    def consumer(self, kind="push", **fields):
        return self.start(kind, **{"topic": self.name, "expression": "*", **fields})

    def stop_clients(self):
        for client in self.clients:
            client.stop()

    def wait_for_commits(self, group=None):
        """Waits until the group has committed the end of each queue."""
        with self.cluster.connect() as connection:
            def offsets(code, **fields):
                return [connection.call(code, topic=self.name, queueId=queue, **fields)["extFields"].get("offset", "0")
                        for queue in range(QUEUES)]

            def committed():
                return offsets(wire.QUERY_OFFSET, consumerGroup=group or self.name, setZeroIfNotFound="false")

            ends = offsets(wire.MAX_OFFSET)
            wait_until(lambda: committed() == ends, lambda: f"the group has committed {committed()}, and the queues end at {ends}")

    def stop_committed(self, consumer):
        """Stops a consumer that has consumed everything, and waits until its group has committed that."""
        # The Go client closes its socket directly after its last one-way commits. If a response arrives at that moment, the client's
        # kernel discards the commits that it has not sent yet. So only its periodic commits are certain to arrive.
        if not consumer.agent.is_java:
            self.wait_for_commits()
        consumer.stop()
        self.wait_for_commits()


class Traffic(contextlib.AbstractContextManager):
    """Sends in the background. Like an application, it repeats a failed send before it goes on to the next message."""

    def __init__(self, case, producer, kind="sync", is_ordered=False):
        self.case, self.producer, self.kind, self.is_ordered = case, producer, kind, is_ordered
        self.sent, self.errors, self.stopping = [], [], threading.Event()
        self.sending = ThreadPoolExecutor(1).submit(self.send)

    def send(self):
        while not self.stopping.wait(0.04):
            message, = self.case.drafts(1, selector=len(self.sent) % (2 * QUEUES) if self.is_ordered else None)
            deadline = time.monotonic() + WAIT_SECONDS
            while "error" in (outcome := self.producer.try_send([message], self.kind)[0]):
                self.errors.append(outcome["error"])
                assert time.monotonic() < deadline, f"sends keep failing: {outcome['error']}"
                time.sleep(0.1)
            self.sent.append(message)

    def wait_for(self, number):
        """Waits until this many further messages have been sent."""
        goal = len(self.sent) + number
        wait_until(lambda: len(self.sent) >= goal or self.sending.done() and self.sending.result(), "the sends make no progress")

    def __exit__(self, *_):
        self.stopping.set()
        self.sending.result()
