"""From format 22 on, a fixture holds messages that wait to be tried alone, and a delivery from before a reset of an ordered group."""
import time
from typing import Any

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 22
INSTANCE = "crashy"
HERE = ("--instance", INSTANCE)
POP, INVISIBLE_SECONDS = 200050, 3
BODIES = ["first", "second"]


def pop(connection: Any, name: str) -> bool:
    """Receives for the group from the topic of the same name, and never answers. Returns whether a message came."""
    answer = connection.call(POP, consumerGroup=name, topic=name, queueId=-1, maxMsgNums=32, invisibleTime=INVISIBLE_SECONDS * 1000,
                             pollTime=2000, initMode=0, expType="TAG", exp="*")
    return bool(answer["code"] == 0)


def leave_in_custody(opened: Cluster, client: str, suffix: str) -> None:
    """Leaves one message in its trial and one waiting for it, and one message group that waits after a reset."""
    suspects, steps = "suspects" + suffix, "steps" + suffix
    opened.run("topic", "create", suspects, "--queues", "1", *HERE)
    opened.run("group", "create", suspects, "--max-attempts", "1", *HERE)
    opened.run("topic", "create", steps, "--type", "fifo", "--queues", "1", *HERE)
    opened.run("group", "create", steps, "--order", "fifo", *HERE)
    for body in BODIES:
        opened.run("message", "send", suspects, body, "--client", client)
        opened.run("message", "send", steps, body, "--message-group", "one", "--client", client)
    with classic_data.connect(client) as connection:
        is_ready = pop(connection, suspects)
        time.sleep(INVISIBLE_SECONDS + 0.5)
        # A poll can end before the gateway has begun the trial.
        is_ready = is_ready and any(pop(connection, suspects) for _ in range(5))
    with classic_data.connect(client) as connection:
        is_ready = is_ready and any(pop(connection, steps) for _ in range(5))
    opened.run("group", "reset", steps, "--to", "earliest", "--yes", *HERE)
    assert is_ready, "the POP consumer has not got its messages"
    assert opened.query("group", "show", steps, *HERE)["staleBatches"] == 1, "no message group waits after the reset"


def store(opened: Cluster, *instance_flags: str) -> list[str]:
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.new_client(INSTANCE, INSTANCE)
    leave_in_custody(opened, client, "1")
    opened.run("topic", "create", "filler", "--queues", "1", *HERE)
    opened.run("message", "send", "filler", "x" * 4000, "--count", "40", "--client", client)  # These make a checkpoint.
    leave_in_custody(opened, client, "2")
    return ["suspects1", "steps1", "suspects2", "steps2"]


def check(checks: Checks, wanted: Any) -> None:
    client = checks.cluster.new_client(INSTANCE, "successor")
    for name in wanted:
        got = [message["body"] for message in checks.cluster.receive(client, name, name, len(BODIES), "--ack")]
        assert_kept(BODIES, sorted(got) if "suspects" in name else got, name)
