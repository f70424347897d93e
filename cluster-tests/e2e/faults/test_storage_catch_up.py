"""A storage node that was away copies what it lacks from the other replicas, and `cluster status` counts those bytes."""
from fault_steps import receive, send, start
from harness.wait import wait_until


def test_a_returning_node_repairs_sealed_segments(new_cluster):
    cluster = start(new_cluster, "--replicated")

    def moved():
        return cluster.query("cluster", "status")["storageBytesMoved"]

    def blocks():
        return [cluster.metrics(node)["tidemq_storage_live_blocks_count"] for node in ("storage-1", "storage-3")]
    sent = send(cluster, 50)
    cluster.kill_node("storage-3")
    sent += send(cluster, 100)
    cluster.kill_node("compute-1")  # The owner still has the blocks in memory, and would send them itself.
    cluster.start_node("compute-1")
    sent += send(cluster, 1)
    assert moved() == 0
    cluster.start_node("storage-3")
    wait_until(lambda: "segment.repaired" in cluster.log("storage-3"), "the node repairs no segment")
    wait_until(lambda: len(set(blocks())) == 1, blocks)
    wait_until(lambda: 1000 < cluster.metrics("storage-3")["tidemq_storage_moved_bytes_total"] == moved(), moved)
    assert receive(cluster, 151) == sorted(sent)
