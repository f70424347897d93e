"""What an operator sees during an outage of the bucket."""
import pytest
from bucket_cluster import DENIED
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("bucket")]


def findings(cluster):
    return {one["id"]: one["problem"] for one in cluster.findings() if one["id"].startswith("bucket.")}


def wait_for_finding(cluster, name, text):
    wait_until(lambda: text in findings(cluster).get(name, ""), cluster.findings)


@pytest.fixture(autouse=True)
def outage(cluster, server, proxy):
    cluster.attach(proxy.url, server, "--keep-local", "0s")
    cluster.fill(6000, "--size", 8192)
    cluster.wait_until_cold()
    assert not findings(cluster)
    proxy.refusal = DENIED
    cluster.fill(1000, "--size", 8192, topic="new")
    wait_for_finding(cluster, "bucket.failing", "access-denied")


def test_time_left(cluster):
    wait_for_finding(cluster, "bucket.failing", "At the current rate, its disk will last")
    text = cluster.run("bucket", "status")
    assert "the disks will last" in text and "keep-local" in text


def test_totals_stay_while_a_node_is_down(cluster):
    before = cluster.bucket()
    cluster.kill_node("storage-2")
    after = cluster.bucket()
    assert after["estimated"] and not before["estimated"]
    for total in ("uploadedBytes", "droppedBytes"):
        assert 0.95 < after[total] / before[total] < 1.05


def test_detach_is_stuck_until_the_outage_ends(cluster, proxy):
    wait_until(lambda: cluster.succeeds("bucket", "detach"), "no detach begins")
    wait_for_finding(cluster, "bucket.detach_stuck", "cannot use the bucket")
    proxy.refusal = None
    wait_until(lambda: cluster.bucket()["state"] == "none" and not findings(cluster), lambda: (cluster.bucket(), findings(cluster)), 180)
