"""An instance gets more shards and its topics more queues, under classic clients. message-types does the same for gRPC clients."""
import pytest
from classic import wire
from classic.case import QUEUES, Traffic, assert_in_order, assert_same, expect, expect_at_least_once
from harness.wait import wait_until
from tenant_tools import applying

each_client = pytest.mark.clients("5.5.1", slow="4.9.8 4.5.2 go")
CREATE, UPDATE = ("instance", "create", "default", "--replicas", 1, "--shards", 2), ("instance", "update", "default")
QUICK_ROUTES = {"PollNameServerInterval": 500}
BROADCASTING, FROM_FIRST = {"MessageModel": "BROADCASTING"}, {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}
HAS_FILTER, RETRY_AT_ONCE, OFFSET_MOVED = 4, 20, 21


@pytest.fixture
def cluster(new_cluster):
    """Another instance takes the next ids, so the ids of the added shards do not follow those of the first two."""
    cluster = new_cluster()
    cluster.start({"meta.growth-wait": "2s", "meta.max-shards": 8, "transaction-first-check": "4s"}, "--compute", 2)
    cluster.run("instance", "delete", "default", "--yes")
    cluster.run(*CREATE, "--spare-broker", "false")
    cluster.run("instance", "create", "other", "--replicas", 1, "--shards", 2)
    cluster.keys = cluster.add_user("shop")
    return cluster


@pytest.fixture
def java_properties():
    return ["rocketmq.client.rebalance.waitInterval=1000"]


def new_producer(case, kind="producer"):
    return case.producer(kind, keys=case.cluster.keys, settings=QUICK_ROUTES)


def new_consumer(case, kind="push", settings=None, **fields):
    return case.consumer(kind, keys=case.cluster.keys, settings=QUICK_ROUTES | (settings or {}), **fields)


def show(cluster, topic):
    return cluster.query("topic", "show", topic)


def grow(cluster, topic):
    cluster.run(*UPDATE, "--shards", 5)
    assert cluster.query("topic", "update", topic, "--queues", 10)["openQueues"] == QUEUES
    wait_until(lambda: "openQueues" not in show(cluster, topic), "the new queues stay closed")


def test_refusals_name_the_remedy(cluster):
    cluster.run("topic", "create", "orders")
    cluster.expect(5, "cannot be removed", *UPDATE, "--shards", 1)
    cluster.expect(2, "max-shards", *UPDATE, "--shards", 9)
    cluster.expect(2, "instance update", "topic", "update", "orders", "--retention", "100h")
    cluster.expect(2, "cannot grow by itself", "topic", "create", "ordered", "--type", "fifo", "--queues", "auto")


def test_commands_work_on_a_grown_topic(cluster):
    cluster.run("topic", "create", "orders", "--queues", QUEUES)
    assert show(cluster, "orders")["growthStoppedBy"] == "fixed"
    grow(cluster, "orders")
    cluster.run("topic", "create", "later", "--queues", 3)
    for topic, shards in ("orders", [0, 1, 0, 1, 2, 3, 4, 2, 3, 4]), ("later", [2, 3, 4]):
        assert [int(queue["broker"].rsplit("-s", 1)[1]) for queue in show(cluster, topic)["owners"]] == shards
    assert cluster.query(*CREATE)["outcome"] == "unchanged"
    assert [cluster.query(*UPDATE, "--route", kind)["route"] for kind in ("access-point", "direct")] == ["access-point", "direct"]
    with cluster.connect() as connection:
        assert all(connection.call(wire.SEND, b"x", topic="orders", queueId=queue)["code"] == 0 for queue in range(10))
    cluster.run("group", "create", "readers")
    reset, = cluster.query("group", "reset", "readers", "--topic", "orders", "--to", "earliest", "--yes")["topics"]
    assert (reset["queueCount"], reset["lag"], cluster.query("group", "show", "readers")["lag"]) == (10, 10, 10)
    cluster.run("topic", "update", "orders", "--queues", "auto", "--retention", "1h")
    cluster.run("topic", "create", "still", "--growth", "never")
    assert show(cluster, "orders")["canGrowForClassic"] and show(cluster, "still")["growthStoppedBy"] == "never"
    exported, events = cluster.run("export"), cluster.run("cluster", "events")
    assert "growth: auto" in exported and "retention: 1h" in exported.replace('"', "")
    assert not cluster.query(*applying(cluster, exported))["changes"]
    assert all(name in events for name in ("instance.grown", "topic.grown", "topic.opened")), events


