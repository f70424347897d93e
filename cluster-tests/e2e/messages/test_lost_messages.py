"""A group counts the messages that it loses, the operator hears of them in time, and a consumer that has caught up has no lag."""
import re
import urllib.request

import pytest
from classic.case import expect
from harness.wait import wait_until


def shown(cluster, group):
    return cluster.query("group", "show", group, "--lag")


def losses(cluster, group):
    return {(loss["topic"], loss["cause"]): (loss["count"], loss["upperBound"]) for loss in shown(cluster, group)["losses"]}


def send(cluster, topic, count, *flags):
    return [receipt["messageId"] for receipt in cluster.query("message", "send", topic, "body", "--count", count, *flags)["receipts"]]


def subscribe(cluster, topic, group, *flags):
    """Polls the topic once. The command fails if it gets no message."""
    cluster.attempt("message", "receive", topic, "--group", group, "--wait", "1s", "--ack", *flags)


def metric_sum(cluster, name, *labels):
    total = 0
    for node in cluster.nodes().values():
        if node["role"] == "compute":
            with urllib.request.urlopen(f"http://{node['http']}/metrics") as page:
                lines = page.read().decode().splitlines()
            total += sum(int(line.split()[-1]) for line in lines if line.startswith(name + "{") and all(one in line for one in labels))
    return total


def findings(cluster):
    return cluster.attempt("cluster", "health", "-o", "json").stdout


def events_sum(cluster, cause):
    texts = [event["message"] for event in cluster.query("cluster", "events") if event["event"] == "group.messages_lost"]
    return sum(int(re.search(r"(\d+) unfinished", text)[1]) for text in texts if f"cause: {cause}" in text)


def state_in(cluster, message, group):
    return next(one["detail"] for one in cluster.query("message", "story", message)["groups"] if one["group"] == group)


@pytest.mark.merge
def test_purge_and_reset(cluster):
    """The group has polled only an empty topic. Its losses are shown everywhere, survive a restart, and end with its subscription."""
    cluster.run("topic", "create", "orders")
    subscribe(cluster, "orders", "billing")
    subscribe(cluster, "orders", "picky", "--tag", "rare")
    send(cluster, "orders", 30)
    cluster.run("topic", "purge", "orders", "--yes")
    skipped = send(cluster, "orders", 12)[0]
    cluster.run("group", "reset", "billing", "--to", "latest", "--yes")
    expected = {("orders", "purge"): (30, False), ("orders", "reset"): (12, False)}
    assert losses(cluster, "billing") == expected
    assert losses(cluster, "picky") == {("orders", "purge"): (30, True)}
    assert "Lost messages: at most 30 of topic orders (cause: purge" in cluster.run("group", "show", "picky")
    assert "a reset skipped the message" in state_in(cluster, skipped, "billing")
    subscribe(cluster, "orders", "picky", "--tag", "rare")
    assert "filter has rejected it" in state_in(cluster, skipped, "picky")
    wait_until(lambda: (events_sum(cluster, "purge"), events_sum(cluster, "reset")) == (60, 12), lambda: cluster.run("cluster", "events"))
    assert "group.messages" not in findings(cluster), "an operator has asked for these losses"

    cluster.run("dev", "down")
    cluster.run("dev", "up", "--detach")
    assert losses(cluster, "billing") == expected
    # Each node looks at its shards in turn, so its metrics follow a restart with a delay.
    wait_until(lambda: metric_sum(cluster, "tidemq_compute_lost_messages_count", 'consumer_group="billing"', 'upper_bound="false"') == 42,
               "the metrics lack some losses")

    send(cluster, "orders", 5)
    assert cluster.query("group", "delete", "billing", "--topic", "orders", "--dry-run")["lag"] == 5
    assert losses(cluster, "billing") == expected
    assert cluster.query("group", "delete", "billing", "--topic", "orders")["outcome"] == "unsubscribed"
    send(cluster, "orders", 5)
    assert [shown(cluster, "billing")[field] for field in ("lag", "lost", "topics")] == [0, 0, []]
    assert cluster.query("group", "delete", "billing", "--topic", "orders")["outcome"] == "unchanged"
    assert losses(cluster, "picky") == {("orders", "purge"): (30, True)}
    assert cluster.attempt("group", "delete", "billing", "--topic", "absent").returncode != 0


