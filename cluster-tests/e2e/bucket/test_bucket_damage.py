"""Damaged objects are repaired or reported, and no message is given up that a replica or the bucket still has."""
import pytest
from bucket_cluster import BENCH, CHECK_FAILED, CONFLICT, DENIED, UNREACHABLE
from bucket_losses import SCRUB, accept, damage, fill, fill_and_drop, give_up_the_bucket, give_up_three_objects, messages
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("bucket")]


def test_replicas_repair_objects(cluster, server, proxy):
    sent = fill(cluster, server, proxy)
    report = cluster.query(*SCRUB)
    assert report["damaged"] == [] and all(node["checkedUploads"] >= 4 for node in report["nodes"])
    marker = server.read("first/owner")
    saved = damage(server)
    server.delete("first/owner")  # This stops uploads, and so the repair.
    cluster.wait_for_bucket(lambda status: {node["state"] for node in status["nodes"]} == {"missing-marker"})
    cluster.run(*SCRUB, "--no-wait")
    cluster.wait_for_bucket(lambda status: len(status["damaged"]) == 3)
    cluster.expect(CONFLICT, "a replica still has", *accept("bench-s0"), "--force")
    server.write("first/owner", marker)
    cluster.expect(0, "UPLOADS CHECKED", *SCRUB)
    wait_until(lambda: not saved.keys() & server.objects().keys(), "the damaged objects are not deleted")
    cluster.attach(proxy.url + "/first", server, "--keep-local", "0s")
    cluster.wait_until_cold()
    cluster.empty_caches()
    assert messages(cluster) == sent


def test_damage_is_reported(cluster, server, proxy, folder):
    fill_and_drop(cluster, server, proxy)
    saved = damage(server)
    cluster.empty_caches()
    cluster.expect(UNREACHABLE, "bucket", "message", "export", "old", *BENCH, "--dry-run", "--timeout", "5s")
    cluster.wait_for_bucket(lambda status: status["damaged"])
    cluster.expect(CHECK_FAILED, "3 segments have damaged", *SCRUB)
    report = cluster.bucket()["damaged"]
    assert [(row["shard"], row["topics"]) for row in report] == [(f"bench-s{number}", ["old"]) for number in range(3)]
    assert all(row["upload"] in key for row, key in zip(report, saved, strict=True))
    assert f"{report[0]['to']}  old" in cluster.run("bucket", "status")
    cluster.expect(UNREACHABLE, "is damaged or missing", "cluster", "backup", folder / "cold.backup", "--timeout", "3s")


def test_no_loss_is_accepted_while_objects_may_come_back(cluster, server, proxy):
    sent = fill_and_drop(cluster, server, proxy)
    saved = damage(server)
    cluster.empty_caches()
    cluster.expect(CHECK_FAILED, "3 segments have damaged", *SCRUB)
    proxy.refusal = DENIED
    cluster.expect(UNREACHABLE, "access-denied", *accept("bench-s0"), "--force", "--timeout", "3s")
    proxy.refusal = None
    cluster.kill_node("storage-3")
    cluster.expect(CONFLICT, "storage-3 is down", *accept("bench-s0"))
    cluster.start_node("storage-3")
    cluster.expect(CONFLICT, "nothing to accept", *accept("bench-s3"))
    for key, content in saved.items():
        server.write(key, content)
    cluster.expect(CONFLICT, "nothing to accept", *accept("bench-s0"))
    cluster.run(*SCRUB)
    assert messages(cluster) == sent


def test_loss_of_objects_and_then_of_the_bucket(cluster, server, proxy):
    sent = fill_and_drop(cluster, server, proxy)
    left = give_up_three_objects(cluster, server, sent)
    for key in server.objects():
        server.delete(key)
    server.request("DELETE")
    give_up_the_bucket(cluster, sent, left)
