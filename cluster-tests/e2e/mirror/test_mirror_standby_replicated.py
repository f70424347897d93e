"""A replicated source under traffic, and a standby that is limited to two shards: what an operator sees, and what consumers get."""
import json
import random
import re
import shlex
import time

import pytest
from classic import wire
from classic.case import Case
from harness.wait import wait_until
from standby_applications import DEAD_LETTER, LATER, SOON, Mailer, Shop
from standby_regions import Regions, bodies, exported, seconds_of, send, start_small, stored_count

GAPS, LAG = "tidemq_instance_mirror_gaps_count", "tidemq_instance_mirror_lag_milliseconds"
NOTE_COUNT = 12
NOTES = sorted(f"note {i}" for i in range(NOTE_COUNT))


class Replicated(Regions):
    def status(self):
        """Returns what the standby knows without the source."""
        return self.west.query("mirror", "status")

    def findings(self):
        return {finding["id"]: finding for finding in self.report("cluster", "health", "--context", "west")["findings"]
                if finding["id"].startswith("mirror.")}

    def samples(self, metric):
        return [value for sample, value in self.west.metrics("meta-1").items() if sample.partition("{")[0] == metric]

    def assert_not_verified(self, *subjects):
        done = self.verify("-o", "json")
        assert done.returncode != 0
        assert {entry["subject"].split()[-1] for entry in json.loads(done.stdout)["verify"]["missing"]} >= set(subjects)

    def wait_until_copied(self):
        """Waits until the reported lag promises everything that the source has now."""
        def is_promised():
            asked, lag_ms = time.time(), self.status()["lagMs"]
            return lag_ms is not None and asked - lag_ms / 1000 > now

        now = time.time()
        self.wait(is_promised, "the lag covers the present")

    def wait_for_gap(self, topic):
        def gaps():
            return [gap for gap in self.status()["gaps"] if gap["topic"] == topic and gap["kind"] == "gap"]

        self.wait(gaps, f"the status shows that {topic} is not copied")
        return gaps()[0]

    def wait_until_sound(self):
        self.wait(lambda: not self.status()["gaps"] and self.samples(GAPS) == [0], "no gap is left")
        self.wait_until_copied()
        self.wait(lambda: self.findings().keys() == {"mirror.shards"}, "the health check warns only of the shards")
        self.wait_until_verified()

    def wait_until_same(self, noun, name, *fields):
        def settings(cluster):
            return [[row[field] for field in fields] for row in cluster.query(noun, "list") if row[noun] == name]

        assert settings(self.east)
        self.wait(lambda: settings(self.west) == settings(self.east), f"the {noun} {name} has the source's {fields}")

    def fill(self, topic, queue_count, word):
        self.east.run("topic", "create", topic, "--queues", queue_count)
        return [send(self.east, self.keys, topic, f"{word} {i}", i % queue_count) for i in range(NOTE_COUNT)]

    def replace_topic(self, topic):
        self.east.run("topic", "delete", topic, "--yes")
        self.fill(topic, 3, "new note")


@pytest.fixture
def regions(new_cluster, spawn, cleanup):
    east, west = new_cluster(), new_cluster()
    east.start({}, "--replicated")
    start_small(west, 2, shard_count_max=2)
    regions = Replicated(east, west, spawn)
    east.add_user("clerk")
    west.run("user", "delete", "default", "--yes")
    for group in "mailer", "billing", "audit", "trial":
        east.run("group", "create", group)
    east.run("topic", "create", "orders", "--queues", 2)
    regions.invoices = regions.fill("invoices", 3, "invoice")
    for topic in "notes", "carts", "drafts", "old":
        regions.fill(topic, 2, "note")
    for group in "audit", "trial":
        assert bodies(regions.receive(east, "notes", group, NOTE_COUNT)) == NOTES
    regions.shop, regions.mailer = (kind(cleanup, east, regions.keys, "orders") for kind in (Shop, Mailer))
    regions.start_mirror()
    regions.wait(lambda: regions.findings().keys() == {"mirror.shards"}, "the health check warns of the shards")
    regions.wait_until_copied()
    regions.wait(lambda: west.query("group", "show", "audit")["lag"] == 0, "the position of audit is copied")
    return regions


