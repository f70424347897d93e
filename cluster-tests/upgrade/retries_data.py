"""From format 23 on, a fixture holds large positions: a concurrent and an ordered group with hundreds of waiting retries."""
from typing import Any

from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 23
INSTANCE = "failing"
HERE = ("--instance", INSTANCE)
KEY_COUNT, KEY_MESSAGES = 20, 16
COUNT = KEY_COUNT * KEY_MESSAGES  # A position becomes large at 256.


def leave_retries(opened: Cluster, client: str, name: str, is_ordered: bool) -> None:
    """Receives all messages of a new topic as a simple consumer, and acknowledges none."""
    opened.run("topic", "create", name, "--queues", "1", *(("--type", "fifo") if is_ordered else ()), *HERE)
    opened.run("group", "create", name, *(("--order", "fifo") if is_ordered else ()), *HERE)
    for key in range(KEY_COUNT):
        opened.run("message", "send", name, "retry", "--count", str(KEY_MESSAGES), "--client", client,
                  *(("--message-group", f"key{key}") if is_ordered else ()))
    assert len(opened.receive(client, name, name, COUNT, "--invisible", "10s")) == COUNT, f"the group {name} has not got its messages"


def store(opened: Cluster, *instance_flags: str) -> list[str]:
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.new_client(INSTANCE, INSTANCE)
    leave_retries(opened, client, "sliced", False)
    leave_retries(opened, client, "slicedlanes", True)
    opened.run("topic", "create", "filler", "--queues", "1", *HERE)
    opened.run("message", "send", "filler", "x" * 4000, "--count", "400", "--client", client)  # These make a checkpoint.
    leave_retries(opened, client, "logged", False)
    return ["sliced", "slicedlanes", "logged"]


def check(checks: Checks, wanted: Any) -> None:
    client = checks.cluster.new_client(INSTANCE, "mender")
    for name in wanted:
        got = checks.cluster.receive(client, name, name, COUNT, "--ack", "--wait", "20s")
        assert_kept([[offset, 2] for offset in range(COUNT)], sorted([one["offset"], one["attempt"]] for one in got), name)
