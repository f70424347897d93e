"""The addresses and queues that classic clients get stay usable while compute nodes come and go."""
import json
from typing import Any

import pytest
from classic import wire
from classic.case import QUEUES, Case, assert_same, expect
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1 go", slow="4.9.8 4.5.2")
ORDERLY_ATTEMPTS = 40  # They take two seconds, in which the node is killed.


@pytest.fixture
def cluster(new_cluster):
    """Each test starts the cluster with its own settings."""
    return new_cluster()


def findings(case: Case) -> list[str]:
    return [finding["id"] for finding in case.cluster.query("cluster", "health")["findings"]]


def test_balancer_by_name(case):
    """Behind a balancer with a host name, the address in a message works after its node is gone."""
    cluster, balancer = case.cluster, wire.Forwarder("")
    port = int(balancer.address.split(":")[1])
    cluster.start({"remoting-advertise": f"localhost:{port}"}, "--compute", 2)
    cluster.run("instance", "update", "default", "--spare-broker", "false")
    assert "instance.no_spare_broker" not in findings(case), "health suggests a spare behind a stable address"
    balancer.target = cluster.address("compute-2")
    case.create_topic()
    producer = case.producer()
    failing, good = producer.send(case.drafts(1, {"failures": "1000000"}, selector=0) + case.drafts(1, selector=0))

    def lose_node() -> None:
        balancer.target = cluster.address("compute-1")
        cluster.run("dev", "kill", "compute-2")

    if case.agent.is_java:
        offset_id = good["sent"]["offsetId"]
        assert offset_id.startswith(f"7F000001{port:08X}"), f"the id does not name the balancer: {offset_id}"
        lose_node()
        wait_until(lambda: cluster.owners() == {"compute-1"}, "the shards do not move")
        assert_same([good], [producer.call("view", topic=case.name, key=offset_id)])
    else:  # Go's orderly consumer sends the message that it gives up to the message's store host.
        consumer = case.consumer("orderly", settings={"MaxReconsumeTimes": ORDERLY_ATTEMPTS})
        wait_until(lambda: consumer.messages("failed"), "the consumer gets nothing")
        lose_node()
        expect([good], consumer)
        letters = cluster.run("message", "tail", f"%DLQ%{case.name}", "--from", "earliest", "--wait", "1s", "-o", "json")
        assert {json.loads(line)["messageId"] for line in letters.splitlines()} == {failing["sent"]["id"]}, letters


def test_same_queues(case):
    """With a spare broker and without one, a second compute node changes no producer's queues."""
    cluster = case.cluster
    cluster.start({})
    case.create_topic()
    cluster.run("topic", "create", "steps", "--type", "fifo")
    sent: list[Any] = []

    def places(has_spare: bool) -> list[tuple[str, int]]:
        """Returns the broker and the queue that each selector gets. A new producer has the current route."""
        cluster.run("instance", "update", "default", "--spare-broker", str(has_spare).lower())
        assert len(cluster.brokers(case.name)) == 1 + has_spare, cluster.brokers(case.name)
        producer = case.producer(nameServer=cluster.address())
        messages = producer.send(case.ordered_drafts(2 * QUEUES))
        sent.extend(messages)
        if case.agent.is_java:  # It searches at each broker of the route.
            assert_same(sent, producer.call("query", topic=case.name, key="shared"))
        return [(message["sent"].get("broker"), message["sent"]["queue"]) for message in messages]

    def send_steps() -> None:
        for group in "abcdef":
            cluster.run("message", "send", "steps", group, "--message-group", group, "--client", cluster.folder / "client.json")

    before = [places(False), places(True)]
    consumer = case.consumer()
    expect(sent, consumer)
    send_steps()
    cluster.run("dev", "add", "compute")
    wait_until(lambda: len(cluster.owners()) == len(set(cluster.brokers(case.name))) == 2, "the second node is not used")
    assert places(True) == before[1], "the queues with a spare have changed"
    assert places(False) == before[0], "the queues without a spare have changed"
    expect(sent, consumer)
    send_steps()
    stored = cluster.run("message", "tail", "steps", "--from", "earliest", "--count", 12, "-o", "json")
    steps = [json.loads(line) for line in stored.splitlines()]
    assert len({(step["body"], step["queue"]) for step in steps}) == 6, f"a gRPC message group has changed its queue: {steps}"
    assert "instance.no_spare_broker" in findings(case), "health does not suggest the spare"
    assert cluster.query("instance", "create", "later", "--replicas", 1)["spareBroker"] is False, "the default has changed"
