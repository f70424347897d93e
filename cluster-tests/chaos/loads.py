"""The loads: our generator, the official gRPC clients, and an operator's metadata commands. Each records a history.

The classic clients are in classic_load.py and churn_load.py.
"""

import itertools
import json
import os
import platform
import random
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import judge
import play
from agent import Agent, Answer, Ended
from cluster import CLIENT_PORT, Cluster
from lab import Failure, run
from verdicts import GENERATOR, Send

ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / "build/clients/chaos"
NICENESS = 2  # of the clients, so that on a small machine they do not starve the nodes
CLASSIC = {"classic-java": "5.5.1", "classic-go": "go"}  # with the names that cluster-tests/lib/classic.sh has for them
USUAL_CLASSIC = tuple(CLASSIC)  # A scenario has these unless it names its clients.
if platform.machine() == "x86_64":  # PyPI has the C++ library for no other processor.
    CLASSIC["classic-cpp"] = "cpp"
CHURN = {"churn-java4": "4.9.8", "churn-java5": "5.5.1", "churn-go": "go"}
Recorder = Callable[[Send], None]


def build(languages: list[str]) -> None:
    clients = {name: f'{name}_client "$clients/{name}"' for name in ("java", "python", "node")}
    clients["go"] = 'go_client "$clients/go/agent" agent'
    clients |= {name: f"classic_client {agent}" for name, agent in (CLASSIC | CHURN).items()}
    run("bash", "-ec", """root=$0 go=$0/cluster-tests/chaos/go
        . "$root/cluster-tests/lib/lib.sh"
        . "$root/cluster-tests/lib/classic.sh"
        make_chaos() { (cd "$go" && go build -buildvcs=false -o "$1/" ./...); }
        make_client chaos make_chaos "$go"/*/*.go "$go/go.mod"
        """ + "\n".join(clients[name] for name in languages), ROOT, seconds=1800)


