"""The tenant `shop` takes too many clients, stores too much or is deleted, and the tenant `default` is not affected."""
import json
import re

import pytest
from harness import clients
from harness.wait import wait_until
from tenant_tools import add_tenant

pytestmark = [pytest.mark.short, pytest.mark.merge, pytest.mark.setup("test")]
DELETE = ("instance", "delete", "shop")


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({"client-limit": 4}, "--storage", 3, "--region", "cn-hangzhou")


def start_shop(cluster, spawn, client, part):
    """Starts the official client for Node.js, which knows only its keys and what `instance endpoints` prints."""
    endpoints = cluster.folder / "endpoints.json"
    endpoints.write_text(cluster.run("instance", "endpoints", "shop", "-o", "json"))
    return spawn(part, "node", clients.BUILT / "node/tenants.js", endpoints, "shop", json.loads(client.read_text())["secretKey"], part,
                 env=cluster.environment() | clients.node_environment())


def test_region_and_endpoints(cluster):
    cluster.expect(0, '"region": *"cn-hangzhou"', "cluster", "status", "-o", "json")
    cluster.expect(2, "local,cn-hangzhou,.*,us-east-1", "cluster", "region", "atlantis")
    cluster.expect(5, "runs with cn-hangzhou, not local", "dev", "up", "--region", "local")
    cluster.expect(4, "no instance shop", "instance", "endpoints", "shop")
    cluster.run("instance", "create", "shop")
    assert f"127.0.0.1:{cluster.port_base}" in cluster.query("instance", "endpoints", "shop")["endpoints"]


def test_tenant_gets_half_of_the_clients(cluster, spawn):
    said = start_shop(cluster, spawn, add_tenant(cluster, "shop"), "crowd").finish()
    assert "half of this node's client-limit of 4" in said and "the first one goes on" in said
    cluster.expect(0, "sent 8", "message", "send", "demo", "kept", "--count", 8)
    cluster.expect(0, "kept", "message", "receive", "demo", "--count", 1, "--ack")
    cluster.expect(0, "deleted", *DELETE, "--yes")
    traffic = start_shop(cluster, spawn, add_tenant(cluster, "shop"), "traffic")
    wait_until(lambda: "running" in traffic.output(), lambda: f"the deleted instance's clients still count: {traffic.output()}")


def test_deletion_under_traffic_leaves_nothing(cluster, spawn):
    cluster.run("message", "send", "demo", "kept", "--count", 8)
    cluster.run("message", "receive", "demo", "--count", 1, "--ack")
    traffic = start_shop(cluster, spawn, add_tenant(cluster, "shop"), "traffic")
    wait_until(lambda: "running" in traffic.output(), traffic.output)
    cluster.expect(2, "add --yes to confirm", *DELETE)
    cluster.expect(0, r"would be: instance shop deleted \(users: 1, topics: 1, groups: 1, shards: 4\)", *DELETE, "--dry-run")
    cluster.kill_node("storage-3")
    assert cluster.query(*DELETE, "--yes")["outcome"] == "deleted"
    assert len(re.findall(r"(?m)^(send|receive): 40100 .*instance.* was deleted", traffic.finish())) == 2, traffic.output()
    cluster.expect(4, "no instance shop", *DELETE, "--yes")
    cluster.start_node("storage-3")
    wait_until(lambda: all(cluster.metrics(node)["tidemq_storage_segments_count"] == 4 for node in ("storage-1", "storage-3")),
               "the storage nodes do not have exactly the other instance's segments")
    client = add_tenant(cluster, "shop")
    cluster.expect(0, "sent 1", "message", "send", "orders", "new", "--client", client)
    cluster.expect(4, '"received": *1,', "message", "receive", "orders", "--client", client, "--group", "g", "--count", 2, "--wait", "2s",
                   "-o", "json")
    assert cluster.query("message", "receive", "demo", "--count", 7, "--ack")["received"] == 7


def test_storage_limit_refuses_only_the_sends_of_its_tenant(cluster, spawn):
    client = add_tenant(cluster, "shop")
    cluster.expect(2, "1MiB or more", "instance", "update", "shop", "--max-storage", 100)
    assert cluster.query("instance", "update", "shop", "--max-storage", "2MiB")["maxStorageBytes"] == 2 << 20
    said = start_shop(cluster, spawn, client, "fill").finish()
    assert re.search(r'(?m)^send: 42900 .*storage limit: instance "shop" stores more than 2MiB', said), said
    cluster.expect(0, r"^storage: [0-9.]+ MiB of 2MiB; full", "instance", "show", "shop")
    assert 10**6 <= cluster.query("instance", "show", "shop")["storedBytes"] < 10**8
    assert cluster.query("message", "receive", "orders", "--client", client, "--group", "g", "--count", 3, "--ack")["received"] == 3
    cluster.expect(0, "MiB, half of the cluster.s space$", "instance", "show", "default")
    cluster.expect(0, "sent 1", "message", "send", "demo", "more")
    assert not cluster.succeeds("message", "send", "orders", "more", "--client", client)
    assert cluster.query("instance", "update", "shop", "--max-storage", 0)["maxStorageBytes"] is None
    cluster.expect_soon(0, "sent 1", "message", "send", "orders", "more", "--client", client)
