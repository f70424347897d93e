"""`cluster health` finds real faults, and the commands that it prints repair them. The events and the audit record what happened."""
import base64
import json
import os
import subprocess

import pytest
from harness import processes
from harness.wait import wait_until

pytestmark = pytest.mark.setup("test")
HEALTH = ("cluster", "health", "-o", "json", "--timeout", "10s")  # Without a leader, it reports only after its timeout.


def await_health(cluster, status, *names, count=1):
    """Waits for a report with that exit status and `count` or more findings of each name, and returns it."""
    def report():
        done = cluster.attempt(*HEALTH)
        found = [finding["id"] for finding in json.loads(done.stdout)["findings"]] if done.returncode == status else None
        return found is not None and all(found.count(name) >= count for name in names) and json.loads(done.stdout)
    return wait_until(report, lambda: cluster.attempt(*HEALTH))


def subjects(report, name):
    return sorted(finding["subject"] for finding in report["findings"] if finding["id"] == name)


def repair(cluster, report, *names):
    """Runs the commands of the findings as they are printed, but confirms each dry run."""
    for name in names:
        commands = sorted({finding["command"] for finding in report["findings"] if finding["id"] == name})
        assert commands, f"There is no finding {name} in {report}."
        for command in commands:
            processes.run("bash", "-c", command.replace("--dry-run", "--yes --timeout 60s"),
                          env=cluster.environment() | {"PATH": f"{cluster.programs}:{os.environ['PATH']}"})
    assert await_health(cluster, 0)["status"] == "ok"


def kill(cluster, *nodes):
    for node in nodes:
        cluster.kill_node(node)


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({}, "--replicated")
    cluster.run("message", "send", "demo", "--count", 20)
    await_health(cluster, 0)
    return cluster


@pytest.fixture
def events(cluster, spawn):
    """Returns a function that lists the events with their subjects. It checks that `-f` has printed each of them once."""
    follower = spawn("follower", cluster.programs / "tidectl", "cluster", "events", "-f", "-o", "json",
                     env=cluster.environment(), stderr=subprocess.DEVNULL)

    def followed():
        lines = follower.output().split("\n")[:-1]
        return cluster.query("cluster", "events", "--since", "-1h") == [json.loads(line) for line in lines]

    def listed():
        wait_until(followed, follower.output)
        return [(event["event"], event["subject"]) for event in cluster.query("cluster", "events")]
    return listed


def test_a_new_cluster_is_well_but_lies_in_one_zone(cluster):
    report = await_health(cluster, 0)
    assert report["status"] == "ok" and subjects(report, "zone.loss_would_close") and not subjects(report, "node.unchecked")


def test_the_audit_has_what_earlier_leaders_did_and_refused(cluster):
    def has_all():
        entries = [(entry["command"], entry["outcome"]) for entry in cluster.query("audit", "list")]
        return entries.count(("cluster_region", "INVALID")) == 2 and ("meta_transfer", "OK") in entries
    secret = cluster.query("user", "create", "till")["secretKey"]
    cluster.attempt("topic", "delete", "nothing", "--yes")
    assert not cluster.succeeds("cluster", "region", "moon")
    cluster.run("meta", "transfer")
    assert not cluster.succeeds("cluster", "region", "moon")  # One of the two goes to a follower first.
    wait_until(has_all, lambda: cluster.run("audit", "list"))
    kill(cluster, cluster.query("cluster", "status")["leader"])
    wait_until(has_all, lambda: cluster.run("audit", "list"))
    audit = cluster.query("audit", "list")
    assert ("user_create", "till", "OK") in [(entry["command"], entry["object"], entry["outcome"]) for entry in audit]
    assert all(len(entry["operator"]) == 32 for entry in audit)
    assert len(secret) > 16 and secret not in json.dumps(audit)


def test_lost_nodes_of_each_role(cluster, events):
    leader = cluster.query("cluster", "status")["leader"]
    kill(cluster, leader, "storage-2", "compute-1", "compute-2")
    report = await_health(cluster, 9, "compute.none", "storage.lost")  # A new leader misses a node sooner if that has reached it.
    assert subjects(report, "meta.no_tolerance") and subjects(report, "segments.short")
    repair(cluster, report, "meta.voter_lost", "storage.lost", "compute.lost")
    story = events()
    assert ("node.lost", leader) in story and any(event == "leader.changed" and node != leader for event, node in story)
    assert [event for event, node in story if node == "storage-2"][-2:] == ["node.lost", "node.back"]
    assert cluster.query("cluster", "events", "--since", "2099-01-01T00:00:00Z") == []


def test_no_leader(cluster, events):
    kill(cluster, "meta-1", "meta-3")
    report = await_health(cluster, 9, "meta.no_leader")
    assert subjects(report, "meta.voter_lost") == ["meta-1", "meta-3"]
    repair(cluster, report, "meta.voter_lost")
    assert events()


def test_too_few_storage_nodes(cluster, events):
    kill(cluster, "storage-3")
    wait_until(lambda: cluster.succeeds("storage", "remove", "storage-3", "--yes"), "the node cannot be removed")
    report = await_health(cluster, 9, "storage.too_few")
    assert subjects(report, "segments.repair_blocked")
    repair(cluster, report, "storage.too_few")
    assert [event for event, node in events() if node == "storage-3"][-1] == "node.removed"


@pytest.mark.slow
def test_an_instance_at_its_limit(cluster):
    cluster.run("instance", "update", "default", "--max-storage", "1MiB")
    for _ in range(18):  # The last ones may be refused.
        cluster.attempt("message", "send", "demo", base64.b64encode(os.urandom(75000)).decode(), "--timeout", "10s")
    repair(cluster, await_health(cluster, 9, "instance.full"), "instance.full")


@pytest.mark.slow
def test_a_loss_that_a_person_has_to_accept(cluster, events):
    kill(cluster, "storage-1", "storage-2", "compute-1", "compute-2")
    for node in ("compute-1", "compute-2"):
        cluster.run("dev", "start", node, "--no-wait")
    await_health(cluster, 9, "shard.waits")
    for node in ("storage-1", "storage-2"):
        wait_until(lambda node=node: cluster.succeeds("storage", "remove", node, "--yes"), f"{node} cannot be removed")
    for _ in range(2):
        cluster.run("dev", "add", "storage")
    report = await_health(cluster, 9, "shard.data_lost", count=4)
    assert len(subjects(report, "shard.data_lost")) == 4
    repair(cluster, report, "shard.data_lost")
    assert ("loss.accepted", "default-s0") in events()
    kill(cluster, "meta-1", "meta-2")  # Without a leader, the audit is read from a voter.
    wait_until(lambda: "shard_accept_loss" in cluster.attempt("audit", "list", "-o", "json", "--timeout", "10s").stdout, "no audit is read")
