"""A client closes its socket right behind its last requests. Unlike the simulation, this shows what the kernel keeps after a reset."""
import struct
import time

import pytest
from classic import wire
from classic.case import expect
from harness.wait import wait_until

QUEUE = {"topic": "jobs", "queueId": 0}
GROUP = {"consumerGroup": "workers", **QUEUE}


@pytest.mark.merge
def test_last_commit(cluster):
    """The node has answers that the client never reads, so the close makes its write fail while the commits are still unread."""
    cluster.run("topic", "create", "jobs", "--queues", 1)
    cluster.run("message", "send", "jobs", "--count", 3, "--size", 1 << 20)
    with cluster.connect() as leaver:
        leaver.socket.sendall(b"".join(leaver.request(wire.PULL, queueOffset=0, maxMsgNums=1, **GROUP) for _ in range(24)))
        assert struct.unpack(">I", leaver.socket.recv(4))[0] > 1 << 20, "the first answer has no message"
        for offset in (1, 2, 3):
            time.sleep(0.2)  # The node pauses the connection when its socket is full. The test also passes if that takes longer.
            leaver.socket.sendall(leaver.request(wire.COMMIT_OFFSET, commitOffset=offset, **GROUP))
    with cluster.connect() as successor:
        def position():
            return successor.call(wire.QUERY_OFFSET, **GROUP)["extFields"].get("offset")

        wait_until(lambda: position() == "3", lambda: f"the group's offset is {position()}")


@pytest.mark.clients("go")
def test_go_restarts(case):
    """Go commits each queue and closes at once. With many queues, most of those commits have not left its host by then."""
    case.cluster.run("topic", "create", case.name, "--queues", 32)
    producer = case.producer()
    for _ in range(4):
        consumer = case.consumer()
        expect(producer.send(case.drafts(128)), consumer)
        consumer.stop()
