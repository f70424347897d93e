"""Goal: no upgrade, rollback or template stops a storage pod for good before it is drained, and a larger size expands the claims.
Method: a real API server with its controllers, and a local cluster. The test binds the claims, and runs a storage node for each storage
pod. Three provisioners run with the chart's flags and with the rights of its account."""
import contextlib
import os
import signal
import subprocess
import time

import pytest
from harness.cluster import TIDECTL
from harness.kubernetes.release import CHART, NAMESPACE, Release, flags_of
from harness.ports import Ports
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("deploy")]
CORE, SETS = f"api/v1/namespaces/{NAMESPACE}", f"apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"
EARLIER_COMMIT = "3af0d277"


class Storage(Release):
    def __init__(self, control, cluster, cleanup):
        super().__init__(control)
        self.api, self.cluster, self.cleanup, self.folder = control.api, cluster, cleanup, control.folder
        self.values, self.processes, self.never_starts = {}, {}, set()
        self.node_flags = []
        self.stopped = []  # the pods that were deleted while their nodes were members

    def watch_exits(self):
        """No container runs here."""

    def spawn(self, log, program, *words):
        with (self.folder / f"{log}.log").open("a") as output:
            process = subprocess.Popen([TIDECTL.with_name(program), *words], stdout=output, stderr=output, env=self.cluster.environment())
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def start_provisioners(self):
        meta = next(one for one in self.api("GET", SETS)["items"] if "-meta" in one["metadata"]["name"])
        container, = (one for one in meta["spec"]["template"]["spec"]["containers"] if one["name"] == "provisioner")
        token = self.kubernetes.data / "token"
        token.write_text(self.kubectl("create", "token", "mq-meta"))
        flags = [flag for flag in container["args"] if not flag.startswith(("--api", "--tls", "--meta="))]
        for number in range(3):
            self.spawn(f"provisioner-{number}", "tidemq-provisioner", *flags, "--api=https://127.0.0.1", "--look=500ms",
                       f"--api-ca={self.kubernetes.certificate}", f"--api-token-file={token}")

    def claims(self):
        return {claim["metadata"]["name"]: claim for claim in self.api("GET", f"{CORE}/persistentvolumeclaims")["items"]}

    def sizes(self, role):
        return [claim["spec"]["resources"]["requests"]["storage"] for name, claim in self.claims().items() if role in name]

    def members(self):
        return {node["node"]: node for node in self.cluster.query("storage", "list") if node["state"] != "removed"}

    def events(self, reason):
        return [event["message"] for event in self.api("GET", f"{CORE}/events")["items"] if event["reason"] == reason]

    def start_node(self, name, claim):
        ports = self.cleanup.enter_context(contextlib.closing(Ports())).base
        token = self.cluster.query("token", "create", "--role", "storage")["token"]
        return self.spawn(name, "tidemq-storage", f"--data={self.kubernetes.data / claim['metadata']['uid']}", f"--name={name}",
                          f"--join={self.cluster.nodes()['meta-1']['rpc']}", f"--token={token}", "--advertise=127.0.0.1",
                          f"--listen=127.0.0.1:{ports}", f"--http=127.0.0.1:{ports + 1}", f"--zone={name}", *self.node_flags)

    def advance(self):
        """Binds the claims, and starts and stops the nodes as their pods come and go."""
        pods = {(name, pod["metadata"]["uid"]) for name, pod in self.pods("storage").items()}
        claims = self.claims()
        for name, claim in claims.items():
            if claim["status"]["phase"] != "Bound" and name.removeprefix("data-") not in self.never_starts:
                self.api("PATCH", f"{CORE}/persistentvolumeclaims/{name}/status", {"status": {"phase": "Bound"}})
        for pod in set(self.processes) - pods:
            self.stopped += [pod[0]] if pod[0] in self.members() else []
            self.processes[pod].kill()
            self.processes.pop(pod).wait()
        for pod in pods - set(self.processes):
            if pod[0] not in self.never_starts and f"data-{pod[0]}" in claims:
                self.processes[pod] = self.start_node(pod[0], claims[f"data-{pod[0]}"])

    def until(self, condition, seconds=90):
        def is_met():
            time.sleep(0.3)
            self.advance()
            return condition()
        wait_until(is_met, lambda: self.kubectl("get", "statefulsets,pods,pvc,events") + self.cluster.run("storage", "list"), seconds)

    def until_exactly(self, *suffixes):
        """Waits until these storage pods serve, and there are no other pods, claims or members."""
        names = {f"mq-storage-{suffix}" for suffix in suffixes}
        self.until(lambda: set(self.pods("storage")) == names and {pod for pod, _ in self.processes} == names
                   and {name.removeprefix("data-") for name in self.claims() if "storage" in name} == names
                   and {name: node["state"] for name, node in self.members().items() if name != "storage-1"}
                   == dict.fromkeys(names, "serving"))

    def fill(self):
        """Leaves the pods as the only storage nodes, with messages in three replicas."""
        self.cluster.run("storage", "drain", "storage-1")
        self.cluster.run("storage", "remove", "storage-1", "--yes")
        self.cluster.run("instance", "create", "shop", "--replicas", 3, "--shards", 8)
        self.cluster.run("topic", "create", "orders", "--instance", "shop", "--queues", 16)
        self.cluster.run("message", "send", "orders", "--instance", "shop", "--size", 1000, "--count", 200)

    def check_messages(self):
        assert len(set(self.cluster.run("message", "export", "orders", "--instance", "shop").splitlines())) == 200

    def apply(self, values):
        self.values |= values
        self.kubectl("apply", "-f", "-", stdin=self.template({}))

    def refusal(self, values):
        done = self.kubernetes.attempt("helm", "upgrade", "mq", self.chart, "--namespace", NAMESPACE, *flags_of(self.values | values))
        assert done.returncode != 0, values
        return done.stderr

    def add_class(self, name, expands):
        self.api("POST", "apis/storage.k8s.io/v1/storageclasses",
                 {"metadata": {"name": name}, "provisioner": "example.com/disk", "allowVolumeExpansion": expands})


