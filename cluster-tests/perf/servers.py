"""Starts TideMQ or Apache RocketMQ for a workload, runs tidebench against it, and reads what the server has used."""
import contextlib
import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from workload import Plan

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BIN = ROOT / "build/bin"
SHARDS = 4
Line = dict[str, Any]  # one line of tidebench's output


def run(command: Sequence[object], stdin: str = "") -> str:
    """Returns the command's output. Ends the script if the command fails."""
    done = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def shell(script: str, *arguments: object) -> str:
    """Runs a script that can use the functions of lib.sh and peer.sh."""
    return run(["bash", "-c", f'here=$0; . "$here/lib.sh"; . "$here/peer.sh"; {script}', HERE, *arguments])


def programs_in(path: str) -> Path:
    """Accepts a directory of programs, or a checkout that has been built."""
    for directory in (Path(path), Path(path) / "build/bin"):
        if (directory / "tidectl").is_file():
            return directory.resolve()
    sys.exit(f"{path} has neither tidectl nor build/bin/tidectl")


def wait_until(condition: Callable[[], bool], what: str, seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"{what} did not happen within {seconds} s")
        time.sleep(0.02)


def cpu_seconds_of(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3), because /proc counts in steps of 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)


def proc_number(pid: int, file: str, name: str) -> int:
    lines = Path(f"/proc/{pid}/{file}").read_text(encoding="utf-8").splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(name + ":"))


class Server(ABC):
    """A context manager that starts the server in a new directory, and removes both at the end."""

    retry_queues: int  # of a group's classic retry topic

    def __init__(self, name: str, parent: str) -> None:
        self.name = name
        self.dir = Path(tempfile.mkdtemp(prefix="tidemq-perf-", dir=parent))
        self.endpoints: dict[str, str] = {}
        self.credentials: list[str] = []
        self.pids: dict[str, int] = {}

    def __enter__(self) -> "Server":
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        shutil.rmtree(self.dir, ignore_errors=True)

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def stop(self) -> None: ...

    @abstractmethod
    def create(self, plan: Plan, protocol: str) -> None:
        """Creates the plan's topics and groups."""

    @abstractmethod
    def written_bytes(self) -> float:
        """Returns the bytes that were written to disk so far, on all replicas. `kept` measures the space that they take."""

    def cpu_seconds(self) -> float:
        return sum(cpu_seconds_of(pid) for pid in self.pids.values())

    def memory_bytes(self) -> dict[str, int]:
        """Counts anonymous memory. Apache maps its files, so its resident size would include the page cache."""
        return {name: proc_number(pid, "status", "RssAnon") * 1024 for name, pid in self.pids.items()}

    def disk_read_bytes(self) -> int:
        return sum(proc_number(pid, "io", "read_bytes") for pid in self.pids.values())

    def follow(self, plan: Plan, protocol: str, *flags: object) -> Iterator[Line]:
        """Runs tidebench, and yields each line when it is printed. Each line gains the pid and the CPU time of tidebench."""
        path = self.dir / f"{protocol}.plan"
        path.write_text(plan.text(self.retry_queues), encoding="utf-8")
        command = [BIN / "tidebench", "--mode", "classic-workload" if protocol == "classic" else "workload", "--plan", path,
                   "--endpoint", self.endpoints[protocol], *self.credentials, *flags]
        with subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, text=True) as process:
            line: Line = {}
            try:
                for text in process.stdout or ():
                    line = json.loads(text) | {"generatorCpuSeconds": cpu_seconds_of(process.pid), "generatorPid": process.pid}
                    yield line
            except BaseException:
                process.kill()
                raise
        if line.get("event") != "result":
            sys.exit(f"tidebench ended with status {process.returncode} and without a result")

    def load(self, plan: Plan, protocol: str, *flags: object) -> Line:
        """Runs tidebench, and returns its result."""
        return list(self.follow(plan, protocol, *flags))[-1]


