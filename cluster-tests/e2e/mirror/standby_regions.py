"""The two clusters of the standby's tests, the commands of docs/operating/standby.md, and the clients that use the clusters."""
import contextlib
import datetime
import json
import os
import re
import shutil
import signal
import time

from classic import wire
from classic.apache import is_alive
from harness.processes import ROOT, plain_environment
from harness.wait import WAIT_SECONDS, wait_until
from mirrors import Mirror, Operator

PAGE = ROOT / "docs/operating/standby.md"
STANDBY = "--context west --from-context east"
QUEUES = 4


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def start_small(cluster, shard_count, shard_count_max=64):
    """A new instance has one replica, because the cluster has one storage node."""
    cluster.start({"meta.default-replicas": 1, "meta.default-shards": shard_count, "meta.max-shards": shard_count_max,
                   "meta.growth-wait": "200ms"})


def manual(command):
    """Returns the arguments of a command, which must be in the manual."""
    assert re.search(rf"(?m)^ *{re.escape(command)}$", PAGE.read_text()), f"the manual does not have the command: {command}"
    return command.split()[1:]


class Regions(Operator):
    """An operator who has the contexts `east` for the source and `west` for the standby. The user `shop` has the keys `keys`."""

    def __init__(self, east, west, spawn):
        config = east.folder.with_name("contexts.toml")
        super().__init__({**plain_environment(), "TIDEMQ_CONFIG": str(config)})
        self.east, self.west, self.spawn, self.keys = east, west, spawn, east.add_user("shop")
        config.write_text("".join(f'[contexts.{name}]\nmeta = "{voters(cluster)}"\ntls = "{cluster.folder}/operator"\n'
                                  for name, cluster in (("east", east), ("west", west))))

    def start_mirror(self, flags=STANDBY, wrap=list):
        self.mirror = Mirror(self.spawn, wrap(self.command(*manual(f"tidectl mirror run {flags}"))), self.environment())

    def wait(self, condition, what, seconds=WAIT_SECONDS):
        self.mirror.wait_until(condition, f"it is not true that {what}", seconds)

    def verify(self, *flags):
        return self.attempt(*manual(f"tidectl mirror status {STANDBY} --verify"), *flags)

    def wait_until_verified(self):
        wait_until(lambda: self.verify().returncode == 0, lambda: f"{self.verify()}; the mirror said: {self.mirror.said()[-1500:]}")

    def destroy_source(self):
        """Also stops the mirror, as an operator would. Returns the time at which the source was gone."""
        pids = [json.loads((self.east.folder / "cluster.json").read_text())["supervisor"], *map(self.east.pid, self.east.nodes())]
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):  # The nodes end with their supervisor.
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(map(is_alive, pids)), "the source's processes do not end")
        destroyed = time.time()
        self.mirror.process.stop(signal.SIGINT)
        shutil.rmtree(self.east.folder)
        return destroyed

    def fail_over(self):
        """Returns the report."""
        return self.query(*manual("tidectl mirror switch --all --source-gone --context west"))

    def client_flags(self, cluster):
        """Makes `tidectl message` a gRPC client with the keys of `shop`."""
        path = cluster.folder / "client-shop.json"
        path.write_text(json.dumps({"endpoint": cluster.address(), "accessKey": self.keys[0], "secretKey": self.keys[1], "tls": True,
                                    "ca": "ca.pem"}))
        return "--client", path

    def as_client(self, cluster, *words):
        return cluster.query("message", *words, *self.client_flags(cluster))

    def receive(self, cluster, topic, group, count):
        return self.as_client(cluster, "receive", topic, "--group", group, "--count", count, "--ack", "--wait", "60s")["messages"]


def voters(cluster):
    return ",".join(cluster.address(name, "rpc") for name in cluster.names("meta"))


def waiting_count(cluster):
    """Returns the number of delayed messages that wait in the cluster."""
    return cluster.metrics("compute-1")["tidemq_compute_timers_count"]


def exported(cluster, topic):
    return [json.loads(line) for line in cluster.run("message", "export", topic).splitlines()]


def bodies(messages):
    return sorted(message["body"] for message in messages)


def stored_count(cluster, topic, *flags):
    return sum(queue["maxOffset"] for queue in cluster.query("topic", "show", topic, *flags)["owners"])


def send_fields(topic, queue, properties=""):
    return {"producerGroup": "producers", "topic": topic, "defaultTopic": "TBW102", "queueId": queue, "defaultTopicQueueNums": QUEUES,
            "sysFlag": 0, "bornTimestamp": int(time.time() * 1000), "flag": 0,
            "properties": f"UNIQ_KEY\1{os.urandom(16).hex().upper()}\2{properties}"}


def send(cluster, keys, topic, body, queue=0, properties=""):
    """Sends as a classic client, and returns the response."""
    with wire.Connection(cluster.address(), keys) as connection:
        return connection.call(wire.SEND, body.encode(), **send_fields(topic, queue, properties))
