"""Follows docs/operating/migrating.md word for word: a shop moves from Apache RocketMQ while its classic clients keep running.

The test runs the page's `sh` blocks, and plays the operator's deployment tool, `app`. The mirror is killed five times, and a compute
node once. A node trusts loopback, so the applications run in another network namespace than the servers. That needs root.
"""
import itertools
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

import migration_judge as judge
import pytest
from classic.agent import Agent
from classic.apache import parse
from harness import clients, processes
from harness.wait import wait_until
from mirrors import MEMORY_BYTES_MAX, Mirror

PAGE = processes.ROOT / "docs/operating/migrating.md"
SERVERS, APPLICATIONS = "10.77.0.1", "10.77.0.2"
KEYS = {"accessKey": "shop_app", "secretKey": "secret-of-the-shop"}
TYPES = {"orders": "NORMAL", "payments": "FIFO", "reminders": "DELAY", "invoices": "TRANSACTION"}
PRODUCERS = {"checkout": 0.7, "cashier": 0.2, "scheduler": 0.05, "accounting": 0.05}  # Their shares of the backlog.
CONSUMERS = {"shipping": 0.3, "bookkeeping": 0.08, "reports": 0.02}  # What they consume quickly at the source.
APACHE_SETTINGS = {"transactionCheckInterval": 1000, "transactionTimeOut": 3000, "transactionCheckMax": 1000}
BODY_BYTES, MILLION = 256, 1_000_000
ALL_TOPICS, ALL_OFFSETS, ALL_GROUPS = 21, 43, 201
APP = '#!/bin/bash\necho "$*" >>app.requests && read -r _ <app.replies\n'


def blocks():
    """Returns the page's commands. Any other kind of block would not be checked, so it is an error."""
    found = re.findall(r"(?ms)^ *```(\w*)\n(.*?)^ *```$", PAGE.read_text())
    assert {kind for kind, _ in found} == {"sh"}
    return [text for _, text in found]


def compute_flag():
    """Returns the flag with which the page lets applications on other hosts send their credentials."""
    return re.search(r"Start the compute nodes with `(--[a-z-]+)`", PAGE.read_text())[1]


def isolate():
    """Moves the calling thread, and all that it starts from now on, into a new namespace that has only loopback."""
    os.unshare(os.CLONE_NEWNET)
    processes.run("ip", "link", "set", "lo", "up")


def start_shop(client, folder, cleanup, java_flags):
    """Starts the applications at the address APPLICATIONS, and moves the test to the address SERVERS until its end."""
    cleanup.callback(os.setns, cleanup.enter_context(open("/proc/thread-self/ns/net")), os.CLONE_NEWNET)
    isolate()
    with ThreadPoolExecutor(1, initializer=isolate) as thread:
        shop = thread.submit(Agent, f"{client}-shop", folder / "shop", ["rocketmq.client.rebalance.waitInterval=2000"], java_flags).result()
    cleanup.callback(shop.kill)
    processes.run("sh", "-ec", f"""
        ip link add applications up type veth peer name eth0 netns {shop.process.pid}
        ip address add {SERVERS}/24 dev applications
        nsenter --target {shop.process.pid} --net sh -ec 'ip address add {APPLICATIONS}/24 dev eth0; ip link set eth0 up'""")
    return shop


