"""The official gRPC clients with normal messages, on three storage nodes. Each language has the programs `e2e` and `load`."""
import itertools
import json
import sys
import time
from pathlib import Path

import pytest
from harness import clients, processes
from harness.wait import wait_until

COUNTS = {"short": 600, "merge": 600, "subject": 2000, "full": 10000}  # The first twelve messages include the largest bodies.
GAP_MS = 15000  # Clients wait up to 10 s in a dial or a back-off. The failover tests limit the server's own gaps.
OUTAGE_SECONDS = 5
SHORT = [pytest.mark.short, pytest.mark.setup("test")]
LANGUAGES = [pytest.param(language, marks=SHORT if language in ("java", "node") else pytest.mark.setup("clients"))
             for language in ("java", "go", "python", "node", "rust")]

pytestmark = pytest.mark.alone  # The clients time out after 3 s.


@pytest.fixture
def cluster(new_cluster):
    """With a second compute node, a client that has timed out would send there again, which makes a second message."""
    return new_cluster().start({}, "--storage", 3, "--compute", 1)


def environment(cluster, language):
    variables = clients.node_environment() if language == "node" else {"SSL_CERT_FILE": str(cluster.folder / "ca.pem")}
    return processes.plain_environment() | variables | {"HOME": str(cluster.folder.parent), "TIDE_LOAD_PAUSE_MS": "20"}


def command(cluster, language, program):
    """Builds the program, and returns the words that start it for this cluster."""
    built, keys, client = clients.BUILT / language, (cluster.address(), *cluster.keys), cluster.folder / "client.json"
    if language == "go":
        clients.build("go", f'go_client "$clients/go/{"." if program == "e2e" else program}" {program}')
    else:
        clients.build_grpc(language)
    if language == "java":
        classes = f"{built}/classes:{(built / 'classpath.txt').read_text()}"
        return ["java", "-Xmx768m", "-cp", classes, "-Drocketmq.log.root=.", program.capitalize(), *keys]
    return {"python": [built / "venv/bin/python", built / f"{program}.py", client],
            "node": ["node", built / f"{program}.js", client]}.get(language, [built / program, *keys])


def offered_checks(language):
    lines = (Path(__file__).with_name("send-receive.d") / "checks.txt").read_text().splitlines()
    rows = (line.partition(" | ") for line in lines if not line.startswith("#"))
    return [name for name, _, without in rows if language not in without.partition(":")[0].split()]


@pytest.mark.parametrize("language", LANGUAGES)
def test_normal_messages(cluster, folder, length, language):
    """The client passes each check of send-receive.d/checks.txt for which it has the calls."""
    for topic in ("all", "again", "invisible", "tags", "clear", "nack", "dead", "batch"):
        cluster.run("topic", "create", f"e2e-{language}-{topic}")
    cluster.run("group", "create", f"e2e-{language}-dead", "--max-attempts", 2)
    done = processes.attempt(*command(cluster, language, "e2e"), COUNTS[length], env=environment(cluster, language), cwd=folder,
                             timeout=460)
    processes.assert_checks(done)
    assert not [name for name in offered_checks(language) if f"ok - {language}: {name}" not in done.stdout.splitlines()]


def add_compute_node(cluster):
    cluster.run("dev", "add", "compute")
    wait_until(lambda: [shard["owner"] for shard in cluster.query("shard", "list")].count("compute-2") >= 2, "no shards move")


def times(history, kind):
    """Returns the Unix times of such events in milliseconds. The last line may be incomplete."""
    return [event["at"] for event in map(json.loads, history.read_text().split("\n")[:-1]) if event["t"] == kind]


@pytest.mark.timed
@pytest.mark.parametrize("language", LANGUAGES)
def test_killed_owner(cluster, folder, spawn, slack, language):
    """The client continues by itself when the only node that it was given is killed and returns. That node owns half of the shards."""
    history, stop = folder / "history.jsonl", folder / "stop"
    history.touch()
    cluster.run("topic", "create", "orders")
    add_compute_node(cluster)
    load = spawn("load", *command(cluster, language, "load"), "orders", "orders", history, stop, env=environment(cluster, language))
    wait_until(lambda: times(history, "got"), load.output, 90 * slack)

    killed_ms = time.time() * 1000
    cluster.kill_node("compute-1")
    time.sleep(OUTAGE_SECONDS)
    cluster.start_node("compute-1")
    back_ms = time.time() * 1000
    for kind in ("send", "sent", "got"):
        wait_until(lambda kind=kind: max(times(history, kind)) > back_ms + 5000, f"no event `{kind}` follows the restart", 90 * slack)
    wait_until(lambda: len(times(history, "sent")) >= 150, "too few messages for a verdict", 90 * slack)
    stop.touch()
    load.finish()

    processes.run(sys.executable, processes.ROOT / "cluster-tests/lib/judge_load.py", history)
    last_ms = max(times(history, "send"))
    for kind in ("sent", "got"):
        moments = sorted([killed_ms, *(at for at in times(history, kind) if killed_ms <= at <= last_ms), last_ms])
        assert max(after - before for before, after in itertools.pairwise(moments)) <= GAP_MS * slack, kind


@pytest.mark.short
@pytest.mark.setup("test")
def test_bad_input(cluster):
    """A program that speaks like the Node.js client sends what no client would. It gets clear errors, and the node continues."""
    cluster.run("topic", "create", "e2e-node-hostile")
    add_compute_node(cluster)
    processes.assert_checks(processes.attempt(*command(cluster, "node", "hostile"), cluster.pid("compute-1"),
                                              env=environment(cluster, "node"), timeout=200))
