"""`cluster restore` brings a backup into a new cluster with more storage nodes, whatever happened while the backup was made."""
import os
import re
import shutil
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from backup_steps import FOUR_DISKS, THREE_DISKS, Cluster, damaged_copy, largest_log, receipts_of, size, tear
from harness.processes import ROOT
from harness.wait import wait_until
from upgrade import backup_data, fixture, growth_data


@pytest.fixture
def old(cleanup, folder):
    return Cluster.started(cleanup, folder / "old", THREE_DISKS)


@pytest.fixture
def new(cleanup, folder):
    return Cluster.started(cleanup, folder / "new", FOUR_DISKS)


@pytest.fixture
def backup(folder):
    return folder / "first.backup"


@pytest.fixture
def receipts(old, backup):
    """The receipts of some segments of messages, which `backup` then has."""
    sent = old.fill(old.default, 60)
    old.back_up(backup)
    return sent


def test_refusals(old, new, backup, receipts, folder):
    new.expect(5, "restore into a new cluster", "cluster", "restore", backup, *new.secrets)
    new.expect(5, "another cluster", "cluster", "backup", backup)
    new.empty()
    (folder / "wrong").write_text("not for these tests\n")
    new.expect(6, "wrong passphrase for this backup", "cluster", "restore", backup, "--passphrase-file", folder / "wrong")
    new.expect(9, "--accept-loss", "cluster", "restore", damaged_copy(largest_log(backup)), *new.secrets)


def test_dry_run_warns(old, new, backup):
    def expiring():
        return [entry["instance"] for entry in new.restore(backup, "--dry-run", *new.secrets)["instances"] if entry["pastRetention"]]

    old.run("topic", "create", "timeouts", "--type", "delay")
    delay(old, old.default, int(time.time()) + 86400)
    old.fill(old.add_instance("brief", "--shards", 1, "--retention", "10s"), 1)
    old.back_up(backup)
    assert wait_until(expiring, "no instance is past its retention") == ["brief"]
    planned = new.restore(backup, "--dry-run", *new.secrets)
    assert planned["staleSecrets"] == 0 and planned["staleRecallHandles"] == [] and planned["staleClient"].endswith("client.json")
    warning = new.expect(0, "recall handles of instance default stale", "cluster", "restore", backup, "--dry-run", "--new-secrets")
    assert "tidectl user rotate" in warning
    assert new.query("instance", "list") == []


def interrupt_restore(new, spawn, backup, *flags):
    """Kills a restore when it has stored one more segment."""
    def stored():
        return new.log("meta-1").count("command=restore_segment")

    new.empty()
    before = stored()
    running = spawn("restore", *new.command("cluster", "restore", backup, "--rate", "300KiB", *flags), env=new.environment())
    wait_until(lambda: stored() > before, running.output)
    assert running.stop(signal.SIGKILL) == -signal.SIGKILL
    assert new.query("instance", "list") == []
    assert new.findings("restore.unfinished")


def test_unfinished_restore_blocks_until_it_is_aborted(old, new, backup, receipts, spawn):
    damaged = damaged_copy(largest_log(backup))
    receipts += old.fill(old.default, 1)
    old.back_up(backup)
    interrupt_restore(new, spawn, damaged, "--accept-loss", *new.secrets)
    new.expect(5, "--abort", "cluster", "restore", backup, "--yes", *new.secrets)
    new.expect(5, "a restore has not ended", "instance", "create", "early")
    assert new.query("cluster", "restore", "--abort", "--dry-run")["aborted"] and new.findings("restore.unfinished")
    assert new.query("cluster", "restore", "--abort")["aborted"] and not new.findings("restore.unfinished")
    assert new.restore(backup, *new.secrets)["missing"] == []
    new.assert_has(new.client_of(old.default), receipts)


def test_interrupted_restore_resumes(old, new, backup, receipts, spawn):
    interrupt_restore(new, spawn, backup, "--yes", *new.secrets)
    new.crash("meta-1")
    done = new.query("cluster", "restore", backup, "--yes", *new.secrets)
    assert done["resumed"] and done["missing"] == done["newSecrets"] == [] and 0 < done["copiedBytes"] < size(backup)
    assert not new.findings("restore.unfinished")
    assert new.query("cluster", "status")["clusterId"] != done["clusterId"]
    new.assert_has(new.client_of(old.default), receipts)