@each_client
def test_running_clients(case, cluster):
    """Running and returning groups get the messages and retries of added queues."""
    case.create_topic()
    cluster.run("group", "create", "late")
    cluster.run("group", "reset", "late", "--topic", case.name, "--to", "latest", "--yes")
    consumer, producer = new_consumer(case), new_producer(case)
    with Traffic(case, producer) as traffic:
        traffic.wait_for(10)
        grow(cluster, case.name)
        wait_until(lambda: all(queue["maxOffset"] > 0 for queue in show(cluster, case.name)["owners"]), "some queues get no message")
    sent = traffic.sent + producer.send(case.drafts(10, {"failures": "1", "retryLevel": "1"}))
    assert not traffic.errors
    # This group's own rule would skip everything in a queue that it has never read.
    late = new_consumer(case, group="late", settings={"ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP", "ConsumeTimestamp": "20990101000000"})
    expect_at_least_once(sent, consumer)
    expect_at_least_once(sent, late)


@each_client
def test_fixed_queues(case, cluster):
    """New shards leave selectors, orderly consumers and broadcasting consumers as they are."""
    case.create_topic()
    orderly, listener = new_consumer(case, "orderly"), new_consumer(case, group="all", settings=BROADCASTING | FROM_FIRST)
    with Traffic(case, new_producer(case), is_ordered=True) as traffic:
        traffic.wait_for(20)
        cluster.run(*UPDATE, "--shards", 7)
        traffic.wait_for(40)
    assert_in_order(traffic.sent, expect(traffic.sent, orderly))
    expect(traffic.sent, listener)


@pytest.mark.clients("5.5.1")
def test_handles(case, cluster):
    """Ids and recall handles outlive a growth, and transactions in new shards are checked. The older clients cannot recall."""
    case.create_topic()
    producer, undecided = new_producer(case, "transactional"), {"local": "unknown", "check": "commit"}
    plain = producer.send(case.drafts(QUEUES))
    delayed = producer.send(case.drafts(QUEUES, {"TIMER_DELAY_SEC": "3600"}))
    checked = producer.send(case.drafts(QUEUES, undecided), "transaction")
    grow(cluster, case.name)
    for message in delayed:
        assert producer.call("recall", topic=case.name, key=message["sent"]["recallHandle"]) == message["sent"]["id"]
    assert_same(plain, [producer.call("view", topic=case.name, key=message["sent"]["offsetId"]) for message in plain])
    wait_until(lambda: checked.extend(producer.send(case.drafts(2, undecided), "transaction")) or
               len({message["sent"]["queue"] for message in checked}) == 10, "some queues get no transaction")
    expect(plain + checked, new_consumer(case))


@each_client
def test_uses(case, cluster):
    """A topic says which of its consumers keeps it from growing."""
    cluster.run("topic", "create", case.name)
    kinds = {"plain": ("push", {}, "pulled"), "orderly": ("orderly", {}, "orderly-consumer"),
             "everyone": ("push", BROADCASTING, "broadcasting-consumer")}
    if case.agent.is_at_least(4, 9):
        kinds["lite"] = ("lite", {}, "pulled")
    if not case.agent.is_java:
        cluster.run(*UPDATE, "--open-routes", "true")
        kinds["lite"] = ("lite", {}, "self-assigning-consumer")
    assert show(cluster, case.name)["canGrow"] and not show(cluster, case.name)["canGrowForClassic"]
    for name, (kind, settings, _) in kinds.items():
        cluster.run("topic", "create", name)
        new_consumer(case, kind, settings, topic=name, group=name)
    bars = {name: bar for name, (_, _, bar) in kinds.items()}
    if case.agent.is_java:
        new_consumer(case, "pull").call("pull", topic=case.name, key="default", queue=0, offset=0, expression="*")
        bars[case.name] = "self-assigning-consumer"

    def found():
        return {name: show(cluster, name).get("growthStoppedBy") for name in bars}

    wait_until(lambda: found() == bars, found)
    cluster.run(*UPDATE, "--auto-queues", "true")
    assert found() == {name: None if bar == "pulled" else bar for name, bar in bars.items()}


@each_client
def test_purged(case, cluster):
    """A broadcasting consumer that was away during a purge gets all messages that are left."""
    case.create_topic()
    producer, first = new_producer(case), new_consumer(case, instance=case.name, settings=BROADCASTING | FROM_FIRST)
    expect(producer.send(case.drafts(QUEUES)), first)
    first.stop()
    producer.send(case.drafts(QUEUES))
    cluster.run("topic", "purge", case.name, "--yes")
    kept = producer.send(case.drafts(QUEUES))
    expect(kept, new_consumer(case, instance=case.name, settings=BROADCASTING))
    with cluster.connect() as connection:
        answers = [connection.call(wire.PULL, consumerGroup="raw", topic=case.name, queueId=0, queueOffset=0, maxMsgNums=1, sysFlag=flags,
                                   subscription="*") for flags in (0, HAS_FILTER)]
    assert [answer["code"] for answer in answers] == [RETRY_AT_ONCE, OFFSET_MOVED], "only a push consumer is spared the pause"