@pytest.mark.slow
@pytest.mark.parametrize("sleeps", [False, True])
def test_expiry(new_cluster, sleeps):
    """Health warns before the messages expire. Then the unread ones are counted, and the one that was delivered is a dead letter."""
    cluster = new_cluster()
    cluster.start({"meta.sleep-after": "3s", "meta.sleep-unlimited": "true"} if sleeps else {})
    cluster.run("instance", "update", "default", "--retention", "1m", "--yes")
    cluster.run("topic", "create", "orders", "--queues", 1)
    send(cluster, "orders", 38)
    cluster.run("message", "receive", "orders", "--group", "billing")
    warning = wait_until(lambda: "group.messages_expiring" in (text := findings(cluster)) and text, lambda: findings(cluster))
    assert "billing" in warning
    assert "orders" in warning
    assert "group.messages_lost" not in warning
    assert (cluster.query("instance", "list")[0]["state"] == "asleep") == sleeps
    assert metric_sum(cluster, "tidemq_compute_unread_age_percent", 'consumer_group="billing"') >= 50
    wait_until(lambda: "group.messages_lost" in findings(cluster), lambda: findings(cluster), 300)
    wait_until(lambda: events_sum(cluster, "retention") == 37, lambda: cluster.run("cluster", "events"))
    assert metric_sum(cluster, "tidemq_compute_lost_messages_count", 'cause="retention"') == 37
    assert losses(cluster, "billing") == {("orders", "retention"): (37, False)}
    assert [shown(cluster, "billing")[field] for field in ("lag", "deadLetters")] == [0, 1]


@pytest.mark.clients("5.5.1")
@pytest.mark.parametrize("kind", ["push", "orderly", "lite", "pop"])
@pytest.mark.parametrize("is_sql", [False, True])
def test_classic_lag_behind_filtered_messages(case, kind, is_sql):
    """The last messages of each queue are ones that the filter rejects."""
    case.create_topic()
    fields = {"sql": True, "expression": "TAGS = 'wanted'"} if is_sql else {"expression": "wanted"}
    settings = {"ClientRebalance": "false"} if kind == "pop" else {}
    consumer = case.consumer("push" if kind == "pop" else kind, settings=settings, **fields)
    producer = case.producer()
    expect(producer.send(case.drafts(8, tag="wanted")), consumer)
    producer.send(case.drafts(40, tag="other"))
    wait_until(lambda: shown(case.cluster, case.name)["lag"] == 0, lambda: shown(case.cluster, case.name)["topics"])
    refusal = case.cluster.attempt("group", "delete", case.name, "--topic", case.name)
    assert "still subscribe" in refusal.stderr


def test_grpc_lag_behind_filtered_messages(cluster, new_application):
    """A push consumer's polls wait at the shards while the rejected messages arrive."""
    cluster.run("topic", "create", "orders")
    pushed = []
    new_application("node", lambda *words: pushed.append(words)).ask("push", "billing", "orders=wanted")
    send(cluster, "orders", 1, "--tag", "wanted")
    wait_until(lambda: pushed, "the consumer got nothing")
    send(cluster, "orders", 40, "--tag", "other")
    wait_until(lambda: shown(cluster, "billing")["lag"] == 0, lambda: shown(cluster, "billing")["topics"])


@pytest.mark.clients("5.5.1")
def test_lite_pull_consumer_keeps_its_start(case):
    """A job that starts at the end and gets nothing must get what is sent until its next run."""
    case.create_topic()
    producer = case.producer()
    producer.send(case.drafts(8))
    case.cluster.run("group", "create", case.name)
    settings = {"ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP", "ConsumeTimestamp": "20991231000000"}
    first = case.consumer("lite", settings=settings)
    wait_until(lambda: shown(case.cluster, case.name)["topics"] and shown(case.cluster, case.name)["lag"] == 0, "it has no position")
    first.stop()
    expect(producer.send(case.drafts(8)), case.consumer("lite", settings=settings))
