"""The cases of cluster-tests/e2e/mirror/bad-input. Each has an instance of its own, and a topic with the same name at the source."""
import json
import re
import subprocess
import threading
import time
import traceback

from check import check
from classic import wire
from classic.apache import MIN_OFFSET
from classic.mirror import Mirror
from classic.script import run_script
from harness.cluster import TIDECTL
from harness.wait import wait_until

FAILED, USAGE, UNREACHABLE, CONFLICT, DENIED, PROBLEM = 1, 2, 3, 5, 6, 9
VERBS = (["plan"], ["run", "--until-caught-up"], ["status"])
DELETE_TOPIC = 215


class Case:
    def __init__(self, run, apache, cluster, name):
        self.run, self.apache, self.cluster, self.name = run, apache, cluster, name.replace("_", "-")
        self.sent = {}  # The bodies of each topic and queue.
        self.flags = {"--from": apache.address(), "--from-access-key": apache.keys[0], "--from-secret-file": apache.secret_file,
                      "--from-tls": True, "--from-tls-ca": apache.certificate}
        cluster.run("instance", "create", self.name, "--shards", 2, "--replicas", 1)
        self.create_topic(self.name)

    def create_topic(self, topic):
        self.apache.create_topic(topic, 2)
        self.sent[topic] = {queue: [] for queue in self.apache.queues(topic)}
        self.send(topic)

    def send(self, topic=None, count=200, **options):
        for queue, bodies in self.apache.send(topic or self.name, count, **options).items():
            self.sent[topic or self.name][queue] += bodies

    def words(self, verb, *more, flags=None, timeout="60s"):
        """`flags` replace those of the source, and None removes one."""
        words = [TIDECTL, "mirror", verb, *more, "--instance", self.name, "--timeout", timeout]
        for flag, value in {**self.flags, **(flags or {})}.items():
            words += [] if value is None else [flag] if value is True else [flag, value]
        return [*map(str, words), *([] if verb == "switch" else ["--topic", f"*{self.name}*"])]

    def mirror(self, *words, code=0, says=(), **options):
        """Runs a command, which must end with `code` and print each of the patterns `says`. Returns its standard output."""
        words = self.words(*words, **options)
        done = subprocess.run(words, env=self.cluster.environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180,
                              check=False)
        said = " ".join((done.stdout + done.stderr).split())
        assert done.returncode == code and all(re.search(pattern, said) for pattern in says), \
            f"{' '.join(words[1:4])} should end with {code} and say {says}, but ends with {done.returncode}: {said}"
        assert self.apache.keys[1] not in said, "the secret key is printed"
        return done.stdout

    def copy(self, *words, **options):
        self.mirror("run", "--until-caught-up", *words, **options)

    def follow(self):
        return Mirror(self.run, self.words("run"), self.cluster.environment())

    def topics(self):
        return [topic["topic"] for topic in self.cluster.query("topic", "list", "--instance", self.name)]

    def stored(self, topic=None):
        lines = self.cluster.run("message", "export", topic or self.name, "--instance", self.name).splitlines()
        return sorted((message["queue"], message["offset"], message["body"].encode()) for message in map(json.loads, lines))

    def expected(self, topic=None):
        queues = sorted(self.sent[topic or self.name].items())
        return [(index, offset, body) for index, (_, bodies) in enumerate(queues) for offset, body in enumerate(bodies) if body]

    def is_copied(self, topic=None):
        return (topic or self.name) in self.topics() and self.stored(topic) == self.expected(topic)

    def assert_copied(self, topic=None):
        """Each message is here once, in its queue and at its offset."""
        stored, expected = self.stored(topic), self.expected(topic)
        assert expected and stored == expected, f"{len(stored)} of {len(expected)} messages are here: {sorted({*stored} ^ {*expected})[:2]}"

    def assert_copied_in_order(self):
        """After an accepted loss, the offsets may differ."""
        stored, expected = ([(queue, body) for queue, _, body in messages] for messages in (self.stored(), self.expected()))
        assert stored == expected, f"{len(stored)} of {len(expected)} messages are here"

    def skipped(self):
        return json.loads(self.mirror("status", "-o", "json"))["topics"][0]["skipped"]

    def refuse_source(self, flags, code, *says, verbs=VERBS, timeout="60s"):
        for verb in verbs:
            self.mirror(*verb, flags=flags, code=code, says=says, timeout=timeout)
        assert not self.topics(), "a command that was refused has created a topic"