def background(work: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class Generator:
    """The program in go/generator. It is also given the addresses of the compute nodes that may join later."""

    def __init__(self, cluster: Cluster, computes: int, pace: float, record: Recorder) -> None:
        self.history, self.record = cluster.folder / "generator.jsonl", record
        play.together(*(lambda line=line: cluster.ask(*line.split()) for line in run(BUILT / "generator", "setup").splitlines()))
        endpoints = ",".join(f"{cluster.address('compute', k + 1)}:{CLIENT_PORT}" for k in range(computes))
        self.process = subprocess.Popen([BUILT / "generator", "run", endpoints, *cluster.keys, self.history, str(pace),
                                         str(20 * min(cluster.gates, 6))], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env={"GOMAXPROCS": "1", "GOGC": "400"})
        self.reader = background(self.read)

    def read(self) -> None:
        for line in self.process.stdout or []:
            if line.startswith("send "):
                _, lane, t0, t1, error = line.rstrip("\n").split(" ", 4)
                self.record(Send(GENERATOR, lane, int(t0) / 1e6, int(t1) / 1e6, error))

    def finish(self) -> list[Path]:
        if self.process.stdin:
            self.process.stdin.close()
        if self.process.wait() != 0:
            raise Failure(f"the generator ended with {self.process.returncode}")
        return [self.history]


class Servers:
    """The cluster, as the application of cluster-tests/lib/application expects to see it."""

    def __init__(self, cluster: Cluster, was_disturbed: Callable[[float, float], bool]) -> None:
        self.cluster, self.folder, self.keys, self.was_disturbed = cluster, cluster.folder, cluster.keys, was_disturbed

    def endpoints(self, language: str) -> str:
        nodes = self.cluster.of("compute")[:1 if language == "node" else None]  # the Node.js client takes only one
        return ";".join(f"{node.address}:{CLIENT_PORT}" for node in nodes)

    def may_be_repeated(self, answer: Answer) -> bool:
        """A client that retries at another broker may store a second copy of the message."""
        return not answer.ok or answer.t1 - answer.t0 >= 3e6 or self.was_disturbed(answer.t0 / 1e6, answer.t1 / 1e6)


class Official(play.Play):
    """One official client sends each type, and each of six message groups, about once a second, and consumes them."""

    def __init__(self, language: str, servers: Servers, has_push: bool, record: Recorder) -> None:
        super().__init__(language, servers)
        self.record, self.consumers = record, ("simple", "push") if has_push else ("simple",)
        self.reconnect_s = 0.0  # how long a connection may stay unusable after the last fault
        del self.topics["poison"]
        for kind, topic in self.topics.items():
            servers.cluster.ask("topic", "create", topic, "--type", kind, "--queues", 4)
            for consumer in self.consumers:
                servers.cluster.ask("group", "create", self.group(kind, consumer), "--order", "fifo" if kind == "fifo" else "concurrent",
                                    "--retry", f"fixed:{play.RETRY_MS}ms", "--max-attempts", play.OTHER_ATTEMPTS)
        self.agent = self.spawn()
        self.start_client(self.agent, "producer", *self.topics.values())
        self.start_consumers()
        self.is_flowing = True
        self.flows = [self.background(self.stream, *arguments) for arguments in self.streams()]

    def spawn(self) -> Agent:
        agent = super().spawn()
        os.setpriority(os.PRIO_PROCESS, agent.process.pid, os.nice(0) + NICENESS)
        return agent

    def stream(self, kind: str, message_group: str) -> None:
        for number in itertools.takewhile(lambda _: self.is_flowing, itertools.count()):
            if kind == "delay" and number % 8 == 1:
                self.recall(self.send(kind, delay_ms=5000))
            self.step(kind, number, message_group)
            time.sleep(random.uniform(0.5, 1.5) * (1.5 if message_group else 0.7))

    def submit(self, message: play.Sent, agent: Agent, *words: object) -> play.Sent:
        answer = super().submit(message, agent, *words).answer
        self.record(Send(self.language, message.message_group or message.kind, answer.t0 / 1e6, answer.t1 / 1e6,
                         "" if answer.ok else " ".join(answer.words)[:300] or "error"))
        return message

    def decide(self, message: play.Sent, decision: str) -> None:
        super().decide(message, decision)
        for successor in self.agents[1:]:  # A check may reach any producer.
            successor.ask("decide", message.body, message.decision)

    def replace_producer(self) -> None:
        """Some clients take minutes to reopen the stream on which transaction checks arrive (docs/using/client-languages.md)."""
        if self.language in play.KEEPS_ITS_STREAM:
            return
        successor = self.spawn()
        for message in [message for message in list(self.sent.values()) if message.kind == "transaction" and message.decided_us]:
            successor.ask("decide", message.body, message.decision)
        self.start_client(successor, "producer", self.topics["transaction"])

    def finish(self) -> list[Path]:
        self.is_flowing = False
        began, patience_s = time.time(), 45 * min(self.cluster.cluster.gates, 4)
        agent_count = len(self.agents)
        try:
            self.until(lambda: any(thread.is_alive() for thread in self.flows) and "its last sends")
            while True:
                waited_s = time.time() - began
                with self.lock:
                    if not self.outstanding() or waited_s > patience_s + self.unconnected_s(began) or self.trouble:
                        self.describe_backlog()
                        return self.write_histories()
                is_unchecked = waited_s > 6 and any(message.is_open() for message in self.sent.values())
                if is_unchecked and len(self.agents) == agent_count:
                    self.replace_producer()
                time.sleep(0.3)
        except (play.Stuck, Ended) as error:
            raise Failure(f"{self.language}: {error}") from error
        finally:
            self.stop()

    def unconnected_s(self, since: float) -> float:
        """Each receive that waits for a connection costs a simple consumer its whole timeout, so the consumer falls behind."""
        ends = [answer.t1 / 1e6 for _, answer in self.lost_receives if "waiting_for_connection" in " ".join(answer.words)]
        return min(max([since, *ends]) - since, self.reconnect_s)

    def describe_backlog(self) -> None:
        """A history cannot distinguish a lost message from a slow consumer, but the lag and the client's errors can."""
        if not (what := self.outstanding()):
            return
        print(f"# {self.language} still waits for {what}")
        for kind, answer in self.lost_receives[-3:]:
            print(f"# a receive of {kind} failed {time.time() - answer.t1 / 1e6:.0f} s ago: {' '.join(answer.words)[:300]}")
        for group in itertools.starmap(self.group, itertools.product(self.topics, self.consumers)):
            (self.cluster.folder / f"{group}-lag.json").write_text(self.cluster.cluster.tidectl("group", "show", group).stdout)

    def write_histories(self) -> list[Path]:
        if self.trouble:
            raise self.trouble
        paths = []
        for kind, consumer in itertools.product(self.topics, self.consumers):
            paths.append(self.cluster.folder / f"{self.group(kind, consumer)}.jsonl")
            paths[-1].write_text("".join(json.dumps(event) + "\n" for event in judge.History(self, kind, consumer).events))
        return paths


class Operators:
    """Three operators create, change, read and delete two topics. Each begins at a different voter."""

    OUTCOMES = {0: "ok", 4: "absent", 5: "exists"}
    UNREACHABLE = 3  # this exit status promises that nothing happened

    def __init__(self, cluster: Cluster, seed: int, period_s: float) -> None:
        self.cluster, self.period_s, self.history = cluster, period_s, cluster.folder / "metadata.jsonl"
        self.values, self.is_over = itertools.count(1), threading.Event()
        self.operations: list[dict[str, Any]] = []
        self.threads = [background(self.work, process, random.Random(seed * 3 + process)) for process in range(3)]

    def work(self, process: int, draw: random.Random) -> None:
        while not self.is_over.wait(draw.uniform(0, 2 * self.period_s)):
            verb, topic = draw.choices(("show", "update", "create", "delete"), (5, 4, 2, 1))[0], f"register-{draw.randrange(2)}"
            value, t0 = next(self.values), time.time_ns() // 1000
            flags = {"create": ["--queues", 1, "--max-send-tps", value], "update": ["--max-send-tps", value]}.get(verb, [])
            done = self.cluster.tidectl("topic", verb, topic, *flags, "--timeout", "4s", first_voter=process)
            outcome = self.OUTCOMES.get(done.returncode, "unknown")
            if verb == "show" and outcome == "ok":
                value = json.loads(done.stdout)["maxSendTps"]
            if done.returncode != self.UNREACHABLE and (verb, outcome) != ("show", "unknown"):
                self.operations.append({"process": process, "topic": topic, "verb": verb, "value": value, "outcome": outcome,
                                        "t0": t0, "t1": time.time_ns() // 1000, "said": done.stderr.strip()})

    def finish(self) -> list[Path]:
        self.is_over.set()
        for thread in self.threads:
            thread.join()
        self.history.write_text("".join(json.dumps(operation) + "\n" for operation in self.operations))
        return [self.history]
