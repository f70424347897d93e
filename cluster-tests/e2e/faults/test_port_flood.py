"""tideflood floods the client port of a compute node, which must bound its memory and serve tidebench meanwhile."""
import os
import re
import resource
import signal
import socket
import ssl
import time

import pytest
from harness import processes
from harness.wait import wait_until

pytestmark = pytest.mark.alone  # The floods need both cores.
ATTACKS = ("reset continuation settings ping window empty-data priority zero-window slow-reader half-body open-end headers half-hello "
           "garbage").split()
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
MIB = 1 << 20


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster().start({})
    cluster.run("topic", "create", "flood")
    return cluster


@pytest.fixture
def seconds(length):
    return 2 if length == "merge" else 4


def work(cluster, seconds, *flags, inflight=1):
    """Every send must succeed. The latencies are only printed."""
    print(processes.run(processes.BIN / "tidebench", "--endpoint", cluster.address(), "--topic", "flood", "--access-key", cluster.keys[0],
                        "--secret-key", cluster.keys[1], "--tls", "--connections", 4, "--inflight", inflight, "--warmup", "300ms",
                        "--seconds", f"{seconds}s", *flags, timeout=60))


def flood(cluster, spawn, attack, *flags):
    return spawn(attack, "nice", "-n", 10, processes.BIN / "tideflood", "--endpoint", cluster.address(), "--attack", attack, *flags)


def test_idle_nodes_need_little_memory(cluster):
    for node in cluster.nodes():
        assert cluster.memory(node) <= 25 * MIB, node


def test_idle_tls_connections_are_cheap(cluster, spawn, length, seconds):
    count = min(2000 if length == "merge" else 9990, resource.getrlimit(resource.RLIMIT_NOFILE)[1] - 512)
    before = cluster.memory()
    idle = flood(cluster, spawn, "idle", "--tls", "--connections", count, "--opening", 1000, "--seconds", "200s")
    wait_until(lambda: cluster.metrics("compute-1")["tidemq_compute_connections_count"] >= count, idle.output, 140)
    time.sleep(1)  # The metric also counts connections whose handshake is still running.
    assert (cluster.memory() - before) // count <= 65536
    work(cluster, seconds)
    idle.kill()
    cluster.kill_node("compute-1", "TERM")
    cluster.start_node("compute-1")


def test_a_stalled_node_closes_only_silent_connections(cluster, cleanup):
    """A new connection must speak within 5 s. Here the bytes arrive in time, but the node reads them later."""
    def connect(count):
        return [cleanup.enter_context(socket.create_connection((host, int(port)), timeout=20)) for _ in range(count)]

    def is_answered(peer):
        try:
            return peer.recv(1) != b""
        except ConnectionError:
            return False
    host, port = cluster.address().rsplit(":", 1)
    output = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), output, server_hostname=host).do_handshake()
    hello = output.read()
    clear, secure, silent = connect(200), connect(100), connect(5)
    for peer in secure:
        peer.sendall(hello[:20])  # enough to begin a handshake
    time.sleep(0.5)
    os.kill(cluster.pid("compute-1"), signal.SIGSTOP)
    try:
        for peer in clear:
            peer.sendall(PREFACE)
        for peer in secure:
            peer.sendall(hello[20:])
        time.sleep(5.2)
    finally:
        os.kill(cluster.pid("compute-1"), signal.SIGCONT)
    assert [sum(map(is_answered, peers)) for peers in (clear, secure, silent)] == [200, 100, 0]


def test_floods_take_bounded_memory(cluster, spawn, seconds):
    """All floods hit one process, so that the memory which each leaves behind adds up."""
    pid = cluster.pid("compute-1")
    work(cluster, seconds)
    before = 0
    for _ in range(20):  # The cache of recent messages must be full, or its growth would count against the floods.
        work(cluster, 2, "--size", 4096, inflight=128)
        last, before = before, cluster.memory()
        if before <= last + 2 * MIB:
            break
    assert before <= last + 2 * MIB, "recent messages take ever more memory"
    for attack in ATTACKS:
        attacker = flood(cluster, spawn, attack, "--connections", 64, "--rate", 8 * MIB, "--seconds", f"{seconds + 2}s")
        time.sleep(0.5)  # Some floods are refused at once, so no metric shows that they have begun.
        work(cluster, seconds)
        print(attack, attacker.finish(60))
        assert cluster.memory(field="VmHWM") <= before + 64 * MIB, attack
    assert cluster.pid("compute-1") == pid
    assert re.search("grpc_session.refused|grpc_server.shed", cluster.log("compute-1"))
