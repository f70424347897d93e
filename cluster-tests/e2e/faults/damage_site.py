"""The nodes and messages of test_damaged_files.py. The test runs the nodes itself, because a supervisor would restart and repair them."""
import base64
import os
import re
import struct
import urllib.request
from pathlib import Path

from fault_steps import retry
from harness import processes
from harness.wait import wait_until

PAGE = 4096
# Without these capabilities, root obeys file permissions as other users do.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


class Node:
    def __init__(self, spawn, name, command, data, tls):
        self.spawn, self.name, self.role, self.command, self.tls = spawn, name, name.split("-")[0], command, tls
        self.data, self.process = data, None

    def flag(self, name):
        return self.command[self.command.index(name) + 1]

    def start(self, *flags):
        self.log_start = len(self.process.output()) if self.process else 0
        self.process = self.spawn(self.name, *UNPRIVILEGED, *self.command, *flags)

    def page(self, name):
        try:
            with urllib.request.urlopen(f"http://{self.flag('--http')}/{name}", timeout=5) as answer:
                return answer.read().decode()
        except OSError:
            return ""

    def refusal(self):
        """Waits until the node serves or has refused to. Returns None or its message."""
        wait_until(lambda: not self.process.is_running() or self.page("readyz"), f"{self.name} neither serves nor refuses")
        if self.process.is_running():
            return None
        output = self.process.output()[self.log_start:]
        said = re.findall(f"(?m)^tidemq-{self.role}: .*", output)
        assert self.process.wait() == 1 and len(said) == 1, output[-600:]
        return said[0]

    def serve(self, *flags):
        self.start(*flags)
        said = self.refusal()
        assert said is None, said

    def volumes(self, used):
        """Returns the volumes with commits, or those without, oldest first. storage/core/journal_format.h has the layout."""
        found = []
        for path in (self.data / "journal").glob("*.vol"):
            with path.open("rb") as file:
                pages = file.read(2 * PAGE)
            generation = pages[80:88]
            if (pages[PAGE:PAGE + 4] == b"TMQC" and pages[PAGE + 32:PAGE + 40] == generation) == used:
                found.append((struct.unpack("<Q", generation)[0], path))
        return [path for _, path in sorted(found)]

    def path(self, name):
        if name == "journal/SPARE":
            return wait_until(lambda: self.volumes(False), "there is no spare volume")[-1]
        if name.startswith("journal/"):
            return self.volumes(True)[{"FIRST": 0, "MIDDLE": 1, "LAST": -1}[name[8:]]]
        return self.tls / name[4:] if name.startswith("tls") else self.data / name


class Site:
    """`cluster` is a cluster of the harness, which runs the commands. `sent` has the acknowledged ids of each topic."""

    def __init__(self, cluster, spawn, copies):
        self.cluster, self.spawn, self.copies, self.nodes, self.sent = cluster, spawn, copies, {}, {"small": set(), "large": set()}

    def attempt(self, *words):
        """Without --timeout, each wait is short but the command may take long. A receive that is cut off would not print its ids."""
        return processes.attempt(self.cluster.programs / "tidectl", *words, env=self.cluster.environment())

    def token(self, role):
        return retry(self.cluster, "token", "create", "--role", role)["token"]

    def add(self, role, number):
        """Every address is a flag, so that a node without node.conf never falls back to a default port."""
        name = f"{role}-{number}"
        data = self.cluster.folder / f"data.{name}"
        flags = {"meta": [], "storage": ["--volume-bytes", "32MiB"], "compute": ["--remoting-ports", "none"]}[role]
        flags += [] if name == "meta-1" else ["--join", self.cluster.at(1, 1)]
        command = [processes.BIN / f"tidemq-{role}", "--data", data, *self.cluster.addresses(role, number), *flags]
        self.nodes[name] = Node(self.spawn, name, command, data, data / "tls")
        return self.nodes[name]

    def start_joined(self):
        first = self.add("meta", 1)
        self.cluster.run("cluster", "init", "--data", first.data, *self.cluster.addresses("meta", 1))
        first.serve("--default-replicas", self.copies, "--default-ack-quorum", self.copies // 2 + 1)
        for role, numbers in [("meta", range(2, self.copies + 1)), ("storage", range(1, self.copies + 1)), ("compute", [1])]:
            for number in numbers:
                self.add(role, number).serve("--token", self.token(role))
        processes.run(*self.add("compute", 2).command, "--token", self.token("compute"), "--enrol-only")  # It only lends its files.
        wait_until(lambda: retry(self.cluster, "meta", "list")["voters"] == self.copies, "not all metadata nodes vote")
        retry(self.cluster, "user", "create", "app", "--save")

    def start_dev(self):
        """Takes the nodes' command lines from `dev up`."""
        size = ["--replicated", "--compute", 1] if self.copies == 3 else []
        self.cluster.start({"storage.volume-bytes": "32MiB", "remoting-ports": "none"}, *size)
        for name in self.cluster.nodes():
            command = Path(f"/proc/{self.cluster.pid(name)}/cmdline").read_text().split("\0")[:-1]
            home = self.cluster.folder / name
            self.nodes.setdefault(name, Node(self.spawn, name, command, home / "data", home / "tls"))
        self.cluster.run("dev", "down")
        for node in self.nodes.values():
            node.start()
        assert not [said for node in self.nodes.values() if (said := node.refusal())]

    def send(self, topic, count, size):
        body = base64.b64encode(os.urandom(size))[:size].decode()  # Blocks are compressed.
        answer = retry(self.cluster, "message", "send", topic, body, "--count", count)
        self.sent[topic] |= {receipt["messageId"] for receipt in answer["receipts"]}

    def lost_shards(self):
        findings = self.cluster.attempt("cluster", "health").stdout if self.copies == 1 else ""
        return set(re.findall(r"shard\.(?:data|blocks)_lost +(\S+)", findings))

    def has_all(self, topic):
        """Waits until all acknowledged messages are received, or until `cluster health` reports a loss."""
        missing = set(self.sent[topic])

        def is_decided():
            said = self.attempt("message", "receive", topic, "--group", "reader", "--count", len(missing), "--ack", "--wait", "1s",
                                "--invisible", "10s", "-o", "json").stdout
            missing.difference_update(re.findall(r'"messageId": *"([^"]+)"', said))
            return not missing or self.lost_shards()
        wait_until(lambda: not missing or is_decided(), lambda: f"{len(missing)} messages of {topic} are missing, and no loss is reported")
        return not missing

    def accept_losses(self):
        """Follows the manual: scrub, accept, and repeat."""
        def is_settled():
            is_whole = self.attempt("storage", "scrub", "--all").returncode == 0
            for shard in self.lost_shards():
                self.cluster.attempt("shard", "accept-loss", shard, "--yes", "--timeout", "30s")
            return is_whole and self.cluster.succeeds("cluster", "health")
        wait_until(is_settled, lambda: (self.cluster.attempt("storage", "scrub", "--all"), self.cluster.attempt("cluster", "health")))
