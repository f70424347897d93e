"""From format 19 on, a fixture holds a grown instance, placed queues, a topic with its own retention, a purge and a moved user.

`is_refused` and `grow_stored` apply to the instance `archive`, which the fixtures of every format have."""
import json
import time
from pathlib import Path
from typing import Any

import cluster

FORMAT = 19
INSTANCE, NEIGHBOUR = "grown", "between"
HERE = ("--instance", INSTANCE)
TOPICS = ("placed", "early", "late")
SETTINGS = ("queues", "growth", "grown", "retentionMs")
WAIT = "1s"  # the setting growth-wait
EXIT_FAILED, OPEN_SECONDS = 1, 60


def places(opened: cluster.Cluster, instance: str, topic: str) -> list[dict[str, Any]]:
    """Returns the broker and the id under which clients know each queue."""
    owners = opened.ask("topic", "show", topic, "--instance", instance)["owners"]
    return [{name: queue[name] for name in ("queue", "broker", "brokerQueue")} for queue in owners]


def add_queues(opened: cluster.Cluster, instance: str, topic: str, count: int) -> None:
    """Returns when producers can use the new queues."""
    opened.do("topic", "update", topic, "--queues", str(count), "--instance", instance)
    end = time.monotonic() + OPEN_SECONDS
    while opened.ask("topic", "show", topic, "--instance", instance).get("openQueues", count) < count:
        if time.monotonic() > end:
            raise cluster.Refused(f"the new queues of {topic} stay closed")
        time.sleep(0.1)


def fill(opened: cluster.Cluster, client: str, topic: str, queue_count: int) -> list[dict[str, Any]]:
    """Sends until every queue has a message, and returns all messages of the topic."""
    sent: set[str] = set()
    routed = Path(client + ".node")
    for _ in range(10):
        # A compute node prefers the queues of its own shards.
        for endpoint in [node["grpc"] for node in opened.state()["nodes"] if node["role"] == "compute"]:
            routed.write_text(json.dumps(json.loads(Path(client).read_bytes()) | {"endpoint": endpoint}), encoding="utf-8")
            receipts = opened.ask("message", "send", topic, "--count", str(4 * queue_count), "--client", str(routed))["receipts"]
            sent |= {receipt["messageId"] for receipt in receipts}
        found = opened.tail(client, topic, len(sent))
        if len({message["queue"] for message in found}) == queue_count and sent <= {message["messageId"] for message in found}:
            return list(found)
    raise cluster.Refused(f"{topic} has an empty queue, or lacks an acknowledged message")


def create(opened: cluster.Cluster, *instance_flags: str) -> list[str]:
    """Creates the instance, and another one that takes the next shard id. Returns a user's keys."""
    opened.do("instance", "create", INSTANCE, "--shards", "2", *instance_flags)
    opened.do("instance", "create", NEIGHBOUR, "--shards", "1", *instance_flags)
    keys = [INSTANCE, opened.ask("user", "create", INSTANCE, "--instance", NEIGHBOUR)["secretKey"]]
    opened.do("user", "move", "--instance", NEIGHBOUR, "--to", INSTANCE, "--force", "--yes")
    opened.do("topic", "create", "placed", "--queues", "3", *HERE)
    opened.do("topic", "create", "early", "--queues", "4", *HERE)
    opened.do("group", "create", "elder", *HERE)
    # A group that has never read a topic would skip its messages once the fixture is an hour old.
    opened.receive(opened.client(INSTANCE, *keys), "placed", "elder", 1, "--wait", "2s")
    opened.do("message", "send", "placed", "before", "--count", "6", "--client", opened.client(INSTANCE, *keys))
    return keys


def grow(opened: cluster.Cluster, keys: list[str], retention: str) -> dict[str, Any]:
    """Returns what `compare` expects. The topic `late` gets the retention."""
    client = opened.client(INSTANCE, *keys)
    opened.do("instance", "update", INSTANCE, "--shards", "4")
    opened.do("topic", "create", "late", "--queues", "4", "--growth", "never", "--retention", retention, *HERE)
    add_queues(opened, INSTANCE, "placed", 6)
    opened.do("message", "send", "early", "purged", "--count", "8", "--client", client)
    opened.do("topic", "purge", "early", "--yes", *HERE)
    topics = {}
    for topic in TOPICS:
        shown = opened.ask("topic", "show", topic, *HERE)
        topics[topic] = {"shown": {name: shown[name] for name in SETTINGS if name in shown} | {"owners": places(opened, INSTANCE, topic)},
                         "messages": fill(opened, client, topic, shown["queues"])}
    return {"keys": keys, "topics": topics}


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    return grow(opened, create(opened, *instance_flags), "438000h")


def compare(opened: cluster.Cluster, wanted: dict[str, Any], report: Any, difference: Any) -> None:
    client = opened.client(INSTANCE, *wanted["keys"])
    report("a grown instance has its shards", difference({"shards": 4, "initialShards": 2}, opened.ask("instance", "show", INSTANCE)))
    for topic, stored in wanted["topics"].items():
        found = {"shown": opened.ask("topic", "show", topic, *HERE), "messages": opened.tail(client, topic, len(stored["messages"]))}
        report(f"its topic {topic} has its settings, its layout and its messages", difference(stored, found))
    ids = sorted(message["messageId"] for message in wanted["topics"]["placed"]["messages"])
    received = opened.receive(client, "placed", "elder", len(ids), "--ack", "--wait", "20s")
    report("a group from before the growth gets every message", difference(ids, sorted(message["messageId"] for message in received)))


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "grown" in checks.wanted:
        compare(checks.cluster, checks.wanted["grown"], checks.report, difference)


def is_refused(opened: cluster.Cluster, report: Any) -> None:
    for words in (("instance", "update", "archive", "--shards", "5"),
                  ("topic", "update", "orders", "--queues", "auto", "--instance", "archive"),
                  ("topic", "update", "orders", "--retention", "438000h", "--instance", "archive")):
        result = opened.run(*words)
        is_clear = result.returncode == EXIT_FAILED and "upgrade finalize" in result.stderr
        report(f"before finalize, {words[3]} {words[4]} is refused with the remedy",
               None if is_clear else f"exit {result.returncode}: {result.stderr}")


def grow_stored(checks: Any, difference: Any) -> None:
    """Precondition: the group `billing` has acknowledged all messages of `orders`."""
    opened, client = checks.cluster, checks.clients["archive"]
    before = {topic: places(opened, "archive", topic) for topic in ("orders", "steps", "later")}
    old = opened.tail(client, "orders", len(checks.wanted["messages"]["archive"]["orders"]))
    opened.do("instance", "update", "archive", "--shards", "5")
    add_queues(opened, "archive", "orders", 12)
    after = {topic: places(opened, "archive", topic) for topic in before}
    checks.report("a growth moves no queue", difference(before, {topic: after[topic][:len(before[topic])] for topic in before}))
    added = sorted({queue["broker"] for queue in after["orders"][len(before["orders"]):]})
    checks.report("the new queues are in the new shards", difference(["archive-s3", "archive-s4"], added))
    found = {message["messageId"]: message for message in fill(opened, client, "orders", 12)}
    checks.report("the old messages keep their places", difference(old, [found.pop(message["messageId"], None) for message in old]))
    received = checks.receive({"instance": "archive", "topic": "orders", "group": "billing"}, len(found))
    checks.report("an old group gets exactly the new messages",
                  difference(sorted(found), sorted(message["messageId"] for message in received)))
