"""A node refuses a bad start with one clear sentence, keeps its files to itself, and stops on SIGTERM without a loss."""
import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
from harness import processes
from harness.wait import wait_until
from node_tools import faketime

pytestmark = [pytest.mark.merge, pytest.mark.setup("test")]
ROLES = ("meta", "storage", "compute")


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({})


def assert_refused(cluster, role, reason, *flags, prefix=(), **variables):
    """Starts a second process of the role's first node, with `flags` instead of its own. It must explain itself in three lines."""
    home, meta = cluster.folder / f"{role}-1", cluster.address("meta-1", "rpc")
    free, also_free = (f"127.0.0.1:{cluster.port_base + port}" for port in (8, 9))
    of_role = {"meta": {"--data": home / "data", "--raft": free}, "storage": {"--data": home / "data", "--meta": meta},
               "compute": {"--meta": meta, "--name": "compute-9", "--rpc": also_free}}
    usual = {"--tls": home / "tls", "--http": "127.0.0.1:0", "--listen": free, **of_role[role]}
    kept = [word for flag, value in usual.items() if flag not in flags for word in (flag, value)]
    done = processes.attempt(*prefix, cluster.programs / f"tidemq-{role}", *kept, *flags, timeout=10,
                             env=processes.plain_environment() | variables)
    lines = [line for line in processes.assert_ends(done, 1).splitlines() if not re.search(" (INFO|WARN|ERROR|DEBUG) ", line)]
    assert len(lines) <= 3 and re.search(reason, "\n".join(lines), re.I), processes.describe(done)


@pytest.mark.setup("check")
def test_bad_settings_and_a_bad_host_are_refused(cluster, folder):
    (folder / "bad.conf").write_text("nonsense = 7\n")
    for role in ROLES:
        assert_refused(cluster, role, "no-such-knob", "--no-such-knob", 1)
        assert_refused(cluster, role, "log-level", "--log-level", "shouting")
        assert_refused(cluster, role, "nonsense", "--config", folder / "bad.conf")
        assert_refused(cluster, role, "node.pem|ca.pem", "--tls", folder / "nowhere")
        for other in set(ROLES) - {role}:
            assert_refused(cluster, role, f"not the certificate of a {role}", "--tls", cluster.folder / f"{other}-1/tls")
        assert_refused(cluster, role, "descriptor", prefix=("prlimit", "--nofile=100"))
        assert_refused(cluster, role, "clock", **faketime(), FAKETIME="@1970-01-02 00:00:00")  # as on a board without a battery


def test_a_directory_or_a_port_in_use_is_refused(cluster, folder):
    for role in ("meta", "storage"):
        assert_refused(cluster, role, "another process|in use|already")
    for role, port, flags in (("meta", "rpc", ("--data", folder / "data.meta", "--bootstrap")),
                              ("storage", "rpc", ("--data", folder / "data.storage")), ("compute", "grpc", ())):
        assert_refused(cluster, role, str(cluster.pid(f"{role}-1")), "--listen", cluster.address(f"{role}-1", port), *flags)
    cluster.run("message", "send", "demo", "hello", "--count", 5)


def test_a_wrong_directory_is_refused(cluster, new_cluster, folder):
    other = new_cluster()
    other.start({})
    other.stop()
    for node in ("meta-1", "storage-1"):
        cluster.kill_node(node, "TERM")
        cluster.await_exit(node, 0)
    for role, other_role in (("storage", "meta"), ("meta", "storage")):
        assert_refused(cluster, role, "cluster", "--data", other.folder / f"{role}-1/data")
        assert_refused(cluster, role, "role|meta|storage", "--data", cluster.folder / f"{other_role}-1/data")
    assert_refused(cluster, "meta", "bootstrap", "--data", folder / "new")
    identity = (cluster.folder / "storage-1/data/node.id").read_bytes()
    (folder / "rotten").mkdir()
    (folder / "rotten/node.id").write_bytes(identity[:4] + b"\xff" * 4 + identity[8:])
    assert_refused(cluster, "storage", "node.id is damaged.*storage remove", "--data", folder / "rotten")
    for node in ("meta-1", "storage-1"):
        cluster.start_node(node)
    wait_until(lambda: cluster.succeeds("message", "send", "demo", "hello", "--count", 5), "the cluster does not serve again")


