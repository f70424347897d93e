"""The servers that the programs run against. Both are set up alike: no credentials, topics that a send creates, and quick checks of
open transactions."""
import json
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from classic import wire
from classic.apache import WAIT_SECONDS, Apache
from harness.cluster import Cluster

BROKER = "broker-a"
APACHE_SETTINGS = {"autoCreateTopicEnable": "true", "enablePropertyFilter": "true", "recallMessageEnable": "true",
                   "transactionTimeOut": 1000, "transactionCheckInterval": 1000, "mappedFileSizeCommitLog": 64 << 20}
TIDEMQ_SETTINGS = {"transaction-first-check": "1s", "transaction-check-interval": "1s"}


@dataclass(frozen=True)
class Server:
    name: str
    name_server: str
    grpc: str


class ApacheWithProxy(Apache):
    """One broker, with the gRPC proxy in the same JVM."""

    def server(self) -> Server:
        return Server("apache", self.address(), f"127.0.0.1:{self.ports[BROKER] + 3}")

    def start_with_proxy(self) -> None:
        port = self.ports[BROKER]
        proxy = {"rocketMQClusterName": "DefaultCluster", "proxyMode": "LOCAL", "namesrvAddr": self.address(),
                 "localServeAddr": "127.0.0.1", "grpcServerPort": port + 3, "remotingListenPort": port + 4}
        (self.folder / "conf/proxy.json").write_text(json.dumps(proxy))
        self.start("namesrv")
        words = [*self.java(BROKER), "org.apache.rocketmq.proxy.ProxyStartup", "-pm", "local", "-pc", "conf/proxy.json",
                 "-bc", f"conf/{BROKER}.conf", "-n", self.address()]
        with open(self.folder / f"{BROKER}.log", "a") as log:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder, close_fds=False)
        (self.folder / f"{BROKER}.pid").write_text(str(process.pid))
        self.wait_until_ready(BROKER)
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            try:
                wire.connect(self.server().grpc).close()
                return
            except OSError:
                assert self.pid(BROKER) and time.monotonic() < deadline, f"the proxy did not start: see {self.folder}"
                time.sleep(0.2)


def prepare_apache(folder: Path, port_base: int) -> ApacheWithProxy:
    apache: ApacheWithProxy = ApacheWithProxy.create(folder, port_base, "5.5.1-proxy", brokers=1, settings=APACHE_SETTINGS)
    return apache


def start_tidemq(cluster: Cluster, node_count: int) -> Server:
    cluster.start(TIDEMQ_SETTINGS, "--insecure", "--compute", node_count)
    cluster.run("user", "create", "anonymous", "--admin")
    for kind in ("--topic", "--group"):  # An admin user may not delete without these.
        cluster.run("acl", "grant", "anonymous", kind, "*", "--actions", "all")
    return Server(f"tidemq-{node_count}", cluster.address(), cluster.address())
