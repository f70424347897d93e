"""From format 23 on, a fixture holds large positions: a concurrent and an ordered group with hundreds of waiting retries."""
from typing import Any

import cluster

FORMAT = 23
INSTANCE = "failing"
HERE = ("--instance", INSTANCE)
KEY_COUNT, KEY_MESSAGES = 20, 16
COUNT = KEY_COUNT * KEY_MESSAGES  # A position becomes large at 256.


def leave_retries(opened: cluster.Cluster, client: str, name: str, is_ordered: bool) -> None:
    """Receives all messages of a new topic as a simple consumer, and acknowledges none."""
    opened.do("topic", "create", name, "--queues", "1", *(("--type", "fifo") if is_ordered else ()), *HERE)
    opened.do("group", "create", name, *(("--order", "fifo") if is_ordered else ()), *HERE)
    for key in range(KEY_COUNT):
        opened.do("message", "send", name, "retry", "--count", str(KEY_MESSAGES), "--client", client,
                  *(("--message-group", f"key{key}") if is_ordered else ()))
    if len(opened.receive(client, name, name, COUNT, "--invisible", "10s")) != COUNT:
        raise cluster.Refused(f"the group {name} has not got its messages")


def store(opened: cluster.Cluster, *instance_flags: str) -> list[str]:
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.client(INSTANCE, INSTANCE, opened.ask("user", "create", INSTANCE, *HERE)["secretKey"])
    leave_retries(opened, client, "sliced", False)
    leave_retries(opened, client, "slicedlanes", True)
    opened.do("topic", "create", "filler", "--queues", "1", *HERE)
    opened.do("message", "send", "filler", "x" * 4000, "--count", "400", "--client", client)  # These make a checkpoint.
    leave_retries(opened, client, "logged", False)
    return ["sliced", "slicedlanes", "logged"]


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if INSTANCE not in checks.wanted:
        return
    client = checks.cluster.client(INSTANCE, "mender", checks.cluster.ask("user", "create", "mender", *HERE)["secretKey"])
    for name in checks.wanted[INSTANCE]:
        got = checks.cluster.receive(client, name, name, COUNT, "--ack", "--wait", "20s")
        checks.report(f"the group {name} gets each retry once",
                      difference([[offset, 2] for offset in range(COUNT)], sorted([one["offset"], one["attempt"]] for one in got)))
