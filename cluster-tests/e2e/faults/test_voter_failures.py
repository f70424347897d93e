"""Voters are killed, paused, or started with wrong disks. Changes work while two of three run, and messages flow all the time."""
import json
import re
import shutil

import pytest
from fault_steps import receive, retry, send, start
from harness.wait import wait_until

SENT = 1500


@pytest.fixture
def cluster(new_cluster):
    cluster = start(new_cluster, "--replicated")
    await_voters(cluster)
    return cluster


@pytest.fixture
def sender(cluster, spawn):
    sender = spawn("sender", *cluster.command("message", "send", "demo", "work", "--count", SENT, "--rate", 100, "-o", "json"),
                   env=cluster.environment())
    cluster.run("message", "tail", "demo", "--from", "earliest", "--count", 1)
    return sender


def assert_nothing_lost(cluster, sender, *topics, more=0):
    """No send has failed, each message arrives once, and the topics that were created during the faults still exist."""
    assert json.loads(sender.finish())["sent"] == SENT
    received = receive(cluster, 2 * SENT, wait="10s")
    assert len(received) == len(set(received)) == SENT + more
    for topic in topics:
        cluster.run("topic", "show", topic)


def await_voters(cluster):
    wait_until(lambda: len(re.findall(r"(?m)^meta-.* serving .*(leads|follows)", cluster.attempt("cluster", "status").stdout)) == 3,
               lambda: cluster.attempt("cluster", "status"))


def voters(cluster):
    """The leader is the first."""
    leader = wait_until(lambda: retry(cluster, "cluster", "status")["leader"], "there is no leader")
    return sorted(cluster.names("meta"), key=lambda node: node != leader)


def create_topic(cluster, name):
    cluster.run("topic", "create", name, "--queues", 4, "--timeout", "20s")


def assert_refuses_to_start(cluster, node, reason):
    cluster.run("dev", "start", node, "--no-wait")
    wait_until(lambda: re.search(f"(?im)^tidemq-.*({reason})", cluster.log(node)), lambda: cluster.log(node)[-2000:])


def test_each_voter_is_killed_in_turn(cluster, sender):
    for node in voters(cluster):
        cluster.kill_node(node)
        create_topic(cluster, f"without-{node}")
        cluster.start_node(node)
        await_voters(cluster)
    assert_nothing_lost(cluster, sender, *(f"without-{node}" for node in cluster.names("meta")))


def test_a_paused_leader_is_replaced(cluster, sender):
    leader = voters(cluster)[0]
    cluster.kill_node(leader, "STOP")
    create_topic(cluster, "meanwhile")
    term = retry(cluster, "cluster", "status")["term"]
    cluster.kill_node(leader, "CONT")
    await_voters(cluster)
    status = retry(cluster, "cluster", "status")
    assert status["leader"] != leader or status["term"] > term  # On a busy machine, it can win a later election.
    assert_nothing_lost(cluster, sender, "meanwhile")


def test_a_minority_decides_nothing(cluster, sender):
    majority = voters(cluster)[:2]
    for node in majority:
        cluster.kill_node(node)
    assert cluster.attempt("topic", "create", "undecided", "--timeout", "2s").returncode in (3, 8)
    send(cluster, 50)
    for node in majority:
        cluster.run("dev", "start", node, "--no-wait")
    await_voters(cluster)
    create_topic(cluster, "afterwards")
    assert_nothing_lost(cluster, sender, "afterwards", more=50)


@pytest.mark.parametrize("disk", ["emptied", "foreign", "restored"])
def test_a_wrong_disk_is_refused_and_the_right_one_is_taken_back(cluster, sender, folder, disk):
    _, node, other = voters(cluster)
    data, wrong, right = cluster.folder / node / "data", folder / "data.wrong", folder / "data.right"
    if disk == "emptied":
        wrong.mkdir(0o700)
    else:
        source = other if disk == "foreign" else node
        cluster.kill_node(source)
        shutil.copytree(cluster.folder / source / "data", wrong)
        cluster.start_node(source)
    for _ in range(2 if disk == "restored" else 0):
        await_voters(cluster)
        cluster.kill_node(node)
        cluster.start_node(node)
    await_voters(cluster)
    cluster.kill_node(node)
    data.rename(right)
    wrong.rename(data)
    reasons = {"emptied": "another disk", "foreign": "belongs to node", "restored": "restored disk|registered since"}
    assert_refuses_to_start(cluster, node, reasons[disk])
    create_topic(cluster, "meanwhile")
    cluster.kill_node(node)
    shutil.rmtree(data)
    right.rename(data)
    cluster.start_node(node)
    await_voters(cluster)
    assert_nothing_lost(cluster, sender, "meanwhile")


def test_a_storage_node_is_removed_only_when_it_is_lost(cluster, sender):
    cluster.expect(5, "", "storage", "remove", "storage-3")
    cluster.kill_node("storage-3")
    shutil.rmtree(cluster.folder / "storage-3/data")
    retry(cluster, "storage", "remove", "storage-3")
    cluster.expect(0, "^storage-3 .* removed ", "cluster", "status")
    assert_refuses_to_start(cluster, "storage-3", "was removed")
    assert_nothing_lost(cluster, sender)
