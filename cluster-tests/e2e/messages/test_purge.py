"""`tidectl topic purge`, and the attribute reserve.time, with which a classic admin sets a topic's retention."""
import json

import pytest
from classic import wire
from message_commands import AS_OPERATOR, create

pytestmark = [pytest.mark.short, pytest.mark.merge]
UPDATE_TOPIC, TOPIC_CONFIG = 17, 351
NO_PERMISSION, INVALID = 16, 29


def lag(cluster):
    return cluster.query("group", "show", "readers")["lag"]


def hold_one(cluster, topic, group):
    return cluster.run("message", "receive", topic, "--group", group, "--count", 1, "--invisible", "10m", "--wait", "60s")


@pytest.fixture
def old_id(cluster):
    """Gives the topic `clicks` a delivery in flight, 20 ready messages, a delayed one and an open transaction. Returns a ready one's id."""
    create(cluster, "clicks", "--type", "mixed")
    cluster.run("group", "create", "readers")
    cluster.run("message", "send", "clicks", "held")
    assert "held" in hold_one(cluster, "clicks", "readers")
    receipts = cluster.query("message", "send", "clicks", "old", "--key", "old", "--count", 20)["receipts"]
    cluster.run("message", "send", "clicks", "later", "--delay", "1h")
    cluster.run("message", "send", "clicks", "open", "--leave-open", *AS_OPERATOR)
    return receipts[0]["messageId"]


@pytest.mark.usefixtures("old_id")
def test_refusals_and_dry_runs_change_nothing(cluster):
    cluster.expect(2, "removes 21 messages", "topic", "purge", "clicks")
    cluster.expect(2, "removes 0 messages", "topic", "purge", "clicks", "--before", "-1h")
    cluster.expect(2, "in the future", "topic", "purge", "clicks", "--yes", "--before", "2999-01-01T00:00:00Z")
    cluster.expect(2, "invalid value", "topic", "purge", "clicks", "--yes", "--before", 17)
    cluster.expect(4, "no topic nothing", "topic", "purge", "nothing", "--yes")
    cluster.expect(0, "retention of 72 h", "topic", "purge", "clicks", "--dry-run")
    assert lag(cluster) == 21
    assert "topic_purge" not in cluster.run("audit", "list")


def test_what_is_removed_and_spared(cluster, old_id):
    done = cluster.query("topic", "purge", "clicks", "--yes")
    assert [done[name] for name in ("removed", "newer", "sparedDeliveries", "sparedDelayed", "sparedTransactions")] == [21, 0, 1, 1, 1]
    assert f"before={done['before']}" in cluster.run("audit", "list")
    cluster.run("message", "send", "clicks", "new")
    cluster.kill_node("compute-2")
    again = cluster.query("topic", "purge", "clicks", "--yes", "--before", done["before"])
    assert (again["removed"], again["newer"]) == (0, 1)
    assert lag(cluster) == 2, "The lag is the spared delivery and the new message."
    cluster.expect(4, "no message", "message", "query", "clicks", "--key", "old")
    cluster.expect(4, "no message", "message", "show", old_id)
    cluster.expect(0, "new", "message", "receive", "clicks", "--group", "readers", "--count", 1, "--ack", "--wait", "60s")
    cluster.run("group", "reset", "readers", "--to", "earliest")
    assert lag(cluster) == 1, "A reset drops the spared delivery, and brings no removed message back."


def test_a_new_group_reads_all_queues_after_a_purge(cluster):
    cluster.run("message", "send", create(cluster, "tried", "--queues", 2), "test")
    cluster.run("topic", "purge", "tried", "--yes")
    cluster.run("message", "send", "tried", "real", "--count", 8)
    assert cluster.run("message", "receive", "tried", "--group", "fresh", "--count", 8, "--ack", "--wait", "60s").count("real") == 8


def test_spared_deliveries_in_a_mirror(cluster):
    """One that was spared before the copy began is a gap. The copy keeps one that is spared later, until the switch."""
    sides = ("--instance", "copy", "--from-meta", cluster.address("meta-1", "rpc"), "--from-keys", cluster.folder / "operator",
             "--from-instance", "default")
    cluster.run("instance", "create", "copy", "--replicas", 1)
    cluster.run("message", "send", create(cluster, "tried", "--queues", 2), "real", "--count", 8)
    hold_one(cluster, "tried", "stuck")
    cluster.run("topic", "purge", "tried", "--yes")
    cluster.run("message", "send", create(cluster, "views", "--queues", 1), "seen", "--count", 5)
    cluster.run("message", "receive", "views", "--group", "viewers", "--count", 2, "--ack", "--wait", "60s")
    hold_one(cluster, "views", "viewers")
    cluster.expect(5, "before the copy began", "mirror", "run", *sides, "--until-caught-up")
    before = cluster.query("topic", "purge", "views", "--yes")["before"]
    done = cluster.query("topic", "purge", "views", "--yes", "--instance", "copy", "--before", before)
    assert (done["removed"], done["newer"]) == (2, 3)
    cluster.expect(0, "before the copy began", "mirror", "status", *sides)
    cluster.expect(5, "group_retries", "mirror", "switch", "tried", *sides, "-o", "json")
    cluster.query("mirror", "switch", "views", *sides, "--force", "--yes")
    assert cluster.query("topic", "purge", "views", "--yes", "--instance", "copy")["removed"] == 3


def test_a_shorter_reserve_time_needs_the_right_to_delete(cluster):
    with wire.Connection(cluster.address(), cluster.add_user("boss", "--admin")) as connection:
        def update(attribute):
            """Returns the response's code, and the hours that the topic has afterwards."""
            answer = connection.call(UPDATE_TOPIC, topic="brief", readQueueNums=2, writeQueueNums=2, perm=6, attributes=attribute)
            return answer["code"], json.loads(connection.call(TOPIC_CONFIG, topic="brief")["body"])["attributes"].get("reserve.time")

        assert [update(attribute) for attribute in ("+reserve.time=5", "+reserve.time=5", "")] == [(0, "5")] * 3
        assert update("+reserve.time=6") == (0, "6")
        assert update("+reserve.time=1") == (NO_PERMISSION, "6")
        for hours in ("73", "0", "-2", "soon", "5124095576031"):
            assert update(f"+reserve.time={hours}") == (INVALID, "6")
        assert update("-reserve.time") == (0, None)
        assert update("+reserve.time=1") == (NO_PERMISSION, None)
        cluster.run("acl", "grant", "boss", "--topic", "brief", "--actions", "get,update,delete")
        assert update("+reserve.time=1") == (0, "1")
        assert cluster.query("topic", "show", "brief")["retentionMs"] == 3_600_000
        assert update("+reserve.time=-1") == (0, None)