def faults_of(result: Line, kinds: Sequence[str] = ("failed", "missing", "unexpected")) -> str:
    """Describes what went wrong in a run. Returns an empty text if nothing did."""
    faults = [f"{result[kind]} {kind}" for kind in kinds if result[kind]]
    return ", ".join(faults + [result["firstFailure"]] * bool(faults and result["firstFailure"]))


class Tide(Server):
    """One node of each role, or three metadata and three storage nodes for three replicas."""

    def __init__(self, name: str, parent: str, programs: Path, replicas: int = 1, settings: str = "", retention: str = "3d",
                 shards: int = SHARDS) -> None:
        super().__init__(name, parent)
        self.shards = self.retry_queues = shards
        self.programs, self.replicas, self.settings, self.retention = programs, replicas, settings, retention
        self.cluster = self.dir / "cluster"
        self.http: dict[str, str] = {}

    def tidectl(self, *arguments: object, stdin: str = "") -> str:
        return run(["env", f"TIDEMQ_DIR={self.cluster}", self.programs / "tidectl", *arguments], stdin)

    def start(self) -> None:
        (self.dir / "settings").write_text(self.settings, encoding="utf-8")
        shell('take_ports && "$@" --port-base "$ports"', self.programs / "tidectl", "dev", "up", "--detach", "--dir", self.cluster,
              "--meta", self.replicas, "--storage", self.replicas, "--config", self.dir / "settings", "--timeout", "120s")
        self.tidectl("instance", "create", "bench", "--shards", self.shards, "--replicas", self.replicas, "--retention", self.retention)
        user = json.loads(self.tidectl("user", "create", "bench", "--instance", "bench", "-o", "json"))
        self.credentials = ["--access-key", user["accessKey"], "--secret-key", user["secretKey"]]
        self.find_nodes()

    def stop(self) -> None:
        subprocess.run([self.programs / "tidectl", "dev", "down", "--dir", self.cluster], capture_output=True, check=False)

    def find_nodes(self) -> None:
        for node in json.loads((self.cluster / "cluster.json").read_text(encoding="utf-8"))["nodes"]:
            self.pids[node["name"]], self.http[node["name"]] = node["pid"], node["http"]
            if node["name"] == "compute-1":
                self.endpoints = {"classic": node["grpc"], "grpc": node["grpc"]}

    def metric(self, name: str, role: str) -> float:
        """Returns the sum over the nodes of a role."""
        total = 0.0
        for address in (address for node, address in self.http.items() if node.startswith(role)):
            with urllib.request.urlopen(f"http://{address}/metrics", timeout=60) as answer:
                total += float(dict(line.rsplit(" ", 1) for line in answer.read().decode().splitlines() if line)[name])
        return total

    def events(self, name: str) -> list[dict[str, str]]:
        """Returns the details of each log event of the compute node that has this name."""
        lines = (line.split() for line in self.tidectl("dev", "logs", "compute-1").splitlines())
        return [dict(word.split("=", 1) for word in words if "=" in word) for words in lines if name in words]

    def wait_for_shards(self) -> None:
        wait_until(lambda: self.metric("tidemq_compute_shards_count", "compute") >= self.shards and
                   self.metric("tidemq_compute_shards_closed_count", "compute") == 0, "the opening of all shards")

    def create(self, plan: Plan, protocol: str) -> None:
        topics = [{"name": one.name, "queues": one.queues, "type": "delay" if one.is_delayed else "normal"} for one in plan.topics]
        wanted = {"topics": topics, "groups": [{"name": group.name} for group in plan.groups]}
        self.tidectl("apply", "-f", "-", "--instance", "bench", stdin=json.dumps(wanted))
        self.wait_for_shards()

    def restart_compute(self) -> None:
        """Empties the cache of blocks. Storage nodes have no such cache, and bypass the page cache."""
        self.tidectl("dev", "kill", "compute-1", "--signal", "TERM")
        self.tidectl("dev", "start", "compute-1", "--timeout", "120s")
        self.find_nodes()
        self.wait_for_shards()

    def written_bytes(self) -> float:
        """Includes the padding of each commit, but not the zeros that fill a volume in advance."""
        return self.metric("tidemq_storage_commit_bytes_total", "storage")


