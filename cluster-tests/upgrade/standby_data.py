"""From format 17 on, a fixture holds a standby that began with fewer shards, a gap, a retry, and dead letters that were
resent or handled. `store` creates them and returns their list, and `check` fails over to that standby."""
from typing import Any

from classic import wire

from upgrade import classic_data, mirror_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 17
SOURCE, COPY = "north", "south"
TOPIC, TAKEN, GROUP = "claims", "taken", "auditors"
BODIES = [f"claim {number}" for number in range(4)]
RETRIED, RESENT = BODIES[1], BODIES[2]  # The group has consumed the others.
HOPELESS, CLERKS, LETTERS = "hopeless", "clerks", 3  # A topic and a group with so many dead letters, of which one is handled.
CONFLICT = 5


def fail_two(opened: Cluster, client: str) -> None:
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
    opened.run("message", "dlq", "resend", GROUP, "--all", "--instance", SOURCE)


def handle_one(opened: Cluster, client: str) -> None:
    here = ("--instance", SOURCE)
    opened.run("topic", "create", HOPELESS, "--queues", "1", *here)
    opened.run("group", "create", CLERKS, *here)
    with classic_data.connect(client) as connection:
        for offset in range(LETTERS):
            classic_data.call(connection, wire.SEND, b"letter %d" % offset, **classic_data.send_fields(HOPELESS, queueId=0))
            pulled = classic_data.call(connection, wire.PULL, consumerGroup=CLERKS, topic=HOPELESS, queueId=0, queueOffset=offset,
                                       maxMsgNums=1, sysFlag=4, subscription="*")
            classic_data.call(connection, wire.SEND_BACK, offset=classic_data.decode(pulled["body"])[0]["place"], group=CLERKS,
                              delayLevel=-1, originTopic=HOPELESS)
        classic_data.call(connection, wire.COMMIT_OFFSET, consumerGroup=CLERKS, topic=HOPELESS, queueId=0, commitOffset=LETTERS)
    opened.run("message", "dlq", "handle", CLERKS, opened.query("message", "dlq", "list", CLERKS, *here)["messages"][1]["messageId"], *here)
    # These bytes cause a checkpoint. So the source has the mark in a checkpoint, and the copy has it in a record.
    with classic_data.connect(client) as connection:
        for _ in range(4):
            classic_data.call(connection, wire.SEND, b"filler " * 10000, **classic_data.send_fields(HOPELESS, queueId=0))


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    keys = {}
    for instance, shards in ((SOURCE, "2"), (COPY, "1")):
        opened.run("instance", "create", instance, "--shards", shards, *instance_flags)
        keys[instance] = [instance, opened.query("user", "create", instance, "--instance", instance)["secretKey"]]
        opened.run("topic", "create", TAKEN, "--instance", instance)
    opened.run("instance", "update", SOURCE, "--auto-create-topics", "true")
    opened.run("topic", "create", TOPIC, "--queues", str(len(BODIES)), "--instance", SOURCE)
    opened.run("group", "create", GROUP, "--instance", SOURCE)
    opened.run("message", "send", TAKEN, "in the way", "--client", opened.client(COPY, *keys[COPY]))
    fail_two(opened, opened.client(SOURCE, *keys[SOURCE]))
    handle_one(opened, opened.client(SOURCE, *keys[SOURCE]))
    result = opened.attempt("mirror", "run", *mirror_data.source_flags(opened, SOURCE), "--instance", COPY, "--until-caught-up",
                        "--timeout", "60s")
    assert result.returncode == CONFLICT, f"the mirror did not end with the conflict of {TAKEN}: {result.stderr}"
    return {"keys": keys[COPY]}


def check(checks: Checks, wanted: Any) -> None:
    opened, here = checks.cluster, ("--instance", COPY)
    report = opened.query("mirror", "switch", "--all", "--source-gone", "--yes", *here)
    assert_kept([{"subject": f"topic {TAKEN}"}], report["gaps"], "a failover names the stored gap")
    assert report["completeUntil"], f"the failover does not know its lag: {report}"
    assert_kept({"resent": 0}, opened.query("message", "dlq", "resend", GROUP, "--all", "--dry-run", *here), "the letter is still marked")
    for instance in (SOURCE, COPY):
        shown = opened.query("group", "show", CLERKS, "--instance", instance)
        assert_kept({"deadLetters": LETTERS, "unhandledDeadLetters": LETTERS - 1}, shown, instance)
    received = opened.receive(opened.client(COPY, *wanted["keys"]), TOPIC, GROUP, 2, "--wait", "20s", "--ack")
    assert_kept([RETRIED, RESENT], sorted(message["body"] for message in received))
