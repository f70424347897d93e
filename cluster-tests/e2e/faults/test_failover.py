"""Nodes fail, join and leave under the load of the official client for Node.js. The time limits are those of guarantee C20.

The sleeps are the periods in which chaos/gaps.js measures the longest time without a stored message.
"""
import os
import signal
import sys
import time
from pathlib import Path

import pytest
from fault_steps import processes_of, start
from harness import clients, processes
from harness.wait import wait_until

pytestmark = [pytest.mark.subjects("chaos"), pytest.mark.timed, pytest.mark.setup("test")]
TESTS = processes.ROOT / "cluster-tests"
LIMITS_MS = {"kill": 3000, "pause": 6000, "join": 3000, "leave": 3000, "back": 0, "end": 0}


class Load:
    def __init__(self, cluster, folder, spawn, slack, is_full):
        self.cluster, self.history, self.faults, self.stop_file = cluster, folder / "node.jsonl", folder / "faults.tsv", folder / "stop"
        self.environment = cluster.environment() | clients.node_environment()
        self.environment |= {"TIDE_GATES": str(slack), "TIDE_LOAD_PAUSE_MS": "0" if is_full else "5"}
        self.client = spawn("node", "node", TESTS / "clients/node/load.js", cluster.folder / "client.json", "failover", "failover",
                            self.history, self.stop_file, env=self.environment)

    def note(self, kind, node):
        with self.faults.open("a") as faults:
            print(time.time_ns() // 1_000_000, kind, node, LIMITS_MS[kind], sep="\t", file=faults)

    def finish(self):
        self.note("end", "-")
        self.stop_file.touch()
        self.client.finish()

    def judge(self):
        """No message is lost, invented, changed or repeated, the gaps are within their limits, and a join or a leave causes no error."""
        cluster = self.cluster
        processes.run(sys.executable, TESTS / "lib/judge_load.py", self.history)
        print(processes.run("node", TESTS / "chaos/gaps.js", self.history, self.faults, *cluster.folder.glob("compute-*/log"),
                            env=self.environment))
        wait_until(lambda: all(node["ready"] for node in processes_of(cluster).values()), lambda: processes_of(cluster))
        assert not [line for node in cluster.nodes() for line in cluster.log(node).splitlines() if " ERROR " in line]


@pytest.fixture
def cluster(new_cluster):
    return start(new_cluster, "--storage", 3, "--compute", 2)


@pytest.fixture
def load(cluster, folder, spawn, slack, is_full):
    cluster.run("topic", "create", "failover")
    load = Load(cluster, folder, spawn, slack, is_full)
    # Until the client has a route, it knows only one address, and gives up if that node is away.
    wait_until(lambda: load.history.exists() and '"t":"got"' in load.history.read_text(), load.client.output)
    time.sleep(4)
    return load


@pytest.mark.parametrize("faults", [
    pytest.param([("kill", "compute-1"), ("pause", "compute-1"), ("kill", "compute-2")], id="compute"),
    pytest.param([("kill", "storage-2"), ("pause", "storage-2")], id="storage")])
def test_kill_and_pause(cluster, load, faults):
    for kind, node in faults:
        load.note(kind, node)
        cluster.kill_node(node, "KILL" if kind == "kill" else "STOP")
        time.sleep(6)
        load.note("back", node)
        if kind == "kill":
            cluster.start_node(node)
        else:
            cluster.kill_node(node, "CONT")
        time.sleep(6)
    load.finish()
    load.judge()


def test_join(cluster, load):
    load.note("join", "compute-3")
    cluster.run("dev", "add", "compute")
    wait_until(lambda: "compute-3" in cluster.owners(), "the new node gets no shard")
    time.sleep(6)
    load.finish()
    load.judge()


def test_leave(cluster, load):
    """The producer for Node.js never leaves an endpoint of its first route, so the node forwards its calls until it ends."""
    def forwarded():
        return cluster.metrics("compute-1")["tidemq_compute_relays_total"]
    pid = cluster.pid("compute-1")
    load.note("leave", "compute-1")
    os.kill(pid, signal.SIGTERM)
    wait_until(lambda: "compute-1" not in cluster.owners(), "the node keeps its shards")
    time.sleep(40)  # The client asks for routes every 30 s.
    before = forwarded()
    wait_until(lambda: forwarded() > before, "the node forwards nothing")
    load.finish()
    wait_until(lambda: not Path(f"/proc/{pid}").exists(), "the node stays although no client uses it")
    load.judge()
