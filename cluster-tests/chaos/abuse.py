"""Heavy load and bad input for the ports of the scenario's own nodes."""

import contextlib
import random
import re
import socket
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

from cluster import CLIENT_PORT, HTTP_PORT, Node
from lab import run
from loads import ROOT

FLOODS = ("reset", "continuation", "settings", "ping", "window", "empty-data", "priority", "zero-window", "slow-reader", "half-body",
          "open-end", "headers", "half-hello", "garbage")


@contextlib.contextmanager
def program(node: Node, name: str, *words: object) -> Iterator[subprocess.Popen[bytes]]:
    with (node.cluster.folder / f"{name}.log").open("ab") as log:
        process = subprocess.Popen([ROOT / "build/bin" / name, f"--endpoint={node.address}:{CLIENT_PORT}", *map(str, words)],
                                   stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def flood(node: Node, kind: str, *words: object) -> contextlib.AbstractContextManager[subprocess.Popen[bytes]]:
    return program(node, "tideflood", f"--attack={kind}", *words)


def bench(node: Node, topic: str, *words: object, keys: tuple[str, str] | None = None) -> contextlib.AbstractContextManager:
    access_key, secret_key = keys or node.cluster.keys
    return program(node, "tidebench", f"--topic={topic}", f"--access-key={access_key}", f"--secret-key={secret_key}",
                   "--warmup=0ms", *words)


def resident_mib(node: Node) -> float:
    return int(Path(f"/proc/{node.process.pid}/statm").read_text().split()[1]) / 256


def descriptors(node: Node) -> int:
    return sum(1 for _ in Path(f"/proc/{node.process.pid}/fd").iterdir())


def client_connections(node: Node) -> int:
    """Counts the connections to the node's client port that are established at both ends. The clients run in this namespace."""
    established, address = ("ss", "-Htn", "state", "established"), f"{node.address}:{CLIENT_PORT}"
    at_clients = run(*established, "dst", address)
    at_node = run("nsenter", f"--net=/proc/{node.process.pid}/ns/net", *established, "src", address)
    return len(set(re.findall(r":(\d+)\s", at_clients)) & set(re.findall(r":(\d+)\s", at_node)) - {str(CLIENT_PORT)})


def send_garbage(node: Node, draw: random.Random, count: int) -> int:
    """Sends mutated inputs of the fuzz corpora to each port, half of them inside TLS. Returns how many were written."""
    corpus = sorted(path for part in ("net", "meta", "storage", "compute") for path in (ROOT / part).glob("**/fuzz/corpus*/*"))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.load_verify_locations(node.cluster.operator / "ca.pem")
    tls.load_cert_chain(node.cluster.operator / "node.pem", node.cluster.operator / "node.key")
    written = 0
    for port in node.ports().values():
        for number in range(count):
            data = bytearray(draw.choice(corpus).read_bytes() + draw.randbytes(1 + draw.randrange(64)))
            data[draw.randrange(len(data))] ^= 1 << draw.randrange(8)
            with contextlib.suppress(OSError), socket.create_connection((node.address, port), timeout=1) as plain:
                with tls.wrap_socket(plain) if number % 2 and port != HTTP_PORT else plain as connection:
                    connection.sendall(data)
                    written += 1
                    connection.settimeout(0.02)
                    connection.recv(1)
    return written