def unreachable(case):
    """a source that is unreachable is named, and one dead name server in a list does no harm"""
    nobody = f"127.0.0.1:{case.apache.ports['namesrv'] + 9}"
    case.refuse_source({"--from": nobody}, UNREACHABLE, nobody, "--from", timeout="5s", verbs=VERBS if case.run.is_full else VERBS[:2])
    case.copy(flags={"--from": f"{nobody},{case.apache.address()}"})
    case.assert_copied()


def credentials(case):
    """missing and wrong credentials are refused, and the flags are named"""
    wrong = case.run.folder / "wrong.secret"
    wrong.write_text("not-the-secret")
    for flags in ({"--from-access-key": None, "--from-secret-file": None}, {"--from-access-key": "a-stranger"},
                  {"--from-secret-file": wrong}):
        case.refuse_source(flags, DENIED, "--from-access-key")
    case.copy()
    case.mirror("switch", case.name, flags={"--from-secret-file": wrong}, code=DENIED, says=("--from-access-key",))
    case.assert_copied()


def tls(case):
    """clear text, an unknown authority and a wrong name are refused, and the flags are named"""
    case.refuse_source({"--from-tls": None, "--from-tls-ca": None}, UNREACHABLE, "--from-tls", verbs=VERBS[:1], timeout="5s")
    case.refuse_source({"--from-tls-ca": None}, UNREACHABLE, "certificate", "--from-tls-ca", verbs=VERBS[:1])
    case.refuse_source({"--from-tls-name": "other.example"}, UNREACHABLE, "mismatch", "--from-tls-name", verbs=VERBS[:1])
    case.copy(flags={"--from-tls-ca": None, "--from-tls-unverified": True})
    case.assert_copied()


def itself(case):
    """a mirror that is pointed at its own target is refused"""
    flags = {**dict.fromkeys(case.flags), "--from": case.cluster.address()}
    case.refuse_source(flags, USAGE, "TideMQ", "--from-context|target itself")


def has_messages(case):
    """a topic that has messages here is refused and keeps them, and the other topics are copied"""
    other = f"{case.name}-other"
    case.create_topic(other)
    case.cluster.run("topic", "create", case.name, "--queues", 4, "--instance", case.name)
    case.cluster.run("message", "send", case.name, "ours", "--instance", case.name)
    says = ("already has messages", "topic delete")
    case.mirror("plan", code=PROBLEM, says=says)
    case.copy(code=CONFLICT, says=says)
    case.assert_copied(other)
    case.cluster.run("message", "send", case.name, "ours", "--instance", case.name)
    assert [body for *_, body in case.stored()] == [b"ours"] * 2, "the refused topic has changed"
    case.cluster.run("topic", "delete", case.name, "--instance", case.name, "--yes")
    case.copy()
    case.assert_copied()


def names(case):
    """a topic and a group whose names TideMQ does not allow are reported, and the rest is copied"""
    topic, group = f"rocketmq-proxy-{case.name}", "CID_HOUSEKEEPING_shop"
    case.create_topic(topic)
    for name in (group, "allowed"):
        case.apache.create_group(name)
        case.apache.commit(name, case.name, 7)
    says = (topic, "--topic", group, "does not allow")
    case.mirror("plan", code=PROBLEM, says=says)
    case.copy(code=USAGE, says=says)
    case.assert_copied()
    assert case.topics() == [case.name], case.topics()
    groups = {group["group"]: group["state"] for group in json.loads(case.mirror("status", "-o", "json"))["groups"]}
    assert groups["allowed"] == "ready", groups


