"""From format 18 on, a fixture holds a log with tag lists, search summaries and a fine index.

`compare_with_scan` applies to fixtures of every format. Filtered reads and searches by key must return exactly the messages
that a scan of the topic contains."""
import hashlib
import json
from typing import Any

from classic import wire
from harness.processes import describe

from upgrade import classic_data
from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 18
INSTANCE, TOPIC = "hinted", "sifted"
MESSAGES, RARE_ONE_IN, KEYS_SEARCHED = 400, 25, 12
PULL_NOT_FOUND, EXIT_NOT_FOUND = 19, 4
# With these settings, a few hundred messages produce runs and summaries.
SHORT_RUNS = {"search-run-terms": 32, "search-summary-runs": 4}

Message = dict[str, Any]


def store(opened: Cluster, *instance_flags: str) -> dict[str, Any]:
    here = ("--instance", INSTANCE)
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    keys = [INSTANCE, opened.query("user", "create", INSTANCE, *here)["secretKey"]]
    opened.run("topic", "create", TOPIC, "--queues", "1", *here)
    with classic_data.connect(opened.client(INSTANCE, *keys)) as connection:
        for number in range(MESSAGES):
            tag = "rare" if number % RARE_ONE_IN == 7 else "usual"
            properties = f"UNIQ_KEY\1AC1100020000{number:020X}\2TAGS\1{tag}\2KEYS\1grain-{number} sack-{number // 40}\2"
            body = hashlib.sha256(b"%d" % number).hexdigest().encode() * 16
            classic_data.call(connection, wire.SEND, body, **classic_data.send_fields(TOPIC, properties=properties))
    return {"keys": keys}


def pull_tag(connection: wire.Connection, topic: str, queue: int, tag: str) -> list[tuple[int, int]]:
    """Returns the queue and offset of each message that pulls with this tag return."""
    found: list[tuple[int, int]] = []
    offset = 0
    while True:
        response = connection.call(wire.PULL, consumerGroup="TOOLS_CONSUMER", topic=topic, queueId=queue, queueOffset=offset, maxMsgNums=32,
                                   sysFlag=4, subscription=tag, expressionType="TAG")
        assert response and "nextBeginOffset" in response["extFields"], f"a pull of {topic} with the tag {tag}: {response}"
        found += [(queue, message["offset"]) for message in classic_data.decode(response["body"])]
        if response["code"] == PULL_NOT_FOUND:
            return found
        offset = int(response["extFields"]["nextBeginOffset"])


def search_key(opened: Cluster, instance: str, topic: str, key: str) -> list[Message]:
    result = opened.attempt("message", "query", topic, "--key", key, "--limit", "100", "--instance", instance, "-o", "json")
    assert result.returncode in (0, EXIT_NOT_FOUND), describe(result)
    return list(json.loads(result.stdout)["messages"]) if result.returncode == 0 else []


def compare_with_scan(opened: Cluster, instance: str, client: str, topic: str, least: int) -> None:
    """The scan comes last, because it would load every block into the cache. Precondition: the cluster has format 14."""
    queues = range(len(opened.query("topic", "show", topic, "--instance", instance)["owners"]))
    with classic_data.connect(client) as connection:
        pulled = {tag: [place for queue in queues for place in pull_tag(connection, topic, queue, tag)]
                  for tag in ("rare", "red", "blau-grün", "absent")}
    scan = opened.tail(client, topic, least)

    def places(messages: list[Message]) -> list[tuple[int, int]]:
        return sorted((message["queue"], message["offset"]) for message in messages)
    wanted = {tag: places([message for message in scan if message["tag"] == tag]) for tag in pulled}
    assert any(wanted.values()), "no tag matches"
    assert_kept(wanted, pulled, f"pulls of {topic} by tag equal a scan")
    keys = sorted({key for message in scan for key in message["keys"]})
    searched = [*keys[::-(len(keys) // KEYS_SEARCHED)], "absent"]
    wanted = {key: places([message for message in scan if key in message["keys"]]) for key in searched}
    found = {key: places(search_key(opened, instance, topic, key)) for key in wanted}
    assert_kept(wanted, found, f"searches of {topic} by key equal a scan")


def check(checks: Checks, wanted: Any) -> None:
    compare_with_scan(checks.cluster, INSTANCE, checks.cluster.client(INSTANCE, *wanted["keys"]), TOPIC, MESSAGES)
