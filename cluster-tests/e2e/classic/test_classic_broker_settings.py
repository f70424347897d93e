"""The settings that teams bring from Apache's broker, as real clients see them: paused groups, write queues, delay levels, the limit
of a pull, and routes without credentials."""
import json
import struct
import time

import pytest
from classic import wire
from classic.agent import ClientError
from classic.case import QUEUES, QUIET_SECONDS, expect, expect_at_least_once
from harness.wait import wait_until

pytestmark = pytest.mark.clients("4.9.8 go", slow="5.5.1 4.5.2")
CREATE_TOPIC, UPDATE_BROKER, BROKER_CONFIG, CREATE_GROUP, SEND_BATCH = 17, 25, 26, 200, 320
NOT_SUPPORTED, NO_PERMISSION, INVALID = 3, 16, 29
FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}


def own_instance(case, *flags):
    """Returns the keys of an admin user in a new instance that has the case's topic."""
    case.cluster.run("instance", "create", case.name, "--replicas", 1, *flags)
    case.create_topic("--instance", case.name)
    return case.cluster.add_user(case.name, "--instance", case.name, "--admin")


def plain_drafts(case, number):
    return case.drafts(number, flag=0)  # A gRPC message has no user flag.


def test_pause(case, new_agent):
    """A paused group gets nothing by either protocol while another goes on, and everything after the resume."""
    case.create_topic()
    has_lite = case.agent.is_java and case.agent.client != "4.5.2"  # The lite pull consumer came with 4.6.
    kinds = ("push", "orderly", "lite") if has_lite else ("push", "orderly")
    paused = {f"{case.name}-{kind}": case.consumer(kind, group=f"{case.name}-{kind}") for kind in kinds}
    paused[f"{case.name}-grpc"] = case.consumer(agent=new_agent("grpc"), group=f"{case.name}-grpc")
    other, producer = case.consumer(), case.producer()
    sent = producer.send(plain_drafts(case, 8))
    for consumer in paused.values():
        expect(sent, consumer)
    for group in paused:
        case.cluster.run("group", "pause", group)
    sent += producer.send(plain_drafts(case, 20))
    expect(sent, other)
    assert [len(consumer.messages()) for consumer in paused.values()] == [8] * len(paused), "a paused group has got messages"
    assert case.cluster.query("group", "show", f"{case.name}-grpc", "--lag")["lag"] >= 20
    for group in paused:
        case.cluster.run("group", "resume", group)
    for consumer in paused.values():
        expect(sent, consumer)


def test_reset_in_pause(case):
    """A reset of a paused group takes effect when the group is resumed."""
    case.create_topic()
    consumer, producer = case.consumer(), case.producer()
    before = producer.send(case.drafts(8))
    expect(before, consumer)
    case.cluster.run("group", "pause", case.name)
    producer.send(case.drafts(8))
    case.cluster.run("group", "reset", case.name, "--to", "latest", "--yes")
    after = producer.send(case.drafts(8))
    time.sleep(QUIET_SECONDS)
    case.cluster.run("group", "resume", case.name)
    expect(before + after, consumer)


def test_paused_from_the_start(case):
    """A group that mqadmin's call has created paused skips nothing, also if its consumer is replaced meanwhile."""
    keys = own_instance(case)
    with wire.Connection(case.cluster.address(), keys) as admin:
        def enable(is_enabled):
            assert admin.call(CREATE_GROUP, json.dumps({"groupName": case.name, "consumeEnable": is_enabled}).encode())["code"] == 0

        enable(False)
        first = case.consumer(keys=keys)
        wait_until(lambda: all(admin.call(wire.QUERY_OFFSET, consumerGroup=case.name, topic=case.name, queueId=queue,
                                          setZeroIfNotFound="false")["code"] == 0 for queue in range(QUEUES)), "the group has no position")
        sent = case.producer(keys=keys).send(case.drafts(8))
        refusal = admin.call(wire.PULL, consumerGroup=case.name, topic=case.name, queueId=0, queueOffset=0, sysFlag=4, subscription="*")
        assert refusal["code"] == NO_PERMISSION and "paused" in refusal["remark"], refusal
        first.stop()
        second = case.consumer(keys=keys)
        enable(True)
    expect(sent, second)
    assert not first.messages()


