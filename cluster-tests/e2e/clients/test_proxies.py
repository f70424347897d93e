"""An official client works through HAProxy and nginx, with the settings of tools/deploy/proxies, in TCP and in HTTP/2 mode."""
import contextlib
import json
import os
import re
import selectors
import socket
import ssl
import threading
import time

import pytest
from application.agent import Agent
from harness import clients, processes
from harness.wait import WAIT_SECONDS, wait_until
from proxy_servers import start_proxy, write_certificate

CLIENT_HOST = "127.0.0.7"
NGINX_FOLDERS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
TCP = ["haproxy-tcp", "nginx-tcp"]
# A bare proxy adds no header that reveals it. A shared one puts several clients on one connection, as Envoy and others do.
HTTP2 = ["haproxy-http2", "nginx-http2", "nginx-http2-bare", "haproxy-http2-bare-shared"]
SHORTER_WAITS = {"invisible-push": "6s", "proxy-renew": "8s", "transaction-first-check": "2s", "transaction-check-interval": "2s"}

pytestmark = pytest.mark.setup("clients", "check")


class Forwarder:
    """Connects the client to the proxy over TLS, from CLIENT_HOST. It can lose the proxy's bytes, as a failing network does."""

    def __init__(self, listener, port):
        self.listener, self.port, self.is_losing, self.lost_bytes, self.connections = listener, port, False, 0, []
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        self.tls.set_alpn_protocols(["h2"])
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                self.connections.append(self.listener.accept()[0])
                threading.Thread(target=self.serve, args=(self.connections[-1],), daemon=True).start()

    def serve(self, near):
        with contextlib.suppress(OSError), near, selectors.DefaultSelector() as ready, \
                self.tls.wrap_socket(socket.create_connection(("127.0.0.1", self.port), source_address=(CLIENT_HOST, 0))) as far:
            far.settimeout(0.05)  # A readable TLS socket may hold only a session ticket.
            ready.register(near, selectors.EVENT_READ, far)
            ready.register(far, selectors.EVENT_READ, near)
            while True:
                for key, _ in ready.select():
                    with contextlib.suppress(TimeoutError):
                        if not (data := key.fileobj.recv(1 << 20)):
                            return
                        if self.is_losing and key.fileobj is far:
                            self.lost_bytes += len(data)
                        else:
                            key.data.sendall(data)

    def cut(self):
        """Ends all connections. New ones lose nothing."""
        for near in self.connections.copy():
            with contextlib.suppress(OSError):
                near.shutdown(socket.SHUT_RDWR)
        self.is_losing = False


class Application(Agent):
    def __init__(self, *arguments):
        self.events = []
        super().__init__(*arguments, lambda *words: self.events.append(" ".join(words)))

    def do(self, *words):
        answer = self.ask(*words, timeout=WAIT_SECONDS)
        assert answer.ok, f"{words}: {' '.join(answer.words)}"

    def hear(self, pattern):
        wait_until(lambda: any(re.match(pattern, event) for event in self.events), lambda: [event[:80] for event in self.events])


@pytest.fixture
def cluster(new_cluster):
    """The routes of the instance `shop` name the address that the client was given, so all calls go through the proxy."""
    cluster = new_cluster()
    cluster.start({"proxy-networks": "127.0.0.1", **SHORTER_WAITS}, "--compute", 1)
    cluster.run("instance", "create", "shop", "--route", "access-point", "--replicas", 1)
    cluster.run("topic", "create", "orders", "--queues", 1, "--instance", "shop")
    cluster.keys = cluster.add_user("app", "--instance", "shop")
    client = cluster.folder / "client.json"  # `tidectl message` reads this file.
    client.write_text(json.dumps(json.loads(client.read_text()) | {"accessKey": "app", "secretKey": cluster.keys[1], "instance": "shop"}))
    return cluster


