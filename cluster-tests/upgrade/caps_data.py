"""From format 23 on, a fixture holds a tenant's own caps, and an operator's cap of a topic that a user has deleted."""
import json
from typing import Any

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 23
INSTANCE = "capped"
HERE = ("--instance", INSTANCE)
UPDATE_TOPIC, DELETE_TOPIC = 17, 215


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    keys = [INSTANCE, opened.query("user", "create", INSTANCE, *HERE)["secretKey"]]
    path = f"{opened.folder}.caps.json"
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"topics": [{"name": "lowered", "queues": 1, "maxSendTps": 50, "operatorCap": 100},
                              {"name": "deleted", "queues": 1, "maxSendTps": 70}],
                   "groups": [{"name": "modest", "maxReceiveTps": 5, "operatorCap": 0}]}, file)
    opened.run("apply", "-f", path, *HERE)
    opened.run("acl", "grant", INSTANCE, "--topic", "*", "--actions", "all", *HERE)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        classic_data.call(connection, DELETE_TOPIC, topic="deleted")
    return {"keys": keys}


def check(checks: Checks, wanted: Any) -> None:
    opened = checks.cluster
    assert_kept({"maxSendTps": 50, "capOwner": "tenant", "operatorCap": 100}, opened.query("topic", "show", "lowered", "--settings", *HERE))
    assert_kept({"maxReceiveTps": 5, "capOwner": "tenant", "operatorCap": 0}, opened.query("group", "show", "modest", "--settings", *HERE))
    with classic_data.connect(opened.client(INSTANCE, *wanted["keys"])) as connection:
        classic_data.call(connection, UPDATE_TOPIC, topic="deleted", readQueueNums=1, writeQueueNums=1, perm=6)
        assert_kept({"maxSendTps": 70, "capOwner": "operator"}, opened.query("topic", "show", "deleted", "--settings", *HERE))
        classic_data.call(connection, DELETE_TOPIC, topic="deleted")
