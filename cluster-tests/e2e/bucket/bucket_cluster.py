"""The harness's cluster, with what the bucket's tests ask of it. tidebench fills and reads the topics of its instance `bench`."""
import itertools
import json
import os
import signal
from pathlib import Path

from harness import processes
from harness.cluster import Cluster
from harness.wait import wait_until

USAGE, UNREACHABLE, NOT_FOUND, CONFLICT, NOT_ALLOWED, LIMIT, CHECK_FAILED = 2, 3, 4, 5, 6, 7, 9  # the exit codes of tidectl
BENCH = ("--instance", "bench")
SHARDS = 4
DENIED = (403, "AccessDenied")
# With these settings, a few megabytes fill several segments and objects.
SMALL = {"segment-bytes": "1MiB", "checkpoint-bytes": "256KiB", "cache-bytes": "1MiB",
         "storage.bucket-object-bytes": "256KiB", "storage.bucket-cache-bytes": "32MiB", "storage.bucket-check": "1s"}


class BucketCluster(Cluster):
    def __init__(self, folder, port_base):
        super().__init__(folder, port_base)
        self.filled = {}  # the flags with which each topic was filled
        self.group_numbers = itertools.count(1)

    close = Cluster.stop

    def start_bench(self, replicas, settings=SMALL, retention="3d"):
        self.start(settings, "--meta", replicas, "--storage", replicas)
        self.run("instance", "create", "bench", "--shards", SHARDS, "--replicas", replicas, "--retention", retention)
        self.keys = self.add_user("bench", *BENCH)
        return self

    def start_empty(self, replicas, settings=SMALL):
        """A restore needs a cluster without instances."""
        self.start(settings, "--meta", replicas, "--storage", replicas)
        self.run("instance", "delete", "default", "--yes")
        return self

    def wait_for_shards(self):
        def are_open():
            metrics = self.metrics("compute-1")
            return metrics["tidemq_compute_shards_count"] >= SHARDS and metrics["tidemq_compute_shards_closed_count"] == 0
        wait_until(are_open, "the shards do not open")

    def empty_caches(self):
        for node in self.names("storage"):
            self.kill_node(node)
            self.start_node(node)
        self.kill_node("compute-1", "TERM")
        self.start_node("compute-1")
        self.wait_for_shards()

    def cut_power(self):
        """Pauses the supervisor and all nodes before it kills them, so that none reacts to the end of another."""
        state = json.loads((self.folder / "cluster.json").read_text())
        pids = [state["supervisor"], *(node["pid"] for node in state["nodes"])]
        assert all(pid > 0 for pid in pids), "all nodes must be running"
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        for pid in reversed(pids):
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(Path(f"/proc/{pid}/exe").exists() for pid in pids), "a node survives")

    def logs(self):
        return "".join(map(self.log, self.nodes()))

    def attach(self, url, server, *flags):
        self.run("bucket", "set", url, "--credentials-file", server.credentials_file, *flags)

    def refuse(self, reason, url, credentials_file, *flags):
        """Runs a `bucket set` that must fail for that reason and keep the URL. Returns its output."""
        before = self.bucket().get("url")
        done = self.attempt("bucket", "set", url, "--credentials-file", credentials_file, *flags)
        assert done.returncode != 0 and reason in done.stdout + done.stderr
        assert self.bucket().get("url") == before
        return done.stdout + done.stderr

    def bucket(self):
        return self.query("bucket", "status")

    def wait_for_bucket(self, condition, seconds=120):
        """`condition` gets the output of `bucket status`."""
        wait_until(lambda: condition(self.bucket()), self.bucket, seconds)

    def wait_until_uploaded(self):
        self.wait_for_bucket(lambda status: status["uploadedBytes"] > 0 and status["waitingBytes"] == 0)

    def wait_until_cold(self, seconds=120):
        """Waits until every sealed segment is uploaded, and most of them are dropped."""
        self.wait_for_bucket(lambda status: status["waitingBytes"] == 0 and status["droppedBytes"] > status["uploadedBytes"] * 0.7, seconds)

    def apply(self, **wanted):
        self.run("apply", "-f", "-", *BENCH, input=json.dumps(wanted))
        self.wait_for_shards()

    def bench_command(self, protocol, topic, *flags, group=None):
        plan = self.folder.with_suffix(f".{topic}.plan")
        plan.write_text(f"topic {topic} 8 1 normal\n" + (f"group {group} {SHARDS} steady\nreads {topic} * all\n" if group else ""))
        return [self.programs / "tidebench", "--mode", "classic-workload" if protocol == "classic" else "workload", "--plan", plan,
                "--endpoint", self.address(), "--access-key", self.keys[0], "--secret-key", self.keys[1],
                "--warmup", "0s", "--seconds", "2h", *flags]

    def bench(self, protocol, topic, *flags, group=None):
        """Runs tidebench, which must report no fault, and returns its result."""
        result = json.loads(processes.run(*self.bench_command(protocol, topic, *flags, group=group)).splitlines()[-1])
        assert result["failed"] == result["missing"] == result["unexpected"] == 0, result
        return result

    def fill(self, count, *flags, topic="old"):
        self.apply(topics=[{"name": topic, "queues": 8}])
        self.filled[topic] = ["--messages", count, "--seed", len(self.filled) + 1, *flags]
        return self.bench("classic", topic, *self.filled[topic])

    def assert_delivers(self, protocol, topic="old"):
        """A new group must get exactly the messages of fill()."""
        group = f"reader-{next(self.group_numbers)}"
        self.apply(groups=[{"name": group}])
        result = self.bench(protocol, topic, "--replay", *self.filled[topic], group=group)
        assert result["delivered"] > 0 and result["duplicates"] == 0, result

    def export(self, topic="old"):
        return map(json.loads, self.run("message", "export", topic, *BENCH).splitlines())

    def messages(self, topic="old"):
        """Returns a sorted list. It has hashes of the bodies, so that a failure stays readable."""
        return sorted((one["queue"], one["offset"], one["messageId"], hash(one.get("body"))) for one in self.export(topic))

    def tail(self, topic, count):
        """Reads a topic as the user of client.json. A tail ends after a quiet second, so a short result may only have been slow."""
        def read():
            lines = self.run("message", "tail", topic, "--client", self.folder / "client.json", "--from", "earliest", "--wait", "1s",
                             "-o", "json").splitlines()
            return len(lines) >= count and sorted(map(json.loads, lines), key=lambda message: (message["queue"], message["offset"]))
        return wait_until(read, f"{topic} has fewer than {count} messages")
