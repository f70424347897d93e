"""The manual's procedures that give an instance three replicas, and an ordered topic more queues."""
import re
import signal

import pytest
from classic import wire
from harness.processes import ROOT
from harness.wait import wait_until
from joining import add_two_voters
from node_tools import repeating

pytestmark = [pytest.mark.short, pytest.mark.setup("test")]
MOVE = ("user", "move", "--instance", "shop", "--to", "shop3")
ORDERED = ("--message-group", "order-17")
HEARTBEAT = b'{"clientID": "legacy", "consumerDataSet": [], "producerDataSet": [{"groupName": "p"}]}'


def open_manual(page, heading):
    """Returns a function that gives the words of the section's next command, and checks how they begin."""
    section = (ROOT / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    commands = re.findall(r"(?m)^ *tidectl (.*)", section)

    def next_step(beginning):
        assert commands[0].startswith(beginning)
        return commands.pop(0).split()
    return next_step


def send(cluster, topic, bodies, *flags):
    for body in bodies:
        cluster.run("message", "send", topic, body, *flags)
    return bodies


def receive(cluster, topic, group, count):
    result = cluster.query("message", "receive", topic, "--group", group, "--count", count, "--ack", "--wait", "40s")
    assert result["acked"] == count
    return [message["body"] for message in result["messages"]]


def rights(joined, instance):
    return [joined.run(kind, "list", "--instance", instance) for kind in ("user", "acl")]


def start_application(joined):
    """It runs on one machine, and has consumed a part of its messages. Returns the orders that it has not consumed."""
    joined.start_first_machine()
    joined.join("compute", 1)
    joined.await_serving("compute", 1)
    for command in ("topic create orders", "topic create steps --type fifo --queues 2", "topic create later --type delay",
                    "topic create secret", "group create billing", "group create shipping --order fifo", "user create app --save",
                    "user create legacy --from 127.0.0.1/32", "acl grant app --topic secret --actions pub --deny"):
        joined.run(*command.split(), "--instance", "shop")
    assert send(joined, "orders", [f"a{number}" for number in range(6)]) == sorted(receive(joined, "orders", "billing", 6))
    assert send(joined, "steps", ["1", "2"], *ORDERED) == receive(joined, "steps", "shipping", 2)
    send(joined, "steps", ["3", "4"], *ORDERED)
    send(joined, "later", ["reminder"], "--delay", "15s")
    return send(joined, "orders", [f"b{number}" for number in range(6)])


def refuse_moves_without_a_copy(joined):
    joined.expect(2, "with --to", "user", "move", "--instance", "shop")
    joined.expect(4, "nowhere", "user", "move", "--instance", "shop", "--to", "nowhere", "--yes")
    joined.expect(2, "already", "user", "move", "--instance", "shop", "--to", "shop", "--yes")
    joined.expect(5, "no copy of topic", *MOVE, "--yes")
    joined.expect(0, "would be: user app", *MOVE, "--force", "--dry-run")


def await_success(joined, words):
    wait_until(lambda: joined.succeeds(*words), lambda: joined.attempt(*words))


def move_users(joined, next_step, before):
    joined.run("instance", "update", "shop3", "--broker-name", "other")
    joined.expect(5, "broker-name shop", *MOVE, "--yes")
    joined.run("instance", "update", "shop3", "--broker-name", "shop")
    joined.expect(2, "--yes", *MOVE)
    joined.run(*next_step("user move --instance shop --to shop3 --dry-run"))
    assert rights(joined, "shop") == before
    with wire.Connection(joined.at(1, 5), None) as old:  # A classic client without keys has to connect again.
        assert old.call(wire.HEARTBEAT, HEARTBEAT)["code"] == 0
        joined.run(*next_step("user move"), "--yes")
        answer = old.call(wire.HEARTBEAT, HEARTBEAT)
        assert answer is None or ("has moved" in answer["remark"] and old.response() is None)
    with wire.Connection(joined.at(1, 5), None) as new:
        assert new.call(wire.HEARTBEAT, HEARTBEAT)["code"] == 0
    assert rights(joined, "shop3") == before
    assert joined.query(*MOVE)["outcome"] == "unchanged"
    joined.expect(0, "from=shop to=shop3", "audit", "list")
    joined.expect(6, "secret", "message", "send", "secret", "x")


def test_an_application_keeps_its_keys_and_offsets_with_three_replicas(joined, spawn):
    orders, before = start_application(joined), rights(joined, "shop")
    joined.join("storage", 2)
    joined.join("storage", 3)
    add_two_voters(joined)
    joined.await_serving("storage", 3)
    next_step = open_manual("operating/storage-nodes.md", "Go from one replica to three")
    joined.run(*next_step("instance create"))
    refuse_moves_without_a_copy(joined)
    with repeating(lambda number: orders.extend(send(joined, "orders", [f"live{number}"]))):
        joined.run(*next_step("mirror plan"))
        mirror = spawn("mirror", joined.programs / "tidectl", *next_step("mirror run"), env=joined.environment(), cwd=joined.folder)
        await_success(joined, next_step("mirror status"))
        joined.expect(5, "not switched", *MOVE, "--yes")
        await_success(joined, next_step("mirror switch"))
        move_users(joined, next_step, before)
        orders.extend(send(joined, "orders", ["c1", "c2", "c3"]))
        send(joined, "steps", ["5", "6"], *ORDERED)
    await_success(joined, next_step("mirror status"))
    assert mirror.stop() == 0
    joined.run(*next_step("instance delete"), "--yes")

    for name in ("s1", "m1"):  # The first machine's disks are lost.
        joined.stop(name, signal.SIGKILL)
    orders.extend(send(joined, "orders", ["d1", "d2", "d3"]))
    assert sorted(receive(joined, "orders", "billing", len(orders))) == sorted(orders)
    assert receive(joined, "later", "billing", 1) == ["reminder"]
    assert joined.query("group", "show", "billing", "--instance", "shop3", "--lag")["lag"] == 0
    assert receive(joined, "steps", "shipping", 4) == ["3", "4", "5", "6"]


def test_a_message_group_keeps_its_order_in_a_topic_with_more_queues(cluster):
    cluster.run("topic", "create", "steps", "--type", "fifo", "--queues", 2)
    cluster.run("group", "create", "shipping", "--order", "fifo")
    send(cluster, "steps", ["1", "2", "3", "4", "5", "6"], *ORDERED)
    assert receive(cluster, "steps", "shipping", 2) == ["1", "2"]
    next_step = open_manual("using/ordered-messages.md", "Switch to a topic with more queues")
    cluster.run(*next_step("topic create"))
    cluster.run(*next_step("group reset"), "--yes")
    cluster.run(*next_step("topic update"))
    cluster.expect(6, "steps", "message", "send", "steps", "late", *ORDERED)
    send(cluster, "steps-2", ["7", "8"], *ORDERED)
    show = next_step("group show")
    assert cluster.query(*show)["lag"] == 4
    assert receive(cluster, "steps", "shipping", 4) == ["3", "4", "5", "6"]
    assert cluster.query(*show)["lag"] == 0
    assert receive(cluster, "steps-2", "shipping", 2) == ["7", "8"]
    cluster.run(*next_step("topic delete"), "--yes")
