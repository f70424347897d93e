"""The setting client-metrics-collector. A listening socket stands in for the collector."""
import socket
import subprocess

import pytest
from application.agent import Agent
from harness import clients
from harness.cluster import TIDECTL
from harness.wait import WAIT_SECONDS, wait_until


@pytest.mark.merge
@pytest.mark.parametrize("address", ["collector", "http://localhost:4317", "0.0.0.0:4317"])
def test_an_invalid_collector_stops_the_start(address):
    result = subprocess.run([TIDECTL.with_name("tidemq-compute"), "--client-metrics-collector", address],
                            capture_output=True, text=True, check=False, timeout=WAIT_SECONDS)
    assert result.returncode != 0
    assert "--client-metrics-collector must be a HOST:PORT" in result.stderr
    assert address in result.stderr


@pytest.mark.setup("clients")
def test_a_client_exports_to_the_collector(new_cluster, cleanup, folder):
    """The Python client exports once a minute, without TLS, so the name of its metric is visible in the bytes."""
    collector = cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    collector.settimeout(WAIT_SECONDS)
    cluster = new_cluster()
    cluster.start({"client-metrics-collector": f"localhost:{collector.getsockname()[1]}"})
    clients.build_grpc("python")
    application = Agent("python", folder / "python", cluster.address(), cluster.keys, lambda *words: None)
    cleanup.callback(application.kill)
    wait_until(lambda: application.ask("producer", "demo", timeout=WAIT_SECONDS).ok, "the producer starts")
    wait_until(lambda: application.ask("send", "demo", "hello", "-", 0, timeout=WAIT_SECONDS).ok, "a send succeeds")

    connection = cleanup.enter_context(collector.accept()[0])
    connection.settimeout(WAIT_SECONDS)
    connection.sendall(bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))  # an empty SETTINGS frame of HTTP/2
    received = b""
    while b"rocketmq_send_cost_time" not in received:
        part = connection.recv(65536)
        assert part, f"the client has closed the connection after {received!r}"
        received += part
