"""Secrets are sealed with a key file, whose loss is reported and can be accepted. Removed nodes and revoked operators are refused."""
import re

import pytest
from harness import processes
from harness.wait import wait_until
from node_tools import assert_in_no_file

pytestmark = [pytest.mark.short, pytest.mark.merge, pytest.mark.setup("test")]


def test_secrets_are_in_no_file_of_a_node(cluster):
    secrets = [cluster.keys[1], *(cluster.query("user", verb, "app")["secretKey"] for verb in ("create", "rotate"))]
    cluster.run("message", "send", "demo", "hello")
    processes.run("grep", "-rqaF", cluster.keys[0], cluster.folder / "meta-1/data")  # The search can find what is not sealed.
    for secret in secrets:
        assert len(secret) >= 32
        assert_in_no_file(secret, *cluster.folder.glob("*/data"), *cluster.folder.glob("*/log"))
    assert (cluster.folder / "meta-1/data/seal.key").stat().st_mode & 0o7777 == 0o600


def test_a_removed_compute_node_stays_down(cluster):
    cluster.expect(2, "add --yes to confirm", "compute", "remove", "compute-2")
    cluster.run("compute", "remove", "compute-2", "--dry-run")
    assert "node.ended node=compute-2 " not in (cluster.folder / "supervisor.log").read_text()
    cluster.run("compute", "remove", "compute-2", "--yes")
    cluster.await_exit("compute-2", 3)
    assert "certificate is revoked" in cluster.log("compute-2")
    cluster.run("message", "send", "demo", "--count", 16, "--size", 10)
    cluster.run("dev", "down")
    cluster.expect(0, "compute-2 was removed", "dev", "up", "--detach")


def test_a_revoked_operator_is_refused(cluster, joined):
    """`joined` has no nodes here. It is the second operator's host."""
    def log_in():
        token = cluster.query("token", "create", "--role", "operator")["token"]
        return joined.attempt("login", cluster.address("meta-1", "rpc"), "--token", token, "--name", "ann")
    cluster.expect(5, "no other operator", "operator", "revoke", cluster.query("operator", "list")[0]["id"])
    cluster.expect(4, "no operator", "operator", "revoke", "nobody")
    cluster.run("cluster", "adopt-ca", "--ca-key", cluster.folder / "ca.key")
    processes.assert_ends(log_in(), 0)
    assert joined.expect(0, "^operator-1 .* you ", "operator", "list", "--context", "ann").count(" valid ") == 1
    cluster.run("operator", "revoke", "operator-1", "--dry-run")
    joined.run("topic", "list", "--context", "ann")
    cluster.run("operator", "revoke", "operator-1")
    joined.expect(6, "revoked", "topic", "list", "--context", "ann")
    processes.assert_ends(log_in(), 6, "was revoked")  # A new token does not bring that key back.


def test_a_lost_seal_key_is_found_elsewhere_or_given_up(cluster, folder, spawn):
    home = cluster.folder / "meta-1"
    meta = (cluster.programs / "tidemq-meta", "--data", home / "data", "--tls", home / "tls", "--listen", cluster.address("meta-1", "rpc"),
            "--raft", f"127.0.0.1:{cluster.port_base + 8}", "--http", "127.0.0.1:0")

    def serve_once(name, *flags):
        node = spawn(name, *meta, *flags)
        wait_until(lambda: "meta.serving" in node.output(), node.output)
        node.stop()
        return node.output()
    cluster.run("user", "create", "app")
    cluster.run("dev", "down")
    (home / "data/seal.key").rename(folder / "moved.key")
    refusal = processes.assert_ends(processes.attempt(*meta), 1, "seal.key is missing")
    serve_once("moved", "--seal-key", folder / "moved.key")
    assert not (home / "data/seal.key").exists()
    assert "secrets.key_given_up" in serve_once("lost", "--seal-key-lost", re.search("--seal-key-lost ([0-9a-f]{16})", refusal)[1])
    cluster.run("dev", "up", "--detach")
    cluster.expect(0, "^app ", "user", "list")
    cluster.run("user", "rotate", "app")
