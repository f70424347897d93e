"""Malformed and invented requests of the classic protocol get an error or a closed connection, and disturb no other client."""
import base64
import contextlib
import json
import random
import socket
import struct
import time
import zlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from classic import wire
from classic.case import QUEUES, Case, Traffic, expect
from harness.wait import wait_until

pytestmark = pytest.mark.clients("go")
MIB = 1 << 20
SYSTEM_ERROR, NOT_SUPPORTED, MESSAGE_ILLEGAL, NO_PERMISSION, OFFSET_MOVED, INVALID_PARAMETER = 1, 3, 13, 16, 21, 29
IS_COMPRESSED = 1


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({})


def assert_refused(response, *codes):
    assert response is not None, "the connection was closed"
    assert response["code"] in codes and len(response["remark"].split()) >= 3, f"expected one of {codes} with a sentence, got {response}"


def assert_closed_or_refused(case, data):
    with case.cluster.connect() as connection:
        response = connection.exchange(data)
        assert response is None or response["code"] != 0 and response["remark"], f"{data[:40]} got {response}"


def send_fields(case, **changes):
    return {"producerGroup": "bad", "topic": case.name, "defaultTopic": "TBW102", "defaultTopicQueueNums": 4, "queueId": 0, "sysFlag": 0,
            "bornTimestamp": int(time.time() * 1000), "flag": 0, "properties": "", **changes}


