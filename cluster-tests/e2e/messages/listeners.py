"""Every kind of consumer behind one interface, so that a test is written once and judged by what the listener gets."""
import collections
import contextlib
import threading
import time

from application.agent import Ended
from classic.case import QUIET_SECONDS, Case
from harness.wait import WAIT_SECONDS, wait_until

NAME = "jobs"  # of the topic and of the group
CLASSIC = {"classic-push": ("push", {}), "classic-orderly": ("orderly", {}), "lite-pull": ("lite", {}), "assigned-pull": ("assign", {}),
           "pop": ("push", {"ClientRebalance": "false", "PopInvisibleTime": 5000})}
GRPC = ("grpc-push", "grpc-ordered", "grpc-simple")


class Listener:
    """The consumers of one kind that a test starts one after the other. Bodies begin with the number of times that they fail."""

    def __init__(self, kind, cluster, new_agent, new_application):
        self.kind, self.cluster, self.new_agent, self.new_application = kind, cluster, new_agent, new_application
        self.heard, self.clients, self.agent, self.number = [], [], None, 0

    def create(self, *group_flags, queues=4):
        is_ordered = self.kind == "grpc-ordered"
        self.cluster.run("topic", "create", NAME, "--queues", queues, *(("--type", "fifo") if is_ordered else ()))
        self.cluster.run("group", "create", NAME, *group_flags, *(("--order", "fifo") if is_ordered else ()))

    def start(self):
        if self.kind in CLASSIC:
            kind, settings = CLASSIC[self.kind]
            self.agent = self.new_agent("5.5.1")
            case = Case(self.cluster, self.agent, NAME)
            self.clients.append(case.consumer(kind, topic=NAME, group=NAME, settings=settings, instance=f"run{len(self.clients)}"))
            return
        self.agent = self.new_application("java", lambda *words: self.heard.append(words))
        with contextlib.suppress(Ended):  # A message can kill it at once.
            wait_until(lambda: self.agent.ask("simple" if self.kind == "grpc-simple" else "push", NAME, NAME, timeout=WAIT_SECONDS).ok,
                       "the consumer does not start")
        if self.kind == "grpc-simple":
            threading.Thread(target=self.receive, args=(self.agent,), daemon=True).start()

    def receive(self, agent):
        with contextlib.suppress(Ended):
            while True:
                answer = agent.ask("receive", NAME, NAME, 16, 10000)
                for message in answer.words if answer.ok else ():
                    self.heard.append(("pushed", NAME, message, "success"))
                    agent.ask("ack", NAME, message.split(",")[2])

    def is_running(self):
        return self.agent.process.poll() is None

    def send(self, count, prefix="0", suffix="", message_group=None):
        bodies = [f"{prefix}m{self.number + i}{suffix}" for i in range(count)]
        self.number += count
        for body in bodies:
            flags = ("--message-group", message_group or body) if self.kind == "grpc-ordered" else ()
            failures = ("--property", f"failures={prefix}") if self.kind in CLASSIC else ()
            self.cluster.run("message", "send", NAME, body, *flags, *failures)
        return bodies

    def bodies(self, is_success=True):
        """Returns the bodies with which the listener has succeeded, or failed, in that order."""
        if self.kind in CLASSIC:
            kind = "consumed" if is_success else "failed"
            return [message["body"].decode() for client in self.clients for message in client.messages(kind)]
        return [words[2].split(",")[0] for words in self.heard if words[0] == "pushed" and (words[3] == "success") == is_success]

    def expect(self, bodies):
        """Waits until the listener has succeeded with exactly these bodies, each as often as it is listed."""
        wait_until(lambda: len(self.bodies()) >= len(bodies), lambda: f"the listener has {self.bodies()}, and not {bodies}")
        time.sleep(QUIET_SECONDS)
        assert collections.Counter(self.bodies()) == collections.Counter(bodies)

    def shown(self):
        return self.cluster.query("group", "show", NAME, "--lag")

    def wait_for_no_lag(self):
        wait_until(lambda: (group := self.shown())["topics"] and group["lag"] == 0, self.shown)
