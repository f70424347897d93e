"""From format 21 on, a fixture holds a group's lost messages, a replay, and a subscription that was removed."""
from typing import Any

import cluster

FORMAT = 21
INSTANCE = "lossy"
HERE = ("--instance", INSTANCE)


def losses(opened: cluster.Cluster) -> list[dict[str, Any]]:
    shown = opened.ask("group", "show", "late", "--lag", *HERE)
    return [{name: loss[name] for name in ("topic", "cause", "count", "upperBound")} for loss in shown["losses"]]


def store(opened: cluster.Cluster, *instance_flags: str) -> list[dict[str, Any]]:
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.client(INSTANCE, INSTANCE, opened.ask("user", "create", INSTANCE, *HERE)["secretKey"])
    for topic in ("kept", "left"):
        opened.do("topic", "create", topic, "--queues", "2", *HERE)
        opened.receive(client, topic, "late", 1, "--wait", "2s")
        opened.do("message", "send", topic, "purged", "--count", "5", "--client", client)
        opened.do("topic", "purge", topic, "--yes", *HERE)
    opened.do("message", "send", "kept", "skipped", "--count", "7", "--client", client)
    for target in ("latest", "earliest"):
        opened.do("group", "reset", "late", "--topic", "kept", "--to", target, "--yes", *HERE)
    opened.do("group", "delete", "late", "--topic", "left", *HERE)
    # These make a checkpoint, which repeats the counts.
    opened.do("message", "send", "left", "x" * 4000, "--count", "40", "--client", client)
    return [{"topic": "kept", "cause": "purge", "count": 5, "upperBound": False},
            {"topic": "kept", "cause": "reset", "count": 7, "upperBound": False}]


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "lossy" not in checks.wanted:
        return
    checks.report("a group has its lost messages", difference(checks.wanted["lossy"], losses(checks.cluster)))
    checks.cluster.do("group", "reset", "late", "--topic", "kept", "--to", "latest", "--yes", *HERE)
    checks.report("it does not lose a replayed message again", difference(checks.wanted["lossy"], losses(checks.cluster)))
