"""Classic and gRPC clients share topics and groups: each type of message crosses in both directions, and a group changes its protocol."""
import time

import pytest
from classic.case import assert_in_order, count, difference, expect, expect_at_least_once
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1", slow="4.9.8 go")


@pytest.fixture
def java_properties():
    return ["rocketmq.client.rebalance.lockInterval=1000"]


@pytest.fixture
def grpc_agent(new_agent):
    """The official gRPC client for Go."""
    return new_agent("grpc")


def drafts(case, number, properties=None, **fields):
    return case.drafts(number, properties, flag=0, **fields)  # A gRPC message has no user flag.


def start_both(case, grpc_agent, topic_type, producer="producer", consumer="push"):
    """Returns a classic and a gRPC producer, and a classic and a gRPC consumer. Each consumer has a group of its own."""
    case.create_topic("--type", topic_type)
    if consumer == "orderly":
        case.cluster.run("group", "create", f"{case.name}-grpc", "--order", "fifo")
    return ([case.producer(producer), case.producer(producer, agent=grpc_agent, topic=case.name)],
            [case.consumer(consumer), case.consumer(consumer, agent=grpc_agent, group=f"{case.name}-grpc")])


def test_normal(case, grpc_agent):
    """Normal messages cross in both directions with their ids, tags, keys and properties."""
    (classic, grpc), consumers = start_both(case, grpc_agent, "normal")
    sent = classic.send(drafts(case, 20)) + classic.send(drafts(case, 50), "batch") + grpc.send(drafts(case, 20))
    for consumer in consumers:
        expect(sent, consumer)


def test_fifo(case, grpc_agent):
    """FIFO messages cross in both directions, in order and with their message group."""
    producers, consumers = start_both(case, grpc_agent, "fifo", consumer="orderly")
    sent = []
    for side, producer in enumerate(producers):
        selectors = [4 * side + i % 4 for i in range(40)]
        sent += producer.send([drafts(case, 1, {"__SHARDINGKEY": f"order-{selector}"}, selector=selector)[0] for selector in selectors])
    for consumer in consumers:
        arrived = expect(sent, consumer)
        assert_in_order(sent, arrived)
        groups = [{message["body"]: message["properties"].get("__SHARDINGKEY") for message in messages} for messages in (sent, arrived)]
        assert groups[0] == groups[1], "a message has lost its message group"


def test_delay(case, grpc_agent):
    """Delayed messages cross in both directions, and none arrives early."""
    (classic, grpc), consumers = start_both(case, grpc_agent, "delay")
    due = int(time.time()) + 5
    timer = {"TIMER_DELIVER_MS": str(due * 1000)}
    sent = classic.send(drafts(case, 5, timer) + drafts(case, 5, {"DELAY": "2"})) + grpc.send(drafts(case, 5, timer))
    for consumer in consumers:
        assert min(message["at"] for message in expect(sent, consumer)) >= due, "a message arrived early"


def test_transaction(case, grpc_agent):
    """Committed transactions cross in both directions, and those that were rolled back do not."""
    producers, consumers = start_both(case, grpc_agent, "transaction", producer="transactional")
    committed = []
    for producer in producers:
        producer.send(drafts(case, 5, {"local": "rollback"}), "transaction")
        committed += producer.send(drafts(case, 5, {"local": "commit"}), "transaction")
    for consumer in consumers:
        expect(committed, consumer)


def test_compressed(case, grpc_agent):
    """Compressed bodies cross in both directions: zlib, lz4 and zstd from classic clients, and gzip from gRPC."""
    (_, grpc), consumers = start_both(case, grpc_agent, "normal")
    sent = grpc.send(drafts(case, 1, {"gzip": "yes"}, body=b"gzip " * 200000))
    for codec in ("ZLIB", "LZ4", "ZSTD") if case.agent.is_at_least(5, 4) else (None,):
        sent += case.producer(settings=codec and {"CompressType": codec}).send(drafts(case, 1, body=f"{codec} ".encode() * 200000))
    for consumer in consumers:
        expect(sent, consumer)


def test_auto_created(case, grpc_agent):
    """A topic that a classic send has created accepts every type of message from gRPC."""
    sent = case.producer().send(drafts(case, 4))
    grpc = case.producer(agent=grpc_agent, topic=case.name)
    timer = {"TIMER_DELIVER_MS": str(int(time.time() + 2) * 1000)}
    sent += grpc.send(drafts(case, 2) + drafts(case, 2, {"__SHARDINGKEY": "order"}) + drafts(case, 2, timer))
    sent += grpc.send(drafts(case, 2, {"local": "commit"}), "transaction")
    expect(sent, case.consumer())
    expect(sent, case.consumer(agent=grpc_agent, group=f"{case.name}-grpc"))


def test_group_moves(case, grpc_agent):
    """A group moves from classic to gRPC and back, with retries pending each time, and loses nothing."""
    case.create_topic()
    producer, classic = case.producer(), case.consumer(instance="first")
    # The retry after 30 s is still waiting when this consumer stops.
    before, classic_failures = producer.send(drafts(case, 20)), producer.send(drafts(case, 4, {"failures": "1", "retryLevel": "4"}))
    expect(before, classic)
    expect(classic_failures, classic, event="failed")
    case.stop_committed(classic)

    # For 30 s after the last pull, the queues still belong to the classic protocol.
    between, grpc_failures = producer.send(drafts(case, 20)), producer.send(drafts(case, 4, {"unacknowledged": "yes"}))
    behind_failures = producer.send(drafts(case, 8))
    grpc = case.consumer(agent=grpc_agent)
    expect(classic_failures + between + behind_failures, grpc)
    expect(grpc_failures, grpc, event="failed")
    grpc.stop()
    assert not grpc.events("error"), grpc.events("error")

    # A classic consumer resumes at the first unacknowledged message of each queue, so it may repeat what lies behind that.
    after, classic = producer.send(drafts(case, 20)), case.consumer(instance="second")
    owed = grpc_failures + after
    wait_until(lambda: count(owed) <= count(classic.messages()), lambda: difference(owed, classic.messages()))
    arrived = {message["body"] for message in classic.messages()}
    expect_at_least_once(owed + [message for message in behind_failures if message["body"] in arrived], classic)
