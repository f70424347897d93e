"""The steps of `cluster-tests/e2e/mirror/standby growth`. Each builds on the one before, so the first failure ends the script."""
import time

from applications import DEAD_LETTER, Mailer, Shop
from classic.mirror import Mirror
from harness.wait import wait_until
from regions import (
    Regions,
    as_client,
    exported,
    send,
    stored_count,
    waiting_count,
)

STANDBY = "--context west --from-context east"
FIELDS = ("queues", "openQueues", "orderedQueues", "growth", "retentionMs")


def shard_count(cluster):
    return cluster.query("instance", "show", "default")["shards"]


def contents(cluster, topic):
    return sorted(message["body"] for message in exported(cluster, topic))


class GrowthStory:
    def __init__(self, run):
        self.run, self.regions = run, Regions(run, shard_count=2)
        self.east, self.west = self.regions.east, self.regions.west
        self.reminders: list[str] = []  # the bodies of the delayed messages that must arrive
        self.far_ids: list[str] = []  # of those that wait until the end

    def steps(self):
        return self.set_up, self.grow, self.grow_without_mirror, self.switch, self.grow_after_switch, self.consume

    def wait(self, condition, what):
        wait_until(lambda: condition() or not self.mirror.is_running(), lambda: f"{what}; the mirror said: {self.mirror.said()[-1500:]}")
        assert self.mirror.is_running(), f"the mirror has ended: {self.mirror.said()[-1500:]}"

    def wait_until_same(self):
        def shape(cluster):
            return {row["topic"]: [row.get(field) for field in FIELDS] for row in cluster.query("topic", "list")}

        self.wait(lambda: shape(self.west) == shape(self.east), "the topics have the source's queues and settings")

    def wait_until_verified(self):
        def verify():
            return self.regions.follow(f"tidectl mirror status {STANDBY} --verify")

        wait_until(lambda: verify().returncode == 0, lambda: f"the copy is verified: {verify()}; the mirror said: {self.mirror.said()}")

    def add_queues(self, cluster, count):
        for topic in ("orders", "reminders"):
            cluster.run("topic", "update", topic, "--queues", count)
        wait_until(lambda: all("openQueues" not in row for row in cluster.query("topic", "list")), "the queues are open")

    def remind(self, queue_count):
        """Puts a message that is due soon into each queue, and sends as many that wait for a day."""
        for queue in range(queue_count):
            body, due_ms = f"reminder {len(self.reminders)}", int(time.time() + 12) * 1000
            response = send(self.east, self.keys, "reminders", body, queue, f"TIMER_DELIVER_MS\1{due_ms}\2")
            assert response["code"] == 0, response
            self.reminders.append(body)
        sent = as_client(self.east, self.keys, "send", "reminders", "tomorrow", "--delay", "23h", "--count", queue_count)
        self.far_ids += [receipt["messageId"] for receipt in sent["receipts"]]

    def grow_source(self, count):
        self.east.run("instance", "update", "default", "--shards", count)
        self.add_queues(self.east, count)
        self.remind(count)
        wait_until(lambda: {letter["queue"] for letter in exported(self.east, "%DLQ%mailer")} >= {count - 2, count - 1},
                   "the added shards have dead letters")

    def set_up(self):
        """a standby copies a source with two shards"""
        east = self.east
        self.keys = east.add_user("shop")
        self.west.run("user", "delete", "default", "--yes")
        east.run("group", "create", "mailer")
        east.run("topic", "create", "orders", "--type", "mixed", "--queues", 2, "--growth", "never")
        east.run("topic", "create", "reminders", "--type", "delay", "--queues", 2, "--retention", "2h")
        self.remind(2)
        self.shop, self.mailer = Shop(east, self.keys, "orders"), Mailer(east, self.keys, "orders")
        self.mirror = Mirror(self.run, self.regions.words(f"tidectl mirror run {STANDBY}"), self.regions.environment)
        self.wait_until_same()

    def grow(self):
        """a running mirror adds the source's shards, and puts the added queues into them"""
        self.east.run("instance", "update", "default", "--auto-queues", "true", "--yes")
        self.grow_source(4)
        self.wait_until_same()
        assert shard_count(self.west) == 4 and self.west.query("instance", "show", "default")["autoQueues"]
        assert len({queue["broker"] for queue in self.west.query("topic", "show", "orders")["owners"]}) == 4

    def grow_without_mirror(self):
        """both sides grow while the mirror is dead, and a new mirror copies what it has missed"""
        self.mirror.kill()
        self.mailer.reads_retries = False
        self.west.run("instance", "update", "default", "--shards", 5)
        self.grow_source(6)
        for index in (0, 3, -1):
            self.east.run("message", "recall", "reminders", self.far_ids.pop(index), "--instance", "default")
        self.mailer.stop()
        self.mirror.start()
        self.wait_until_same()
        self.shop.stop()
        self.wait_until_verified()
        assert shard_count(self.west) == 6

    def switch(self):
        """a planned switch is safe"""
        self.wait(lambda: self.regions.tidectl("mirror", "switch", "--all", *STANDBY.split()).returncode == 0, "the switch")

    def grow_after_switch(self):
        """queues that the source adds after the switch are copied, also into a queue that the standby already uses"""
        self.add_queues(self.west, 7)
        assert send(self.west, self.keys, "orders", "order 1100000", 6)["code"] == 0
        self.add_queues(self.east, 8)
        for queue in (6, 7):
            assert send(self.east, self.keys, "orders", f"order {queue * 1100000}", queue)["code"] == 0
        self.wait(lambda: stored_count(self.west, "orders") == stored_count(self.east, "orders") + 1, "the late orders are copied")
        self.west.run("topic", "update", "orders", "--queues", 10)
        self.wait(lambda: contents(self.east, "reminders") == sorted(self.reminders), "the source makes its messages due")
        self.wait_until_verified()
        self.wait(lambda: self.regions.ask(f"tidectl mirror status {STANDBY} --verify")["caughtUp"], "the mirror has caught up")
        assert self.mirror.stop() == 0, self.mirror.said()

    def consume(self):
        """each order, retry, dead letter and delayed message arrives, and none that was handled or recalled"""
        west = self.west
        assert contents(west, "reminders") == sorted(self.reminders)
        assert contents(west, "orders") == sorted([*contents(self.east, "orders"), "order 1100000"])
        assert contents(west, "%DLQ%mailer") == sorted(body for body, level in self.mailer.failed.items() if level == DEAD_LETTER)
        owed = set(contents(west, "orders")) - self.mailer.done
        west.run("message", "dlq", "resend", "mailer", "--all")
        arrived = as_client(west, self.keys, "receive", "orders", "--group", "mailer", "--count", len(owed), "--ack", "--wait", "60s")
        bodies = {message["body"] for message in arrived["messages"]}
        assert bodies == owed, f"lost: {owed - bodies}; repeated: {bodies - owed}"
        wait_until(lambda: waiting_count(west) == len(self.far_ids), "only the messages for tomorrow wait")
