"""The steps of the script `backup-restore`. usage: steps.py BUILD WORK OLD_PORTS NEW_PORTS [full | --fixture]"""
import atexit
import base64
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import threading
import time
import urllib.request
from typing import Any

import cluster
import fixture
import growth_data
from check import check, summarize

BUILD, WORK = sys.argv[1:3]
STORED = os.path.join(os.path.dirname(os.path.abspath(cluster.__file__)), "backups")
BACKUP, PASSPHRASE, WRONG = WORK + "/backup", WORK + "/passphrase", WORK + "/wrong"
SECRETS = ("--passphrase-file", PASSPHRASE)
SETTINGS = "compute.segment-bytes = 1MiB\ncompute.checkpoint-bytes = 128KiB\nmeta.growth-wait = 100ms\n"
IN_FLIGHT = "10s"
WAIT_SECONDS = 60
old, new = cluster.Cluster(BUILD, WORK + "/old"), cluster.Cluster(BUILD, WORK + "/new")


def report(what, wrong):
    check(not wrong, what, wrong)


def expect(what, truth, found: Any = ""):
    report(what, None if truth else "%.600s" % (found or "no",))


def refused(what, where, words, code, sentence):
    result = where.run(*words)
    expect(what, result.returncode == code and sentence in result.stderr, result)


def until(what, look):
    end = time.monotonic() + WAIT_SECONDS
    while not look():
        if time.monotonic() > end:
            raise cluster.Refused("waited in vain until " + what)
        time.sleep(0.05)


def start(where, ports, *words):
    where.do("dev", "up", "--detach", "--timeout", "90s", "--port-base", ports, "--config", WORK + "/settings", *words)


def kill(where, name):
    os.kill(next(node["pid"] for node in where.state()["nodes"] if node["name"] == name), signal.SIGKILL)


def logged(where, role, text):
    return any(text in read(path).decode() for path in glob.glob("%s/%s-*/log" % (where.folder, role)))


def read(path):
    with open(path, "rb") as file:
        return file.read()


def sizes(folder=BACKUP):
    return {entry.name: entry.stat().st_size for entry in os.scandir(folder) if entry.name.endswith(".blocks")}


def patiently(*words):
    return ("cluster", *words, "--timeout", "60s")


def add_instance(name, topic, *words):
    old.do("instance", "create", name, *words)
    old.do("topic", "create", topic, "--queues", "2", "--instance", name)
    secret = old.ask("user", "create", name + "app", "--instance", name)["secretKey"]
    return {"instance": name, "user": name + "app", "secret": secret}


def log_in(where, user):
    return where.client(user["instance"], user["user"], user["secret"])


def noise(size):
    return os.urandom(size // 2).hex()


def make_shop():
    """With a message that will be a dead letter."""
    user = add_instance("shop", "orders", "--shards", "2", "--mode", "reserved", "--reserved", "2000")
    client, at = log_in(old, user), ("--instance", "shop")
    old.do("user", "create", "shopdeploy", "--admin", *at)
    old.do("group", "create", "billing", *at)
    old.do("group", "create", "strict", "--max-attempts", "1", *at)
    old.do("topic", "create", "withdrawn", *at)  # has the highest id, and the logs keep its records
    old.do("message", "send", "withdrawn", "--count", "8", "--client", client)
    old.do("topic", "delete", "withdrawn", "--yes", *at)
    for group in ("billing", "strict"):
        old.receive(client, "orders", group, 1, "--wait", "100ms")
    old.do("message", "send", "orders", "--count", "30", "--size", "300", "--tag", "new", "--client", client)
    old.receive(client, "orders", "strict", 29, "--ack")
    old.receive(client, "orders", "strict", 1, "--invisible", IN_FLIGHT)
    return user


def delay(where: Any, client: str, body: str, due: int) -> str:
    """Returns the recall handle."""
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(due))
    return str(where.ask("message", "send", "timeouts", body, "--deliver-at", at, "--client", client)["receipts"][0]["recallHandle"])


def make_timers() -> dict[str, Any]:
    """One shard, so that a send after the restore takes the place of the one after the backup."""
    user, due = add_instance("timers", "unused", "--shards", "1"), int(time.time()) + 86400
    old.do("topic", "create", "timeouts", "--type", "delay", "--instance", "timers")
    return {"user": user, "due": due, "kept": delay(old, log_in(old, user), "before the backup", due)}


