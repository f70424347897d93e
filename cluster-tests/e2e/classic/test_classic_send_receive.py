"""Unchanged classic clients send and consume in every way that they offer, on a cluster with two compute nodes."""
import json
import random
import time

import pytest
from classic import wire
from classic.agent import ClientError
from classic.case import QUEUES, assert_in_order, assert_same, expect, wait_for_shares
from harness.wait import wait_until

pytestmark = pytest.mark.clients("4.9.8 5.5.1 go", slow="4.5.2")
FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}
java_only = pytest.mark.clients("4.9.8 5.5.1", slow="4.5.2")
in_short_run = pytest.mark.clients("4.9.8 5.5.1 go", slow="4.5.2", short="4.9.8")


@pytest.fixture
def java_properties():
    return ["rocketmq.client.rebalance.lockInterval=1000"]


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"transaction-first-check": "3s", "transaction-check-interval": "3s"}, "--compute", 2)
    cluster.add_user("local", "--from", "127.0.0.1/32")
    return cluster


def round_trip(case, kind="sync", number=20, **fields):
    case.create_topic()
    consumer = case.consumer(**fields)
    sent = case.producer(**fields).send(case.drafts(number), kind)
    return sent, expect(sent, consumer)


def assert_same_places(sent, arrived):
    places = {message["body"]: (message["sent"]["queue"], message["sent"]["offset"]) for message in sent}
    assert {message["body"]: (message["queue"], message["offset"]) for message in arrived} == places, "the sends reported other offsets"


def name_servers_of_two_homes(case):
    """Returns two name server addresses whose clients get different home nodes."""
    sources = {}
    for source in (f"127.0.0.{i}" for i in range(2, 64)):
        sources[case.cluster.home(case.name, source)] = source
        if len(sources) == 2:
            return [wire.Forwarder(case.cluster.address(), source).address for source in sources.values()]
    raise AssertionError(f"all clients have the same home: {sources}")


# ---- Sends

# The Go client sends a duplicate after a fixed timeout of 3 s, so it must not run beside the builds of the merge check.
@pytest.mark.clients("4.9.8 5.5.1 go", slow="4.5.2", short="4.9.8", merge="4.9.8 5.5.1 go", alone="go")
def test_sync(case):
    """Synchronous sends arrive at the offsets that they report."""
    assert_same_places(*round_trip(case, number=100))


def test_asynchronous(case):
    """Asynchronous sends arrive at the offsets that they report."""
    assert_same_places(*round_trip(case, "async", 300))


def test_oneway(case):
    """One-way sends arrive, also if the producer stops right behind them."""
    case.create_topic()
    producer = case.producer(instance="oneway")
    sent = producer.send(case.drafts(2)) + producer.send(case.drafts(50), "oneway")
    if case.agent.is_java:  # Java may close its socket before it has written a one-way send.
        sent += producer.send(case.drafts(2))
    producer.stop()
    expect(sent, case.consumer())


@in_short_run
def test_batch(case):
    """Batches of 3 and of 2,000 messages get consecutive offsets."""
    case.create_topic()
    producer = case.producer()
    sent = producer.send(case.drafts(3), "batch") + producer.send(case.drafts(2000), "batch")
    assert_same_places(sent, expect(sent, case.consumer()))


def test_large(case):
    """A body of 1 MiB, properties of 20 KB and a message with nothing but a body arrive."""
    case.create_topic()
    body = random.Random(1).randbytes(1 << 20)
    drafts = case.drafts(1, body=body) + case.drafts(1, {"long": "x" * 20000})
    drafts.append({"topic": case.name, "body": b"bare", "flag": 0, "properties": {}})
    expect(case.producer().send(drafts), case.consumer())


@in_short_run
def test_ordered(case):
    """An orderly consumer gets ordered sends in order, also when its listener fails."""
    case.create_topic()
    drafts = case.ordered_drafts(120)
    drafts[9]["properties"]["failures"] = "2"
    consumer = case.consumer("orderly")
    sent = case.producer().send(drafts)
    assert [message["sent"]["queue"] for message in sent] == [message["selector"] % QUEUES for message in sent], "a send changed its queue"
    assert_in_order(sent, expect(sent, consumer))
    assert_same([drafts[9]] * 2, consumer.messages("failed"))