def test_administration(regions):
    """The standby follows more queues, settings and rules, and keeps the copy of a deleted topic without an alert."""
    east, west = regions.east, regions.west
    east.run("topic", "update", "orders", "--queues", 3, "--max-send-tps", 5000)
    east.run("topic", "update", "carts", "--permission", "read")
    east.run("group", "update", "billing", "--max-attempts", 5)
    east.run("acl", "grant", "clerk", "--topic", "carts", "--actions", "sub")
    east.run("topic", "delete", "old", "--yes")
    regions.wait_until_same("topic", "orders", "queues", "maxSendTps")
    regions.wait_until_same("topic", "carts", "permission")
    regions.wait_until_same("group", "billing", "maxAttempts")
    regions.wait(lambda: west.query("acl", "list", "clerk") == east.query("acl", "list", "clerk"), "the rule is copied")
    regions.wait(lambda: any(remark["topic"] == "old" for remark in regions.status()["remarks"]), "the status mentions the deleted topic")
    assert "old" not in [gap["topic"] for gap in regions.status()["gaps"]] and "topic old" not in str(regions.findings())
    assert len(exported(west, "old")) == NOTE_COUNT
    regions.wait_until_sound()


def test_missed_changes(regions):
    """--verify fails for what a killed mirror has missed, and a new mirror follows the changes."""
    east, west = regions.east, regions.west
    regions.mirror.kill()
    regions.fill("refunds", 2, "refund")
    east.run("topic", "update", "orders", "--queues", 5)
    east.run("user", "delete", "clerk", "--yes")
    east.add_user("courier")
    regions.replace_topic("carts")
    regions.assert_not_verified("refunds", "courier", "carts")
    regions.mirror.start()
    regions.wait_until_same("topic", "orders", "queues")
    regions.wait(lambda: {user["accessKey"] for user in west.query("user", "list")} == {"default", "shop", "courier"}, "the users follow")
    regions.wait_until_same("topic", "refunds", "queues")
    regions.wait(lambda: stored_count(west, "refunds") == NOTE_COUNT, "the new topic is copied")


def test_replaced_topic(regions, is_full):
    """A topic that is created again is reported everywhere, and the one command that the mirror names continues it."""
    regions.mirror.kill()
    regions.replace_topic("carts")
    regions.mirror.start()
    command, = re.findall(r"`(tidectl [^`]*)`", regions.wait_for_gap("carts")["hint"])
    regions.wait(lambda: command in regions.mirror.said(), "the mirror names the same command")
    regions.wait(lambda: regions.samples(GAPS) == [1], "the metric of the alert counts the gap")
    regions.wait(lambda: "carts" in str(regions.findings().get("mirror.gap")), "the health check names the topic")
    if is_full:  # The command waits for a running mirror before it fails.
        regions.assert_not_verified("carts")
    assert bodies(exported(regions.west, "carts")) == NOTES
    regions.run(*shlex.split(command)[1:], "--yes")
    regions.wait_until_same("topic", "carts", "queues")
    regions.wait(lambda: bodies(exported(regions.west, "carts")) == [f"new {note}" for note in NOTES], "the new topic is copied")
    regions.wait_until_sound()


@pytest.mark.slow
def test_alert(regions):
    """A mirror that is dead for a minute raises the alert and the finding, also after the standby's nodes have restarted."""
    regions.mirror.kill()
    time.sleep(61)
    for name in regions.west.nodes():
        regions.west.kill_node(name)
        regions.west.start_node(name)
    assert wait_until(lambda: regions.samples(LAG), "the restarted standby exports no lag")[0] > 60_000
    assert "mirror.lag" in regions.findings()
    regions.mirror.start()
    regions.wait_until_sound()


def change_groups(regions):
    """One group is reset and another is created again while no mirror runs. Returns what the second one has consumed since."""
    east = regions.east
    regions.mirror.kill()
    east.run("topic", "delete", "old", "--yes")
    east.run("topic", "update", "orders", "--queues", 5)
    east.run("group", "reset", "audit", "--to", "earliest", "--yes")
    east.run("group", "delete", "trial", "--yes")
    east.run("group", "create", "trial", "--max-attempts", 3)
    tried = bodies(regions.receive(east, "notes", "trial", 2))
    regions.mirror.start()
    regions.wait_until_same("group", "trial", "maxAttempts")
    return tried


