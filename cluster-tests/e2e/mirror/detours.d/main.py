"""The cases of cluster-tests/e2e/mirror/detours. Each has an instance of its own."""
import time

from classic import wire
from classic.case import QUEUES, expect
from classic.mirror import Mirror
from classic.script import run_script
from harness.cluster import TIDECTL
from harness.wait import wait_until

FROM_FIRST = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}  # A lost offset then shows as repeated messages.
BROADCASTING = {"MessageModel": "BROADCASTING", **FROM_FIRST}


class Move:
    """The case's topic at the source, and a mirror that follows it. `old` and `new` connect a client to each side."""

    def __init__(self, case, *instance_flags):
        self.case, self.apache = case, case.run.apache
        self.apache.create_topic(case.name, QUEUES)
        self.flags = ["--from", self.apache.address(), "--instance", case.name]
        case.cluster.run("instance", "create", case.name, "--replicas", 1, *instance_flags)
        self.new = {"keys": case.cluster.add_user(case.name.replace("-", ""), "--instance", case.name)}
        self.old = {**self.new, "nameServer": self.apache.address()}
        self.mirror = Mirror(case.run, [TIDECTL, "mirror", "run", "--topic", case.name, *self.flags], case.cluster.environment())
        self.producer = case.producer(**self.old)

    def send(self, count=20):
        """Sends to the source, and waits for the copy."""
        messages = self.producer.send(self.case.drafts(count))
        wait_until(lambda: self.status()["topics"][0]["left"] == 0, self.mirror.said)
        return messages

    def status(self):
        return self.case.cluster.query("mirror", "status", "--topic", self.case.name, *self.flags)

    def wait_for_group(self, state):
        wait_until(lambda: [group["state"] for group in self.status()["groups"]] == [state], lambda: self.status()["groups"])

    def consume(self, messages, side, settings):
        """A consumer starts, gets exactly these messages, and stops. Its instance name is that of its local offsets."""
        consumer = self.case.consumer(instance=self.case.name, settings=settings, **side)
        expect(messages, consumer)
        consumer.stop()


def group_returns(case):
    """a group that goes back continues at its old offsets, and later where it left TideMQ"""
    move = Move(case)
    first = move.send()
    move.consume(first, move.old, FROM_FIRST)
    wait_until(lambda: sum(move.apache.offset(wire.QUERY_OFFSET, case.name, queue, consumerGroup=case.name) or 0
                           for queue in move.apache.queues(case.name)) == len(first), "the source has the group's last commit")
    move.wait_for_group("ready")
    second = move.send()
    move.consume(second, move.new, FROM_FIRST)
    third = move.send()
    move.consume(second + third, move.old, FROM_FIRST)
    move.wait_for_group("moved")
    move.consume(third, move.new, FROM_FIRST)


def producer_returns(case):
    """after the switch a producer can go back, even if the mirror had been stopped"""
    move = Move(case)
    messages = move.send()
    case.cluster.run("mirror", "switch", case.name, *move.flags)
    messages += case.producer(**move.new).send(case.drafts(20))
    assert move.mirror.stop() == 0, move.mirror.said()
    messages += move.producer.send(case.drafts(20))
    move.mirror.start()
    move.consume(messages, move.new, FROM_FIRST)


def broadcast_by_name(case):
    """a broadcasting consumer keeps its local offsets if the instance has the name of the source's only broker"""
    move = Move(case, "--broker-name", "broker-a")
    move.consume(move.send(), move.old, BROADCASTING)
    move.consume(move.send(), move.new, BROADCASTING)


def broadcast_by_time(case):
    """under another broker name, a broadcasting consumer can start at a time"""
    move = Move(case)
    move.consume(move.send(), move.old, BROADCASTING)
    stopped = time.strftime("%Y%m%d%H%M%S")  # It is more than a second after the copy, because expect() has waited.
    move.consume(move.send(), move.new, {**BROADCASTING, "ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP", "ConsumeTimestamp": stopped})


def main(run):
    run.apache = run.new_apache(brokers=1)
    run.apache.launch()
    cluster = run.new_cluster()
    cluster.start({})
    agent = run.new_agent("5.5.1")
    run.apache.wait_until_ready()
    run.check_all([(function, cluster, agent) for function in (group_returns, producer_returns, broadcast_by_name, broadcast_by_time)])


run_script(main)
