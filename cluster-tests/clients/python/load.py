"""Load by the official Python client with a history of what it asked and heard, for cluster-tests/lib/judge_load.py.
usage: load.py CLIENT.JSON TOPIC GROUP HISTORY.JSONL STOPFILE"""
import base64
import itertools
import json
import os
import struct
import sys
import threading
import time

config_path, topic, group, history_path, stop_path = sys.argv[1:]
with open(config_path, encoding="utf-8") as file:
    cluster = json.load(file)
os.environ["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"] = os.path.join(os.path.dirname(os.path.abspath(config_path)), cluster["ca"])
from rocketmq import (ClientConfiguration, Credentials, FilterExpression, Message, Producer,  # noqa: E402
                      SimpleConsumer)

PAUSE = float(os.environ.get("TIDE_LOAD_PAUSE_MS", "0")) / 1000
PRODUCERS, CONSUMERS = 4, 4
sent, got, left, news = set(), set(), set(), [time.time()]  # left: not acknowledged, to come again


def now():
    return int(time.time() * 1000)


def body(n):
    text = f"{n}:"
    return (text + str(n % 10) * max(0, 20 + n % 3000 - len(text))).encode()


def place(view):
    """Our receipts say where a message stands: shard at 26, queue at 34, offset at 38, attempt at 46."""
    raw = base64.urlsafe_b64decode(view.receipt_handle + "==")
    shard, queue, offset, attempt = struct.unpack_from("<QIQI", raw, 26)
    return {"place": f"{shard}/{queue}", "offset": offset, "attempt": attempt}


def produce(producer, numbers, write):
    while not os.path.exists(stop_path):
        n = next(numbers)
        message = Message()
        message.topic, message.body = topic, body(n)
        message.add_property("n", str(n))
        write(t="send", n=n)
        try:
            receipt = producer.send(message)
            sent.add(n)
            write(t="sent", n=n, offset=receipt.offset)
        except Exception as error:  # noqa: B902: whatever it is, the outcome is unknown
            write(t="uncertain", n=n, text=str(error)[:120])
        time.sleep(PAUSE)


def take(consumer, view, started, write):
    n, stands = int(view.properties["n"]), place(view)
    got.add(n)
    news[0] = time.time()
    write(t="got", n=n, **stands, told=view.delivery_attempt, started=started, good=view.body == body(n))
    if n % 50 == 9 and view.delivery_attempt == 1:
        left.add(n)
        return
    left.discard(n)
    try:
        consumer.ack(view)
        write(t="acked", n=n, **stands)
    except Exception as error:  # noqa: B902
        write(t="ack-uncertain", n=n, **stands, text=str(error)[:120])


def consume(consumer, write):
    while True:
        started, views = now(), []
        try:
            views = consumer.receive(16, 10) or []
        except Exception as error:  # noqa: B902
            write(t="receive-error", text=str(error)[:120])
            time.sleep(0.05)
        for view in views:
            take(consumer, view, started, write)
        silence = time.time() - news[0]
        if os.path.exists(stop_path) and (silence > 45 or (silence > 13 and not left and sent <= got)):
            return


def main():
    lock = threading.Lock()
    with open(history_path, "w", encoding="utf-8") as history:
        def write(**event):
            with lock:
                history.write(json.dumps({**event, "at": now()}) + "\n")

        configuration = ClientConfiguration(cluster["endpoint"], Credentials(cluster["accessKey"], cluster["secretKey"]))
        producer = Producer(configuration, (topic,), tls_enable=True)
        producer.startup()
        consumer = SimpleConsumer(configuration, group, {topic: FilterExpression()}, await_duration=2, tls_enable=True)
        consumer.startup()
        numbers = itertools.count()
        work = [threading.Thread(target=produce, args=(producer, numbers, write)) for _ in range(PRODUCERS)]
        work += [threading.Thread(target=consume, args=(consumer, write)) for _ in range(CONSUMERS)]
        for thread in work:
            thread.start()
        for thread in work:
            thread.join()


main()
os._exit(0)  # threads of the client may linger
