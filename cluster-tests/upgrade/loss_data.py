"""From format 21 on, a fixture holds a group's lost messages, a replay, a subscription that was removed, and parked transactions."""
import time
from typing import Any

import classic_data
import cluster
from classic import wire

FORMAT = 21
INSTANCE = "lossy"
HERE = ("--instance", INSTANCE)
PARKED_IDS = ["FD" + "0" * 53 + digit for digit in "12"]  # as long as those of Java on an IPv6 host
END_TRANSACTION, IS_HALF, ATTEMPT_SHIFT, CHECKS = 37, 4, 43, 15


def losses(opened: cluster.Cluster) -> list[dict[str, Any]]:
    shown = opened.ask("group", "show", "late", "--lag", *HERE)
    return [{name: loss[name] for name in ("topic", "cause", "count", "upperBound")} for loss in shown["losses"]]


def parked(opened: cluster.Cluster) -> list[str]:
    return [line["messageId"] for line in opened.ask("message", "transactions", *HERE)["transactions"] if line["parked"]]


def leave_undecided(client: str, message_id: str) -> None:
    """Begins a transaction, and answers all its checks at once. It is parked one check interval later."""
    properties = f"TRAN_MSG\1true\2PGROUP\1makers\2UNIQ_KEY\1{message_id}\2"
    with classic_data.connect(client) as connection:
        sent = classic_data.call(connection, wire.SEND, message_id.encode(),
                                 **classic_data.send_fields("undecided", sysFlag=IS_HALF, properties=properties))["extFields"]
        for attempt in range(1, CHECKS + 1):
            classic_data.call(connection, END_TRANSACTION, producerGroup="makers", commitLogOffset=int(sent["msgId"][-16:], 16),
                              tranStateTableOffset=attempt << ATTEMPT_SHIFT | int(sent["queueOffset"]), commitOrRollback=0,
                              fromTransactionCheck="true", msgId=message_id)


def wait_until_parked(opened: cluster.Cluster, message_id: str) -> None:
    deadline = time.monotonic() + 90
    while message_id not in parked(opened):
        if time.monotonic() > deadline:
            raise cluster.Refused(f"the transaction of {message_id} is not parked")
        time.sleep(0.5)


def store(opened: cluster.Cluster, *instance_flags: str) -> list[dict[str, Any]]:
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.client(INSTANCE, INSTANCE, opened.ask("user", "create", INSTANCE, *HERE)["secretKey"])
    for topic in ("kept", "left"):
        opened.do("topic", "create", topic, "--queues", "2", *HERE)
        opened.do("message", "send", topic, "read", "--client", client)  # Only a delivery shows a shard that no filter is used.
        opened.receive(client, topic, "late", 1, "--wait", "30s", "--ack")
        opened.do("message", "send", topic, "purged", "--count", "5", "--client", client)
        opened.do("topic", "purge", topic, "--yes", *HERE)
    opened.do("message", "send", "kept", "skipped", "--count", "7", "--client", client)
    for target in ("latest", "earliest"):
        opened.do("group", "reset", "late", "--topic", "kept", "--to", target, "--yes", *HERE)
    opened.do("group", "delete", "late", "--topic", "left", *HERE)
    opened.do("topic", "create", "undecided", "--type", "transaction", "--queues", "1", *HERE)
    for message_id in PARKED_IDS:
        leave_undecided(client, message_id)
        time.sleep(5)
    wait_until_parked(opened, PARKED_IDS[0])
    # These make a checkpoint, which repeats the counts and the first parked transaction. The second is parked behind it.
    opened.do("message", "send", "left", "x" * 4000, "--count", "40", "--client", client)
    wait_until_parked(opened, PARKED_IDS[1])
    return [{"topic": "kept", "cause": "purge", "count": 5, "upperBound": False},
            {"topic": "kept", "cause": "reset", "count": 7, "upperBound": False}]


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "lossy" not in checks.wanted:
        return
    checks.report("a group has its lost messages", difference(checks.wanted["lossy"], losses(checks.cluster)))
    checks.cluster.do("group", "reset", "late", "--topic", "kept", "--to", "latest", "--yes", *HERE)
    checks.report("it does not lose a replayed message again", difference(checks.wanted["lossy"], losses(checks.cluster)))
    checks.report("its parked transactions are listed", difference(PARKED_IDS, parked(checks.cluster)))
    for message_id in PARKED_IDS:
        checks.cluster.do("message", "resolve", message_id, "--commit", "--yes", *HERE)
    client = checks.cluster.client(INSTANCE, "reviser", checks.cluster.ask("user", "create", "reviser", *HERE)["secretKey"])
    committed = [message["body"] for message in checks.cluster.tail(client, "undecided", len(PARKED_IDS))]
    checks.report("they can be committed", difference(PARKED_IDS, sorted(committed)))
