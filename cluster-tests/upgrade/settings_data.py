"""What a fixture holds from format 17 on: a paused group, a topic that drains, and an instance's settings from Apache's broker.
`store` creates them and returns their list, and `check` compares an opened fixture with that list."""
import json
from typing import Any

import classic_data
import cluster
from classic import wire

FORMAT = 17
INSTANCE, TOPIC, GROUP = "tuned", "BenchmarkTest", "resting"
UPDATE_BROKER, NO_PERMISSION, MESSAGES = 25, 16, 40


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    here = ("--instance", INSTANCE)
    opened.do("instance", "create", INSTANCE, "--shards", "1", "--delay-levels", "2s,1m,1d", "--open-routes", "true", *instance_flags)
    keys = [INSTANCE, opened.ask("user", "create", INSTANCE, "--admin", *here)["secretKey"]]
    opened.do("topic", "create", TOPIC, "--queues", "4", "--write-queues", "1", *here)
    opened.do("group", "create", GROUP, *here)
    opened.do("group", "pause", GROUP, *here)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        classic_data.call(connection, UPDATE_BROKER, b"maxTransferCountOnMessageInMemory=100\n")
        for number in range(MESSAGES):
            classic_data.call(connection, wire.SEND, b"row %d" % number, **classic_data.send_fields(TOPIC))
    return {"keys": keys}


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "tuned" not in checks.wanted:
        return
    opened = checks.cluster
    wanted = {"delayLevels": "2s,1m,1d", "maxPullMessages": 100, "openRoutes": True}
    checks.report("an instance keeps its broker settings", difference(wanted, opened.ask("instance", "show", INSTANCE)))
    with classic_data.connect(opened.client(INSTANCE, *checks.wanted["tuned"]["keys"])) as connection:
        paused, other = (connection.call(wire.PULL, consumerGroup=group, topic=TOPIC, queueId=0, queueOffset=0, maxMsgNums=100, sysFlag=4,
                                         subscription="*") for group in (GROUP, "TOOLS_CONSUMER"))
        queues = json.loads(connection.call(wire.ROUTE, topic=TOPIC)["body"])["queueDatas"][0]
    checks.report("a group stays paused", difference(NO_PERMISSION, paused["code"]))
    checks.report("a pull returns more than 32 messages", difference(MESSAGES, len(classic_data.decode(other["body"]))))
    checks.report("a topic keeps its write queues", difference({"readQueueNums": 4, "writeQueueNums": 1}, queues))
