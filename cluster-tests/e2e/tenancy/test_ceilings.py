"""Health names a load that scaling cannot relieve, and a refusal at the storage limit names the purged bytes."""
import os
import re
import subprocess
import urllib.request

from classic import wire
from harness.cluster import TIDECTL
from harness.wait import wait_until

REPORT_SECONDS = 45
SMALL_NODES = {"meta.node-tps": 50}


def start_load(cluster, cleanup, topic, *flags):
    """Sends four times what a node carries, until the test ends."""
    words = ["message", "send", topic, "x", "--count", "100000", "--rate", "200", "--timeout", "170s", *flags]
    load = subprocess.Popen([TIDECTL, *words], env=cluster.environment(), stdout=subprocess.DEVNULL)
    cleanup.callback(load.wait)
    cleanup.callback(load.kill)


def await_finding(cluster, name):
    return wait_until(lambda: cluster.findings(name), cluster.findings, REPORT_SECONDS)[0]


def test_max_compute_is_named(new_cluster, cleanup):
    cluster = new_cluster()
    cluster.start(SMALL_NODES, "--elastic", "--max-compute", 2)
    start_load(cluster, cleanup, "demo")
    assert "max-compute" in await_finding(cluster, "compute.too_few")["problem"]
    with urllib.request.urlopen(f"http://{cluster.nodes()['meta-1']['http']}/metrics") as answer:
        assert re.search(rb"(?m)^tidemq_meta_compute_missing [1-9]", answer.read())


def test_dedicated_instance_without_a_node_is_named(new_cluster):
    cluster = new_cluster()
    cluster.start({})
    cluster.run("instance", "create", "shop", "--mode", "dedicated", "--reserved", 1000)
    assert await_finding(cluster, "compute.too_few")["subject"] == "shop"


def test_single_queue_is_named(new_cluster, cleanup):
    cluster = new_cluster()
    cluster.start(SMALL_NODES)
    cluster.run("topic", "create", "narrow", "--queues", 1)
    start_load(cluster, cleanup, "narrow")
    problem = await_finding(cluster, "topic.cannot_grow")["problem"]
    assert "Topic narrow" in problem and "shard default-s" in problem and "one queue" in problem


def test_hot_message_group_is_named(new_cluster, cleanup):
    cluster = new_cluster()
    cluster.start({"meta.node-tps": 400})  # An ordered message counts five times.
    cluster.run("topic", "create", "ordered", "--type", "fifo")
    start_load(cluster, cleanup, "ordered", "--message-group", "only")
    problem = await_finding(cluster, "shard.overloaded")["problem"]
    assert "topic ordered" in problem and "Shard default-s" in problem


def test_connections_add_a_node(new_cluster, cleanup):
    cluster = new_cluster()
    cluster.start({"connection-limit": 40}, "--elastic", "--max-compute", 4)
    for _ in range(32):
        cleanup.enter_context(cluster.connect()).call(wire.ROUTE, topic="demo")
    wait_until(lambda: cluster.query("compute", "capacity")["nodes"] == 2, lambda: cluster.query("compute", "capacity"))
    capacity = cluster.query("compute", "capacity")
    assert capacity["decidedBy"] == "connection-limit"
    assert "connection-limit" in capacity["history"][-1]["reason"]


def test_refusal_names_purged_bytes(new_cluster, folder):
    """One old message of another topic keeps the purged ones on disk, so those beyond one limit count."""
    cluster = new_cluster()
    cluster.start({})
    cluster.run("topic", "create", "junk", "--queues", 4)
    cluster.run("message", "send", "demo", "old", "--count", 32)
    (folder / "body").write_bytes(os.urandom(256 << 10))
    cluster.run("message", "send", "junk", "--file", folder / "body", "--count", 24)
    cluster.run("topic", "purge", "junk", "--yes")
    cluster.run("instance", "update", "default", "--max-storage", "1MiB")

    def grpc_refusal():
        return cluster.attempt("message", "send", "demo", "x").stderr

    wait_until(lambda: "KiB count" in grpc_refusal(), grpc_refusal)
    with cluster.connect() as connection:
        classic_refusal = connection.call(wire.SEND, b"x", producerGroup="p", topic="demo", defaultTopic="TBW102", defaultTopicQueueNums=4,
                                          queueId=0, sysFlag=0, bornTimestamp=1, flag=0, properties="")["remark"]
    for text in grpc_refusal(), classic_refusal, await_finding(cluster, "instance.full")["problem"]:
        assert "KiB are purged" in text and "older messages in the same shards keep them" in text
