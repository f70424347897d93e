"""The nodes of a running cluster get the programs of another build, one after the other, under load."""
import contextlib
import json
import os
import shutil
import signal
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from bucket import Server
from classic.case import Case, Traffic
from harness import processes
from harness.processes import BIN, ROOT
from harness.wait import wait_until

from upgrade.cluster import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.alone, pytest.mark.setup("clients"), pytest.mark.subjects("e2e", "upgrade")]
OLDEST = "6035855"  # 0.15.0
NODES = 8
WAIT_SECONDS = 60
STEADY_SECONDS = 5  # A format that rose by itself would have done so by then.
# A stopping compute node forwards requests for up to ten minutes by default. Clients refresh their routes every 30 s.
SETTINGS = {"compute.linger-min": "5s", "compute.linger-idle": "2s", "compute.linger-max": "35s"}
TOPIC = "both-protocols"
COLD_MESSAGES = 1000


class Bench(contextlib.AbstractContextManager):
    """Repeats short runs of tidebench, which sends by the route, as an SDK does. No send may be refused."""

    def __init__(self, cluster):
        self.cluster, self.endpoint, self.in_use, self.count, self.stopping = cluster, cluster.address(), None, 0, threading.Event()
        self.sending = ThreadPoolExecutor(1).submit(self.send)

    def send(self):
        while not self.stopping.is_set():
            self.in_use = self.endpoint
            report = processes.run(self.cluster.programs / "tidebench", "--tls", "--mode", "producer", "--connections", 1,
                                   "--endpoint", self.in_use, "--topic", "demo", "--access-key", self.cluster.keys[0],
                                   "--secret-key", self.cluster.keys[1], "--rate", 200, "--size", 100, "--warmup", "0ms", "--seconds", "4s")
            self.count += json.loads(report)["messages"]

    def turn_to(self, endpoint):
        """A compute node that leaves stays for as long as clients ask it for routes."""
        self.endpoint = endpoint
        wait_until(lambda: self.in_use == endpoint or self.sending.done() and self.sending.result(), "tidebench does not turn")

    def __exit__(self, *_):
        self.stopping.set()
        self.sending.result()


@contextlib.contextmanager
def applications(cluster, new_agent):
    """Official clients of both protocols send to one topic and consume it. At the end, each consumer must have every message."""
    addresses = ";".join(map(cluster.address, cluster.names("compute")))
    cases, consumers, loads = [Case(cluster, new_agent(client), TOPIC) for client in ("4.9.8", "grpc")], [], []
    with contextlib.ExitStack() as sending:
        for case in cases:
            case.name, case.numbers = TOPIC, cases[0].numbers  # One counter makes all bodies differ.
            consumers.append(case.consumer(group=f"readers-{len(consumers)}", nameServer=addresses))
            loads.append(sending.enter_context(Traffic(case, case.producer(topic=TOPIC, nameServer=addresses))))
        wait_until(lambda: all(consumer.messages() for consumer in consumers), "the consumers get nothing")
        yield
        for load in loads:
            load.wait_for(20)

    def arrived():
        return [{message["body"] for message in consumer.messages()} for consumer in consumers]

    sent = {message["body"] for load in loads for message in load.sent}
    wait_until(lambda: all(sent <= bodies for bodies in arrived()), lambda: [sorted(sent - bodies)[:5] for bodies in arrived()])
    assert arrived() == [sent, sent]


class Rolling:
    """`running` has the programs that the nodes run, and the old tidectl. `operator` is the same cluster with the new tidectl."""

    def __init__(self, running, operator, bench):
        self.running, self.operator, self.bench = running, operator, bench
        self.format = self.status()["format"]

    def status(self):
        return self.operator.query("cluster", "upgrade", "status")

    def replace(self, name, build):
        """Installs the program as a package manager does, and stops the node, which its supervisor then starts again."""
        def is_replaced():
            nodes, states = self.running.report("dev", "status").get("nodes", []), self.running.report("cluster", "status").get("nodes", [])
            is_ready = nodes and all(other["ready"] and other["pid"] != node["pid"] for other in nodes)
            return is_ready and sum(other["state"] == "serving" for other in states) == NODES

        node = self.running.nodes()[name]
        if node["role"] == "compute":
            self.bench.turn_to(next(self.running.address(other) for other in self.running.names("compute") if other != name))
        program = f"tidemq-{node['role']}"
        os.replace(shutil.copy(build / program, self.running.programs / "new"), self.running.programs / program)
        os.kill(node["pid"], signal.SIGTERM)
        wait_until(is_replaced, f"{name} is not replaced", WAIT_SECONDS)

    def forward(self):
        """Replaces the nodes in the order that `upgrade status` gives, and returns that order."""
        order = []
        while len(order) < NODES:
            wait_until(lambda: self.operator.report("cluster", "upgrade", "status").get("safe"), self.status, WAIT_SECONDS)
            status = self.status()
            if len(order) == NODES - 1:
                self.operator.expect(5, status["next"], "upgrade", "finalize")
            else:
                assert [node["name"] for node in status["nodes"] if node["leader"]] != [status["next"]], f"the leader follows {order}"
            order.append(status["next"])
            self.replace(status["next"], self.operator.programs)
        time.sleep(STEADY_SECONDS)
        status = self.status()
        assert (status["format"], status["step"]) == (self.format, "finalize")
        return order

    def forward_and_back(self, old):
        version = self.status()["nodes"][0]["version"]
        order = self.forward()
        self.operator.run("topic", "create", "made-before-finalize")
        for name in order:
            self.replace(name, old)
        assert {node["version"] for node in self.status()["nodes"]} == {version}
        self.running.run("topic", "show", "made-before-finalize")

    def finalize(self):
        self.operator.run("cluster", "upgrade", "finalize", "--dry-run")
        assert self.status()["format"] == self.format
        outcome, status = self.operator.query("cluster", "upgrade", "finalize"), self.status()
        assert status["format"] == outcome["format"] > self.format and status["step"] == "done"
        wait_until(lambda: all("zone" in node for node in self.operator.query("cluster", "status")["nodes"] if node["role"] != "compute"),
                   "some nodes do not tell their zones without a restart", WAIT_SECONDS)
        assert self.operator.query("audit", "list")[-1]["command"] == "cluster_finalize"
        assert self.operator.query("cluster", "upgrade", "finalize")["outcome"] == "unchanged"
        time.sleep(STEADY_SECONDS)  # The load goes on in the new format.


