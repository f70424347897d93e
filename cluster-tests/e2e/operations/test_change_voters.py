"""The metadata service goes from 1 to 3 to 5 to 3 to 1 voters under traffic, until none of the first three is left."""
import re
import shutil

import pytest
from harness.wait import wait_until
from node_tools import repeating

pytestmark = pytest.mark.setup("test")


def members(cluster):
    return {node["name"]: node for node in cluster.query("meta", "list")["nodes"]}


def await_voters(cluster, voters, others=0):
    def are_well():
        listed = cluster.report("meta", "list")
        return listed.get("voters") == voters and len(listed["nodes"]) == voters + others and all(
            node["alive"] and node["caughtUp"] and node["state"] == "same" for node in listed["nodes"])
    wait_until(are_well, lambda: cluster.attempt("meta", "list"))


def leader(cluster):
    return next(name for name, node in members(cluster).items() if node["role"] == "leader")


def last_sentence(cluster, node):
    return "".join([line for line in cluster.log(node).splitlines() if not re.search(" (INFO|WARN|ERROR) ", line)][-1:])


def grow_to_three(cluster):
    cluster.expect(5, "only voter", "meta", "remove", "meta-1")
    cluster.expect(0, f"tidemq-meta --join {cluster.address('meta-1', 'rpc')} ", "meta", "join")
    cluster.expect(0, "meta-1 has a snapshot", "meta", "snapshot")
    cluster.expect(0, "added", "dev", "add", "meta")
    cluster.expect(0, "meta-2 joined", "meta", "join", "meta-2")
    await_voters(cluster, 1, others=1)  # The second node votes only when there is a third.
    cluster.expect(0, "added", "dev", "add", "meta")
    await_voters(cluster, 3)


def restart_the_first_voter(cluster):
    """Its --voters names only itself, which is stale now."""
    cluster.run("meta", "transfer", "meta-1")  # A stall may have got meta-2 elected.
    cluster.expect(0, "meta-2 leads", "meta", "transfer", "meta-2")
    cluster.kill_node("meta-1")
    cluster.expect(5, "remove it first: tidectl meta remove meta-1", "meta", "remove", "meta-3")
    cluster.expect(0, "started", "dev", "start", "meta-1")
    await_voters(cluster, 3)


def grow_to_five(cluster):
    for _ in range(2):
        cluster.expect(0, "added", "dev", "add", "meta")
    await_voters(cluster, 3, others=2)  # Beyond three, no node votes by itself.
    cluster.expect(0, "would be", "meta", "promote", "meta-4", "--dry-run")
    await_voters(cluster, 3, others=2)
    for node, outcome in (("meta-4", "promoted"), ("meta-5", "promoted"), ("meta-5", "unchanged")):
        cluster.expect(0, outcome, "meta", "promote", node)
    await_voters(cluster, 5)


def remove_the_leader(cluster, away):
    as_console = ("group", "show", "readers", "--meta", cluster.address("meta-3", "rpc"), "--tls", cluster.folder / "meta-1/tls")
    cluster.expect(0, "leads|unchanged", "meta", "transfer", "meta-1")
    cluster.expect(0, "would be: node meta-1 removed", "meta", "remove", "meta-1", "--dry-run")
    await_voters(cluster, 5)
    away.run(*as_console)  # A voter's certificate may read what the console shows.
    cluster.expect(0, "meta-1 removed", "meta", "remove", "meta-1")
    cluster.await_exit("meta-1", 3)
    assert "was removed" in last_sentence(cluster, "meta-1")
    wait_until(lambda: "not authenticated" in away.attempt(*as_console, "--timeout", "10s").stderr, "its certificate is not revoked")
    assert not away.succeeds(*as_console, "--timeout", "10s")
    cluster.expect(0, "unchanged", "meta", "remove", "meta-1")


def remove_a_voter_that_is_down(cluster):
    cluster.kill_node("meta-2")
    cluster.expect(0, "meta-2 removed", "meta", "remove", "meta-2")
    cluster.run("dev", "start", "meta-2", "--no-wait")
    cluster.await_exit("meta-2", 3)
    assert "was removed" in last_sentence(cluster, "meta-2")
    await_voters(cluster, 3)
    cluster.expect(0, "meta_remove.* meta-1", "audit", "list")


def replace_an_emptied_voter(cluster):
    cluster.kill_node("meta-3")
    shutil.rmtree(cluster.folder / "meta-3/data")
    cluster.run("dev", "start", "meta-3", "--no-wait")
    wait_until(lambda: "tidectl meta remove meta-3" in last_sentence(cluster, "meta-3"), "the emptied voter names no remedy")
    cluster.expect(0, "meta-3 removed", "meta", "remove", "meta-3")
    cluster.expect(0, "added", "dev", "add", "meta")
    await_voters(cluster, 3)
    assert members(cluster)["meta-6"]["voter"] == 6  # No other node has had this id.


def give_up_a_join(cluster):
    cluster.expect(0, "added", "dev", "add", "meta")
    cluster.kill_node("meta-7")
    wait_until(lambda: (node := members(cluster).get("meta-7")) and node["role"] == "non-voter" and not node["alive"], "it seems alive")
    cluster.expect(5, "is down", "meta", "promote", "meta-7")
    cluster.expect(0, "meta-7 removed", "meta", "remove", "meta-7")


def shrink_to_one(cluster):
    for _ in range(2):
        cluster.expect(0, "removed", "meta", "remove", leader(cluster))
    await_voters(cluster, 1)
    last = leader(cluster)
    cluster.kill_node(last)
    cluster.expect(0, "started", "dev", "start", last)


def test_nodes_and_a_context_follow_all_changes_of_the_voters(new_cluster, joined):
    """`joined` has no nodes here. It is the host of an operator, whose context names only the first voter."""
    cluster, sent = new_cluster(), []
    cluster.start({}, "--meta", 1)
    context = f'[contexts.first]\nmeta = "{cluster.address("meta-1", "rpc")}"\ntls = "{cluster.folder}/operator"\n'
    (joined.folder / "config.toml").write_text(context)
    cluster.run("topic", "create", "work")
    cluster.run("group", "create", "readers")
    with repeating(lambda _: sent.extend(cluster.query("message", "send", "work", "--size", 100, "--count", 40, "--rate", 20)["receipts"])):
        grow_to_three(cluster)
        restart_the_first_voter(cluster)
        grow_to_five(cluster)
        joined.run("topic", "list", "--context", "first")
        remove_the_leader(cluster, joined)
        remove_a_voter_that_is_down(cluster)
        replace_an_emptied_voter(cluster)
        joined.run("topic", "list", "--context", "first")
        give_up_a_join(cluster)
        shrink_to_one(cluster)
        joined.run("topic", "create", "later", "--context", "first")
        cluster.run("message", "send", "later", "hello")
        wait_until(lambda: re.search("(?m)^storage-1 +storage +serving ", cluster.attempt("cluster", "status").stdout), "storage-1 is lost")
    received = cluster.query("message", "receive", "work", "--group", "readers", "--count", len(sent), "--ack")["messages"]
    assert {message["messageId"] for message in received} == {receipt["messageId"] for receipt in sent}
    assert not [line for log in cluster.folder.glob("*/log") for line in log.read_text().splitlines() if " ERROR " in line]
