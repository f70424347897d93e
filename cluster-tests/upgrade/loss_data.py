"""From format 21 on, a fixture holds a group's lost messages, a replay, a subscription that was removed, and parked transactions."""
import time
from typing import Any

from classic import wire
from harness.wait import wait_until

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 21
INSTANCE = "lossy"
HERE = ("--instance", INSTANCE)
PARKED_IDS = ["FD" + "0" * 53 + digit for digit in "12"]  # as long as those of Java on an IPv6 host
END_TRANSACTION, IS_HALF, ATTEMPT_SHIFT, CHECKS = 37, 4, 43, 15


def losses(opened: Cluster) -> list[dict[str, Any]]:
    shown = opened.query("group", "show", "late", "--lag", *HERE)
    return [{name: loss[name] for name in ("topic", "cause", "count", "upperBound")} for loss in shown["losses"]]


def parked(opened: Cluster) -> list[str]:
    return [line["messageId"] for line in opened.query("message", "transactions", *HERE)["transactions"] if line["parked"]]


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


def store(opened: Cluster, *instance_flags: str) -> list[dict[str, Any]]:
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    client = opened.new_client(INSTANCE, INSTANCE)
    for topic in ("kept", "left"):
        opened.run("topic", "create", topic, "--queues", "2", *HERE)
        opened.run("message", "send", topic, "read", "--client", client)  # Only a delivery shows a shard that no filter is used.
        opened.receive(client, topic, "late", 1, "--wait", "30s", "--ack")
        opened.run("message", "send", topic, "purged", "--count", "5", "--client", client)
        opened.run("topic", "purge", topic, "--yes", *HERE)
    opened.run("message", "send", "kept", "skipped", "--count", "7", "--client", client)
    for target in ("latest", "earliest"):
        opened.run("group", "reset", "late", "--topic", "kept", "--to", target, "--yes", *HERE)
    opened.run("group", "delete", "late", "--topic", "left", *HERE)
    opened.run("topic", "create", "undecided", "--type", "transaction", "--queues", "1", *HERE)
    for message_id in PARKED_IDS:
        leave_undecided(client, message_id)
        time.sleep(5)
    wait_until(lambda: PARKED_IDS[0] in parked(opened), "the first transaction is not parked")
    # These make a checkpoint, which repeats the counts and the first parked transaction. The second is parked behind it.
    opened.run("message", "send", "left", "x" * 4000, "--count", "40", "--client", client)
    wait_until(lambda: PARKED_IDS[1] in parked(opened), "the second transaction is not parked")
    return [{"topic": "kept", "cause": "purge", "count": 5, "upperBound": False},
            {"topic": "kept", "cause": "reset", "count": 7, "upperBound": False}]


def check(checks: Checks, wanted: Any) -> None:
    opened = checks.cluster
    assert_kept(wanted, losses(opened))
    opened.run("group", "reset", "late", "--topic", "kept", "--to", "latest", "--yes", *HERE)
    assert_kept(wanted, losses(opened), "the group does not lose a replayed message again")
    assert_kept(PARKED_IDS, parked(opened))
    for message_id in PARKED_IDS:
        opened.run("message", "resolve", message_id, "--commit", "--yes", *HERE)
    committed = opened.tail(opened.new_client(INSTANCE, "reviser"), "undecided", len(PARKED_IDS))
    assert_kept(PARKED_IDS, sorted(message["body"] for message in committed))
