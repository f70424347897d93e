"""The Helm chart on real kubelets. All pods must meet the Pod Security Standard `restricted`."""
import base64
import contextlib
import json
import re
import threading
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import pytest
from bucket import Proxy, Server
from harness.kubernetes.host import ADDRESS, run
from harness.kubernetes.images import ROOT
from harness.kubernetes.release import NAMESPACE, Release, serving_in
from harness.wait import wait_until

pytestmark = [pytest.mark.alone, pytest.mark.setup("deploy", "bucket"), pytest.mark.timeout(2400)]

SMALL = {"meta.replicas": 1, "compute.replicas": 1}
NODES = {"mq-compute-0", "mq-compute-1", *(f"mq-{role}-{number}" for role in ("meta", "storage") for number in range(3))}
# The usual job for annotations, which copies the labels of each pod.
ANNOTATED_PODS = """  - job_name: kubernetes-pods
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape], regex: "true"}
      - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        separator: ":"
        target_label: __address__
      - {action: labelmap, regex: __meta_kubernetes_pod_label_(.+)}
"""


@pytest.fixture
def mq(mq):
    """The ids are like those that OpenShift assigns. These tests have no client that keeps a route, so compute pods can leave early."""
    mq.values |= {"userId": 1000650000, "groupId": 1000660000, "compute.minReadySeconds": 10,
                  "compute.settings.linger-min": "2s", "compute.settings.linger-idle": "1s"}
    return mq


def wait_for_nodes(mq, names):
    mq.wait_for("cluster status", lambda status: set(serving_in(status)) == names)


def token_of(mq, role):
    return base64.b64decode(mq.kubectl("get", "secret", "mq-tokens", "-o", f"jsonpath={{.data.{role}}}")).decode()


def dry_run(api_server, values, kind):
    """Returns the chart's objects of this kind as the API server would store them."""
    mq = Release(api_server)
    listed = mq.kubectl("apply", "--dry-run=server", "-f", "-", "-o", "json", stdin=mq.template(values))
    return [item for item in json.loads(listed)["items"] if item["kind"] == kind]


@contextlib.contextmanager
def steady_sends(mq, topic, endpoint, *flags):
    """Runs tidebench again and again. No send may fail. Yields the list of its results."""
    name, secret = mq.add_user(f"{topic}-sender")
    stopping, results = threading.Event(), []

    def send():
        while not stopping.is_set():
            results.append(json.loads(run(ROOT / "build/bin/tidebench", "--endpoint", endpoint, "--mode=producer", "--connections=1",
                                          "--warmup=0ms", "--tls", "--topic", topic, "--access-key", name, "--secret-key", secret, *flags)))

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            yield results
        finally:
            stopping.set()
    sending.result()
    assert results
    assert [result for result in results if result["failed"] > 0 or result["messages"] == 0] == []


def check_rights(mq):
    assert not mq.may("mq-meta", "get", "secret/mq-tokens")
    pod = mq.pods()["mq-storage-0"]
    volumes = mq.kubernetes.machine_of(pod).root() / f"var/lib/kubelet/pods/{pod['metadata']['uid']}/volumes"
    assert [path.name for path in volumes.glob("*/tokens/[a-z]*")] == ["storage"]
    assert "memory.limited bytes=2147483648" in mq.kubectl("logs", "mq-compute-0")


def check_metrics(mq):
    """The board and the alerts find the nodes by their labels, with the shipped job and with the usual one."""
    shipped, data = ROOT / "tools/deploy/prometheus", mq.kubernetes.data
    jobs = (shipped / "kubernetes.yml").read_text() + ANNOTATED_PODS
    discovery = "- role: pod\n"
    (data / "prometheus.yml").write_text(jobs.replace(discovery, f"{discovery}        kubeconfig_file: {mq.kubernetes.kubeconfig}\n"))
    (data / "alerts.yml").write_text((shipped / "alerts.yml").read_text())
    prometheus = mq.kubernetes.serve("prometheus", "--web.listen-address=127.0.0.1:9090", "--storage.tsdb.path=metrics")

    def values(query):
        url = f"http://127.0.0.1:9090/api/v1/query?{urllib.parse.urlencode({'query': query})}"
        with contextlib.suppress(OSError), mq.kubernetes.opener.open(url) as response:
            return [int(row["value"][1]) for row in json.load(response)["data"]["result"]]

    def expect(query, value):
        wait_until(lambda: values(query) == [value], lambda: f"{query} is {values(query)}, not {value}", 120)

    for job in ("tidemq", "kubernetes-pods"):
        expect(f"count(tidemq_env_memory_bytes{{job='{job}',cluster='mq.shop'}})", 8)
        expect(f"sum(up{{job='{job}',cluster='mq.shop',role='meta'}})", 3)
    expect('sum(up{app_kubernetes_io_name="tidemq",app_kubernetes_io_component=~"meta|storage"})', 6)
    prometheus.kill()


