"""Classic push consumers that join, leave and fail messages during each fault. churn_history.py judges what their listeners got.

A fault often lasts only seconds, so the load does not leave the timing to chance. Before a fault, the listeners block and a backlog
is sent. As soon as the fault is in effect, one member of each group leaves with its backlog, and the other one begins to fail messages.
"""

import contextlib
import itertools
import os
import random
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any, NamedTuple

import play
from churn_history import ATTEMPTS, RETRIES, Call, History
from classic.agent import Agent, ClientError
from classic_load import JAVA_DEFAULTS, TRIES
from cluster import Cluster
from lab import Failure, until
from loads import CHURN, NICENESS, background
from verdicts import Send

INSTANCE = "churn"  # an instance of its own, so that its limits do not stop the other loads
ROOMY = "1TiB"  # with two instances, the default storage limit would depend on the free space, which some faults take away
GROUPS = 4  # one for each shard, so that some group can still rebalance while a node is down
MEMBERS, QUEUES = 2, 8  # each member has a queue in each shard
BACKLOG = 3 * QUEUES
FAILURES = (0, 1, 0, 2, 0, 1, 1_000_000)  # of successive messages; the length has no common factor with QUEUES
PATIENCE_S = 240  # a member whose leave was lost keeps its queues for up to 160 s, and then a retry may wait 30 s
LIGHT_JVM = ("-Xmx192m", "-XX:ActiveProcessorCount=1")


class Member(NamedTuple):
    name: str
    agent: Agent


class Group:
    def __init__(self, application: "Application", number: int) -> None:
        self.application, self.number, self.name = application, number, f"{application.name}-{number}"
        self.members: list[Member] = []
        self.events: list[list[dict[str, Any]]] = []  # of each member that the group has ever had
        self.serials = itertools.count(1)
        self.change: Future[None] | None = None

    def join(self, delay_s: float = 0) -> None:
        """A start can fail during a fault. The application then tries again with a new consumer."""
        application = self.application
        time.sleep(delay_s)
        application.joins.append(time.time())
        deadline = time.monotonic() + PATIENCE_S
        while True:
            name = f"{self.name}-{next(self.serials)}"
            # Go's Shutdown can panic, or let a late heartbeat join the group again. So a Go member has a process, which ends with it.
            member = Member(name, application.agent if application.agent.is_java else application.spawn(name))
            self.events.append(member.agent.events.setdefault(name, []))
            # Members with one client id all read every queue, so each failure is reported twice.
            instance = self.name if self.number == 0 and not member.agent.is_java else name
            try:
                member.agent.call("start", name, kind="push", instance=instance, group=self.name, topic=application.topic, expression="*",
                                  settings={"MaxReconsumeTimes": str(RETRIES)}, **application.access())
                self.members.append(member)
                return
            except ClientError as error:
                self.stop(member)
                if time.monotonic() > deadline:
                    raise Failure(f"{name} did not start: {error}") from error
                time.sleep(1)

    def stop(self, member: Member) -> None:
        self.application.leaves[member.name] = time.time()
        if member.agent.is_java:
            member.agent.call("stop", member.name)
            member.agent.call("release", member.name)
        else:
            with contextlib.suppress(ClientError, TimeoutError):
                member.agent.call("stop", member.name, timeout=10)
            member.agent.kill()

    def replace_members(self, leaving: Member, is_healed: threading.Event) -> None:
        """If the fault lasts, the second member is replaced too. It stops in the middle of its work."""
        play.together(lambda: self.stop(leaving), lambda: self.join(0.7 * self.number))
        if not is_healed.wait(random.uniform(3, 8)):
            self.stop(self.members.pop(0))
            self.join()

    def tell(self, verb: str) -> None:
        for member in list(self.members):
            try:
                member.agent.call(verb, member.name)
            except (ClientError, OSError):
                if member in self.members:  # otherwise its process has just ended
                    raise

    def disturb(self, is_healed: threading.Event) -> None:
        """A group whose new member is still starting since the previous fault keeps its other member."""
        if self.change is None or self.change.done():
            self.await_change()
            self.change = self.application.pool.submit(self.replace_members, self.members.pop(0), is_healed)
        self.tell("release")

    def await_change(self) -> None:
        if self.change:
            self.change.result()

    def calls(self) -> list[Call]:
        return [Call(message["body"].decode(errors="replace"), message["at"], event["name"],
                     (event["source"], message["queue"], message["offset"]), event["event"] == "consumed")
                for events in self.events for event in list(events) if (message := event.get("message"))]

    def dead_letters(self) -> list[str]:
        listed = self.application.ask("message", "dlq", "list", self.name, "--limit", 10000)
        if listed["more"]:
            raise Failure(f"{self.name} has more dead letters than one command lists")
        return [letter["body"] for letter in listed["messages"]]

    def history(self, dead_letters: list[str], troubles: list[tuple[float, float]]) -> History:
        calls = self.calls()  # after the dead letters and before the sends, so that no effect is recorded without its cause
        tries = 1 + TRIES["classic-java"] * self.application.agent.is_java  # after a failed send-back, Java sends the message itself
        return History(self.name, tries, dict(self.application.sent), calls, dead_letters, troubles, self.application.leaves)

    def has_finished(self, bodies: set[str]) -> bool:
        history = self.history([], [])
        left = history.unfinished() & bodies
        attempted = [call.body for call in history.calls if call.body in left]
        return not left or (all(attempted.count(body) >= ATTEMPTS for body in left) and left <= set(self.dead_letters()))


