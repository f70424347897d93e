"""The steps of cluster-tests/e2e/mirror/standby. Each builds on the one before, so the first failure ends the script."""
import json
import time

from check import check
from classic.script import run_script
from harness.wait import wait_until
from growth import GrowthStory
from regions import (
    QUEUES,
    Producer,
    Regions,
    as_client,
    bodies,
    exported,
    load,
    pull,
    send,
    store_times,
    stored_count,
    time_text,
    waiting_count,
)
from replicated import ReplicatedStory

STANDBY = "--context west --from-context east"
BACK = "--context east --instance home --from-context west --from-instance default"
NO_PERMISSION = 16


class Story:
    def __init__(self, run):
        defaults = {"rate": 5000, "seconds": 60, "cut": 600} if run.is_full else {"rate": 500, "seconds": 2, "cut": 2}
        self.options = {**defaults, **{name: int(value) for name, value in (word.split("=") for word in run.selected)}}
        self.regions = Regions(run)
        self.east, self.west = self.regions.east, self.regions.west
        self.reminders: list[str] = []  # the bodies of the delayed messages that must arrive
        self.last_due = 0.0

    def wait(self, condition, what, seconds=90):
        wait_until(lambda: condition() or not self.mirror.is_running(),
                   lambda: f"{what}; the mirror said: {self.mirror.said()[-1500:]}", seconds)
        assert self.mirror.is_running(), f"the mirror has ended: {self.mirror.said()[-1500:]}"

    def users(self):
        return {user["accessKey"]: user for user in self.west.query("user", "list")}

    def remind(self, cluster, body, seconds):
        """Sends a delayed message, and returns its receipt."""
        due = time.time() + seconds
        receipt, = as_client(cluster, self.shop, "send", "reminders", body, "--deliver-at", time_text(due))["receipts"]
        if seconds < 3600:
            self.reminders.append(body)
            self.last_due = max(self.last_due, due)
        return receipt

    def has_reminders(self, cluster, *flags):
        return bodies(cluster, self.shop, "reminders", *flags) == sorted(self.reminders)

    def receive(self, cluster, count):
        messages = as_client(cluster, self.shop, "receive", "orders", "--group", "billing", "--count", count,
                             "--ack", "--wait", "60s")["messages"]
        return {(message["queue"], message["offset"]): message["body"] for message in messages}

    def steps(self):
        return (self.set_up, self.copy_users, self.measure_lag, self.cut_link, self.copy_timers, self.fail_over, self.fire_timers,
                self.go_back)

    def set_up(self):
        """the plan lists the topics and what is not copied, and the mirror copies topics of all types"""
        east = self.east
        self.shop, self.clerk = east.add_user("shop"), east.add_user("clerk")
        self.west.add_user("local")
        for name, kind in (("orders", "mixed"), ("load", "normal"), ("reminders", "delay"), ("moves", "fifo"), ("alarms", "priority"),
                           ("payments", "transaction"), ("chats", "lite")):
            east.run("topic", "create", name, "--type", kind, "--queues", 8 if name == "load" else QUEUES)
        for group in ("billing", "mailer"):
            east.run("group", "create", group)
        east.run("message", "send", "moves", "a move", "--message-group", "cart-1", "--count", 3)
        east.run("message", "send", "alarms", "an alarm", "--priority", 2)
        east.run("message", "send", "payments", "an open payment", "--leave-open", "--instance", "default")
        self.far_id = self.remind(east, "next month", 30 * 86400)["messageId"]
        self.handle = self.remind(east, "recalled while no mirror runs", 3600)["recallHandle"]
        self.producer = Producer(east, self.shop, "orders")
        plan = self.regions.ask(f"tidectl mirror plan {STANDBY}")
        assert {"orders", "load", "reminders", "moves", "alarms", "payments"} <= {topic["topic"] for topic in plan["topics"]}, plan
        notes = {(note["code"], note["subject"]) for note in plan["notes"]}
        assert {("topic_left_out", "topic chats"), ("open_transactions", "topic payments")} <= notes, notes
        self.mirror = self.regions.mirror(f"tidectl mirror run {STANDBY}", east, self.west)
        self.wait(lambda: {"moves", "alarms", "orders"} <= {topic["topic"] for topic in self.west.query("topic", "list")},
                  "topics are copied")
        for topic in ("moves", "alarms"):
            def content(cluster, topic=topic):
                return [{**message, "stored": None} for message in exported(cluster, topic)]
            self.wait(lambda: content(self.west) == content(east) != [], f"the messages of {topic} are copied")

    def copy_users(self):
        """users are copied with their rules, rotations and deletions, and the standby's own users stay"""
        east, west = self.east, self.west
        self.wait(lambda: "user default cannot be copied" in self.mirror.said() and "clerk" in self.users(), "the taken key is reported")
        assert self.regions.follow("tidectl user delete default --context west --yes").returncode == 0
        self.wait(lambda: waiting_count(west) == 2, "the delayed messages are copied")
        self.mirror.kill()
        as_client(east, self.shop, "recall", "reminders", self.handle)
        east.run("user", "delete", "clerk", "--yes")
        old_keys, self.shop = self.shop, ("shop", east.query("user", "rotate", "shop", "--yes")["secretKey"])
        self.producer.keys = self.shop
        self.mirror.start()
        east.run("acl", "grant", "shop", "--topic", "secret*", "--actions", "all", "--deny")
        east.run("user", "update", "shop", "--from", "10.1.0.0/16")
        self.wait(lambda: set(self.users()) == {"default", "local", "shop"} and self.users()["shop"]["from"] == ["10.1.0.0/16"],
                  "users follow")
        assert west.query("acl", "list", "shop") == east.query("acl", "list", "shop")
        for keys in (old_keys, self.clerk):
            refusal = send(west, keys, "orders", "refused")
            assert refusal["code"] == NO_PERMISSION and "mirror switch" not in refusal["remark"], refusal
        assert "mirror switch" in send(west, self.shop, "orders", "too early")["remark"]
        assert "user_secret" in east.run("audit", "list") and "user_mirror" in west.run("audit", "list")
        assert self.shop[1] not in self.mirror.said() + east.run("audit", "list", "-o", "json") + west.run("audit", "list", "-o", "json")

    def catch_up(self, seconds=90):
        count = stored_count(self.east, "load")
        self.wait(lambda: stored_count(self.west, "load") == count, "the load is copied", seconds)
        return count

    def measure_lag(self):
        """every message of the load reaches the standby"""
        as_client(self.east, self.shop, "send", "load", "the first")
        before = self.catch_up()  # The restarted mirror has now taken over the topic.
        load(self.east, self.shop, "load", self.options["rate"], self.options["seconds"])
        count = self.catch_up() - before
        there, here = store_times(self.east, "load"), store_times(self.west, "load")
        assert there.keys() == here.keys() and count > 0, f"the source has {len(there)} messages, and the standby {len(here)}"
        found = sorted(here[place] - there[place] for place in sorted(there, key=there.get)[-count:])
        print(f"# {count} messages in {self.options['seconds']} s; lag of the standby: p50 {found[count // 2]:.3f} s, "
              f"p99 {found[count * 99 // 100]:.3f} s, max {found[-1]:.3f} s", flush=True)

    def cut_link(self):
        """the standby catches up after a cut of the link, and is equal to the source"""
        self.remind(self.east, "due during the cut", 1)
        self.regions.link.cut()
        before = stored_count(self.west, "load")
        for passed in range(0, self.options["cut"], 600):
            load(self.east, self.shop, "load", self.options["rate"], min(600, self.options["cut"] - passed))
        assert stored_count(self.west, "load") == before, "the link was not cut"
        self.regions.link.mend()
        began = time.monotonic()
        count = self.catch_up(90 + self.options["cut"]) - before
        print(f"# after a cut of {self.options['cut']} s, {count} messages were caught up in {time.monotonic() - began:.1f} s; "
              f"the mirror's memory peaked at {self.mirror.peak_bytes / 1e6:.0f} MB", flush=True)
        self.wait(lambda: self.has_reminders(self.west), "the due message is copied")
        verify = self.regions.ask(f"tidectl mirror status {STANDBY} --verify")["verify"]
        assert verify["equal"] and verify["compared"] > count, verify

    def copy_timers(self):
        """waiting delayed messages, their recalls and waiting retries are copied"""
        east, west = self.east, self.west

        def wait_for_timers():
            self.wait(lambda: 0 < waiting_count(west) == waiting_count(east), "the same timers wait in both clusters")

        self.consumed = self.receive(east, 20)
        self.wait(lambda: waiting_count(west) == 1, "the restarted mirror has copied the recall")
        handle = self.remind(east, "recalled", 3600)["recallHandle"]
        self.wait(lambda: waiting_count(west) == 2, "the delayed message is copied")
        as_client(east, self.shop, "recall", "reminders", handle)
        self.wait(lambda: waiting_count(west) == 1, "the recall is copied")
        self.remind(east, "due after the disaster", 5)
        retry = send(east, self.shop, "%RETRY%mailer", "a retry", properties="RETRY_TOPIC\1orders\2DELAY\0012\2")
        assert retry["code"] == 0, retry
        self.wait(lambda: waiting_count(east) == 3 or time.time() > self.last_due, "the source counts its timers")
        wait_for_timers()
        self.wait(lambda: west.query("group", "show", "billing")["lag"] <= stored_count(west, "orders") - 10, "the position is copied")

    def fail_over(self):
        """after the source is destroyed, consumers go on with their keys and miss nothing up to the reported offsets"""
        west = self.west
        self.regions.destroy(self.east)
        self.producer.join()
        self.mirror.stop()
        stored = stored_count(west, "reminders")
        time.sleep(max(0.0, self.last_due + 1 - time.time()))
        assert stored_count(west, "reminders") == stored, "a dormant timer has fired"
        report = self.regions.ask("tidectl mirror switch --all --source-gone --context west")
        queues, = (topic["queues"] for topic in report["topics"] if topic["topic"] == "orders")
        last = {queue["queue"]: queue["lastOffset"] for queue in queues if queue["lastTime"]}
        promised = {place: body for place, body in self.producer.ledger.items() if place[1] <= last[place[0]]}
        arrived = self.receive(west, west.query("group", "show", "billing")["lag"])
        missing = promised.items() - {**self.consumed, **arrived}.items()
        assert len(promised) > len(self.consumed) and not missing, f"{len(missing)} of {len(promised)} are missing: {sorted(missing)[:5]}"
        assert len(arrived.keys() & self.consumed.keys()) < len(self.consumed), "the group has begun from the start"
        assert send(west, self.shop, "orders", "after the failover")["code"] == 0

    def fire_timers(self):
        """each delayed message and the retry arrive once at the standby, and the recalled one is gone"""
        west = self.west
        wait_until(lambda: self.has_reminders(west), lambda: f"the standby has {bodies(west, self.shop, 'reminders')}")
        wait_until(lambda: sum(pull(west, self.shop, "mailer", "%RETRY%mailer", queue).count(b"a retry") for queue in range(4)) == 1,
                   "the retry arrives")
        wait_until(lambda: waiting_count(west) == 1, "only the message for next month waits")

    def go_back(self):
        """the way back ends in a new instance with all messages and users, and doubles no delayed message"""
        east, west, home = self.east, self.west, ("--instance", "home")
        self.regions.start(east, shard_count=6)
        east.run("user", "delete", "default", "--yes")
        self.regions.ask("tidectl instance create home --broker-name default --context east")
        self.mirror = self.regions.mirror(f"tidectl mirror run {BACK}", west, east)
        self.wait(lambda: waiting_count(east) == 1, "the message for next month is copied", 90 + self.options["cut"])
        self.wait(lambda: len(east.query("user", "list", *home)) == len(self.users()), "the users are copied")
        self.wait(lambda: stored_count(east, "load", *home) == stored_count(west, "load"), "the load is copied", 90 + self.options["cut"])
        self.wait(lambda: self.has_reminders(east, *home), "the due messages are copied")
        self.remind(west, "due after the planned switch", 3)
        self.wait(lambda: waiting_count(east) == 2 or self.has_reminders(east, *home), "the new delayed message is copied")
        self.wait(lambda: self.regions.follow(f"tidectl mirror switch --all {BACK}").returncode == 0, "the switch is safe")
        assert self.receive(east, 1).popitem()[1] == "after the failover"
        assert send(east, self.shop, "orders", "at home again")["code"] == 0
        self.wait(lambda: self.has_reminders(west), "the old cluster makes the message due as well")

        def is_done():
            status = json.loads(self.regions.follow(f"tidectl mirror status {BACK}", "-o", "json").stdout)
            return status["left"] == 0

        self.wait(is_done, "nothing is left")
        assert self.has_reminders(east, *home), bodies(east, self.shop, "reminders", *home)
        assert self.mirror.stop() == 0, self.mirror.said()
        east.run("message", "recall", "reminders", self.far_id, *home)
        wait_until(lambda: waiting_count(east) == 0, "an operator recalls the message for next month")


def main(run):
    story = ReplicatedStory if "replicated" in run.selected else GrowthStory if "growth" in run.selected else Story
    for step in story(run).steps():
        began = time.monotonic()
        step()
        check(True, f"{step.__doc__} ({time.monotonic() - began:.1f} s)")


run_script(main)