@in_short_run
def test_delay_levels(case):
    """Messages with a delay level arrive no earlier than it says, and in order within a level."""
    case.create_topic()
    consumer, producer = case.consumer(), case.producer()
    slow, quick = case.drafts(10, {"DELAY": "2"}, selector=0), case.drafts(10, {"DELAY": "1"}, selector=1)
    begun = time.time()
    arrived = expect(producer.send(slow + quick), consumer)
    assert all(message["at"] >= begun + (5, 1)[message["queue"]] for message in arrived), "a message arrived early"
    assert_in_order(slow + quick, sorted(arrived, key=lambda message: message["offset"]))


def test_timers(case):
    """Each of the timer properties delays its message, and arrives with it."""
    case.create_topic()
    consumer, producer = case.consumer(), case.producer()
    due = int(time.time() * 1000) + 6000
    timer_properties = {"TIMER_DELAY_SEC": 6, "TIMER_DELAY_MS": 6000, "TIMER_DELIVER_MS": due, "__STARTDELIVERTIME": due}
    sent = producer.send([case.drafts(1, {name: str(value)})[0] for name, value in timer_properties.items()])
    asked = {message["body"]: {name: str(value)} for message, (name, value) in zip(sent, timer_properties.items(), strict=True)}
    for message in expect(sent, consumer):
        assert message["at"] * 1000 >= due, "a message arrived early"
        timer = {name: value for name, value in message["properties"].items() if name in timer_properties}
        assert timer == asked[message["body"]], f"the timer property is not the one that was sent: {message}"


@pytest.mark.clients("5.5.1")
def test_recall(case):
    """A recalled message does not arrive."""
    case.create_topic()
    consumer, producer = case.consumer(), case.producer()
    recalled, = producer.send(case.drafts(1, {"TIMER_DELAY_SEC": "12"}))
    assert producer.call("recall", topic=case.name, key=recalled["sent"]["recallHandle"]) == recalled["sent"]["id"]
    expect(producer.send(case.drafts(2, {"TIMER_DELAY_SEC": "12"})), consumer)


def test_compressed(case):
    """Compressed bodies are stored as they arrive: zlib, and with Java 5 also lz4 and zstd."""
    case.create_topic()
    sent = []
    for codec in ("ZLIB", "LZ4", "ZSTD") if case.agent.is_at_least(5, 4) else (None,):
        sent += case.producer(settings=codec and {"CompressType": codec}).send(case.drafts(1, body=f"{codec} ".encode() * 20000))
    assert all(message["storedBytes"] < 10000 for message in expect(sent, case.consumer())), "a body arrived uncompressed"


def wait_for_no_transactions(case):
    wait_until(lambda: case.cluster.query("message", "transactions", case.name)["open"] == 0, "transactions stay open")


@in_short_run
def test_transactions(case):
    """Only committed transactions arrive, whether the producer or its checker decides."""
    case.create_topic()
    consumer, producer = case.consumer(), case.producer("transactional")
    committed, rolled_back = case.drafts(4, {"local": "commit"}), case.drafts(4, {"local": "rollback"})
    late_committed, late_rolled_back = case.drafts(4, {"check": "commit"}), case.drafts(4, {"check": "rollback"})
    producer.send(rolled_back + late_rolled_back + committed + late_committed, "transaction")
    expect(committed + late_committed, consumer)
    wait_for_no_transactions(case)
    expect(committed + late_committed, consumer)
    checked = {message["body"]: message for message in producer.messages("checked") if "check" in message["properties"]}
    assert_same(late_committed + late_rolled_back, checked.values())


def test_killed_producer(case, new_agent):
    """A producer on another node checks the transactions of a killed one."""
    case.create_topic()
    first, second = name_servers_of_two_homes(case)
    consumer, survivor = case.consumer(), case.producer("transactional", group=f"{case.name}-p", nameServer=second)
    own = survivor.send(case.drafts(1, {"local": "commit"}), "transaction")
    victim = case.producer("transactional", group=f"{case.name}-p", nameServer=first, agent=new_agent("go"))
    committed, rolled_back = case.drafts(4, {"check": "commit"}), case.drafts(4, {"check": "rollback"})
    victim.send(rolled_back + committed, "transaction")
    victim.agent.kill()
    expect(own + committed, consumer)
    wait_for_no_transactions(case)
    expect(own + committed, consumer)
    checked = {message["body"]: message for message in survivor.messages("checked") if "check" in message["properties"]}
    assert_same(committed + rolled_back, checked.values())