class Application:
    """One client library, with a topic, a producer and several groups."""

    def __init__(self, name: str, cluster: Cluster, user: dict[str, str]) -> None:
        self.name, self.cluster, self.user = name, cluster, user
        # Java rebalances its topics in the order of their hashes. With this name the topic comes before the retry topics, so its offset
        # queries are the ones that meet a short outage.
        self.topic = f"{name}-jobs"
        self.sent: dict[str, bool] = {}
        self.sends: list[Send] = []
        self.joins: list[float] = []
        self.leaves: dict[str, float] = {}
        self.values, self.is_over, self.pool = itertools.count(), threading.Event(), ThreadPoolExecutor(GROUPS + BACKLOG + 1)
        self.agent, self.groups = self.spawn(name), [Group(self, number) for number in range(GROUPS)]
        self.ask("topic", "create", self.topic, "--queues", QUEUES)
        for group in self.groups:
            self.ask("group", "create", group.name)
            # The consumers keep their default, CONSUME_FROM_LAST_OFFSET. Without a stored offset they would be right to skip messages.
            self.ask("group", "reset", group.name, "--topic", self.topic, "--to", "earliest", "--yes")

    def ask(self, *words: object) -> Any:
        return self.cluster.ask(*words, "--instance", INSTANCE)

    def access(self) -> dict[str, str]:
        return {"nameServer": self.cluster.name_servers(), "accessKey": self.user["accessKey"], "secretKey": self.user["secretKey"]}

    def spawn(self, name: str) -> Agent:
        agent = Agent(CHURN[self.name], self.cluster.folder / "clients" / name, JAVA_DEFAULTS, LIGHT_JVM)
        os.setpriority(os.PRIO_PROCESS, agent.process.pid, os.nice(0) + NICENESS)
        return agent

    def start(self) -> None:
        self.agent.call("start", "producer", kind="producer", instance=self.name, group=f"{self.name}-producer", **self.access())
        until(f"{self.name} has sent a message", lambda: not self.send(), PATIENCE_S)
        for group in self.groups * MEMBERS:
            group.join()
        self.flow = self.pool.submit(self.stream)

    def send(self) -> str:
        """Returns the error, or an empty string."""
        value, t0 = next(self.values), time.time()
        body = f"{self.name}.{value}"
        self.sent[body] = False
        draft = {"topic": self.topic, "body": body.encode(), "selector": value,
                 "properties": {"failures": str(FAILURES[value % len(FAILURES)]), "retryLevel": "1"}}
        try:
            outcome, = self.agent.call("send", "producer", kind="sync", messages=[draft])
        except TimeoutError:
            outcome = {"error": "the client has not returned from the send"}
        self.sent[body] = "error" not in outcome
        self.sends.append(send := Send(self.name, "", t0, time.time(), "" if self.sent[body] else outcome["error"] or "error"))
        return send.error

    def stream(self) -> None:
        while not self.is_over.wait(random.uniform(0.2, 0.8)):
            self.send()

    def finish(self) -> None:
        self.is_over.set()
        self.flow.result()
        for group in self.groups:
            group.await_change()
            group.tell("release")  # a fault that could not be injected has left the listeners blocked
        self.pool.shutdown()


