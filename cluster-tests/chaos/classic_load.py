"""The load of one classic client. It uses the agents of cluster-tests/lib/classic, and the clients keep their default timers."""

import itertools
import json
import os
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any

import play
from agent import Answer, now_us
from classic.agent import Agent, ClientError
from classic_history import QUEUES, Call, Message, Record
from lab import Failure
from loads import CLASSIC, NICENESS, Recorder, Servers
from verdicts import Send

TRIES = {"classic-java": 3, "classic-go": 4, "classic-cpp": 5}  # of a synchronous send, by default
PATIENCE_S = 90  # for the last deliveries: a consumer may need two refreshes of its routes, and then a rebalance
# The agent changes these two settings for tests without faults.
JAVA_DEFAULTS = ("com.rocketmq.remoting.client.closeSocketIfTimeout=true", "com.rocketmq.remoting.client.connect.timeout=3000")


def logged_resends(folder: Path) -> list[float]:
    """Returns when the Java client has repeated a send, in microseconds. Its log always has the time zone GMT+8."""
    log = "".join(path.read_text(errors="replace") for path in folder.glob("logs/rocketmqlogs/rocketmq_client.log"))
    return [datetime.fromisoformat(f"{at}+08:00").timestamp() * 1e6 for at in re.findall(r"^(\S+ \S+) WARN .* resend at once", log, re.M)]


