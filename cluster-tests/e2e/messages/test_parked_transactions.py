"""A transaction whose checks bring no decision is parked. It is reported, can still be committed, and expires with a trace."""
import time

import pytest
from classic.case import expect
from harness.wait import wait_until

SETTINGS = {"transaction-first-check": "500ms", "transaction-check-interval": "1s", "transaction-check-max": 2,
            "transaction-limit": 3, "transaction-parked-limit": 4, "meta.sleep-after": "3s"}
SLOW_CHECK_SECONDS = 20


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start(SETTINGS, "--compute", 2)


def listed(cluster):
    return cluster.query("message", "transactions")


def park(case, producer, count):
    """The producer's checker answers that it does not know. All messages go to one queue."""
    before = {line["transactionId"] for line in listed(case.cluster)["transactions"]}
    sent = producer.send(case.drafts(count), "transaction")

    def newly_parked():
        return {line["transactionId"] for line in listed(case.cluster)["transactions"] if line["parked"]} - before

    wait_until(lambda: len(newly_parked()) == count, lambda: listed(case.cluster))
    return sent


def events(cluster, name):
    return [event["message"] for event in cluster.query("cluster", "events") if event["event"] == name]


def health(cluster):
    return cluster.attempt("cluster", "health", "-o", "json").stdout


def is_asleep(cluster):
    return cluster.query("instance", "list")[0]["state"] == "asleep"


@pytest.mark.clients("5.5.1 go", merge="5.5.1")
def test_operator_commits(case):
    """Parked transactions do not count against the queue's limit. At their own limit, the oldest expires."""
    cluster = case.cluster
    cluster.run("topic", "create", case.name, "--queues", 1)
    consumer, producer = case.consumer(), case.producer("transactional")
    oldest, *sent = park(case, producer, 3) + park(case, producer, 2)
    assert [listed(cluster)[field] for field in ("open", "parked")] == [4, 4]
    wait_until(lambda: "transaction.parked" in health(cluster), lambda: health(cluster))
    wait_until(lambda: events(cluster, "transaction.given_up"), "no event tells of the parking")
    assert "parked" in events(cluster, "transaction.given_up")[0]
    assert "expired while it was parked" in cluster.run("message", "story", oldest["sent"]["id"])
    assert consumer.messages() == []
    for line in listed(cluster)["transactions"]:
        cluster.run("message", "resolve", line["messageId"], "--commit", "--yes")
    expect(sent, consumer)
    wait_until(lambda: "transaction.parked" not in health(cluster), lambda: health(cluster))


@pytest.mark.clients("5.5.1")
def test_new_producer_is_asked(case):
    """The instance sleeps beside a connected producer of the group. Another one that connects wakes it, and is asked."""
    cluster, group = case.cluster, f"{case.name}-p"
    cluster.run("topic", "create", case.name, "--queues", 1)
    cluster.run("instance", "update", "default", "--mode", "cumulative")
    sender = case.producer("transactional", group=group, instance="sender")
    sent = park(case, sender, 2)
    sender.stop()
    for name in ("second", "third"):
        wait_until(lambda: is_asleep(cluster), "parked transactions keep the instance awake")
        producer = case.producer("transactional", group=group, instance=name)
        # Java connects to a broker with its first send. This message is rolled back at once.
        producer.send(case.drafts(1, {"local": "rollback"}), "transaction")
        wait_until(lambda asked=producer: {message["body"] for message in asked.messages("checked")} >= {one["body"] for one in sent},
                   f"the {name} producer is not asked")


@pytest.mark.slow
@pytest.mark.clients("5.5.1")
def test_expiry(case):
    """The sender gets slow checks. The instance sleeps between them, and is woken for the expiry."""
    cluster = case.cluster
    cluster.run("topic", "create", case.name, "--queues", 1)
    cluster.run("instance", "update", "default", "--retention", "1m", "--yes")
    producer = case.producer("transactional")
    sent, = park(case, producer, 1)
    checks = len(producer.messages("checked"))
    time.sleep(SLOW_CHECK_SECONDS / 2)
    assert len(producer.messages("checked")) == checks
    wait_until(lambda: len(producer.messages("checked")) > checks, "no slow check comes")
    cluster.run("instance", "update", "default", "--mode", "cumulative")
    wait_until(lambda: is_asleep(cluster), "a parked transaction keeps the instance awake")
    wait_until(lambda: events(cluster, "transaction.expired"), "no event tells of the expiry", 300)
    assert sent["sent"]["id"] in events(cluster, "transaction.expired")[0]
    assert listed(cluster)["open"] == 0
