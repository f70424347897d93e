"""DELAY messages through tidectl: their limit, their recall, and the loss of their owners."""
import json

import pytest
from harness.wait import wait_until
from message_commands import client_of, restart_computes

pytestmark = pytest.mark.merge
DAY_MS = 86_400_000


@pytest.fixture
def cluster(cluster):
    cluster.run("topic", "create", "later", "--type", "delay")
    return cluster


def send(cluster, *words):
    """Returns the recall handle."""
    return cluster.expect(0, "^recall handle: ", "message", "send", "later", *words).partition("recall handle: ")[2].split()[0]


def test_bad_delays_are_refused(cluster):
    assert cluster.query("instance", "show", "default")["maxDelayMs"] == 40 * DAY_MS
    cluster.expect(2, "the limit is 960h.*--max-delay", "message", "send", "later", "--delay", "41d")
    cluster.expect(2, "from 1s to 3650d", "instance", "update", "default", "--max-delay", "0s")
    cluster.expect(2, "is not a time", "message", "send", "later", "--deliver-at", "noon")
    cluster.expect(2, "of type DELAY", "message", "send", "demo", "--delay", "1s")


def test_an_instance_sets_its_limit(cluster):
    assert cluster.query("instance", "update", "default", "--max-delay", "50d")["maxDelayMs"] == 50 * DAY_MS
    assert cluster.query("instance", "create", "shop", "--max-delay", "1h", "--replicas", 1)["maxDelayMs"] == 3_600_000
    wait_until(lambda: cluster.succeeds("message", "send", "later", "far", "--delay", "41d"), "the higher limit has no effect", 30)


def test_only_a_waiting_message_is_recalled(cluster):
    cluster.run("topic", "create", "other", "--type", "delay")
    near, past = send(cluster, "near", "--delay", "1h"), send(cluster, "past", "--deliver-at", "2020-01-01T00:00:00Z")
    cluster.expect(1, "too late", "message", "recall", "later", past)
    cluster.expect(0, '"deliverAt": *"2020-01-01', "message", "receive", "later", "--group", "g", "--ack", "--wait", "60s", "-o", "json")
    cluster.expect(1, 'not valid for topic "other"', "message", "recall", "other", near)
    for node in cluster.names("compute"):
        cluster.expect(0, "^recalled 01", "message", "recall", "later", near, "--client", client_of(cluster, node))


def test_timers_outlive_their_owners(cluster):
    def waiting():
        return cluster.metric_sum("compute", "tidemq_compute_timers_count")

    far = send(cluster, "far", "--delay", "40d")
    cluster.run("message", "recall", "later", send(cluster, "recalled", "--delay", "1h"))
    cluster.expect(0, "sent 50", "message", "send", "later", "soon", "--delay", "2s", "--count", 50)
    restart_computes(cluster)
    lines = cluster.run("message", "tail", "later", "--from", "earliest", "--count", 50, "--wait", "60s", "-o", "json").splitlines()
    messages = [json.loads(line) for line in lines]
    assert len({message["messageId"] for message in messages if message["body"] == "soon"}) == 50
    assert [message for message in messages if message["stored"] < message["deliverAt"]] == []
    wait_until(lambda: waiting() == 1, waiting, 60)
    assert cluster.query("message", "recall", "later", far)["recalled"] is True
    wait_until(lambda: waiting() == 0, waiting, 60)
