"""The two clusters of the standby's test, the manual's commands, and the clients that use the clusters."""
import contextlib
import datetime
import json
import os
import re
import shutil
import signal
import subprocess
import threading
import time
import urllib.request

from classic import wire
from classic.mirror import Mirror
from harness.cluster import TIDECTL
from harness.wait import wait_until
from link import Link

PAGE = (TIDECTL.parents[2] / "docs/operating/standby.md").read_text()
ROUND_TRIP_SECONDS = 0.1
QUEUES = 4


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def time_text(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


class Regions:
    def __init__(self, run, is_replicated=False, shard_count=4):
        """A replicated source has several nodes of each role, and more shards than its standby may get."""
        self.run, self.link = run, Link(run.folder)
        self.east, self.west = run.new_cluster(), run.new_cluster()
        self.environment = {name: value for name, value in self.east.environment().items() if name != "TIDEMQ_DIR"}
        self.environment["TIDEMQ_CONFIG"] = str(run.folder / "config.toml")
        if is_replicated:
            self.east.start({}, "--replicated")
        else:
            self.start(self.east, shard_count)
        self.start(self.west, 2 if is_replicated else shard_count, shard_count_max=2 if is_replicated else 64)
        (run.folder / "config.toml").write_text("".join(
            f'[contexts.{name}]\nmeta = "{voters(cluster)}"\ntls = "{cluster.folder}/operator"\n'
            for name, cluster in (("east", self.east), ("west", self.west))))

    def start(self, cluster, shard_count=4, shard_count_max=64):
        """A new instance has one replica, because the cluster has one storage node."""
        settings = cluster.folder.with_suffix(".conf")
        settings.write_text(f"meta.default-replicas = 1\nmeta.default-shards = {shard_count}\nmeta.max-shards = {shard_count_max}\n"
                            "meta.growth-wait = 200ms\n")
        cluster.run("dev", "up", "--detach", "--port-base", cluster.port_base, "--config", settings)

    @staticmethod
    def destroy(cluster):
        pids = [json.loads((cluster.folder / "cluster.json").read_text())["supervisor"],
                *(node["pid"] for node in cluster.nodes().values())]
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):  # The nodes end with their supervisor.
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(is_alive(pid) for pid in pids), "the cluster's processes end")
        shutil.rmtree(cluster.folder)

    @staticmethod
    def words(command):
        assert re.search(rf"^ *{re.escape(command)}$", PAGE, re.MULTILINE), f"the manual does not have the command: {command}"
        return [TIDECTL, *command.split()[1:]]

    def tidectl(self, *words):
        return subprocess.run([TIDECTL, *words], env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              check=False)

    def follow(self, command, *more):
        """Runs a command of the manual."""
        return self.tidectl(*self.words(command)[1:], *more)

    def ask(self, command):
        """Runs a command of the manual, which must succeed, and returns its JSON."""
        done = self.follow(command, "-o", "json")
        assert done.returncode == 0, f"{command}: exit code {done.returncode}: {done.stderr} {done.stdout[:1500]}"
        return json.loads(done.stdout)

    def mirror(self, command, source, target):
        """Starts a mirror in the target's region."""
        near, far = ([int(node["rpc"].split(":")[1]) for node in cluster.nodes().values()] for cluster in (target, source))
        return Mirror(self.run, self.link.wrap(self.words(command), near, far, ROUND_TRIP_SECONDS), self.environment)


def voters(cluster):
    return ",".join(node["rpc"] for name, node in cluster.nodes().items() if name.startswith("meta"))


