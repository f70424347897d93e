"""Classic consumers keep running while an operator resends dead letters, recreates topics and groups, and restores a backup."""
import re
from typing import Any

import pytest
from classic import wire
from classic.case import Case, Traffic, expect, expect_at_least_once
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1", slow="4.9.8 go")
COMMIT, POP, POP_ACK = 15, 200050, 200051
FAILS_ONCE = {"failures": "1", "retryLevel": "1"}
FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}
BROADCASTING = {"MessageModel": "BROADCASTING", **FROM_FIRST}


@pytest.fixture(autouse=True)
def bill_is_right(case):
    """Each test ends with a bill that equals the logs. Retries and resent dead letters, for example, are not sends."""
    yield
    case.cluster.run("bill", "verify")


@pytest.fixture
def java_properties():
    return ["rocketmq.client.rebalance.waitInterval=1000"]


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({}, "--compute", 2)
    cluster.add_user("local", "--from", "127.0.0.1/32")  # Go's pull consumer does not sign its route queries.
    return cluster


def test_resend(case):
    """A dead letter that is resent reaches the listener, with the name of its topic."""
    case.create_topic()
    consumer = case.consumer(settings={"MaxReconsumeTimes": 1})
    failing = case.producer().send(case.drafts(3, {"failures": "100", "retryLevel": "1"}))
    first, *_ = expect(failing * 2, consumer, event="failed")
    wait_until(lambda: case.cluster.query("group", "show", case.name)["deadLetters"] == 3, "there are no dead letters")
    case.wait_for_commits()
    story = case.cluster.query("message", "story", first["id"])
    events = [(line["event"], line["group"]) for line in story["events"] if line["event"] in ("sent", "waiting", "retried")]
    assert sorted(events, key=str) == [("retried", case.name), ("sent", None)], events
    states = {line["state"] for line in story["groups"] if line["topic"] == case.name}
    assert states == {"dead-lettered"}, states
    case.cluster.run("message", "dlq", "resend", case.name, "--all", "--yes")
    expect(failing * 4, consumer, event="failed")


def test_waiting_retries(case):
    """Retries that wait for their delay count as in flight."""
    case.create_topic()
    consumer = case.consumer()
    expect(case.producer().send(case.drafts(4, {"failures": "1", "retryLevel": "18"})), consumer, event="failed")
    case.wait_for_commits()
    assert case.cluster.query("group", "show", case.name)["inflight"] == 4


def recreate_topic(case: Case) -> None:
    case.cluster.run("topic", "delete", case.name)
    case.create_topic()


def drafts_by_queue(case: Case, *counts: int) -> list[dict[str, Any]]:
    return [draft for queue, count in enumerate(counts) for draft in case.drafts(count, selector=queue)]


def test_new_topic(case):
    """Each kind of consumer reads a recreated topic from its beginning, whether a queue is shorter than before, as long or longer."""
    case.create_topic()
    kinds = [("push", {}), ("orderly", {}), ("push", {"ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP"})]
    if not case.agent.is_java or case.agent.is_at_least(4, 6):
        kinds += [("lite", {}), ("lite", BROADCASTING)]
    if case.agent.is_at_least(5):
        kinds += [("push", {"ClientRebalance": "false"})]
    consumers = [case.consumer(kind, group=f"{case.name}-{i}", settings=settings) for i, (kind, settings) in enumerate(kinds)]
    consumers += [case.consumer(settings=BROADCASTING, instance=f"{case.name}-{name}") for name in ("running", "restarted")]
    producer = case.producer()
    before = producer.send(drafts_by_queue(case, 5, 5, 5, 5))
    expect(before * len(consumers), *consumers)
    consumers[-1].stop()
    recreate_topic(case)
    after = producer.send(drafts_by_queue(case, 2, 5, 9, 40))
    restarted = case.consumer(settings=BROADCASTING, instance=f"{case.name}-restarted")
    expect((before + after) * len(consumers), restarted, *consumers)
    case.wait_for_commits(f"{case.name}-0")


def test_more_queues(case):
    """A broadcasting consumer that starts at the end reads all queues of a topic that a send has recreated."""
    case.cluster.run("topic", "create", case.name, "--queues", 1)
    consumer = case.consumer(settings={"MessageModel": "BROADCASTING", "PollNameServerInterval": 5000}, instance=case.name)
    producer = case.producer()
    wait_until(lambda: producer.send(case.drafts(1)) and consumer.messages(), "the consumer gets no message")
    case.cluster.run("topic", "delete", case.name)
    sent = case.producer(instance=f"{case.name}-second").send(case.drafts(20))
    assert len({message["sent"]["queue"] for message in sent}) > 1
    bodies = {message["body"] for message in sent}
    wait_until(lambda: bodies <= {message["body"] for message in consumer.messages()}, "the consumer has skipped messages")


