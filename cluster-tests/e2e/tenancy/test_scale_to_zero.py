"""Clients and an operator use instances that sleep. The full run also measures the memory of such an instance."""
import re
import time

import pytest
from harness import clients
from harness.wait import wait_until
from tenant_tools import add_tenant

SEND = ("message", "send", "orders", "hello", "--client")


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"meta.sleep-after": "400ms", "meta.bill-speed": 1200, "log-level": "warn"}, "--storage", 3, "--compute", 2)
    cluster.run("instance", "create", "always", "--shards", 1)
    cluster.run("instance", "update", "default", "--mode", "cumulative")
    return cluster


def await_sleep(cluster):
    def awake():
        return [shard for shard in cluster.query("shard", "list") if not shard["shard"].startswith("always-") and not (
            shard["state"] == "idle" and shard["desired"] == "-" and all(segment["state"] == "sealed" for segment in shard["segments"]))]
    wait_until(lambda: not awake(), awake)


def add_sleepers(cluster, count):
    """Returns the clients' files of the instances t0, t1 and so on. Each is woken once more, to close the hour in which it was used."""
    def is_billed_for_storage_only():
        usage = cluster.report("bill", "show", "--hour", "last", "--instance", f"t{count - 1}").get("usage")
        return usage and usage["sent"] == 0 and usage["storedBytes"] > 0

    files = [add_tenant(cluster, f"t{number}", "--mode", "cumulative", "--shards", 4) for number in range(count)]
    for file in files:
        cluster.run(*SEND, file)
    await_sleep(cluster)
    wait_until(is_billed_for_storage_only, "the hours of a sleeping instance do not close")
    await_sleep(cluster)
    return files


@pytest.mark.short
@pytest.mark.timed
@pytest.mark.setup("test")
def test_official_client_wakes_an_instance_and_an_operator_does_not(cluster, spawn, slack, is_full):
    said = spawn("client", "node", clients.BUILT / "node/sleep.js", cluster.folder / "client.json", cluster.programs / "tidectl",
                 9 if is_full else 1, env=cluster.environment() | clients.node_environment()).finish()
    assert {"a producer stays connected", "a poll that does not wait gets a message", "a receipt outlasts the sleep",
            "a push consumer gets all", "and keeps it awake"} <= set(said.splitlines()), said
    assert int(re.search(r"(?m)^wake_ms=(\d+)", said)[1]) <= 500 * slack
    await_sleep(cluster)
    wakes = cluster.log("meta-1").count("instance.wakes instance=1 reason=request")
    cluster.expect(0, "demo", "topic", "show", "demo")
    cluster.expect(0, "push", "group", "show", "push")
    cluster.expect(0, "127.0.0.1", "instance", "endpoints", "default")
    cluster.expect(0, "compute-2", "cluster", "status")
    assert cluster.log("meta-1").count("instance.wakes instance=1 reason=request") == wakes >= 4
    wait_until(lambda: cluster.query("bill", "verify")["compared"] >= 2, "no hours close")
    assert cluster.query("bill", "verify")["differences"] == []


@pytest.mark.short
def test_all_sleep_but_the_unlimited_instance(cluster, is_full):
    add_sleepers(cluster, 100 if is_full else 4)
    wait_until(lambda: [row["instance"] for row in cluster.query("instance", "list") if row["state"] != "asleep"] == ["always"],
               lambda: cluster.run("instance", "list"))
    cluster.expect(0, "t2 woken", "instance", "wake", "t2")
    cluster.expect(0, "deleted", "instance", "delete", "t3", "--yes")


@pytest.mark.short
def test_instance_wakes_on_the_node_that_is_left(cluster):
    client, = add_sleepers(cluster, 1)
    cluster.expect(0, ".", "compute", "drain", "compute-2")
    cluster.expect(0, "sent 1", *SEND, client)


@pytest.mark.short
def test_calls_wait_for_the_metadata_node(cluster, spawn):
    reader, writer = add_sleepers(cluster, 2)
    cluster.kill_node("meta-1")
    tail = ("message", "tail", "orders", "--client", reader, "--from", "earliest", "--wait", "1ms")
    cluster.expect(3, "could not be read to the end|cannot be reached", *tail, "--timeout", "500ms")
    tailing = spawn("tail", *cluster.command(*tail), env=cluster.environment())
    sending = spawn("send", *cluster.command(*SEND, writer), env=cluster.environment())
    cluster.start_node("meta-1")
    assert "sent 1" in sending.finish() and "hello" in tailing.finish()


@pytest.mark.slow
@pytest.mark.alone
def test_memory_of_a_sleeping_instance(cluster):
    """The restarted nodes know all rows, and have served nothing. The first 50 instances allocate what a node needs only once."""
    files, memory = add_sleepers(cluster, 100), []
    for node in cluster.names("compute"):
        cluster.kill_node(node)
        cluster.start_node(node)
    for half in files[:50], files[50:]:
        for file in half:
            cluster.run(*SEND, file)
        time.sleep(10)  # The bill wakes each instance once more, and no command shows when its memory has been released.
        await_sleep(cluster)
        memory.append(cluster.metric_sum("compute", "tidemq_env_memory_bytes"))
    assert memory[0] > 0 and (memory[1] - memory[0]) / 50 < 1000
