"""A dry run refuses what the command refuses, a removal is announced with its size, and files cover an instance's settings."""

import json
import os
import pty
import select
import subprocess

import pytest
from harness.cluster import TIDECTL

pytestmark = pytest.mark.merge


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({})


def at_terminal(cluster, answer, *words, is_redirected=False):
    """Returns the exit status, and what the terminal has shown."""
    ours, theirs = pty.openpty()
    os.write(ours, f"{answer}\n".encode())
    output = subprocess.DEVNULL if is_redirected else theirs
    done = subprocess.run([TIDECTL, *map(str, words)], env=cluster.environment(), stdin=theirs, stdout=output, stderr=output, check=False)
    shown = b""
    while select.select([ours], [], [], 0.2)[0]:
        shown += os.read(ours, 65536)
    os.close(ours)
    os.close(theirs)
    return done.returncode, shown.decode()


def write(cluster, document):
    path = cluster.folder.parent / "wanted.json"
    path.write_text(json.dumps(document))
    return path


def test_a_dry_run_fails_as_the_command_does(cluster):
    cluster.add_user("shop")
    reserved = write(cluster, {"instance": {"mode": "reserved"}})
    for line in ("topic create demo --type fifo", "topic create bad/name", "topic update demo --queues 1", "topic delete absent",
                 "topic update demo --retention 400d", "group create g --max-attempts 100000", "group update absent --max-attempts 3",
                 "instance create bad/name", "instance update default --shards 1", "instance update default --mode reserved",
                 "user create shop", "user rotate shop --keep-old 91d", "acl revoke shop --topic demo", f"apply -f {reserved}"):
        tried, real = cluster.attempt(*line.split(), "--dry-run"), cluster.attempt(*line.split())
        assert (line, tried.returncode) == (line, real.returncode)
        assert real.returncode != 0 or line.startswith("acl"), line


def test_a_dry_run_of_a_send_fails_as_the_send_does(cluster):
    cluster.run("topic", "create", "later", "--type", "delay")
    cluster.run("topic", "create", "closed", "--permission", "read")
    lines = cluster.folder.parent / "lines.jsonl"
    lines.write_text('{"body": "order"}\n')
    cluster.run("message", "import", "demo", "-f", lines, "--dry-run")
    for more in ((), ("--instance", "default")):
        cluster.run("message", "send", "demo", "x", "--dry-run", *more)
        for line in ("send demo x --delay 1h", "send demo x --tag a|b", "send later x", "send later x --delay 100d", "send closed x",
                     "send absent x", f"import later -f {lines}", f"import closed -f {lines}", f"export demo -f {lines}/x"):
            tried, real = (cluster.attempt("message", *line.split(), *more, *flag) for flag in (["--dry-run"], []))
            assert (line, tried.returncode, real.returncode != 0) == (line, real.returncode, True)
    assert [topic["messages"] for topic in cluster.query("topic", "list")] == [0, 0, 0]


def test_a_removal_is_announced(cluster):
    cluster.run("message", "send", "demo", "order", "--count", 7)
    pruned = write(cluster, {"topics": []})
    for words in (("topic", "delete", "demo"), ("apply", "-f", pruned, "--prune"), ("instance", "delete", "default")):
        assert cluster.query(*words, "--dry-run")["removes"] == 7
        status, shown = at_terminal(cluster, "n", *words)
        assert (status != 0, "7 messages" in shown) == (True, True)
    both = write(cluster, {"instance": {"retention": "1m"}, "topics": []})
    assert cluster.query("apply", "-f", both, "--prune", "--dry-run")["removes"] == 7
    cluster.run("topic", "create", "logged")
    cluster.run("message", "send", "logged", "order")
    assert at_terminal(cluster, "n", "topic", "delete", "logged", is_redirected=True)[0] == 0
    assert cluster.attempt("topic", "delete", "demo", "--if-empty").returncode == 5
    script = cluster.attempt("topic", "delete", "demo")
    assert (script.returncode, "warning:" in script.stderr) == (0, True)


def test_a_file_carries_all_settings_of_an_instance(cluster):
    cluster.run("instance", "create", "one", "--replicas", 1, "--shards", 5, "--mode", "Reserved", "--reserved", 2000, "--ratio", "0.8",
                "--policy", "standard", "--max-tps", 9000, "--retention", "9d", "--max-storage", "500Gi", "--max-delay", "2h30m",
                "--broker-name", "Broker-A", "--auto-create-topics", "true", "--auto-queues", "true", "--route", "access-point",
                "--spare-broker", "true", "--delay-levels", "1s,5s", "--max-pull-messages", 64, "--open-routes", "true")
    cluster.run("topic", "create", "orders", "--instance", "one", "--type", "FIFO", "--retention", "8d")
    cluster.run("instance", "create", "two", "--replicas", 1)
    path = cluster.folder.parent / "one.yaml"
    path.write_text(cluster.run("export", "--instance", "one"))
    cluster.run("apply", "-f", path, "--instance", "two", "--dry-run")
    assert cluster.query("instance", "show", "two")["mode"] == "unlimited"
    cluster.run("apply", "-f", path, "--instance", "two")
    one, two = (cluster.query("instance", "show", name) for name in ("one", "two"))
    different = {key for key in one if one[key] != two[key]}
    assert different <= {"instance", "id", "created", "initialShards", "storedBytes", "storageLimitBytes"}
    assert cluster.query("apply", "-f", path, "--instance", "two")["changes"] == []
    assert cluster.query("apply", "-f", write(cluster, {"instance": {"shards": 4}}), "--instance", "two")["changes"] == []
    cluster.run("instance", "update", "two", "--route", "direct", "--max-tps", 0)
    path.write_text(cluster.run("export", "--instance", "two"))
    cluster.run("apply", "-f", path, "--instance", "one")
    assert [cluster.query("instance", "show", "one")[key] for key in ("route", "maxTps")] == ["direct", 0]
