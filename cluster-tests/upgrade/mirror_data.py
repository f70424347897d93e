"""What a fixture holds from format 15 on: a mirror's cursors, a copied position, a dormant timer and a rotated secret.
`store` creates them and returns their list, and `check` continues the mirror and switches its topics."""
from typing import Any

from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 15
SOURCE, COPY, GROUP = "east", "west", "tally"
BODIES = [f"entry {number}" for number in range(6)]
CONSUMED, COPIED = 2, 5  # of these bodies
DELAY = "50s"  # The timer waits while it is copied, and is overdue when the fixture is checked.


def source_flags(opened: Cluster, instance: str) -> list[str]:
    """Returns the flags that name an instance of the same cluster as a mirror's source."""
    voters = ",".join(node["rpc"] for node in opened.nodes().values() if node["role"] == "meta")
    return ["--from-meta", voters, "--from-keys", str(opened.folder / "operator"), "--from-instance", instance]


def catch_up(opened: Cluster, *words: str) -> None:
    opened.run("mirror", "run", *source_flags(opened, SOURCE), "--instance", COPY, "--until-caught-up", "--timeout", "60s", *words)


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    keys = {}
    for instance in (SOURCE, COPY):
        opened.run("instance", "create", instance, "--shards", "1", *instance_flags)
        user = f"{instance}.user_no-1"
        opened.run("user", "create", user, "--instance", instance)
        keys[instance] = [user, opened.query("user", "rotate", user, "--instance", instance, "--yes")["secretKey"]]
    client = opened.client(SOURCE, *keys[SOURCE])
    opened.run("topic", "create", "feed", "--queues", "1", "--instance", SOURCE)
    opened.run("topic", "create", "alarms", "--queues", "1", "--type", "delay", "--instance", SOURCE)
    opened.run("group", "create", GROUP, "--instance", SOURCE)
    for body in BODIES[:COPIED]:
        opened.run("message", "send", "feed", body, "--client", client)
    opened.receive(client, "feed", GROUP, CONSUMED, "--wait", "20s", "--ack")
    opened.run("message", "send", "alarms", "wake", "--delay", DELAY, "--client", client)
    catch_up(opened)
    for body in BODIES[COPIED:]:
        opened.run("message", "send", "feed", body, "--client", client)
    return {"keys": keys[COPY]}


def check(checks: Checks, wanted: Any) -> None:
    opened = checks.cluster
    client = opened.client(COPY, *wanted["keys"])
    assert_kept([], opened.tail(client, "alarms", 0), "a copied timer is still dormant")
    assert_kept([CONSUMED], opened.offsets(client, COPY, "feed", GROUP), "a group has its copied position")
    catch_up(opened, "--topic", "feed")
    assert_kept([{"body": body} for body in BODIES], opened.tail(client, "feed", len(BODIES)), "the mirror continues at its cursor")
    opened.run("mirror", "switch", "--all", "--source-gone", "--instance", COPY, "--yes")
    assert_kept([{"body": "wake"}], opened.tail(client, "alarms", 1), "the switch wakes the copied timer")
