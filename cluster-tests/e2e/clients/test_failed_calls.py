"""Calls of the official gRPC consumers fail, and their applications lose nothing and keep receiving.

A listener fails as often as the first digit of a message's body says.
"""
import itertools
import json
import os
import time

import pytest
from application.agent import Agent
from classic import wire
from classic.case import expect
from harness import clients
from harness.wait import WAIT_SECONDS, wait_until

PYTHON_THREADS = 20  # A push consumer has this many threads for all its topics.
GO_DIAL_SECONDS = 5

pytestmark = pytest.mark.setup("clients")


class Application(Agent):
    def __init__(self, language, folder, address, keys):
        self.bodies = []  # of all calls of its listeners
        super().__init__(language, folder, address, keys, lambda _event, _group, message, _: self.bodies.append(message.split(",")[0]))

    def do(self, *words):
        answer = self.ask(*words, timeout=WAIT_SECONDS)
        assert answer.ok, f"{words}: {' '.join(answer.words)}"
        return answer.words

    def wait_for(self, body, count=1):
        wait_until(lambda: self.bodies.count(body) >= count, lambda: f"{body} is missing in {self.bodies}")


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({})


@pytest.fixture
def start(cluster, folder, cleanup):
    numbers = itertools.count(1)

    def start_application(language, keys=cluster.keys):
        clients.build_grpc(language)
        application = Application(language, folder / f"{language}-{next(numbers)}", cluster.address(), keys)
        cleanup.callback(application.kill)
        return application
    return start_application


def create(cluster, *topics):
    for topic in topics:
        cluster.run("topic", "create", topic, "--queues", 4)
    cluster.run("group", "create", "workers")


def dead_letters(cluster, group):
    return len(cluster.run("message", "tail", f"%DLQ%{group}", "--from", "earliest", "--wait", "500ms", "-o", "json").splitlines())


def test_go_dead_letter(cluster, start):
    """An ordered message that a Go consumer fails during an outage becomes a dead letter."""
    cluster.run("topic", "create", "jobs", "--queues", 4, "--type", "fifo")
    cluster.run("group", "create", "workers", "--order", "fifo", "--retry", "fixed:2s", "--max-attempts", 2)
    go = start("go")
    go.do("producer", "jobs")
    for body in ("9-poison", "0-next"):
        go.do("send", "jobs", body, "key", 0)
    go.do("push", "workers", "jobs")
    go.wait_for("9-poison")
    cluster.kill_node("compute-1")
    time.sleep(2 + GO_DIAL_SECONDS)  # The outage outlasts a local retry and the call that follows it.
    cluster.start_node("compute-1")
    go.wait_for("0-next")
    assert go.bodies == ["9-poison", "9-poison", "0-next"]
    assert dead_letters(cluster, "workers") == 1


def test_go_late_ack(cluster, start):
    """A Go application learns that its acknowledgement came too late."""
    create(cluster, "jobs")
    cluster.run("message", "send", "jobs", "0-late")
    go = start("go")
    go.do("simple", "workers", "jobs")

    def next_receipt():
        return wait_until(lambda: go.do("receive", "workers", "jobs", 1, 60000), "no delivery")[0].split(",")[2]

    first = next_receipt()
    go.do("hide", "workers", first, 1)
    second = next_receipt()
    late = go.ask("ack", "workers", first, timeout=WAIT_SECONDS)
    assert not late.ok and "40013:" in late.words
    go.do("ack", "workers", second)


def test_python_denied_topic(cluster, start):
    """A busy Python consumer loses its right to one topic, and continues with the other."""
    create(cluster, "jobs", "denied")
    cluster.run("message", "send", "denied", "0-held", "--count", PYTHON_THREADS)
    python = start("python", cluster.add_user("worker"))
    python.do("push", "workers", "denied", "jobs")
    python.wait_for("0-held", PYTHON_THREADS)
    cluster.run("acl", "grant", "worker", "--topic", "denied", "--actions", "sub", "--deny")
    python.do("release")
    cluster.run("message", "send", "jobs", "0-other")
    python.wait_for("0-other")
    allowed = start("go")
    allowed.do("push", "workers", "denied")
    allowed.wait_for("0-held", PYTHON_THREADS)


@pytest.mark.parametrize("subscription", ["missing", "filtered=||"], ids=["missing-topic", "invalid-filter"])
def test_node_bad_subscription(cluster, start, subscription):
    """A Node.js consumer starts, and receives from its other topic."""
    create(cluster, "jobs", "filtered")
    cluster.run("message", "send", "jobs", "0-other")
    node = start("node")
    node.do("push", "workers", "jobs", subscription)
    node.wait_for("0-other")


@pytest.mark.clients("5.5.1")
def test_limits_on_sending(cluster, case, start):
    """At the storage limit and under a send quota, gRPC and POP consumers still acknowledge, fail messages and make dead letters."""
    groups = {"concurrent": "go", "fifo": "node"}
    case.create_topic()
    case.create_topic(name="bulk")
    for order in groups:
        cluster.run("group", "create", order, "--order", order, "--retry", "fixed:1s", "--max-attempts", 2)
    cluster.run("group", "create", case.name, "--max-attempts", 1)  # A second attempt with POP would add 30 s.
    with cluster.connect() as connection:
        mode = {"topic": case.name, "consumerGroup": case.name, "mode": "POP", "popShareQueueNum": 0}
        assert connection.call(wire.SET_REQUEST_MODE, json.dumps(mode).encode())["code"] == 0
    producer = case.producer()
    job = producer.send(case.drafts(1, body=b"1-job"))
    for number in range(4):
        producer.send(case.drafts(1, {"failures": "9"}, body=f"9-poison{number}".encode()))
    cluster.run("topic", "update", case.name, "--max-send-tps", 1)
    cluster.run("instance", "update", "default", "--max-storage", "1MiB")

    def is_at_limit():
        return "storage limit" in producer.try_send(case.drafts(1, topic="bulk", body=os.urandom(300000)))[0].get("error", "")

    wait_until(is_at_limit, "the instance does not reach its storage limit")
    pop = case.consumer(settings={"ClientRebalance": "false", "ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"})
    applications = {group: start(language) for group, language in groups.items()}
    for group, application in applications.items():
        application.do("push", group, case.name)
    for application in applications.values():
        application.wait_for("1-job", 2)
    expect(job, pop)
    for group in (*groups, case.name):
        case.wait_for_commits(group)
        assert dead_letters(cluster, group) == 4, group
    assert is_at_limit()
