"""A cluster's life on real kubelets, with only helm and kubectl, while official clients of both protocols send and receive.

No confirmed message may be lost, and a planned step may fail no send. The test `step` runs each step alone, on a new cluster.
"""
import contextlib
import json
import time
from datetime import datetime
from pathlib import Path

import pytest
from bucket import Proxy, Server
from classic.case import Case, Traffic
from harness import clients
from harness.kubernetes import images
from harness.kubernetes.cluster import is_ready
from harness.kubernetes.host import ADDRESS, run
from harness.kubernetes.release import CHART, NAMESPACE, serving_in
from harness.kubernetes.volumes import SMALL
from harness.wait import wait_until

pytestmark = [pytest.mark.alone, pytest.mark.setup("deploy", "clients", "bucket"), pytest.mark.timeout(5400)]

EARLIER_COMMIT = "3af0d277"
CLIENTS = ("4.9.8", "grpc")
# Other tests change these. Without them, the client would keep its connection to a lost machine.
JAVA_DEFAULTS = ("com.rocketmq.remoting.client.closeSocketIfTimeout=true", "com.rocketmq.remoting.client.connect.timeout=3000")
TOPIC = "orders"
PODS = 8
VALUES = {"zones": ["a", "b", "c"], "autoscaling.enabled": True, "autoscaling.maxReplicas": 3,
          "storage.volume.storageClass": SMALL, "storage.volume.size": "1280Mi",
          "meta.settings.node-tps": 400, "meta.settings.node-window": "10s", "meta.settings.rebalance-slack": "16MiB",
          "compute.lingerMaxSeconds": 90,  # A pod of the earlier version takes all of this time.
          "compute.settings.allow-clear": True}  # The test's gRPC client has no TLS.
GROWTH = {"storage.maxReplicas": 4, "meta.settings.forecast-interval": "1s"}


@pytest.fixture
def earlier():
    """The source tree of the earlier version, with its programs."""
    return Path(run(images.ROOT / "cluster-tests/upgrade/release", EARLIER_COMMIT).strip()).parents[1]


@pytest.fixture
def archives(archives, earlier):
    for client in CLIENTS:
        clients.build_classic(client)
    return [*archives, images.product(earlier)]


class Applications:
    """A producer and a consumer for each protocol. A producer repeats a failed send, and counts it."""

    def __init__(self, mq, new_agent):
        self.mq, self.loads, self.failures = mq, [], {}
        self.cases = [Case(mq, new_agent(client, *JAVA_DEFAULTS), TOPIC) for client in CLIENTS]
        for case in self.cases:
            case.name, case.numbers = TOPIC, self.cases[0].numbers  # One counter makes all bodies differ.

    def start(self, case, kind, **fields):
        return getattr(case, kind)(topic=TOPIC, nameServer=self.mq.address(9876 if case.agent.is_java else 8081), **fields)

    def start_consumers(self):
        self.consumers = [self.start(case, "consumer", group=f"readers-{number}") for number, case in enumerate(self.cases)]

    @contextlib.contextmanager
    def sending(self):
        with contextlib.ExitStack() as stack:
            self.loads = [stack.enter_context(Traffic(case, self.start(case, "producer"))) for case in self.cases]
            yield

    def wait_for_sends(self, count=50):
        for load in self.loads:
            load.wait_for(count)

    def confirmed(self):
        return {message["body"] for load in self.loads for message in list(load.sent)}

    def check_arrival(self, bodies):
        def missing():
            return {consumer.agent.client: sorted(lacking)[:5] for consumer in self.consumers
                    if (lacking := bodies - {message["body"] for message in consumer.messages()})}

        assert bodies
        wait_until(lambda: not missing(), lambda: f"confirmed messages do not arrive, such as {missing()}", 240)

    @contextlib.contextmanager
    def step(self, title, is_planned, classic_timeouts=0):
        began, before = time.monotonic(), [len(load.errors) for load in self.loads]
        yield
        self.wait_for_sends()
        confirmed = self.confirmed()
        self.check_arrival(confirmed)
        errors = {client: load.errors[count:] for client, load, count in zip(CLIENTS, self.loads, before, strict=True)}
        print(f"{title}: {time.monotonic() - began:.0f} s, {len(confirmed)} messages so far, failed sends:",
              {client: len(texts) for client, texts in errors.items()}, flush=True)
        excused = [error for error in errors[CLIENTS[0]] if "timeout" in error.lower()][:classic_timeouts]
        if is_planned and sum(map(len, errors.values())) > len(excused):
            self.failures[title] = errors


