"""The checks of cluster-tests/e2e/clients/proxies. usage: main.py CLUSTER_DIR FIRST_PORT LANGUAGE

Each client connects to a forwarder, which connects to the proxy over TLS. The forwarder can lose bytes, as a failing network does."""
import contextlib
import json
import os
import queue
import re
import selectors
import socket
import ssl
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
sys.path += [str(ROOT / "cluster-tests/lib"), str(ROOT / "cluster-tests/lib/application")]

from agent import Agent  # noqa: E402
from check import check, summarize  # noqa: E402

CLIENT_HOST = "127.0.0.7"
PATIENCE_S = 90
NGINX_FOLDERS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
# Name, the shipped file, and a line to add to it. A bare proxy adds no header that reveals it. Envoy and others put several clients
# on one connection, as the shared one does.
PROXIES = (("haproxy-tcp", "haproxy-tcp.cfg", ""), ("haproxy-http2", "haproxy-http2.cfg", ""), ("nginx-tcp", "nginx-tcp.conf", ""),
           ("nginx-http2", "nginx-http2.conf", ""), ("nginx-http2-bare", "nginx-http2.conf", ""),
           ("haproxy-http2-bare-shared", "haproxy-http2.cfg", "    http-reuse always\n"))
cluster, first_port, language = Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
client = json.loads((cluster / "client.json").read_text())
compute = next(node for node in json.loads((cluster / "cluster.json").read_text())["nodes"] if node["role"] == "compute")


def tidectl(*words):
    words += ("--instance", "shop") if words[0] in ("topic", "group", "user") else ()
    return subprocess.run([ROOT / "build/bin/tidectl", *words], env=os.environ | {"TIDEMQ_DIR": str(cluster)}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, text=True, check=True).stdout


class Forwarder:
    def __init__(self, port):
        self.port, self.is_losing, self.lost_bytes, self.generation = port, False, 0, 0
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        self.tls.set_alpn_protocols(["h2"])
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, near):
        generation = self.generation
        with contextlib.suppress(OSError), near, selectors.DefaultSelector() as ready, \
                self.tls.wrap_socket(socket.create_connection(("127.0.0.1", self.port), source_address=(CLIENT_HOST, 0))) as far:
            far.settimeout(0.05)  # a readable TLS socket may hold only a session ticket
            ready.register(near, selectors.EVENT_READ, far)
            ready.register(far, selectors.EVENT_READ, near)
            while generation == self.generation:
                for key, _ in ready.select(0.1):
                    with contextlib.suppress(TimeoutError):
                        if not (data := key.fileobj.recv(1 << 20)):
                            return
                        if self.is_losing and key.fileobj is far:
                            self.lost_bytes += len(data)
                        else:
                            key.data.sendall(data)

    def cut(self):
        self.generation += 1
        time.sleep(0.5)
        self.is_losing = False


def wait_for(condition):
    until = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > until:
            return False
        time.sleep(0.1)
    return True


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_proxy(folder, shipped, more, port):
    text = re.sub(r".*192\.0\.2\.12.*\n", "", (ROOT / "tools/deploy/proxies" / shipped).read_text()) + more
    if "bare" in folder.name:
        text = re.sub(r".*(forwardfor|X-Forwarded-For).*\n", "", text)
    for old, new in (("0.0.0.0:8081", f"127.0.0.1:{port}"), ("192.0.2.11:8081", compute["grpc"]), ("mq.example.com", "localhost"),
                     ("port 5557", "port " + compute["http"].split(":")[1]), ("/etc/tidemq-proxy", str(cluster)),
                     ("/usr/lib/nginx/modules", "/opt/tidemq-nginx"), ("10000;", "200;"), ("maxconn 10000", "maxconn 200"),
                     ("http {", "http {" + "".join(f" {kind}_temp_path {kind};" for kind in NGINX_FOLDERS))):
        text = text.replace(old, new)
    (folder / shipped).write_text(text)
    command = ["/opt/tidemq-haproxy/haproxy", "-db", "-f", folder / shipped] if shipped.startswith("haproxy") else [
        "/opt/tidemq-nginx/nginx", "-p", folder, "-e", "stderr", "-c", folder / shipped, "-g", "daemon off; master_process off; pid pid;"]
    with open(folder / "proxy.log", "w", encoding="utf-8") as log:
        return subprocess.Popen(command, stdout=log, stderr=log)