@pytest.mark.clients("4.9.8 5.5.1 go")
def test_request_reply(case):
    """Each request gets its reply from a consumer on another node."""
    case.create_topic()
    first, second = name_servers_of_two_homes(case)
    consumer = case.consumer(nameServer=first, replier=case.producer(nameServer=first).name)
    wait_for_shares(consumer)
    requests = [case.drafts(1, body=f"request {i}".encode())[0] for i in range(6)]
    case.producer(nameServer=second).send(requests, "request")
    replies = [request["sent"]["reply"]["body"] for request in requests]
    assert replies == [b"reply to " + request["body"] for request in requests], replies
    expect(requests, consumer)
    assert not consumer.events("error"), consumer.events("error")


def test_trace(case, new_agent):
    """The trace topic records the send and the consumption of each message."""
    case.create_topic()
    consumer = case.consumer(trace=True)
    # In Java 4.5, only one client of a process can write traces.
    agent = new_agent(case.agent.client) if case.agent.client.startswith("4.5.") else case.agent
    sent = case.producer(trace=True, agent=agent).send(case.drafts(5))
    expect(sent, consumer)
    reader = case.consumer(topic="RMQ_SYS_TRACE_TOPIC", group=f"{case.name}-reader")
    ids = {message["sent"]["id"] for message in sent}

    def traced():
        records = [record.split("\1") for message in reader.messages() for record in message["body"].decode().split("\2")]
        return sorted((fields[0], field) for fields in records for field in ids.intersection(fields))

    expected = sorted((kind, message_id) for kind in ("Pub", "SubBefore", "SubAfter") for message_id in ids)
    wait_until(lambda: traced() == expected, lambda: f"the trace has {traced()}")


def test_auto_created(case):
    """The first send creates its topic, with the client's number of queues."""
    sent = case.producer().send(case.drafts(20))
    topic, = [topic for topic in case.cluster.query("topic", "list") if topic["topic"] == case.name]
    assert (topic["type"].lower(), topic["queues"]) == ("mixed", 4), topic
    expect(sent, case.consumer())


def test_namespaces(case):
    """Topics and groups of the same name in two namespaces are separate, also in their retries."""
    sent, consumers = {}, {}
    for namespace in ("east", "west"):
        case.create_topic(name=f"{namespace}%{case.name}")
        consumers[namespace] = case.consumer(settings={"Namespace": namespace})
        drafts = case.drafts(5) + case.drafts(1, {"failures": "1", "retryLevel": "1"})
        sent[namespace] = case.producer(settings={"Namespace": namespace}).send(drafts)
    for namespace, messages in sent.items():
        prefix = "" if case.agent.is_java else f"{namespace}%"  # Only the Java client removes it for the listener.
        expect([{**message, "topic": prefix + case.name} for message in messages], consumers[namespace])


# ---- Consumers

def test_resume(case, kind="push"):
    """A group continues where its stopped consumer has committed."""
    case.create_topic()
    producer, first = case.producer(), case.consumer(kind)
    expect(producer.send(case.drafts(30)), first)
    case.stop_committed(first)
    expect(producer.send(case.drafts(30)), case.consumer(kind))


@pytest.mark.clients("4.9.8 5.5.1 go", short="4.9.8")
def test_lite_pull(case):
    """A lite pull consumer gets each message, and its group continues where it has committed."""
    test_resume(case, "lite")