def two_mirrors(case):
    """a second mirror of a topic is refused and names the first, which goes on"""
    first = case.follow()
    wait_until(case.is_copied, first.said)
    case.copy(code=CONFLICT, says=(f"pid {first.process.pid}", "stop"))
    case.send()
    wait_until(case.is_copied, first.said)
    assert first.stop() == 0, first.said()


def changed_queues(case):
    """queues that the source adds are reported and the others still copied, and a topic that loses queues stops until they are back"""
    follower = case.follow()
    wait_until(case.is_copied, follower.said)
    case.apache.create_topic(case.name, 3, brokers=["broker-a"])
    case.apache.send(case.name, 5, queues=[("broker-a", 2)])
    wait_until(lambda: "changed the topic's queues" in follower.said(), follower.said)
    case.send(queues=list(case.sent[case.name]))
    wait_until(case.is_copied, follower.said)
    assert follower.stop() == CONFLICT, follower.said()
    says = ("broker-a:2,broker-b:2 to broker-a:3,broker-b:2", "former queues")
    case.mirror("plan", code=PROBLEM, says=("partial", *says))
    case.mirror("status", "--verify", code=FAILED, says=("5 messages are left", "queue was added", *says))
    case.mirror("switch", case.name, code=CONFLICT, says=says)
    case.apache.create_topic(case.name, 1, brokers=["broker-a"])
    case.copy(code=CONFLICT, says=("to broker-a:1,broker-b:2",))
    case.apache.create_topic(case.name, 2)
    case.mirror("plan", says=("above the topic's present number of queues, such as at broker broker-a: 5",))
    case.send()
    case.copy()
    case.assert_copied()


def settings(case):
    """a paused group arrives paused with its positions, a topic with its write queues, and the switch ends their copy"""
    def here():
        return (case.cluster.query("group", "show", case.name, "--instance", case.name)["paused"],
                case.cluster.query("topic", "show", case.name, "--instance", case.name)["writeQueues"])

    case.apache.create_group(case.name)
    case.apache.commit(case.name, case.name, 7)
    case.apache.create_group(case.name, consumeEnable=False)
    case.apache.create_topic(case.name, 2, brokers=["broker-b"], write_queues=1)
    case.copy()
    case.assert_copied()
    assert here() == (True, 3), here()
    case.mirror("status", says=(f"{case.name} ready",))
    case.apache.create_group(case.name)
    case.apache.create_topic(case.name, 2, brokers=["broker-b"])
    case.mirror("switch", case.name, says=("is paused here, but not at the source", "has other write queues here"))
    case.apache.create_group(case.name, consumeEnable=False)
    case.apache.create_topic(case.name, 2, brokers=["broker-b"], write_queues=1)
    case.cluster.run("group", "resume", case.name, "--instance", case.name)
    case.cluster.run("topic", "update", case.name, "--write-queues", 4, "--instance", case.name)
    case.copy()
    assert here() == (False, 4), here()


def replaced_topic(case):
    """a topic that was deleted and filled again at the source is not appended to its old copy"""
    case.copy()
    for broker in case.apache.brokers:
        case.apache.call(broker, DELETE_TOPIC, topic=case.name)
    case.apache.create_topic(case.name, 2)
    case.apache.send(case.name, 400)
    case.copy(code=CONFLICT, says=("is not the one that was copied", "delete it here"))
    case.mirror("status", "--verify", code=PROBLEM)
    case.assert_copied()


def too_large(case):
    """a message that TideMQ cannot store stops its topic until the loss is accepted, and the loss stays counted"""
    queue = ("broker-b", 1)
    case.apache.send(case.name, 1, size=5 << 20, queues=[queue])
    case.send()
    case.copy(code=CONFLICT, says=("offset 50", f"--accept-loss '{case.name}'"))
    assert not [offset for index, offset, _ in case.stored() if index == 3 and offset >= 50], "the copy has passed the message"
    case.copy("--accept-loss", case.name)
    case.assert_copied_in_order()
    assert case.skipped() == 1, case.skipped()


