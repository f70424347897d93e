"""A cluster stores more than its disks hold, with default settings. This needs root, and 12 GiB in /tmp."""
import pytest
from bucket_cluster import BENCH, LIMIT

pytestmark = [pytest.mark.slow, pytest.mark.alone, pytest.mark.setup("bucket", "system")]
GIB = 1 << 30
SIZE = 4000  # Classic producers try to compress larger bodies.


def test_five_gib_on_disks_of_two(new_cluster, server):
    """The bodies cannot be compressed, and are sent as fast as the nodes take them."""
    cluster = new_cluster().start_bench(3, {})
    for node in cluster.names("storage"):
        cluster.limit_disk(node, "2G")
    cluster.attach(server.url, server)
    cluster.run("message", "send", "demo", "A second instance with data halves the default storage limit.")
    cluster.run("topic", "create", "later", "--type", "delay", *BENCH)
    cluster.run("message", "send", "later", "This timer must not pin the disks.", "--delay", "24h", *BENCH)
    result = cluster.fill(5 * GIB // SIZE + 1, "--size", SIZE, "--noise", "--inflight", 32)
    print(f"{result['sentBytes'] / result['elapsedMs'] / 1000:.0f} MB/s; {cluster.bucket()}")
    assert result["sentBytes"] >= 5 * GIB
    assert cluster.bucket()["droppedBytes"] > 3 * GIB
    cluster.assert_delivers("classic")
    cluster.assert_delivers("grpc")
    cluster.expect(LIMIT, "", "bucket", "detach")
    assert cluster.bucket()["state"] == "attached"
    assert not [line for line in cluster.logs().splitlines() if " ERROR " in line or "log.full" in line]