class Apache(Server):
    """The broker with its proxy, and the name server, as peer.sh starts them."""

    retry_queues = 1
    # By default the broker refuses the sends that have waited for 200 ms. Here they must count as slow, as they do at TideMQ.
    SETTINGS = "brokerFastFailureEnable=false\nosPageCacheBusyTimeOutMills=30000\nsyncFlushTimeout=30000"
    CREATE_TOPICS, CREATE_GROUPS = 18, 225

    def start(self) -> None:
        words = shell('peer_fetch >&2 || exit; peer_start "$@" >&2 || { peer_down; exit 1; }; '
                      'echo "$peer_classic $peer_grpc $peer_broker $peer_namesrv"', self.dir, self.SETTINGS).split()
        self.endpoints = {"classic": words[0], "grpc": words[1]}
        self.pids = {"broker": int(words[2]), "name server": int(words[3])}
        self.compilers: list[Path] = []
        for thread in (thread for pid in self.pids.values() for thread in Path(f"/proc/{pid}/task").iterdir()):
            with contextlib.suppress(OSError):  # Other threads come and go.
                if "CompilerThre" in (thread / "comm").read_text(encoding="utf-8"):
                    self.compilers.append(thread)

    def cpu_seconds(self) -> float:
        """Leaves out the JIT compiler. It is still at work after minutes, but costs nothing in a broker that has run for days."""
        compiling_ns = sum(int((thread / "schedstat").read_text(encoding="utf-8").split()[0]) for thread in self.compilers)
        return super().cpu_seconds() - compiling_ns / 1e9

    def stop(self) -> None:
        for pid in self.pids.values():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def call(self, code: int, body: object) -> None:
        """Makes one request of the classic protocol."""
        header, payload = json.dumps({"code": code, "flag": 0, "language": "JAVA", "opaque": 1}).encode(), json.dumps(body).encode()
        host, port = self.endpoints["classic"].split(":")
        with socket.create_connection((host, int(port)), timeout=120) as connection, connection.makefile("rb") as stream:
            connection.sendall(struct.pack(">II", 4 + len(header) + len(payload), len(header)) + header + payload)
            answer = json.loads(stream.read(struct.unpack(">II", stream.read(8))[1]))
        if answer["code"] != 0:
            sys.exit(f"Apache refused request {code}: {answer}")

    def create(self, plan: Plan, protocol: str) -> None:
        """Also creates the retry topics. The broker would otherwise create them one by one, during the measurement."""
        def config(name: str, queues: int) -> dict[str, object]:
            return {"topicName": name, "readQueueNums": queues, "writeQueueNums": queues, "perm": 6}

        # The broker ignores a whole list if it has one of the topics already.
        known = self.dir / "peer/store/config/topics.json"
        existing = known.read_text(encoding="utf-8") if known.exists() else ""
        topics = [config(one.name, one.queues) | {"attributes": {"+message.type": "DELAY" if one.is_delayed else "NORMAL"}}
                  for one in plan.topics]
        for group in plan.groups:
            topics.append(config(f"%RETRY%{group.name}", 1))
            topics += [config(f"%RETRY%{group.name}_{one.topic}", 1) for one in group.subscriptions if protocol == "grpc"]
        topics = [topic for topic in topics if f'"{topic["topicName"]}"' not in existing]
        if topics:
            self.call(self.CREATE_TOPICS, {"topicConfigList": topics})
        if plan.groups:
            self.call(self.CREATE_GROUPS, {"groupConfigList": [{"groupName": group.name} for group in plan.groups]})

    def written_bytes(self) -> float:
        """The kernel counts a whole unit of its page cache for each synced change, and some kernels have very large units."""
        return sum(proc_number(pid, "io", "write_bytes") for pid in self.pids.values())

    def kept_bytes(self) -> float:
        """Counts the blocks of the commit log, the queues, the key index and the timer log, which are sparse files."""
        store = self.dir / "peer/store"
        return sum(path.stat().st_blocks * 512 for name in ("commitlog", "consumequeue", "index", "timerlog")
                   for path in (store / name).rglob("*") if path.is_file())
