"""A source and its standby get shards and queues: under a running mirror, while it is dead, and after a planned switch."""
import time

from harness.wait import wait_until
from standby_applications import DEAD_LETTER, Mailer, Shop
from standby_regions import STANDBY, Regions, bodies, exported, send, start_small, stored_count, waiting_count

FIELDS = ("queues", "openQueues", "orderedQueues", "growth", "retentionMs")


def contents(cluster, topic):
    return bodies(exported(cluster, topic))


def add_queues(cluster, count):
    for topic in "orders", "reminders":
        cluster.run("topic", "update", topic, "--queues", count)
    wait_until(lambda: all("openQueues" not in row for row in cluster.query("topic", "list")), "the queues do not open")


class Growth(Regions):
    def wait_until_same(self):
        def shape(cluster):
            return {row["topic"]: [row.get(field) for field in FIELDS] for row in cluster.query("topic", "list")}

        self.wait(lambda: shape(self.west) == shape(self.east), "the topics have the source's queues and settings")

    def remind(self, queue_count):
        """Puts a message that is due soon into each queue, and sends as many that wait for a day."""
        for queue in range(queue_count):
            body, due_ms = f"reminder {len(self.reminders)}", int(time.time() + 12) * 1000
            assert send(self.east, self.keys, "reminders", body, queue, f"TIMER_DELIVER_MS\1{due_ms}\2")["code"] == 0
            self.reminders.append(body)
        sent = self.as_client(self.east, "send", "reminders", "tomorrow", "--delay", "23h", "--count", queue_count)
        self.far_ids += [receipt["messageId"] for receipt in sent["receipts"]]

    def grow_source(self, count):
        self.east.run("instance", "update", "default", "--shards", count)
        add_queues(self.east, count)
        self.remind(count)
        wait_until(lambda: {letter["queue"] for letter in exported(self.east, "%DLQ%mailer")} >= {count - 2, count - 1},
                   "the added shards have no dead letters")

    def set_up(self, cleanup):
        self.reminders, self.far_ids = [], []  # the bodies that must arrive, and the ids of the messages that wait until the end
        self.west.run("user", "delete", "default", "--yes")
        self.east.run("group", "create", "mailer")
        self.east.run("topic", "create", "orders", "--type", "mixed", "--queues", 2, "--growth", "never")
        self.east.run("topic", "create", "reminders", "--type", "delay", "--queues", 2, "--retention", "2h")
        self.remind(2)
        self.shop, self.mailer = (kind(cleanup, self.east, self.keys, "orders") for kind in (Shop, Mailer))
        self.start_mirror()
        self.wait_until_same()

    def grow_under_mirror(self):
        """A running mirror adds the source's shards, and puts the added queues into them."""
        self.east.run("instance", "update", "default", "--auto-queues", "true", "--yes")
        self.grow_source(4)
        self.wait_until_same()
        instance = self.west.query("instance", "show", "default")
        assert instance["shards"] == 4 and instance["autoQueues"]
        assert len({queue["broker"] for queue in self.west.query("topic", "show", "orders")["owners"]}) == 4

    def grow_without_mirror(self):
        """Both sides grow while the mirror is dead, and a new mirror copies what it has missed."""
        self.mirror.kill()
        self.mailer.reads_retries = False
        self.west.run("instance", "update", "default", "--shards", 5)
        self.grow_source(6)
        for index in 0, 3, -1:
            self.east.run("message", "recall", "reminders", self.far_ids.pop(index), "--instance", "default")
        self.mailer.stop()
        self.mirror.start()
        self.wait_until_same()
        self.shop.stop()
        self.wait_until_verified()
        assert self.west.query("instance", "show", "default")["shards"] == 6

    def grow_after_switch(self):
        """Queues that the source adds after a planned switch are copied, also into a queue that the standby already uses."""
        self.wait(lambda: self.succeeds("mirror", "switch", "--all", *STANDBY.split()), "the switch is safe")
        add_queues(self.west, 7)
        assert send(self.west, self.keys, "orders", "order 1100000", 6)["code"] == 0
        add_queues(self.east, 8)
        for queue in 6, 7:
            assert send(self.east, self.keys, "orders", f"order {queue * 1100000}", queue)["code"] == 0
        self.wait(lambda: stored_count(self.west, "orders") == stored_count(self.east, "orders") + 1, "the late orders are copied")
        self.west.run("topic", "update", "orders", "--queues", 10)
        self.wait(lambda: contents(self.east, "reminders") == sorted(self.reminders), "the source makes its messages due")
        self.wait_until_verified()
        self.wait(lambda: self.query("mirror", "status", *STANDBY.split(), "--verify")["caughtUp"], "the mirror has caught up")
        self.mirror.stop()


def test_nothing_is_lost(new_cluster, spawn, cleanup):
    """Each order, retry, dead letter and delayed message arrives, and none that was handled or recalled."""
    east, west = new_cluster(), new_cluster()
    for cluster in east, west:
        start_small(cluster, 2)
    growth = Growth(east, west, spawn)
    growth.set_up(cleanup)
    growth.grow_under_mirror()
    growth.grow_without_mirror()
    growth.grow_after_switch()
    assert contents(west, "reminders") == sorted(growth.reminders)
    assert contents(west, "orders") == sorted([*contents(east, "orders"), "order 1100000"])
    assert contents(west, "%DLQ%mailer") == sorted(body for body, level in growth.mailer.failed.items() if level == DEAD_LETTER)
    owed = set(contents(west, "orders")) - growth.mailer.done
    west.run("message", "dlq", "resend", "mailer", "--all")
    assert set(bodies(growth.receive(west, "orders", "mailer", len(owed)))) == owed
    wait_until(lambda: waiting_count(west) == len(growth.far_ids), "more than the messages for tomorrow wait")
