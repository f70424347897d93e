"""The official Python client, unchanged, through the checks of cluster-tests/e2e/clients/send-receive.d/checks.txt.

usage: e2e.py CLIENT.JSON COUNT
"""
import json
import logging
import os
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

with open(sys.argv[1], encoding="utf-8") as file:
    cluster = json.load(file)
os.environ["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"] = os.path.join(os.path.dirname(os.path.abspath(sys.argv[1])), cluster["ca"])
from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message,  # noqa: E402
                      MessageListener, Producer, PushConsumer, SimpleConsumer)

COUNT = int(sys.argv[2])
BODY_MAX = 4 << 20
SIZES = [1, 2, 3, 7, 64, 100, 255, 256, 257, 500, 1000, 1023, 1024, 1025, 1500, 2048]
TAGS = ["red", "green", "blue", "TagA", ""]
SMALL = 20  # from here on no message of megabytes: what is timed does not wait for one
RAMP = [bytes((start + j * 7) & 0xFF for j in range(256)) for start in range(256)]
passed = failed = 0
excuses = []


def check(name, complaint):
    global passed, failed
    passed, failed = passed + (not complaint), failed + bool(complaint)
    print(f"{'not ' if complaint else ''}ok - python: {name}{': ' + complaint if complaint else ''}", flush=True)


def body(i):
    """The messages are those of corpus.js."""
    size = SIZES[i % len(SIZES)]
    if i % 2500 == 11:
        size = BODY_MAX
    elif i % 1000 == 7:
        size = 1 << 20
    elif i % 500 == 3:
        size = 300000 + i % 977
    elif i % 100 == 1:
        size = 65536 - 3 + i % 7
    return b"".join(RAMP[(i * 31 + block) & 0xFF] for block in range((size >> 8) + 1))[:size]


def keys(i):
    return [[], [f"key-{i}"], [f"key-{i}", f"schlüssel-{i}"]][i % 3]


def configuration(secret=None):
    return ClientConfiguration(cluster["endpoint"], Credentials(cluster["accessKey"], secret or cluster["secretKey"]))


def producer(topic, secret=None, tls=True):
    made = Producer(configuration(secret), (topic,), tls_enable=tls)
    made.startup()
    return made


def send_all(topic, count, tls=True, first=0):
    made, ids = producer(topic, tls=tls), {}

    def send(i):
        message = Message()
        message.topic = topic
        message.body = body(i)
        if TAGS[i % len(TAGS)]:
            message.tag = TAGS[i % len(TAGS)]
        if keys(i):
            Message.keys.fset(message, *keys(i))
        message.add_property("i", str(i))
        message.add_property("grüße", f"welt-{i}-世界-😀")
        ids[made.send(message).message_id] = i

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(send, range(first, first + count)))
    made.shutdown()
    return ids


def number(view):
    return int(view.properties["i"])


def difference(view):
    i = number(view)
    if view.corrupted or view.body != body(i):
        return f"message {i}: body of {len(view.body)} bytes differs"
    if (view.tag or "") != TAGS[i % len(TAGS)]:
        return f"message {i}: tag {view.tag}"
    if sorted(view.keys) != sorted(keys(i)) or view.properties["grüße"] != f"welt-{i}-世界-😀":
        return f"message {i}: keys {view.keys}, properties {view.properties}"
    return ""


class Collector(MessageListener):
    """Gathers deliveries until all came, or for 30 s nothing new."""

    def __init__(self, count):
        self.count, self.seen, self.trouble, self.last, self.lock = count, {}, [], time.time(), threading.Lock()

    def consume(self, message):
        complaint = difference(message)
        with self.lock:
            i = number(message)
            if complaint:
                self.trouble.append(complaint)
            if (message.delivery_attempt != 1 or i in self.seen) and not excused():
                self.trouble.append(f"message {i}: attempt {message.delivery_attempt}, twice: {i in self.seen}")
            self.seen[i] = message.message_id
            self.last = time.time()
        return ConsumeResult.SUCCESS

    def over(self):
        return len(self.seen) >= self.count or time.time() - self.last > 30

    def verdict(self, ids):
        if len(ids) != self.count:
            self.trouble.append(f"{self.count} sends have {len(ids)} ids")
        self.trouble += [f"message {i} did not come" for id, i in ids.items() if self.seen.get(i) != id]
        return "; ".join(self.trouble[:3])


