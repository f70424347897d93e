"""Each official gRPC client sends, receives and acknowledges. The scripts send-receive and message-types test everything else."""
import pytest
from harness.clients import until_ok
from harness.wait import WAIT_SECONDS, wait_until

COUNT = 20
INVISIBLE_MS = 10000  # the shortest that a receive may ask for

pytestmark = [pytest.mark.merge, pytest.mark.setup("clients")]


@pytest.mark.parametrize("language", ["java", "go", "python", "node", "rust"])
def test_round_trip(cluster, new_application, language):
    """A simple consumer gets every message with its id and body, and no other. After its acknowledgements, the group has no lag."""
    cluster.run("topic", "create", "orders")
    cluster.run("group", "create", "billing")
    application = new_application(language)
    until_ok(application, "producer", "orders")
    until_ok(application, "simple", "billing", "orders")
    bodies = [f"order-{number}-" + "x" * number**2 for number in range(COUNT)]
    sent = {until_ok(application, "send", "orders", body, "-", 0)[0]: body for body in bodies}
    received = {}

    def has_all():
        for message in until_ok(application, "receive", "billing", "orders", 16, INVISIBLE_MS):
            body, message_id, receipt, *_ = message.split(",")
            received[message_id] = body
            application.ask("ack", "billing", receipt, timeout=WAIT_SECONDS)  # If this fails, the message returns.
        group = cluster.query("group", "show", "billing", "--lag")
        return received.keys() >= sent.keys() and group["lag"] == group["inflight"] == 0

    wait_until(has_all, lambda: f"{len(received)} of {COUNT} messages have arrived: {cluster.run('group', 'show', 'billing', '--lag')}")
    assert {message_id: received[message_id] for message_id in sent} == sent
    assert set(received.values()) == set(bodies)
