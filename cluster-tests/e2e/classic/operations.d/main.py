"""The cases of cluster-tests/e2e/classic/operations."""
import re
from typing import Any

from classic import wire
from classic.case import Case, Traffic, expect, expect_at_least_once, only, run_script, wait_until

COMMIT, POP, POP_ACK = 15, 200050, 200051
FAILS_ONCE = {"failures": "1", "retryLevel": "1"}
FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}
BROADCASTING = {"MessageModel": "BROADCASTING", **FROM_FIRST}


def resend(case):
    """a dead letter that is resent reaches the listener, with the name of its topic"""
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


def waiting_retries(case):
    """retries that wait for their delay count as in flight"""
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


def new_topic(case: Case) -> None:
    """each kind of consumer reads a recreated topic from its beginning, whether a queue is shorter than before, as long or longer"""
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


def more_queues(case: Case) -> None:
    """a broadcasting consumer that starts at the end reads all queues of a topic that a send has recreated"""
    case.cluster.run("topic", "create", case.name, "--queues", 1)
    consumer = case.consumer(settings={"MessageModel": "BROADCASTING", "PollNameServerInterval": 5000}, instance=case.name)
    producer = case.producer()
    wait_until(lambda: producer.send(case.drafts(1)) and consumer.messages(), "the consumer gets no message")
    case.cluster.run("topic", "delete", case.name)
    sent = case.producer(instance=f"{case.name}-second").send(case.drafts(20))
    assert len({message["sent"]["queue"] for message in sent}) > 1
    bodies = {message["body"] for message in sent}
    wait_until(lambda: bodies <= {message["body"] for message in consumer.messages()}, "the consumer has skipped messages")


@only(lambda agent: agent.is_java)
def chosen_offsets(case: Case) -> None:
    """in a recreated topic, a pull consumer is sent back from a stale offset, but not from one that it has chosen"""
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


def late_acknowledgement(case: Case) -> None:
    """the acknowledgement of a POP from a deleted topic does not end a delivery from the new one"""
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


def new_group(case):
    """a consumer gets all retries of a group that was created again"""
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    before = producer.send(case.drafts(4, FAILS_ONCE))
    expect(before, consumer)
    case.cluster.run("group", "delete", case.name)
    case.cluster.run("group", "create", case.name)
    expect_at_least_once(before + producer.send(case.drafts(8, FAILS_ONCE)), consumer)


def restore(case):
    """consumers that are ahead of a restored backup get all new messages"""
    cluster, folder = case.cluster, case.cluster.folder
    passphrase = folder.with_suffix(".passphrase")
    passphrase.write_text("the passphrase of this backup")
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    broadcasting = case.consumer(group=f"{case.name}-all", settings=BROADCASTING)
    before = producer.send(case.drafts(12))
    expect(before, consumer)
    case.wait_for_commits()
    cluster.run("bill", "verify")  # The earlier cases have made retries, which are not sends.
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


def main(run):
    cluster = run.new_cluster()
    cluster.start({}, "--compute", 2)
    cluster.add_user("local", "--from", "127.0.0.1/32")  # Go's pull consumer does not sign its route queries.
    agents = [run.new_agent(client, "rocketmq.client.rebalance.waitInterval=1000") for client in run.clients]
    together = (resend, waiting_retries, new_topic, more_queues, chosen_offsets, late_acknowledgement, new_group)
    run.check_all([(function, cluster, agent) for agent in agents for function in together], pause=0.5)
    for agent in agents:
        run.check(restore, cluster, agent)


run_script(main)
