"""What a fixture holds from format 15 on: a mirror's cursors, a copied position, a dormant timer and a rotated secret.
`store` creates them and returns their list, and `check` continues the mirror and switches its topics."""
import os
from typing import Any

import cluster

FORMAT = 15
SOURCE, COPY, GROUP = "east", "west", "tally"
BODIES = [f"entry {number}" for number in range(6)]
CONSUMED, COPIED = 2, 5  # of these bodies
DELAY = "50s"  # The timer waits while it is copied, and is overdue when the fixture is checked.


def source_flags(opened: cluster.Cluster, instance: str) -> list[str]:
    """Returns the flags that name an instance of the same cluster as a mirror's source."""
    voters = ",".join(node["rpc"] for node in opened.state()["nodes"] if node["role"] == "meta")
    return ["--from-meta", voters, "--from-keys", os.path.join(opened.folder, "operator"), "--from-instance", instance]


def catch_up(opened: cluster.Cluster, *words: str) -> None:
    opened.do("mirror", "run", *source_flags(opened, SOURCE), "--instance", COPY, "--until-caught-up", "--timeout", "60s", *words)


def store(opened: cluster.Cluster, *instance_flags: str) -> dict[str, Any]:
    keys = {}
    for instance in (SOURCE, COPY):
        opened.do("instance", "create", instance, "--shards", "1", *instance_flags)
        user = f"{instance}.user_no-1"
        opened.do("user", "create", user, "--instance", instance)
        keys[instance] = [user, opened.ask("user", "rotate", user, "--instance", instance, "--yes")["secretKey"]]
    client = opened.client(SOURCE, *keys[SOURCE])
    opened.do("topic", "create", "feed", "--queues", "1", "--instance", SOURCE)
    opened.do("topic", "create", "alarms", "--queues", "1", "--type", "delay", "--instance", SOURCE)
    opened.do("group", "create", GROUP, "--instance", SOURCE)
    for body in BODIES[:COPIED]:
        opened.do("message", "send", "feed", body, "--client", client)
    opened.receive(client, "feed", GROUP, CONSUMED, "--wait", "20s", "--ack")
    opened.do("message", "send", "alarms", "wake", "--delay", DELAY, "--client", client)
    catch_up(opened)
    for body in BODIES[COPIED:]:
        opened.do("message", "send", "feed", body, "--client", client)
    return {"keys": keys[COPY]}


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if "mirror" not in checks.wanted:
        return
    opened = checks.cluster
    client = opened.client(COPY, *checks.wanted["mirror"]["keys"])

    def expect(what: str, bodies: list[str], messages: list[Any]) -> None:
        checks.report(what, difference(bodies, [message["body"] for message in messages]))

    expect("a copied timer is still dormant", [], opened.tail(client, "alarms", 0))
    offsets = opened.offsets(client, COPY, "feed", GROUP)
    checks.report("a group has its copied position", difference([CONSUMED], offsets))
    catch_up(opened, "--topic", "feed")
    expect("a mirror continues at its cursor", BODIES, opened.tail(client, "feed", len(BODIES)))
    opened.do("mirror", "switch", "--all", "--source-gone", "--instance", COPY, "--yes")
    expect("the switch wakes the copied timer", ["wake"], opened.tail(client, "alarms", 1))
