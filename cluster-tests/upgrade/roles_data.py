"""From format 25 on, a fixture holds users with roles, a secret that a rotation has kept, and an API key."""
import time
from typing import Any

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 25
INSTANCE = "teams"
HERE = ("--instance", INSTANCE)
UPDATE_TOPIC, DELETE_TOPIC = 17, 215
KEPT_DAYS = 90


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    opened.run("user", "create", "team-viewer", "--role", "viewer", *HERE)
    old = opened.query("user", "create", "team-owner", "--role", "owner", *HERE)["secretKey"]
    until = time.time() + (KEPT_DAYS - 1) * 86400
    new = opened.query("user", "rotate", "team-owner", "--keep-old", f"{KEPT_DAYS}d", *HERE)["secretKey"]
    opened.run("api-key", "create", "pipeline", "--role", "administrator")
    return {"old": old, "new": new, "until": until, "users": opened.query("user", "list", *HERE), "keys": opened.query("api-key", "list")}


def check(checks: Checks, wanted: Any) -> None:
    opened = checks.cluster
    for user in wanted["users"]:
        kept = {key: user[key] for key in ("role", "rotated", "oldSecretUntil")}
        assert_kept(kept, opened.query("user", "show", user["accessKey"], *HERE), user["accessKey"])
    assert_kept(wanted["keys"][0], opened.query("api-key", "list")[0])
    for secret in (wanted["new"], wanted["old"]) if time.time() < wanted["until"] else (wanted["new"],):
        with classic_data.connect(opened.client(INSTANCE, "team-owner", secret)) as connection:
            classic_data.call(connection, UPDATE_TOPIC, topic="owned", readQueueNums=1, writeQueueNums=1, perm=6)
            classic_data.call(connection, DELETE_TOPIC, topic="owned")