def recall_after_restore(timers: dict[str, Any]) -> None:
    client = log_in(new, timers["user"])
    later = delay(new, client, "after the restore", timers["due"])
    refused("the handle of a send after the backup recalls no other message", new,
            ("message", "recall", "timeouts", timers["lost"], "--client", client), 1, "sent after the backup")
    for what, handle in (("before the backup", timers["kept"]), ("after the restore", later)):
        expect("a message from %s is recalled" % what, new.ask("message", "recall", "timeouts", handle, "--client", client)["recalled"])


def use_shop(user):
    """What fixture.Checks compares: a group that is halfway and holds some, and one with a dead letter."""
    client = log_in(old, user)
    until("a dead letter", lambda: old.receive(client, "orders", "strict", 1, "--wait", "300ms")
          or old.do("message", "tail", "%DLQ%strict", "--client", client, "--from", "earliest", "--wait", "100ms"))
    done = {message["messageId"] for message in old.receive(client, "orders", "billing", 10, "--ack")}
    held = {message["messageId"] for message in old.receive(client, "orders", "billing", 3, "--invisible", IN_FLIGHT)}
    messages = {topic: [fixture.summary(message) for message in old.tail(client, topic, least)]
                for topic, least in (("orders", 30), ("%DLQ%strict", 1))}
    pending = {message["messageId"]: 1 + (message["messageId"] in held)
               for message in messages["orders"] if message["messageId"] not in done}
    expect("the old cluster has what is to be kept", (len(held), len(pending), len(messages["%DLQ%strict"])) == (3, 20, 1))
    settings = {command: old.ask(*command.split(), "--settings")
                for command in ("topic list --instance shop", "group list --instance shop")}
    settings["user list --instance shop"] = [{"accessKey": "shopapp", "admin": False}, {"accessKey": "shopdeploy", "admin": True}]
    old.do("instance", "update", "shop", "--broker-name", "broker-a", "--auto-create-topics", "true", "--spare-broker", "true")
    settings["instance show shop"] = {"brokerName": "broker-a", "autoCreateTopics": True, "spareBroker": True}
    shown = old.ask("instance", "capacity", "shop")
    settings["instance capacity shop"] = {name: shown[name] for name in ("mode", "reserved", "lossless", "maximum")}
    return {"users": [user], "settings": settings, "messages": {"shop": messages}, "inDoubt": {},
            "offsets": [{"instance": "shop", "topic": "orders", "group": group,
                         "offsets": old.offsets(client, "shop", "orders", group)} for group in ("billing", "strict")],
            "groups": [{"instance": "shop", "topic": "orders", "group": "billing", "pending": pending}]}


def receipts_of(sent, body):
    return [{"messageId": receipt["messageId"], "offset": receipt["offset"], "body": body} for receipt in sent.get("receipts", [])]


class Load(threading.Thread):
    """Sends to `demo`, and to a topic whose retention takes it at once, and keeps the receipts."""

    def __init__(self, brief):
        super().__init__(daemon=True)
        self.brief, self.receipts, self.is_on = brief, [], True

    def run(self):
        while self.is_on:
            body = noise(4000)
            result = old.run("message", "send", "demo", body, "--count", "20", "--rate", "100", "-o", "json")
            self.receipts += receipts_of(json.loads(result.stdout or "{}"), body)
            old.run("message", "send", "ticks", noise(20000), "--count", "2", "--client", self.brief)

    def wait(self, more):
        count = len(self.receipts) + more
        until("more is sent", lambda: len(self.receipts) >= count)


def write_fixture(wanted):
    old.do("cluster", "backup", BACKUP, "--with-secrets", *SECRETS)
    os.makedirs(STORED, exist_ok=True)
    name = "%s/%d" % (STORED, fixture.load(BACKUP + "/manifest.json")["version"])
    with tarfile.open(name + ".tar.xz", "w:xz") as archive:
        for entry in sorted(os.listdir(BACKUP)):
            archive.add(os.path.join(BACKUP, entry), entry)
    fixture.save(wanted, name + ".json")
    expect("the fixture is written", tarfile.is_tarfile(name + ".tar.xz"))


