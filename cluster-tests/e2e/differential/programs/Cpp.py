"""Observes a server through the classic C++ library. The rules of lib/Probe.java hold here too.

Its arguments are the name server's address and the suffix of its names.
"""
import json
import os
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from classic import wire
from rocketmq.client import Message, Producer, PullConsumer, PushConsumer
from rocketmq.ffi import MessageModel

NAME_SERVER, SUFFIX = sys.argv[1:]
CREATE_TOPIC, CLUSTER_INFO = 17, 106
WAIT_SECONDS = 120  # This only ends a case that has failed.
clients = []  # The library's threads use a client until the process ends.
sending = threading.Lock()


def see(key, value):
    os.write(1, f"{key}\t{str(value).replace(SUFFIX, '')}\n".encode())


def await_true(what, condition):
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.1)


def topic(base, queues):
    """The library cannot create a topic."""
    name = base + SUFFIX
    with wire.Connection(NAME_SERVER, None) as names:
        def route():
            return names.call(wire.ROUTE, topic=name)["code"] == 0

        # Apache writes the keys of this map as numbers without quotes.
        info = json.loads(names.call(CLUSTER_INFO)["body"].replace(b"{0:", b'{"0":'))
        with wire.Connection(next(iter(info["brokerAddrTable"].values()))["brokerAddrs"]["0"], None) as broker:
            answer = broker.call(CREATE_TOPIC, topic=name, defaultTopic="TBW102", readQueueNums=queues, writeQueueNums=queues, perm=6,
                                 topicFilterType="SINGLE_TAG", topicSysFlag=0, order="false")
        assert answer["code"] == 0, answer
        await_true(f"the route of {name}", route)
    return name


def started(client):
    client.set_namesrv_addr(NAME_SERVER)
    client.start()
    clients.append(client)
    return client


def send(method, *arguments):
    """The library fails a send at once if another thread holds the lock of its connections, so the cases take turns."""
    with sending:
        return method(*arguments)


def message(name, body, tag=None, keys=None, **properties):
    made = Message(name)
    made.set_body(body)
    if tag:
        made.set_tags(tag)
    if keys:
        made.set_keys(keys)
    for key, value in properties.items():
        made.set_property(key, value)
    return made


def describe(received):
    return {"topic": received.topic, "body": received.body, "tag": received.tags, "keys": received.keys, "id": received.id,
            "queue": received.queue_id, "offset": received.queue_offset, "retries": received.reconsume_times,
            "city": received.get_property("city"), "age_ms": time.time() * 1000 - received.born_timestamp}


def consume(name, count, expression="*", **kind):
    """Returns the first messages of a new group. The topic is young, so the group starts at its beginning."""
    got, consumer = [], PushConsumer(name, **kind)
    consumer.set_instance_name(name)
    consumer.subscribe(name, lambda received: got.append(describe(received)), expression)
    started(consumer)
    await_true(f"{count} messages of {name}", lambda: len(got) >= count)
    return got


def fields():
    name = topic("fields", 1)
    results = [send(producer.send_sync, message(name, "first é", "paid", "a b", city="杭州 = x")),
               send(producer.send_sync, message(name, "second"))]
    for result, got in zip(results, sorted(consume(name, 2), key=lambda got: got["offset"]), strict=True):
        key = f"fields.{result.offset}"
        see(f"{key}.status", result.status.name)
        see(f"{key}.has-id-of-send", got["id"] == result.msg_id)
        for field in ("topic", "body", "tag", "keys", "city", "queue", "offset", "retries"):
            see(f"{key}.{field}", repr(got[field]))


def compressed():
    name, body = topic("compressed", 1), "0123456789" * 5000
    send(producer.send_sync, message(name, body))
    see("compressed.is-equal", consume(name, 1)[0]["body"] == body.encode())


def one_way_and_filter():
    name = topic("filter", 1)
    for number, tag in enumerate(("a", "b", None, "c", "a")):
        send(producer.send_oneway, message(name, str(number), tag))
    see("filter.bodies", sorted(got["body"] for got in consume(name, 3, "a || c")))


def ordered():
    name = topic("ordered", 2)
    for number in range(8):
        send(producer.send_orderly, message(name, str(number)), number % 2)
    got = consume(name, 8, orderly=True)
    for queue in range(2):
        see(f"ordered.queue-{queue}", [(one["offset"], one["body"]) for one in got if one["queue"] == queue])


def delayed():
    name = topic("delayed", 1)
    draft = message(name, "later")
    draft.set_delay_time_level(1)
    see("delayed.status", send(producer.send_sync, draft).status.name)
    got, = consume(name, 1)
    see("delayed.message", (got["topic"], got["body"], got["offset"]))
    see("delayed.has-waited", got["age_ms"] >= 990)


def broadcast():
    name = topic("broadcast", 1)
    got, consumer = [], PushConsumer(name, message_model=MessageModel.BROADCASTING)
    consumer.set_instance_name(name)
    consumer.subscribe(name, lambda received: got.append(received.body))
    started(consumer)
    # It starts at the queue's end, at a time that the program cannot see.
    await_true("a broadcast", lambda: send(producer.send_sync, message(name, "news")) and got)
    see("broadcast.body", got[0])


def pulled():
    name = topic("pulled", 1)
    for number in range(5):
        send(producer.send_sync, message(name, str(number), "even" if number % 2 == 0 else "odd"))
    puller, got = started(PullConsumer(name)), []
    await_true("three pulled messages", lambda: got.extend((one.queue_offset, one.body) for one in puller.pull(name, "even", 2)) or got[2:])
    see("pulled.messages", got)


try:
    producer = started(Producer("sender" + SUFFIX, timeout=30000))
    cases = (fields, compressed, one_way_and_filter, ordered, delayed, broadcast, pulled)
    for running in list(map(ThreadPoolExecutor(len(cases)).submit, cases)):
        running.result()
except Exception:
    traceback.print_exc()
    os._exit(1)
os._exit(0)