def start(cleanup, folder, release, new, settings):
    """Starts 3 + 3 + 2 nodes of a release. Returns its programs, and the cluster as `running` and as `operator` of Rolling."""
    old = Path(processes.run(ROOT / "cluster-tests/upgrade/release", release).strip())
    running = Cluster.create(cleanup, folder / "cluster", Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="tidemq-"))))
    for program in (old / "tidectl", *old.glob("tidemq-*")):
        shutil.copy(program, running.programs)
    running.start(settings, "--replicated")
    running.run("topic", "create", TOPIC)
    operator = Cluster(running.folder, running.port_base)
    operator.programs, operator.keys = new, running.keys
    return old, running, operator


# The next version is this source with a higher format, so that there is an upgrade even if the previous release has the same format.
@pytest.mark.parametrize(("release", "new"), [
    pytest.param(os.environ.get("TIDE_BEFORE", "previous"), ROOT / "build-next/bin", id="previous", marks=pytest.mark.builds("next")),
    pytest.param(OLDEST, BIN, id="oldest")])
def test_from(cleanup, folder, new_agent, release, new):
    """3 + 3 + 2 nodes are upgraded, rolled back and upgraded again. Only `finalize` raises the format, and no message is lost."""
    old, running, operator = start(cleanup, folder, release, new, SETTINGS)
    with applications(running, new_agent), Bench(operator) as bench:
        rolling = Rolling(running, operator, bench)
        rolling.forward_and_back(old)
        rolling.forward()
        rolling.finalize()
    assert len(operator.tail(operator.client("default", *running.keys), "demo", bench.count)) >= bench.count > 0


def move_to_bucket(cluster, more_than):
    """Waits until the disks have dropped all that was sent. Each new owner of a shard seals its segment, and has an empty cache."""
    def is_dropped():
        status = cluster.query("bucket", "status")
        return status["waitingBytes"] == 0 and status["uploadedBytes"] == status["droppedBytes"] > more_than

    for name in cluster.names("compute"):
        cluster.kill_node(name)
        cluster.start_node(name)
    wait_until(is_dropped, lambda: cluster.query("bucket", "status"), 180)


@pytest.mark.setup("bucket")
def test_with_a_bucket(cleanup, folder, new_agent):
    """Messages that only the bucket has survive an upgrade in which a storage node goes back once. Uploads continue afterwards."""
    server = cleanup.enter_context(Server(folder / "data.s3"))
    old, running, operator = start(cleanup, folder, "3af0d277", BIN, SETTINGS | {"storage.bucket-check": "1s"})
    client = operator.client("default", *running.keys)
    running.run("topic", "create", "cold", "--queues", 1)
    running.run("message", "send", "cold", "--count", COLD_MESSAGES, "--size", 8192)
    stored = operator.tail(client, "cold", COLD_MESSAGES)
    running.run("bucket", "set", server.url, "--credentials-file", server.credentials_file, "--keep-local", "0s", "--grace", "2s")
    move_to_bucket(running, 0)
    with applications(running, new_agent), Bench(operator) as bench:
        rolling = Rolling(running, operator, bench)
        node = rolling.forward()[0]
        rolling.replace(node, old)
        operator.expect(5, node, "upgrade", "finalize")
        assert operator.tail(client, "cold", COLD_MESSAGES) == stored
        rolling.replace(node, BIN)
        rolling.finalize()
        before = operator.query("bucket", "status")["uploadedBytes"]
        operator.run("message", "send", "cold", "--count", COLD_MESSAGES, "--size", 8192)
    move_to_bucket(operator, before)
    found = operator.tail(client, "cold", 2 * COLD_MESSAGES)
    assert len(found) == 2 * COLD_MESSAGES and found[:COLD_MESSAGES] == stored
    assert len(operator.tail(client, "demo", bench.count)) >= bench.count > 0
    assert [finding for finding in operator.findings() if finding["id"].startswith("bucket.")] == []