@pytest.fixture
def mq(request, api_server, new_cluster):
    """A test's parameter has the arguments of Cluster.start()."""
    with contextlib.ExitStack() as processes:
        cluster = new_cluster()
        processes.callback(cluster.stop)
        cluster.start(*getattr(request, "param", [{}]))
        cluster.run("cluster", "adopt-ca", "--ca-key", cluster.folder / "ca.key")  # so that nodes can join with a token
        yield Storage(api_server, cluster, processes)


def test_an_upgrade_drains_before_it_stops_a_pod(mq):
    mq.upgrade({"storage.replicas": 5})
    mq.start_provisioners()
    mq.until_exactly(0, 1, 2, 3, 4)
    mq.fill()
    assert mq.members()["mq-storage-4"]["segments"] > 0
    mq.until(lambda: mq.api("GET", f"{CORE}/configmaps/mq-provisioner").get("data") == {"neededStorageNodes": "3"})
    assert "an instance keeps 3 replicas" in mq.refusal({"storage.replicas": 2})
    mq.upgrade({"storage.replicas": 3})
    mq.until_exactly(0, 1, 2)
    assert [message.split()[0] for message in sorted(mq.events("Removed"))] == ["mq-storage-3", "mq-storage-4"]

    # The ordinal joins again. Pods below the limit stay, and a lower limit also removes one that never started.
    mq.never_starts = {"mq-storage-4"}
    mq.upgrade({"storage.replicas": 5, "storage.maxReplicas": 5})
    mq.until(lambda: "mq-storage-3" in mq.members() and "data-mq-storage-4" in mq.claims())
    mq.upgrade({"storage.replicas": 3, "storage.maxReplicas": 4})
    mq.until_exactly(0, 1, 2, 3)
    mq.upgrade({"storage.maxReplicas": 0})
    mq.until_exactly(0, 1, 2)
    assert mq.stopped == []
    mq.check_messages()
    for right in ("patch statefulset/mq-storage", "patch statefulset/mq-meta --subresource=scale", "delete pvc/data-mq-meta-0",
                  "patch pvc/other", "delete pod/mq-meta-0"):
        assert not mq.may("mq-meta", *right.split()), right


def test_a_template_gets_its_pods_back_until_they_are_drained(mq):
    everything = ("a-0", "a-1", "b-0", "b-1", "c-0")
    mq.apply({"zones": ["a", "b", "c"], "storage.replicas": 5})
    mq.start_provisioners()
    mq.until_exactly(*everything)
    mq.fill()
    before = {name: node["id"] for name, node in mq.members().items()}
    mq.apply({"storage.replicas": 2})
    mq.until(lambda: mq.events("TooFewReplicas"))
    mq.until_exactly(*everything)
    assert {name: node["id"] for name, node in mq.members().items()} == before
    mq.apply({"storage.replicas": 3})
    mq.until_exactly("a-0", "b-0", "c-0")
    assert len(mq.events("Removed")) == 2
    mq.check_messages()


