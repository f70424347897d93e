"""The cluster that perf/bucket measures. Its instance is named `bench`, and perf/servers.py has the base class."""
import json
from typing import Any

from bucket import Server
from harness.wait import wait_until
from servers import BIN, Line, Tide
from servers import faults_of as faults_of
from workload import Group, Plan, Subscription, Topic


class Cluster(Tide):
    def __init__(self, settings: str) -> None:
        super().__init__("TideMQ", "/tmp", BIN, 3, settings)
        self.filled: dict[str, list[object]] = {}  # The flags with which each topic was filled.
        self.group_count = 0

    def attach(self, url: str, server: Server, *flags: object) -> None:
        self.tidectl("bucket", "set", url, "--credentials-file", server.credentials_file, *flags)

    def bucket(self) -> Any:
        return json.loads(self.tidectl("bucket", "status", "-o", "json"))

    def wait_until_cold(self) -> bool:
        """Waits until every sealed segment is uploaded, and most of them are dropped."""
        return wait_until(lambda: (now := self.bucket())["waitingBytes"] == 0 and now["droppedBytes"] > now["uploadedBytes"] * 0.7,
                          self.bucket, 120)

    def fill(self, messages: int, *flags: object, topic: str = "old") -> Line:
        """Creates a topic and sends to it. Returns the result of tidebench."""
        plan = Plan([Topic(topic, 8, 1)])
        self.create(plan, "classic")
        self.filled[topic] = ["--messages", messages, "--seed", len(self.filled) + 1, "--warmup", "0s", "--seconds", "2h", *flags]
        return self.load(plan, "classic", *self.filled[topic])

    def replay(self, protocol: str, topic: str = "old") -> Line:
        """Reads the topic from its beginning with a new group. Returns the result of tidebench."""
        self.group_count += 1
        plan = Plan([Topic(topic, 8, 1)], [Group(f"reader-{self.group_count}", [Subscription(topic)])])
        self.create(plan, protocol)
        return self.load(plan, protocol, "--replay", *self.filled[topic])
