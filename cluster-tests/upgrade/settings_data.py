"""What a fixture holds from format 17 on: a paused group, a topic that drains, and an instance's settings from Apache's broker.
`store` creates them and returns their list, and `check` compares an opened fixture with that list."""
import json
from typing import Any

from classic import wire

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 17
INSTANCE, TOPIC, GROUP = "tuned", "BenchmarkTest", "resting"
UPDATE_BROKER, NO_PERMISSION, MESSAGES = 25, 16, 40


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    here = ("--instance", INSTANCE)
    opened.run("instance", "create", INSTANCE, "--shards", "1", "--delay-levels", "2s,1m,1d", "--open-routes", "true", *instance_flags)
    keys = [INSTANCE, opened.query("user", "create", INSTANCE, "--admin", *here)["secretKey"]]
    opened.run("topic", "create", TOPIC, "--queues", "4", "--write-queues", "1", *here)
    opened.run("group", "create", GROUP, *here)
    opened.run("group", "pause", GROUP, *here)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        classic_data.call(connection, UPDATE_BROKER, b"maxTransferCountOnMessageInMemory=100\n")
        for number in range(MESSAGES):
            classic_data.call(connection, wire.SEND, b"row %d" % number, **classic_data.send_fields(TOPIC))
    return {"keys": keys}


def check(checks: Checks, wanted: Any) -> None:
    opened = checks.cluster
    assert_kept({"delayLevels": "2s,1m,1d", "maxPullMessages": 100, "openRoutes": True}, opened.query("instance", "show", INSTANCE))
    with classic_data.connect(opened.client(INSTANCE, *wanted["keys"])) as connection:
        paused, other = (connection.call(wire.PULL, consumerGroup=group, topic=TOPIC, queueId=0, queueOffset=0, maxMsgNums=100, sysFlag=4,
                                         subscription="*") for group in (GROUP, "TOOLS_CONSUMER"))
        queues = json.loads(connection.call(wire.ROUTE, topic=TOPIC)["body"])["queueDatas"][0]
    assert_kept(NO_PERMISSION, paused["code"], "a group stays paused")
    assert_kept(MESSAGES, len(classic_data.decode(other["body"])), "a pull returns more than 32 messages")
    assert_kept({"readQueueNums": 4, "writeQueueNums": 1}, queues)