def test_the_first_upgrade_and_a_rollback_to_the_earlier_chart_keep_the_pods(mq):
    archive = subprocess.check_output(["git", "archive", f"{EARLIER_COMMIT}:tools/deploy/helm"], cwd=CHART.parents[3])
    subprocess.run(["tar", "-x", "-C", mq.kubernetes.data], input=archive, check=True)
    mq.chart = mq.kubernetes.data / "tidemq"
    mq.upgrade({"storage.replicas": 3})
    mq.upgrade({"storage.replicas": 5})
    mq.until_exactly(0, 1, 2, 3, 4)
    mq.fill()
    mq.chart = CHART
    mq.upgrade({"storage.replicas": 4, "storage.volume.size": "200Gi"}, "--reuse-values")
    assert mq.api("GET", f"{SETS}/mq-storage")["spec"]["replicas"] == 5
    mq.start_provisioners()
    mq.until_exactly(0, 1, 2, 3)
    assert mq.stopped == []

    mq.kubernetes.helm("rollback", "mq", 1, "--namespace", NAMESPACE, "--force-conflicts")
    assert "tidemq/min-replicas" not in mq.api("GET", f"{SETS}/mq-storage")["metadata"]["annotations"]
    mq.until(lambda: mq.stopped == ["mq-storage-3"])
    mq.until_exactly(0, 1, 2, 3)
    mq.check_messages()


@pytest.mark.parametrize("mq", [({"segment-bytes": "4MiB", "meta.forecast-interval": "1s"},
                                 "--elastic", "--max-compute", 1, "--max-storage", 4)], indirect=True, ids=["limit"])
def test_filling_disks_add_a_pod(mq):
    local = mq.cluster.query("dev", "status")["provisioner"]
    os.kill(local, signal.SIGSTOP)  # It would add the node itself.
    mq.cleanup.callback(os.kill, local, signal.SIGKILL)
    mq.node_flags = ["--disk-bytes=320MiB", "--volume-bytes=32MiB"]
    mq.upgrade({"storage.maxReplicas": 4})
    mq.start_provisioners()
    mq.until_exactly(0, 1, 2)
    mq.fill()

    def are_half_used():
        body = mq.kubernetes.data / "body"
        body.write_bytes(os.urandom(2 << 20))
        mq.cluster.run("message", "send", "orders", "--instance", "shop", "--file", body)
        return all(node["blockBytes"] >= node["freeBytes"] for node in mq.members().values())
    mq.until(are_half_used, 240)  # Further sends could fill the disks before the forecast has enough samples.
    mq.until_exactly(0, 1, 2, 3)
    mq.upgrade({"storage.maxReplicas": 3})
    mq.until_exactly(0, 1, 2)
    assert mq.stopped == [] and len(mq.events("Removed")) == 1


def test_a_larger_size_expands_the_claims(mq):
    mq.add_class("elastic", True)
    mq.add_class("fixed", False)
    mq.upgrade({"storage.volume.storageClass": "elastic", "meta.volume.storageClass": "fixed"})
    mq.start_provisioners()
    mq.until_exactly(0, 1, 2)
    assert "cannot shrink" in mq.refusal({"storage.volume.size": "50Gi"})
    assert "sizes such as" in mq.refusal({"storage.volume.size": "200GB"})
    mq.upgrade({"storage.volume.size": "0.5Ti"})
    mq.until(lambda: mq.sizes("storage") == ["512Gi"] * 3)
    mq.upgrade({"storage.replicas": 4, "meta.volume.size": "16Gi"})
    mq.until(lambda: mq.sizes("storage") == ["512Gi"] * 4 and len(mq.events("VolumeNotExpanded")) >= 3)
    assert all("allowVolumeExpansion" in message and "data-mq-meta" in message for message in mq.events("VolumeNotExpanded"))
    assert "have 512Gi" in mq.refusal({"storage.volume.size": "200Gi"})
    mq.upgrade({"meta.volume.size": "8Gi"})
    assert mq.sizes("meta") == ["8Gi"] * 3


def test_a_template_expands_the_claims(mq):
    mq.add_class("elastic", True)
    mq.apply({"storage.volume.storageClass": "elastic", "meta.volume.storageClass": "elastic"})
    mq.start_provisioners()
    mq.apply({"storage.volume.initialSize": "100Gi", "storage.volume.size": "200Gi",
              "meta.volume.initialSize": "8Gi", "meta.volume.size": "10G"})
    mq.until(lambda: mq.sizes("storage") == ["200Gi"] * 3 and mq.sizes("meta") == ["10G"] * 3)
    mq.apply({"storage.volume.size": "150Gi"})
    mq.until(lambda: mq.events("VolumeNotShrunk"))
    assert mq.sizes("storage") == ["200Gi"] * 3