def test_write_queues(case, new_agent):
    """New producers of both protocols use only the write queues, a stale route still works, and consumers read all queues."""
    keys = own_instance(case)
    stale = case.producer(keys=keys, settings={"PollNameServerInterval": 3600000})
    sent = stale.send(plain_drafts(case, 1))
    with wire.Connection(case.cluster.address(), keys) as admin:
        def set_counts(write_count, topic=case.name, **fields):
            return admin.call(CREATE_TOPIC, topic=topic, readQueueNums=QUEUES, writeQueueNums=write_count, perm=6, **fields)

        assert set_counts(1)["code"] == 0
        zero, ordered = set_counts(0), set_counts(1, "ordered", attributes="+message.type=FIFO")
        assert zero["code"] == INVALID and "writeQueueNums" in zero["remark"], zero
        assert ordered["code"] == INVALID and "FIFO" in ordered["remark"], ordered
        assert admin.call(wire.SEND, b"late", topic=case.name, queueId=QUEUES - 1)["code"] == 0, "a send with a stale route is refused"

        def ends():
            return [int(admin.call(wire.MAX_OFFSET, topic=case.name, queueId=queue)["extFields"]["offset"]) for queue in range(QUEUES)]

        before = ends()
        sent += case.producer(keys=keys, agent=new_agent(case.agent.client)).send(plain_drafts(case, 16))
        sent += case.producer(keys=keys, agent=new_agent("grpc"), topic=case.name).send(plain_drafts(case, 16))
        assert ends() == [before[0] + 32, *before[1:]], f"the ends have moved from {before} to {ends()}"
    consumer = case.consumer(keys=keys, settings=FROM_FIRST)
    wait_until(lambda: len(consumer.messages()) == len(sent) + 1, "the consumer does not get the messages of all queues")


def test_delay_levels(case):
    """Delayed messages and retries use the instance's own levels, and a level above the last counts as the last."""
    keys = own_instance(case, "--delay-levels", "4s,5s,6s")
    consumer, producer = case.consumer(keys=keys), case.producer(keys=keys)
    began = time.time()
    sent = producer.send(case.drafts(1, {"DELAY": "1"}) + case.drafts(1, {"DELAY": "18"}) +
                         case.drafts(1, {"failures": "1", "retryLevel": "1"}))
    expect_at_least_once(sent, consumer)  # The default of level 18 is two hours.
    waited = {message["body"]: message["at"] - began for message in consumer.messages()}
    assert all(waited[message["body"]] > least for message, least in zip(sent, (3.5, 5.5, 3.5), strict=True)), waited


def count_messages(body):
    count = at = 0
    while at < len(body):
        at, count = at + struct.unpack_from(">I", body, at)[0], count + 1
    return count


def send_batch(connection, topic, number, properties=b""):
    element = struct.pack(">IIIII", 0, 0, 0, 0, 1) + b"x" + struct.pack(">H", len(properties)) + properties
    answer = connection.call(SEND_BATCH, element * number, a="filler", b=topic, e=0, m="true")
    assert answer["code"] == 0, answer