def first_backup(user):
    os.mkdir(WORK + "/other")
    shutil.copy(WRONG, WORK + "/other")
    refused("a directory with other files is refused", old, ("cluster", "backup", WORK + "/other"), 5, "is not a backup")
    refused("secrets need a passphrase", old, ("cluster", "backup", BACKUP, "--with-secrets", "--passphrase-file", WORK + "/none"),
            2, "cannot be read")
    epochs = [shard["epoch"] for shard in old.ask("shard", "list")]
    made = old.ask(*patiently("backup", BACKUP, "--with-secrets", *SECRETS))
    expect("a backup copies the logs once", 0 < made["copiedBytes"] == sum(sizes().values()), made)
    expect("and fences nobody", epochs == [shard["epoch"] for shard in old.ask("shard", "list")])
    expect("its directory is closed to others", os.stat(BACKUP).st_mode & 0o777 == 0o700)
    secret = user["secret"].encode()
    expect("no file has a secret in clear", not any(secret in read(path) for path in glob.glob(BACKUP + "/*")))
    expect("who read secrets and blocks is logged",
           logged(old, "meta", "operator.backup") and logged(old, "storage", "operator.reads_blocks"))
    until("the audit has it", lambda: "cluster_backup" in old.do("audit", "list", "-o", "json"))


def killed_backup(load):
    add_instance("passing", "few", "--shards", "1")
    load.start()
    load.wait(100)
    before = sum(sizes().values())
    running = old.run(*patiently("backup", BACKUP, "--rate", "20KiB"), background=True)
    until("the backup copies", lambda: sum(sizes().values()) > before)
    refused("two at once are refused", old, ("cluster", "backup", BACKUP), 5, "is using this directory")
    running.kill()
    running.communicate()
    with open(max(glob.glob(BACKUP + "/*.blocks"), key=os.path.getmtime), "ab") as file:
        file.write(b"TMQB, torn")
    checked = old.ask("cluster", "backup", BACKUP, "--verify", *SECRETS)
    expect("killed midway, the backup before is whole", checked["whole"] and checked["generation"] == 1, checked)


def backup_under_load(load):
    """Gives the receipts of what the backup in WORK/loaded must have."""
    receipts, before = list(load.receipts), sum(sizes().values())
    running = old.run(*patiently("backup", BACKUP, "--rate", "400KiB", "--with-secrets", *SECRETS, "-o", "json"), background=True)
    until("the backup goes on", lambda: sum(sizes().values()) > before)
    kill(old, "compute-1")
    kill(old, "storage-1")
    old.do("instance", "delete", "passing", "--yes", "--timeout", "60s")
    _, errors = running.communicate(timeout=WAIT_SECONDS)
    expect("it ends while nodes are killed, segments roll and an instance goes", running.returncode == 0, errors)
    shutil.copytree(BACKUP, WORK + "/loaded")
    load.wait(20)
    load.is_on = False
    load.join()
    return receipts


def brief_shard(where):
    return next(shard for shard in where.ask("shard", "list") if shard["shard"] == "brief-s0")


def later_backups():
    trim = brief_shard(old)["trim"]
    until("retention trims", lambda: brief_shard(old)["trim"] > trim)
    before = sizes()
    made, after = old.ask(*patiently("backup", BACKUP)), sizes()
    grown = sum(size - before.get(name, 0) for name, size in after.items())
    expect("the next one copies only what is new", 0 < grown <= made["copiedBytes"] < sum(after.values()) and
           made["copiedBytes"] - grown <= made["droppedBytes"], (made, grown))
    expect("and drops what was trimmed or deleted", made["droppedBytes"] >= sum(
        size for name, size in before.items() if name not in after) > 0 and len(made["instances"]) == 4, made)
    old.do("instance", "delete", "brief", "--yes", "--timeout", "60s")
    expect("of a quiet cluster nothing is copied", old.ask(*patiently("backup", BACKUP))["copiedBytes"] == 0)


