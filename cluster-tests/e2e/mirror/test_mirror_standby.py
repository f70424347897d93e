"""Follows docs/operating/standby.md with two clusters that are 100 ms of round trip apart. The mirror needs `unshare -rn`."""
import contextlib
import datetime
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from classic import wire
from harness import processes
from harness.wait import WAIT_SECONDS, wait_until
from standby_link import Link
from standby_regions import (
    QUEUES, STANDBY, Regions, bodies, exported, manual, seconds_of, send, start_small, stored_count, waiting_count)

pytestmark = pytest.mark.setup("system")
BACK, HOME = "--context east --instance home --from-context west --from-instance default", ("--instance", "home")
TYPES = {"orders": "mixed", "load": "normal", "reminders": "delay", "moves": "fifo", "alarms": "priority", "payments": "transaction"}
ROUND_TRIP_SECONDS = 0.1
NO_PERMISSION = 16


class FarRegions(Regions):
    def __init__(self, east, west, spawn, link):
        super().__init__(east, west, spawn)
        self.link, self.ledger = link, {}  # The ledger has the body of each acknowledged order by queue and offset.
        self.reminders, self.last_due = [], 0.0  # the bodies of the delayed messages that must arrive

    def follow(self, flags, source, target):
        """Starts a mirror in the target's region."""
        near, far = ([int(node["rpc"].split(":")[1]) for node in cluster.nodes().values()] for cluster in (target, source))
        self.start_mirror(flags, lambda words: self.link.wrap(words, near, far, ROUND_TRIP_SECONDS))

    def users(self):
        return {user["accessKey"]: user for user in self.west.query("user", "list")}

    def produce(self):
        """Sends orders to all queues until the source is gone."""
        with contextlib.suppress(OSError):
            while response := send(self.east, self.keys, "orders", body := f"order {len(self.ledger)}", len(self.ledger) % QUEUES):
                if response["code"] == 0:
                    self.ledger[int(response["extFields"]["queueId"]), int(response["extFields"]["queueOffset"])] = body
                time.sleep(0.05)

    def consume(self, cluster, count):
        return {(message["queue"], message["offset"]): message["body"] for message in self.receive(cluster, "orders", "billing", count)}

    def remind(self, cluster, body, seconds):
        """Sends a delayed message, and returns its receipt."""
        due = time.time() + seconds
        text = datetime.datetime.fromtimestamp(due, datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        receipt, = self.as_client(cluster, "send", "reminders", body, "--deliver-at", text)["receipts"]
        if seconds < 3600:
            self.reminders.append(body)
            self.last_due = max(self.last_due, due)
        return receipt

    def has_reminders(self, cluster, *flags):
        """Unlike an export, a tail does not read the blocks of other topics."""
        count = stored_count(cluster, "reminders", *flags)
        words = ("message", "tail", "reminders", "--from", "earliest", "--count", count, *self.client_flags(cluster), "-o", "json")
        return bodies(map(json.loads, cluster.run(*words).splitlines() if count else [])) == sorted(self.reminders)

    def wait_for_timers(self, count):
        self.wait(lambda: waiting_count(self.west) == count, f"{count} timers wait at the standby")

    def load(self, rate, seconds):
        """Sends messages of 1 KiB at this rate."""
        processes.run(processes.BIN / "tidebench", "--endpoint", self.east.address(), "--topic", "load", "--access-key", self.keys[0],
                      "--secret-key", self.keys[1], "--rate", rate, "--warmup", "0ms", "--seconds", f"{seconds}s", "--inflight", 64)

    def catch_up(self, seconds=WAIT_SECONDS):
        count = stored_count(self.east, "load")
        self.wait(lambda: stored_count(self.west, "load") == count, "the load is copied", seconds)
        return count


@pytest.fixture
def regions(new_cluster, spawn, folder, cleanup):
    east, west = new_cluster(), new_cluster()
    for cluster in east, west:
        start_small(cluster, 4)
    for topic, kind in {**TYPES, "chats": "lite"}.items():
        east.run("topic", "create", topic, "--type", kind, "--queues", 8 if topic == "load" else QUEUES)
    for group in "billing", "mailer":
        east.run("group", "create", group)
    east.run("message", "send", "moves", "a move", "--message-group", "cart-1", "--count", 3)
    east.run("message", "send", "alarms", "an alarm", "--priority", 2)
    east.run("message", "send", "payments", "an open payment", "--leave-open", "--instance", "default")
    west.add_user("local")
    return FarRegions(east, west, spawn, cleanup.enter_context(contextlib.closing(Link(folder))))


def test_plan(regions):
    """The plan lists the topics, and what is not copied."""
    plan = regions.query(*manual(f"tidectl mirror plan {STANDBY}"))
    assert set(TYPES) <= {topic["topic"] for topic in plan["topics"]}
    notes = {(note["code"], note["subject"]) for note in plan["notes"]}
    assert {("topic_left_out", "topic chats"), ("open_transactions", "topic payments")} <= notes


def test_topic_types(regions):
    """Messages keep their message groups and priorities."""
    def content(cluster):
        return [{**message, "stored": None} for topic in ("moves", "alarms") for message in exported(cluster, topic)]

    regions.follow(STANDBY, regions.east, regions.west)
    regions.wait(lambda: set(TYPES) <= {topic["topic"] for topic in regions.west.query("topic", "list")}, "the topics are copied")
    regions.wait(lambda: content(regions.west) == content(regions.east), "the messages are copied")
    assert len(content(regions.west)) == 4


def test_users(regions):
    """Users are copied with their rules, rotations and deletions, and the standby's own users stay."""
    east, west, clerk = regions.east, regions.west, regions.east.add_user("clerk")
    regions.follow(STANDBY, east, west)
    regions.wait(lambda: "user default cannot be copied" in regions.mirror.said() and "clerk" in regions.users(), "a taken key is reported")
    regions.run(*manual("tidectl user delete default --context west --yes"))
    regions.wait(lambda: west.succeeds("topic", "show", "orders"), "the topics are copied")
    regions.mirror.kill()
    east.run("user", "delete", "clerk", "--yes")
    secret = east.query("user", "rotate", "shop", "--yes")["secretKey"]
    regions.mirror.start()
    east.run("acl", "grant", "shop", "--topic", "secret*", "--actions", "all", "--deny")
    east.run("user", "update", "shop", "--from", "10.1.0.0/16")
    regions.wait(lambda: set(users := regions.users()) == {"default", "local", "shop"} and users["shop"]["from"] == ["10.1.0.0/16"],
                 "the users follow")
    assert west.query("acl", "list", "shop") == east.query("acl", "list", "shop")
    for keys in regions.keys, clerk:
        refusal = send(west, keys, "orders", "refused")
        assert refusal["code"] == NO_PERMISSION and "mirror switch" not in refusal["remark"]
    assert "mirror switch" in send(west, ("shop", secret), "orders", "too early")["remark"]
    assert "user_secret" in east.run("audit", "list") and "user_mirror" in west.run("audit", "list")
    assert secret not in regions.mirror.said() + east.run("audit", "list", "-o", "json") + west.run("audit", "list", "-o", "json")


def store_times(cluster):
    """Returns the store time of each message of the load by its queue and offset. The export can be large, so it is not kept."""
    with subprocess.Popen(cluster.command("message", "export", "load"), env=cluster.environment(), stdout=subprocess.PIPE) as export:
        times = {(message["queue"], message["offset"]): seconds_of(message["stored"]) for message in map(json.loads, export.stdout)}
    assert export.returncode == 0
    return times


def restart_mirror(regions):
    """A new mirror copies a recall and a rotation that happened while none ran."""
    handle = regions.remind(regions.east, "recalled while no mirror runs", 3600)["recallHandle"]
    regions.follow(STANDBY, regions.east, regions.west)
    regions.wait_for_timers(2)
    regions.mirror.kill()
    regions.as_client(regions.east, "recall", "reminders", handle)
    regions.keys = "shop", regions.east.query("user", "rotate", "shop", "--yes")["secretKey"]
    regions.mirror.start()
    regions.wait_for_timers(1)


def measure_lag(regions, rate, seconds):
    """Every message of the load reaches the standby. The lag is only printed."""
    regions.as_client(regions.east, "send", "load", "the first")
    before = regions.catch_up()  # The restarted mirror has now taken over the topic.
    regions.load(rate, seconds)
    count = regions.catch_up() - before
    there, here = store_times(regions.east), store_times(regions.west)
    assert count > 0 and not there.keys() ^ here.keys()
    lags = sorted(here[place] - there[place] for place in sorted(there, key=there.get)[-count:])
    print(f"{count} messages in {seconds} s; lag: p50 {lags[count // 2]:.3f} s, p99 {lags[count * 99 // 100]:.3f} s, max {lags[-1]:.3f} s")


def cut_link(regions, rate, seconds):
    """The standby catches up after a cut of the link, and is equal to the source."""
    regions.remind(regions.east, "due during the cut", 1)
    regions.link.cut()
    before = stored_count(regions.west, "load")
    regions.load(rate, seconds)
    assert stored_count(regions.west, "load") == before, "the link was not cut"
    regions.link.mend()
    began = time.monotonic()
    count = regions.catch_up(WAIT_SECONDS + seconds) - before
    print(f"After a cut of {seconds} s, {count} messages were caught up in {time.monotonic() - began:.1f} s. "
          f"The mirror's memory peaked at {regions.mirror.peak_bytes / 1e6:.0f} MB.")
    regions.wait(lambda: regions.has_reminders(regions.west), "the due message is copied")
    verify = regions.query(*manual(f"tidectl mirror status {STANDBY} --verify"))["verify"]
    assert verify["equal"] and verify["compared"] > count


def copy_timers(regions):
    """Waiting delayed messages, their recalls and waiting retries are copied."""
    east, west = regions.east, regions.west
    handle = regions.remind(east, "recalled", 3600)["recallHandle"]
    regions.wait_for_timers(2)
    regions.as_client(east, "recall", "reminders", handle)
    regions.wait_for_timers(1)
    regions.remind(east, "due after the disaster", 5)
    assert send(east, regions.keys, "%RETRY%mailer", "a retry", properties="RETRY_TOPIC\1orders\2DELAY\0012\2")["code"] == 0
    regions.wait(lambda: waiting_count(east) == 3 or time.time() > regions.last_due, "the source counts its timers")
    regions.wait(lambda: 0 < waiting_count(west) == waiting_count(east), "the same timers wait in both clusters")
    regions.wait(lambda: west.query("group", "show", "billing")["lag"] <= stored_count(west, "orders") - 10, "the position is copied")


def fail_over(regions, producing, consumed):
    """After the source is destroyed, consumers go on with their keys and miss nothing up to the reported offsets."""
    west = regions.west
    regions.destroy_source()
    producing.result()
    stored = stored_count(west, "reminders")
    wait_until(lambda: time.time() > regions.last_due + 1, "the last delayed message is not due")
    assert stored_count(west, "reminders") == stored, "a dormant timer has fired"
    queues, = (topic["queues"] for topic in regions.fail_over()["topics"] if topic["topic"] == "orders")
    last = {queue["queue"]: queue["lastOffset"] for queue in queues if queue["lastTime"]}
    promised = {place: body for place, body in regions.ledger.items() if place[1] <= last[place[0]]}
    arrived = regions.consume(west, west.query("group", "show", "billing")["lag"])
    assert len(promised) > len(consumed) and not promised.items() - (consumed | arrived).items()
    assert consumed.keys() - arrived.keys(), "the group has begun from the start"
    assert send(west, regions.keys, "orders", "after the failover")["code"] == 0


def fire_timers(regions):
    """Each delayed message and the retry arrive once at the standby, and the recalled ones are gone."""
    def retries(queue):
        with wire.Connection(regions.west.address(), regions.keys) as connection:
            assert connection.call(wire.HEARTBEAT, wire.heartbeat("a-consumer", "mailer", "%RETRY%mailer"))["code"] == 0
            return connection.call(wire.PULL, consumerGroup="mailer", topic="%RETRY%mailer", queueId=queue, queueOffset=0, maxMsgNums=32,
                                   sysFlag=4, commitOffset=0, suspendTimeoutMillis=0, subscription="*", subVersion=0,
                                   expressionType="TAG")["body"].count(b"a retry")

    wait_until(lambda: regions.has_reminders(regions.west), lambda: bodies(exported(regions.west, "reminders")))
    wait_until(lambda: sum(map(retries, range(4))) == 1, "the retry does not arrive once")
    wait_until(lambda: waiting_count(regions.west) == 1, "more than the message for next month waits")


def go_back(regions, patience):
    """The way back ends in a new instance with all messages and users, and doubles no delayed message."""
    east, west = regions.east, regions.west
    start_small(east, 6)
    east.run("user", "delete", "default", "--yes")
    regions.run(*manual("tidectl instance create home --broker-name default --context east"))
    regions.follow(BACK, west, east)
    regions.wait(lambda: waiting_count(east) == 1, "the message for next month is copied", patience)
    regions.wait(lambda: len(east.query("user", "list", *HOME)) == len(regions.users()), "the users are copied")
    regions.wait(lambda: stored_count(east, "load", *HOME) == stored_count(west, "load"), "the load is copied", patience)
    regions.wait(lambda: regions.has_reminders(east, *HOME), "the due messages are copied")
    regions.remind(west, "due after the planned switch", 3)
    regions.wait(lambda: waiting_count(east) == 2 or regions.has_reminders(east, *HOME), "the new delayed message is copied")
    regions.wait(lambda: regions.succeeds(*manual(f"tidectl mirror switch --all {BACK}")), "the switch is safe")
    assert list(regions.consume(east, 1).values()) == ["after the failover"]
    assert send(east, regions.keys, "orders", "at home again")["code"] == 0
    regions.wait(lambda: regions.has_reminders(west), "the old cluster makes the message due as well")
    regions.wait(lambda: regions.report(*manual(f"tidectl mirror status {BACK}"))["left"] == 0, "nothing is left")
    assert regions.has_reminders(east, *HOME)
    regions.mirror.stop()


@pytest.mark.timed  # The full run prints the lag that the manual reports.
def test_disaster(regions, is_full):
    """The standby follows a load and a cut of the link, takes over from the destroyed source, and hands everything back."""
    rate, seconds, cut_seconds = (5000, 60, 600) if is_full else (500, 2, 2)
    regions.west.run("user", "delete", "default", "--yes")
    far_id = regions.remind(regions.east, "next month", 30 * 86400)["messageId"]
    producing = ThreadPoolExecutor(1).submit(regions.produce)
    restart_mirror(regions)
    measure_lag(regions, rate, seconds)
    cut_link(regions, rate, cut_seconds)
    consumed = regions.consume(regions.east, 20)
    copy_timers(regions)
    fail_over(regions, producing, consumed)
    fire_timers(regions)
    go_back(regions, WAIT_SECONDS + cut_seconds)
    regions.east.run("message", "recall", "reminders", far_id, *HOME)
    wait_until(lambda: waiting_count(regions.east) == 0, "an operator cannot recall the message for next month")