class Migration:
    def __init__(self, apache, cluster, shop, spawn, folder, total):
        self.apache, self.cluster, self.shop, self.spawn, self.folder, self.total = apache, cluster, shop, spawn, folder, total
        self.ledger, self.patience, self.kills, self.offsets_at_move = judge.Ledger(), 1200 if total == MILLION else 300, 0, {}
        self.addresses = {"old": apache.address(), "new": cluster.address()}
        # The rate makes the first copy last long enough to be interrupted.
        self.environment = {**cluster.environment(), "OLD": apache.address(), "NEW": cluster.address(),
                            "RATE": "20MiB" if total == MILLION else "400KiB", "PATH": f"{folder}:{processes.BIN}:{os.environ['PATH']}"}
        (folder / "shop_app.secret").write_text(KEYS["secretKey"])
        (folder / "app").write_text(APP)
        (folder / "app").chmod(0o755)
        os.mkfifo(folder / "app.replies")

    def tell(self, verb, name, side, **fields):
        return self.shop.call(verb, name, self.patience, side=side, nameServer=self.addresses[side], size=BODY_BYTES,
                              timers=self.apache.version[0] != "4", **KEYS, **fields)

    def read_ledger(self):
        return self.ledger.read(self.shop.folder / "ledger")

    # ---- The source

    def fill_source(self):
        for topic, message_type in TYPES.items():
            self.apache.create_topic(topic, 4, message_type)
        for group in CONSUMERS:
            self.apache.create_group(group, consumeMessageOrderly=group == "bookkeeping")
        shares = PRODUCERS | CONSUMERS
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda name: self.tell("start", name, "old", count=int(self.total * shares[name])), shares))

        def has_consumed(group):
            return sum(got.group == group for got in self.read_ledger().got) >= self.total * CONSUMERS[group]

        wait_until(lambda: has_consumed("reports"), "the group reports does not consume at the source", self.patience)
        self.tell("stop", "reports", "old")
        wait_until(lambda: all(map(has_consumed, CONSUMERS)) and len(self.apache.queues(judge.DEAD)) == 2,
                   "a group does not consume at the source, or a broker has no dead letter", self.patience)
        self.offsets_at_move["reports"] = self.source_offsets("reports")

    def source_settings(self):
        tables = {ALL_TOPICS: "topicConfigTable", ALL_GROUPS: "subscriptionGroupTable"}
        return {(broker, table, name): value for broker in self.apache.brokers for code, table in tables.items()
                for name, value in parse(self.apache.call(broker, code)["body"])[table].items()}

    def source_offsets(self, group=None):
        """Returns offsets by (group, topic, broker, queue). Those of the broker's own groups are left out."""
        return {(*reversed(pair.split("@")), broker, queue): offset for broker in self.apache.brokers
                for pair, queues in parse(self.apache.call(broker, ALL_OFFSETS)["body"])["offsetTable"].items()
                for queue, offset in queues.items() if group in (None, pair.split("@")[1]) and "@CID_RMQ_SYS_" not in pair}

    # ---- The page's commands, and the faults between them

    def run_block(self, number, block):
        """Does what the block asks of `app` while it runs."""
        def serve():
            for verb, name, address in map(str.split, requests.readlines()):
                self.app(verb, name, next(side for side, known in self.addresses.items() if known == address))
                (self.folder / "app.replies").write_text("done\n")
            return not shell.is_running()

        with open(self.folder / "app.requests", "w+") as requests:
            shell = self.spawn(f"block-{number}", "bash", "-euo", "pipefail", "-c", block, env=self.environment)
            wait_until(serve, shell.output, self.patience)
        shell.finish()

    def app(self, verb, name, side):
        if (verb, side) == ("start", "new") and name in CONSUMERS:
            self.offsets_at_move.setdefault(name, self.source_offsets(name))
        if (verb, name) == ("stop", "shipping"):  # The group's last commit happens while no mirror runs.
            self.kill_mirror(lambda: self.tell(verb, name, side))
            return
        if (verb, name) == ("start", "checkout"):  # Late sends and due delays reach a switched topic while no mirror runs.
            self.switched_at = time.time() * 1000
            self.kill_mirror(lambda: wait_until(lambda: {sent.topic for sent in self.sent_after_switch()} == set(TYPES), "no late sends"))
        self.tell(verb, name, side)

    def sent_after_switch(self):
        return [sent for sent in self.read_ledger().sent if sent.side == "old" and int(sent.due) > self.switched_at]

    def kill_mirror(self, meanwhile=lambda: None):
        self.mirror.kill()
        self.kills += 1
        meanwhile()
        self.mirror.start()

    def disturb_first_copy(self):
        def copied():
            return sum(topic["copied"] or 0 for topic in self.cluster.query("mirror", "status", "--instance", "shop")["topics"])

        def kill_node():
            assert "compute-2" in {shard["owner"] for shard in self.cluster.query("shard", "list") if shard["shard"].startswith("shop-")}
            self.cluster.kill_node("compute-2")

        counts = [0]
        for fault in self.kill_mirror, kill_node, self.kill_mirror, self.kill_mirror:
            self.mirror.wait_until(lambda: copied() > counts[-1] + self.total // 10, "the copy makes no progress", self.patience)
            fault()
            counts.append(copied())
        self.cluster.start_node("compute-2")
        print(f"The first four faults came after {counts[1:]} copied messages.")

    def follow_page(self):
        for number, block in enumerate(blocks(), 1):
            started = time.monotonic()
            if block.startswith("tidectl mirror run"):  # The page says to leave it running in a terminal of its own.
                self.mirror = Mirror(self.spawn, ["bash", "-c", f"exec {block}"], self.environment)
                self.disturb_first_copy()
            else:
                self.run_block(number, block)
            print(f"Block {number} took {time.monotonic() - started:.0f} s: {block.splitlines()[0]}")
        plan = (self.folder / "block-2.log").read_text()
        assert APPLICATIONS in plan and compute_flag() in plan, "the plan lists the clients on another host, and names their flag"
        self.mirror.stop()
        print(f"The mirror's memory peaked at {self.mirror.peak_bytes / 1e6:.0f} MB.")
        assert self.kills == 5 and 0 < self.mirror.peak_bytes <= MEMORY_BYTES_MAX

    # ---- The verdict

    def read_topics(self, side):
        with ThreadPoolExecutor(5) as threads:
            list(threads.map(lambda topic: self.tell("read", topic, side), [*TYPES, judge.DEAD]))

    def switch_off_source(self):
        """Its offsets must be those that its consumers left."""
        self.ledger.commits = self.source_offsets()
        assert self.ledger.commits == {key: offset for offsets in self.offsets_at_move.values() for key, offset in offsets.items()}
        self.read_topics("old")
        self.apache.kill()

    def finish_consuming(self):
        def is_quiet():
            """A message that is repeated may still be on its way, and so may the last dead letter."""
            count = len(self.ledger.got)
            time.sleep(10 if self.total == MILLION else 2)
            return len(self.read_ledger().got) == count

        for name in PRODUCERS:
            self.tell("stop", name, "new")
        wait_until(lambda: is_quiet() and not any(judge.consumed(self.ledger)),
                   lambda: f"these are not consumed: {list(itertools.islice(judge.consumed(self.ledger), 3))}", self.patience)
        self.read_topics("new")

    def judge_ledger(self):
        ledger = self.read_ledger()
        assert not {rule.__doc__: violations for rule, _ in judge.RULES if (violations := list(itertools.islice(rule(ledger), 3)))}
        for rule, forge in judge.RULES if self.total < MILLION else ():
            forged = ledger.copy()
            forge(forged)
            assert any(rule(forged)), f"the rule `{rule.__name__}` does not notice a forged ledger"

    def assert_every_kind_occurred(self):
        ledger, late = self.ledger, self.sent_after_switch()
        old = {judge.name(sent): sent for sent in ledger.sent if sent.side == "old"}
        here = [got for got in ledger.got if got.side == "new" and judge.name(got) in old]
        failed_there, done_there = ({(got.group, judge.name(got)) for got in ledger.got if got.side == "old" and got.outcome == outcome}
                                    for outcome in ("retry", "done"))
        counts = {**{f"backlog of {group}": sum(got.group == group for got in here) for group in CONSUMERS},
                  "carried retries": sum(got.origin != got.topic and (got.group, judge.name(got)) in failed_there for got in here),
                  "copied dead letters": sum(stored.side == "old" and stored.topic == judge.DEAD for stored in ledger.stored),
                  "rollbacks": sum(sent.outcome == "rolled-back" for sent in old.values()),
                  **{f"{topic} after the switch": sum(sent.topic == topic for sent in late) for topic in TYPES}}
        print(f"{len(old)} messages were sent to the source, and {len(ledger.sent) - len(old)} to TideMQ. "
              f"{sum((got.group, judge.name(got)) in done_there for got in here)} were consumed twice. {counts}")
        assert all(counts.values()) and len(old) >= self.total


# A million messages need both cores. Maven Central has the client 4.9.8, but the servers of version 4 only up to 4.9.7.
@pytest.mark.setup("test", "system")
@pytest.mark.parametrize(("version", "client", "total"), [
    pytest.param("5.5.1", "5.5.1", 4000, id="small"),
    pytest.param("5.5.1", "5.5.1", MILLION, id="million", marks=pytest.mark.alone),
    pytest.param("4.9.7", "4.9.8", MILLION, id="million-4.9", marks=[pytest.mark.alone, pytest.mark.slow])])
def test_shop(version, client, total, new_apache, new_cluster, spawn, folder, cleanup):
    java_flags = ["-Xmx1g", "-XX:TieredStopAtLevel=4"] if total == MILLION else []
    clients.build("java", f"shop_client {client}")
    apache, cluster = new_apache(version, settings=APACHE_SETTINGS, java_flags=java_flags, host=SERVERS), new_cluster()
    shop = start_shop(client, folder, cleanup, java_flags)
    cleanup.callback(cluster.stop)  # This happens before the test leaves the cluster's namespace.
    apache.start()
    address = f"{SERVERS}:{cluster.port_base}"
    cluster.start({"remoting-advertise": address}, "--compute", 2, "--storage", 3, "--advertise", address, compute_flag())
    migration = Migration(apache, cluster, shop, spawn, folder, total)
    migration.fill_source()
    settings = migration.source_settings()
    migration.follow_page()
    assert migration.source_settings() == settings
    migration.switch_off_source()
    migration.finish_consuming()
    migration.judge_ledger()
    migration.assert_every_kind_occurred()
