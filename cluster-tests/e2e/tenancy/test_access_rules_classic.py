"""A deny rule follows a topic's messages into retries and dead letters, and does not stop a classic consumer's other topics.

Each test has a user of its own, which is denied the test's topic.
"""

import hmac
import json
import struct
import subprocess
from typing import Any

import pytest
from classic import wire
from classic.case import Case, expect
from harness.cluster import TIDECTL
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1", slow="4.9.8 go")
SEARCH, POP, NO_PERMISSION, SHARDS = 12, 200050, 16, 4
NODES = ("compute-1", "compute-2")
Keys = tuple[str, str]


def begin(case: Case) -> tuple[Keys, str]:
    """Returns the keys of the case's user, and the name of a second topic."""
    case.create_topic()
    case.create_topic(name=f"open-{case.name}")
    return case.cluster.add_user(case.name), f"open-{case.name}"


def call(case: Case, keys: Keys, code: int, body: bytes = b"", node: str = NODES[0], **fields: Any) -> Any:
    with wire.Connection(case.cluster.address(node), keys) as connection:
        return connection.call(code, body, **fields)


def pull(case: Case, keys: Keys, topic: str, queue: int = 0, **fields: Any) -> Any:
    return call(case, keys, wire.PULL, **{"consumerGroup": "reader", "topic": topic, "queueId": queue, "queueOffset": 0, **fields})


def set_rule(case: Case, keys: Keys, verb: str) -> None:
    case.cluster.run("acl", verb, case.name, "--topic", case.name, "--actions", "sub", "--deny")
    wait_until(
        lambda: all((pull(case, keys, case.name, node=node)["code"] == NO_PERMISSION) == (verb == "grant") for node in NODES),
        "the rule has no effect",
    )


def test_retries(case):
    """Denied retries wait without using an attempt, and those behind them arrive."""
    keys, other = begin(case)
    producer = case.producer()
    secret = producer.send(case.drafts(8))
    allowed = producer.send(case.drafts(8, topic=other))
    # The group has sent each message back once, and has committed past it.
    for message in secret + allowed:
        sent = message["sent"]
        assert call(case, keys, wire.SEND_BACK, group=case.name, offset=int(sent["offsetId"][16:], 16), delayLevel=1)["code"] == 0
        place = {"topic": message["topic"], "queueId": sent["queue"], "commitOffset": sent["offset"] + 1}
        assert call(case, keys, wire.COMMIT_OFFSET, consumerGroup=case.name, **place)["code"] == 0
    set_rule(case, keys, "grant")
    consumer = case.consumer(keys=keys, secondTopic=other)
    expect(allowed, consumer)
    set_rule(case, keys, "revoke")
    assert {message["retries"] for message in expect(secret + allowed, consumer)} == {1}


def test_other_topics(case, is_full):
    """An orderly consumer with an SQL92 filter reads its allowed topic, and the operator sees the denied one."""
    keys, other = begin(case)
    producer = case.producer()
    secret, allowed = producer.send(case.drafts(8)), producer.send(case.drafts(8, topic=other))
    set_rule(case, keys, "grant")
    wanted = f"number > {allowed[0]['properties']['number']}"
    consumer = case.consumer("orderly", keys=keys, topic=other, sql=True, expression=wanted, secondTopic=case.name)
    expect(allowed[1:], consumer)
    assert "lacks the right sub" in case.cluster.run("group", "show", case.name)
    lines = [line for node in NODES for line in (case.cluster.folder / node / "log").read_text().splitlines()]
    assert any("group.subscription_refused" in line and case.name in line for line in lines)
    if is_full:  # The consumer locks the queues at its next rebalance.
        set_rule(case, keys, "revoke")
        expect(secret + allowed[1:], consumer)