def consumer(topic, group, tag="*", wait=2, tls=True):
    made = SimpleConsumer(configuration(), group, {topic: FilterExpression(tag)}, await_duration=wait, tls_enable=tls)
    made.startup()
    return made


def receive(made, invisible, limit=32):
    """A poll that ran out of time may have had messages: they come a second time, and rightly so. Each such poll excuses as many as
    it could have had; other errors excuse nothing."""
    try:
        return made.receive(limit, invisible) or []
    except Exception as error:  # noqa: B902
        if re.search("deadline|time.?out|timed out", repr(error), re.IGNORECASE):
            excuses.extend([error] * limit)
        print("# python: receive:", repr(error).replace("\n", " ")[:120], flush=True)
        time.sleep(0.1)
        return []


def excused():
    try:
        return bool(excuses.pop())
    except IndexError:
        return False


def simple(topic, group, count, ids, tls=True):
    collector, made = Collector(count), consumer(topic, group, wait=3, tls=tls)

    def work(_):
        while not collector.over():
            for view in receive(made, 20):
                collector.consume(view)
                made.ack(view)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
    made.shutdown()
    return collector.verdict(ids)


def push(topic, group, listener):
    made = PushConsumer(configuration(), group, listener, {topic: FilterExpression()}, tls_enable=True)
    made.startup()
    return made


def pushed(topic, group, count, ids):
    collector = Collector(count)
    made = push(topic, group, collector)
    while not collector.over():
        time.sleep(0.05)
    made.shutdown()
    return collector.verdict(ids)


def redelivery(topic, group):
    """What is not acknowledged comes back with the next attempt after its invisible time; the rest never."""
    ids, made, trouble, seen, acked = send_all(topic, 20, first=SMALL), consumer(topic, group, wait=1), [], {}, set()

    def take(wanted, seconds):
        until = time.time() + seconds
        while len(acked) != wanted and time.time() < until:
            asked = time.time()  # it is invisible from a later time on
            for view in receive(made, 10):
                i, attempt = number(view), view.delivery_attempt
                before, since = seen.get(i, (0, 0))
                if i in acked or (attempt != before + 1 and not excused()) or time.time() - since < 9.9:
                    trouble.append(f"{i}: acknowledged {i in acked}, attempt {attempt} after {before}, {time.time() - since:.1f} s")
                seen[i] = attempt, asked
                if before or i % 2 == 0:
                    made.ack(view)
                    acked.add(i)

    take(len(ids), 90)
    if len(acked) != len(ids):
        trouble.append(f"{len(seen)} of {len(ids)} came, {len(acked)} as often as they should")
    take(-1, 12)
    made.shutdown()
    return "; ".join(trouble[:3])


def changed(topic, group):
    """1 s instead of two minutes."""
    send_all(topic, 1)
    made, changed_at, start, verdict = consumer(topic, group), 0, time.time(), "it did not come back"
    while verdict == "it did not come back" and time.time() - start < 100:
        for view in receive(made, 120):
            if view.delivery_attempt == 1:
                changed_at = time.time()
                made.change_invisible_duration(view, 1)
                continue
            made.ack(view)
            took = time.time() - changed_at
            verdict = "" if view.delivery_attempt == 2 and took > 0.95 else f"attempt {view.delivery_attempt} after {took} s"
    made.shutdown()
    return verdict


class Failing(MessageListener):
    def __init__(self):
        self.times, self.attempts = [], []

    def consume(self, message):
        self.times.append(time.time())
        self.attempts.append(message.delivery_attempt)
        return ConsumeResult.FAILURE if len(self.times) < 3 else ConsumeResult.SUCCESS


def nack(topic, group):
    """A listener that fails twice: again by the ladder that every group has, 10 s and 30 s; its third step is a minute."""
    send_all(topic, 1)
    failing, start = Failing(), time.time()
    made = push(topic, group, failing)
    while len(failing.times) < 3 and time.time() - start < 100:
        time.sleep(0.05)
    made.shutdown()
    gaps = [b - a for a, b in zip(failing.times, failing.times[1:])]
    good = failing.attempts == [1, 2, 3] and 9.9 < gaps[0] < 29.9 and 29.9 < gaps[1] < 59.9
    return "" if good else f"attempts {failing.attempts}, after {gaps}"


