"""From format 19 on, a fixture holds a grown instance, placed queues, a topic with its own retention, a purge and a moved user."""
import json
from pathlib import Path
from typing import Any

from harness.wait import wait_until

from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 19
INSTANCE, NEIGHBOUR = "grown", "between"
HERE = ("--instance", INSTANCE)
TOPICS = ("placed", "early", "late")
SETTINGS = ("queues", "growth", "grown", "retentionMs")
WAIT = "1s"  # the setting growth-wait


def places(opened: Cluster, instance: str, topic: str) -> list[dict[str, Any]]:
    """Returns the broker and the id under which clients know each queue."""
    owners = opened.query("topic", "show", topic, "--instance", instance)["owners"]
    return [{name: queue[name] for name in ("queue", "broker", "brokerQueue")} for queue in owners]


def add_queues(opened: Cluster, instance: str, topic: str, count: int) -> None:
    """Returns when producers can use the new queues."""
    opened.run("topic", "update", topic, "--queues", str(count), "--instance", instance)
    wait_until(lambda: opened.query("topic", "show", topic, "--instance", instance).get("openQueues", count) >= count,
               f"the new queues of {topic} stay closed")


def fill(opened: Cluster, client: str, topic: str, queue_count: int) -> list[dict[str, Any]]:
    """Sends until every queue has a message, and returns all messages of the topic."""
    sent: set[str] = set()
    routed = Path(f"{client}.node")
    for _ in range(10):
        # A compute node prefers the queues of its own shards.
        for endpoint in [node["grpc"] for node in opened.nodes().values() if node["role"] == "compute"]:
            routed.write_text(json.dumps(json.loads(Path(client).read_bytes()) | {"endpoint": endpoint}), encoding="utf-8")
            receipts = opened.query("message", "send", topic, "--count", str(4 * queue_count), "--client", str(routed))["receipts"]
            sent |= {receipt["messageId"] for receipt in receipts}
        found = opened.tail(client, topic, len(sent))
        if len({message["queue"] for message in found}) == queue_count and sent <= {message["messageId"] for message in found}:
            return list(found)
    raise AssertionError(f"{topic} has an empty queue, or lacks an acknowledged message")


def create(opened: Cluster, *instance_flags: str) -> list[str]:
    """Creates the instance, and another one that takes the next shard id. Returns a user's keys."""
    opened.run("instance", "create", INSTANCE, "--shards", "2", *instance_flags)
    opened.run("instance", "create", NEIGHBOUR, "--shards", "1", *instance_flags)
    keys = [INSTANCE, opened.query("user", "create", INSTANCE, "--instance", NEIGHBOUR)["secretKey"]]
    opened.run("user", "move", "--instance", NEIGHBOUR, "--to", INSTANCE, "--force", "--yes")
    opened.run("topic", "create", "placed", "--queues", "3", *HERE)
    opened.run("topic", "create", "early", "--queues", "4", *HERE)
    opened.run("group", "create", "elder", *HERE)
    # A group that has never read a topic would skip its messages once the fixture is an hour old.
    opened.receive(opened.client(INSTANCE, *keys), "placed", "elder", 1, "--wait", "2s")
    opened.run("message", "send", "placed", "before", "--count", "6", "--client", opened.client(INSTANCE, *keys))
    return keys


def grow(opened: Cluster, keys: list[str], retention: str) -> dict[str, Any]:
    """Returns what `compare` expects. The topic `late` gets the retention."""
    client = opened.client(INSTANCE, *keys)
    opened.run("instance", "update", INSTANCE, "--shards", "4")
    opened.run("topic", "create", "late", "--queues", "4", "--growth", "never", "--retention", retention, *HERE)
    add_queues(opened, INSTANCE, "placed", 6)
    opened.run("message", "send", "early", "purged", "--count", "8", "--client", client)
    opened.run("topic", "purge", "early", "--yes", *HERE)
    topics = {}
    for topic in TOPICS:
        shown = opened.query("topic", "show", topic, *HERE)
        topics[topic] = {"shown": {name: shown[name] for name in SETTINGS if name in shown} | {"owners": places(opened, INSTANCE, topic)},
                         "messages": fill(opened, client, topic, shown["queues"])}
    return {"keys": keys, "topics": topics}


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    return grow(opened, create(opened, *instance_flags), "438000h")


def compare(opened: Cluster, wanted: dict[str, Any]) -> None:
    client = opened.client(INSTANCE, *wanted["keys"])
    assert_kept({"shards": 4, "initialShards": 2}, opened.query("instance", "show", INSTANCE))
    for topic, stored in wanted["topics"].items():
        found = {"shown": opened.query("topic", "show", topic, *HERE), "messages": opened.tail(client, topic, len(stored["messages"]))}
        assert_kept(stored, found, topic)
    ids = sorted(message["messageId"] for message in wanted["topics"]["placed"]["messages"])
    received = opened.receive(client, "placed", "elder", len(ids), "--ack", "--wait", "20s")
    assert_kept(ids, sorted(message["messageId"] for message in received), "a group from before the growth gets every message")


def check(checks: Checks, wanted: Any) -> None:
    compare(checks.cluster, wanted)