def early_switch(case):
    """a mirrored topic refuses sends, and its switch is refused while a group consumes at the source"""
    case.apache.create_group(case.name)
    case.apache.commit(case.name, case.name, 7)
    case.copy()
    try:
        case.cluster.run("message", "send", case.name, "early", "--instance", case.name)
    except AssertionError as error:
        assert "mirror switch" in str(error), error
    with case.apache.connect("broker-b") as consumer:
        assert consumer.call(wire.HEARTBEAT, wire.heartbeat("a-consumer", case.name, case.name))["code"] == 0
        case.mirror("switch", case.name, code=CONFLICT, says=(f"group {case.name}", "source"))
    case.assert_copied()


def lost_broker(case):
    """the mirror reports a broker that dies, copies the other one meanwhile, and catches up when it is back"""
    follower = case.follow()
    wait_until(case.is_copied, follower.said)
    case.apache.kill("broker-b")
    case.send(queues=[("broker-a", 0), ("broker-a", 1)])
    wait_until(lambda: case.is_copied() and "broker-b" in follower.said(), follower.said)
    case.mirror("switch", case.name, code=CONFLICT, says=("broker-b",))
    wait_until(lambda: len(case.apache.queues(case.name)) == 2, "the name server forgets the broker")
    status, plan = (json.loads(case.mirror(verb, "-o", "json", code=code)) for verb, code in (("status", 0), ("plan", PROBLEM)))
    assert (status["left"], status["topics"][0]["left"], status["caughtUp"]) == (None, None, False), status
    assert [note for note in plan["notes"] if note["code"] == "silent_brokers" and "broker-b" in note["text"]], plan["notes"]
    case.apache.start("broker-b")
    wait_until(lambda: len(case.apache.queues(case.name)) == 4, "the name server knows both brokers")
    case.send()
    wait_until(case.is_copied, follower.said)
    assert follower.stop() == 0, follower.said()
    case.mirror("status", "--verify")


def expired(case):
    """messages that expire before they are copied stop their topic until the loss is accepted, and the loss stays counted"""
    case.copy()
    case.send()
    case.apache.create_topic("filler")
    case.apache.send("filler", 40, size=1 << 20)  # The brokers begin new files.
    lost = {queue: range(50, len(bodies)) for queue, bodies in case.sent[case.name].items()}
    before = case.expected()
    case.send()
    case.apache.expire()
    wait_until(lambda: all(case.apache.offset(MIN_OFFSET, case.name, queue) == 100 for queue in lost), "the brokers delete their old files")
    case.copy(code=CONFLICT, says=("50 messages at offsets 50 to 99", f"--accept-loss '{case.name}'"))
    case.mirror("switch", case.name, code=CONFLICT, says=("--accept-loss",))
    assert case.stored() == [message for message in before if message[1] < 50], "the copy has passed the gap"
    case.copy("--accept-loss", case.name)
    for queue, offsets in lost.items():
        del case.sent[case.name][queue][offsets.start:offsets.stop]
    case.assert_copied_in_order()
    assert case.skipped() == 200, case.skipped()


def main(run):
    apache = run.new_apache(acl=True, tls=True, settings={"maxMessageSize": 8 << 20, "cleanResourceInterval": 1000})
    apache.launch()
    cluster = run.new_cluster()
    cluster.start({})
    apache.wait_until_ready()

    def run_case(function):
        if run.selected and function.__name__ not in run.selected:
            return
        name, started = f"{function.__name__}: {function.__doc__}", time.monotonic()
        try:
            function(Case(run, apache, cluster, function.__name__))
        except Exception as error:
            lines = [str(frame.lineno) for frame in traceback.extract_tb(error.__traceback__) if frame.filename == __file__]
            check(False, name, f"line {', '.join(lines[1:])}: {type(error).__name__}: {' '.join(str(error).split())[:1500]}")
        else:
            check(True, f"{name} ({time.monotonic() - started:.0f} s)")

    together = (unreachable, credentials, tls, itself, has_messages, names, two_mirrors, changed_queues, replaced_topic,
                too_large, early_switch, settings)
    threads = [threading.Thread(target=run_case, args=(function,), daemon=True) for function in together]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    # These disturb the whole source.
    for function in (expired, lost_broker) if run.is_full else (lost_broker,):
        run_case(function)


run_script(main)
