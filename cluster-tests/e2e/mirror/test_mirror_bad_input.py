"""The mirror meets bad input at real brokers, which have access control and TLS.

Each test checks the exit code and the remedy, and that the copy has every message of the source exactly once.
"""
import json
import re

import pytest
from classic import wire
from classic.apache import MIN_OFFSET
from harness.processes import describe
from harness.wait import wait_until
from mirrors import CONFLICT, DENIED, FAILED, PROBLEM, UNREACHABLE, USAGE, Mirror

pytestmark = [pytest.mark.setup("test"), pytest.mark.parametrize("version", ["5.5.1", pytest.param("4.9.7", marks=pytest.mark.slow)])]
OPTIONS = {"acl": True, "tls": True, "settings": {"maxMessageSize": 8 << 20, "cleanResourceInterval": 1000}}
VERBS = (["plan"], ["run", "--until-caught-up"], ["status"])
HERE = ("--instance", "copy")
DELETE_TOPIC = 215


class Source:
    """A topic with 50 messages in each of its four queues, and the mirror's commands for it."""

    def __init__(self, apache, cluster, spawn, name):
        self.apache, self.cluster, self.spawn, self.name = apache, cluster, spawn, name
        self.sent = {}  # The bodies of each topic and queue.
        self.flags = {"--from": apache.address(), "--from-access-key": apache.keys[0], "--from-secret-file": apache.secret_file,
                      "--from-tls": True, "--from-tls-ca": apache.certificate}
        cluster.run("instance", "create", "copy", "--shards", 2, "--replicas", 1)
        self.create_topic(name)

    def create_topic(self, topic):
        self.apache.create_topic(topic, 2)
        self.sent[topic] = self.apache.send(topic, 200)

    def send(self, **options):
        for queue, bodies in self.apache.send(self.name, 200, **options).items():
            self.sent[self.name][queue] += bodies

    def words(self, verb, *more, flags=None, timeout="60s"):
        """`flags` replace those of the source, and None removes one."""
        words = ["mirror", verb, *more, *HERE, "--timeout", timeout]
        for flag, value in {**self.flags, **(flags or {})}.items():
            words += [] if value is None else [flag] if value is True else [flag, value]
        return [*words, *([] if verb == "switch" else ["--topic", f"*{self.name}*"])]

    def mirror(self, *words, code=0, says=(), **options):
        """Runs a command, which must end with `code` and print each of the patterns `says`. Returns its standard output."""
        done = self.cluster.attempt(*self.words(*words, **options))
        said = " ".join((done.stdout + done.stderr).split())
        assert done.returncode == code and all(re.search(pattern, said) for pattern in says), describe(done)
        assert self.apache.keys[1] not in said, "the secret key is printed"
        return done.stdout

    def copy(self, *words, **options):
        self.mirror("run", "--until-caught-up", *words, **options)

    def status(self):
        return json.loads(self.mirror("status", "-o", "json"))

    def follow(self):
        mirror = Mirror(self.spawn, self.cluster.command(*self.words("run")), self.cluster.environment())
        mirror.wait_until(self.is_copied, "the topic is not copied")
        return mirror

    def topics(self):
        return [topic["topic"] for topic in self.cluster.query("topic", "list", *HERE)]

    def stored(self, topic=None):
        lines = self.cluster.run("message", "export", topic or self.name, *HERE).splitlines()
        return sorted((message["queue"], message["offset"], message["body"].encode()) for message in map(json.loads, lines))

    def expected(self, topic=None):
        queues = sorted(self.sent[topic or self.name].items())
        return [(index, offset, body) for index, (_, bodies) in enumerate(queues) for offset, body in enumerate(bodies)]

    def is_copied(self):
        return self.name in self.topics() and self.stored() == self.expected()

    def assert_copied(self, topic=None):
        """Each message is here once, in its queue and at its offset."""
        assert self.stored(topic) == self.expected(topic)

    def assert_copied_with_loss(self, count):
        """After an accepted loss, the offsets may differ."""
        assert [(queue, body) for queue, _, body in self.stored()] == [(queue, body) for queue, _, body in self.expected()]
        assert self.status()["topics"][0]["skipped"] == count

    def refuse(self, flags, code, *says, verbs=VERBS, timeout="60s"):
        for verb in verbs:
            self.mirror(*verb, flags=flags, code=code, says=says, timeout=timeout)
        assert not self.topics(), "a command that was refused has created a topic"


@pytest.fixture
def apache(shared_apache, version):
    return shared_apache(version, **OPTIONS)


@pytest.fixture
def source(apache, cluster, spawn, name):
    return Source(apache, cluster, spawn, name)


