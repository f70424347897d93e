"""Consumers lose nothing and do not stall when their requests are refused, lost or repeated."""
import contextlib
import itertools
import json
import os
import struct
import threading

import pytest
from classic import wire
from classic.case import expect, expect_at_least_once
from harness.wait import wait_until

pytestmark = pytest.mark.clients("4.9.8 go")
FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}
MIB = 1 << 20


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({})


class LossyForwarder(wire.Forwarder):
    """Loses the second query for a group's offset in one topic."""

    def __init__(self, topic):
        super().__init__(None)
        self.topic, self.queries, self.pulled_offsets = topic, itertools.count(1), set()

    def serve(self, client):
        with contextlib.suppress(OSError), client, client.makefile("rb") as frames, wire.connect(self.target) as server:
            threading.Thread(target=self.copy, args=(server, client), daemon=True).start()
            while len(lengths := frames.read(8)) == 8:
                total, header_bytes = struct.unpack(">II", lengths)
                rest = frames.read(total - 4)
                if not self.is_lost(json.loads(rest[:header_bytes])):
                    server.sendall(lengths + rest)

    def is_lost(self, header):
        if header.get("extFields", {}).get("topic") != self.topic:
            return False
        self.pulled_offsets.add(header["extFields"].get("queueOffset"))
        return header["code"] == wire.QUERY_OFFSET and next(self.queries) == 2


@pytest.mark.clients("4.9.8")
def test_lost_offset_query(case, new_cluster):
    """An orderly consumer goes on after a timeout of its offset query."""
    forwarder = LossyForwarder(case.name)
    case.cluster = new_cluster()
    case.cluster.start({"remoting-advertise": forwarder.address})
    forwarder.target = case.cluster.address()
    case.cluster.run("topic", "create", case.name, "--queues", 1)
    sent = case.producer().send(case.drafts(10))
    with case.cluster.connect() as connection:
        assert connection.call(wire.COMMIT_OFFSET, consumerGroup=case.name, topic=case.name, queueId=0, commitOffset=4)["code"] == 0
    expect(sent[4:], case.consumer("orderly"))
    assert "-1" in forwarder.pulled_offsets, f"the client has pulled only at {forwarder.pulled_offsets}"


@pytest.mark.clients("4.9.8")
def test_one_client_id(case, new_agent):
    """Two consumers with one client id make one dead letter of a message."""
    case.create_topic()
    twins = [case.consumer(agent=agent, instance="twin", settings={"MaxReconsumeTimes": 4})
             for agent in (case.agent, new_agent(case.agent.client))]
    producer = case.producer()
    wait_until(lambda: producer.send(case.drafts(1, selector=0)) and all(twin.messages() for twin in twins), "a consumer gets nothing")
    failing, = producer.send(case.drafts(1, {"failures": "5", "retryLevel": "1"}, selector=0))
    letters = f"%DLQ%{case.name}"
    expect([{**failing, "topic": letters}], case.consumer(topic=letters, group=f"{case.name}-reader", settings=FROM_FIRST))
    assert all(twin.messages("failed") for twin in twins)


def fill(case, keys, topic, refusal):
    """Sends to the topic until the answer has that text."""
    with wire.Connection(case.cluster.address(), keys) as connection:
        wait_until(lambda: refusal in connection.call(wire.SEND, os.urandom(2 * MIB), topic=topic, queueId=0).get("remark", ""),
                   f"sends to {topic} are not refused")


def full_instance(case, messages):
    """Returns the keys of a new instance that has these messages, and has reached its storage limit."""
    case.cluster.run("instance", "create", case.name, "--replicas", 1, "--max-storage", "1MiB")
    keys = case.cluster.add_user(case.name, "--instance", case.name)
    for topic in (case.name, "ballast"):
        case.create_topic("--instance", case.name, name=topic)
    case.producer(keys=keys).send(messages)
    fill(case, keys, "ballast", "storage limit")
    return keys


def test_storage_limit(case):
    """Retries and dead letters are stored at the storage limit."""
    retried, dead = (case.drafts(5, {"failures": failures, "retryLevel": "1"}) for failures in ("1", "2"))
    keys = full_instance(case, retried + dead)
    expect_at_least_once(retried, case.consumer(keys=keys, settings={"MaxReconsumeTimes": 1}))
    letters = f"%DLQ%{case.name}"
    reader = case.consumer(keys=keys, topic=letters, group=f"{case.name}-reader", settings=FROM_FIRST)
    expect_at_least_once([{**message, "topic": letters} for message in dead], reader)


def test_reserve_used(case):
    """Retries cannot fill the disks, and the consumer keeps a message whose retry is refused."""
    sent = case.drafts(5, {"failures": "1"})
    keys = full_instance(case, sent)
    case.cluster.run("group", "create", "greedy", "--instance", case.name)
    fill(case, keys, "%RETRY%greedy", "reserve")
    assert case.cluster.query("instance", "show", case.name)["storageReserveUsed"]
    expect_at_least_once(sent, case.consumer(keys=keys))
    if not case.agent.is_java:
        lines = (case.cluster.folder / "compute-1/log").read_text().splitlines()
        assert any("request.unanswered" in line and case.name in line and "reserve" in line for line in lines), "the cause is not logged"
    case.cluster.run("instance", "update", case.name, "--max-storage", "1GiB")
    wait_until(lambda: not case.cluster.query("instance", "show", case.name)["storageReserveUsed"], "the reserve stays used up")
