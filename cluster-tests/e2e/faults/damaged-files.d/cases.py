"""The cases of cluster-tests/e2e/faults/damaged-files.

usage: cases.py BIN WORK FIRST_PORT [full] [PATTERN]

A case kills one node, damages one of its files, and starts the node again. The table says what may happen then:

- The node serves. It has repaired itself, or it did not need the file.
- The node exits. Its message must name the file and a remedy. The test applies that remedy, and then the node must serve.

Afterwards the cluster must take new messages, and must deliver all that it has acknowledged. Messages may be missing only in a cluster
with one copy, and only if `cluster health` reports the loss.
"""
import base64
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[3] / "lib"))
from check import check, summarize  # noqa: E402

BIN, WORK, PORTS = Path(sys.argv[1]).resolve(), Path(sys.argv[2]), int(sys.argv[3])
IS_FULL = "full" in sys.argv[4:]
PATTERN = next((word for word in sys.argv[4:] if word != "full"), "")
PATIENCE = 60  # seconds; only a case that fails waits so long
PAGE = 4096
# Without these capabilities, root obeys file permissions as other users do.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# node, file, kinds of damage (* marks those of the short form), outcomes that are right ("serves", "loss", or a key of REMEDIES).
# "." is the whole directory. FIRST, MIDDLE and LAST are volumes that hold commits, and SPARE is one that holds none.
Table = list[tuple[str, str, str, str]]