def test_only_new_messages_are_billed(old, new, backup, receipts):
    def billed():
        return sum(line["quantity"] for line in new.query("bill", "show", "--instance", "default")["lines"] if line["item"] == "messages")

    new.restore(backup, *new.secrets)
    hour = time.time() // 3600
    assert billed() == 0
    new.run("message", "send", "demo", os.urandom(2000).hex(), "--count", 200, "--client", new.client_of(old.default))
    assert billed() == 200 or hour != time.time() // 3600


def delay(cluster, client, due):
    """Sends a delayed message, and returns its recall handle."""
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(due))
    return cluster.query("message", "send", "timeouts", "later", "--deliver-at", at, "--client", client)["receipts"][0]["recallHandle"]


def test_recall_handles(old, new, backup):
    """The instance has one shard, so that a send after the restore takes the place of the one after the backup."""
    client, due = old.add_instance("timers", "--shards", 1), int(time.time()) + 86400
    old.run("topic", "create", "timeouts", "--type", "delay", "--instance", "timers")
    kept = delay(old, client, due)
    old.back_up(backup)
    lost = delay(old, client, due)
    new.restore(backup, *new.secrets)
    client = new.client_of(client)
    later = delay(new, client, due)
    new.expect(1, "sent after the backup", "message", "recall", "timeouts", lost, "--client", client)
    for handle in (kept, later):
        assert new.query("message", "recall", "timeouts", handle, "--client", client)["recalled"]


def test_new_topic_has_no_messages_of_a_deleted_one(old, new, backup):
    user = backup_data.create(old)
    old.back_up(backup)
    new.restore(backup, *new.secrets)
    new.run("topic", "create", "later", "--instance", "shop")
    assert new.tail(new.client(**user), "later", 0) == []


def send_until(stopping, old, brief, receipts):
    """Sends to `default`, and to an instance whose retention soon deletes the messages. Sends may fail while nodes are killed."""
    while not stopping.is_set():
        body = os.urandom(2000).hex()
        receipts += receipts_of(old.report("message", "send", "demo", body, "--count", 20, "--rate", 100), body)
        old.attempt("message", "send", "demo", os.urandom(10000).hex(), "--count", 2, "--client", brief)


def test_backup_under_load_and_faults(old, new, backup, spawn, cleanup):
    """The backup continues a torn one, while nodes are killed, segments roll and an instance is deleted."""
    brief, user = old.add_instance("brief", "--shards", 1, "--retention", "2s"), backup_data.create(old)
    old.back_up(backup)
    old.add_instance("passing", "--shards", 1)
    receipts, stopping = [], threading.Event()
    load = cleanup.enter_context(ThreadPoolExecutor(1)).submit(send_until, stopping, old, brief, receipts)
    cleanup.callback(stopping.set)
    wait_until(lambda: len(receipts) >= 100, "the load sends nothing")
    tear(old.begin_backup(spawn, backup, "20KiB"), backup)
    wanted = backup_data.use(old, user)
    receipts += old.fill(old.default, 30)  # These keep the backup running during the faults.
    acknowledged = list(receipts)
    running = old.begin_backup(spawn, backup, "400KiB")
    old.crash("compute-1")
    old.crash("storage-1")
    old.run("instance", "delete", "passing", "--yes")
    running.finish()
    count = len(receipts)
    wait_until(lambda: len(receipts) >= count + 20, "the load does not go on")
    stopping.set()
    load.result()
    old.stop()

    done = new.restore(backup, "--yes", *new.secrets)
    assert done["missing"] == done["newSecrets"] == []
    client = new.client_of(old.default)
    acknowledged += new.fill(client, 10)
    new.assert_has(client, acknowledged)
    checks = fixture.Checks(new, wanted)
    checks.compare()
    checks.sends("new")
    wait_until(lambda: new.shard("brief-s0")["segments"][0]["seq"] > 1, "retention does not trim a restored log")
    new.kill()
    new.start(backup_data.SETTINGS)
    new.assert_has(client, acknowledged)


