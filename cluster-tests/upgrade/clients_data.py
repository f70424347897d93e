"""What a fixture holds from format 16 on: a recreated topic with its reader, and a full instance that has a spare broker.
`store` creates them and returns their list, and `check` compares an opened fixture with that list."""
import os
import time
from typing import Any

import classic_data
import cluster
from classic import wire

FORMAT = 16
INSTANCE, TOPIC, GROUP = "crammed", "twice", "survivor"
OFFSET_MOVED = 21
BODIES = [b"new 0", b"new 1", b"new 2"]


def pull(connection: wire.Connection, offset: int) -> Any:
    return connection.call(wire.PULL, consumerGroup=GROUP, topic=TOPIC, queueId=0, queueOffset=offset, maxMsgNums=32, sysFlag=4,
                           subscription="*")


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    here = ("--instance", INSTANCE)
    opened.do("instance", "create", INSTANCE, "--shards", "1", "--spare-broker", "true", "--max-storage", "1MiB", *instance_flags)
    keys = [INSTANCE, opened.ask("user", "create", INSTANCE, *here)["secretKey"]]
    opened.do("group", "create", GROUP, *here)
    opened.do("topic", "create", "ballast", *here)
    opened.do("topic", "create", TOPIC, *here)
    opened.do("topic", "delete", TOPIC, "--yes", *here)
    opened.do("topic", "create", TOPIC, "--queues", "1", *here)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        for body in BODIES:
            classic_data.call(connection, wire.SEND, body, **classic_data.send_fields(TOPIC))
        if [pull(connection, offset)["code"] for offset in (2, 0)] != [OFFSET_MOVED, 0]:
            raise cluster.Refused("the reader was not sent back and then admitted")
        noise = os.urandom(16384)  # Each copy is a block of its own, so it fills the instance but not the fixture's archive.
        for _ in range(66):
            connection.call(wire.SEND, noise, **classic_data.send_fields("ballast"))
    for _ in range(120):
        if opened.ask("instance", "show", INSTANCE)["storageFull"]:
            return {"keys": keys}
        time.sleep(0.5)
    raise cluster.Refused("the instance did not become full")


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "clients" not in checks.wanted:
        return
    opened = checks.cluster
    wanted = {"spareBroker": True, "storageFull": True, "storageReserveUsed": False}
    checks.report("a full instance keeps its settings", difference(wanted, opened.ask("instance", "show", INSTANCE)))
    with classic_data.connect(opened.client(INSTANCE, *checks.wanted["clients"]["keys"])) as connection:
        found = [message["bodyHex"] for message in classic_data.decode(pull(connection, 1)["body"])]
    checks.report("the reader of a recreated topic is not sent back again", difference([body.hex() for body in BODIES[1:]], found))