def check_new_tokens(mq):
    """A pod joins although the first tokens are no longer valid, and another one returns at a new address."""
    revoked = token_of(mq, "compute")
    mq.run("token", "revoke", revoked, "--yes")
    mq.kubectl("delete", "pod", "mq-meta-0", "--timeout=120s")
    wait_until(lambda: token_of(mq, "compute") != revoked, "the cluster makes no new token", 120)
    mq.upgrade({"compute.replicas": 3})
    assert token_of(mq, "storage")
    wait_for_nodes(mq, NODES | {"mq-compute-2"})


def check_leaving_compute_pods(mq):
    mq.upgrade({"compute.replicas": 2})
    wait_until(lambda: ("mq-compute-2", "compute", 0) in mq.exits, lambda: mq.exits, 120)
    assert "node.handed_over left=0" in mq.kubernetes.logs("mq-compute-2", "compute")
    before = mq.serving()["mq-compute-0"]
    mq.kubectl("delete", "pod", "mq-compute-0", "--timeout=120s")
    mq.wait_for("cluster status", lambda status: serving_in(status).get("mq-compute-0", before) != before)


def check_restart_of_all_pods(mq):
    mq.run("topic", "create", "steady")
    with steady_sends(mq, "steady", mq.address(), "--rate=20", "--seconds=2s") as results:
        mq.upgrade({"podAnnotations.change": "1"}, "--wait", "--timeout=10m")
    assert len(results) > 10
    assert {name for name, pod in mq.pods().items() if "change" in pod["metadata"]["annotations"]} == NODES


def check_loss_of_the_first_volume(mq):
    """The pod that created the cluster must not create a second one."""
    before = mq.query("cluster", "status")
    mq.lose_volume("mq-meta-0")
    wait_until(lambda: "joins the existing cluster" in mq.kubernetes.logs("mq-meta-0", "prepare"), "the pod does not join", 180)
    assert mq.query("cluster", "status")["clusterId"] == before["clusterId"]
    lost = serving_in(before)["mq-meta-0"]
    mq.wait_for("cluster status", lambda status: set(serving_in(status)) == NODES and lost not in serving_in(status).values(), 400)


@contextlib.contextmanager
def cluster_with_a_message(mq):
    """`helm install` alone gives a cluster, which must still have its message at the end."""
    mq.upgrade({})
    mq.wait_for_pods(8)
    wait_for_nodes(mq, NODES)
    mq.run("topic", "create", "demo")
    mq.run("user", "create", "app", "--save")
    mq.run("message", "send", "demo", "hello")
    yield
    mq.wait_for_pods(8)
    mq.run("user", "create", "reader", "--save")
    assert "hello" in mq.run("message", "receive", "demo", "--group", "check", "--count", 1)


def test_default_values(mq):
    with cluster_with_a_message(mq):
        check_rights(mq)
        check_metrics(mq)
        check_new_tokens(mq)
        check_leaving_compute_pods(mq)


def test_restart_of_all_pods(mq):
    with cluster_with_a_message(mq):
        check_restart_of_all_pods(mq)


def test_loss_of_the_first_volume(mq):
    with cluster_with_a_message(mq):
        check_loss_of_the_first_volume(mq)


def test_reinstall_without_the_first_volume(mq):
    """The tokens end with the release, so only the other claims show that a cluster exists."""
    def unmarked():
        claims = json.loads(mq.kubectl("get", "pvc", "-o", "json"))["items"]
        return [claim["metadata"]["name"] for claim in claims if "tidemq/used-since" not in claim["metadata"].get("annotations", {})]

    mq.upgrade({"compute.replicas": 1}, "--wait", "--timeout=10m")
    cluster_id = mq.query("cluster", "status")["clusterId"]
    wait_until(lambda: not unmarked(), unmarked, 120)
    mq.kubernetes.helm("uninstall", "mq", "--namespace", NAMESPACE)
    mq.wait_for_pods(0)
    mq.kubectl("delete", "pvc", "data-mq-meta-0")
    mq.upgrade({})
    wait_until(lambda: "so this node creates none" in mq.kubernetes.logs("mq-meta-0", "prepare"), "the pod does not notice them", 180)
    mq.wait_for_pods(7, 600)
    assert mq.query("cluster", "status")["clusterId"] == cluster_id


def test_autoscaling(mq):
    """Compute pods come and go with the traffic, and no send fails."""
    mq.upgrade({"autoscaling.enabled": True, "autoscaling.maxReplicas": 3, "compute.replicas": 1,
                "meta.settings.node-tps": 200, "meta.settings.node-window": "5s"})
    mq.wait_for_pods(7)
    mq.run("topic", "create", "demo", "--queues", 16)
    first = f"mq-compute-1.mq-compute.{NAMESPACE}.svc.cluster.local:8081"
    with steady_sends(mq, "demo", first, "--inflight=64", "--rate=500", "--seconds=5s"):
        mq.wait_for("compute list", lambda nodes: sum(node["state"] == "serving" and node["shards"] > 0 for node in nodes) == 3)
    wait_until(lambda: list(mq.pods("compute")) == ["mq-compute-1"], lambda: list(mq.pods("compute")), 180)
    assert mq.query("cluster", "status")["storageBytesMoved"] == 0
    assert not mq.may("mq-meta", "patch", "statefulset/mq-compute")


