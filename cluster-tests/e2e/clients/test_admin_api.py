"""Programs that manage their own topics, with Apache's DefaultMQAdminExt and with the gRPC service Admin."""
import json
from pathlib import Path

import pytest
from harness import clients, processes
from java_programs import class_path

SOURCES = Path(__file__).with_name("admin-api.d")
SECRET = "an old/secret+1"
ENSURED = {("boss", "shop", "group_ensure"), ("boss", "shop", "topic_ensure"), ("neighbour", "default", "topic_ensure")}

pytestmark = [pytest.mark.short, pytest.mark.setup("test")]


@pytest.fixture
def cluster(new_cluster, folder):
    """Its users keep a secret that they had before. The topic `filled` has five messages."""
    cluster, secret = new_cluster(), folder / "secret"
    cluster.start({"remoting-ports": f"{cluster.port_base + 8},{cluster.port_base + 9}"}, "--compute", 2)
    secret.write_text(SECRET + "\n")
    cluster.run("instance", "create", "shop", "--replicas", 1)
    cluster.run("topic", "create", "filled", "--instance", "shop")
    for user in ("boss --admin --instance shop", "app --instance shop", "neighbour --admin"):
        cluster.run("user", "create", *user.split(), "--secret-file", secret)
    client = json.loads((cluster.folder / "client.json").read_text()) | {"accessKey": "app", "secretKey": SECRET}
    (cluster.folder / "app.json").write_text(json.dumps(client))
    cluster.run("message", "send", "filled", "hello", "--count", 5, "--client", cluster.folder / "app.json")
    return cluster


def run_classic_admin(folder, port, prefix, *properties):
    """Creates topics and groups whose names begin with `prefix`."""
    classes = class_path("admin-java", SOURCES / "Classic.java", SOURCES / "pom.xml")
    processes.assert_checks(processes.attempt(*clients.quick_java(), f"-Duser.home={folder}", *properties, "-cp", classes, "Classic",
                                              f"127.0.0.1:{port}", prefix, SECRET, timeout=300))


def audited(cluster, prefix):
    return {(entry["user"], entry["instance"], entry["command"]) for entry in cluster.query("audit", "list", "--since", "-1h")
            if entry["outcome"] == "OK" and entry.get("object") in (f"{prefix}-NORMAL", f"{prefix}-plain")}


@pytest.mark.parametrize("headers, port, properties", [
    pytest.param("json", 8, (), id="json"),
    pytest.param("binary", 9, ("-Drocketmq.serialize.type=ROCKETMQ", "-Dtls.enable=true"), id="binary-tls")])
def test_classic_admin(cluster, folder, headers, port, properties):
    """The cluster has what was requested, and nothing that was refused."""
    run_classic_admin(folder, cluster.port_base + port, headers, *properties)
    groups = {group["group"]: (group["order"], group["maxAttempts"]) for group in cluster.query("group", "list", "--instance", "shop")}
    assert groups[f"{headers}-ordered"] == ("fifo", 4)
    types = {topic["topic"]: topic["type"] for topic in cluster.query("topic", "list", "--instance", "shop")}
    del types["filled"]
    assert types == {f"{headers}-{kind.upper()}": kind for kind in ("normal", "fifo", "delay", "transaction")}
    assert audited(cluster, headers) == ENSURED


def test_admin_service(cluster, folder):
    """The Node.js client uses what the classic admin has created, and calls the service Admin at the other node."""
    run_classic_admin(folder, cluster.port_base + 8, "json")
    environment = processes.plain_environment() | clients.node_environment() | {"HOME": str(folder)}
    processes.assert_checks(processes.attempt("node", "--no-deprecation", SOURCES / "service.js", cluster.address(),
                                              cluster.address("compute-2"), SECRET, env=environment, timeout=300))
    assert audited(cluster, "json") == ENSURED | {("boss", "shop", "group_reset")}
