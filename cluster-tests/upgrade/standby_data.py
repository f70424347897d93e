"""From format 17 on, a fixture holds a standby that began with fewer shards, a gap, a retry, and dead letters that were
resent or handled. `store` creates them and returns their list, and `check` fails over to that standby."""
from typing import Any

import classic_data
import cluster
import mirror_data
from classic import wire

FORMAT = 17
SOURCE, COPY = "north", "south"
TOPIC, TAKEN, GROUP = "claims", "taken", "auditors"
BODIES = [f"claim {number}" for number in range(4)]
RETRIED, RESENT = BODIES[1], BODIES[2]  # The group has consumed the others.
HOPELESS, CLERKS, LETTERS = "hopeless", "clerks", 3  # A topic and a group with so many dead letters, of which one is handled.
CONFLICT = 5


def fail_two(opened: cluster.Cluster, client: str) -> None:
    """Consumes the topic as a classic consumer does, and sends two of its messages back."""
    with classic_data.connect(client) as connection:
        for queue, body in enumerate(BODIES):
            classic_data.call(connection, wire.SEND, body.encode(), **classic_data.send_fields(TOPIC, queueId=queue))
            pulled = classic_data.call(connection, wire.PULL, consumerGroup=GROUP, topic=TOPIC, queueId=queue, queueOffset=0,
                                       maxMsgNums=1, sysFlag=4, subscription="*")
            if body in (RETRIED, RESENT):
                classic_data.call(connection, wire.SEND_BACK, offset=classic_data.decode(pulled["body"])[0]["place"], group=GROUP,
                                  delayLevel=1 if body == RETRIED else -1, originTopic=TOPIC)
            classic_data.call(connection, wire.COMMIT_OFFSET, consumerGroup=GROUP, topic=TOPIC, queueId=queue, commitOffset=1)
    opened.do("message", "dlq", "resend", GROUP, "--all", "--instance", SOURCE)


def handle_one(opened: cluster.Cluster, client: str) -> None:
    here = ("--instance", SOURCE)
    opened.do("topic", "create", HOPELESS, "--queues", "1", *here)
    opened.do("group", "create", CLERKS, *here)
    with classic_data.connect(client) as connection:
        for offset in range(LETTERS):
            classic_data.call(connection, wire.SEND, b"letter %d" % offset, **classic_data.send_fields(HOPELESS, queueId=0))
            pulled = classic_data.call(connection, wire.PULL, consumerGroup=CLERKS, topic=HOPELESS, queueId=0, queueOffset=offset,
                                       maxMsgNums=1, sysFlag=4, subscription="*")
            classic_data.call(connection, wire.SEND_BACK, offset=classic_data.decode(pulled["body"])[0]["place"], group=CLERKS,
                              delayLevel=-1, originTopic=HOPELESS)
        classic_data.call(connection, wire.COMMIT_OFFSET, consumerGroup=CLERKS, topic=HOPELESS, queueId=0, commitOffset=LETTERS)
    opened.do("message", "dlq", "handle", CLERKS, opened.ask("message", "dlq", "list", CLERKS, *here)["messages"][1]["messageId"], *here)
    # These bytes cause a checkpoint. So the source has the mark in a checkpoint, and the copy has it in a record.
    with classic_data.connect(client) as connection:
        for _ in range(4):
            classic_data.call(connection, wire.SEND, b"filler " * 10000, **classic_data.send_fields(HOPELESS, queueId=0))


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    keys = {}
    for instance, shards in ((SOURCE, "2"), (COPY, "1")):
        opened.do("instance", "create", instance, "--shards", shards, *instance_flags)
        keys[instance] = [instance, opened.ask("user", "create", instance, "--instance", instance)["secretKey"]]
        opened.do("topic", "create", TAKEN, "--instance", instance)
    opened.do("instance", "update", SOURCE, "--auto-create-topics", "true")
    opened.do("topic", "create", TOPIC, "--queues", str(len(BODIES)), "--instance", SOURCE)
    opened.do("group", "create", GROUP, "--instance", SOURCE)
    opened.do("message", "send", TAKEN, "in the way", "--client", opened.client(COPY, *keys[COPY]))
    fail_two(opened, opened.client(SOURCE, *keys[SOURCE]))
    handle_one(opened, opened.client(SOURCE, *keys[SOURCE]))
    result = opened.run("mirror", "run", *mirror_data.source_flags(opened, SOURCE), "--instance", COPY, "--until-caught-up",
                        "--timeout", "60s")
    if result.returncode != CONFLICT:
        raise cluster.Refused(f"the mirror did not end with the conflict of {TAKEN}: {result.stderr}")
    return {"keys": keys[COPY]}


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "standby" not in checks.wanted:
        return
    opened, here = checks.cluster, ("--instance", COPY)
    report = opened.ask("mirror", "switch", "--all", "--source-gone", "--yes", *here)
    checks.report("a failover names the stored gap", difference([f"topic {TAKEN}"], [gap["subject"] for gap in report["gaps"]]))
    checks.report("a failover knows its lag", None if report["completeUntil"] else str(report))
    checks.report("a copied dead letter is still marked as resent",
                  difference(0, opened.ask("message", "dlq", "resend", GROUP, "--all", "--dry-run", *here)["resent"]))
    for instance in (SOURCE, COPY):
        checks.report(f"a dead letter is still handled in {instance}", difference(
            {"deadLetters": LETTERS, "unhandledDeadLetters": LETTERS - 1}, opened.ask("group", "show", CLERKS, "--instance", instance)))
    received = opened.receive(opened.client(COPY, *checks.wanted["standby"]["keys"]), TOPIC, GROUP, 2, "--wait", "20s", "--ack")
    checks.report("a group gets its copied retry and its resent letter",
                  difference([RETRIED, RESENT], sorted(message["body"] for message in received)))
