"""The official Python client does what it is told and says what happened, in the words of cluster-tests/lib/application/agent.py.
usage: agent.py ENDPOINTS ACCESS_KEY SECRET_KEY OUT"""
import collections
import os
import sys
import threading

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message, MessageListener, Producer,
                      PushConsumer, SimpleConsumer, TransactionChecker, TransactionResolution)

endpoints, access_key, secret_key, out_path = sys.argv[1:]
out, out_lock = open(out_path, "w", encoding="utf-8"), threading.Lock()
consumers, views, transactions, decisions, calls = {}, {}, {}, {}, collections.Counter()
released = threading.Event()
RESOLUTIONS = {"commit": TransactionResolution.COMMIT, "rollback": TransactionResolution.ROLLBACK,
               "unknown": TransactionResolution.TRANSACTION_RESOLUTION_UNSPECIFIED}


def say(*words):
    with out_lock:
        print(" ".join(words).replace("\n", " "), file=out, flush=True)


def configuration():
    return ClientConfiguration(endpoints, Credentials(access_key, secret_key))


def word(view):
    return (f"{view.body.decode()},{view.message_id},{view.receipt_handle},{view.delivery_attempt},{view.message_group or ''},"
            f"{int(view.delivery_timestamp or 0)}")


def message(topic, body):
    made = Message()
    made.topic, made.body = topic, body.encode()
    return made


class Checker(TransactionChecker):
    def check(self, view):
        decision = decisions.get(view.body.decode(), "unknown")
        say("checked", view.body.decode(), decision)
        return RESOLUTIONS[decision]


class Listener(MessageListener):
    def __init__(self, group):
        self.group = group

    def consume(self, view):
        calls[self.group, view.body] += 1
        fails = calls[self.group, view.body] <= int(view.body[:1])
        say("pushed", self.group, word(view), "failure" if fails else "success")
        if view.body.endswith(b"-held"):
            released.wait()
        return ConsumeResult.FAILURE if fails else ConsumeResult.SUCCESS


class Verbs:
    def producer(self, *topics):
        self.sender = Producer(configuration(), topics, checker=Checker())
        self.sender.startup()

    def send(self, topic, body, group, due):
        made = message(topic, body)
        if group != "-":
            made.message_group = group
        if due != "0":
            made.delivery_timestamp = int(due) // 1000
        receipt = self.sender.send(made)
        return f"{receipt.message_id} {receipt.recall_handle or ''}"

    def recall(self, topic, handle):
        return self.sender.recall_message(topic, handle)

    def begin(self, topic, body):
        transactions[body] = self.sender.begin_transaction()
        return self.sender.send(message(topic, body), transactions[body]).message_id

    def decide(self, body, decision):
        decisions[body] = decision

    def commit(self, body):
        transactions[body].commit()

    def rollback(self, body):
        transactions[body].rollback()

    def push(self, group, *topics):
        PushConsumer(configuration(), group, Listener(group), {topic: FilterExpression() for topic in topics}).startup()

    def release(self) -> None:
        released.set()

    def simple(self, group, topic):
        consumers[group] = SimpleConsumer(configuration(), group, {topic: FilterExpression()}, await_duration=5)
        consumers[group].startup()

    def receive(self, group, _topic, count, ms):
        got = consumers[group].receive(int(count), int(ms) // 1000) or []
        views.update((view.receipt_handle, view) for view in got)
        return " ".join(map(word, got))

    def ack(self, group, receipt):
        consumers[group].ack(views[receipt])

    def hide(self, group, receipt, ms):
        consumers[group].change_invisible_duration(views[receipt], int(ms) // 1000)


def obey(number, verb, *words):
    try:
        say(number, "ok", getattr(verbs, verb)(*words) or "")
    except Exception as error:
        say(number, "error", f"{type(error).__name__} {error}")


verbs = Verbs()
for line in sys.stdin:
    threading.Thread(target=obey, args=line.split()).start()
os._exit(0)  # threads of the client linger