def test_unreachable(source, apache):
    """A source that is unreachable is named, and one dead name server in a list does no harm."""
    nobody = f"127.0.0.1:{apache.ports['namesrv'] + 9}"
    source.refuse({"--from": nobody}, UNREACHABLE, nobody, "--from", timeout="5s")
    source.copy(flags={"--from": f"{nobody},{apache.address()}"})
    source.assert_copied()


def test_credentials(source, name, folder):
    """Missing and wrong credentials are refused, and the flags are named."""
    wrong = folder / "wrong.secret"
    wrong.write_text("not-the-secret")
    missing = {"--from-access-key": None, "--from-secret-file": None}
    for flags in missing, {"--from-access-key": "a-stranger"}, {"--from-secret-file": wrong}:
        source.refuse(flags, DENIED, "--from-access-key")
    source.copy()
    source.mirror("switch", name, flags={"--from-secret-file": wrong}, code=DENIED, says=("--from-access-key",))
    source.assert_copied()


def test_tls(source):
    """Clear text, an unknown authority and a wrong name are refused, and the flags are named."""
    source.refuse({"--from-tls": None, "--from-tls-ca": None}, UNREACHABLE, "--from-tls", verbs=VERBS[:1], timeout="5s")
    source.refuse({"--from-tls-ca": None}, UNREACHABLE, "certificate", "--from-tls-ca", verbs=VERBS[:1])
    source.refuse({"--from-tls-name": "other.example"}, UNREACHABLE, "mismatch", "--from-tls-name", verbs=VERBS[:1])
    source.copy(flags={"--from-tls-ca": None, "--from-tls-unverified": True})
    source.assert_copied()


def test_itself(source, cluster):
    """A mirror that is pointed at its own target is refused."""
    source.refuse({**dict.fromkeys(source.flags), "--from": cluster.address()}, USAGE, "TideMQ", "--from-context|target itself")


def test_has_messages(source, cluster, name):
    """A topic that has messages here is refused and keeps them, and the other topics are copied."""
    source.create_topic(f"{name}-other")
    cluster.run("topic", "create", name, "--queues", 4, *HERE)
    cluster.run("message", "send", name, "ours", *HERE)
    says = ("already has messages", "topic delete")
    source.mirror("plan", code=PROBLEM, says=says)
    source.copy(code=CONFLICT, says=says)
    source.assert_copied(f"{name}-other")
    cluster.run("message", "send", name, "ours", *HERE)
    assert [body for *_, body in source.stored()] == [b"ours"] * 2
    cluster.run("topic", "delete", name, *HERE, "--yes")
    source.copy()
    source.assert_copied()


def test_names(source, apache, name):
    """A topic and a group whose names TideMQ does not allow are reported, and the rest is copied."""
    source.create_topic(f"rocketmq-proxy-{name}")
    for group in "CID_HOUSEKEEPING_shop", "allowed":
        apache.create_group(group)
        apache.commit(group, name, 7)
    says = (f"rocketmq-proxy-{name}", "--topic", "CID_HOUSEKEEPING_shop", "does not allow")
    source.mirror("plan", code=PROBLEM, says=says)
    source.copy(code=USAGE, says=says)
    source.assert_copied()
    assert source.topics() == [name]
    assert {group["group"]: group["state"] for group in source.status()["groups"]}["allowed"] == "ready"


def test_two_mirrors(source):
    """A second mirror of a topic is refused and names the first, which goes on."""
    first = source.follow()
    source.copy(code=CONFLICT, says=(f"pid {first.process.pid}", "stop"))
    source.send()
    first.wait_until(source.is_copied, "the new messages are not copied")
    first.stop()


def test_changed_queues(source, apache, name):
    """Queues that the source adds are reported, and the others are still copied. A topic that loses queues stops until they are back."""
    mirror = source.follow()
    apache.create_topic(name, 3, brokers=["broker-a"])
    apache.send(name, 5, queues=[("broker-a", 2)])
    mirror.wait_until(lambda: "changed the topic's queues" in mirror.said(), "the added queue is not reported")
    source.send(queues=list(source.sent[name]))
    mirror.wait_until(source.is_copied, "the former queues are not copied")
    mirror.stop(CONFLICT)
    says = ("broker-a:2,broker-b:2 to broker-a:3,broker-b:2", "former queues")
    source.mirror("plan", code=PROBLEM, says=("partial", *says))
    source.mirror("status", "--verify", code=FAILED, says=("5 messages are left", "queue was added", *says))
    source.mirror("switch", name, code=CONFLICT, says=says)
    apache.create_topic(name, 1, brokers=["broker-a"])
    source.copy(code=CONFLICT, says=("to broker-a:1,broker-b:2",))
    apache.create_topic(name, 2)
    source.mirror("plan", says=("above the topic's present number of queues, such as at broker broker-a: 5",))
    source.send()
    source.copy()
    source.assert_copied()


