"""What docs/operating/migrating.md says beside its main procedure: the ways back, and the two ways to move a broadcasting consumer."""
import time

import pytest
from classic import wire
from classic.case import QUEUES, expect
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1")
FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}  # A lost offset then shows as repeated messages.
BROADCASTING = {"MessageModel": "BROADCASTING", **FROM_FIRST}


class Move:
    """The case's topic at the source, and a mirror that follows it. `old` and `new` connect a client to each side."""

    def __init__(self, case, apache, follow, *instance_flags):
        self.case, self.apache, self.flags = case, apache, ["--from", apache.address(), "--instance", "shop"]
        apache.create_topic(case.name, QUEUES)
        case.cluster.run("instance", "create", "shop", "--replicas", 1, *instance_flags)
        self.new = {"keys": case.cluster.add_user("application", "--instance", "shop")}
        self.old = {**self.new, "nameServer": apache.address()}
        self.mirror, self.producer = follow("--topic", case.name, *self.flags), case.producer(**self.old)

    def send(self):
        """Sends to the source, and waits for the copy."""
        messages = self.producer.send(self.case.drafts(20))
        self.mirror.wait_until(lambda: self.status()["topics"][0]["left"] == 0, "messages are left")
        return messages

    def status(self):
        return self.case.cluster.query("mirror", "status", "--topic", self.case.name, *self.flags)

    def wait_for_group(self, state):
        wait_until(lambda: [group["state"] for group in self.status()["groups"]] == [state], self.status)

    def consume(self, messages, side, settings):
        """A consumer starts, gets exactly these messages, and stops. Its instance name is that of its local offsets."""
        consumer = self.case.consumer(instance=self.case.name, settings=settings, **side)
        expect(messages, consumer)
        consumer.stop()


@pytest.fixture
def new_move(case, shared_apache, follow):
    return lambda *instance_flags: Move(case, shared_apache(brokers=1), follow, *instance_flags)


def test_group_returns(case, new_move):
    """A group that goes back continues at its old offsets, and later where it left TideMQ."""
    move = new_move()
    first = move.send()
    move.consume(first, move.old, FROM_FIRST)
    wait_until(lambda: sum(move.apache.offset(wire.QUERY_OFFSET, case.name, queue, consumerGroup=case.name) or 0
                           for queue in move.apache.queues(case.name)) == len(first), "the source lacks the group's last commit")
    move.wait_for_group("ready")
    second = move.send()
    move.consume(second, move.new, FROM_FIRST)
    third = move.send()
    move.consume(second + third, move.old, FROM_FIRST)
    move.wait_for_group("moved")
    move.consume(third, move.new, FROM_FIRST)


def test_producer_returns(case, new_move):
    """After the switch, a producer can go back, even if the mirror had been stopped."""
    move = new_move()
    messages = move.send()
    case.cluster.run("mirror", "switch", case.name, *move.flags)
    messages += case.producer(**move.new).send(case.drafts(20))
    move.mirror.stop()
    messages += move.producer.send(case.drafts(20))
    move.mirror.start()
    move.consume(messages, move.new, FROM_FIRST)


def test_broadcast_by_name(new_move):
    """A broadcasting consumer keeps its local offsets if the instance has the name of the source's only broker."""
    move = new_move("--broker-name", "broker-a")
    move.consume(move.send(), move.old, BROADCASTING)
    move.consume(move.send(), move.new, BROADCASTING)


def test_broadcast_by_time(new_move):
    """Under another broker name, a broadcasting consumer can start at a time."""
    move = new_move()
    move.consume(move.send(), move.old, BROADCASTING)
    stopped = time.strftime("%Y%m%d%H%M%S")  # It is more than a second after the copy, because expect() has waited.
    move.consume(move.send(), move.new, {**BROADCASTING, "ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP", "ConsumeTimestamp": stopped})
