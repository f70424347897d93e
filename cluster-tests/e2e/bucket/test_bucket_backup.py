"""The operator's tools on segments that are only in the bucket: while it works, while it is slow, and while it refuses."""
import os
import time

import pytest
from bucket_cluster import BENCH, CONFLICT, DENIED, SMALL, UNREACHABLE
from harness import processes
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("bucket")]
MESSAGES = 5000
DISK_MIB, BACKUP_MIB = 450, 500
BACKUP = "cold.backup"  # in the test's folder
TOOLS = [("cluster", "backup", BACKUP), ("bill", "verify", *BENCH), ("storage", "scrub", "--all"),
         ("message", "export", "old", "--dry-run", *BENCH)]


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start_bench(1)


@pytest.fixture
def sent(cluster, server, proxy):
    return fill(cluster, proxy.url, server)


def fill(cluster, url, server):
    """Moves most messages to the bucket, and returns them as they were before their upload."""
    cluster.fill(MESSAGES, "--size", 8192)
    sent = cluster.messages()
    assert len(sent) == MESSAGES
    cluster.attach(url, server, "--keep-local", "0s")
    cluster.wait_until_cold()
    return sent


def count_backup(cluster, path):
    """Makes or completes a backup, and returns the number of its messages."""
    cluster.run("cluster", "backup", path)
    report = cluster.query("cluster", "backup", path, "--verify")
    assert not report["missing"]
    return sum(instance["messages"] + instance["waiting"] for instance in report["instances"])


def test_tools_name_an_outage(cluster, sent, proxy, folder):
    proxy.refusal = DENIED
    cluster.empty_caches()
    for words in TOOLS:
        cluster.expect(UNREACHABLE, "bucket", *words, "--timeout", "5s", cwd=folder)
    proxy.refusal = None
    assert count_backup(cluster, folder / BACKUP) == len(sent)


def test_tools_wait_for_a_slow_bucket(cluster, sent, proxy, folder, spawn):
    for words in TOOLS:
        cluster.empty_caches()
        proxy.latency_s = 3
        tool = spawn(words[0], *cluster.command(*words), env=cluster.environment())
        time.sleep(5)  # This is the length of the fault.
        proxy.latency_s = 0
        tool.finish()
    assert count_backup(cluster, folder / BACKUP) == len(sent)
    cluster.expect(0, "ledger and logs agree", "bill", "verify", *BENCH)


def test_mirror_outlasts_an_outage(cluster, sent, proxy, new_cluster, spawn):
    standby = new_cluster().start_bench(1)
    standby.run("user", "delete", "bench", "--yes", *BENCH)
    proxy.refusal = DENIED
    cluster.empty_caches()
    command = standby.command("mirror", "run", "--until-caught-up", "--from-meta", cluster.address("meta-1", "rpc"),
                              "--from-keys", cluster.folder / "operator", "--from-instance", "bench", *BENCH)
    mirror = spawn("mirror", *command, env=standby.environment())
    time.sleep(15)  # The outage is longer than the default timeout of a call.
    proxy.refusal = None
    mirror.finish()
    assert standby.messages() == sent


@pytest.mark.usefixtures("sent")
def test_tidedump_shows_cold_segments(cluster):
    cluster.stop()
    assert " LOCATOR " in processes.run(cluster.programs / "tidedump", "journal", cluster.folder / "storage-1/data")
    assert "is_released" in processes.run(cluster.programs / "tidedump", "meta", cluster.folder / "meta-1/data")


@pytest.mark.setup("system")
def test_restore_of_more_than_the_disk_holds(new_cluster, server, proxy, folder):
    """The new cluster inherits no bucket, and needs a prefix of its own. This test needs root."""
    source, backup = new_cluster().start_bench(1, SMALL | {"storage.bucket-object-bytes": "8MiB"}), folder / BACKUP
    sent = fill(source, proxy.url + "/original", server)
    (folder / "data.body").write_bytes(os.urandom(1 << 20))
    source.run("topic", "create", "large")
    for _ in range(BACKUP_MIB // 10):  # A busy compute node would throttle more at once.
        source.run("message", "send", "large", "--file", folder / "data.body", "--count", 10, "--rate", 40)
    assert count_backup(source, backup) == MESSAGES + BACKUP_MIB
    assert sum(path.stat().st_size for path in backup.iterdir()) > DISK_MIB << 20
    source.stop()
    original = server.objects("original/")

    target, restore = new_cluster().start_empty(1, {"storage.volume-bytes": "32MiB"}), ("cluster", "restore", backup)
    target.limit_disk("storage-1", f"{DISK_MIB}M")
    target.expect(CONFLICT, "other-cluster", "bucket", "set", proxy.url + "/original", "--credentials-file", server.credentials_file)
    done = target.attempt(*restore, "--timeout", "10s")
    assert done.returncode != 0 and "space" in done.stdout + done.stderr
    assert target.bucket()["state"] == "none"
    target.attach(proxy.url + "/restored", server)
    proxy.refusal = DENIED
    target.expect(UNREACHABLE, "access-denied", *restore, "--timeout", "10s")
    proxy.refusal = None
    target.expect(0, "restored: the backup", *restore)
    assert target.messages() == sent

    target.attach(proxy.url + "/restored", server, "--keep-local", "0s")
    target.wait_until_cold()
    assert count_backup(target, folder / "second.backup") == MESSAGES + BACKUP_MIB
    proxy.refusal = DENIED
    target.empty_caches()
    wait_until(lambda: {shard["state"] for shard in target.query("shard", "list")} == {"serving"}, "a failover needs the bucket")
    assert server.objects("original/") == original


def test_surviving_voter_knows_no_bucket(new_cluster, server):
    cluster = new_cluster().start_bench(3)
    cluster.kill_node("meta-3")
    sent = fill(cluster, server.url, server)
    cluster.kill_node("meta-1")
    cluster.kill_node("meta-2")
    cluster.attempt("dev", "start", "meta-3", "--timeout", "3s")  # It is not ready without a majority.
    report = cluster.query("meta", "recover-quorum", "--yes")
    assert report["outcome"] == "recovered"
    assert not [item for item in report["items"] if item["outcome"] == "gone" and item["subject"].startswith("bench-s")]
    wait_until(lambda: "not-set" in cluster.attempt("bucket", "status").stdout, "the status does not ask for the forgotten settings")
    cluster.attach(server.url, server, "--keep-local", "0s")
    cluster.run("meta", "snapshot")
    cluster.kill_node("meta-3")
    cluster.start_node("meta-3")
    cluster.empty_caches()
    assert cluster.messages() == sent
