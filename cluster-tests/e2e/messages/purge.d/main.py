"""The checks of cluster-tests/e2e/messages/purge.      main.py TIDECTL CLIENT-ADDRESS"""

import json
import os
import subprocess
import sys
from typing import Any

from check import check, summarize
from classic import wire

UPDATE_TOPIC, TOPIC_CONFIG = 17, 351
NO_PERMISSION, INVALID = 16, 29


def run(words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.argv[1], *words.split(), "--timeout", "60s"], capture_output=True, text=True, check=False)


def query(words: str) -> Any:
    done = run(f"{words} -o json")
    if done.returncode != 0:
        raise RuntimeError(f"{words}: {done.stdout}{done.stderr}")
    return json.loads(done.stdout)


def says(name: str, words: str, code: int, text: str) -> None:
    done = run(words)
    check(done.returncode == code and text in done.stdout + done.stderr, name, done)


def lag() -> int:
    return int(query("group show readers")["lag"])


def purge() -> None:
    query("topic create clicks --type mixed")
    query("group create readers")
    query("message send clicks held")
    says("a message is in flight", "message receive clicks --group readers --count 1 --invisible 10m", 0, "held")
    old = query("message send clicks old --key old --count 20")["receipts"][0]["messageId"]
    query("message send clicks later --delay 1h")
    query("message send clicks open --leave-open --instance default")

    says("a purge needs confirmation", "topic purge clicks", 2, "removes 21 messages")
    says("also with a time", "topic purge clicks --before -1h", 2, "removes 0 messages")
    says("a time in the future is refused", "topic purge clicks --yes --before 2999-01-01T00:00:00Z", 2, "in the future")
    says("so is an offset", "topic purge clicks --yes --before 17", 2, "invalid value")
    says("and an unknown topic", "topic purge nothing --yes", 4, "no topic nothing")
    says("a dry run says when the space returns", "topic purge clicks --dry-run", 0, "retention of 72 h")
    check(lag() == 21 and "topic_purge" not in run("audit list").stdout, "none of these has changed anything")

    done = query("topic purge clicks --yes")
    counts = [done[name] for name in ("removed", "newer", "sparedDeliveries", "sparedDelayed", "sparedTransactions")]
    check(counts == [21, 0, 1, 1, 1], "a purge says what it has removed and spared", done)
    says("it is audited", "audit list", 0, f"before={done['before']}")
    query("message send clicks new")
    query("dev kill compute-2")
    again = query(f"topic purge clicks --yes --before {done['before']}")
    check((again["removed"], again["newer"]) == (0, 1), "repeated after a failover, it removes no later message", again)
    check(lag() == 2, "the lag is the spared delivery and the new message")
    says("a search finds no removed message", "message query clicks --key old", 4, "no message")
    says("nor does a lookup by id", f"message show {old}", 4, "no message")
    says("the group goes on with the new message", "message receive clicks --group readers --count 1 --ack", 0, "new")
    query("group reset readers --to earliest")
    check(lag() == 1, "a reset drops the spared delivery, and brings no removed message back")


def reserve_time() -> None:
    with wire.Connection(sys.argv[2], ("boss", query("user create boss --admin")["secretKey"])) as connection:

        def sets(name: str, attribute: str, code: int, shown: str | None) -> None:
            answer = connection.call(UPDATE_TOPIC, topic="brief", readQueueNums=2, writeQueueNums=2, perm=6, attributes=attribute)
            attributes = json.loads(connection.call(TOPIC_CONFIG, topic="brief")["body"])["attributes"]
            check((answer["code"], attributes.get("reserve.time")) == (code, shown), name, (answer, attributes))

        sets("an admin creates a topic with a retention", "+reserve.time=5", 0, "5")
        sets("and may repeat that", "+reserve.time=5", 0, "5")
        sets("an update without the attribute keeps it", "", 0, "5")
        sets("the admin may raise it", "+reserve.time=6", 0, "6")
        sets("but may not shorten it", "+reserve.time=1", NO_PERMISSION, "6")
        for wrong in "73", "0", "-2", "soon", "5124095576031":
            sets(f"{wrong} hours are refused", f"+reserve.time={wrong}", INVALID, "6")
        sets("it may clear the retention", "-reserve.time", 0, None)
        sets("but may not set a first one", "+reserve.time=1", NO_PERMISSION, None)
        query("acl grant boss --topic brief --actions get,update,delete")
        sets("with the right delete it may", "+reserve.time=1", 0, "1")
        check(query("topic show brief")["retentionMs"] == 3600000, "tidectl shows the same retention")
        sets("-1 clears it", "+reserve.time=-1", 0, None)


def new_group() -> None:
    query("topic create tried --queues 2")
    query("message send tried test")
    query("topic purge tried --yes")
    query("message send tried real --count 8")
    done = run("message receive tried --group fresh --count 8 --ack")
    check(done.stdout.count("real") == 8, "a new group gets all that a new topic got after its purge", done)


def mirrored() -> None:
    folder = os.environ["TIDEMQ_DIR"]
    voter = next(node["rpc"] for node in query("dev status")["nodes"] if node["role"] == "meta")
    sides = f"--instance copy --from-meta {voter} --from-keys {folder}/operator --from-instance default"
    query("instance create copy --replicas 1")
    run("message receive tried --group stuck --count 1 --invisible 10m")
    query("topic purge tried --yes")
    query("topic create views --queues 1")
    query("message send views seen --count 5")
    run("message receive views --group viewers --count 2 --ack")
    run("message receive views --group viewers --count 1 --invisible 10m")
    says("a delivery that was spared before the copy is a gap", f"mirror run {sides} --until-caught-up", 5, "before the copy began")
    before = query("topic purge views --yes")["before"]
    done = query(f"topic purge views --yes --instance copy --before {before}")
    check((done["removed"], done["newer"]) == (2, 3), "a copy keeps the delivery that the source has spared", done)
    says("the status names that gap", f"mirror status {sides}", 0, "before the copy began")
    says("and it stops a planned switch", f"mirror switch tried {sides} -o json", 5, "group_retries")
    query(f"mirror switch views {sides} --force --yes")
    check(query("topic purge views --yes --instance copy")["removed"] == 3, "after the switch, a purge removes everything")


reserve_time()
purge()
new_group()
mirrored()
sys.exit(summarize())
