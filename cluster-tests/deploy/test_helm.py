"""The Helm chart on real kubelets. All pods must meet the Pod Security Standard `restricted`."""
import base64
import contextlib
import json
import re
import urllib.parse

import pytest
from harness.kubernetes.images import ROOT
from harness.kubernetes.release import Release, serving_in
from harness.wait import wait_until

pytestmark = [pytest.mark.alone, pytest.mark.setup("deploy"), pytest.mark.timeout(2400)]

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


def test_loss_of_the_first_volume(mq):
    with cluster_with_a_message(mq):
        check_loss_of_the_first_volume(mq)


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