@java_only
def test_pull(case):
    """A pull consumer reads at the offsets that it chooses, and finds bounds, times and commits."""
    case.create_topic()
    producer, consumer = case.producer(), case.start("pull")
    early = producer.send(case.drafts(20, selector=1))
    time.sleep(0.5)
    middle = int(time.time() * 1000)
    time.sleep(0.5)
    sent = early + producer.send(case.drafts(20, selector=1))
    queue = {"topic": case.name, "key": sent[0]["sent"]["broker"], "queue": 1}

    def read(offset, expression):
        messages = []
        while offset < len(sent):
            pulled = consumer.call("pull", offset=offset, expression=expression, **queue)
            assert (pulled["min"], pulled["max"]) == (0, len(sent)) and pulled["next"] > offset, pulled
            offset, messages = pulled["next"], messages + pulled["messages"]
        return messages

    assert_same(sent, read(0, "*"))
    assert_in_order(sent, read(0, "*"))
    assert_same([message for message in sent[25:] if message["tag"] == "tag1"], read(25, "tag1"))
    consumer.call("commit", offset=7, **queue)
    offsets = consumer.call("offsets", time=middle, **queue)
    assert offsets == {"min": 0, "max": 40, "atTime": 20, "committed": 7}, offsets


def test_broadcast(case):
    """Each broadcasting consumer gets every message."""
    case.create_topic()
    settings = {"MessageModel": "BROADCASTING", **FROM_FIRST}
    consumers = [case.consumer(settings=settings), case.consumer(settings=settings, instance="second")]
    sent = case.producer().send(case.drafts(30))
    for consumer in consumers:
        expect(sent, consumer)


@pytest.mark.clients("5.5.1")
def test_pop(case):
    """POP consumers share all queues, and a failed message returns."""
    case.create_topic()
    case.cluster.run("group", "create", case.name)
    with case.cluster.connect() as connection:
        mode = {"topic": case.name, "consumerGroup": case.name, "mode": "POP", "popShareQueueNum": 0}
        response = connection.call(wire.SET_REQUEST_MODE, json.dumps(mode).encode())
        assert response["code"] == 0, response
    consumers = [case.consumer(settings={"ClientRebalance": "false", **FROM_FIRST}, instance=instance) for instance in ("shared", "second")]
    failing = case.drafts(1, {"failures": "1"})
    arrived = expect(case.producer().send(failing + case.drafts(60)), *consumers)
    assert all("POP_CK" in message["properties"] for message in arrived), "a message was pulled"
    expect(failing, *consumers, event="failed")
    case.wait_for_commits()


@in_short_run
def test_rebalance(case):
    """Consumers divide the queues when one joins, and take them over when one leaves."""
    case.create_topic()
    producer, first = case.producer(), case.consumer()
    wait_for_shares(first)
    second = case.consumer(instance="joining")
    shares = wait_for_shares(first, second)
    sent = producer.send(case.drafts(40))
    own, other = ([message for message in sent if message["sent"]["queue"] in share] for share in shares)
    expect(own, first)
    expect(other, second)
    case.wait_for_commits()
    second.stop()
    wait_for_shares(first)
    expect(own + producer.send(case.drafts(40)), first)


@in_short_run
def test_retries(case):
    """A failed message returns with its retry count, after the chosen delay or the default of 10 s."""
    case.create_topic()
    consumer = case.consumer()
    quick, slow = case.drafts(5, {"failures": "2", "retryLevel": "1"}), case.drafts(1, {"failures": "1"})
    for message in expect(case.producer().send(quick + slow + case.drafts(5)), consumer):
        assert message["retries"] == int(message["properties"].get("failures", 0)), message
    assert_same(quick * 2 + slow, consumer.messages("failed"))
    failure, success = (message for message in consumer.messages("failed") + consumer.messages() if message["body"] == slow[0]["body"])
    assert success["at"] - failure["at"] > 5, "the retry came early"


def test_dead_letters(case, kind="push"):
    """A message that keeps failing becomes a dead letter, which another group can consume."""
    case.create_topic()
    consumer = case.consumer(kind, settings={"MaxReconsumeTimes": 2})
    failing, good = case.drafts(2, {"failures": "3", "retryLevel": "1"}, selector=0), case.drafts(3, selector=0)
    case.producer().send(failing + good)
    expect(failing * 3, consumer, event="failed")
    reader = case.consumer(topic=f"%DLQ%{case.name}", group=f"{case.name}-reader", settings=FROM_FIRST)
    expect([{**message, "topic": f"%DLQ%{case.name}"} for message in failing], reader)
    expect(good, consumer)