@pytest.fixture
def forwarder(cluster, folder, cleanup, spawn, proxy):
    port, shipped = cluster.port_base + 9, "-".join(proxy.split("-")[:2]) + (".cfg" if proxy.startswith("haproxy") else ".conf")
    text = re.sub(r".*192\.0\.2\.12.*\n", "", (processes.ROOT / "tools/deploy/proxies" / shipped).read_text())
    if "bare" in proxy:
        text = re.sub(r".*(forwardfor|X-Forwarded-For).*\n", "", text)
    if "shared" in proxy:
        text += "    http-reuse always\n"
    for old, new in (("0.0.0.0:8081", f"127.0.0.1:{port}"), ("192.0.2.11:8081", cluster.address()), ("mq.example.com", "localhost"),
                     ("port 5557", "port " + cluster.address(port="http").split(":")[1]), ("/etc/tidemq-proxy", str(cluster.folder)),
                     ("/usr/lib/nginx/modules", "/opt/tidemq-nginx"), ("10000;", "200;"), ("maxconn 10000", "maxconn 200"),
                     ("http {", "http {" + "".join(f" {kind}_temp_path {kind};" for kind in NGINX_FOLDERS))):
        text = text.replace(old, new)
    (folder / shipped).write_text(text)
    write_certificate(cluster.folder / "server.pem")
    start_proxy(spawn, folder / shipped, port)
    listener = cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    cleanup.callback(listener.shutdown, socket.SHUT_RDWR)
    return Forwarder(listener, port)


@pytest.fixture
def application(cluster, folder, cleanup, forwarder, is_full):
    language = "node" if is_full else "go"
    clients.build_grpc(language)
    application = Application(language, folder / language, f"127.0.0.1:{forwarder.listener.getsockname()[1]}", cluster.keys)
    cleanup.callback(application.kill)
    return application


def receive_first(cluster, application):
    application.do("push", "billing", "orders")
    cluster.run("message", "send", "orders", "0-first")
    application.hear("pushed billing 0-first,")


@pytest.mark.parametrize("proxy", TCP + HTTP2)
def test_transaction_check(cluster, application):
    cluster.run("topic", "create", "payments", "--type", "transaction", "--instance", "shop")
    application.do("producer", "payments")
    application.do("decide", "order", "commit")
    application.do("begin", "payments", "order")
    application.hear("checked order commit")


@pytest.mark.parametrize("proxy", TCP)
def test_client_address(cluster, application):
    receive_first(cluster, application)
    assert CLIENT_HOST in cluster.run("group", "show", "billing", "--instance", "shop", "-o", "json")


@pytest.mark.parametrize("proxy", HTTP2)
def test_lost_delivery(cluster, forwarder, application):
    """A delivery that the proxy has confirmed, but that the client never gets, comes again."""
    receive_first(cluster, application)
    time.sleep(2)  # The client gets the answer to its acknowledgement and polls again, which the cluster does not show.
    forwarder.is_losing = True
    cluster.run("message", "send", "orders", "0-lost" + os.urandom(4000).hex())
    wait_until(lambda: forwarder.lost_bytes > 4000, "the message is not delivered")  # Only a large loss is surely this message.
    time.sleep(1)  # The proxy confirms the delivery.
    forwarder.cut()
    application.hear(r"pushed billing 0-lost\w+,[^,]*,[^,]*,2,")


@pytest.mark.parametrize("proxy", ["haproxy-http2-bare-shared"])
def test_refused_neighbour(folder, spawn, forwarder, application):
    """Calls without credentials do not end the polls of another tenant that shares their connection."""
    application.do("simple", "billing", "orders")
    (folder / "empty").write_bytes(bytes(5))
    url = f"https://127.0.0.1:{forwarder.port}/apache.rocketmq.v2.MessagingService/Heartbeat"
    neighbour = spawn("curl", "curl", "-sk", "--noproxy", "*", "--http2", "-H", "content-type: application/grpc", "-H", "te: trailers",
                      "--data-binary", "@empty", *[url] * 300)

    def poll():
        application.do("receive", "billing", "orders", 1, 20000)
        return not neighbour.is_running()

    wait_until(poll, "the calls do not end", 300)
    assert neighbour.output().count("no credentials") > 200