def flip(path):
    content = bytearray(read(path))
    content[len(content) // 2] ^= 1
    with open(path, "wb") as file:
        file.write(content)


def damage():
    """WORK/damaged has a flipped byte in a log of `default`, and no secrets."""
    damaged = WORK + "/damaged"
    shutil.copytree(BACKUP, damaged)
    for path in (damaged + "/manifest.json", *glob.glob(damaged + "/catalog-*")):
        flip(path)
        refused("a flipped byte in %s is found" % os.path.basename(path), old, ("cluster", "backup", damaged, "--verify"), 9, "is damaged")
        flip(path)
    name = max(sizes(), key=sizes().__getitem__)
    flip(damaged + "/" + name)
    refused("and one in a log", old, ("cluster", "backup", damaged, "--verify"), 9, "damaged: " + name)
    os.remove(BACKUP + "/" + name)
    made = old.ask(*patiently("backup", BACKUP))
    expect("a file that was deleted is copied anew", made["copiedBytes"] == sizes()[name] and
           old.ask("cluster", "backup", BACKUP, "--verify")["whole"], made)


def backup_without_storage():
    """Nothing proves where the open segments end, and the backup before has more of them."""
    old.do(*patiently("backup", BACKUP))
    before = sizes(), read(BACKUP + "/manifest.json")
    for name in ("storage-1", "storage-2", "storage-3", "compute-1", "compute-2"):
        old.do("dev", "kill", name)
    refused("without owners and storage nodes no backup is made", old, ("cluster", "backup", BACKUP, "--timeout", "2s"),
            3, "less data than the last backup contains")
    expect("and the one before stays as it was", before == (sizes(), read(BACKUP + "/manifest.json")), sizes())


def empty():
    for instance in new.ask("instance", "list"):
        new.do("instance", "delete", instance["instance"], "--yes", "--timeout", "60s")


def interrupted(folder, *words):
    """A restore that is killed when it has stored one more segment."""
    def stored():
        return read(new.folder + "/meta-1/log").count(b"command=restore_segment")
    before = stored()
    running = new.run(*patiently("restore", folder, "--rate", "300KiB", *words), background=True)
    until("the restore writes", lambda: stored() > before or running.poll() is not None)
    running.kill()
    errors = running.communicate()[1]
    expect("a restore is killed midway: no instance shows", running.returncode < 0 and new.ask("instance", "list") == [], errors)


def is_named_unfinished():
    return "restore.unfinished" in [finding["id"] for finding in json.loads(new.run("cluster", "health", "-o", "json").stdout)["findings"]]


def restore():
    loaded = WORK + "/loaded"
    refused("a cluster in use is refused", new, ("cluster", "restore", loaded, *SECRETS), 5, "restore into a new cluster")
    refused("a backup is of one cluster", new, ("cluster", "backup", BACKUP), 5, "another cluster")
    empty()
    refused("a wrong passphrase is refused", new, ("cluster", "restore", loaded, "--passphrase-file", WRONG), 6,
            "wrong passphrase for this backup")
    refused("so is a damaged backup", new, ("cluster", "restore", WORK + "/damaged"), 9, "--accept-loss")
    planned = new.ask("cluster", "restore", loaded, "--dry-run", *SECRETS)
    expect("a dry run warns of retention, and changes nothing", new.ask("instance", "list") == [] and
           [entry["instance"] for entry in planned["instances"] if entry["pastRetention"]] == ["brief"], planned)
    expect("with its secrets only the client file is stale", planned["staleSecrets"] == 0 and planned["staleRecallHandles"] == [] and
           planned.get("staleClient", "").endswith("client.json"), planned)
    warned = new.run("cluster", "restore", loaded, "--dry-run", "--new-secrets")
    expect("without them it warns of handles and secrets", warned.returncode == 0 and
           "recall handles of instance timers stale" in warned.stderr and "tidectl user rotate" in warned.stderr, warned)
    interrupted(WORK + "/damaged", "--accept-loss")
    refused("no other backup is restored meanwhile", new, ("cluster", "restore", loaded, "--yes", *SECRETS), 5, "--abort")
    refused("and no instance is made", new, ("instance", "create", "early"), 5, "a restore has not ended")
    expect("a dry run would give it up", new.ask("cluster", "restore", "--abort", "--dry-run")["aborted"])
    expect("cluster health names it", is_named_unfinished())
    expect("it can be given up", new.ask("cluster", "restore", "--abort")["aborted"] and not is_named_unfinished())
    interrupted(loaded, "--yes", *SECRETS)
    kill(new, "meta-1")
    done = new.ask(*patiently("restore", loaded, "--yes", *SECRETS))
    expect("it goes on where it was", done["resumed"] and done["missing"] == [] and done["newSecrets"] == [] and
           0 < done["copiedBytes"] < sum(sizes(loaded).values()), done)
    expect("cluster health names it no more", not is_named_unfinished())
    expect("in a cluster of another id", new.ask("cluster", "status")["clusterId"] != done["clusterId"])


def has_all(what, client, receipts):
    found = {message["messageId"]: message for message in new.tail(client, "demo", len(receipts))}
    wrong = [text for text in (fixture.difference(receipt, found.get(receipt["messageId"])) for receipt in receipts) if text]
    expect("%s: %d messages" % (what, len(receipts)), receipts and not wrong, wrong)


def billed(instance):
    return sum(line["quantity"] for line in new.ask("bill", "show", "--instance", instance)["lines"] if line["item"] == "messages")


def compare(wanted, demo, receipts):
    hour = time.time() // 3600
    expect("nothing of the backup is billed again", billed("default") == 0, billed("default"))
    client = log_in(new, demo)
    body = noise(4000)
    receipts += receipts_of(new.ask("message", "send", "demo", body, "--count", "200", "--client", client), body)
    expect("what is new is billed", billed("default") == 200 or hour != time.time() // 3600, billed("default"))
    has_all("all that was acknowledged before the backup is there", client, receipts)
    checks = fixture.Checks(new, wanted, report)
    checks.log_in()
    new.do("topic", "create", "later", "--instance", "shop")
    expect("a new topic has no messages of a deleted one",
           new.do("message", "tail", "later", "--client", checks.clients["shop"], "--from", "earliest", "--wait", "300ms") == "")
    new.do("topic", "delete", "later", "--yes", "--instance", "shop")
    fixture.check_all(checks)
    until("retention trims a restored log", lambda: brief_shard(new)["segments"][0]["seq"] > 1)
    new.kill()
    start(new, sys.argv[4])
    has_all("and after all nodes were killed", client, receipts)


def restore_damaged():
    empty()
    done = new.ask(*patiently("restore", WORK + "/damaged", "--accept-loss", "--replicas", "2"))
    lost = [entry["to"] - entry["from"] for entry in done["missing"]]
    expect("with --accept-loss the report names the one block", lost == [1] and len(done["damagedFiles"]) == 1, done)
    user = next(user for user in done["newSecrets"] if user["instance"] == "default")
    count = done["instances"][0]["messages"]
    found = new.tail(new.client("default", user["accessKey"], user["secretKey"]), "demo", count)
    expect("and a new secret reads all the rest", 0 < len(found) == count, (len(found), count))


def rot(size):
    """On every disk, the block of the one message of this size (net/proto/block.h)."""
    for path in glob.glob(old.folder + "/storage-*/data/journal/*.vol"):
        content = read(path)
        for match in re.finditer(b"TMQB", content):
            if size <= int.from_bytes(content[match.start() + 72:match.start() + 76], "little") < size + 20000:
                with open(path, "r+b") as file:
                    file.seek(match.start() + 120)
                    file.write(b"ROTTEN")


def backup_of_troubles(demo):
    """WORK/troubled: of a cluster with a loss that was accepted, and no compute node."""
    def state(shard):
        return json.loads(old.run("shard", "accept-loss", shard, "--dry-run", "-o", "json").stdout or "{}").get("state")
    start(old, sys.argv[3])
    client = log_in(old, demo)
    old.do("topic", "create", "frail", "--queues", "1")
    for words in (("before",), ("--size", "70000"), ("behind",)):
        old.do("message", "send", "frail", *words, "--client", client)
    old.stop()
    rot(70000)
    old.run("dev", "up", "--detach", "--timeout", "5s", "--port-base", sys.argv[3], "--config", WORK + "/settings")
    shard = old.ask("topic", "show", "frail")["owners"][0]["broker"]
    until("the shard misses a block", lambda: state(shard) == "lost")
    old.do("shard", "accept-loss", shard, "--yes", "--timeout", "60s")
    old.do("message", "send", "frail", "--size", "4MiB", "--client", client)
    old.do("message", "send", "frail", "last", "--client", client)
    old.do(*patiently("backup", WORK + "/troubled", "--with-secrets", *SECRETS))
    old.do("message", "send", "frail", "unproven", "--client", client)
    for name in ("compute-1", "compute-2"):
        old.do("dev", "kill", name)
    refused("without owners a backup is made, and says what it may lack", old,
            ("cluster", "backup", WORK + "/troubled", "--with-secrets", *SECRETS, "--timeout", "3s"), 9, "had no owner")
    old.stop()


def restore_troubled(demo):
    backup_of_troubles(demo)
    empty()
    done = new.ask(*patiently("restore", WORK + "/troubled", "--replicas", "1", *SECRETS))
    expect("the report names the loss and the shards without an owner", {entry["why"] for entry in done["missing"]} ==
           {"given up before the backup", "the shard had no owner during the backup"}, done["missing"])
    bodies = [(message.get("body") or "")[:10] for message in new.tail(log_in(new, demo), "frail", 4)]
    expect("all around the loss is there", bodies[:2] == ["before", "behind"] and bodies[3:] == ["last"], bodies)


def restart_new(settings):
    new.stop()
    with open(WORK + "/settings", "w", encoding="utf-8") as file:
        file.write(SETTINGS + settings)
    start(new, sys.argv[4])


def fill(name, count, *words):
    """An instance of the new cluster with so many messages that take 90 kB each. Gives its client and their receipts."""
    new.do("instance", "create", name, *words)
    new.do("topic", "create", "demo", "--instance", name)
    client, receipts = new.client(name, name, new.ask("user", "create", name, "--instance", name)["secretKey"]), []
    for _ in range(count):
        body = base64.b64encode(os.urandom(90000)).decode()
        receipts += receipts_of(new.ask("message", "send", "demo", body, "--client", client), body)
    return client, receipts


def comes_back(what, folder, *filled):
    empty()
    done = new.ask(*patiently("restore", folder, *SECRETS))
    expect(what + ": the restore misses nothing", done["missing"] == [] and
           sorted(entry["messages"] for entry in done["instances"]) == sorted(len(receipts) for _, receipts in filled), done)
    for client, receipts in filled:
        has_all(what, client, receipts)


def backup_asleep():
    """An instance of the mode `unlimited`, as `default` is, would sleep only with `sleep-unlimited`."""
    def is_asleep():
        return all(shard["state"] == "idle" and all(segment["state"] == "sealed" for segment in shard["segments"])
                   for shard in new.ask("shard", "list"))

    def wakes():
        return read(new.folder + "/meta-1/log").count(b"reason=request")
    empty()
    restart_new("meta.sleep-after = 2s\n")
    filled = fill("night", 60, "--mode", "cumulative")
    running = paused_backup(WORK + "/dusk")
    until("the instance falls asleep in the middle of a backup", is_asleep)
    before = wakes()
    resume("a backup ends though its instance has fallen asleep", running)
    made = new.ask(*patiently("backup", WORK + "/night", "--with-secrets", *SECRETS))
    expect("one of a sleeping instance copies all", made["copiedBytes"] >= sum(sizes(WORK + "/dusk").values()) > 0, made)
    expect("and neither wakes it", wakes() == before)
    for name in ("dusk", "night"):
        comes_back(name, WORK + "/" + name, filled)


def paused_backup(folder, rate="1MiB"):
    """It has its metadata and its first blocks."""
    running = new.run(*patiently("backup", folder, "--rate", rate, "--with-secrets", *SECRETS), background=True)
    until("the backup copies", lambda: running.poll() is not None or (os.path.isdir(folder) and sum(sizes(folder).values()) > 0))
    running.send_signal(signal.SIGSTOP)
    atexit.register(running.kill)
    expect("a backup is paused midway", running.poll() is None and not os.path.exists(folder + "/manifest.json"))
    return running


def resume(what, running):
    running.send_signal(signal.SIGCONT)
    errors = running.communicate(timeout=2 * WAIT_SECONDS)[1]
    expect(what, running.returncode == 0, errors)


def backup_during_drain():
    """Of `single` the drained node has the only copies, so a backup has to follow them."""
    def storage(name):
        return next(node for node in new.ask("storage", "list") if node["node"] == name)

    def copies():
        return int(re.findall(r"^tidemq_meta_segments_copying (\d+)", urllib.request.urlopen(metrics).read().decode(), re.M)[0])
    empty()
    restart_new("storage.repair-rate = 1MiB\n")
    metrics = "http://%s/metrics" % next(node["http"] for node in new.state()["nodes"] if node["name"] == "meta-1")
    new.do("storage", "rebalance", "--off")
    filled = fill("single", 100, "--replicas", "1"), fill("triple", 100)
    name = max(new.ask("storage", "list"), key=lambda node: node["onlyCopies"])["node"]
    running = paused_backup(WORK + "/before")
    drain = new.run("storage", "drain", name, "--timeout", "120s", background=True)
    until("the drain copies", lambda: copies() > 0)
    second = paused_backup(WORK + "/during")
    expect("... which began while segments were being drained", storage(name)["segments"] > 0, storage(name))
    resume("it ends beside the drain", second)
    errors = drain.communicate(timeout=2 * WAIT_SECONDS)[1]
    expect("and so does the drain", drain.returncode == 0 and storage(name)["segments"] == 0, errors)
    new.do("storage", "remove", name, "--yes")
    resume("a backup from before the drain ends after the node is removed", running)
    for folder in ("before", "during"):
        comes_back(folder + " the drain", WORK + "/" + folder, *filled)


def backup_across_growth() -> None:
    """The instance grows while the first backup copies. The second backup continues in the same directory."""
    folder, instance = WORK + "/growing", growth_data.INSTANCE
    empty()
    keys = growth_data.create(new)
    client = new.client(instance, *keys)
    fill("ballast", 12, "--shards", "1")
    before = growth_data.places(new, instance, "placed"), new.tail(client, "placed", 6)
    running = paused_backup(folder, "512KiB")
    wanted = growth_data.grow(new, keys, "1h")
    resume("a backup ends though an instance has grown meanwhile", running)
    shutil.copytree(folder, WORK + "/ungrown")
    made = new.ask(*patiently("backup", folder, "--with-secrets", *SECRETS))
    expect("the next one copies only what is new",
           0 < made["copiedBytes"] == sum(sizes(folder).values()) - sum(sizes(WORK + "/ungrown").values()), made)
    empty()
    new.do(*patiently("restore", WORK + "/ungrown", *SECRETS))
    expect("the first restores the state before the growth", new.ask("instance", "show", instance)["shards"] == 2 and
           before == (growth_data.places(new, instance, "placed"), new.tail(client, "placed", 6)))
    empty()
    done = new.ask(*patiently("restore", folder, "--retention", "2h", *SECRETS))
    expect("the second misses nothing", done["missing"] == [], done)
    wanted["topics"]["late"]["shown"]["retentionMs"] = 2 * 3600 * 1000  # --retention also raises a topic's own
    growth_data.compare(new, wanted, report, fixture.difference)
    new.do("instance", "update", instance, "--shards", "5")
    growth_data.add_queues(new, instance, "placed", 7)
    report("a restored instance grows further", fixture.difference(
        [*wanted["topics"]["placed"]["shown"]["owners"], {"broker": instance + "-s4"}], growth_data.places(new, instance, "placed")))


def restore_stored():
    """Backups that earlier versions wrote."""
    for path in sorted(glob.glob(STORED + "/*.tar.xz")):
        folder = WORK + "/stored-" + os.path.basename(path)
        fixture.unpack(path, folder)
        empty()
        new.do(*patiently("restore", folder, "--retention", "876000h", *SECRETS))
        checks = fixture.Checks(new, fixture.load(path.replace(".tar.xz", ".json")), report)
        checks.log_in()
        checks.settings()
        checks.messages()
        checks.offsets()
        until("the restored topics have numbers",
              lambda: all(topic["number"] for topic in new.ask("topic", "list", "--instance", "shop")))


def main():
    for path, text in ((WORK + "/settings", SETTINGS), (PASSPHRASE, "for the tests alone\n"), (WRONG, "not for these tests\n")):
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
    start(old, sys.argv[3], "--storage", "3", "--compute", "2")
    known = fixture.load(old.folder + "/client.json")
    demo = {"instance": "default", "user": known["accessKey"], "secret": known["secretKey"]}
    load = Load(log_in(old, add_instance("brief", "ticks", "--shards", "1", "--retention", "2s")))
    user = make_shop()
    if "--fixture" in sys.argv:
        write_fixture(use_shop(user))
        return
    timers = make_timers()
    first_backup(user)
    killed_backup(load)
    wanted = use_shop(user)
    receipts = backup_under_load(load)
    timers["lost"] = delay(old, log_in(old, timers["user"]), "after the backup", timers["due"])
    later_backups()
    damage()
    backup_without_storage()
    old.stop()
    start(new, sys.argv[4], "--storage", "4")
    restore()
    recall_after_restore(timers)
    compare(wanted, demo, receipts)
    restore_stored()
    backup_across_growth()
    if "full" in sys.argv:
        restore_damaged()
        restore_troubled(demo)
        backup_asleep()
        backup_during_drain()


try:
    main()
except (cluster.Refused, subprocess.SubprocessError) as error:
    report("the steps run to their end", str(error))
sys.exit(summarize())