def install(mq, values):
    mq.upgrade(values)
    mq.wait_for_pods(PODS)
    mq.run("topic", "create", TOPIC, "--queues", 16)
    mq.keys = mq.add_user("app")


@contextlib.contextmanager
def under_load(mq, new_agent):
    applications = Applications(mq, new_agent)
    applications.start_consumers()
    with applications.sending():
        applications.wait_for_sends()
        yield applications
    applications.check_arrival(applications.confirmed())
    assert not applications.failures, f"planned steps have failed sends: {applications.failures}"


def wait_for_health(mq):
    mq.wait_for("cluster health", lambda health: health.get("status") == "ok", 300)


def pod_ids(mq, *roles):
    return {pod["metadata"]["uid"] for pod in mq.pods(*roles).values()}


def upgrade(mq, applications):
    before, mq.chart = pod_ids(mq), CHART
    # A compute pod of the earlier version keeps its classic clients to its end, and then closes without a reset. Java 4.x lets
    # the send that is on its way at that moment time out. No later version can change how those pods stop.
    with applications.step("the upgrade", is_planned=True, classic_timeouts=len(mq.pods("compute"))):
        mq.upgrade({}, "--wait", "--timeout=30m")
        assert pod_ids(mq).isdisjoint(before)
        earlier_format = mq.query("cluster", "upgrade", "status")["format"]
        mq.run("cluster", "upgrade", "finalize", "--yes")
        assert mq.query("cluster", "upgrade", "status")["format"] > earlier_format


def change_and_revert(mq, applications):
    """Argo CD and Flux apply what `helm template` prints."""
    for title, values in (("a changed value", {"storage.settings.log-level": "warn"}), ("its revert", {})):
        with applications.step(title, is_planned=True):
            before, others = pod_ids(mq, "storage"), pod_ids(mq, "meta", "compute")
            mq.kubectl("apply", "-f", "-", stdin=mq.template(values))
            mq.wait_for_rollout()
            assert pod_ids(mq, "storage").isdisjoint(before) and pod_ids(mq, "meta", "compute") == others
            assert ["--log-level=warn" in pod["spec"]["containers"][0]["args"] for pod in mq.pods("storage").values()] == [bool(values)] * 3


def drain_a_machine(mq, applications):
    machine = mq.pods()["mq-storage-a-0"]["spec"]["nodeName"]
    with applications.step("a drained machine", is_planned=True):
        mq.kubectl("drain", machine, "--delete-emptydir-data", "--timeout=15m")
        mq.wait_for_pods(PODS)
        assert machine not in {pod["spec"]["nodeName"] for pod in mq.pods().values()}
        mq.kubectl("uncordon", machine)
        wait_for_health(mq)


def lose_a_zone(mq, applications):
    """The zone has a compute pod too. Sends go on while it is down."""
    zone = mq.kubernetes.machine_of(next(iter(mq.pods("compute").values()))).zone
    machines = [machine for machine in mq.kubernetes.machines if machine.zone == zone]
    with applications.step("a lost zone", is_planned=False):
        for machine in machines:
            machine.cut_power()
        wait_until(lambda: not any(is_ready(pod) for pod in mq.pods().values() if mq.kubernetes.machine_of(pod) in machines),
                   "Kubernetes does not notice the loss", 180)
        applications.wait_for_sends(200)
        for machine in machines:
            machine.start()
        mq.wait_for_pods(PODS)
        wait_for_health(mq)


def lose_volumes(mq, applications):
    for pod in ("mq-storage-b-0", "mq-meta-c-0"):
        with applications.step(f"the lost volume of {pod}", is_planned=False):
            lost = mq.serving()[pod]
            mq.lose_volume(pod)
            mq.wait_for("cluster status", lambda status, pod=pod, lost=lost: serving_in(status).get(pod, lost) != lost, 400)
            mq.wait_for_pods(PODS)
            wait_for_health(mq)


def bench(mq, topic, *flags):
    result = json.loads(run(images.ROOT / "build/bin/tidebench", "--endpoint", mq.address(), "--mode=producer", "--connections=1",
                            "--warmup=0ms", "--tls", "--topic", topic, "--access-key", mq.keys[0], "--secret-key", mq.keys[1], *flags))
    assert result["failed"] == 0 and result["messages"] > 0, result


