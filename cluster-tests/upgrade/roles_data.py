"""From format 25 on, a fixture holds users with roles, a secret that a rotation has kept, and an API key."""
import time
from typing import Any

import classic_data
import cluster

FORMAT = 25
INSTANCE = "teams"
HERE = ("--instance", INSTANCE)
UPDATE_TOPIC, DELETE_TOPIC = 17, 215
KEPT_DAYS = 90


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    opened.do("user", "create", "team-viewer", "--role", "viewer", *HERE)
    old = opened.ask("user", "create", "team-owner", "--role", "owner", *HERE)["secretKey"]
    until = time.time() + (KEPT_DAYS - 1) * 86400
    new = opened.ask("user", "rotate", "team-owner", "--keep-old", f"{KEPT_DAYS}d", *HERE)["secretKey"]
    opened.do("api-key", "create", "pipeline", "--role", "administrator")
    return {"old": old, "new": new, "until": until, "users": opened.ask("user", "list", *HERE), "keys": opened.ask("api-key", "list")}


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "teams" not in checks.wanted:
        return
    opened, wanted = checks.cluster, checks.wanted["teams"]
    for user in wanted["users"]:
        kept = {key: user[key] for key in ("role", "rotated", "oldSecretUntil")}
        checks.report(f"{user['accessKey']} keeps its role", difference(kept, opened.ask("user", "show", user["accessKey"], *HERE)))
    checks.report("the API key is kept", difference(wanted["keys"][0], opened.ask("api-key", "list")[0]))
    for secret in (wanted["new"], wanted["old"]) if time.time() < wanted["until"] else (wanted["new"],):
        with classic_data.connect(opened.client(INSTANCE, "team-owner", secret)) as connection:
            classic_data.call(connection, UPDATE_TOPIC, topic="owned", readQueueNums=1, writeQueueNums=1, perm=6)
            classic_data.call(connection, DELETE_TOPIC, topic="owned")
