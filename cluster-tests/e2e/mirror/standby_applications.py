"""A classic producer and a classic consumer that keep working while the nodes of their cluster are killed."""
import contextlib
import itertools
import json
import struct
import threading
import time

from classic import wire
from standby_regions import send_fields

# The fixed part of a message in a pull's response. These fields are its size, its position in the log, and the length of its body.
MESSAGE_HEAD = struct.Struct(">i24xq48xi")
NOTHING_NEW, NO_OFFSET = (19, 20, 21), 22  # response codes
DEAD_LETTER, SOON, LATER = -1, 1, 2  # delay levels


class Application(threading.Thread):
    """Repeats work() at one compute node, and changes to the next node after a failure."""

    def __init__(self, cleanup, cluster, keys, topic):
        super().__init__(daemon=True)
        self.keys, self.topic, self.stopping = keys, topic, threading.Event()
        self.addresses = [cluster.address(name) for name in cluster.names("compute")]
        cleanup.callback(self.stopping.set)
        self.start()

    def run(self):
        for address in itertools.cycle(self.addresses):
            with contextlib.suppress(OSError), wire.Connection(address, self.keys) as connection:
                while not self.stopping.wait(0.05):
                    self.work(connection)
            if self.stopping.wait(0.1):
                return

    def stop(self):
        assert self.is_alive(), "the application has crashed"
        self.stopping.set()
        self.join()

    @staticmethod
    def call(connection, code, body=b"", accepted=(0,), **fields):
        response = connection.call(code, body, **fields)
        if response is None or response["code"] not in accepted:
            raise ConnectionError(response)
        return response

    def queues(self, connection, topic):
        route = json.loads(self.call(connection, wire.ROUTE, topic=topic)["body"])
        return range(route["queueDatas"][0]["readQueueNums"])


class Shop(Application):
    """Sends numbered orders to all queues. `acknowledged` has the time at which each successful send returned."""

    def __init__(self, *arguments):
        self.acknowledged, self.numbers = {}, itertools.count()
        super().__init__(*arguments)

    def work(self, connection):
        for queue in self.queues(connection, self.topic):
            body = f"order {next(self.numbers)}"
            self.call(connection, wire.SEND, body.encode(), **send_fields(self.topic, queue))
            self.acknowledged[body] = time.time()


class Mailer(Application):
    """Consumes as the group `mailer`. Some orders fail once: they become a retry or a dead letter. `done` has the handled orders."""
    GROUP, RETRIES = "mailer", "%RETRY%mailer"

    def __init__(self, *arguments):
        self.done, self.failed, self.reads_retries = set(), {}, True
        super().__init__(*arguments)

    def work(self, connection):
        self.call(connection, wire.HEARTBEAT, wire.heartbeat("the-mailer", self.GROUP, self.topic))
        for topic in (self.topic, self.RETRIES):
            for queue in self.queues(connection, topic) if topic == self.topic or self.reads_retries else ():
                self.consume(connection, {"consumerGroup": self.GROUP, "topic": topic, "queueId": queue})
        self.stopping.wait(0.2)

    def consume(self, connection, place):
        offset = self.call(connection, wire.QUERY_OFFSET, accepted=(0, NO_OFFSET), **place)["extFields"].get("offset", 0)
        pulled = self.call(connection, wire.PULL, accepted=(0, *NOTHING_NEW), queueOffset=offset, maxMsgNums=32, sysFlag=4,
                           commitOffset=0, suspendTimeoutMillis=0, subscription="*", subVersion=0, expressionType="TAG", **place)
        data = pulled["body"] if pulled["code"] == 0 else b""
        while data:
            size, position, body_bytes = MESSAGE_HEAD.unpack_from(data)
            self.handle(connection, data[MESSAGE_HEAD.size:][:body_bytes].decode(), position, place["topic"] == self.RETRIES)
            data = data[size:]
        if int(pulled["extFields"]["nextBeginOffset"]) > int(offset):
            self.call(connection, wire.COMMIT_OFFSET, commitOffset=pulled["extFields"]["nextBeginOffset"], **place)

    def handle(self, connection, body, position, is_repeated):
        level = {1: SOON, 4: LATER, 7: DEAD_LETTER}.get(int(body.split()[1]) % 11)
        if is_repeated or level is None:
            self.done.add(body)
            return
        self.call(connection, wire.SEND_BACK, offset=position, group=self.GROUP, delayLevel=level, originTopic=self.topic)
        self.failed[body] = level
