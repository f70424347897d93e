"""What a fixture holds from format 16 on: a recreated topic with its reader, and a full instance that has a spare broker.
`store` creates them and returns their list, and `check` compares an opened fixture with that list."""
import os
from typing import Any

from classic import wire
from harness.wait import wait_until

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 16
INSTANCE, TOPIC, GROUP = "crammed", "twice", "survivor"
OFFSET_MOVED = 21
BODIES = [b"new 0", b"new 1", b"new 2"]


def pull(connection: wire.Connection, offset: int) -> Any:
    return connection.call(wire.PULL, consumerGroup=GROUP, topic=TOPIC, queueId=0, queueOffset=offset, maxMsgNums=32, sysFlag=4,
                           subscription="*")


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    here = ("--instance", INSTANCE)
    opened.run("instance", "create", INSTANCE, "--shards", "1", "--spare-broker", "true", "--max-storage", "1MiB", *instance_flags)
    keys = [INSTANCE, opened.query("user", "create", INSTANCE, *here)["secretKey"]]
    opened.run("group", "create", GROUP, *here)
    opened.run("topic", "create", "ballast", *here)
    opened.run("topic", "create", TOPIC, *here)
    opened.run("topic", "delete", TOPIC, "--yes", *here)
    opened.run("topic", "create", TOPIC, "--queues", "1", *here)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        for body in BODIES:
            classic_data.call(connection, wire.SEND, body, **classic_data.send_fields(TOPIC))
        assert [pull(connection, offset)["code"] for offset in (2, 0)] == [OFFSET_MOVED, 0], "the reader is not sent back once"
        noise = os.urandom(16384)  # Each copy is a block of its own, so it fills the instance but not the fixture's archive.
        for _ in range(66):
            connection.call(wire.SEND, noise, **classic_data.send_fields("ballast"))
    wait_until(lambda: opened.query("instance", "show", INSTANCE)["storageFull"], "the instance does not become full")
    return {"keys": keys}


def check(checks: Checks, wanted: Any) -> None:
    opened = checks.cluster
    assert_kept({"spareBroker": True, "storageFull": True, "storageReserveUsed": False}, opened.query("instance", "show", INSTANCE))
    with classic_data.connect(opened.client(INSTANCE, *wanted["keys"])) as connection:
        found = [message["bodyHex"] for message in classic_data.decode(pull(connection, 1)["body"])]
    assert_kept([body.hex() for body in BODIES[1:]], found, "the reader of a recreated topic is not sent back again")