def surge(mq, applications):
    def has_grown():
        bench(mq, "surge", "--inflight=64", "--rate=1200", "--size=100", "--seconds=5s")
        return len(mq.ready("compute")) == 3

    with applications.step("a surge", is_planned=True):
        mq.run("topic", "create", "surge", "--queues", 16)
        assert len(mq.pods("compute")) == 2
        wait_until(has_grown, "no compute pod is added", 180)
        mq.wait_for_pods(PODS, 900)


def fill_the_disks_and_lower_the_limit(mq, applications):
    def has_grown():
        bench(mq, "bulk", "--rate=50", "--size=64KiB", "--noise", "--seconds=3s")
        return len(mq.pods("storage")) == 4

    with applications.step("filling disks", is_planned=True):
        mq.upgrade(GROWTH, "--wait", "--timeout=15m", "--force-conflicts")  # Helm takes back the fields that kubectl has applied.
        mq.run("topic", "create", "bulk", "--queues", 16)
        wait_until(has_grown, "no storage pod is added", 600)
        mq.wait_for("cluster status", lambda status: "mq-storage-a-1" in serving_in(status))
        mq.wait_for("storage list", lambda nodes: all(node["segments"] > 0 for node in nodes), 300)
    with applications.step("a lower limit", is_planned=True):
        mq.upgrade({"storage.maxReplicas": 3}, "--wait", "--timeout=15m")
        wait_until(lambda: "mq-storage-a-1" not in mq.pods(), "the added pod stays", 600)
        assert sorted(node["node"] for node in mq.query("storage", "list")) == ["mq-storage-a-0", "mq-storage-b-0", "mq-storage-c-0"]


STEPS = [upgrade, change_and_revert, drain_a_machine, lose_a_zone, lose_volumes, surge, fill_the_disks_and_lower_the_limit]


def live(mq, new_agent, earlier, steps):
    if upgrade in steps:
        mq.chart = earlier / "tools/deploy/helm/tidemq"
    install(mq, VALUES)
    with under_load(mq, new_agent) as applications:
        for step in steps:
            step(mq, applications)


@pytest.mark.slow
def test_all_steps(mq, new_agent, earlier):
    live(mq, new_agent, earlier, STEPS)


@pytest.mark.brief
@pytest.mark.parametrize("step", STEPS)
def test_step(mq, new_agent, earlier, step):
    live(mq, new_agent, earlier, [step])


def time_of(point):
    return datetime.fromisoformat(point["taken"].replace("Z", "+00:00")).timestamp() if point else 0


def test_restore_from_the_bucket(mq, new_agent):
    """The namespace is deleted with its volumes. A new cluster gets the messages and the users' secrets from the bucket."""
    data = mq.kubernetes.data / "bucket"
    with Server(data) as server, Proxy(server.port, data, ADDRESS) as proxy:
        def create_secrets():
            mq.set_secret("s3", {"credentials": server.credentials_file.read_text(), "ca.pem": proxy.ca_file.read_text()})
            mq.set_secret("passphrase", {"passphrase": "a passphrase for the test"})

        create_secrets()
        install(mq, {"compute.settings.allow-clear": True, "compute.lingerMaxSeconds": 70, "bucket.url": f"{proxy.url}/first",
                     "bucket.secret": "s3", "bucket.passphraseSecret": "passphrase", "bucket.uploadWithin": "1m", "bucket.privateCa": True})
        applications = Applications(mq, new_agent)
        with applications.sending():
            applications.wait_for_sends(300)
        confirmed, ended = applications.confirmed(), time.time()
        for case in applications.cases:
            case.stop_clients()
        mq.wait_for("bucket status", lambda status: time_of(status.get("restorePoint")) > ended, 300)
        lost = mq.query("cluster", "status")["clusterId"]

        mq.kubernetes.kubectl("delete", "namespace", NAMESPACE, "--timeout=10m")
        mq.kubernetes.create_namespace(NAMESPACE)
        create_secrets()
        mq.upgrade({"bucket.url": f"{proxy.url}/second"}, "--wait", "--timeout=10m")
        assert mq.query("cluster", "status")["clusterId"] != lost
        mq.run("instance", "delete", "default", "--yes")
        mq.run("cluster", "restore", f"{proxy.url}/first", "--credentials-file=/etc/tidemq/bucket/credentials",
               "--ca-file=/etc/tidemq/bucket/ca.pem", "--passphrase-file=/etc/tidemq/passphrase/passphrase")
        applications.start_consumers()
        applications.check_arrival(confirmed)
