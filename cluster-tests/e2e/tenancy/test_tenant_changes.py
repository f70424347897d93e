"""A tenant manages its own caps but never lifts an operator's, and removes messages only with the right `delete`."""

import base64
import http.client
import json
import ssl

import pytest
from classic import wire

pytestmark = pytest.mark.merge
UPDATE_TOPIC, UPDATE_GROUP, DELETE_TOPIC, NO_PERMISSION = 17, 200, 215, 16


class Tenant:
    """An admin user of the instance `default`."""

    def __init__(self, cluster):
        self.cluster, self.keys = cluster, cluster.add_user("deploy", "--admin")

    def api(self, method, path, **body):
        tls = ssl.create_default_context(cafile=self.cluster.folder / "ca.pem")
        headers = {"Authorization": "Basic " + base64.b64encode(":".join(self.keys).encode()).decode(), "X-TideMQ-Request": "1"}
        connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.port_base + 9, context=tls, timeout=60)
        connection.request(method, f"/api/v1/instances/default/{path}", json.dumps(body) if body else None, headers)
        answer = connection.getresponse()
        result = answer.status, json.loads(answer.read())
        connection.close()
        return result

    def classic(self, code, body=b"", **fields):
        with wire.Connection(self.cluster.address(), self.keys) as connection:
            return connection.call(code, body, **fields)["code"]

    def update_topic(self, name, attributes=""):
        return self.classic(UPDATE_TOPIC, topic=name, readQueueNums=8, writeQueueNums=8, perm=6, attributes=attributes)

    def grant_all(self):
        self.cluster.run("acl", "grant", "deploy", "--topic", "*", "--group", "*", "--actions", "all")


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"meta.https": f"127.0.0.1:{cluster.port_base + 9}"})
    cluster.run("topic", "create", "orders", "--max-send-tps", 100)
    cluster.run("group", "create", "reports", "--max-receive-tps", 100)
    return cluster


@pytest.fixture
def tenant(cluster):
    return Tenant(cluster)


def cap(shown):
    return shown.get("maxSendTps", shown.get("maxReceiveTps")), shown.get("capOwner"), shown.get("operatorCap")


@pytest.mark.parametrize(("kind", "name", "field"), [("topic", "orders", "maxSendTps"), ("group", "reports", "maxReceiveTps")])
def test_own_cap_stays_below_the_operators(cluster, tenant, kind, name, field):
    path = f"{kind}s/{name}"
    assert tenant.api("PATCH", path, **{field: 0})[0] == 403
    assert tenant.api("PATCH", path, dryRun=True, **{field: 101})[0] == 403
    assert cap(tenant.api("PATCH", path, **{field: 50})[1]) == (50, "tenant", 100)
    assert "The cap of 50 TPS is the tenant's, below the operator's cap of 100 TPS." in cluster.run(kind, "show", name)
    assert tenant.api("PATCH", path, **{field: 101})[0] == 403
    assert cap(tenant.api("PATCH", path, **{field: 0})[1]) == (100, "operator", 100)


def test_an_operator_takes_over_a_cap_only_by_naming_it(cluster, tenant):
    tenant.api("POST", "groups", group="own", maxReceiveTps=5)
    assert cap(cluster.query("group", "pause", "own")) == (5, "tenant", 0)
    assert cap(cluster.query("group", "update", "own", "--max-receive-tps", 5)) == (5, "operator", 5)


def test_mqadmin_keeps_both_caps(cluster, tenant):
    tenant.api("PATCH", "groups/reports", maxReceiveTps=50)
    assert tenant.classic(UPDATE_GROUP, json.dumps({"groupName": "reports", "retryMaxTimes": 2}).encode()) == 0
    assert cap(cluster.query("group", "show", "reports")) == (50, "tenant", 100)


def test_a_recreated_topic_has_the_operators_cap(cluster, tenant):
    tenant.grant_all()
    assert tenant.classic(DELETE_TOPIC, topic="orders") == 0
    assert tenant.api("POST", "topics", topic="orders", maxSendTps=500)[0] == 403
    assert tenant.update_topic("orders") == 0
    assert cap(cluster.query("topic", "show", "orders")) == (100, "operator", 100)


def test_export_and_apply_keep_the_owner(cluster, tenant, folder):
    tenant.api("PATCH", "topics/orders", maxSendTps=50)
    tenant.api("POST", "groups", group="own", maxReceiveTps=5)
    (folder / "all.yaml").write_text(cluster.run("export"))
    cluster.run("topic", "update", "orders", "--max-send-tps", 50)
    cluster.run("group", "update", "own", "--max-receive-tps", 0)
    cluster.run("apply", "-f", folder / "all.yaml")
    assert cap(cluster.query("topic", "show", "orders")) == (50, "tenant", 100)
    assert cap(cluster.query("group", "show", "own")) == (5, "tenant", 0)


def test_a_shorter_lite_ttl_needs_delete(tenant):
    assert tenant.api("POST", "topics", topic="chats", type="lite", liteTtl="10m")[0] < 300
    status, answer = tenant.api("PATCH", "topics/chats", liteTtl="9m")
    assert (status, "lacks the right delete" in answer["error"]) == (403, True)
    assert tenant.update_topic("chats", "+lite.topic.expiration=9") == NO_PERMISSION
    assert tenant.update_topic("chats", "+lite.topic.expiration=10") == 0
    assert tenant.api("PATCH", "topics/chats", liteTtl="11m")[0] == 200
    tenant.grant_all()
    assert tenant.update_topic("chats", "+lite.topic.expiration=9") == 0
    assert tenant.api("PATCH", "topics/chats", liteTtl="8m")[0] == 200


def test_a_mirror_copies_the_owner(cluster, tenant):
    cluster.run("instance", "create", "standby", "--replicas", 1)
    source = ["--from-meta", cluster.nodes()["meta-1"]["rpc"], "--from-keys", cluster.folder / "operator", "--from-instance", "default"]
    for tps, wanted in ((50, (50, "tenant", 100)), (0, (100, "operator", 100))):
        tenant.api("PATCH", "topics/orders", maxSendTps=tps)
        tenant.api("PATCH", "groups/reports", maxReceiveTps=tps)
        cluster.run("mirror", "run", *source, "--instance", "standby", "--until-caught-up")
        assert cap(cluster.query("topic", "show", "orders", "--instance", "standby")) == wanted
        assert cap(cluster.query("group", "show", "reports", "--instance", "standby")) == wanted
