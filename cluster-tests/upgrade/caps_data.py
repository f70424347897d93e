"""From format 23 on, a fixture holds a tenant's own caps, and an operator's cap of a topic that a user has deleted."""
import json
from typing import Any

import classic_data
import cluster

FORMAT = 23
INSTANCE = "capped"
HERE = ("--instance", INSTANCE)
UPDATE_TOPIC, DELETE_TOPIC = 17, 215


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    keys = [INSTANCE, opened.ask("user", "create", INSTANCE, *HERE)["secretKey"]]
    path = opened.folder + ".caps.json"
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"topics": [{"name": "lowered", "queues": 1, "maxSendTps": 50, "operatorCap": 100},
                              {"name": "deleted", "queues": 1, "maxSendTps": 70}],
                   "groups": [{"name": "modest", "maxReceiveTps": 5, "operatorCap": 0}]}, file)
    opened.do("apply", "-f", path, *HERE)
    opened.do("acl", "grant", INSTANCE, "--topic", "*", "--actions", "all", *HERE)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        classic_data.call(connection, DELETE_TOPIC, topic="deleted")
    return {"keys": keys}


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "capped" not in checks.wanted:
        return
    opened = checks.cluster
    checks.report("a topic keeps both caps", difference({"maxSendTps": 50, "capOwner": "tenant", "operatorCap": 100},
                                                        opened.ask("topic", "show", "lowered", "--settings", *HERE)))
    checks.report("a group keeps the tenant's cap", difference({"maxReceiveTps": 5, "capOwner": "tenant", "operatorCap": 0},
                                                               opened.ask("group", "show", "modest", "--settings", *HERE)))
    with classic_data.connect(opened.client(INSTANCE, *checks.wanted["capped"]["keys"])) as connection:
        classic_data.call(connection, UPDATE_TOPIC, topic="deleted", readQueueNums=1, writeQueueNums=1, perm=6)
        found = opened.ask("topic", "show", "deleted", "--settings", *HERE)
        classic_data.call(connection, DELETE_TOPIC, topic="deleted")
    checks.report("a recreated topic gets the operator's cap again", difference({"maxSendTps": 70, "capOwner": "operator"}, found))