@pytest.mark.parametrize("path", sorted((ROOT / "cluster-tests/upgrade/backups").glob("*.tar.xz")), ids=lambda path: path.name[:-7])
def test_stored_version(new, backup, path):
    fixture.unpack(path, backup)
    new.restore(backup, "--retention", "876000h", *new.secrets)
    checks = fixture.Checks(new, fixture.load(path.with_suffix("").with_suffix(".json")))
    checks.settings()
    checks.messages()
    checks.offsets()
    wait_until(lambda: all(topic["number"] for topic in new.query("topic", "list", "--instance", "shop")), "a topic has no number")


def pause_backup(cluster, spawn, backup, rate="1MiB"):
    running = cluster.begin_backup(spawn, backup, rate)
    running.process.send_signal(signal.SIGSTOP)
    assert running.is_running() and not (backup / "manifest.json").exists()
    return running


def resume(running):
    running.process.send_signal(signal.SIGCONT)
    running.finish()


def test_growth_during_a_backup(new, backup, spawn, folder):
    """The first backup has the state before the growth. The second one continues in the same directory."""
    instance, ungrown = growth_data.INSTANCE, folder / "ungrown.backup"

    def placed():
        return growth_data.places(new, instance, "placed"), new.tail(new.client(instance, *keys), "placed", 6)

    new.empty()
    keys = growth_data.create(new)
    new.fill(new.add_instance("ballast", "--shards", 1), 24)
    before = placed()
    running = pause_backup(new, spawn, backup, "512KiB")
    wanted = growth_data.grow(new, keys, "1h")
    resume(running)
    shutil.copytree(backup, ungrown)
    assert 0 < new.back_up(backup)["copiedBytes"] == size(backup) - size(ungrown)

    new.restore(ungrown, *new.secrets)
    assert new.query("instance", "show", instance)["shards"] == 2 and placed() == before
    assert new.restore(backup, "--retention", "2h", *new.secrets)["missing"] == []
    wanted["topics"]["late"]["shown"]["retentionMs"] = 2 * 3600 * 1000  # --retention also raises a topic's own retention.
    growth_data.compare(new, wanted)
    new.run("instance", "update", instance, "--shards", 5)
    growth_data.add_queues(new, instance, "placed", 7)
    fixture.assert_kept([*wanted["topics"]["placed"]["shown"]["owners"], {"broker": f"{instance}-s4"}], placed()[0])


@pytest.mark.slow
def test_accept_loss_restores_the_rest(old, new, backup):
    """The backup has no secrets, so the user gets a new one."""
    old.fill(old.default, 30)
    old.run("cluster", "backup", backup)
    done = new.restore(damaged_copy(largest_log(backup)), "--accept-loss", "--replicas", 2)
    assert [entry["to"] - entry["from"] for entry in done["missing"]] == [1] and len(done["damagedFiles"]) == 1
    [user], count = done["newSecrets"], done["instances"][0]["messages"]
    assert 0 < len(new.tail(new.client("default", user["accessKey"], user["secretKey"]), "demo", count)) == count


def lose_message(old, body_bytes):
    """Damages the block of the one message of this size on every disk (net/proto/block.h), and accepts its loss."""
    old.run("dev", "down")
    for path in old.folder.glob("storage-*/data/journal/*.vol"):
        content = path.read_bytes()
        for start in (match.start() for match in re.finditer(b"TMQB", content)):
            if body_bytes <= int.from_bytes(content[start + 72:start + 76], "little") < body_bytes + 20000:
                with path.open("r+b") as file:
                    file.seek(start + 120)
                    file.write(b"ROTTEN")
    # The start does not succeed, because one shard cannot open.
    old.attempt("dev", "up", "--detach", "--timeout", "5s", "--port-base", old.port_base, "--config", old.folder.with_suffix(".conf"))
    shard = old.query("topic", "show", "frail")["owners"][0]["broker"]
    wait_until(lambda: old.report("shard", "accept-loss", shard, "--dry-run").get("state") == "lost", "the shard misses no block")
    old.run("shard", "accept-loss", shard, "--yes")


