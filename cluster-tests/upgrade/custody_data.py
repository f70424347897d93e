"""From format 22 on, a fixture holds messages that wait to be tried alone, and a delivery from before a reset of an ordered group."""
import time
from typing import Any

import classic_data
import cluster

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


def leave_in_custody(opened: cluster.Cluster, client: str, suffix: str) -> None:
    """Leaves one message in its trial and one waiting for it, and one message group that waits after a reset."""
    suspects, steps = "suspects" + suffix, "steps" + suffix
    opened.do("topic", "create", suspects, "--queues", "1", *HERE)
    opened.do("group", "create", suspects, "--max-attempts", "1", *HERE)
    opened.do("topic", "create", steps, "--type", "fifo", "--queues", "1", *HERE)
    opened.do("group", "create", steps, "--order", "fifo", *HERE)
    for body in BODIES:
        opened.do("message", "send", suspects, body, "--client", client)
        opened.do("message", "send", steps, body, "--message-group", "one", "--client", client)
    with classic_data.connect(client) as connection:
        is_ready = pop(connection, suspects)
        time.sleep(INVISIBLE_SECONDS + 0.5)
        # A poll can end before the gateway has begun the trial.
        is_ready = is_ready and any(pop(connection, suspects) for _ in range(5))
    with classic_data.connect(client) as connection:
        is_ready = is_ready and any(pop(connection, steps) for _ in range(5))
    opened.do("group", "reset", steps, "--to", "earliest", "--yes", *HERE)
    if not is_ready:
        raise cluster.Refused("the POP consumer has not got its messages")
    if opened.ask("group", "show", steps, *HERE)["staleBatches"] != 1:
        raise cluster.Refused("no message group waits after the reset")


def store(opened: cluster.Cluster, *instance_flags: str) -> list[str]:
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.client(INSTANCE, INSTANCE, opened.ask("user", "create", INSTANCE, *HERE)["secretKey"])
    leave_in_custody(opened, client, "1")
    opened.do("topic", "create", "filler", "--queues", "1", *HERE)
    opened.do("message", "send", "filler", "x" * 4000, "--count", "40", "--client", client)  # These make a checkpoint.
    leave_in_custody(opened, client, "2")
    return ["suspects1", "steps1", "suspects2", "steps2"]


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "crashy" not in checks.wanted:
        return
    client = checks.cluster.client(INSTANCE, "successor", checks.cluster.ask("user", "create", "successor", *HERE)["secretKey"])
    for name in checks.wanted["crashy"]:
        got = [message["body"] for message in checks.cluster.receive(client, name, name, len(BODIES), "--ack")]
        checks.report(f"the group {name} gets its messages", difference(BODIES, sorted(got) if "suspects" in name else got))