JOINED: Table = [
    ("storage-1", "node.id", "deleted* emptied truncated flipped* older", "serves"),
    ("storage-1", "node.id", "foreign*", "delete"),
    ("storage-1", "node.id", "unreadable*", "access"),
    ("storage-1", "lock", "deleted", "serves"),
    ("storage-1", "lock", "unreadable", "access"),
    ("storage-1", "scrub", "deleted emptied truncated flipped* unreadable foreign", "serves"),
    ("storage-1", "node.conf", "deleted* emptied truncated foreign*", "rewrite"),
    ("storage-1", "node.conf", "flipped", "rewrite serves"),
    ("storage-1", "node.conf", "unreadable", "access"),
    ("storage-1", "tls/node.pem", "deleted emptied truncated* flipped foreign", "token"),
    ("storage-1", "tls/ca.pem", "deleted emptied truncated flipped*", "token"),
    ("storage-1", "tls/node.key", "deleted emptied truncated flipped* foreign", "copy"),
    ("storage-1", "tls/node.key", "unreadable", "access"),
    ("storage-1", "tls", "deleted foreign", "copy"),
    ("storage-1", "journal/FIRST", "deleted truncated flipped older", "serves"),
    ("storage-1", "journal/MIDDLE", "deleted truncated flipped older", "serves"),
    ("storage-1", "journal/LAST", "deleted truncated flipped older*", "serves move"),
    ("storage-1", "journal/SPARE", "deleted truncated flipped", "serves move"),
    ("storage-1", "journal/FIRST", "emptied foreign", "move"),
    ("storage-1", "journal/LAST", "emptied* foreign", "move"),
    ("storage-1", "journal/LAST", "unreadable*", "access"),
    ("storage-1", "journal", "unreadable", "access"),
    ("storage-1", "journal", "deleted older", "serves"),
    ("storage-1", "journal", "foreign", "copy"),
    ("storage-1", ".", "older", "serves"),
    ("storage-1", ".", "unreadable", "access"),
    ("storage-1", "node.id", "gutted*", "replace"),
    ("compute-1", "node.conf", "deleted emptied truncated* foreign", "rewrite"),
    ("compute-1", "tls/node.pem", "deleted* emptied truncated", "token"),
    ("compute-1", "tls/node.pem", "flipped", "token rejoin"),
    ("compute-1", "tls/node.pem", "foreign", "rejoin"),
    ("compute-1", "tls/ca.pem", "deleted emptied truncated flipped", "token"),
    ("compute-1", "tls/node.key", "deleted emptied truncated flipped foreign*", "rejoin"),
    ("compute-1", "tls/public.pem", "deleted", "token"),
    ("compute-1", "tls/public.pem", "emptied truncated forged* foreign", "pair"),
    ("compute-1", "tls/public.key", "deleted emptied truncated flipped foreign", "pair"),
    ("compute-1", "tls/public.pem", "unreadable", "access"),
    ("compute-1", "tls", "foreign", "copy"),
    ("meta-1", "tls/node.pem", "deleted emptied truncated* flipped foreign", "serves"),
    ("meta-1", "tls/node.key", "deleted emptied truncated flipped foreign", "serves"),
    ("meta-1", "tls/ca.pem", "deleted emptied truncated flipped", "serves"),
    ("meta-1", "tls/public.pem", "deleted", "serves"),
    ("meta-1", "tls/public.key", "deleted flipped", "pair"),
    ("meta-1", "tls", "deleted*", "serves"),
    ("meta-1", "tls", "foreign", "directory"),
    ("meta-1", "operator/node.key", "deleted truncated flipped* foreign", "serves"),
    ("meta-1", "operator/node.pem", "deleted truncated flipped", "serves"),
    ("meta-1", "node.conf", "deleted* emptied truncated foreign", "rewrite"),
    ("meta-1", "node.id", "deleted* emptied truncated flipped foreign gutted", "directory"),
    ("meta-1", "LOCK", "deleted", "serves"),
    ("meta-1", "head", "deleted* emptied", "directory"),
    ("meta-1", "head", "truncated flipped foreign older", "serves directory"),
    ("meta-1", "raft.db", "deleted emptied truncated flipped foreign older", "serves directory"),
    ("meta-1", "raft.db-wal", "deleted* emptied truncated flipped foreign older", "serves directory"),
    ("meta-1", "state.db", "deleted emptied truncated flipped* foreign older", "serves directory"),
    ("meta-1", "state.db-wal", "deleted emptied truncated flipped foreign older", "serves directory"),
    ("meta-1", "seal.key", "deleted* foreign", "serves"),
    ("meta-1", "seal.key", "emptied truncated forged unreadable", "serves move"),
    *[("meta-1", name, "unreadable", "access") for name in ["LOCK", "node.id", "raft.db", "raft.db-wal", "state.db", "state.db-wal"]],
    ("meta-1", "head", "unreadable", "access"),
    ("meta-2", "node.id", "gutted", "directory"),
    ("meta-2", "node.id", "flipped*", "replace"),
]

# A cluster of `cluster init` with one voter and one copy: no other node can help.
JOINED_ALONE: Table = [
    ("meta-1", "tls/node.key", "deleted flipped", "serves"),
    ("meta-1", "tls", "deleted", "serves"),
    ("meta-1", "node.conf", "deleted", "rewrite"),
    ("meta-1", "seal.key", "deleted emptied forged", "copy"),
    ("meta-1", "node.id", "deleted gutted", "directory"),
    ("storage-1", "tls/node.pem", "truncated", "token"),
    ("storage-1", "node.id", "deleted", "serves"),
    ("storage-1", ".", "older", "loss"),
]

