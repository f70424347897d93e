"""The two rounds of cluster-tests/e2e/clients/message-types, for all languages at once.

usage: main.py CLUSTER_DIR short|full LANGUAGE...
"""
import json
import os
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parents[2] / "lib"), str(HERE.parents[2] / "lib/application")]

import judge  # noqa: E402
from agent import Ended, now_us  # noqa: E402
from check import check, summarize  # noqa: E402
from play import OTHER_ATTEMPTS, POISON_ATTEMPTS, RETRY_MS, TYPES, Play, Stuck, together  # noqa: E402

KILLS = (("compute-1",), ("compute-2", "storage-1"), ("storage-2",), ("compute-1", "storage-3"))
SIZES = {"short": (60, KILLS[:2]), "full": (600, KILLS * 4)}  # calm messages of each type; who is killed together
REQUEST_TIMEOUT_US = 3000000  # of every client


class Cluster:
    QUEUES = 4

    def __init__(self, folder):
        self.folder, self.kills = Path(folder), []
        client = json.loads((self.folder / "client.json").read_text())
        self.keys = (client["accessKey"], client["secretKey"])
        nodes = json.loads((self.folder / "cluster.json").read_text())["nodes"]
        self.addresses = [node["grpc"] for node in nodes if node["role"] == "compute"]

    def endpoints(self, language):
        return self.addresses[0] if language == "node" else ("," if language == "rust" else ";").join(self.addresses)

    def tidectl(self, *words, check=True):
        result = subprocess.run([judge.BIN / "tidectl", *map(str, words)], env=os.environ | {"TIDEMQ_DIR": str(self.folder)},
                                capture_output=True, text=True, check=False)
        if check and result.returncode != 0:
            raise Stuck(f"tidectl {words}: {result.stderr.strip()}")
        return result.stdout

    def stored(self, topic):
        """None yet, where the topic is not there yet."""
        text = self.tidectl("message", "tail", topic, "--from", "earliest", "--wait", "500ms", "-o", "json", check=False)
        return [json.loads(line) | {"seenUs": now_us()} for line in text.splitlines()]

    def prepare(self, play):
        for kind, topic in play.topics.items():
            is_fifo = kind in ("fifo", "poison")
            self.tidectl("topic", "create", topic, "--type", "fifo" if is_fifo else kind, "--queues", self.QUEUES)
            for consumer in play.consumers:
                self.tidectl("group", "create", play.group(kind, consumer), "--order", "fifo" if is_fifo else "concurrent",
                             "--retry", f"fixed:{RETRY_MS}ms", "--max-attempts", POISON_ATTEMPTS if kind == "poison" else OTHER_ATTEMPTS)

    def add_queues(self, play):
        """Returns when a new queue of each unordered type has a message."""
        def unused():
            shown = [json.loads(self.tidectl("topic", "show", play.topics[kind], "-o", "json")) for kind in TYPES if kind != "fifo"]
            return [f"a message in a new queue of {topic['topic']}" for topic in shown
                    if not any(queue["maxOffset"] for queue in topic["owners"][self.QUEUES:])]

        for kind in TYPES:
            self.tidectl("topic", "update", play.topics[kind], "--queues", 2 * self.QUEUES)
        time.sleep(3)
        play.until(unused)

    def may_be_repeated(self, answer):
        """Whether a client had a reason to try this send again, at another broker: that is a second message."""
        return not answer.ok or answer.t1 - answer.t0 >= REQUEST_TIMEOUT_US or any(
            answer.t0 <= end and begin <= answer.t1 for begin, end in self.kills)

    def kill(self, nodes):
        self.kills.append([now_us(), float("inf")])
        for node in nodes:
            self.tidectl("dev", "kill", node)

    def start(self, nodes):
        together(*(lambda node=node: self.tidectl("dev", "start", node, "--timeout", "120s") for node in nodes))


class Run:
    def __init__(self, cluster, languages):
        self.cluster, self.plays = cluster, [Play(language, cluster) for language in languages]
        self.verdicts, self.stuck = {}, {}

    def each(self, work):
        """A language that is stuck has failed the rest. The others go on."""
        def guarded(play):
            try:
                if play.language not in self.stuck:
                    work(play)
            except (Stuck, Ended) as error:
                self.stuck[play.language] = str(error)
                judge.keep(play)
        together(*(lambda play=play: guarded(play) for play in self.plays))

    def judge(self, play, round_name):
        self.verdicts[play.language, round_name] = play.settle(lambda: judge.verdicts(play, round_name))

    def calm(self, count):
        self.each(self.cluster.prepare)
        self.each(lambda play: play.calm(count))
        self.each(lambda play: self.judge(play, "calm"))

    def kills(self, victims):
        self.each(lambda play: play.orphans())
        self.each(lambda play: play.flow())
        self.each(lambda play: play.before_kill())
        self.cluster.tidectl("instance", "update", "default", "--shards", 2 * self.cluster.QUEUES)
        self.each(lambda play: play.recall(play.to_recall))
        self.each(self.cluster.add_queues)
        for nodes in victims:
            self.each(lambda play: play.before_kill())
            self.cluster.kill(nodes)
            self.each(lambda play: play.goes_on(1))
            self.each(lambda play: play.recall(play.to_recall))
            self.cluster.start(nodes)
            self.each(lambda play: play.goes_on(len(TYPES)))
            self.cluster.kills[-1][1] = now_us()
        self.each(lambda play: play.ebb())
        self.each(lambda play: self.judge(play, "kills"))

    def report(self):
        lines = (HERE / "checks.txt").read_text().splitlines()
        rows = [[part.strip() for part in line.split("|")] + [""] for line in lines if line[0] != "#"]
        for play, (rounds, name, without, *_) in ((play, row) for play in self.plays for row in rows):
            who, _, reason = without.partition(": ")
            if play.language in who.split():
                print(f"not offered - {play.language}: {name}: {reason}")
                continue
            for round_name in rounds.split():
                why = self.verdicts.get((play.language, round_name), {}).get(name, self.stuck.get(play.language, "no verdict"))
                check(not why, f"{play.language}, {round_name}: {name}", why)


def main():
    folder, size, *languages = sys.argv[1:]
    run = Run(Cluster(folder), languages)
    try:
        for step, amount in zip((run.calm, run.kills), SIZES[size], strict=True):
            began = time.monotonic()
            step(amount)
            print(f"# {step.__name__}: {time.monotonic() - began:.0f} s", flush=True)
    finally:
        for play in run.plays:
            play.stop()
    for play in run.plays:
        errors = sum(message.answer is None or not message.answer.ok for message in play.sent.values())
        print(f"# {play.language}: {len(play.sent)} sends, {errors} of them failed; {len(play.got)} deliveries")
    run.report()
    return summarize()


sys.exit(main())