def is_alive(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as stat:
        return stat.read().rsplit(")", 1)[1].split()[0] != "Z"
    return False


def samples(cluster, node, metric):
    """Returns the values of a metric, whatever its labels are."""
    with urllib.request.urlopen(f"http://{cluster.nodes()[node]['http']}/metrics") as page:
        return [int(value) for value in re.findall(rf"^{metric}(?:{{.*}})? (\d+)$", page.read().decode(), re.MULTILINE)]


def waiting_count(cluster):
    """Returns the number of delayed messages that wait in the cluster."""
    return samples(cluster, "compute-1", "tidemq_compute_timers_count")[0]


def exported(cluster, topic, *flags):
    return [json.loads(line) for line in cluster.run("message", "export", topic, *flags).splitlines()]


def stored_count(cluster, topic, *flags):
    return sum(queue["maxOffset"] for queue in cluster.query("topic", "show", topic, *flags)["owners"])


def client_file(cluster, keys):
    path = cluster.folder / f"client-{keys[0]}.json"
    path.write_text(json.dumps({"endpoint": cluster.address(), "accessKey": keys[0], "secretKey": keys[1], "tls": True, "ca": "ca.pem"}))
    return path


def as_client(cluster, keys, *words):
    """Runs `tidectl message` as a gRPC client with these keys."""
    return cluster.query("message", *words, "--client", client_file(cluster, keys))


def bodies(cluster, keys, topic, *flags):
    """Returns the sorted bodies of a small topic. Unlike an export, this does not read the blocks of other topics."""
    count = stored_count(cluster, topic, *flags)
    words = ("message", "tail", topic, "--from", "earliest", "--count", count, "--client", client_file(cluster, keys), "-o", "json")
    return sorted(json.loads(line)["body"] for line in cluster.run(*words).splitlines()) if count else []


def send_fields(topic, queue, properties=""):
    return {"producerGroup": "producers", "topic": topic, "defaultTopic": "TBW102", "queueId": queue, "defaultTopicQueueNums": QUEUES,
            "sysFlag": 0, "bornTimestamp": int(time.time() * 1000), "flag": 0,
            "properties": f"UNIQ_KEY\1{os.urandom(16).hex().upper()}\2{properties}"}


def send(cluster, keys, topic, body, queue=0, properties=""):
    """Sends as a classic client, and returns the response."""
    with wire.Connection(cluster.address(), keys) as connection:
        return connection.call(wire.SEND, body.encode(), **send_fields(topic, queue, properties))


def pull(cluster, keys, group, topic, queue):
    """Pulls from the queue's beginning as a member of a classic group, and returns the bytes of the messages."""
    with wire.Connection(cluster.address(), keys) as connection:
        assert connection.call(wire.HEARTBEAT, wire.heartbeat("a-consumer", group, topic))["code"] == 0
        return connection.call(wire.PULL, consumerGroup=group, topic=topic, queueId=queue, queueOffset=0, maxMsgNums=32, sysFlag=4,
                               commitOffset=0, suspendTimeoutMillis=0, subscription="*", subVersion=0, expressionType="TAG")["body"]


class Producer(threading.Thread):
    """Sends to all queues of a topic until its cluster is gone. `ledger` has the body of each acknowledged send by queue and offset."""

    def __init__(self, cluster, keys, topic):
        super().__init__(daemon=True)
        self.cluster, self.keys, self.topic, self.ledger = cluster, keys, topic, {}
        self.start()

    def run(self):
        with contextlib.suppress(OSError):
            while response := send(self.cluster, self.keys, self.topic, body := f"order {len(self.ledger)}", len(self.ledger) % QUEUES):
                if response["code"] == 0:
                    self.ledger[int(response["extFields"]["queueId"]), int(response["extFields"]["queueOffset"])] = body
                time.sleep(0.05)


def load(cluster, keys, topic, rate, seconds):
    """Sends messages of 1 KiB at this rate, and returns the output of tidebench."""
    done = subprocess.run(map(str, [TIDECTL.with_name("tidebench"), "--endpoint", cluster.address(), "--topic", topic,
                                    "--access-key", keys[0], "--secret-key", keys[1], "--rate", rate, "--warmup", "0ms",
                                    "--seconds", f"{seconds}s", "--inflight", 64]),
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"tidebench: {done.stdout} {done.stderr}"
    return done.stdout


def store_times(cluster, topic):
    """Returns the store time of each message by its queue and offset. The export can be large, so it is not kept."""
    words = [TIDECTL, "message", "export", topic, "--dir", cluster.folder]
    with subprocess.Popen(words, env=cluster.environment(), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as export:
        times = {(message["queue"], message["offset"]): seconds_of(message["stored"]) for message in map(json.loads, export.stdout or ())}
    assert export.returncode == 0, "the export has failed"
    return times
