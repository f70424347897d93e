"""Storage nodes are added, drained, replaced and lost under traffic, until none of the first three is left."""
import json
import shutil

import pytest
from harness.wait import wait_until

pytestmark = pytest.mark.setup("test")


@pytest.fixture
def cluster(new_cluster):
    """It has sealed segments, also of the instance `one`, which has one replica. one.json in its folder is a client of `one`."""
    cluster = new_cluster()
    cluster.start({"meta.rebalance-slack": "4KiB"}, "--replicated")
    cluster.run("instance", "create", "one", "--replicas", 1, "--shards", 9)
    cluster.run("topic", "create", "t", "--instance", "one")
    cluster.run("group", "create", "g", "--instance", "one")
    keys = {"accessKey": "app", "secretKey": cluster.query("user", "create", "app", "--instance", "one")["secretKey"]}
    (cluster.folder / "one.json").write_text(json.dumps(json.loads((cluster.folder / "client.json").read_text()) | keys))
    cluster.run("message", "send", "demo", "--count", 400, "--size", 2000)
    wait_until(lambda: cluster.succeeds("message", "send", "t", "--count", 100, "--client", cluster.folder / "one.json"), "sends fail")
    for node in cluster.names("compute"):
        cluster.kill_node(node)
        cluster.start_node(node)
    wait_until(lambda: cluster.run("shard", "list", "-o", "json").count("sealed") >= 2, "the new owners seal no segments")
    return cluster


def listed(cluster, name):
    return next(node for node in cluster.query("storage", "list", "--all") if node["node"] == name)


def lose(cluster, node):
    cluster.kill_node(node)
    shutil.rmtree(cluster.folder / node / "data")
    wait_until(lambda: listed(cluster, node)["state"] == "lost", f"{node} is not missed")


def assert_receives(cluster, count, *words):
    messages = cluster.query("message", "receive", *words, "--count", count, "--ack", "--wait", "20s")["messages"]
    assert len({message["messageId"] for message in messages}) == count


def add_a_fourth_node(cluster):
    cluster.expect(5, "keeps 3 copies.*add one first", "storage", "drain", "storage-1")
    cluster.expect(5, "storage drain storage-1", "storage", "remove", "storage-1")
    cluster.expect(2, "not a storage node", "storage", "replace", "storage-1", "compute-1")
    cluster.expect(0, "rebalance off", "storage", "rebalance", "--off")
    cluster.expect(4, "is serving yet", "storage", "join", "storage-4", "--timeout", "2s")
    cluster.run("dev", "add", "storage")
    cluster.expect(0, "storage-4 serves", "storage", "join", "storage-4")
    cluster.expect(2, "does not replace itself", "storage", "replace", "storage-4", "storage-4")
    cluster.expect(0, "would be drained", "storage", "drain", "storage-1", "--dry-run")
    cluster.expect(0, "would be replaced", "storage", "replace", "storage-1", "storage-4", "--dry-run")
    assert listed(cluster, "storage-1")["state"] == "serving" and cluster.query("cluster", "status")["storageBytesMoved"] == 0
    cluster.expect(0, "no more segments need to move", "storage", "rebalance")
    assert listed(cluster, "storage-4")["state"] == "serving" and listed(cluster, "storage-4")["segments"] > 0


def replace_living_nodes(cluster):
    cluster.expect(0, "storage-1 drained", "storage", "drain", "storage-1")
    cluster.expect(5, "name the old node first", "storage", "replace", "storage-4", "storage-1")
    cluster.expect(0, "storage-1 stays", "storage", "undrain", "storage-1")
    cluster.expect(0, '"state": "removed"', "storage", "replace", "storage-1", "storage-4", "-o", "json")
    cluster.expect(5, "was removed", "storage", "undrain", "storage-1")
    cluster.run("dev", "add", "storage")
    cluster.expect(0, "storage-2 replaced", "storage", "replace", "storage-2", "storage-5")
    assert cluster.query("cluster", "status")["storageBytesMoved"] > 0
    assert_receives(cluster, 100, "t", "--group", "g", "--client", cluster.folder / "one.json")


def replace_a_lost_node(cluster):
    lose(cluster, "storage-3")
    wait_until(lambda: cluster.metric_sum("meta", "tidemq_meta_segments_short") > 0, "no segment is short of a copy")
    cluster.expect(5, "is down", "storage", "replace", "storage-4", "storage-3")
    cluster.run("dev", "add", "storage")
    cluster.expect(5, "on no other serving node", "storage", "replace", "storage-3", "storage-6")
    cluster.expect(0, "would be lost with storage-3", "storage", "remove", "storage-3", "--dry-run")
    cluster.run("instance", "delete", "one", "--yes")
    cluster.expect(0, "storage-3 replaced", "storage", "replace", "storage-3", "storage-6")


def remove_a_lost_node(cluster):
    lose(cluster, "storage-4")
    cluster.expect(0, "lack a replica", "storage", "remove", "storage-4")
    assert cluster.query("cluster", "status")["repairing"] > 0
    cluster.run("dev", "add", "storage")
    wait_until(lambda: cluster.report("cluster", "status").get("repairing") == 0, "the new node does not get the segments", 120)


def test_every_message_outlives_the_first_storage_nodes(cluster, spawn):
    add_a_fourth_node(cluster)
    sender = spawn("sender", *cluster.command("message", "send", "demo", "--count", 600, "--rate", 40), env=cluster.environment())
    replace_living_nodes(cluster)
    replace_a_lost_node(cluster)
    remove_a_lost_node(cluster)
    assert "sent 600, failed 0" in sender.finish()
    cluster.kill_node("storage-5")  # Only the two newest nodes are left.
    cluster.kill_node("storage-7")
    cluster.start_node("storage-7")
    assert_receives(cluster, 1000, "demo", "--group", "demo-group")
