"""`tidectl storage scrub` finds damaged blocks and repairs them from other replicas. A block that no node has is an error."""
import json
import re

import pytest
from harness import processes
from harness.wait import wait_until

pytestmark = pytest.mark.setup("test")
BODY = "Zq7Lx0Vb3Nw8Kd5Ry2Hc9Tm4"  # It does not compress, so it can be found in the journal.


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({}, "--replicated")
    cluster.run("message", "send", "demo", BODY)
    cluster.run("message", "send", "demo", "--count", 51)
    wait_until(lambda: len({metric(cluster, node, "live_blocks_count") for node in cluster.names("storage")}) == 1, "the replicas differ")
    return cluster


def metric(cluster, node, name):
    return cluster.metrics(node)[f"tidemq_storage_{name}"]


def scrub(cluster, status, *words):
    """Returns the numbers of bad, repaired and lost blocks."""
    done = cluster.attempt("storage", "scrub", *words, "-o", "json")
    processes.assert_ends(done, status)
    return [sum(node[field] for node in json.loads(done.stdout)["nodes"]) for field in ("badBlocks", "mendedBlocks", "lostBlocks")]


def rot(cluster, node):
    """Changes one byte of each copy of BODY in the node's journal."""
    for volume in (cluster.folder / node / "data/journal").glob("*.vol"):
        for offset in re.findall(r"(?m)^\d+", processes.attempt("grep", "-obUaF", BODY, volume).stdout):
            processes.run("dd", f"of={volume}", "bs=1", f"seek={offset}", "conv=notrunc,fsync", input="?")


def receive_all(cluster):
    assert cluster.query("message", "receive", "demo", "--group", "demo-group", "--count", 52, "--wait", "20s", "--ack")["received"] == 52


def test_a_clean_cluster_has_no_bad_block(cluster):
    assert scrub(cluster, 0, "--all") == [0, 0, 0]
    assert sum(node["checkedBytes"] for node in cluster.query("storage", "scrub", "--all")["nodes"]) > 1000


def test_bad_arguments_and_risky_damage_are_refused(cluster):
    for status, words in ((2, ""), (2, "storage-1 --all"), (2, "--all --inject --yes"), (4, "storage-9"),
                          (0, "storage-1 --inject --dry-run"), (2, "storage-1 --inject")):
        cluster.expect(status, "", "storage", "scrub", *words.split())
    cluster.kill_node("storage-2")
    cluster.expect(5, "", "storage", "scrub", "storage-1", "--inject", "--yes")
    cluster.expect(3, "storage-2", "storage", "scrub", "storage-2", "--timeout", "1s")
    assert "scrub.injected" not in cluster.log("storage-1")


def test_injected_damage_is_repaired_and_counted(cluster):
    assert scrub(cluster, 0, "storage-1", "--inject", "--yes") == [1, 1, 0]
    assert metric(cluster, "storage-1", "scrub_mended_blocks_total") == 1
    assert scrub(cluster, 0, "--all") == [0, 0, 0]
    receive_all(cluster)


def test_the_repair_of_a_rotten_block_outlasts_a_restart(cluster):
    rot(cluster, "storage-2")
    assert scrub(cluster, 0, "--all") == [1, 1, 0]
    wait_until(lambda: metric(cluster, "storage-2", "volumes_switched_total") >= 2, "the journal stays in the damaged volume")
    ended = metric(cluster, "storage-2", "scrub_ended_timestamp_seconds")
    cluster.kill_node("storage-2")
    cluster.start_node("storage-2")
    wait_until(lambda: metric(cluster, "storage-2", "scrub_ended_timestamp_seconds") == ended > 0, "the node forgets its last scrub")
    assert scrub(cluster, 0, "--all") == [0, 0, 0] and " ERROR " not in cluster.log("storage-2")
    receive_all(cluster)


def test_a_block_that_no_node_has_holds_up_a_drain_until_it_is_given_up(cluster):
    receive_all(cluster)  # No shard misses a message that is acknowledged.
    for node in cluster.names("storage"):
        rot(cluster, node)
    assert scrub(cluster, 9, "storage-3") == [1, 0, 1] and "ERROR scrub.lost" in cluster.log("storage-3")
    cluster.run("dev", "add", "storage")
    refusal = cluster.expect(5, "tidectl shard accept-loss default-s. --dry-run", "storage", "drain", "storage-3")
    accept = ("shard", "accept-loss", re.search(r"default-s\d", refusal)[0])
    cluster.expect(9, f"tidectl {' '.join(accept)} --dry-run", "cluster", "health")
    cluster.expect(0, "1 entries are on no replica", *accept, "--dry-run")
    cluster.expect(2, ".", *accept)
    cluster.expect(0, "accepted", *accept, "--yes")
    cluster.expect(0, "drained", "storage", "drain", "storage-3")
    cluster.expect(5, "nothing to accept", *accept, "--yes")