DEV_ALONE: Table = [
    ("storage-1", "node.id", "deleted* emptied flipped older", "serves"),
    ("storage-1", "node.id", "gutted", "copy"),
    ("storage-1", "tls/node.pem", "deleted truncated* flipped foreign", "dev"),
    ("storage-1", "tls/node.key", "emptied flipped", "dev"),
    ("storage-1", "tls/ca.pem", "deleted flipped", "dev"),
    ("storage-1", "tls/node.key", "unreadable", "access"),
    ("compute-1", "tls/public.pem", "deleted truncated", "dev"),
    ("compute-1", "tls/node.key", "flipped foreign", "dev"),
    ("meta-1", "tls/node.pem", "truncated foreign", "dev"),
    ("meta-1", "node.id", "deleted flipped foreign", "directory"),
    ("meta-1", "seal.key", "deleted* truncated", "copy"),
    ("meta-1", "head", "deleted truncated flipped", "serves directory"),
    ("meta-1", "raft.db", "deleted truncated flipped older", "serves directory"),
    ("meta-1", "raft.db-wal", "deleted truncated flipped older", "serves directory"),
    ("meta-1", "state.db", "deleted truncated flipped older", "serves directory"),
    ("meta-1", "state.db-wal", "deleted truncated flipped older", "serves directory"),
    ("storage-1", "journal/LAST", "older*", "loss"),
    ("storage-1", "journal/SPARE", "deleted truncated flipped", "serves move"),
    ("storage-1", "journal/FIRST", "flipped truncated deleted", "serves loss"),
    ("storage-1", "journal/MIDDLE", "flipped truncated deleted", "serves loss"),
    ("storage-1", "journal/LAST", "flipped truncated emptied deleted", "serves move loss"),
    ("storage-1", ".", "older", "loss"),
    ("storage-1", "journal", "deleted", "loss"),
]

DEV_REPLICATED: Table = [
    ("storage-1", "node.id", "deleted flipped", "serves"),
    ("storage-1", "node.id", "foreign", "delete"),
    ("storage-1", "tls", "foreign", "copy"),
    ("storage-1", ".", "older", "serves"),
    ("storage-1", ".", "foreign", "copy"),
    ("storage-1", "journal/LAST", "deleted", "serves"),
    ("meta-2", "node.id", "gutted", "directory"),
    ("meta-2", ".", "foreign", "directory"),
    ("meta-2", "tls/ca.pem", "truncated", "dev"),
]


class Failure(Exception):
    pass


def wait_for(what: str, condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + PATIENCE
    pause = 0.02
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timeout: {what}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.5)
    return result


def remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def copy(source: Path, target: Path) -> None:
    remove(target)
    if source.is_dir():  # a running node renames its *.new files at any moment
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.new"))
    elif source.exists():
        shutil.copy2(source, target)


# ---- nodes and clusters