@java_only  # The Go client retries an orderly message forever.
def test_orderly_dead_letters(case):
    """An orderly consumer gives up on a message that keeps failing, and its queue continues."""
    test_dead_letters(case, "orderly")


@in_short_run
def test_tag_filter(case):
    """A consumer gets only its tags."""
    case.create_topic()
    consumer = case.consumer(expression="tag0 || tag2")
    sent = case.producer().send(case.drafts(60))
    expect([message for message in sent if message["tag"] != "tag1"], consumer)


def test_sql_filter(case):
    """A consumer gets only what matches its SQL92 expression."""
    case.create_topic()
    consumer = case.consumer(sql=True, expression="number BETWEEN 10 AND 40 AND TAGS <> 'tag1' AND absent IS NULL")
    sent = case.producer().send(case.drafts(60))
    expect([message for message in sent if 10 <= int(message["properties"]["number"]) <= 40 and message["tag"] != "tag1"], consumer)


@java_only
def test_lookup(case):
    """Messages are found by their offset id and by a key."""
    case.create_topic()
    producer = case.producer()
    sent = producer.send(case.drafts(10))
    for message in sent:
        offset_id = message["sent"]["offsetId"]
        assert offset_id.startswith("7F000001"), f"the client would connect to another host than this one: {offset_id}"
        assert_same([message], [producer.call("view", topic=case.name, key=offset_id)])
    assert_same([sent[3]], producer.call("query", topic=case.name, key=sent[3]["keys"][0]))
    assert_same(sent, producer.call("query", topic=case.name, key="shared"))


# ---- Connections and access

def test_unsigned(case):
    """A client without credentials acts as the user of its network."""
    round_trip(case, keys=None)


@pytest.mark.clients("4.9.8 5.5.1", slow="4.5.2", short="4.9.8")
def test_tls(case):
    """Clients use TLS."""
    forwarder = wire.Forwarder(case.cluster.address())
    round_trip(case, nameServer=forwarder.address, instance="tls", settings={"UseTLS": "true"})
    assert {first[0] for first in forwarder.first_bytes} == {0x16}, "the client did not begin with a TLS handshake"


@java_only
def test_binary_header(case):
    """Clients use the binary header."""
    forwarder = wire.Forwarder(case.cluster.address())
    round_trip(case, nameServer=forwarder.address, instance="binary", binary=True)
    assert {first[4] for first in forwarder.first_bytes} == {1}, "the client used another header type"


def assert_gets_nothing(case, keys):
    """Checks that a consumer with these keys gets none of the messages that a rightful one gets."""
    try:
        intruder = case.consumer(keys=keys, group=f"{case.name}-intruder")
    except ClientError as error:  # The Go client does not start without a route.
        assert not case.agent.is_java and "route" in str(error), error
        intruder = None
    expect(case.producer().send(case.drafts(8)), case.consumer())
    assert not intruder or not intruder.messages(), "the intruder got a message"


def test_wrong_secret(case):
    """A wrong secret is refused with the reason, although the client's network has a user."""
    case.create_topic()
    keys = case.cluster.keys[0], "not the secret"
    error = case.producer(keys=keys).refusal(case.drafts(1)[0])
    assert "signature" in error.lower(), error
    assert_gets_nothing(case, keys)


def test_missing_right(case):
    """A refusal names the missing right, and a grant reaches an open connection."""
    allowed = f"{case.name}-allowed"
    case.create_topic()
    case.create_topic(name=allowed)
    user = case.name.replace("-", "")
    keys = case.cluster.add_user(user)
    case.cluster.run("acl", "grant", user, "--topic", allowed, "--actions", "pub")
    case.cluster.run("acl", "grant", user, "--group", "*", "--actions", "sub")
    producer = case.producer(keys=keys)
    expect(producer.send(case.drafts(3, topic=allowed)), case.consumer(topic=allowed, group=allowed))
    error = producer.refusal(case.drafts(1)[0])
    assert "pub" in error and case.name in error, error
    assert_gets_nothing(case, keys)
    case.cluster.run("acl", "grant", user, "--topic", case.name, "--actions", "pub")
    wait_until(lambda: "error" not in producer.try_send(case.drafts(1))[0], "the grant has no effect")
