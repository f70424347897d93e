"""unread.py HOST:PORT PID: connections speak at once, but the node gets to them after their 5 s."""

import os
import signal
import socket
import ssl
import sys
import time

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
host, port = sys.argv[1].rsplit(":", 1)
pid = int(sys.argv[2])


def connect(count: int) -> list[socket.socket]:
    return [socket.create_connection((host, int(port)), timeout=20) for _ in range(count)]


def is_answered(peer: socket.socket) -> bool:
    try:
        return peer.recv(1) != b""
    except ConnectionError:
        return False


def client_hello() -> bytes:
    out = ssl.MemoryBIO()
    session = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), out, server_hostname=host)
    try:
        session.do_handshake()
    except ssl.SSLWantReadError:
        pass
    return out.read()


hello = client_hello()
clear, secure, silent = connect(200), connect(100), connect(5)
for peer in secure:
    peer.sendall(hello[:20])  # enough to begin a handshake
time.sleep(0.5)
os.kill(pid, signal.SIGSTOP)
try:
    for peer in clear:
        peer.sendall(PREFACE)
    for peer in secure:
        peer.sendall(hello[20:])
    time.sleep(5.2)
finally:
    os.kill(pid, signal.SIGCONT)
answered = [sum(map(is_answered, peers)) for peers in (clear, secure, silent)]
print("answered in clear text, over TLS, and of the silent ones:", answered)
sys.exit(answered != [len(clear), len(secure), 0])
