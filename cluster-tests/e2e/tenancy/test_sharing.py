"""Greedy tenants leave space for a new one, and health names them to the operator and to nobody else."""
import base64
import contextlib
import http.client
import json
import os
import signal
import ssl
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from classic import wire
from harness.cluster import TIDECTL
from harness.wait import wait_until

MIB = 1 << 20
SEND = {"producerGroup": "p", "topic": "jobs", "defaultTopic": "TBW102", "defaultTopicQueueNums": 4, "queueId": 0, "sysFlag": 0,
        "bornTimestamp": 1, "flag": 0, "properties": ""}
PULL = {"consumerGroup": "workers", "topic": "jobs", "queueId": 0, "queueOffset": 0, "maxMsgNums": 32, "sysFlag": 4, "commitOffset": 0,
        "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 1, "expressionType": "TAG"}


def add_tenant(cluster, name):
    cluster.run("instance", "create", name, "--replicas", 1, "--shards", 1)
    cluster.run("topic", "create", "jobs", "--queues", 1, "--instance", name)
    cluster.run("group", "create", "workers", "--instance", name)
    return cluster.add_user(name, "--instance", name, "--admin")


def test_a_hundred_greedy_tenants_leave_space(new_cluster, cleanup):
    """Each opens many connections, asks for 32 MiB on each without reading, and begins a large send that it never ends."""
    cluster = new_cluster()
    cluster.start({"connection-limit": 800, "request-bytes": 32 * MIB, "node-cache-bytes": 64 * MIB})
    with ThreadPoolExecutor(4) as pool:
        greedy = list(pool.map(lambda number: add_tenant(cluster, f"greedy-{number}"), range(100)))
    for keys in greedy:
        with wire.Connection(cluster.address(), keys) as connection:
            assert connection.call(wire.SEND, bytes(MIB), **SEND)["code"] == 0

    def take_all(keys):
        for _ in range(12):
            with contextlib.suppress(OSError):
                connection = cleanup.enter_context(wire.Connection(cluster.address(), keys))
                connection.socket.settimeout(0.2)
                connection.socket.sendall(connection.request(wire.PULL, **PULL) * 32)
                connection.socket.sendall(connection.request(wire.SEND, bytes(MIB), **SEND)[:-1])

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(take_all, greedy))
    assert cluster.metrics("compute-1")['tidemq_compute_ceiling_hits_total{ceiling="connections"}'] > 0
    with wire.Connection(cluster.address(), add_tenant(cluster, "new")) as connection:
        answer = connection.call(wire.SEND, b"hello", **SEND)
        assert answer["code"] == 0, answer["remark"]
        assert b"hello" in connection.call(wire.PULL, **PULL)["body"]
    assert cluster.memory(field="VmHWM") < 512 * MIB  # the least memory that a compute node should get


@pytest.mark.merge
@pytest.mark.parametrize("secret", ["secret-of-greedy", "wrong"])
def test_refused_connections_make_way(new_cluster, cleanup, secret):
    """The greedy client never closes a refused connection, so the node lingers on it."""
    cluster = new_cluster()
    cluster.start({"connection-limit": 40})
    add_tenant(cluster, "greedy")
    quiet = add_tenant(cluster, "quiet")
    for _ in range(60):
        cleanup.enter_context(wire.Connection(cluster.address(), ("greedy", secret))).call(wire.SEND, b"x", **SEND)
    with wire.Connection(cluster.address(), quiet) as connection:
        assert connection.call(wire.SEND, b"hello", **SEND)["code"] == 0


def test_only_the_operator_and_the_tenant_learn_of_its_refusals(new_cluster, cleanup):
    cluster = new_cluster()
    cluster.start({"client-limit": 4, "meta.https": f"127.0.0.1:{cluster.port_base + 9}"})
    greedy, quiet, is_over = add_tenant(cluster, "greedy"), add_tenant(cluster, "quiet"), threading.Event()
    connections = [cleanup.enter_context(wire.Connection(cluster.address(), greedy)) for _ in range(4)]

    def send_heartbeats():
        while not is_over.wait(1):
            for number, connection in enumerate(connections):
                connection.call(wire.HEARTBEAT, wire.heartbeat(f"client-{number}", "workers", "jobs"))

    def findings():
        health = json.loads(cluster.attempt("cluster", "health", "-o", "json").stdout)
        return [one for one in health["findings"] if one["id"] == "instance.refused"]

    def console_health(keys):
        tls = ssl.create_default_context(cafile=cluster.folder / "ca.pem")
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", cluster.port_base + 9, context=tls, timeout=60)) as connection:
            login = base64.b64encode(":".join(keys).encode()).decode()
            connection.request("GET", "/api/v1/health", headers={"Authorization": f"Basic {login}"})
            answer = connection.getresponse()
            assert answer.status == 200
            return answer.read().decode()

    sender = threading.Thread(target=send_heartbeats)
    sender.start()
    cleanup.callback(sender.join)
    cleanup.callback(is_over.set)
    (finding,) = wait_until(findings, findings, 60)
    assert finding["subject"] == "greedy" and "client-limit" in finding["problem"]
    wait_until(lambda: "instance.refused" in console_health(greedy), lambda: console_health(greedy))
    assert "greedy" not in console_health(quiet) and "instance.refused" not in console_health(quiet)
    is_over.set()
    wait_until(lambda: not findings(), findings, 60)


def test_overload_throttles_sends_and_loses_none(new_cluster):
    """The node runs for only a tenth of the time, so any machine can overload it."""
    cluster = new_cluster()
    cluster.start({"overload-wait": "100ms"})
    node = cluster.nodes()["compute-1"]["pid"]
    command = [TIDECTL.with_name("tidebench"), "--endpoint", cluster.address(), "--access-key", cluster.keys[0],
               "--secret-key", cluster.keys[1], "--topic", "demo", "--connections", "32", "--inflight", "1000", "--rate", "40000",
               "--warmup", "0s", "--seconds", "6s"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as load:
        while load.poll() is None:
            time.sleep(0.004)
            os.kill(node, signal.SIGSTOP)
            try:
                time.sleep(0.036)
            finally:
                os.kill(node, signal.SIGCONT)
        sent = json.load(load.stdout)
    assert "this compute node is overloaded" in sent["firstFailure"]
    assert cluster.metrics("compute-1")['tidemq_compute_ceiling_hits_total{ceiling="overload"}'] == sent["failed"]
    assert sum(queue["maxOffset"] for queue in cluster.query("topic", "show", "demo")["owners"]) == sent["all"] > 0
