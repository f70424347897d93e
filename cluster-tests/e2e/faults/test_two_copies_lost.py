"""A shard that cannot prove its log complete waits until an operator accepts the loss, and then serves all that is left."""
import re

import pytest
from fault_steps import SHORT_TRY, compute_logs, receive, retry, send, start
from harness.wait import wait_until

SHARDS = [f"default-s{number}" for number in range(4)]
ACCEPT = ("shard", "accept-loss")


@pytest.fixture
def cluster(new_cluster):
    """Only a leader can confirm that an entry is lost. With the short election timeout of loopback, a busy machine often has none."""
    return start(new_cluster, "--replicated", settings={"meta.election-timeout": "1s"})


def shards_in(cluster, state):
    return [shard for shard in SHARDS if cluster.report(*ACCEPT, shard, "--dry-run", *SHORT_TRY).get("state") == state]


def restart(cluster, role, *flags, meanwhile=lambda node: None):
    for node in cluster.names(role):
        cluster.kill_node(node)
        meanwhile(node)
    for node in cluster.names(role):
        cluster.run("dev", "start", node, *flags)


def test_two_storage_nodes_are_lost_with_the_owners(cluster):
    sent = send(cluster, 200)
    cluster.expect(5, "nothing to accept", *ACCEPT, SHARDS[0], "--yes")
    for node in ("storage-1", "storage-2"):
        cluster.kill_node(node)
    restart(cluster, "compute", "--no-wait")
    wait_until(lambda: shards_in(cluster, "waits") == SHARDS, "not every shard waits for the nodes that are down")
    cluster.expect(5, "are down and may have all the missing data: storage-[12], storage-[12]", *ACCEPT, SHARDS[0], "--yes")
    for node in ("storage-1", "storage-2"):
        retry(cluster, "storage", "remove", node)
    wait_until(lambda: shards_in(cluster, "lost") == SHARDS, "not every shard reports a loss")
    assert re.search("data.suspect.*tidectl shard accept-loss", compute_logs(cluster))
    for _ in range(2):
        cluster.run("dev", "add", "storage")
    for shard in SHARDS:
        cluster.expect(0, "is served", *ACCEPT, shard, "--yes")
    assert receive(cluster, 200) == sorted(sent)
    sent = send(cluster, 50)
    assert receive(cluster, 50) == sorted(sent)


def test_one_entry_rots_on_all_disks(cluster):
    def rot(node):
        for volume in (cluster.folder / node / "data/journal").glob("*.vol"):
            volume.write_bytes(volume.read_bytes().replace(b"THIS-ONE-WILL", b"ROTTENNE-WILL"))
    sent = send(cluster, 20)
    send(cluster, 1, "THIS-ONE-WILL-BE-LOST")
    sent += send(cluster, 20)
    restart(cluster, "compute")  # This seals the open segments.
    sent += send(cluster, 20)
    restart(cluster, "storage", meanwhile=rot)
    restart(cluster, "compute", "--no-wait")
    shard, = wait_until(lambda: shards_in(cluster, "lost"), "no shard misses the entry")
    assert "1 entries are on no replica" in cluster.attempt(*ACCEPT, shard, "--dry-run").stdout
    cluster.expect(0, "is served", *ACCEPT, shard, "--yes")
    assert receive(cluster, 61, wait="10s") == sorted(sent)
    sent = send(cluster, 20)
    restart(cluster, "compute")
    assert receive(cluster, 20) == sorted(sent)