def dead(topic, group):
    """A group of two attempts: then the message is in %DLQ%group, whole, and no longer the group's."""
    ids, made, attempts, until = send_all(topic, 1), consumer(topic, group), [], time.time() + 60
    while time.time() < until:
        for view in receive(made, 30):
            attempts.append(view.delivery_attempt)
            made.change_invisible_duration(view, 1)
            if len(attempts) == 2:
                until = time.time() + 5  # would a third come, it were by then
    letters, start = consumer("%DLQ%" + group, group + "-letters"), time.time()
    got = []
    while not got and time.time() - start < 60:
        got = receive(letters, 30)
    for view in got:
        letters.ack(view)
    made.shutdown()
    letters.shutdown()
    good = len(got) == 1 and got[0].message_id in ids and got[0].delivery_attempt == 1 and not difference(got[0])
    return "" if good and attempts == [1, 2] else f"attempts {attempts}, {len(got)} letters"


def filtered(topic, group):
    ids, made, got, until = send_all(topic, 100), consumer(topic, group, "red || blue", 1), [], time.time() + 60
    while time.time() < until:
        for view in receive(made, 120):
            got.append(view.tag)
            made.ack(view)
        if len(got) == 2 * len(ids) // 5:
            until = min(until, time.time() + 3)  # would the others come, it were by now
    made.shutdown()
    good = len(got) == 2 * len(ids) // 5 and not set(got) - {"red", "blue"}
    return "" if good else f"{len(got)}: {set(got)}"


class Said(logging.Handler):
    """What the client logs."""

    def __init__(self):
        super().__init__(logging.WARNING)
        self.text = ""

    def emit(self, record):
        self.text += record.getMessage() + "\n"


def refused(topic, code, secret=None):
    """This client says at the send that a start failed, and the answer's code only in its log."""
    said = Said()
    logging.getLogger("rocketmq-python-client").addHandler(said)
    try:
        made = producer(topic, secret)
        message = Message()
        message.topic, message.body = topic, b"x"
        made.send(message)
        return "it was sent"
    except Exception as error:  # noqa: B902
        return "" if re.search(f"exception, {code}", said.text) else f"another error: {error!r} {said.text[:300]}"


def main():
    def name(what):
        return f"e2e-python-{what}"

    ids = send_all(name("all"), COUNT)
    sets = {
        "exact set by simple consumers": lambda: simple(name("all"), name("simple"), COUNT, ids),
        "exact set by a push consumer": lambda: pushed(name("all"), name("push"), COUNT, ids),
        "exact set in clear text":
            lambda: simple(name("clear"), name("clear"), 200, send_all(name("clear"), 200, tls=False, first=SMALL), tls=False),
    }
    waits = {
        "tags filter": lambda: filtered(name("tags"), name("tags")),
        "unacknowledged comes again after its time, acknowledged never": lambda: redelivery(name("again"), name("again")),
        "a changed invisible time holds": lambda: changed(name("invisible"), name("invisible")),
        "a nack comes again by the ladder's first two steps": lambda: nack(name("nack"), name("nack")),
        "after the last attempt it is a dead letter": lambda: dead(name("dead"), name("dead")),
    }
    for works in sets, waits:
        with ThreadPoolExecutor(len(works)) as pool:
            running = {what: pool.submit(work) for what, work in works.items()}
            for what, future in running.items():
                try:
                    check(what, future.result(timeout=180))
                except Exception as error:  # noqa: B902
                    check(what, repr(error))
        if works is sets:
            print("# python: from now on it mostly waits", flush=True)
    check("a wrong secret is refused", refused(name("all"), r"401\d\d", "wrong"))
    check("an unknown topic is refused", refused("no-such-topic", r"404\d\d"))


if __name__ == "__main__":
    try:
        main()
    except BaseException as error:  # noqa: B902
        check("the run", repr(error))
    print(f"{passed} passed, {failed} failed", flush=True)
    os._exit(1 if failed else 0)  # threads of the client may linger