class Churn:
    def __init__(self, names: list[str], cluster: Cluster) -> None:
        self.cluster = cluster
        cluster.ask("instance", "update", "default", "--max-storage", ROOMY)
        cluster.ask("instance", "create", INSTANCE, "--shards", GROUPS, "--max-storage", ROOMY)
        user = cluster.ask("user", "create", INSTANCE, "--instance", INSTANCE)
        self.applications = [Application(name, cluster, user) for name in names]
        self.groups = [group for application in self.applications for group in application.groups]
        (noise := cluster.folder / "noise").write_bytes(random.randbytes(1 << 19))  # the smallest storage limit is 1 MiB
        cluster.ask("topic", "create", "ballast", "--queues", 1, "--instance", INSTANCE)
        cluster.ask("message", "send", "ballast", "--file", noise, "--count", 3, "--instance", INSTANCE)
        self.moves: list[tuple[float, float]] = []
        background(self.watch_shards)
        play.together(*(application.start for application in self.applications))
        if behind := self.catch_up():
            raise Failure(f"before any fault, these groups do not finish their messages: {behind}")

    def shards(self) -> list[dict[str, Any]]:
        return [row for row in self.cluster.ask("shard", "list") if row["shard"].startswith(f"{INSTANCE}-")]

    def watch_shards(self) -> None:
        """Shards also move without a fault, and a new owner does not know which messages were sent back before."""
        before, since = None, time.time()
        while True:
            with contextlib.suppress(Failure):
                asked, epochs = time.time(), [row["epoch"] for row in self.shards()]
                self.moves += [(since, time.time())] * (before not in (None, epochs))
                before, since = epochs, asked
            time.sleep(2)

    def catch_up(self, seconds: float = PATIENCE_S) -> list[str]:
        """Waits until the groups have finished the messages that were sent so far. Returns the groups that have not."""
        behind, deadline = {group: set(group.application.sent) for group in self.groups}, time.monotonic() + seconds
        while behind and time.monotonic() < deadline:
            time.sleep(0.5)
            behind = {group: bodies for group, bodies in behind.items() if not group.has_finished(bodies)}
        return [group.name for group in behind]

    def build_backlog(self) -> None:
        for group in self.groups:
            group.tell("hold")
        # A producer may still use a node that the previous fault has removed. The next fault does not wait for that.
        wait([application.pool.submit(application.send) for application in self.applications for _ in range(BACKLOG)], timeout=3)
        time.sleep(0.5)  # for the pulls

    @contextlib.contextmanager
    def disturbed(self) -> Iterator[None]:
        is_healed = threading.Event()
        try:
            for group in self.groups:
                group.disturb(is_healed)
            yield
        finally:
            is_healed.set()

    # ---- limits, which are injected like faults ----

    @contextlib.contextmanager
    def limit(self, title: str, flags: str, refusal: str, lifting_flags: str) -> Iterator[str]:
        self.cluster.ask("instance", "update", INSTANCE, *flags.split())
        sends = [application.send for application in self.applications] * 2
        until(f"a send is refused with `{refusal}`", lambda: any(refusal in error for error in play.together(*sends)), PATIENCE_S)
        yield title
        self.cluster.ask("instance", "update", INSTANCE, *lifting_flags.split())

    def storage_limit(self) -> contextlib.AbstractContextManager[str]:
        return self.limit("the storage limit", "--max-storage 1MiB", "storage limit", f"--max-storage {ROOMY}")

    def quota(self) -> contextlib.AbstractContextManager[str]:
        return self.limit("a quota of 5 sends and 95 receives a second",
                          "--mode reserved --reserved 100 --max-tps 100 --ratio 0.05", "throttled", "--mode unlimited")

    # ---- the record ----

    def finish(self) -> None:
        play.together(*(application.finish for application in self.applications))
        self.catch_up()

    def histories(self, troubles: list[tuple[float, float]]) -> dict[str, History]:
        return {group.name: group.history(group.dead_letters(), troubles + self.moves) for group in self.groups}