def test_settings(source, apache, cluster, name):
    """A paused group arrives paused with its positions, and a topic with its write queues. The switch ends their copy."""
    def restrict(is_restricted):
        apache.create_group(name, consumeEnable=not is_restricted)
        apache.create_topic(name, 2, brokers=["broker-b"], write_queues=1 if is_restricted else 2)

    def here():
        return cluster.query("group", "show", name, *HERE)["paused"], cluster.query("topic", "show", name, *HERE)["writeQueues"]

    apache.create_group(name)
    apache.commit(name, name, 7)
    restrict(True)
    source.copy()
    source.assert_copied()
    assert here() == (True, 3)
    source.mirror("status", says=(f"{name} ready",))
    restrict(False)
    source.mirror("switch", name, says=("is paused here, but not at the source", "has other write queues here"))
    restrict(True)
    cluster.run("group", "resume", name, *HERE)
    cluster.run("topic", "update", name, "--write-queues", 4, *HERE)
    source.copy()
    assert here() == (False, 4)


def test_replaced_topic(source, apache, name):
    """A topic that was deleted and filled again at the source is not appended to its old copy."""
    source.copy()
    for broker in apache.brokers:
        apache.call(broker, DELETE_TOPIC, topic=name)
    apache.create_topic(name, 2)
    apache.send(name, 400)
    source.copy(code=CONFLICT, says=("is not the one that was copied", "delete it here"))
    source.mirror("status", "--verify", code=PROBLEM)
    source.assert_copied()


def test_too_large(source, apache, name):
    """A message that TideMQ cannot store stops its topic until the loss is accepted, and the loss stays counted."""
    apache.send(name, 1, size=5 << 20, queues=[("broker-b", 1)])
    source.send()
    source.copy(code=CONFLICT, says=("offset 50", f"--accept-loss '{name}'"))
    assert not [offset for index, offset, _ in source.stored() if index == 3 and offset >= 50], "the copy has passed the message"
    source.copy("--accept-loss", name)
    source.assert_copied_with_loss(1)


def test_early_switch(source, apache, cluster, name):
    """A mirrored topic refuses sends, and its switch is refused while a group consumes at the source."""
    apache.create_group(name)
    apache.commit(name, name, 7)
    source.copy()
    cluster.expect(DENIED, "mirror switch", "message", "send", name, "early", *HERE)
    with apache.connect("broker-b") as consumer:
        assert consumer.call(wire.HEARTBEAT, wire.heartbeat("a-consumer", name, name))["code"] == 0
        source.mirror("switch", name, code=CONFLICT, says=(f"group {name}", "source"))
    source.assert_copied()


def test_lost_broker(source, apache, name):
    """The mirror reports a broker that dies, copies the other one meanwhile, and catches up when it is back."""
    mirror = source.follow()
    apache.kill("broker-b")
    source.send(queues=[("broker-a", 0), ("broker-a", 1)])
    mirror.wait_until(lambda: source.is_copied() and "broker-b" in mirror.said(), "the lost broker stops the copy, or is not reported")
    source.mirror("switch", name, code=CONFLICT, says=("broker-b",))
    wait_until(lambda: len(apache.queues(name)) == 2, "the name server still knows the broker")
    status, plan = source.status(), json.loads(source.mirror("plan", "-o", "json", code=PROBLEM))
    assert (status["left"], status["topics"][0]["left"], status["caughtUp"]) == (None, None, False)
    assert any(note["code"] == "silent_brokers" and "broker-b" in note["text"] for note in plan["notes"])
    apache.start("broker-b")
    wait_until(lambda: len(apache.queues(name)) == 4, "the name server lacks a broker")
    source.send()
    mirror.wait_until(source.is_copied, "the mirror does not catch up")
    mirror.stop()
    source.mirror("status", "--verify")


def test_expired(new_apache, version, cluster, spawn, name):
    """Messages that expire before they are copied stop their topic until the loss is accepted, and the loss stays counted."""
    apache = new_apache(version, **OPTIONS)  # Shared servers would go on deleting the messages of other tests.
    apache.start()
    source = Source(apache, cluster, spawn, name)
    source.copy()
    apache.send(name, 200)
    apache.create_topic("filler")
    apache.send("filler", 40, size=1 << 20)  # The brokers begin new files.
    copied = source.expected()
    source.send()
    apache.expire()
    wait_until(lambda: all(apache.offset(MIN_OFFSET, name, queue) == 100 for queue in source.sent[name]), "the brokers keep old files", 180)
    source.copy(code=CONFLICT, says=("50 messages at offsets 50 to 99", f"--accept-loss '{name}'"))
    source.mirror("switch", name, code=CONFLICT, says=("--accept-loss",))
    assert source.stored() == copied, "the copy has passed the gap"
    source.copy("--accept-loss", name)
    source.assert_copied_with_loss(200)
