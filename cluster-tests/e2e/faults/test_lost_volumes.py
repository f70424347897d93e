"""A node whose claim is new replaces its silent old self, and one whose old claim only looks empty does not.

The nodes and the provisioner are real. The claims and pods are those of a small mock of the Kubernetes API.
"""

import contextlib
import json
import os
import socketserver
import subprocess
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler
from urllib.parse import urlsplit

import pytest
from harness.cluster import TIDECTL
from harness.ports import Ports
from harness.wait import wait_until

pytestmark = pytest.mark.slow
MARK = "tidemq/used-since"
NODES = [f"mq-{role}-{number}" for role in ("meta", "storage") for number in range(3)]


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Api(BaseHTTPRequestHandler):
    def do_GET(self):
        pods, kind = self.server.pods, urlsplit(self.path).path.rsplit("/", 1)[1]
        answers = {"persistentvolumeclaims": lambda: list(pods.claims.values()), "pods": pods.list_pods}
        self.answer(200 if kind in answers else 404, {"items": answers.get(kind, list)()})
        pods.look_count += kind == "pods"

    def do_PATCH(self):
        patch = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["metadata"]
        metadata = self.server.pods.claims[self.path.rsplit("/data-", 1)[1]]["metadata"]
        if patch["uid"] == metadata["uid"]:
            metadata["annotations"] = patch["annotations"]
        self.answer(200 if patch["uid"] == metadata["uid"] else 409, {})

    def answer(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *words):
        pass


class Pods:
    def __init__(self, folder, base):
        self.folder, self.base, self.processes, self.claims, self.ready, self.look_count = folder, base, {}, {}, set(), 0
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("TIDEMQ_")}
        self.environment["TIDEMQ_CONFIG"] = str(folder / "config.toml")
        self.join = ",".join(self.address(name, 1) for name in NODES[:3])

    def address(self, name, port):
        return f"127.0.0.1:{self.base + 100 * int(name[-1]) + port}"

    def query(self, *words, codes=(0,)):
        done = subprocess.run([TIDECTL, *map(str, words), "-o", "json", "--timeout", "60s"], env=self.environment, capture_output=True,
                              stdin=subprocess.DEVNULL, text=True, check=False)
        assert codes is None or done.returncode in codes, f"{words}: {done.stderr}"
        return json.loads(done.stdout)

    def spawn(self, name, program, *flags):
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen([TIDECTL.with_name(f"tidemq-{program}"), *flags], env=self.environment, stdout=log,
                                                    stderr=log)

    def start(self, name):
        role = name.split("-")[1]
        ports = {"meta": {"advertise": 1, "http": 2}, "storage": {"advertise": 3, "http": 4},
                 "compute": {"advertise": 5, "rpc": 6, "http": 7}}[role]
        flags = [f"--{flag}={self.address(name, port)}" for flag, port in ports.items()]
        flags += ["--volume-bytes=32MiB", f"--zone={name}"] if role == "storage" else []
        self.spawn(name, role, f"--data={self.folder}/data/{name}", f"--name={name}", f"--join={self.join}", "--join-wait=10m",
                   f"--token={self.query('token', 'create', '--role', role)['token']}", *flags)

    def kill(self, name):
        self.ready.discard(name)
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def create_claim(self, name):
        self.claims[name] = {"metadata": {"name": f"data-{name}", "uid": str(uuid.uuid4()), "creationTimestamp": now(),
                                          "labels": {"app.kubernetes.io/component": name.split("-")[1]}}}

    def list_pods(self):
        return [{"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": str(name in self.ready)}]}}
                for name in NODES]

    def ids(self, state):
        return {node["name"]: node["id"] for node in self.query("cluster", "status", codes=None)["nodes"] if node["state"] == state}

    def restart_empty(self, name):
        """The old directory is kept beside the new one."""
        self.kill(name)
        (self.folder / "data" / name).rename(self.folder / "data" / f"{name}.old")
        wait_until(lambda: name not in self.ids("serving"), f"{name} is not missed")
        self.start(name)

    def problem(self, name):
        findings = self.query("cluster", "health", codes=None)["findings"]
        return " ".join(finding["problem"] for finding in findings if finding["subject"] == name)

    def wait_for_looks(self):
        first = self.look_count
        wait_until(lambda: self.look_count >= first + 2, "the provisioner does not look at the pods")

    def wait_for_replacement(self, name, before):
        wait_until(lambda: self.ids("serving").get(name, before[name]) != before[name], f"{name} is not replaced", 120)
        self.ready.add(name)
        wait_until(lambda: MARK in self.claims[name]["metadata"].get("annotations", {}), "the new claim gets no mark")


