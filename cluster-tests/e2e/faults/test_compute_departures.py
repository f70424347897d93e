"""The compute nodes of a replicated cluster are killed below `message tail`, cordoned, and drained."""
import re
import signal

import pytest
from fault_steps import processes_of, send, start
from harness.wait import wait_until


@pytest.fixture
def cluster(new_cluster):
    cluster = start(new_cluster, "--replicated", settings={"linger-min": "1s", "linger-max": "1s"})
    await_listed(cluster, "compute-2", "serving", 2)
    return cluster


def is_listed(cluster, node, state, shards):
    return re.search(rf"(?m)^{node} +{state} +\S+ +{shards} ", cluster.run("compute", "list"))


def await_listed(cluster, *row):
    wait_until(lambda: is_listed(cluster, *row), lambda: cluster.run("compute", "list"))


def test_a_tail_sees_each_message_once(cluster, spawn, folder):
    with (folder / "tail.jsonl").open("w") as output:
        tail = spawn("tail", *cluster.command("message", "tail", "demo", "--from", "earliest", "--count", 60, "-o", "json"),
                     env=cluster.environment(), stdout=output)
    sent = []
    for node in cluster.names("compute"):
        sent += send(cluster, 20)
        wait_until((folder / "tail.jsonl").read_text, tail.output)  # A tail gives up if it reaches no node at its start.
        cluster.kill_node(node)
        wait_until(lambda node=node: node not in cluster.owners(), "the shards do not move")
        cluster.start_node(node)
    sent += send(cluster, 20)
    tail.finish()
    assert sorted(re.findall(r'"messageId": *"([^"]+)"', (folder / "tail.jsonl").read_text())) == sorted(sent)


def test_an_interrupted_tail_succeeds(cluster, spawn):
    send(cluster, 20, "last")
    tail = spawn("tail", *cluster.command("message", "tail", "demo", "--from", -1), env=cluster.environment())
    wait_until(lambda: " last\n" in tail.output(), tail.output)
    assert tail.stop(signal.SIGINT) == 0


def test_a_cordoned_node_keeps_its_shards_and_takes_no_more(cluster):
    cluster.run("compute", "cordon", "compute-1")
    assert is_listed(cluster, "compute-1", "cordoned", 2)
    cluster.expect(0, "^compute-1 +compute +serving ", "cluster", "status")
    cluster.expect(5, "", "compute", "drain", "compute-2")
    cluster.run("compute", "uncordon", "compute-1")
    cluster.run("compute", "drain", "compute-2")


def test_a_drained_node_stays_down_and_returns_cordoned(cluster):
    cluster.expect(4, "", "compute", "drain", "storage-1")
    send(cluster, 20)
    cluster.run("compute", "drain", "compute-2")
    assert is_listed(cluster, "compute-2", "(relaying|drained)", 0)
    cluster.expect(5, "", "compute", "drain", "compute-1")
    send(cluster, 20)
    cluster.await_exit("compute-2", 3)
    await_listed(cluster, "compute-2", "drained", 0)
    assert processes_of(cluster)["compute-2"]["state"] == "held"
    cluster.start_node("compute-2")
    await_listed(cluster, "compute-2", "cordoned", 0)
    cluster.run("compute", "uncordon", "compute-2")
    await_listed(cluster, "compute-2", "serving", 2)
    assert re.search(" standby.ready .* status=OK ", cluster.log("compute-2"))