@dataclass
class Node:
    name: str
    data: Path
    tls: Path
    command: list[str]
    process: subprocess.Popen[bytes] | None = None
    log_start: int = 0

    @property
    def role(self) -> str:
        return self.name.split("-")[0]

    @property
    def log(self) -> Path:
        return self.data.with_suffix(".log")

    def flag(self, name: str) -> str:
        return self.command[self.command.index(name) + 1]

    def start(self, *more: str) -> None:
        with self.log.open("ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen([*UNPRIVILEGED, *self.command, *more], stdout=log, stderr=log)

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def output(self) -> str:
        """All that the node has printed since its last start."""
        return self.log.read_bytes()[self.log_start:].decode(errors="replace")

    def page(self, name: str) -> str:
        try:
            with HTTP.open(f"http://{self.flag('--http')}/{name}", timeout=5) as answer:
                return str(answer.read().decode())
        except OSError:
            return ""

    def has_ended(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def refusal(self) -> str | None:
        """Waits until the node serves (None) or has refused."""
        wait_for(f"{self.name} neither serves nor refuses", lambda: self.has_ended() or self.page("readyz"))
        if self.process is None or not self.has_ended():
            return None
        said = [line for line in self.output().splitlines() if line.startswith(f"tidemq-{self.role}: ")]
        if self.process.returncode != 1 or len(said) != 1:
            raise Failure(f"{self.name} ended with {self.process.returncode}: {self.output()[-600:]}")
        return said[0]

    def serve(self, *more: str) -> None:
        self.start(*more)
        if (said := self.refusal()) is not None:
            raise Failure(f"{self.name} does not start: {said}")

    def volumes(self, used: bool) -> list[Path]:
        """The volumes with commits, or those without, oldest first. storage/core/journal_format.h has the layout."""
        found = []
        for path in (self.data / "journal").glob("*.vol"):
            with path.open("rb") as file:
                pages = file.read(2 * PAGE)
            generation = pages[80:88]
            if (pages[PAGE:PAGE + 4] == b"TMQC" and pages[PAGE + 32:PAGE + 40] == generation) == used:
                found.append((struct.unpack("<Q", generation)[0], path))
        return [path for _, path in sorted(found)]

    def path(self, name: str) -> Path:
        if name == "journal/SPARE":
            return Path(wait_for("a spare volume", lambda: self.volumes(False))[-1])
        if name in ("journal/FIRST", "journal/MIDDLE", "journal/LAST"):
            return self.volumes(True)[{"FIRST": 0, "MIDDLE": 1, "LAST": -1}[name[8:]]]
        return self.tls / name[4:] if name.startswith("tls") else self.data / name


@dataclass
class Cluster:
    home: Path
    copies: int
    nodes: dict[str, Node] = field(default_factory=dict)
    sent: dict[str, set[str]] = field(default_factory=lambda: {"small": set(), "large": set()})  # acknowledged ids by topic
    options: list[str] = field(default_factory=list)
    groups: int = 0
    truncated: dict[Path, int] = field(default_factory=dict)  # with the size that was left

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("TIDEMQ_")}
        return subprocess.run([str(BIN / "tidectl"), *words, *self.options], capture_output=True, text=True, check=False, cwd=self.home,
                              env={**environment, "TIDEMQ_CONFIG": str(self.home / "config.toml")})

    def ctl(self, *words: str) -> Any:
        """Retries, because a command may meet an election or a node that is not yet seen as lost."""
        tries = []

        def succeeds() -> bool:
            tries.append(self.run(*words, "-o", "json"))
            return tries[-1].returncode == 0
        try:
            wait_for("", succeeds)
        except Failure:
            raise Failure(f"tidectl {' '.join(words)}: {tries[-1].stderr.strip()} {tries[-1].stdout[:300]}") from None
        return json.loads(tries[-1].stdout or "{}")

    def token(self, role: str) -> str:
        return str(self.ctl("token", "create", "--role", role)["token"])

    def send(self, topic: str, count: int, size: int) -> None:
        body = base64.b64encode(os.urandom(size))[:size].decode()  # blocks are compressed
        answer = self.ctl("message", "send", topic, body, "--count", str(count))
        self.sent[topic] |= {receipt["messageId"] for receipt in answer["receipts"]}

    def fill(self, node: Node, volume_count: int) -> None:
        for _ in range(100):
            if len(node.volumes(True)) >= volume_count:
                return
            self.send("large", 30, 120_000)
        raise Failure("the journal does not grow")

    def receive(self, topic: str, count: int) -> set[str]:
        said = self.run("message", "receive", topic, "--group", f"reader-{self.groups}", "--count", str(count), "--ack", "--wait", "1s",
                        "--invisible", "10s", "-o", "json").stdout
        return set(re.findall(r'"messageId": *"([^"]+)"', said))

    def lost_shards(self) -> set[str]:
        findings = self.run("cluster", "health").stdout if self.copies == 1 else ""
        return set(re.findall(r"shard\.(?:data|blocks)_lost +(\S+)", findings))

    def read_all(self, topics: list[str]) -> bool:
        """Reads with a new group. False: messages are missing, and `cluster health` says so."""
        self.groups += 1
        for topic in topics:
            missing = set(self.sent[topic])
            deadline = time.monotonic() + PATIENCE
            while missing:
                missing -= self.receive(topic, len(missing))
                if missing and self.lost_shards():
                    return False
                if missing and time.monotonic() > deadline:
                    raise Failure(f"{len(missing)} acknowledged messages of topic {topic} are missing, and no loss is reported")
        return True

    def accept_losses(self) -> None:
        """Follows the manual: scrub, accept, and repeat. The messages that are left count as acknowledged from now on."""
        def settled() -> bool:
            is_whole = self.run("storage", "scrub", "--all").returncode == 0
            for shard in self.lost_shards():
                self.run("shard", "accept-loss", shard, "--yes", "--timeout", "30s")
            return is_whole and self.run("cluster", "health").returncode == 0
        try:
            wait_for("the loss cannot be accepted", settled)
        except Failure as failure:
            scrub = self.run("storage", "scrub", "--all")
            raise Failure(f"{failure}: {scrub.stdout}{scrub.stderr}{self.run('cluster', 'health').stdout}") from None
        self.groups += 1
        self.sent = {topic: self.receive(topic, len(ids)) if ids else ids for topic, ids in self.sent.items()}

    def open(self) -> None:
        for topic in self.sent:
            self.ctl("topic", "create", topic)
        self.send("small", 8, 200)

    def close(self) -> None:
        for node in self.nodes.values():
            node.kill()


def address(place: int, port: int) -> str:
    return f"127.0.0.1:{PORTS + 100 * place + port}"


def joined_node(cluster: Cluster, role: str, place: int) -> Node:
    """Every address is a flag, so that a node without node.conf never falls back to a default port."""
    name = f"{role}-{place + 1}"
    port = {"meta": 1, "storage": 3, "compute": 5}[role]
    command = [str(BIN / f"tidemq-{role}"), "--data", str(cluster.home / name), "--advertise", address(place, port), "--http",
               address(place, port + 1)]
    if role == "storage":
        command += ["--volume-bytes", "32MiB"]
    if role == "compute":
        command += ["--rpc", address(place, 7), "--remoting-ports", "none"]
    if name != "meta-1":
        command += ["--join", address(0, 1)]
    return Node(name, cluster.home / name, cluster.home / name / "tls", command)


def make_joined(cluster: Cluster) -> None:
    first = cluster.nodes["meta-1"] = joined_node(cluster, "meta", 0)
    cluster.ctl("cluster", "init", "--data", str(first.data), "--advertise", address(0, 1), "--http", address(0, 2))
    first.serve("--default-replicas", str(cluster.copies), "--default-ack-quorum", str(cluster.copies // 2 + 1))
    for role, places in [("meta", range(1, cluster.copies)), ("storage", range(cluster.copies)), ("compute", range(1))]:
        for place in places:
            node = cluster.nodes[f"{role}-{place + 1}"] = joined_node(cluster, role, place)
            node.serve("--token", cluster.token(role))
    other = cluster.nodes["compute-2"] = joined_node(cluster, "compute", 1)  # it only lends its files
    subprocess.run([*other.command, "--token", cluster.token("compute"), "--enrol-only"], check=True, capture_output=True)
    wait_for("all voters vote", lambda: cluster.ctl("meta", "list")["voters"] == cluster.copies)
    cluster.ctl("user", "create", "app", "--save")


def dev_up_and_down(cluster: Cluster) -> dict[str, list[str]]:
    """Returns the nodes' command lines. The test runs the nodes itself, because the supervisor would restart and repair them."""
    (cluster.home / "settings").write_text("storage.volume-bytes = 32MiB\ncompute.remoting-ports = none\n")
    size = ["--replicated", "--compute", "1"] if cluster.copies == 3 else []
    try:
        up = cluster.run("dev", "up", "--detach", "--port-base", str(PORTS), "--config", "settings", "--timeout", f"{PATIENCE}s", *size)
        if up.returncode != 0:
            raise Failure(f"dev up: {up.stderr}")
        nodes = json.loads((cluster.home / "dev/cluster.json").read_text())["nodes"]
        return {node["name"]: Path(f"/proc/{node['pid']}/cmdline").read_text().split("\0")[:-1] for node in nodes}
    finally:
        cluster.run("dev", "down")


def start_all(cluster: Cluster) -> None:
    for node in cluster.nodes.values():
        node.start()
    for node in cluster.nodes.values():
        if (said := node.refusal()) is not None:
            raise Failure(said)


def make_dev(cluster: Cluster) -> None:
    cluster.options = ["--dir", str(cluster.home / "dev")]
    for name, command in dev_up_and_down(cluster).items():
        cluster.nodes[name] = Node(name, cluster.home / "dev" / name / "data", cluster.home / "dev" / name / "tls", command)
    start_all(cluster)


# ---- damage

@dataclass
class Case:
    cluster: Cluster
    node: Node
    file: str
    kind: str
    path: Path = Path()

    @property
    def good(self) -> Path:
        """Where the undamaged copy of `saved` is kept."""
        return self.cluster.home / "good"

    @property
    def saved(self) -> Path:
        """A voter's files only make sense together."""
        is_voters_data = self.node.role == "meta" and self.path.is_relative_to(self.node.data)
        return self.node.data if is_voters_data or self.kind == "gutted" else self.path


def used_bytes(content: bytes) -> int:
    """A volume ends in zeros, and damage there would hit nothing."""
    return len(content.rstrip(b"\0")) if content.startswith(b"TMQV") else len(content)


def flip(path: Path, thirds: list[float]) -> None:
    content = bytearray(path.read_bytes())
    used = used_bytes(bytes(content))
    for third in thirds:
        at = int(used * third / 3)
        if content.startswith(b"-----BEGIN"):  # it stays base64, which is the harder case
            at -= content[at] == ord("\n")
            content[at] = ord("B" if content[at] == ord("A") else "A")
        else:
            content[at] ^= 0xFF
    path.write_bytes(content)


def foreign_file(case: Case) -> Path:
    """The same file of another node, of the same role if there is one."""
    others = [node for node in case.cluster.nodes.values() if node is not case.node]
    others.sort(key=lambda node: node.role != case.node.role)
    if case.file.startswith("journal/"):
        return others[0].path(case.file)
    return next(node.path(case.file) for node in others if node.path(case.file).exists())


def gut(case: Case) -> None:
    """The node's data is gone, and its keys and settings are left."""
    for path in case.node.data.iterdir():
        if path.name not in ("tls", "node.conf"):
            remove(path)


DAMAGE: dict[str, Callable[[Case], Any]] = {
    "deleted": lambda case: remove(case.path),
    "emptied": lambda case: os.truncate(case.path, 0),
    "truncated": lambda case: os.truncate(case.path, used_bytes(case.path.read_bytes()) // 2),
    "flipped": lambda case: flip(case.path, [1] if case.path.stat().st_size < PAGE else [0.5, 1, 1.5, 2, 2.5]),
    "forged": lambda case: flip(case.path, [2.75]),  # near the end: a certificate's signature, or the key in seal.key
    "unreadable": lambda case: case.path.chmod(0),
    "foreign": lambda case: copy(foreign_file(case), case.path),
    "older": lambda case: copy(case.cluster.home / "older", case.path),
    "gutted": gut,
}


# ---- remedies: each does what the message says, and leaves the node serving

def put_back(case: Case) -> None:
    copy(case.good, case.saved)
    case.node.serve()


def give_access(case: Case) -> None:
    case.path.chmod(0o700 if case.path.is_dir() else 0o600)
    case.node.serve()


def delete(case: Case) -> None:
    remove(case.path)
    case.node.serve()


def use_token(case: Case) -> None:
    case.node.serve("--token", case.cluster.token(case.node.role))
    if not re.search(f'(?m)^name = "?{case.node.name}"?$', (case.node.data / "node.conf").read_text()):
        raise Failure("the node has lost its name")


def renew_pair(case: Case) -> None:
    for name in ("public.pem", "public.key"):
        remove(case.node.tls / name)
    case.node.serve(*(["--token", case.cluster.token("compute")] if case.node.role == "compute" else []))


def rewrite(case: Case) -> None:
    meta = "" if case.node.role == "meta" else f"meta = {address(0, 1)}\n"
    case.path.write_text(f"name = {case.node.name}\nadvertise = {case.node.flag('--advertise')}\n{meta}certificate-renewal = true\n")
    case.node.serve()


def rejoin(case: Case) -> None:
    """The new node takes the old one's name, which is free once that one is removed."""
    case.cluster.ctl(case.node.role, "remove", case.node.name, "--yes")
    remove(case.node.data)
    case.node.serve("--token", case.cluster.token(case.node.role), "--name", case.node.name)


def renew_by_dev(case: Case) -> None:
    remove(case.path)
    case.cluster.close()
    dev_up_and_down(case.cluster)
    start_all(case.cluster)


REMEDIES: dict[str, tuple[str, Callable[[Case], None]]] = {
    "access": (r"chown, chmod|Put a copy of it there", give_access),
    "copy": (r"[Pp]ut (a copy|a good copy|its file|the old directory|the right file|this node's own files)", put_back),
    "directory": (r"put the newest copy of the whole directory back|Put the old disk back", put_back),
    "delete": (r"delete node\.id", delete),
    "move": (r"move (this one out of the directory|it away)", delete),
    "token": (r"Start the node with a new --token", use_token),
    "pair": (r"delete public\.pem and public\.key", renew_pair),
    "rewrite": (r"write the file again", rewrite),
    "rejoin": (r"`tidectl compute remove.*join again", rejoin),
    "replace": (r"`tidectl (storage|meta) remove.* empty directory", rejoin),
    "dev": (r"delete the file and run `dev down` and `dev up`", renew_by_dev),
}


# ---- one case

def prepare(case: Case) -> None:
    """Kills the node after the cluster has acknowledged messages that an older copy lacks."""
    cluster, node = case.cluster, case.node
    if case.file in ("journal/FIRST", "journal/MIDDLE"):
        cluster.fill(node, 2 if case.file == "journal/FIRST" else 3)
    if case.file == "scrub":
        cluster.ctl("storage", "scrub", "--all")
    if case.file.startswith("operator/"):
        wait_for("the operator's certificate", (node.data / "operator/node.pem").exists)
    case.path = node.path(case.file)
    if case.kind == "older":
        copy(case.path, cluster.home / "older")
        node.kill()
        node.serve()
    cluster.send("small", 8, 200)
    if touches_messages(case):
        time.sleep(1)  # the node reports the length of its journal ten times a second
    node.kill()
    if touches_messages(case):
        wait_for("the node is seen as lost", lambda: {"node": node.name, "state": "lost"} in [
            {"node": row["node"], "state": row["state"]} for row in cluster.ctl("storage", "list")])
    if touches_messages(case) and cluster.copies > 1:
        # An earlier case may have truncated a volume. Its blocks are repaired, but a refusal could name it instead of this case's file.
        for volume in (node.data / "journal").glob("*.vol"):
            if volume in cluster.truncated and volume.stat().st_size == cluster.truncated.pop(volume):
                volume.unlink()
    if case.kind != "older":
        case.path = node.path(case.file)
    copy(case.saved, case.good)


def touches_messages(case: Case) -> bool:
    return case.node.role == "storage" and (case.file == "." or case.file.startswith("journal")) and case.kind != "unreadable"


def check_refusal(case: Case, said: str, outcomes: list[str]) -> str:
    """Returns the remedy that the message names."""
    directory = case.node.tls if case.file.startswith("tls") and case.file != "tls" else case.node.data
    if str(directory) not in said or not (case.path.is_dir() or case.file == "tls" or case.kind == "gutted" or
                                          case.path.name.removesuffix("-wal") in said):
        raise Failure(f"the refusal does not name {case.path}: {said}")
    if re.search(r"expired|later version|newer version", said):
        raise Failure(f"the refusal misleads: {said}")
    for outcome in outcomes:
        if outcome in REMEDIES and re.search(REMEDIES[outcome][0], said):
            return outcome
    raise Failure(f"expected {' or '.join(outcomes)}: {said}")


def check_repaired(case: Case) -> None:
    """The node does its own work again, and does not just hide behind the others."""
    cluster, node = case.cluster, case.node
    if case.file.startswith("operator/"):
        alone = Cluster(cluster.home, cluster.copies, options=["--meta", node.flag("--advertise"), "--tls", str(node.data / "operator")])
        wait_for("the operator's certificate works", lambda: alone.run("topic", "list", "--timeout", "1s").returncode == 0)
    if node.role == "meta":
        cluster.ctl("meta", "transfer", node.name)
        cluster.ctl("user", "create", f"user{cluster.groups}")  # only a leader that has seal.key can do this
    if touches_messages(case) and cluster.copies > 1 and IS_FULL:  # repair begins only after 10 s
        wait_for("the node has fetched what it lacked", lambda: len(re.findall(
            r"(?m)^tidemq_storage_(corrupt|short)_segments\S* 0$", node.page("metrics"))) == 2)
        cluster.ctl("storage", "scrub", node.name)


def run_case(case: Case, outcomes: list[str]) -> str:
    """Returns what has happened."""
    cluster, node = case.cluster, case.node
    prepare(case)
    DAMAGE[case.kind](case)
    if case.kind == "truncated":
        cluster.truncated[case.path] = case.path.stat().st_size
    if touches_messages(case):  # a running owner would still know where the log ends
        cluster.nodes["compute-1"].kill()
    node.start()
    said = node.refusal()
    if said is not None:
        print(f"# {said}")
        outcome = check_refusal(case, said, outcomes)
        REMEDIES[outcome][1](case)
    elif "serves" in outcomes or "loss" in outcomes:
        outcome = "serves"
    else:
        raise Failure("the node started with the damage")
    if touches_messages(case):
        cluster.nodes["compute-1"].start()  # it is not ready while a shard waits for an operator
    if not cluster.read_all(["small", "large"] if touches_messages(case) else ["small"]):
        if "loss" not in outcomes:
            raise Failure("messages are lost")
        outcome = "loss"
    if "loss" in outcomes:
        cluster.accept_losses()
    check_repaired(case)
    cluster.send("small", 1, 200)
    if node.has_ended():
        raise Failure(f"the node has ended: {node.output()[-600:]}")
    return outcome


def run_table(title: str, make: Callable[[Cluster], None], copies: int, table: Table) -> None:
    """A case that fails may leave its cluster in any state, so the next case gets a new one."""
    cluster = None
    cases = [(name, file, kind.rstrip("*"), outcomes.split()) for name, file, kinds, outcomes in table for kind in kinds.split()
             if IS_FULL or kind.endswith("*")]
    try:
        for number, (name, file, kind, outcomes) in enumerate(cases):
            label = f"{title}: {name}: {file} {kind}"
            if not re.search(PATTERN, label):
                continue
            try:
                if cluster is None:
                    cluster = Cluster(WORK / f"{title.replace(' ', '-')}-{number}", copies)
                    cluster.home.mkdir()
                    make(cluster)
                    cluster.open()
                outcome = run_case(Case(cluster, cluster.nodes[name], file, kind), outcomes)  # raises Failure if the case fails
                check(True, f"{label}: {outcome}")
            except (Failure, OSError) as failure:
                check(False, label, failure)
                if cluster is not None:
                    cluster.close()
                    for volume in cluster.home.rglob("*.vol"):  # the logs are kept
                        volume.unlink()
                cluster = None
    finally:
        if cluster is not None:
            cluster.close()


def main() -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the nodes are ended
    run_table("joined", make_joined, 3, JOINED)
    run_table("joined alone", make_joined, 1, JOINED_ALONE)
    run_table("dev alone", make_dev, 1, DEV_ALONE)
    run_table("dev replicated", make_dev, 3, DEV_REPLICATED)
    return summarize()


if __name__ == "__main__":
    sys.exit(main())
