"""Official producers send many large messages at once, and interleave the bodies. Each has one attempt, so no refusal is hidden."""
from pathlib import Path

import pytest
from harness import clients, processes
from java_programs import class_path
from proxy_servers import start_proxy, write_certificate

SOURCES = Path(__file__).with_name("large-bursts.d")
HAPROXY = """global
    maxconn 100
listen grpc
    mode http
    timeout client 120s
    timeout server 120s
    timeout connect 30s
    bind {address} ssl crt proxy.pem alpn h2
    server compute-1 {node} ssl verify none alpn h2
"""

pytestmark = pytest.mark.setup("clients")


def command(language):
    if language == "java":
        classes = class_path("bursts-java", SOURCES / "Burst.java", processes.ROOT / "cluster-tests/clients/java/pom.xml")
        return ["java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-cp", classes, "-Drocketmq.log.root=.", "Burst"]
    if language == "go":
        clients.build("go", 'go_client "$clients/go/burst" burst')
        return [clients.BUILT / "go/burst"]
    clients.build_grpc(language)
    return ["node", SOURCES / "burst.js"] if language == "node" else [clients.BUILT / "python/venv/bin/python", SOURCES / "burst.py"]


def assert_stored(cluster, folder, language, address, bursts):
    """Each burst is a number of messages and their size."""
    environment = processes.plain_environment() | {"HOME": str(folder)} | (clients.node_environment() if language == "node" else {})
    processes.run(*command(language), address, *cluster.keys, *(word for burst in bursts for word in burst), cwd=folder, env=environment,
                  timeout=600)
    assert sum(queue["maxOffset"] for queue in cluster.query("topic", "show", "demo")["owners"]) == sum(count for count, _ in bursts)


@pytest.mark.parametrize("language", ["java", "go", "python", "node"])
def test_direct(new_cluster, folder, language):
    """Each burst is larger than what a node may hold unfinished."""
    cluster = new_cluster()
    cluster.start({}, "--compute", 1)
    assert_stored(cluster, folder, language, cluster.address(), [(24, 3000000), (80, 1000000), (900, 64000)])


@pytest.mark.setup("check")
@pytest.mark.parametrize("language", ["java", "go"])  # These programs use TLS.
def test_proxy(new_cluster, folder, spawn, language):
    """HAProxy keeps the order of a client's frames, so a whole burst is unfinished at once. It is smaller than what a node may hold."""
    cluster = new_cluster()
    port = cluster.port_base + 9
    address = f"127.0.0.1:{port}"
    cluster.start({}, "--compute", 1, "--advertise", address)
    write_certificate(folder / "proxy.pem")
    (folder / "haproxy.cfg").write_text(HAPROXY.format(address=address, node=f"127.0.0.1:{cluster.port_base}"))
    start_proxy(spawn, folder / "haproxy.cfg", port)
    assert_stored(cluster, folder, language, address, [(8, 1000000), (5, 3000000), (200, 64000)])