def read_by_grpc(case: Case, keys: Keys, topic: str) -> list[bytes]:
    """Returns the outputs of a pull, a receive and a search."""
    client = case.cluster.folder / f"{case.name}.json"
    usual = json.loads((case.cluster.folder / "client.json").read_text())
    client.write_text(json.dumps({**usual, "accessKey": keys[0], "secretKey": keys[1]}))
    flags = [topic, "--client", str(client), "--count", "1", "--wait", "60s"]
    # No client library has QueryMessage. The request has only its topic.
    query = bytes([0x12, len(topic) + 2, 0x12, len(topic)]) + topic.encode()
    signature = hmac.digest(keys[1].encode(), b"today", "sha1").hex()
    headers = ["content-type: application/grpc", "te: trailers", "x-mq-client-id: test"]
    headers += ["x-mq-date-time: today", f"authorization: MQ Credential={keys[0]}, Signature={signature}"]
    url = f"http://{case.cluster.address()}/apache.rocketmq.v2.Admin/QueryMessage"
    commands = (
        [str(TIDECTL), "message", "tail", *flags, "--from", "earliest"],
        [str(TIDECTL), "message", "receive", *flags, "--group", "receiver"],
        ["curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-", *(f"-H{line}" for line in headers), url],
    )
    frame = struct.pack(">BI", 0, len(query)) + query
    ended = [subprocess.run(words, input=frame, env=case.cluster.environment(), capture_output=True, check=False) for words in commands]
    return [one.stdout + one.stderr for one in ended]


def bury(case: Case, group: str, offset: int) -> tuple[int, int]:
    """Makes the group's first dead letter. Returns its queue and its physical offset."""
    keys = case.cluster.keys
    assert call(case, keys, wire.SEND_BACK, group=group, offset=offset, delayLevel=-1)["code"] == 0
    bodies = [pull(case, keys, f"%DLQ%{group}", queue)["body"] for queue in range(SHARDS)]
    return next((queue, struct.unpack_from(">q", body, 28)[0]) for queue, body in enumerate(bodies) if body)


@pytest.mark.clients("5.5.1")
def test_dead_letters(case):
    """No request reads a denied dead letter or its dead letter, and no group skips one."""
    keys, other = begin(case)
    (message,) = case.producer().send(case.drafts(1))
    offset = int(message["sent"]["offsetId"][16:], 16)
    for group, flags in ((case.name, []), (f"second-{case.name}", ["--order", "fifo"])):
        queue, offset = bury(case, group, offset)
        case.cluster.run("group", "create", f"pop-{group}", "--max-attempts", 1, *flags)
        topic = f"%DLQ%{group}"
        reads: dict[int, dict[str, Any]] = {
            wire.PULL: {"consumerGroup": "reader", "queueId": queue, "queueOffset": 0},
            wire.VIEW_MESSAGE: {"offset": offset},
            POP: {"consumerGroup": f"pop-{group}", "invisibleTime": 600000, "pollTime": 10000, "initMode": 0},
            SEARCH: {"key": "shared", "maxNum": 8, "beginTimestamp": 0, "endTimestamp": 2**63 - 1},
        }
        set_rule(case, keys, "grant")
        for code, fields in reads.items():
            for node in NODES:
                answer = call(case, keys, code, node=node, topic=topic, **fields)
                assert not answer["body"] and (code == SEARCH or "deny rule" in answer["remark"]), (code, answer)
        assert call(case, keys, wire.SEND_BACK, group="reader", offset=offset)["code"] == NO_PERMISSION
        pulled, received, found = read_by_grpc(case, keys, topic)
        assert b"deny rule" in pulled and b"deny rule" in received and b"OK" in found, (pulled, received, found)
        assert message["tag"].encode() not in pulled + received + found
        # A rule for another topic keeps nothing back.
        case.cluster.run("acl", "grant", case.name, "--topic", other, "--actions", "sub", "--deny")
        set_rule(case, keys, "revoke")
        for code, fields in reads.items():
            assert message["body"] in call(case, keys, code, node=case.cluster.home(case.name), topic=topic, **fields)["body"], code
        for output in read_by_grpc(case, keys, topic):
            assert message["tag"].encode() in output, output


@pytest.mark.clients("5.5.1")
def test_sends(case):
    """A send to a retry topic cannot name a denied origin."""
    keys, other = begin(case)
    case.create_topic(name=f"space%{other}")
    for name in (case.name, "space%group"):
        case.cluster.run("group", "create", name)
    case.cluster.run("acl", "grant", case.name, "--topic", "space%*", "--actions", "sub", "--deny")
    set_rule(case, keys, "grant")

    def send(origin: str, group: str = case.name) -> Any:
        fields = {"topic": f"%RETRY%{group}", "queueId": 0, "sysFlag": 0, "bornTimestamp": 1, "flag": 0}
        return call(case, keys, wire.SEND, b"x", NODES[0], producerGroup="p", properties=f"RETRY_TOPIC\1{origin}\2", **fields)

    assert (answer := send(other))["code"] == 0, answer
    for answer in (send(case.name), send("space%later"), send("missing"), send(""), send(other, "space%group")):
        assert answer["code"] == NO_PERMISSION and "deny rule" in answer["remark"], answer