def pull_fields(case, **changes):
    return {"consumerGroup": case.name, "topic": case.name, "queueId": 0, "queueOffset": 0, "maxMsgNums": 32, "sysFlag": 4,
            "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 0, "expressionType": "TAG", **changes}


def create_topic_and_group(case):
    case.create_topic()
    case.cluster.run("group", "create", case.name)


def assert_nothing_stored(case):
    expect(case.producer().send(case.drafts(QUEUES)), case.consumer())


def test_truncated_frames(case):
    """A send that is cut at any byte stores nothing, and a frame that never ends is closed."""
    case.create_topic()
    with case.cluster.connect() as silent:
        whole = silent.request(wire.SEND, b"a body", **send_fields(case))
        silent.socket.sendall(whole[:-1])
        for length in (*range(1, 12), *range(12, len(whole), 23), len(whole) - 1):
            with case.cluster.connect() as connection:
                connection.socket.sendall(whole[:length])
                connection.socket.shutdown(socket.SHUT_WR)
                assert connection.response() is None, f"{length} bytes got a response"
        assert silent.response() is None
    assert_nothing_stored(case)


def test_oversized_frames(case):
    """Frames, bodies and properties beyond their limits are refused."""
    case.create_topic()
    for length in (16 * MIB + 1, 0x7fffffff, 0xffffffff):
        assert_closed_or_refused(case, struct.pack(">II", length, 100) + b"{" * 100)
    with case.cluster.connect() as connection:
        assert_refused(connection.call(wire.SEND, b"x", **send_fields(case, properties="name\1" + "x" * 33000 + "\2")), MESSAGE_ILLEGAL)
        assert_refused(connection.call(wire.SEND, bytes(4 * MIB + 1), **send_fields(case)), MESSAGE_ILLEGAL)
        assert_refused(connection.call(wire.SEND, bytes(15 * MIB), **send_fields(case)), MESSAGE_ILLEGAL)
    assert_nothing_stored(case)


def test_malformed_headers(case):
    """Wrong header types, impossible lengths and headers that do not parse are refused."""
    header = json.dumps({"code": wire.ROUTE, "opaque": 1, "flag": 0, "extFields": {"topic": "TBW102"}}).encode()
    binary = struct.pack(">hbhii", wire.ROUTE, 0, 479, 1, 0)
    frames = [wire.frame(header, header_type=kind) for kind in (1, 2, 255)]
    frames += [struct.pack(">II", *lengths) + bytes(20) for lengths in ((0, 0), (3, 0), (4, 0), (8, 5), (24, 0xffffff))]
    frames += [wire.frame(text) for text in (b"[]", b"{", header[:-1], b"\xff" * 30, b'{"x":' + b"[" * 30000, b'{"code":"\\ud800')]
    frames += [wire.frame(binary + rest, header_type=1) for rest in (b"", b"\xff" * 8, struct.pack(">iihi", 0, 6, 0x7fff, 1))]
    for data in frames:
        assert_closed_or_refused(case, data)


def test_malformed_requests(case):
    """Sends, batches and heartbeats with senseless content are refused, and the connection stays usable."""
    case.create_topic()
    entry = struct.pack(">5i", 23, 0, 0, 0, 1) + b"x\0\0"
    with case.cluster.connect() as connection:
        for changes in ({"queueId": QUEUES}, {"queueId": "one"}, {"topic": "a b"}, {"topic": ""},
                        {"properties": "TIMER_DELAY_SEC\1soon\2"}):
            assert_refused(connection.call(wire.SEND, b"x", **send_fields(case, **changes)), MESSAGE_ILLEGAL, INVALID_PARAMETER)
        for body in (b"", entry + entry[:-1], entry + struct.pack(">5i", 23, 0, 0, 0, -1) + b"x\0\0"):
            assert_refused(connection.call(wire.SEND, body, **send_fields(case, batch="true")), MESSAGE_ILLEGAL)
        for body in (b"", b"[" * 30000, b'{"clientID":7}'):
            assert_refused(connection.call(wire.HEARTBEAT, body), SYSTEM_ERROR, INVALID_PARAMETER)
        assert connection.call(wire.ROUTE, topic=case.name)["code"] == 0
    assert_nothing_stored(case)


def test_expanding_body(case):
    """A body that expands to 1 GiB reaches a gRPC consumer as it was stored, and does not block its queue."""
    case.create_topic()
    compressor = zlib.compressobj()
    first = compressor.compress(bytes(MIB)) + compressor.flush(zlib.Z_FULL_FLUSH)
    body = first + (compressor.compress(bytes(MIB)) + compressor.flush(zlib.Z_FULL_FLUSH)) * 1023
    with case.cluster.connect() as connection:
        for stored, flag in ((body, IS_COMPRESSED), (b"not compressed", IS_COMPRESSED), (b"plain", 0)):
            assert connection.call(wire.SEND, stored, **send_fields(case, sysFlag=flag))["code"] == 0
    received = case.cluster.query("message", "receive", case.name, "--group", case.name, "--count", 3, "--ack")["messages"]
    bodies = [message["body"].encode() if "body" in message else base64.urlsafe_b64decode(message["bodyBase64Url"] + "==")
              for message in received]
    assert bodies == [body, b"not compressed", b"plain"], [found[:20] for found in bodies]


def test_wrong_signatures(case):
    """Wrong, missing and reused signatures are refused."""
    case.create_topic()
    access_key, secret_key = case.cluster.keys
    for keys in ((access_key, "wrong"), ("nobody", secret_key), None):
        with wire.Connection(case.cluster.address(), keys) as connection:
            assert_refused(connection.call(wire.SEND, b"x", **send_fields(case)), NO_PERMISSION)
            assert_refused(connection.call(wire.PULL, **pull_fields(case)), NO_PERMISSION)
    with case.cluster.connect() as connection:
        assert connection.call(wire.ROUTE, topic=case.name)["code"] == 0  # A good request does not vouch for the next one.
        assert_refused(connection.exchange(connection.request(wire.SEND, b"signed", **send_fields(case))[:-6] + b"forged"), NO_PERMISSION)
    assert_nothing_stored(case)


def test_invented_offsets(case):
    """Pulls and commits at invented offsets are corrected or refused."""
    create_topic_and_group(case)
    producer = case.producer()
    producer.send(case.drafts(3, selector=0))
    with case.cluster.connect() as connection:
        for offset in (4, 2**40, 2**63 - 1):  # The queue is young, so such a consumer is sent to its beginning.
            response = connection.call(wire.PULL, **pull_fields(case, queueOffset=offset))
            assert (response["code"], response["extFields"].get("nextBeginOffset"), response["body"]) == (OFFSET_MOVED, "0", b""), response
        for changes in ({"queueOffset": -1}, {"queueOffset": 2**70}, {"queueId": QUEUES}, {"queueId": -1}, {"queueId": 2**31 - 1}):
            response = connection.call(wire.PULL, **pull_fields(case, **changes))
            assert response["code"] in (SYSTEM_ERROR, OFFSET_MOVED, INVALID_PARAMETER) and not response["body"], (changes, response)
        queue = {"consumerGroup": case.name, "topic": case.name, "queueId": 0}
        assert connection.call(wire.COMMIT_OFFSET, commitOffset=2**62, **queue)["code"] == 0
        assert connection.call(wire.QUERY_OFFSET, **queue)["extFields"]["offset"] == "3"
    # The commit beyond the queue's end does not skip later messages.
    expect(producer.send(case.drafts(3, selector=0)), case.consumer())


def test_invented_physical_offsets(case):
    """Invented physical offsets find no message, return none for a retry and commit no transaction."""
    create_topic_and_group(case)
    sent = case.producer().send(case.drafts(1))
    half, = case.producer("transactional").send(case.drafts(1), "transaction")
    real, half_offset = (int(message["sent"]["offsetId"][16:], 16) for message in (sent[0], half))
    with case.cluster.connect() as connection:
        assert sent[0]["body"] in connection.call(wire.VIEW_MESSAGE, offset=real)["body"]
        for offset in (real + 1, real + (1 << 20), real ^ (0x7ff << 35), real ^ (0x1fff << 47), real | 3 << 61, -1, 2**63 - 1, half_offset):
            assert_refused(connection.call(wire.VIEW_MESSAGE, offset=offset), SYSTEM_ERROR, INVALID_PARAMETER)
            assert_refused(connection.call(wire.SEND_BACK, offset=offset, group=case.name, delayLevel=1), SYSTEM_ERROR, INVALID_PARAMETER)
        for offset, message_id in ((half_offset, "0" * 32), (half_offset + 1, half["sent"]["id"]), (real, half["sent"]["id"]), (-1, "")):
            connection.call(wire.END_TRANSACTION, producerGroup="bad", tranStateTableOffset=0, commitLogOffset=offset, commitOrRollback=8,
                            msgId=message_id)
    expect(sent, case.consumer())


def test_unknown_codes(case):
    """Unknown request codes get the code 3 with a sentence, and a response that nobody asked for is ignored."""
    with case.cluster.connect() as connection:
        connection.socket.sendall(wire.frame(json.dumps({"code": 0, "opaque": 4711, "flag": wire.IS_RESPONSE}).encode()))
        for code in (0, 2001, 103, 3001, 32767, 987654, -1):
            assert_refused(connection.call(code), NOT_SUPPORTED)
        assert connection.call(wire.ROUTE, topic="TBW102")["code"] == 0


def test_unread_responses(case):
    """A client that asks for 4 GiB and reads nothing does not delay a consumer of the same queue."""
    create_topic_and_group(case)
    message = {**case.drafts(1, selector=0)[0], "body": random.Random(1).randbytes(MIB)}
    producer = case.producer()
    producer.send([message])
    with case.cluster.connect() as connection:
        connection.socket.settimeout(3)
        with contextlib.suppress(TimeoutError, ConnectionError):  # The node may stop reading too, or close the connection.
            connection.socket.sendall(b"".join(connection.request(wire.PULL, **pull_fields(case)) for _ in range(4096)))
        expect([message, *producer.send(case.drafts(20, selector=0))], case.consumer(group=f"{case.name}-reader"))


def test_unread_lookups(case):
    """A client that looks up a large message 2,000 times and reads nothing does not delay another client."""
    case.create_topic()
    producer = case.producer()
    with case.cluster.connect() as connection:
        stored = connection.call(wire.SEND, random.Random(2).randbytes(MIB), **send_fields(case))
        offset = int(stored["extFields"]["msgId"][16:], 16)
        connection.socket.sendall(b"".join(connection.request(wire.VIEW_MESSAGE, offset=offset) for _ in range(2000)))
        time.sleep(2)
        producer.send(case.drafts(20))


def test_large_parked_pulls(case):
    """Waiting pulls with large headers are refused when they have used the memory for requests."""
    create_topic_and_group(case)
    fields = pull_fields(case, sysFlag=6, suspendTimeoutMillis=25000, padding="x" * 200_000)
    with case.cluster.connect() as connection:
        for _ in range(400):
            connection.socket.sendall(connection.request(wire.PULL, **fields))
        assert_refused(connection.exchange(b""), 2)


def test_others_go_on(case):
    """During all of the above, another client has no error and loses nothing, and the node's memory stays bounded."""
    def disturb(test):
        other = Case(case.cluster, case.agent, test.__name__)
        test(other)
        other.stop_clients()

    case.create_topic()
    consumer, process = case.consumer(), case.cluster.nodes()["compute-1"]["pid"]
    with Traffic(case, case.producer()) as traffic:
        wait_until(consumer.messages, "the consumer gets nothing")
        tests = (test_truncated_frames, test_oversized_frames, test_malformed_headers, test_malformed_requests, test_expanding_body,
                 test_wrong_signatures, test_invented_offsets, test_invented_physical_offsets, test_unknown_codes, test_unread_responses,
                 test_unread_lookups)
        with ThreadPoolExecutor(len(tests)) as pool:
            list(pool.map(disturb, tests))
        traffic.wait_for(10)
    assert not traffic.errors, f"{len(traffic.errors)} sends failed: {traffic.errors[0]}"
    expect(traffic.sent, consumer)
    disturb(test_large_parked_pulls)  # It takes the memory of its own instance, so it runs alone.
    assert case.cluster.nodes()["compute-1"]["pid"] == process, "the node has restarted"
    assert case.cluster.memory(field="VmHWM") < 400 << 20