@pytest.fixture
def pods(folder, cleanup):
    pods = Pods(folder, cleanup.enter_context(contextlib.closing(Ports())).base)
    cleanup.callback(lambda: [pods.kill(name) for name in list(pods.processes)])
    first, data = NODES[0], folder / "data" / NODES[0]
    data.parent.mkdir()
    pods.query("cluster", "prepare", "--data", data, "--node", first, "--advertise", pods.address(first, 1), "--join", pods.join,
               "--tokens", folder)
    pods.spawn(first, "meta", f"--data={data}", f"--http={pods.address(first, 2)}")
    wait_until(lambda: (data / "operator/node.pem").exists() and not (data / "tls/ca.key").exists(), "the first node does not start")
    for name in [*NODES[1:], "mq-compute-0"]:
        pods.start(name)
    wait_until(lambda: len(pods.ids("serving")) == 7, "not all nodes serve", 120)
    wait_until(lambda: pods.query("meta", "list", codes=None)["voters"] == 3, "there are no three voters")
    for name in NODES:
        pods.create_claim(name)
        pods.ready.add(name)
    server = cleanup.enter_context(socketserver.UnixStreamServer(str(folder / "api.sock"), Api))
    server.pods = pods
    cleanup.callback((folder / "api.sock").unlink)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cleanup.callback(server.shutdown)
    pods.spawn("provisioner", "provisioner", "--with=kubernetes", "--release=shop/mq", "--storage-sets=mq-storage", "--look=1s",
               f"--api=unix:{folder}/api.sock", f"--meta={pods.join}", f"--tls={data}/operator")
    pods.query("topic", "create", "orders")
    pods.query("user", "create", "app", "--save")
    pods.query("message", "send", "orders", "first")
    wait_until(lambda: all("annotations" in claim["metadata"] for claim in pods.claims.values()), "the claims get no marks")
    marked = now()
    wait_until(lambda: now() > marked, "the clock stands still")  # A claim's creation time has whole seconds.
    return pods


def test_new_claims_replace_a_storage_node_and_then_a_voter(pods):
    before = pods.ids("serving")
    for name in ("mq-storage-1", "mq-meta-2"):
        pods.restart_empty(name)
        pods.create_claim(name)
        pods.wait_for_replacement(name, before)
    wait_until(lambda: pods.query("meta", "list", codes=None)["voters"] == 3, "the new node does not vote")
    wait_until(lambda: pods.query("cluster", "health", codes=None)["status"] == "ok", lambda: pods.query("cluster", "health", codes=None))
    assert pods.query("message", "receive", "orders", "--group", "billing", "--count", 1)["messages"][0]["body"] == "first"


def test_an_old_claim_that_looks_empty_waits_and_so_does_a_node_without_a_quorum(pods):
    before = pods.ids("serving")
    pods.restart_empty("mq-storage-0")
    wait_until(lambda: "waits to take its name" in pods.problem("mq-storage-0"), lambda: pods.problem("mq-storage-0"))
    pods.restart_empty("mq-storage-1")
    pods.create_claim("mq-storage-1")
    wait_until(lambda: "may lack some of its messages" in pods.problem("mq-storage-1"), lambda: pods.problem("mq-storage-1"))
    pods.wait_for_looks()
    assert pods.ids("removed") == {}
    pods.kill("mq-storage-0")
    (pods.folder / "data/mq-storage-0").rename(pods.folder / "data/empty")
    (pods.folder / "data/mq-storage-0.old").rename(pods.folder / "data/mq-storage-0")
    pods.start("mq-storage-0")
    pods.wait_for_replacement("mq-storage-1", before)
    assert pods.ids("serving")["mq-storage-0"] == before["mq-storage-0"]
    assert pods.query("message", "receive", "orders", "--group", "billing", "--count", 1)["messages"][0]["body"] == "first"
