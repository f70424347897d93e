"""The servers that the programs run against. Both are set up alike: no credentials, topics that a send creates, and quick checks of
open transactions."""
import contextlib
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from classic.apache import WAIT_SECONDS, Apache
from harness import clients
from harness.cluster import Cluster
from harness.ports import Ports, listening_ports
from harness.wait import wait_until

BROKER = "broker-a"
RUNNING_APACHE = "TIDE_DIFFERENTIAL_APACHE"
# Unlike apache_servers of classic.sh, this includes the gRPC proxy.
FETCH_APACHE = """{ flock 9 && download apache-proxy "$root/cluster-tests/perf/pom.xml" maven_classpath &&
    printf '%s\\n' "${quick_java[@]}" -Xmx768m --add-opens java.base/sun.nio.ch=ALL-UNNAMED -cp "$(cat "$have/classpath.txt")" \\
        >"$cache/apache-proxy.new" && mv "$cache/apache-proxy.new" "$cache/apache-5.5.1-proxy.command"; } 9>"$downloads/lock-apache-proxy"
"""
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
        wait_until(lambda: port + 3 in listening_ports(), f"the proxy did not start: see {self.folder}", WAIT_SECONDS)


@contextlib.contextmanager
def temporary_folder() -> Iterator[Path]:
    """The folder is kept after an error, but not after an interruption."""
    folder = Path(tempfile.mkdtemp(prefix="tidemq-differential-"))
    try:
        yield folder
    except KeyboardInterrupt:
        shutil.rmtree(folder)
        raise
    shutil.rmtree(folder)


@contextlib.contextmanager
def running_apache() -> Iterator[ApacheWithProxy]:
    if RUNNING_APACHE in os.environ:
        yield ApacheWithProxy(os.environ[RUNNING_APACHE])
        return
    clients.build("java", FETCH_APACHE)
    with temporary_folder() as folder, contextlib.closing(Ports()) as ports:
        apache = ApacheWithProxy.create(folder, ports.base, "5.5.1-proxy", brokers=1, settings=APACHE_SETTINGS)
        try:
            apache.start_with_proxy()
            yield apache
        finally:
            apache.kill()


def start_tidemq(cluster: Cluster, node_count: int) -> Server:
    cluster.start(TIDEMQ_SETTINGS, "--insecure", "--compute", node_count)
    cluster.run("user", "create", "anonymous", "--admin")
    for kind in ("--topic", "--group"):  # An admin user may not delete without these.
        cluster.run("acl", "grant", "anonymous", kind, "*", "--actions", "all")
    return Server(f"tidemq-{node_count}", cluster.address(), cluster.address())