@pytest.mark.slow
def test_backup_with_a_loss_and_without_owners(old, new, backup):
    old.run("topic", "create", "frail", "--queues", 1)
    for words in (["before"], ["--size", 70000], ["behind"]):
        old.run("message", "send", "frail", *words)
    lose_message(old, 70000)
    old.run("message", "send", "frail", "--size", "4MiB")
    old.run("message", "send", "frail", "last")
    old.back_up(backup)
    old.run("message", "send", "frail", "unproven")
    for node in old.names("compute"):
        old.kill_node(node)
    old.expect(9, "had no owner", "cluster", "backup", backup, "--with-secrets", *old.secrets, "--timeout", "3s")

    done = new.restore(backup, "--replicas", 1, *new.secrets)
    assert {entry["why"] for entry in done["missing"]} == {"given up before the backup", "the shard had no owner during the backup"}
    bodies = [(message.get("body") or "")[:10] for message in new.tail(new.client_of(old.default), "frail", 4)]
    assert bodies[:2] == ["before", "behind"] and bodies[3:] == ["last"]


def assert_comes_back(cluster, backup, receipts_by_client):
    done = cluster.restore(backup, *cluster.secrets)
    assert done["missing"] == []
    assert sorted(entry["messages"] for entry in done["instances"]) == sorted(map(len, receipts_by_client.values()))
    for client, receipts in receipts_by_client.items():
        cluster.assert_has(client, receipts)


@pytest.mark.slow
def test_backup_wakes_no_instance(cleanup, folder, spawn):
    """The instance falls asleep during the first backup, and sleeps during the second."""
    def is_asleep():
        return all(shard["state"] == "idle" and all(segment["state"] == "sealed" for segment in shard["segments"])
                   for shard in cluster.query("shard", "list"))

    cluster = Cluster.started(cleanup, folder / "cluster", FOUR_DISKS, {"meta.sleep-after": "2s"})
    dusk, night = folder / "dusk.backup", folder / "night.backup"
    cluster.empty()
    client = cluster.add_instance("night", "--mode", "cumulative")  # The mode `unlimited` sleeps only with `sleep-unlimited`.
    receipts = cluster.fill(client, 60)
    running = pause_backup(cluster, spawn, dusk)
    wait_until(is_asleep, "the instance does not fall asleep")
    wakes = cluster.log("meta-1").count("reason=request")
    resume(running)
    assert cluster.back_up(night)["copiedBytes"] >= size(dusk) > 0
    assert cluster.log("meta-1").count("reason=request") == wakes
    for backup in (dusk, night):
        assert_comes_back(cluster, backup, {client: receipts})


@pytest.mark.slow
def test_backup_follows_drained_segments(cleanup, folder, spawn):
    """The drained node has the only copies of some segments. One backup begins before the drain, and one during it."""
    def segments():
        return next(node["segments"] for node in cluster.query("storage", "list") if node["node"] == name)

    cluster = Cluster.started(cleanup, folder / "cluster", FOUR_DISKS, {"storage.repair-rate": "1MiB"})
    before, during = folder / "before.backup", folder / "during.backup"
    cluster.empty()
    cluster.run("storage", "rebalance", "--off")
    clients = cluster.add_instance("single", "--replicas", 1), cluster.add_instance("triple")
    receipts = {client: cluster.fill(client, 100) for client in clients}
    name = max(cluster.query("storage", "list"), key=lambda node: node["onlyCopies"])["node"]
    first = pause_backup(cluster, spawn, before)
    drain = spawn("drain", *cluster.command("storage", "drain", name), env=cluster.environment())
    wait_until(lambda: cluster.metrics("meta-1")["tidemq_meta_segments_copying"] > 0, "the drain copies nothing")
    second = pause_backup(cluster, spawn, during)
    assert segments() > 0
    resume(second)
    drain.finish()
    assert segments() == 0
    cluster.run("storage", "remove", name, "--yes")
    resume(first)
    for backup in (before, during):
        assert_comes_back(cluster, backup, receipts)
