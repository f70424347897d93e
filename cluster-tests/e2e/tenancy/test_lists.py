"""The order, the patterns and the figures of lists, also while the instance sleeps and while compute nodes are missing."""
import json
import os
import signal
import urllib.request

import pytest
from harness.wait import wait_until


def quick(test):
    return pytest.mark.short(pytest.mark.merge(test))


@pytest.fixture
def cluster(new_cluster):
    """A paused node must not be declared lost during a test, because after a failover all figures would rightly be known again."""
    cluster = new_cluster()
    cluster.start({"meta.sleep-after": "1s", "meta.silence": "60s"}, "--compute", 2)
    for line in ("topic create orders --queues 4", "topic create order-audit", "topic create Zebra", "group create strict --max-attempts 1",
                 "group create billing", "group create absent", "group reset billing --topic orders --to earliest",
                 "group reset strict --topic orders --to earliest", "message send orders order --count 6",
                 "message receive orders --group billing --count 2 --ack --wait 10s",
                 "message receive orders --group strict --count 1 --invisible 10s --wait 10s"):
        cluster.run(*line.split())
    return cluster


@quick
def test_order_and_patterns(cluster):
    for line in "user create shop", "user create bank", "instance create archive --shards 1 --replicas 1":
        cluster.run(*line.split())
    assert [row["topic"] for row in cluster.query("topic", "list")] == ["Zebra", "demo", "order-audit", "orders"]
    assert [row["topic"] for row in cluster.query("topic", "list", "order*")] == ["order-audit", "orders"]
    assert cluster.query("group", "list", "x?") == []
    assert [row["accessKey"] for row in cluster.query("user", "list", "[bs][ah]??")] == ["bank", "shop"]
    assert [row["instance"] for row in cluster.query("instance", "list")] == ["archive", "default"]
    assert [row["instance"] for row in cluster.query("instance", "list", "a*")] == ["archive"]


@quick
def test_figures(cluster):
    assert [(row["messages"], row["groupCount"], min(row["storedBytes"], row["sendRate"], row["receiveRate"]) > 0)
            for row in cluster.query("topic", "list", "order*")] == [(0, 0, False), (6, 2, True)]
    groups, topic = cluster.query("group", "list", "[ab]*"), cluster.query("topic", "show", "orders")
    assert [(row["lag"], row["lagMs"] > 0, row["receiveRate"] > 0) for row in groups] == [(0, False, False), (4, True, True)]
    assert cluster.query("group", "show", "billing")["lag"] == 4
    assert sum(queue["maxOffset"] for queue in topic["owners"]) == 6
    assert [(row["group"], row["lag"]) for row in topic["groups"]] == [("billing", 4), ("strict", 6)]
    cluster.expect(0, "^TOPIC +TYPE +QUEUES +PERMISSION +SENT/S +RECEIVED/S +SIZE +MESSAGES$", "topic", "list")
    cluster.expect(0, r"^billing +concurrent +17 +ladder +4 +\d+m?s$", "group", "list")
    assert ["messages" in row for row in cluster.query("topic", "list", "--settings")] == [False] * 4


@pytest.mark.slow
def test_dead_letters(cluster):
    def figures():
        cluster.attempt("message", "receive", "orders", "--group", "strict", "--ack", "--wait", "300ms")
        return [(row["deadLetters"], row["lag"]) for row in cluster.query("group", "list", "strict")]
    wait_until(lambda: figures() == [(1, 0)], figures)


@quick
def test_silent_node_leaves_rates_unknown(cluster, cleanup):
    os.kill(cluster.pid("compute-2"), signal.SIGSTOP)
    cleanup.callback(os.kill, cluster.pid("compute-2"), signal.SIGCONT)
    done = cluster.attempt("topic", "list", "--timeout", "4s", "-o", "json")
    assert done.returncode == 0 and "unknown, because compute-2" in done.stderr
    assert [row["sendRate"] for row in json.loads(done.stdout)][3:] == [None]
    with urllib.request.urlopen(f"http://{cluster.address('meta-1', 'http')}/api/v1/instances/default/overview") as page:
        overview = json.load(page)
    assert (overview["topics"], overview["sendRate"]) == (4, None)


@quick
def test_lists_let_an_instance_sleep(cluster):
    def lists_and_sleeps():
        cluster.run("group", "list")
        cluster.run("topic", "list")
        return cluster.query("instance", "show", "default")["state"] == "asleep"

    cluster.run("instance", "update", "default", "--mode", "cumulative")
    wait_until(lists_and_sleeps, "the lists keep the instance awake")
    wait_until(lambda: all(shard["state"] == "idle" for shard in cluster.query("shard", "list")), "a shard keeps its owner")
    wakes = cluster.log("meta-1").count("instance.wakes")
    group, topic = cluster.query("group", "list", "billing")[0], cluster.query("topic", "show", "orders")
    assert (group["lag"], group["deadLetters"]) == (4, None) and group["lagMs"] > 0
    assert (topic["messages"], topic["owners"][0]["maxOffset"], topic["groups"][0]["lag"]) == (None, None, 4)
    assert lists_and_sleeps() and cluster.log("meta-1").count("instance.wakes") == wakes
    for node in cluster.names("compute"):
        cluster.kill_node(node)
    lags = [row["lag"] for row in cluster.query("group", "list")]
    assert len(lags) >= 3 and set(lags) == {None}, "only a compute node can tell the lag"
