"""`dev up --elastic --max-storage` adds a storage node when small disks fill, and health names the limit."""
import os

import pytest
from harness.wait import wait_until

FILL_SECONDS = 300
SMALL_DISKS = {"storage.disk-bytes": "320MiB", "storage.volume-bytes": "32MiB", "compute.segment-bytes": "4MiB",
               "meta.forecast-interval": "1s", "meta.rebalance-slack": "4MiB"}
BODY_BYTES = 512 << 10


def findings(cluster):
    return {one["id"]: one for one in cluster.findings()}


def storage_nodes(cluster):
    return sorted(name for name in cluster.nodes() if name.startswith("storage-"))


@pytest.mark.slow
def test_filling_disks_get_a_node_up_to_the_limit(new_cluster, folder):
    cluster = new_cluster()
    cluster.start(SMALL_DISKS, "--storage", 3, "--elastic", "--max-compute", 1, "--max-storage", 4)

    def fill_until(condition):
        """Sends less than 2 MiB a second. Every send has to succeed."""
        def step():
            (folder / "body").write_bytes(os.urandom(BODY_BYTES))
            cluster.run("message", "send", "demo", "--file", folder / "body", "--count", 4, "--rate", 3)
            return condition()
        return wait_until(step, lambda: (cluster.run("storage", "list"), findings(cluster)), FILL_SECONDS)

    fill_until(lambda: len(storage_nodes(cluster)) > 3)
    finding = fill_until(lambda: findings(cluster).get("storage.at_limit"))
    assert "has 4 storage nodes, and max-storage allows 4" in finding["problem"] and "Raise max-storage" in finding["advice"]
    assert storage_nodes(cluster) == ["storage-1", "storage-2", "storage-3", "storage-4"]
    requests = [event["message"] for event in cluster.query("cluster", "events") if event["event"] == "storage.scaled"]
    assert len(requests) == 1 and "from 3 to 4" in requests[0]
    assert cluster.metrics("meta-1")["tidemq_meta_storage_requests_total"] == 1
    assert cluster.metrics("storage-4")["tidemq_storage_free_bytes"] <= 304 << 20  # It has its own disk, and has written to it.

    # The limit is kept for the next start, and a lower one removes no node.
    cluster.stop()
    cluster.start(SMALL_DISKS, "--elastic")
    wait_until(lambda: cluster.metrics("meta-1")["tidemq_meta_storage_max"] == 4, lambda: findings(cluster))
    cluster.stop()
    cluster.start(SMALL_DISKS, "--elastic", "--max-storage", 3)
    wait_until(lambda: cluster.metrics("meta-1")["tidemq_meta_storage_max"] == 3, lambda: findings(cluster))
    wait_until(lambda: cluster.metrics("meta-1")["tidemq_meta_storage_serving"] == 4, lambda: findings(cluster))


@pytest.mark.parametrize(("flags", "reason"), [(("--max-storage", 4), "--max-storage requires --elastic"),
                                               (("--elastic", "--max-storage", 15), "from 0 to 14")])
def test_a_limit_that_cannot_work_is_refused(new_cluster, flags, reason):
    cluster = new_cluster()
    done = cluster.attempt("dev", "up", "--detach", "--port-base", cluster.port_base, *flags)
    assert done.returncode != 0 and reason in done.stderr