class Classic:
    """Sends each type, and each of six ordered streams, about once a second. Each type has a topic, and a group of the same name."""

    def __init__(self, name: str, servers: Servers, record: Recorder) -> None:
        self.name, self.servers, self.record = name, servers, record
        # The agent of the C++ library has no transactions. That library also drops a failed message if it cannot send it back.
        self.is_cpp = CLASSIC[name] == "cpp"
        self.topics = {kind: f"{name}-{kind}" for kind in play.TYPES if not (self.is_cpp and kind == "transaction")}
        self.sent: dict[str, list[Message]] = {kind: [] for kind in self.topics}
        self.values, self.is_over = itertools.count(1), threading.Event()
        self.records: dict[str, Record] = {}
        for kind, topic in self.topics.items():
            servers.cluster.ask("topic", "create", topic, "--type", kind, "--queues", QUEUES)
        self.agent = Agent(CLASSIC[name], servers.folder / "clients" / name, JAVA_DEFAULTS)
        os.setpriority(os.PRIO_PROCESS, self.agent.process.pid, os.nice(0) + NICENESS)
        self.start("producer", "producer", group=f"{name}-producer")
        if "transaction" in self.topics:
            self.start("transactional", "transactional", group=f"{name}-transactional")
        for kind in self.topics:
            self.start_consumer(kind)
        # A second member competes for the locks. Go keeps the lock of a queue that it gives up, which would stop that queue for 80 s.
        if self.agent.is_java:
            self.start_consumer("fifo", instance="rival")
        streams = [(kind, None) for kind in self.topics if kind != "fifo"] + [("fifo", k) for k in range(len(play.MESSAGE_GROUPS))]
        pool = ThreadPoolExecutor(len(streams))
        self.flows = [pool.submit(self.stream, *arguments) for arguments in streams]

    def start(self, name: str, kind: str, instance: str = "", **fields: object) -> None:
        """The Java clients of one instance share their connections, as in an application. The others get one for each client."""
        access_key, secret_key = self.servers.keys
        instance = instance or ("shared" if self.agent.is_java else name)
        deadline = time.monotonic() + play.PATIENCE_S
        while True:
            try:
                self.agent.call("start", name, kind=kind, instance=instance, nameServer=self.servers.cluster.name_servers(),
                                accessKey=access_key, secretKey=secret_key, **fields)
                return
            except ClientError as error:  # a start fails if one request takes 3 s, which happens on a busy machine
                if time.monotonic() > deadline or self.agent.process.poll() is not None:
                    raise Failure(f"{self.name}: the client {name} did not start: {error}") from error
                time.sleep(0.5)

    def start_consumer(self, kind: str, instance: str = "") -> None:
        """The members of a group have the same name in the agent, so their events are in one list, in the order of the calls."""
        self.start(kind, "orderly" if kind == "fifo" else "push", instance, group=self.topics[kind], topic=self.topics[kind],
                   expression="*", settings={"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"})

    # ---- sending ----

    def stream(self, kind: str, selector: int | None) -> None:
        for number in itertools.count():
            self.send(kind, number, selector)
            if self.is_over.wait(random.uniform(0.5, 1.5) * (0.7 if selector is None else 1.5)):
                return

    def send(self, kind: str, number: int, selector: int | None) -> None:
        value = next(self.values)
        message = Message(value, f"{value}.".encode() + b"abcdefghij"[value % 10:][:1] * (value * 37 % 700), selector, t0=now_us())
        properties = {"failures": "1", "retryLevel": "1"} if number % 8 == 2 and not self.is_cpp else {}
        if kind == "delay":
            due_ms = message.t0 // 1000 + number * 1373 % 5000 - 1000
            message.due, properties["TIMER_DELIVER_MS"] = due_ms * 1000, str(due_ms)
        elif kind == "transaction":
            message.decision, message.is_decided_by_check = ("commit", "rollback", "commit")[number % 3], number % 4 == 3
            properties |= {"local": "unknown" if message.is_decided_by_check else message.decision, "check": message.decision}
        draft = {"topic": self.topics[kind], "body": message.body, "properties": properties, "selector": selector}
        producer, how = ("transactional", "transaction") if kind == "transaction" else ("producer", "sync")
        try:
            outcome, = self.agent.call("send", producer, kind=how, messages=[draft])
        except TimeoutError:
            outcome = {"error": "the client has not returned from the send"}
        message.t1, message.is_confirmed = now_us(), "error" not in outcome
        if message.is_confirmed and kind in ("normal", "fifo") and not self.is_cpp:  # It does not tell the queue.
            message.place = (outcome["queue"], outcome["offset"])
        self.sent[kind].append(message)
        self.record(Send(self.name, kind if selector is None else play.MESSAGE_GROUPS[selector], message.t0 / 1e6, message.t1 / 1e6,
                         "" if message.is_confirmed else outcome["error"][:300] or "error"))
        is_retried = not (kind == "fifo" and (self.agent.is_java or self.is_cpp))  # These send an ordered message only once
        if is_retried and self.servers.may_be_repeated(Answer(message.is_confirmed, [], message.t0, message.t1)):
            message.tries = TRIES[self.name]

    # ---- the record ----

    def calls(self, client: str, *events: str) -> list[Call]:
        def call(event: dict[str, Any]) -> Call:
            message = event["message"]
            return Call(message["body"], int(message["at"] * 1e6), (message["queue"], message["offset"]), event["event"] != "failed",
                        "RETRY_TOPIC" in message["properties"])

        return [call(event) for event in list(self.agent.events.get(client, [])) if event["event"] in events]

    def take_record(self, kind: str) -> Record:
        deliveries = self.calls(kind, "consumed", "failed")  # first, so that the check that has caused a delivery is not missed
        checks = self.calls("transactional", "checked") if kind == "transaction" else []
        return Record(self.topics[kind], kind == "fifo", now_us(), self.sent[kind], deliveries, checks)

    def silent_queues(self, since: float) -> list[str]:
        """Returns the queues that have delivered no message that was sent after `since`."""
        silent = []
        for record in map(self.take_record, self.topics):
            recent = {message.value for message in record.sent if message.t0 > since * 1e6}
            heard = {call.place[0] for call in record.deliveries if call.value in recent and not call.is_retry}
            silent += [f"{record.topic}/{queue}" for queue in range(QUEUES) if queue not in heard]
        return silent

    def allow_logged_resends(self) -> None:
        """On a busy machine, a send can be repeated early and without a fault. If a lock request times out after one second, the Java
        client closes the connection that its producers share, and they repeat the sends that were waiting on it."""
        resends = logged_resends(self.agent.folder) if self.agent.is_java else []
        for message in (message for kind, sent in self.sent.items() if kind != "fifo" for message in sent):
            if any(message.t0 - 1000 <= at <= message.t1 for at in resends):  # The log has whole milliseconds.
                message.tries = TRIES[self.name]

    def finish(self) -> list[Path]:
        self.is_over.set()
        try:
            for flow in self.flows:
                flow.result()
            deadline = time.monotonic() + PATIENCE_S * min(self.servers.cluster.gates, 2)
            while True:
                self.records = {kind: self.take_record(kind) for kind in self.topics}
                if all(record.is_complete() for record in self.records.values()) or time.monotonic() > deadline:
                    break
                time.sleep(0.3)
        except (ClientError, BrokenPipeError) as error:
            raise Failure(f"{self.name}: {error}") from error
        finally:
            self.agent.kill()
        self.allow_logged_resends()
        paths = [self.servers.folder / f"{record.topic}.jsonl" for record in self.records.values()]
        for path, record in zip(paths, self.records.values(), strict=True):
            path.write_text("".join(json.dumps(event) + "\n" for event in record.history()))
        return paths
