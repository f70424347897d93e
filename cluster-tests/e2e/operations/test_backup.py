"""`cluster backup` copies a cluster into a directory, adds to it later, and verifies it."""
import re

import pytest
from backup_steps import THREE_DISKS, Cluster, damaged_copy, largest_log, size, sizes, tear
from harness.wait import wait_until


@pytest.fixture
def cluster(cleanup, folder):
    cluster = Cluster.started(cleanup, folder / "cluster", THREE_DISKS)
    cluster.fill(cluster.default, 12)
    return cluster


@pytest.fixture
def backup(folder):
    return folder / "first.backup"


def test_refusals(cluster, backup, folder):
    cluster.expect(2, "cannot be read", "cluster", "backup", backup, "--with-secrets", "--passphrase-file", folder / "none")
    (folder / "other").mkdir()
    (folder / "other/notes").write_text("This is no backup.")
    cluster.expect(5, "is not a backup", "cluster", "backup", folder / "other")


def test_copies_the_logs_once_and_fences_nobody(cluster, backup):
    epochs = [shard["epoch"] for shard in cluster.query("shard", "list")]
    assert 0 < cluster.back_up(backup)["copiedBytes"] == size(backup)
    assert [shard["epoch"] for shard in cluster.query("shard", "list")] == epochs


def test_secrets_are_protected(cluster, backup):
    cluster.back_up(backup)
    assert backup.stat().st_mode & 0o777 == 0o700
    assert not [path for path in backup.iterdir() if cluster.keys[1].encode() in path.read_bytes()]


def test_is_logged(cluster, backup):
    cluster.back_up(backup)
    assert "operator.backup" in cluster.log("meta-1")
    assert any("operator.reads_blocks" in cluster.log(node) for node in cluster.names("storage"))
    wait_until(lambda: "cluster_backup" in cluster.run("audit", "list", "-o", "json"), "the audit log lacks the backup")


def test_two_at_once_are_refused(cluster, backup, spawn):
    cluster.begin_backup(spawn, backup, "20KiB")
    cluster.expect(5, "is using this directory", "cluster", "backup", backup)


def test_killed_backup_leaves_the_last_one_whole(cluster, backup, spawn):
    cluster.back_up(backup)
    cluster.fill(cluster.default, 12)
    tear(cluster.begin_backup(spawn, backup, "20KiB"), backup)
    verified = cluster.query("cluster", "backup", backup, "--verify", *cluster.secrets)
    assert verified["whole"] and verified["generation"] == 1


def test_later_backups_copy_only_what_is_new(cluster, backup):
    """They also drop what has been trimmed or deleted."""
    brief = cluster.add_instance("brief", "--shards", 1, "--retention", "2s")
    for client in (cluster.add_instance("passing", "--shards", 1), brief):
        cluster.fill(client, 5)
    cluster.back_up(backup)
    before, trim = sizes(backup), cluster.shard("brief-s0")["trim"]
    cluster.run("instance", "delete", "passing", "--yes")
    cluster.fill(brief, 15)
    cluster.fill(cluster.default, 15)
    wait_until(lambda: cluster.shard("brief-s0")["trim"] > trim, "retention trims nothing")

    made, after = cluster.query("cluster", "backup", backup), sizes(backup)
    grown = sum(count - before.get(name, 0) for name, count in after.items())
    assert 0 < grown <= made["copiedBytes"] < size(backup) and made["copiedBytes"] - grown <= made["droppedBytes"]
    assert made["droppedBytes"] >= sum(count for name, count in before.items() if name not in after) > 0
    assert len(made["instances"]) == 2
    cluster.run("instance", "delete", "brief", "--yes")
    assert cluster.query("cluster", "backup", backup)["copiedBytes"] == 0


def test_verify_finds_a_flipped_bit(cluster, backup):
    cluster.run("cluster", "backup", backup)
    [catalog], log = backup.glob("catalog-*"), largest_log(backup)
    for path, text in ((backup / "manifest.json", "is damaged"), (catalog, "is damaged"), (log, re.escape(f"damaged: {log.name}"))):
        cluster.expect(9, text, "cluster", "backup", damaged_copy(path), "--verify")


def test_deleted_file_is_copied_again(cluster, backup):
    cluster.run("cluster", "backup", backup)
    log = largest_log(backup)
    log.unlink()
    assert cluster.query("cluster", "backup", backup)["copiedBytes"] == log.stat().st_size
    assert cluster.query("cluster", "backup", backup, "--verify")["whole"]


def test_last_backup_stays_without_owners_and_storage(cluster, backup):
    """Nothing proves where the open segments end, and the last backup has more of them."""
    cluster.run("cluster", "backup", backup)
    before = sizes(backup), (backup / "manifest.json").read_bytes()
    for node in cluster.names("storage") + cluster.names("compute"):
        cluster.kill_node(node)
    cluster.expect(3, "less data than the last backup contains", "cluster", "backup", backup, "--timeout", "2s")
    assert (sizes(backup), (backup / "manifest.json").read_bytes()) == before
