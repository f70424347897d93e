"""Transactions of the official Java client, as an operator meets them."""
import json
import re
import signal
import time

import pytest
from harness.wait import wait_until
from message_commands import restart_computes

pytestmark = pytest.mark.setup("clients")


@pytest.fixture
def cluster(new_cluster):
    """Each test starts it with its own schedule of checks."""
    return new_cluster()


def start(cluster, interval, checks):
    cluster.start({"meta.sleep-after": "1s", "transaction-first-check": interval, "transaction-check-interval": interval,
                   "transaction-check-max": checks}, "--compute", 2)
    cluster.run("topic", "create", "pay", "--type", "transaction")


def tell(producer, *words):
    """Returns the first word of the answer, which for `begin` is the message's id."""
    answer = producer.ask(*words, timeout=120)
    assert answer.ok, answer
    return next(iter(answer.words), None)


def listed(cluster):
    return cluster.query("message", "transactions")


def first_body(cluster):
    return json.loads(cluster.run("message", "tail", "pay", "--from", "earliest", "--count", 1, "--wait", "60s", "-o", "json"))["body"]


def test_an_undecided_one_is_parked(cluster, new_application):
    start(cluster, "1s", 2)
    checks = []
    producer = new_application("java", lambda *words: checks.append(words[:2]))
    tell(producer, "producer", "pay")
    undecided = tell(producer, "begin", "pay", "undecided")
    wait_until(lambda: re.search(f"transaction.given_up.*pay.*{undecided}", cluster.run("cluster", "events")), "no event tells of it")
    wait_until(lambda: checks.count(("checked", "undecided")) >= 2, lambda: checks)
    wait_until(lambda: cluster.metric_sum("compute", "tidemq_compute_transactions_given_up_total") == 1, "the metric does not count it")
    assert listed(cluster)["parked"] == 1
    tell(producer, "commit", "undecided")
    cluster.expect(2, "either --commit or --rollback", "message", "resolve", undecided)
    cluster.expect(4, "no open transaction", "message", "resolve", undecided, "--commit")


def test_an_operator_decides_before_the_producer(cluster, new_application):
    start(cluster, "1h", 2)
    producer = new_application("java")
    tell(producer, "producer", "pay")
    kept, dropped = tell(producer, "begin", "pay", "kept"), tell(producer, "begin", "pay", "dropped")
    assert listed(cluster)["open"] == 2
    cluster.expect(0, f"^{kept} +pay ", "message", "transactions", "pay")
    cluster.expect(0, "would be: .* committed", "message", "resolve", dropped, "--commit", "--dry-run")
    cluster.expect(0, f"{dropped} of topic pay rolled back", "message", "resolve", dropped, "--rollback")
    cluster.expect(0, f"{kept} of topic pay committed", "message", "resolve", kept, "--commit")
    cluster.expect(0, f"transaction_end.*{kept}.*resolution=commit", "audit", "list")
    tell(producer, "commit", "kept")
    late = producer.ask("commit", "dropped", timeout=120)
    assert not late.ok and re.search("40008.*rolled back", " ".join(late.words))
    assert listed(cluster)["open"] == 0
    assert first_body(cluster) == "kept"


@pytest.mark.slow
def test_an_open_one_outlasts_its_producer_and_its_owner(cluster, new_application):
    """The checks that a frozen producer does not take are not counted. Later a new producer wakes the instance, and is asked."""
    start(cluster, "1s", 1000)
    frozen = new_application("java")
    tell(frozen, "producer", "pay")
    tell(frozen, "begin", "pay", "orphan")
    frozen.process.send_signal(signal.SIGSTOP)
    before = listed(cluster)["transactions"][0]["checks"]
    time.sleep(8)
    assert listed(cluster)["transactions"][0]["checks"] <= before + 1  # One check may have been on its way.
    frozen.kill()
    restart_computes(cluster)
    cluster.run("instance", "update", "default", "--mode", "cumulative")
    wait_until(lambda: cluster.query("instance", "list")[0]["state"] == "asleep", "an open transaction keeps the instance awake", 120)
    checks = []
    producer = new_application("java", lambda *words: checks.append(words[:2]))
    tell(producer, "decide", "orphan", "commit")
    tell(producer, "producer", "pay")
    wait_until(lambda: ("checked", "orphan") in checks, "the new producer is not asked", 120)
    assert first_body(cluster) == "orphan"
    wait_until(lambda: cluster.query("instance", "list")[0]["state"] == "asleep", "the producer keeps the instance awake", 120)
