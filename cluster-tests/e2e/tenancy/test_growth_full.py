"""Under 2,000 sends a second, a topic without flags spreads over six nodes. It then returns to one, sleeps and wakes."""
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import processes
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.alone]
RATE, LOAD_SECONDS = 2000, 150


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"meta.sleep-unlimited": "true", "meta.sleep-after": "70s"}, "--elastic", "--node-tps", 300, "--max-compute", 8)
    cluster.run("instance", "create", "other")
    cluster.run("topic", "create", "orders")
    return cluster


def grow_under(cluster, load):
    """`load` sends for LOAD_SECONDS, and returns the number of its messages."""
    def owners():
        return {queue["owner"] for queue in cluster.query("topic", "show", "orders")["owners"] if queue["maxOffset"]} - {"-"}

    def is_asleep():
        return cluster.query("instance", "show", "default")["state"] == "asleep"

    began = time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(load)
        wait_until(lambda: sending.done() or len(owners()) >= 6, owners, 2 * LOAD_SECONDS)
        assert not sending.done(), f"after {sending.result()} sends, only {owners()} own a queue with messages"
        print(f"Six nodes own queues with messages after {time.monotonic() - began:.0f} s.")
    topic = cluster.query("topic", "show", "orders")
    assert topic["messages"] >= sending.result() and all(queue["maxOffset"] for queue in topic["owners"][:16]), topic
    assert cluster.query("cluster", "status")["storageBytesMoved"] == 0
    wait_until(lambda: is_asleep() or len(cluster.owners() - {"-", None}) == 1, "the instance keeps several nodes", 240)
    wait_until(is_asleep, "the instance stays awake", 240)
    cluster.run("message", "send", "orders", "wake up")
    wait_until(lambda: cluster.query("topic", "show", "orders")["messages"] == topic["messages"] + 1, "messages are missing")
    assert len(owners()) == 1
    cluster.run("bill", "verify")


def test_by_itself_under_grpc_sends(cluster):
    def load():
        flags = {"endpoint": cluster.address(), "access-key": cluster.keys[0], "secret-key": cluster.keys[1], "topic": "orders",
                 "mode": "producer", "connections": 1, "inflight": 1024, "rate": RATE, "size": 100, "warmup": "0s",
                 "seconds": f"{LOAD_SECONDS}s"}
        result = json.loads(processes.run(cluster.programs / "tidebench", *(f"--{name}={value}" for name, value in flags.items())))
        assert result["failed"] == 0, result
        return result["messages"]
    grow_under(cluster, load)


@pytest.mark.clients("5.5.1")
def test_with_consent_under_classic_sends(case, cluster):
    def load():
        producer, began = case.producer(), time.monotonic()
        for step in range(LOAD_SECONDS * 4):
            time.sleep(max(0, began + step / 4 - time.monotonic()))
            producer.send([{"topic": "orders", "body": b"x" * 100} for _ in range(RATE // 4)], "async")
        producer.stop()
        return LOAD_SECONDS * RATE

    cluster.run("instance", "update", "default", "--auto-queues", "true")
    grow_under(cluster, load)