@pytest.mark.clients("5.5.1", slow="4.9.8")
def test_chosen_offsets(case):
    """In a recreated topic, a pull consumer is sent back from a stale offset, but not from one that it has chosen."""
    case.create_topic()
    producer, consumer = case.producer(), case.start("pull")
    sent = producer.send(drafts_by_queue(case, 3, 3))
    topic = {"topic": case.name, "key": sent[0]["sent"]["broker"], "expression": "*"}
    for queue in (0, 1):
        assert consumer.call("pull", queue=queue, offset=0, **topic)["next"] == 3
    recreate_topic(case)
    producer.send(drafts_by_queue(case, 8, 8, 8))
    assert case.start("pull", group=f"{case.name}-later").call("pull", queue=0, offset=3, **topic)["next"] == 8
    for queue in (0, 1):
        consumer.call("offsets", queue=queue, **topic)
    assert consumer.call("pull", queue=0, offset=3, **topic)["next"] == 0
    assert len(consumer.call("pull", queue=1, offset=6, **topic)["messages"]) == 2
    with case.cluster.connect() as tool:
        place = {"topic": case.name, "consumerGroup": case.name, "queueId": 2}
        assert tool.call(COMMIT, commitOffset=5, **place)["code"] == 0
        assert tool.call(wire.QUERY_OFFSET, **place)["extFields"]["offset"] == "5"


def test_late_acknowledgement(case):
    """The acknowledgement of a POP from a deleted topic does not end a delivery from the new one."""
    case.create_topic()
    producer, names = case.producer(), {"topic": case.name, "consumerGroup": case.name}
    with case.cluster.connect() as connection:
        def pop() -> str:
            producer.send(drafts_by_queue(case, 1))
            body = connection.call(POP, exp="*", invisibleTime=600000, pollTime=15000, **names)["body"]
            return str(re.findall(b"POP_CK\x01([^\x02]*)", body)[0], "ascii")

        stale = pop()
        recreate_topic(case)
        valid = pop()
        assert connection.call(POP_ACK, extraInfo=stale, **names)["code"] != 0
        assert case.cluster.query("group", "show", case.name)["inflight"] == 1
        assert connection.call(POP_ACK, extraInfo=valid, **names)["code"] == 0


def test_new_group(case):
    """A consumer gets all retries of a group that was created again."""
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    before = producer.send(case.drafts(4, FAILS_ONCE))
    expect(before, consumer)
    case.cluster.run("group", "delete", case.name)
    case.cluster.run("group", "create", case.name)
    expect_at_least_once(before + producer.send(case.drafts(8, FAILS_ONCE)), consumer)


def test_restore(case):
    """Consumers that are ahead of a restored backup get all new messages."""
    cluster, folder = case.cluster, case.cluster.folder
    passphrase = folder.with_suffix(".passphrase")
    passphrase.write_text("the passphrase of this backup")
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    broadcasting = case.consumer(group=f"{case.name}-all", settings=BROADCASTING)
    before = producer.send(case.drafts(12))
    expect(before, consumer)
    case.wait_for_commits()
    cluster.run("bill", "verify")
    cluster.run("cluster", "backup", folder.with_suffix(".backup"), "--with-secrets", "--passphrase-file", passphrase)
    before += producer.send(case.drafts(40))
    expect(before * 2, consumer, broadcasting)
    broadcasting.stop()

    keys = cluster.keys
    cluster.stop()
    cluster.folder = folder.with_name(f"{folder.name}-restored")
    cluster.start({})
    cluster.keys = keys
    cluster.run("instance", "delete", "default", "--yes")
    cluster.run("cluster", "restore", folder.with_suffix(".backup"), "--passphrase-file", passphrase, "--yes")
    with Traffic(case, producer) as traffic:
        traffic.wait_for(60)
    restarted = case.consumer(group=f"{case.name}-all", settings=BROADCASTING)
    expect_at_least_once(before + traffic.sent, consumer)
    expect_at_least_once(before + traffic.sent, broadcasting, restarted)
