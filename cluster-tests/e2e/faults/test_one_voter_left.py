"""Two of three voters are lost under load, and `tidectl meta recover-quorum` continues with the third, which is behind."""
import collections
import itertools
import json
import shutil
import signal
import threading

import pytest
from fault_steps import SHORT_TRY, retry
from harness.wait import wait_until

CONFLICT, USAGE, REMOVED = 5, 2, 3  # exit statuses
RECOVER = ("meta", "recover-quorum")
OLD, SURVIVOR = ("meta-1", "meta-2"), "meta-3"
FLAGS = {"meta": ["--election-timeout=1s"], "storage": ["--volume-bytes=32MiB"], "compute": ["--remoting-ports=none"]}


class Load(threading.Thread):
    """Sends each numbered body four times, to the topics in turn, and remembers the acknowledged ones."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.acknowledged, self.is_over = cluster, {"before": []}, threading.Event()

    def run(self):
        bodies = (f"body-{number}" for number in itertools.count())
        while not self.is_over.wait(0.05):
            for topic, body in zip(list(self.acknowledged), bodies, strict=False):
                if self.cluster.succeeds("message", "send", topic, body, "--count", 4, "--timeout", "5s"):
                    self.acknowledged[topic].append(body)

    def stop(self):
        self.is_over.set()
        self.join()

    def await_progress(self):
        wanted = {topic: len(bodies) + 3 for topic, bodies in self.acknowledged.items()}
        wait_until(lambda: all(len(self.acknowledged[topic]) >= count for topic, count in wanted.items()), "no send is acknowledged")

    def missing(self):
        read = {(topic, message["body"], message["messageId"]) for topic in self.acknowledged for message in map(json.loads, (
            self.cluster.attempt("message", "tail", topic, "--from", "earliest", "--wait", "1s", "-o", "json").stdout.splitlines()))}
        counts = collections.Counter((topic, body) for topic, body, _ in read)
        return [body for topic, bodies in self.acknowledged.items() for body in bodies if counts[topic, body] < 4]


def voter_addresses(cluster):
    return ",".join(cluster.at(number, 1) for number in (1, 2, 3))


def start(cluster, name, *flags):
    role, number = name.split("-")
    zone = [] if role == "compute" else [f"--zone=zone-{number}"]
    cluster.start(name, role, *cluster.addresses(role, int(number)), *zone, *FLAGS[role], *flags)


def join(cluster, name, token):
    start(cluster, name, f"--name={name}", f"--join={voter_addresses(cluster)}", f"--token={token}")


def await_voters(cluster):
    def are_three():
        answer = retry(cluster, "meta", "list")
        return answer["voters"] == 3 == sum(row["caughtUp"] for row in answer["nodes"])
    wait_until(are_three, lambda: cluster.attempt("meta", "list"))


@pytest.fixture
def cluster(joined):
    joined.run("cluster", "init", "--data", "meta-1", "--zone", "zone-1", *joined.addresses("meta", 1))
    context = joined.folder / "config.toml"
    context.write_text(context.read_text().replace(joined.at(1, 1), voter_addresses(joined)))
    start(joined, "meta-1")
    for name in ("meta-2", "meta-3", "storage-1", "storage-2", "storage-3", "compute-1", "compute-2"):
        join(joined, name, retry(joined, "token", "create", "--role", name.split("-")[0])["token"])
    joined.await_serving("storage", 3)
    joined.await_serving("compute", 2)
    await_voters(joined)
    retry(joined, "user", "create", "app", "--save")
    retry(joined, "topic", "create", "before", "--queues", 4)
    return joined


def health(cluster):
    return cluster.attempt("cluster", "health", "-o", "json", *SHORT_TRY)


def assert_refused(cluster):
    """The term is not compared, because a busy machine can cause an election. A recovery would raise the index by 2^32."""
    def era():
        return int(max(row["appliedIndex"] for row in retry(cluster, "meta", "list")["nodes"])) >> 32
    before = era()
    cluster.expect(CONFLICT, "", *RECOVER, "--yes")
    assert era() == before


def fall_behind(cluster, load):
    """The survivor misses a topic, a user and a failover."""
    cluster.stop(SURVIVOR)
    retry(cluster, "topic", "create", "after", "--queues", 4)
    retry(cluster, "user", "create", "forgotten")
    load.acknowledged["after"] = []
    owner = collections.Counter(shard["owner"] for shard in retry(cluster, "shard", "list") if shard["owner"]).most_common(1)[0][0]
    cluster.stop(owner, signal.SIGKILL)
    wait_until(lambda: all(row["state"] == "serving" and row["owner"] != owner for row in retry(cluster, "shard", "list")), "no failover")
    start(cluster, owner)
    cluster.await_serving("compute", 2)
    load.await_progress()


def recover(cluster):
    wait_until(lambda: "meta recover-quorum" in health(cluster).stdout, lambda: health(cluster))
    cluster.expect(USAGE, "--yes", *RECOVER)
    report = cluster.query(*RECOVER, "--yes")
    assert (report["outcome"], report["kept"]) == ("recovered", SURVIVOR)
    wanted = {("recovered", "topic after"), ("gone", "user forgotten"), ("note", "revocations"), *(("gone", node) for node in OLD)}
    assert wanted <= {(item["outcome"], item["subject"]) for item in report["items"]}


def let_old_voters_return(cluster):
    def is_named():
        if not cluster.processes[OLD[0]].is_running():
            start(cluster, OLD[0])  # A storage node may have refused both before they reached the survivor.
        return "meta.old_voter" in health(cluster).stdout
    term = retry(cluster, "cluster", "status")["term"]
    for node in OLD:
        start(cluster, node)
    for node in OLD:
        assert cluster.processes[node].wait() == REMOVED
        assert "empty this directory" in cluster.log(node).rpartition("meta.serving")[2]
    wait_until(is_named, "health names no old voter")
    assert retry(cluster, "cluster", "status")["term"] == term


def grow_back(cluster):
    """The new voters have the names and addresses of the old ones, but new ids."""
    token = retry(cluster, "token", "create", "--role", "meta", "--uses", 2)["token"]
    for node in OLD:
        cluster.stop(node, signal.SIGKILL)
        shutil.rmtree(cluster.folder / node)
        join(cluster, node, token)
    await_voters(cluster)
    assert sorted(row["voter"] for row in retry(cluster, "meta", "list")["nodes"])[1] > 1000
    assert [row["raft"] for row in retry(cluster, "cluster", "status")["nodes"] if row["state"] == "removed"] == [{"reachable": False}] * 2


def test_the_cluster_recovers_and_loses_no_message(cluster, cleanup):
    load = Load(cluster)
    load.start()
    cleanup.callback(load.stop)
    load.await_progress()
    assert_refused(cluster)
    fall_behind(cluster, load)
    for node in OLD:
        cluster.stop(node, signal.SIGKILL)
    start(cluster, SURVIVOR)
    recover(cluster)
    load.await_progress()
    assert_refused(cluster)
    let_old_voters_return(cluster)
    grow_back(cluster)
    cluster.stop(SURVIVOR)
    retry(cluster, "topic", "create", "without-the-survivor")
    load.await_progress()
    start(cluster, SURVIVOR)
    load.stop()
    wait_until(lambda: not load.missing(), load.missing)
    wait_until(lambda: health(cluster).returncode == 0, lambda: health(cluster))
    assert all(cluster.processes[f"storage-{number}"].is_running() for number in (1, 2, 3))