class Client:
    def __init__(self, folder, forwarder):
        self.heard = queue.SimpleQueue()
        keys = (client["accessKey"], client["secretKey"])
        self.agent = Agent(language, folder, forwarder.address, keys, lambda *words: self.heard.put(words))

    def hears(self, pattern):
        with contextlib.suppress(queue.Empty):
            while not re.match(pattern, " ".join(self.heard.get(timeout=PATIENCE_S))):
                pass
            return True
        return False


def refused_calls(folder, port):
    (folder / "empty").write_bytes(bytes(5))
    url = f"https://127.0.0.1:{port}/apache.rocketmq.v2.MessagingService/Heartbeat"
    said = subprocess.run(["curl", "-sk", "--noproxy", "*", "--http2", "-H", "content-type: application/grpc", "-H", "te: trailers",
                           "--data-binary", f"@{folder}/empty", *[url] * 300], capture_output=True, check=False)
    return said.stdout.count(b"no credentials")


def try_client(name, folder, port, forwarder, user):
    ask, topic, pledges = user.agent.ask, name, f"{name}-tx"
    ask("producer", pledges)
    ask("decide", "order", "commit")
    ask("begin", pledges, "order")
    check(user.hears("checked order commit"), f"{name}: a transaction check reaches its producer")

    if name.endswith("shared"):
        ask("simple", pledges, topic)
        with ThreadPoolExecutor(1) as other_tenant:
            refused, polls = other_tenant.submit(refused_calls, folder, port), []
            while not polls or not refused.done():
                polls.append(ask("receive", pledges, topic, 1, 20000))
        check(refused.result() > 200 and all(poll.ok for poll in polls),
              f"{name}: {refused.result()} calls without credentials do not end another tenant's polls")

    ask("push", topic, topic)
    tidectl("message", "send", topic, "0-first")
    check(user.hears(r"pushed \S+ 0-first,"), f"{name}: a push consumer receives")
    if name.endswith("tcp"):
        check(CLIENT_HOST in tidectl("group", "show", topic, "-o", "json"), f"{name}: group show has the client's own address")
        return
    # The proxy confirms the delivery, but the client does not get it. Only a large loss is surely this message.
    time.sleep(2)  # the client acknowledges the first message and polls again
    forwarder.is_losing = True
    tidectl("message", "send", topic, "0-lost" + os.urandom(4000).hex())
    is_lost = wait_for(lambda: forwarder.lost_bytes > 4000)
    time.sleep(1)
    forwarder.cut()
    check(is_lost and user.hears(r"pushed \S+ 0-lost\w+,[^,]*,[^,]*,2,"), f"{name}: a delivery that is lost behind the proxy comes again")


def try_proxy(number):
    name, shipped, more = PROXIES[number]
    folder, port = cluster / name, first_port + 100 * (number + 1) + 9
    folder.mkdir()
    tidectl("topic", "create", name, "--queues", "1")
    tidectl("topic", "create", f"{name}-tx", "--type", "transaction")
    proxy = start_proxy(folder, shipped, more, port)
    try:
        if not wait_for(lambda: proxy.poll() is not None or is_listening(port)) or proxy.poll() is not None:
            check(False, f"{name}: the proxy starts", (folder / "proxy.log").read_text())
            return
        forwarder = Forwarder(port)
        user = Client(folder / "client", forwarder)
        try:
            try_client(name, folder, port, forwarder, user)
        finally:
            user.agent.kill()
    finally:
        proxy.kill()
        proxy.wait()


def main():
    tidectl("instance", "create", "shop", "--route", "access-point", "--replicas", "1")
    user = json.loads(tidectl("user", "create", "app", "-o", "json"))
    client.update(accessKey=user["accessKey"], secretKey=user["secretKey"], instance="shop")
    (cluster / "client.json").write_text(json.dumps(client))  # for `tidectl message`
    made = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                           "-subj", "/CN=proxy", "-keyout", "-"], capture_output=True, check=True)
    (cluster / "server.pem").write_bytes(made.stdout)
    with ThreadPoolExecutor(len(PROXIES)) as pool:
        list(pool.map(try_proxy, range(len(PROXIES))))
    return summarize()


sys.exit(main())
