"""Runs the `sh` blocks of the manual's page on migration, and plays the operator's deployment tool, `app`."""
import itertools
import os
import re
import signal
import subprocess
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import judge
import network
from check import check
from classic.apache import parse
from classic.mirror import MEMORY_BYTES_MAX, Mirror
from classic.script import run_script
from harness.cluster import TIDECTL
from harness.wait import wait_until

PAGE = Path(__file__).resolve().parents[4] / "docs/operating/migrating.md"
KEYS = {"accessKey": "shop_app", "secretKey": "secret-of-the-shop"}
TYPES = {"orders": "NORMAL", "payments": "FIFO", "reminders": "DELAY", "invoices": "TRANSACTION"}
PRODUCERS = {"checkout": 0.7, "cashier": 0.2, "scheduler": 0.05, "accounting": 0.05}  # Their shares of the backlog.
CONSUMERS = {"shipping": 0.3, "bookkeeping": 0.08, "reports": 0.02}  # What they consume quickly at the source.
BODY_BYTES = 256
ALL_TOPICS, ALL_OFFSETS, ALL_GROUPS = 21, 43, 201
APP = """#!/bin/bash
echo "$*" >app.requests && read -r status <app.replies && exit "$status"
"""


def blocks():
    """Returns the page's commands. Any other kind of block would not be checked, so it is an error."""
    found = re.findall(r"(?ms)^ *```(\w*)\n(.*?)^ *```$", PAGE.read_text())
    assert found and {kind for kind, _ in found} == {"sh"}, "the page has a block that is not commands"
    return [text for _, text in found]


def compute_flag():
    """Returns the flag with which the page lets applications on other hosts send their credentials."""
    return re.search(r"Start the compute nodes with `(--[a-z-]+)`", PAGE.read_text())[1]