@pytest.mark.clients("go")
def test_pull_limit(case):
    """A pull returns up to the instance's limit at every node, and gets past messages with many properties."""
    keys = own_instance(case)
    with wire.Connection(case.cluster.address(), keys) as near, wire.Connection(case.cluster.address("compute-2"), keys) as far:
        def pull(connection, offset):
            answer = connection.call(wire.PULL, consumerGroup=case.name, topic=case.name, queueId=0, queueOffset=offset, sysFlag=4,
                                     subscription="*", maxMsgNums=5000, maxMsgBytes=2**31 - 1)
            assert answer["code"] == 0, answer
            assert count_messages(answer["body"]) == int(answer["extFields"]["nextBeginOffset"]) - offset
            return count_messages(answer["body"])

        send_batch(near, case.name, 1100)
        assert [pull(near, 0), pull(far, 0)] == [32, 32]
        assert near.call(UPDATE_BROKER, b"maxTransferCountOnMessageInMemory=1024\n")["code"] == 0
        wait_until(lambda: [pull(near, 0), pull(far, 0)] == [1024, 1024], "a node does not use the limit")
        for _ in range(2):
            send_batch(near, case.name, 400, b"".join(b"%c%c\1v\2" % (97 + i // 26, 97 + i % 26) for i in range(600)))
        for connection in (near, far):
            offset = 1100
            while offset < 1900:
                offset += pull(connection, offset)


@pytest.mark.clients("go")
def test_broker_config(case):
    """A request with one invalid or unknown setting names it and changes nothing, and only an admin may send one."""
    keys = own_instance(case)
    plain = case.cluster.add_user(f"{case.name}-plain", "--instance", case.name)
    with wire.Connection(case.cluster.address(), keys) as admin, wire.Connection(case.cluster.address(), plain) as user:
        before = admin.call(BROKER_CONFIG)["body"]
        for name, value, code in (("flushDiskType", "ASYNC_FLUSH", NOT_SUPPORTED), ("messageDelayLevel", "1s 5", INVALID),
                                  ("messageDelayLevel", "", INVALID), ("messageDelayLevel", "1s 99d", INVALID),
                                  ("maxTransferCountOnMessageInDisk", "1025", INVALID),
                                  ("maxTransferCountOnMessageInMemory", "0", INVALID)):
            answer = admin.call(UPDATE_BROKER, f"maxTransferCountOnMessageInMemory=64\n{name}={value}\n".encode())
            assert answer["code"] == code and name in answer["remark"], answer
        assert user.call(UPDATE_BROKER, b"messageDelayLevel=2s\n")["code"] == NO_PERMISSION
        assert admin.call(BROKER_CONFIG)["body"] == before
        assert admin.call(UPDATE_BROKER, b"messageDelayLevel=2s 120s\r\n")["code"] == 0
        wait_until(lambda: b"messageDelayLevel=2s 2m\n" in admin.call(BROKER_CONFIG)["body"], "the levels are not shown")
    assert "instance_tune" in case.cluster.run("audit", "list", "--instance", case.name)


@pytest.mark.clients("go")
def test_open_routes(case, new_agent):
    """Go's pull consumer starts with credentials once its instance has open routes, which open nothing else."""
    keys = own_instance(case)
    sent = case.producer(keys=keys).send(case.drafts(8))
    try:
        case.consumer("lite", agent=new_agent("go"), keys=keys)
    except ClientError:
        case.cluster.run("instance", "update", case.name, "--open-routes", "true")
    else:
        raise AssertionError("an unsigned route query is answered by default")
    expect(sent, case.consumer("lite", agent=new_agent("go"), keys=keys, settings=FROM_FIRST))
    case.cluster.run("topic", "create", f"{case.name}-elsewhere")
    with wire.Connection(case.cluster.address(), None) as stranger:
        assert all(stranger.call(wire.ROUTE, topic=case.name)["code"] == 0 for _ in range(200)), "route queries cost the connection"
        assert stranger.call(wire.ROUTE, topic=f"{case.name}-elsewhere")["code"] == NO_PERMISSION
        assert stranger.call(wire.SEND, b"x", topic=case.name, queueId=0)["code"] == NO_PERMISSION
    with wire.Connection(case.cluster.address(), (keys[0], "wrong")) as guesser:
        assert guesser.call(wire.ROUTE, topic=case.name)["code"] == NO_PERMISSION
