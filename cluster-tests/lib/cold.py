"""A real cluster for tests of cold segments. Its instance is named `bench`, and cluster-tests/perf/servers.py has the base class.

    with Cluster() as cluster, Server(cluster.dir / "s3") as server:
        cluster.attach(server.url, server, "--keep-local", "0s")
        cluster.fill(20000)
        cluster.wait_until_cold()
        faults = cluster.read_back("classic")
"""

import json
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "perf"))

from bucket import Server  # noqa: E402
from servers import BIN, Line, Tide, faults_of, run  # noqa: E402
from workload import Group, Plan, Subscription, Topic  # noqa: E402

# With these settings, a few megabytes fill several segments and objects.
SMALL = """compute.segment-bytes = 1MiB
compute.checkpoint-bytes = 256KiB
compute.cache-bytes = 1MiB
storage.bucket-object-bytes = 256KiB
storage.bucket-cache-bytes = 32MiB
storage.bucket-check = 1s
"""


def within(seconds: float, condition: Callable[[], object]) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.25)
    return True


class Cluster(Tide):
    def __init__(self, replicas: int = 3, settings: str = SMALL, retention: str = "3d") -> None:
        super().__init__("TideMQ", "/tmp", BIN, replicas, settings, retention)
        self.mounts: list[Path] = []
        self.filled: dict[str, list[object]] = {}  # The flags with which each topic was filled.
        self.group_count = 0

    def stop(self) -> None:
        super().stop()
        for mount in self.mounts:
            subprocess.run(["umount", "--lazy", mount], check=False)

    def attempt(self, *arguments: object) -> tuple[int, str]:
        """Runs a command that may fail. Returns its exit code and all its output."""
        done = subprocess.run([str(word) for word in (BIN / "tidectl", *arguments, "--dir", self.cluster)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def logs(self, role: str = "") -> str:
        return "".join(path.read_text(errors="replace") for path in sorted(self.cluster.glob(f"{role}*/log")))

    def limit_disks(self, size: str) -> None:
        """Moves each storage node to a file system of its own. This needs root."""
        for node in [name for name in self.pids if name.startswith("storage")]:
            data, image, old = self.cluster / node / "data", self.dir / f"{node}.img", self.dir / f"{node}.old"
            self.tidectl("dev", "kill", node, "--signal", "TERM")
            data.rename(old)
            data.mkdir()
            run(["mkfs.ext4", "-q", "-m", "0", image, size])
            run(["mount", "-o", "loop", image, data])
            self.mounts.append(data)
            run(["cp", "-a", f"{old}/.", data])
            self.tidectl("dev", "start", node, "--timeout", "120s")
        self.find_nodes()

    def attach(self, url: str, server: Server, *flags: object) -> None:
        self.tidectl("bucket", "set", url, "--credentials-file", server.credentials_file, *flags)

    def bucket(self) -> Any:
        return json.loads(self.tidectl("bucket", "status", "-o", "json"))

    def wait_until_cold(self, seconds: float = 120) -> bool:
        """Waits until every sealed segment is uploaded, and most of them are dropped."""
        def is_cold() -> bool:
            status = self.bucket()
            return bool(status["waitingBytes"] == 0 and status["droppedBytes"] > status["uploadedBytes"] * 0.7)
        return within(seconds, is_cold)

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

    def read_back(self, protocol: str, topic: str = "old") -> str:
        """Returns an empty text if a new group gets exactly the messages of fill(), and else what went wrong."""
        result = self.replay(protocol, topic)
        return faults_of(result, ("failed", "missing", "unexpected", "duplicates")) if result["delivered"] else "nothing was delivered"
