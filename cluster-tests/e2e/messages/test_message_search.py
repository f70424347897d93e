"""Finds a message by its id, key or time, and tells its story."""
import itertools

import pytest
from harness import clients, processes
from harness.wait import wait_until
from message_commands import create, restart_computes, shown

pytestmark = [pytest.mark.short, pytest.mark.merge]


def send(cluster, *words):
    return cluster.query("message", "send", *words)["receipts"][0]["messageId"]


def client_does(cluster, node, step):
    return processes.run("node", clients.BUILT / "node/search.js", cluster.folder / "client.json", cluster.address(node), "orders",
                         "billing", step, env=cluster.environment() | clients.node_environment(), timeout=120).strip()


@pytest.mark.setup("test")
def test_story_through_a_failover(cluster):
    """The Node.js client sends and nacks a message at one owner of its shard, and acknowledges it at the next."""
    def owner():
        return next((row["owner"] for row in cluster.query("shard", "list") if (row["shard"], row["state"]) == (shard, "serving")), None)

    create(cluster, "orders")
    cluster.run("group", "create", "billing")
    order = client_does(cluster, "compute-1", "fail")
    story = cluster.query("message", "story", order)
    assert [group["group"] for group in story["groups"] if group["state"] in ("inflight", "ready")] == ["billing"]
    shard = story["events"][0]["shard"]
    before = wait_until(owner, "the shard has no owner")
    after, = set(cluster.names("compute")) - {before}
    cluster.kill_node(before)
    wait_until(lambda: owner() == after, "the shard does not move", 120)
    assert client_does(cluster, after, "finish") == order

    events = cluster.query("message", "story", order)["events"]
    life = [event for event in events if event["event"] not in ("moved", "reopened")]  # A machine that stalls may move it more often.
    assert [(event["event"], event.get("attempt")) for event in life] == [
        ("sent", None), ("delivered", 1), ("nacked", 1), ("delivered", 2), ("acknowledged", 2)]
    assert (before, after) in [(event["from"], event["node"]) for event in events
                               if event["event"] == "moved" and life[2]["position"] < event["position"] <= life[3]["position"]]
    for earlier, later in itertools.pairwise(events):
        assert earlier["at"] <= later["at"] and earlier["position"] <= later["position"]
        assert later["shard"] == shard and later["node"] in (before, after)
        assert (earlier["node"] != later["node"]) == (later["event"] == "moved")
    cluster.expect(0, "^billing +orders +acknowledged", "message", "story", order)
    assert [shown(cluster, order)[name] for name in ("topic", "tag", "keys", "body")] == ["orders", "paid", ["order-7"], "hello"]


def test_by_id_key_and_time(cluster):
    order = send(cluster, create(cluster, "orders"), "hello", "--key", "order-7")
    restart_computes(cluster)
    assert len(cluster.query("message", "show", order)["messages"]) == 1
    cluster.expect(0, "^body +hello", "message", "show", order)
    cluster.expect(0, f"^{order} .* orders .* hello", "message", "query", "--key", "order-7")
    cluster.expect(4, "no message of this topic with this key", "message", "query", "demo", "--key", "order-7")
    assert [message["messageId"] for message in cluster.query("message", "query", "orders", "--time", "-1h")["messages"]] == [order]
    cluster.expect(4, "was found in this time range", "message", "query", "orders", "--time", "-2h..-1h")
    for verb in ("show", "story"):
        cluster.expect(4, "no message has this id; searched the logs of all 4 shards of instance default, which hold messages from 2",
                       "message", verb, "NEVER")
    cluster.expect(2, "neither FROM nor FROM..TO", "message", "query", "orders", "--time", "noon")
    cluster.expect(2, "give --key", "message", "query", "orders")
    send(cluster, "demo", "job", "--key", "job", "--count", 40)
    page = cluster.query("message", "query", "--key", "job", "--limit", 7)
    assert len(page["messages"]) == 7 and page["more"]


def test_each_type_shows_its_state(cluster):
    timer = send(cluster, create(cluster, "later", "--type", "delay"), "soon", "--delay", "24h")
    cluster.expect(0, "waiting .* sent to later, to be delivered at", "message", "story", timer)
    cluster.expect(0, f"^{timer} .* later .* waiting", "message", "query", "later", "--time", "-1h")

    create(cluster, "ordered", "--type", "fifo")
    cluster.run("group", "create", "in-order", "--order", "fifo")
    _, second = (send(cluster, "ordered", body, "--message-group", "g") for body in ("first", "second"))
    cluster.run("message", "receive", "ordered", "--group", "in-order", "--wait", "60s", "--invisible", "10m")
    cluster.expect(0, "^in-order +ordered +waiting", "message", "story", second)

    for kind, flag, field, value in (("priority", "--priority", "priority", 3), ("lite", "--lite", "liteTopic", "s-1")):
        send(cluster, create(cluster, kind, "--type", kind), "hello", "--key", "typed", flag, value)
        assert {message[field] for message in cluster.query("message", "query", kind, "--key", "typed")["messages"]} == {value}
    cluster.expect(2, "can have only one type", "message", "send", "lite", "hello", "--lite", "s-1", "--priority", 3)
