"""The steps of `cluster-tests/e2e/mirror/standby replicated`. Each builds on the one before, so the first failure ends the script."""
import json
import random
import re
import shlex
import time

from applications import DEAD_LETTER, LATER, SOON, Mailer, Shop
from classic import wire
from classic.case import Case
from classic.mirror import Mirror
from harness.wait import wait_until
from regions import (
    Regions,
    as_client,
    exported,
    samples,
    seconds_of,
    send,
    stored_count,
)

STANDBY = "--context west --from-context east"
GAPS, LAG = "tidemq_instance_mirror_gaps_count", "tidemq_instance_mirror_lag_milliseconds"
NOTE_COUNT = 12


class ReplicatedStory:
    def __init__(self, run):
        self.run, self.regions = run, Regions(run, is_replicated=True)
        self.east, self.west = self.regions.east, self.regions.west

    def steps(self):
        return (self.set_up, self.administer, self.administer_without_mirror, self.continue_topic, self.kill_nodes,
                *([self.raise_alert] if self.run.is_full else []), self.resend_letters, self.fail_over, self.consume_orders,
                self.consume_letters, self.consume_notes)

    def wait(self, condition, what):
        wait_until(lambda: condition() or not self.mirror.is_running(), lambda: f"{what}; the mirror said: {self.mirror.said()[-1500:]}")
        assert self.mirror.is_running(), f"the mirror has ended: {self.mirror.said()[-1500:]}"

    # ---- what an operator sees ----

    def status(self):
        """Returns what the standby knows without the source."""
        return self.west.query("mirror", "status")

    def findings(self):
        health = json.loads(self.regions.tidectl("cluster", "health", "--context", "west", "-o", "json").stdout)
        return {finding["id"]: finding for finding in health["findings"] if finding["id"].startswith("mirror.")}

    def verify(self):
        return self.regions.follow(f"tidectl mirror status {STANDBY} --verify")

    def assert_not_verified(self, *subjects):
        done = self.regions.follow(f"tidectl mirror status {STANDBY} --verify", "-o", "json")
        missing = {entry["subject"].split()[-1] for entry in json.loads(done.stdout)["verify"]["missing"]}
        assert done.returncode != 0 and missing >= set(subjects), done

    def wait_until_copied(self):
        """Waits until the reported lag promises everything that the source has now."""
        now = time.time()

        def is_promised():
            asked, lag_ms = time.time(), self.status()["lagMs"]
            return lag_ms is not None and asked - lag_ms / 1000 > now

        self.wait(is_promised, "the lag covers the present")

    def wait_for_gap(self, topic):
        def gaps():
            return [gap for gap in self.status()["gaps"] if gap["topic"] == topic and gap["kind"] == "gap"]

        self.wait(gaps, f"the status shows that {topic} is not copied")
        return gaps()[0]

    def wait_until_sound(self):
        self.wait(lambda: not self.status()["gaps"] and samples(self.west, "meta-1", GAPS) == [0], "no gap is left")
        self.wait_until_copied()
        self.wait(lambda: self.findings().keys() == {"mirror.shards"}, "the health check warns only of the shards")
        wait_until(lambda: self.verify().returncode == 0, lambda: f"the copy is verified: {self.verify()}")

    def wait_until_same(self, noun, name, *fields):
        def settings(cluster):
            return [[row[field] for field in fields] for row in cluster.query(noun, "list") if row[noun] == name]

        assert settings(self.east), f"the source has no {noun} {name}"
        self.wait(lambda: settings(self.west) == settings(self.east), f"the {noun} {name} has the source's {fields}")

    # ---- what applications do ----

    def fill(self, topic, queue_count, word):
        self.east.run("topic", "create", topic, "--queues", queue_count)
        return [send(self.east, self.keys, topic, f"{word} {i}", i % queue_count) for i in range(NOTE_COUNT)]

    def replace_topic(self, topic):
        self.east.run("topic", "delete", topic, "--yes")
        self.fill(topic, 3, "new note")

    def receive(self, cluster, topic, group, count, wait="60s"):
        found = as_client(cluster, self.keys, "receive", topic, "--group", group, "--count", count, "--ack", "--wait", wait)
        return sorted(message["body"] for message in found["messages"])

    def wait_for_orders(self):
        count = len(self.shop.acknowledged)
        self.wait(lambda: len(self.shop.acknowledged) > count + 20, "the source takes orders")

    # ---- the steps ----

    def set_up(self):
        """a standby with fewer shards copies a replicated source, and its health check warns of the shards"""
        east = self.east
        self.keys = east.add_user("shop")
        east.add_user("clerk")
        self.west.run("user", "delete", "default", "--yes")
        for group in ("mailer", "billing", "audit", "trial"):
            east.run("group", "create", group)
        east.run("topic", "create", "orders", "--queues", 2)
        self.invoices = self.fill("invoices", 3, "invoice")
        for topic in ("notes", "carts", "drafts", "old"):
            self.fill(topic, 2, "note")
        self.notes = self.receive(east, "notes", "audit", NOTE_COUNT)
        assert self.receive(east, "notes", "trial", NOTE_COUNT) == self.notes
        self.shop, self.mailer = Shop(east, self.keys, "orders"), Mailer(east, self.keys, "orders")
        self.mirror = Mirror(self.run, self.regions.words(f"tidectl mirror run {STANDBY}"), self.regions.environment)
        self.wait(lambda: self.findings().keys() == {"mirror.shards"}, "the health check warns of the shards")
        self.wait_until_copied()
        self.wait(lambda: self.west.query("group", "show", "audit")["lag"] == 0, "the position of audit is copied")

    def administer(self):
        """the standby follows more queues, settings and rules, and keeps the copy of a deleted topic without an alert"""
        east, west = self.east, self.west
        east.run("topic", "update", "orders", "--queues", 3, "--max-send-tps", 5000)
        east.run("topic", "update", "carts", "--permission", "read")
        east.run("group", "update", "billing", "--max-attempts", 5)
        east.run("acl", "grant", "clerk", "--topic", "carts", "--actions", "sub")
        east.run("topic", "delete", "old", "--yes")
        self.wait_until_same("topic", "orders", "queues", "maxSendTps")
        self.wait_until_same("topic", "carts", "permission")
        self.wait_until_same("group", "billing", "maxAttempts")
        self.wait(lambda: west.query("acl", "list", "clerk") == east.query("acl", "list", "clerk"), "the rule is copied")
        self.wait(lambda: any(remark["topic"] == "old" for remark in self.status()["remarks"]), "the status mentions the deleted topic")
        assert "old" not in [gap["topic"] for gap in self.status()["gaps"]] and "topic old" not in str(self.findings())
        assert len(exported(west, "old")) == NOTE_COUNT

    def administer_without_mirror(self):
        """--verify fails for what a killed mirror has missed, and a new mirror follows the changes"""
        east, west = self.east, self.west
        self.mirror.kill()
        self.fill("refunds", 2, "refund")
        east.run("topic", "update", "orders", "--queues", 5)
        east.run("group", "reset", "audit", "--to", "earliest", "--yes")
        east.run("group", "delete", "trial", "--yes")
        east.run("group", "create", "trial", "--max-attempts", 3)
        self.tried = self.receive(east, "notes", "trial", 2)
        east.run("user", "delete", "clerk", "--yes")
        east.add_user("courier")
        self.replace_topic("carts")
        self.assert_not_verified("refunds", "courier", "carts")
        self.mirror.start()
        self.wait_until_same("topic", "orders", "queues")
        self.wait_until_same("group", "trial", "maxAttempts")
        self.wait(lambda: {user["accessKey"] for user in west.query("user", "list")} == {"default", "shop", "courier"}, "the users follow")
        self.wait_until_same("topic", "refunds", "queues")
        self.wait(lambda: stored_count(west, "refunds") == NOTE_COUNT, "the new topic is copied")

    def continue_topic(self):
        """a topic that is created again is reported everywhere, and the one command that the mirror names continues it"""
        command, = re.findall(r"`(tidectl [^`]*)`", self.wait_for_gap("carts")["hint"])
        self.wait(lambda: command in self.mirror.said(), "the mirror names the same command")
        self.wait(lambda: samples(self.west, "meta-1", GAPS) == [1], "the metric of the alert counts the gap")
        self.wait(lambda: "carts" in str(self.findings().get("mirror.gap")), "the health check names the topic")
        if self.run.is_full:  # The command waits for a running mirror before it fails.
            self.assert_not_verified("carts")
        assert {message["body"] for message in exported(self.west, "carts")} == set(self.notes), "the old copy has changed"
        done = self.regions.tidectl(*shlex.split(command)[1:], "--yes")
        assert done.returncode == 0, done
        self.wait_until_same("topic", "carts", "queues")
        self.wait(lambda: {message["body"] for message in exported(self.west, "carts")} == {f"new {note}" for note in self.notes},
                  "the new topic is copied")

    def kill_nodes(self):
        """after nodes of each role were killed under traffic, no gap is reported and --verify passes"""
        east = self.east
        leader = next(voter["name"] for voter in east.query("meta", "list")["nodes"] if voter["role"] == "leader")
        victims = [[leader, "storage-1"], [min(east.owners())]]
        if self.run.is_full:
            victims += [[name] for name in random.sample(2 * list(east.nodes()), 2 * len(east.nodes()))]
        for number, names in enumerate(victims):
            for name in names:
                east.run("dev", "kill", name)
            if number >= 2:
                print(f"# {names[0]} is killed", flush=True)
                east.run("topic", "update", "orders", "--queues", 5 + number // 2)
                east.run("message", "dlq", "resend", "mailer", "--all")
            if number >= 2 and number % 3 == 0:
                self.mirror.kill()
                self.mirror.start()
            self.wait_for_orders()
            for name in names:
                east.run("dev", "start", name)
        self.wait_until_sound()

    def raise_alert(self):
        """a dead mirror raises the alert and the finding, also after the standby's nodes have restarted"""
        self.mirror.kill()
        killed = time.time()
        wait_until(lambda: time.time() > killed + 61, "a minute passes")
        for name in self.west.nodes():
            self.west.run("dev", "kill", name)
            self.west.run("dev", "start", name)
        wait_until(lambda: samples(self.west, "meta-1", LAG), "the restarted standby exports the lag")
        assert samples(self.west, "meta-1", LAG)[0] > 60_000
        assert "mirror.lag" in self.findings()
        self.mirror.start()
        self.wait_until_sound()

    def resend_letters(self):
        """the source has dead letters and retries in every state"""
        east = self.east
        assert len(self.receive(east, "invoices", "billing", NOTE_COUNT)) == NOTE_COUNT
        with east.connect() as connection:
            for sent in self.invoices[:9]:
                position = int(sent["extFields"]["msgId"][16:], 16)
                assert connection.call(wire.SEND_BACK, offset=position, group="billing", delayLevel=DEAD_LETTER)["code"] == 0
        ids = {letter["body"]: letter["messageId"] for letter in exported(east, "%DLQ%billing")}
        self.letters = sorted(ids)
        east.run("message", "dlq", "resend", "billing", *map(ids.get, self.letters[:3]))
        assert self.receive(east, "invoices", "billing", 3) == self.letters[:3]
        east.run("message", "dlq", "resend", "billing", *map(ids.get, self.letters[3:6]))
        self.mailer.reads_retries = False
        before = set(self.mailer.failed)
        self.wait(lambda: {level for body, level in self.mailer.failed.copy().items() if body not in before} == {DEAD_LETTER, SOON, LATER},
                  "orders fail in each way")
        assert east.query("message", "dlq", "resend", "mailer", "--all")["resent"] > 0

    def fail_over(self):
        """the failover report gives the time until which the copy is complete, and names the topic that is not copied"""
        prepared = time.time()
        self.wait_until_copied()
        self.replace_topic("drafts")
        self.wait_for_gap("drafts")
        self.regions.destroy(self.east)
        destroyed = time.time()
        self.shop.stop()
        self.mailer.stop()
        self.mirror.stop()
        report = self.regions.ask("tidectl mirror switch --all --source-gone --context west")
        topics = {topic["topic"]: topic for topic in report["topics"]}
        assert [gap["topic"] for gap in report["gaps"]] == ["drafts"] and topics["drafts"]["lagMs"] is None, report
        self.complete_until = seconds_of(report["completeUntil"])
        assert prepared < self.complete_until < destroyed, f"{prepared} < {report['completeUntil']} < {destroyed}"

    def consume_orders(self):
        """an official classic consumer gets every promised order that was not handled: new ones, retries and dead letters"""
        west = self.west
        promised = {body for body, at in self.shop.acknowledged.items() if at < self.complete_until}
        owed = promised - self.mailer.done
        assert {self.mailer.failed.get(body) for body in owed} >= {DEAD_LETTER, SOON, LATER}
        west.run("message", "dlq", "resend", "mailer", "--all")
        west.keys = self.keys
        consumer = Case(west, self.run.new_agent("go"), "standby").consumer(group="mailer", topic="orders")

        def arrived():
            return {message["body"].decode() for message in consumer.messages()}

        wait_until(lambda: owed <= arrived(),
                   lambda: f"of {len(owed)} orders, these are lost: {[(body, self.mailer.failed.get(body)) for body in owed - arrived()]}")
        repeated = arrived() & self.mailer.done
        print(f"# {len(promised)} orders were promised, {len(owed)} were still owed, and {len(repeated)} came again", flush=True)
        assert min(self.mailer.done, key=lambda body: int(body.split()[1])) not in repeated, "the group has begun from the start"

    def consume_letters(self):
        """resent dead letters arrive unless they were acknowledged, and only the others can be resent"""
        west = self.west
        assert self.receive(west, "invoices", "billing", 3) == self.letters[3:6]
        assert west.query("message", "dlq", "resend", "billing", "--all")["resent"] == 3
        assert self.receive(west, "invoices", "billing", 3) == self.letters[6:]
        wait_until(lambda: west.query("group", "show", "billing")["lag"] == 0, "nothing else waits for billing")

    def consume_notes(self):
        """a group that was reset, and one that was created again, continue where they stood at the source"""
        west = self.west
        assert self.receive(west, "notes", "audit", NOTE_COUNT) == self.notes
        arrived = self.receive(west, "notes", "trial", west.query("group", "show", "trial")["lag"])
        assert {*arrived, *self.tried} == set(self.notes), arrived