def kill_nodes(regions, is_full):
    """After nodes of each role were killed under traffic, no gap is reported and --verify passes. The full run kills each node twice."""
    east, orders = regions.east, regions.shop.acknowledged
    leader = next(voter["name"] for voter in east.query("meta", "list")["nodes"] if voter["role"] == "leader")
    drawn = random.sample(2 * list(east.nodes()), 2 * len(east.nodes())) if is_full else []
    for number, names in enumerate([[leader, "storage-1"], [min(east.owners())], *([name] for name in drawn)]):
        print("Killing", *names)
        for name in names:
            east.kill_node(name)
        if number >= 2:
            east.run("topic", "update", "orders", "--queues", 5 + number // 2)
            east.run("message", "dlq", "resend", "mailer", "--all")
        if number >= 2 and number % 3 == 0:
            regions.mirror.kill()
            regions.mirror.start()
        goal = len(orders) + 20
        regions.wait(lambda goal=goal: len(orders) > goal, "the source takes orders")
        for name in names:
            east.start_node(name)
    regions.wait_until_sound()


def resend_letters(regions):
    """Gives the source dead letters and retries in every state. Returns the dead letters of `billing`, three for each state."""
    east, mailer = regions.east, regions.mailer
    assert len(regions.receive(east, "invoices", "billing", NOTE_COUNT)) == NOTE_COUNT
    with east.connect() as connection:
        for sent in regions.invoices[:9]:
            position = int(sent["extFields"]["msgId"][16:], 16)
            assert connection.call(wire.SEND_BACK, offset=position, group="billing", delayLevel=DEAD_LETTER)["code"] == 0
    ids = {letter["body"]: letter["messageId"] for letter in exported(east, "%DLQ%billing")}
    letters = sorted(ids)
    east.run("message", "dlq", "resend", "billing", *map(ids.get, letters[:3]))
    assert bodies(regions.receive(east, "invoices", "billing", 3)) == letters[:3]
    east.run("message", "dlq", "resend", "billing", *map(ids.get, letters[3:6]))
    mailer.reads_retries = False
    before = set(mailer.failed)
    regions.wait(lambda: {level for body, level in mailer.failed.copy().items() if body not in before} == {DEAD_LETTER, SOON, LATER},
                 "orders fail in each way")
    assert east.query("message", "dlq", "resend", "mailer", "--all")["resent"] > 0
    return letters


def fail_over(regions):
    """The report names the topic that is not copied. Returns the time until which it says that the copy is complete."""
    prepared = time.time()
    regions.wait_until_copied()
    regions.replace_topic("drafts")
    regions.wait_for_gap("drafts")
    destroyed = regions.destroy_source()
    regions.shop.stop()
    regions.mailer.stop()
    report = regions.fail_over()
    assert [gap["topic"] for gap in report["gaps"]] == ["drafts"]
    assert [topic["lagMs"] for topic in report["topics"] if topic["topic"] == "drafts"] == [None]
    assert prepared < seconds_of(report["completeUntil"]) < destroyed
    return seconds_of(report["completeUntil"])


def consume_orders(regions, agent, complete_until):
    """An official classic consumer gets every promised order that was not handled: new ones, retries and dead letters."""
    def arrived():
        return {message["body"].decode() for message in consumer.messages()}

    mailer = regions.mailer
    owed = {body for body, at in regions.shop.acknowledged.items() if at < complete_until} - mailer.done
    assert {mailer.failed.get(body) for body in owed} >= {DEAD_LETTER, SOON, LATER}
    regions.west.run("message", "dlq", "resend", "mailer", "--all")
    consumer = Case(regions.west, agent, "standby").consumer(group="mailer", topic="orders", keys=regions.keys)
    wait_until(lambda: owed <= arrived(), lambda: f"these are lost: {[(body, mailer.failed.get(body)) for body in owed - arrived()]}")
    assert min(mailer.done, key=lambda body: int(body.split()[1])) not in arrived(), "the group has begun from the start"


@pytest.mark.setup("clients")
def test_failover(regions, new_agent, is_full):
    """After kills of nodes and the loss of the source, each group continues where it stood at the source."""
    west, agent = regions.west, new_agent("go")
    tried = change_groups(regions)
    kill_nodes(regions, is_full)
    letters = resend_letters(regions)
    consume_orders(regions, agent, fail_over(regions))
    # Resent dead letters arrive unless they were acknowledged, and only the others can be resent.
    assert bodies(regions.receive(west, "invoices", "billing", 3)) == letters[3:6]
    assert west.query("message", "dlq", "resend", "billing", "--all")["resent"] == 3
    assert bodies(regions.receive(west, "invoices", "billing", 3)) == letters[6:]
    wait_until(lambda: west.query("group", "show", "billing")["lag"] == 0, "more waits for billing")
    assert bodies(regions.receive(west, "notes", "audit", NOTE_COUNT)) == NOTES
    arrived = bodies(regions.receive(west, "notes", "trial", west.query("group", "show", "trial")["lag"]))
    assert {*arrived, *tried} == set(NOTES)
