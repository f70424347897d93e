"""A group's queues and a topic's producers, with classic clients at two compute nodes. The tests act as the clients' library."""
import json

import pytest
from classic import wire
from console_site import BOSS, site_fixture  # noqa: F401
from harness import processes
from harness.cluster import TIDECTL
from harness.wait import wait_until

TOPIC, GROUP, LOCK, NO_MESSAGE = "parcels", "shipping", 41, 19


class Client(wire.Connection):
    def __init__(self, site, node, name):
        super().__init__(site.cluster.address(node), (BOSS, site.secrets[BOSS]))
        self.name, self.address = name, f"127.0.0.1:{self.socket.getsockname()[1]}"

    def join(self, model=b"CLUSTERING"):
        return self.call(wire.HEARTBEAT, wire.heartbeat(self.name, GROUP, TOPIC).replace(b"CLUSTERING", model))["code"] == 0

    def pull(self, *queues):
        fields = {"consumerGroup": GROUP, "topic": TOPIC, "queueOffset": 0, "sysFlag": 4, "subscription": "*"}
        return all(self.call(wire.PULL, queueId=queue, **fields)["code"] in (0, NO_MESSAGE) for queue in queues)

    def lock(self, queue):
        body = {"consumerGroup": GROUP, "clientId": self.name, "mqSet": [{"topic": TOPIC, "brokerName": "default", "queueId": queue}]}
        return b"queueId" in self.call(LOCK, json.dumps(body).encode())["body"]


@pytest.fixture(autouse=True)
def second_node(site):
    site.cluster.run("dev", "add", "compute")
    site.cluster.run("topic", "create", TOPIC, "--queues", 3, "--instance", "default")
    site.cluster.run("group", "create", GROUP, "--instance", "default")


def expect_queues(site, act, *wanted):
    """The action is repeated, because a pull counts only for some time. A star marks a lock."""
    def shown():
        return [tuple(" ".join([row["state"], *(one["clientId"] + "*" * one["locked"] for one in row["consumers"])])
                      for row in group.get("assignments", []) if row["topic"] == TOPIC)
                for group in (site.do(BOSS, "showGroup", group=GROUP), site.cluster.query("group", "show", GROUP))]

    wait_until(lambda: act() and shown() == [wanted, wanted], shown)


def test_consumers(site):
    """A queue follows a rebalance to another node, and a lock names its holder. A consumer that has gone holds no queue."""
    with Client(site, "compute-1", "a") as a:
        expect_queues(site, lambda: a.join() and a.pull(0, 1), "held a", "held a", "unassigned")
        with Client(site, "compute-2", "b") as b:
            expect_queues(site, lambda: b.join() and a.pull(0) and b.pull(1, 2), "held a", "held b", "held b")
            expect_queues(site, lambda: b.lock(0) and b.pull(1, 2), "held b*", "held b", "held b")
        expect_queues(site, lambda: a.join() and a.pull(0, 1), "held a", "held a", "unassigned")


def test_broadcasting_consumers(site):
    with Client(site, "compute-1", "a") as a, Client(site, "compute-2", "c") as c:
        expect_queues(site, lambda: all(one.join(b"BROADCASTING") and one.pull(0, 1, 2) for one in (a, c)), *["broadcast a c"] * 3)


def test_producers(site):
    """A topic lists its producers until they have gone. The list is incomplete until a silent node is given up."""
    def listed():
        return [[one[key] for key in ("clientId", "protocol", "address", "language")]
                for one in site.do(BOSS, "showTopic", topic=TOPIC)["producers"]]

    with Client(site, "compute-2", "p") as producer:
        producer.call(wire.HEARTBEAT, json.dumps({"clientID": "p", "producerDataSet": [{"groupName": "shop"}]}).encode())
        wait_until(lambda: producer.call(wire.SEND, b"parcel", producerGroup="shop", topic=TOPIC, queueId=0)["code"] == 0, "sends fail")
        wait_until(lambda: listed() == [["p", "classic", producer.address, "JAVA"]], listed)
    wait_until(lambda: not listed(), listed)
    site.cluster.kill_node("compute-2")
    # With a long --timeout, the command could outwait the node's lease.
    shown = json.loads(processes.run(TIDECTL, "topic", "show", TOPIC, "-o", "json", env=site.cluster.environment()))
    states = {node["name"]: node["state"] for node in site.cluster.query("cluster", "status")["nodes"]}
    assert not shown["producersComplete"] or states["compute-2"] != "serving"