@pytest.mark.setup("system")
def test_a_full_or_read_only_disk_is_refused(cluster, folder):
    def mount(name, size, options):
        (folder / name).mkdir()
        processes.run("mkfs.ext4", "-q", "-m", 0, folder / f"data.{name}", size)
        processes.run("mount", "-o", options, folder / f"data.{name}", folder / name)
        cluster.mounts.append(folder / name)
        return folder / name / "data"
    assert_refused(cluster, "storage", "space|full", "--data", mount("tiny", "8M", "loop"))
    data = mount("locked", "40M", "loop,ro")
    assert_refused(cluster, "storage", "read-only|not allowed|denied|written", "--data", data)
    assert_refused(cluster, "meta", "read-only|not allowed|denied|written", "--data", data, "--bootstrap")


@pytest.mark.short
def test_clients_leave_descriptors_to_the_node(new_cluster):
    cluster = new_cluster()
    processes.run("prlimit", "--nofile=1000", *cluster.command("dev", "up", "--detach", "--port-base", cluster.port_base),
                  env=cluster.environment())
    assert re.search("connection.limit_lowered .* to=744 ", cluster.log("compute-1"))


@pytest.mark.setup("check")
def test_the_manual_lists_every_metric(cluster):
    """tools/gendocs reads the sources, so it misses a name that is put together at run time."""
    listed = set(re.findall(r"(?m)^\| `([a-z_]+)` \| ([a-z]+) \|", (processes.ROOT / "docs/reference/metrics.md").read_text()))
    for node in cluster.nodes():
        page = processes.run("curl", "-s", f"http://{cluster.address(node, 'http')}/metrics")
        exported = set(re.findall(r"(?m)^# TYPE (\S+) (\S+)", page))
        assert exported and not exported - listed


def test_other_users_can_read_no_file_key_or_core_file(cluster):
    keys = list(cluster.folder.glob("*/tls/*.key"))
    for key in keys:
        key.chmod(0o644)  # as after a careless renewal
    for node in cluster.nodes():
        assert re.search("(?m)^Max core file size +0 +0 ", Path(f"/proc/{cluster.pid(node)}/limits").read_text())
        os.kill(cluster.pid(node), signal.SIGHUP)
    find = ("find", *cluster.folder.glob("*/data"), *keys, "-ignore_readdir_race", "-perm", "/077")
    wait_until(lambda: not processes.run(*find), lambda: processes.run(*find))


def test_sigterm_loses_no_acknowledged_message(cluster, spawn):
    cluster.run("topic", "create", "stopped")
    send = cluster.command("message", "send", "stopped", "--count", 1000, "--size", 200, "--rate", 500, "-o", "json")
    before = cluster.metric_sum("compute", "tidemq_compute_messages_sent_total")
    sender = spawn("sender", *send, env=cluster.environment(), stderr=subprocess.DEVNULL)
    wait_until(lambda: cluster.metric_sum("compute", "tidemq_compute_messages_sent_total") > before + 100, "nothing is sent")
    cluster.kill_node("compute-1", "TERM")
    cluster.await_exit("compute-1", 0)
    cluster.start_node("compute-1")
    sender.wait()
    missing = {receipt["messageId"] for receipt in json.loads(sender.output())["receipts"]}
    assert len(missing) > 100

    def has_all():
        received = cluster.report("message", "receive", "stopped", "--group", "check", "--count", len(missing), "--ack", "--wait", "5s")
        missing.difference_update(message["messageId"] for message in received["messages"])
        return not missing
    wait_until(has_all, lambda: f"{len(missing)} messages are lost")


def test_a_first_start_keeps_demo_names_that_have_other_settings(cluster):
    """Without client.json, a start repeats the first one. An early client may have created the demo names by then."""
    cluster.run("topic", "update", "demo", "--queues", 9)
    cluster.run("group", "update", "demo-group", "--max-attempts", 3)
    cluster.run("dev", "down")
    (cluster.folder / "client.json").unlink()
    cluster.run("dev", "up", "--detach")