class Migration:
    def __init__(self, run):
        self.run, self.ledger, self.mirror, self.kills = run, judge.Ledger(), None, 0
        self.total, self.patience = (1_000_000, 1200) if run.is_full else (4000, 300)
        self.offsets_at_move, self.switched_at = {}, None
        network.isolate()
        self.shop = network.start_apart(lambda: run.new_agent(run.clients[1], "rocketmq.client.rebalance.waitInterval=2000",
                                                              java_flags=["-Xmx1g", "-XX:TieredStopAtLevel=4"] if run.is_full else []))
        self.apache = run.new_apache(settings={"transactionCheckInterval": 1000, "transactionTimeOut": 3000, "transactionCheckMax": 1000},
                                     java_flags=["-Xmx1g", "-XX:TieredStopAtLevel=4"] if run.is_full else [], host=network.SERVERS)
        self.apache.launch()
        self.cluster = run.new_cluster()
        address = f"{network.SERVERS}:{self.cluster.port_base}"
        self.cluster.start({"remoting-advertise": address}, "--compute", 2, "--storage", 3, "--advertise", address, compute_flag())
        self.addresses = {"old": self.apache.address(), "new": self.cluster.address()}
        # The rate makes the first copy last long enough to be interrupted.
        self.environment = {**self.cluster.environment(), "OLD": self.addresses["old"], "NEW": self.addresses["new"],
                            "RATE": "20MiB" if run.is_full else "400KiB", "PATH": f"{run.folder}:{TIDECTL.parent}:{os.environ['PATH']}"}
        (run.folder / "shop_app.secret").write_text(KEYS["secretKey"])
        (run.folder / "app").write_text(APP)
        (run.folder / "app").chmod(0o755)
        for pipe in ("app.requests", "app.replies"):
            os.mkfifo(run.folder / pipe)
        threading.Thread(target=self.serve_app, daemon=True).start()

    def tell(self, verb, name, side, **fields):
        return self.shop.call(verb, name, self.patience, side=side, nameServer=self.addresses[side], size=BODY_BYTES,
                              timers=self.apache.version[0] != "4", **KEYS, **fields)

    def read_ledger(self):
        return self.ledger.read(self.shop.folder / "ledger")

    # ---- The source

    def fill_source(self):
        self.apache.wait_until_ready()
        for topic, message_type in TYPES.items():
            self.apache.create_topic(topic, 4, message_type)
        for group in CONSUMERS:
            self.apache.create_group(group, consumeMessageOrderly=group == "bookkeeping")
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda name: self.tell("start", name, "old", count=int(self.total * {**PRODUCERS, **CONSUMERS}[name])),
                             [*PRODUCERS, *CONSUMERS]))

        def has_consumed(group):
            return sum(got.group == group for got in self.read_ledger().got) >= self.total * CONSUMERS[group]

        wait_until(lambda: has_consumed("reports"), "the group reports consumes at the source", self.patience)
        self.tell("stop", "reports", "old")
        wait_until(lambda: all(map(has_consumed, CONSUMERS)) and len(self.apache.queues(judge.DEAD)) == 2,
                   "the groups consume at the source, and both brokers have dead letters", self.patience)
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

    def serve_app(self):
        while True:
            words, status = (self.run.folder / "app.requests").read_text().split(), 0
            try:
                verb, name, address = words
                self.app(verb, name, next(side for side, known in self.addresses.items() if known == address))
            except Exception:
                status = 1
                check(False, f"app {' '.join(words)}", traceback.format_exc())
            (self.run.folder / "app.replies").write_text(f"{status}\n")

    def app(self, verb, name, side):
        if (verb, side) == ("start", "new") and name in CONSUMERS:
            self.offsets_at_move.setdefault(name, self.source_offsets(name))
        if (verb, name) == ("stop", "shipping"):  # The group's last commit happens while no mirror runs.
            self.kill_mirror(lambda: self.tell(verb, name, side))
        elif (verb, name) == ("start", "checkout"):  # Late sends and due delays reach a switched topic while no mirror runs.
            self.switched_at = time.time() * 1000
            self.kill_mirror(lambda: wait_until(lambda: len({sent.topic for sent in self.sent_after_switch()}) == len(TYPES), "late sends"))
            self.tell(verb, name, side)
        else:
            self.tell(verb, name, side)

    def sent_after_switch(self):
        return [sent for sent in self.read_ledger().sent if sent.side == "old" and int(sent.due) > self.switched_at]

    def kill_mirror(self, meanwhile=None):
        assert self.mirror.kill() == -signal.SIGKILL, f"the mirror has ended by itself: {self.mirror.said()}"
        self.kills += 1
        if meanwhile:
            meanwhile()
        self.mirror.start()

    def copied(self):
        assert self.mirror.is_running(), f"the mirror has ended: {self.mirror.said()}"
        return sum(topic["copied"] or 0 for topic in self.cluster.query("mirror", "status", "--instance", "shop")["topics"])

    def disturb_first_copy(self):
        def kill_node():
            assert "compute-2" in {shard["owner"] for shard in self.cluster.query("shard", "list") if shard["shard"].startswith("shop-")}
            self.cluster.run("dev", "kill", "compute-2")

        counts = [0]
        for fault in (self.kill_mirror, kill_node, self.kill_mirror, self.kill_mirror):
            wait_until(lambda: self.copied() > counts[-1] + self.total // 10, "the mirror makes progress", self.patience)
            fault()
            counts.append(self.copied())
        self.cluster.run("dev", "start", "compute-2")
        print(f"# the first four faults came after {counts[1:]} copied messages")

    def follow_page(self):
        for number, block in enumerate(blocks(), 1):
            name, started = f"block {number} ({block.splitlines()[0][:70]})", time.monotonic()
            if block.startswith("tidectl mirror run"):  # The page says to leave it running in a terminal of its own.
                self.mirror = Mirror(self.run, ["bash", "-c", f"exec {block}"], self.environment)
                self.disturb_first_copy()
            else:
                output = self.run.folder / f"block-{number}.log"
                with open(output, "w") as log:
                    status = subprocess.call(["timeout", str(self.patience), "bash", "-euo", "pipefail", "-c", block], cwd=self.run.folder,
                                             env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
                assert status == 0, f"{name} ends with {status}: {output.read_text()[-2000:]}"
            check(True, f"{name} succeeds, in {time.monotonic() - started:.0f} s")
        plan = (self.run.folder / "block-2.log").read_text()
        check(compute_flag() in plan and network.APPLICATIONS in plan, "the plan lists clients on another host, and names their flag", plan)
        check(self.mirror.stop() == 0 and self.kills == 5, "after five kills the mirror ends cleanly with Ctrl-C", self.mirror.said())
        check(0 < self.mirror.peak_bytes <= MEMORY_BYTES_MAX, f"the mirror needs at most 200 MB: {self.mirror.peak_bytes / 1e6:.0f} MB")

    # ---- The verdict

    def read_topics(self, side):
        with ThreadPoolExecutor(5) as threads:
            list(threads.map(lambda topic: self.tell("read", topic, side), [*TYPES, judge.DEAD]))

    def switch_off_source(self, settings_before):
        settings, self.ledger.commits = self.source_settings(), self.source_offsets()
        changed = [key for key in {*settings, *settings_before} if settings.get(key) != settings_before.get(key)]
        check(not changed, "the source's topics and groups are unchanged", changed)
        moved = {key: offset for offsets in self.offsets_at_move.values() for key, offset in offsets.items()}
        check(moved == self.ledger.commits, "the source's offsets are those that its consumers left",
              moved.items() ^ self.ledger.commits.items())
        self.read_topics("old")
        self.apache.kill()

    def finish_consuming(self):
        for name in PRODUCERS:
            self.tell("stop", name, "new")
        deadline = time.monotonic() + self.patience
        while any(judge.consumed(self.read_ledger())) and time.monotonic() < deadline:
            time.sleep(10 if self.run.is_full else 0.3)
        # A message that is repeated may still be on its way, and so may the last dead letter.
        while len(self.ledger.got) != (time.sleep(2) or len(self.read_ledger().got)):
            pass
        self.read_topics("new")

    def judge(self):
        ledger = self.read_ledger()
        for rule, forge in judge.RULES:
            violations = list(itertools.islice(rule(ledger), 1000))
            if check(not violations, rule.__doc__, f"{len(violations)} violations, such as {violations[:3]}") and not self.run.is_full:
                forged = ledger.copy()
                forge(forged)
                check(any(rule(forged)), f"the rule `{rule.__name__}` notices a forged ledger")

        old = {judge.name(sent): sent for sent in ledger.sent if sent.side == "old"}
        here = [got for got in ledger.got if got.side == "new" and judge.name(got) in old]
        failed_there, done_there = ({(got.group, judge.name(got)) for got in ledger.got if got.side == "old" and got.outcome == outcome}
                                    for outcome in ("retry", "done"))
        late = self.sent_after_switch()
        counts = {**{f"backlog of {group}": sum(got.group == group for got in here) for group in CONSUMERS},
                  "carried retries": sum(got.origin != got.topic and (got.group, judge.name(got)) in failed_there for got in here),
                  "copied dead letters": sum(stored.side == "old" and stored.topic == judge.DEAD for stored in ledger.stored),
                  "rollbacks": sum(sent.outcome == "rolled-back" for sent in old.values()),
                  **{f"{topic} after the switch": sum(sent.topic == topic for sent in late) for topic in TYPES}}
        check(all(counts.values()) and len(old) >= self.total, "the run had every kind of message that it is meant to have", counts)
        print(f"# {len(old)} messages were sent to the source, and {len(ledger.sent) - len(old)} to TideMQ; "
              f"{sum((got.group, judge.name(got)) in done_there for got in here)} were consumed twice; {counts}")


def main(run):
    migration = Migration(run)
    migration.fill_source()
    settings = migration.source_settings()
    migration.follow_page()
    migration.switch_off_source(settings)
    migration.finish_consuming()
    migration.judge()


run_script(main)