def test_mirror(mq):
    """The mirror's pod copies an instance, and its next pod goes on without a valid token."""
    def wait_for_copies(count):
        mq.wait_for("mirror status --instance spare", lambda status: sum(topic["copied"] for topic in status.get("topics", [])) == count)

    mq.upgrade(SMALL)
    mq.wait_for_pods(5)
    mq.run("topic", "create", "demo")
    mq.run("message", "send", "demo", "hello", "--instance", "default")
    mq.run("instance", "create", "spare")
    token = mq.query("token", "create", "--role", "operator")["token"]
    mq.kubectl("create", "secret", "generic", "keys", f"--from-literal=target-token={token}", f"--from-literal=source-token={token}")
    mq.upgrade({"mirror.enabled": True, "mirror.secret": "keys", "mirror.instance": "spare", "mirror.tidemq.instance": "default",
                "mirror.tidemq.meta": f"mq-meta-0.mq-meta.{NAMESPACE}.svc.cluster.local:9701"})
    wait_for_copies(1)
    mq.run("token", "revoke", token, "--yes")
    mq.kubectl("delete", "pod", "--selector=app.kubernetes.io/component=mirror", "--timeout=120s")
    assert wait_until(lambda: [code for _, container, code in mq.exits if container == "mirror"], "the pod does not end") == [0]
    mq.run("message", "send", "demo", "again", "--instance", "default")
    wait_for_copies(2)


def test_bucket_secret(mq):
    """Storage pods start without the bucket's Secret, and follow it when it appears and changes."""
    def wait_for_state(state):
        mq.wait_for("bucket status", lambda status: {node["state"] for node in status["nodes"]} == {state}, 240)

    mq.upgrade({**SMALL, "bucket.secret": "s3"})
    mq.wait_for_pods(5)
    mounting = [name for name, pod in mq.pods().items()
                if any(volume.get("secret", {}).get("secretName") == "s3" for volume in pod["spec"]["volumes"])]
    assert mounting == ["mq-meta-0", "mq-storage-0", "mq-storage-1", "mq-storage-2"]
    data = mq.kubernetes.data / "bucket"
    with Server(data) as server, Proxy(server.port, data, ADDRESS) as proxy:
        setting = ["bucket", "set", f"{proxy.url}/deployed", "--credentials-file", "/etc/tidemq/bucket/credentials"]
        refusal = mq.attempt(*setting)
        assert refusal.returncode == 1 and re.search("/etc/tidemq/bucket/credentials.*does not exist", refusal.stdout + refusal.stderr)
        right = {"credentials": server.credentials_file.read_text(), "ca.pem": proxy.ca_file.read_text()}
        mq.set_secret("s3", right)
        wait_until(lambda: mq.attempt(*setting, "--ca-file", "/etc/tidemq/bucket/ca.pem").returncode == 0, "the bucket is not set", 240)
        mq.set_secret("s3", {**right, "credentials": right["credentials"].replace(server.secret, "wrong")})
        wait_for_state("wrong-credentials")
        assert len(mq.ready()) == 5
        mq.set_secret("s3", right)
        wait_for_state("ok")
    assert not [name for name, _, _ in mq.exits if not name.startswith("mq-upgrade")]
    assert not any(status["restartCount"] for pod in mq.pods("storage").values() for status in pod["status"]["containerStatuses"])


def test_zones_are_accepted(api_server):
    sets = dry_run(api_server, {"zones": ["a", "b", "c"], "storage.replicas": 4}, "StatefulSet")
    assert {one["metadata"]["name"]: one["spec"]["replicas"] for one in sets} == {
        "mq-meta-a": 1, "mq-meta-b": 1, "mq-meta-c": 1, "mq-storage-a": 2, "mq-storage-b": 1, "mq-storage-c": 1, "mq-compute": 2}


def test_mirror_of_apache_is_accepted(api_server):
    values = {"mirror.enabled": True, "mirror.secret": "keys", "mirror.apache.nameServers": "a:9876,b:9876",
              "mirror.apache.accessKey": "reader", "mirror.topics": ["*-log"], "mirror.flags": ["--from-tls"]}
    mirror, = (one for one in dry_run(api_server, values, "Deployment") if one["metadata"]["name"] == "mq-mirror")
    pod = mirror["spec"]["template"]["spec"]
    assert [container["name"] for container in pod["initContainers"]] == ["login-target"]
    assert re.fullmatch(r"mirror run .* --from=a:9876,b:9876 --from-access-key=reader --from-secret-file=\S+ --topic=\*-log --from-tls",
                        " ".join(pod["containers"][0]["args"]))
