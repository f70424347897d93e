"""`helm upgrade` and `helm rollback` never take a quorum down, keep the pause after each pod, and end with every pod up to date.

Helm, the API server, the controllers and the upgrade pod's tidectl are real, and that pod has only its service account's rights. The
nodes' pods run nothing, because the scenarios need exact combinations of crashed and unready pods: the test sets their status. It watches
all pods, and judges each deletion by the state of the other pods at that moment.
"""
import re
import subprocess
import threading
import time
import traceback
import urllib.error
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from harness.kubernetes.control import ControlPlane
from harness.kubernetes.host import OLDEST_TOOLS, TOOLS
from harness.kubernetes.images import ROOT
from harness.kubernetes.release import CHART
from harness.wait import wait_until

pytestmark = [pytest.mark.alone, pytest.mark.setup("deploy"), pytest.mark.timeout(2400)]

EARLIER_COMMIT = "1ea5ba0c"  # 0.11.6, whose chart used rolling updates
SHORT_PAUSE = 4
SHORT_PAUSES = [f"--set={role}.minReadySeconds={SHORT_PAUSE}" for role in ("meta", "storage", "compute")]

Json = dict[str, Any]


@dataclass
class Pod:
    json: Json
    ready_since: float | None = None  # taken before the API server hears of it, so a pause is never measured too short
    reported: str = ""
    process: subprocess.Popen[bytes] | None = None

    @property
    def name(self) -> str:
        return str(self.json["metadata"]["name"])

    @property
    def role(self) -> str:
        return str(self.json["metadata"]["labels"]["app.kubernetes.io/component"])

    @property
    def tag(self) -> str:
        return str(self.json["spec"]["containers"][0]["image"].rpartition(":")[2])

    @property
    def is_terminating(self) -> bool:
        return "deletionTimestamp" in self.json["metadata"]

    @property
    def is_ready(self) -> bool:
        conditions = self.json["status"].get("conditions", [])
        return not self.is_terminating and any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)


class Installation:
    """The release `mq` in one namespace, with the kubelet of its pods."""

    def __init__(self, control: ControlPlane, namespace: str) -> None:
        self.control, self.api, self.is_over = control, control.api, False
        self.namespace, self.path = namespace, f"api/v1/namespaces/{namespace}"
        self.pods: dict[str, Pod] = {}
        self.state_of: Callable[[Pod], str] = lambda _: "ready"  # or "unready", or "stopped"
        self.runs_upgrades = True
        self.pauses = dict.fromkeys(("meta", "storage", "compute"), SHORT_PAUSE)
        self.members: dict[str, str] = {}  # the name and the role of each pod that is judged
        self.restarted: list[str] = []
        self.violations: list[str] = []
        self.log = control.folder / f"{namespace}.upgrade.log"
        self.log.touch()
        control.create_namespace(namespace)
        threading.Thread(target=self.watch, daemon=True).start()
        self.kubelet = threading.Thread(target=self.act_as_kubelet, daemon=True)
        self.kubelet.start()

    def watch(self) -> None:
        for kind, state in self.control.watch(f"{self.path}/pods"):
            metadata = state["metadata"]
            pod = self.pods.setdefault(metadata["uid"], Pod(state))
            if pod.name in self.members and not pod.is_terminating and (kind == "DELETED" or "deletionTimestamp" in metadata):
                self.judge(pod)
            pod.json = state
            if kind == "DELETED":
                del self.pods[metadata["uid"]]

    def judge(self, deleted: Pod) -> None:
        self.restarted.append(deleted.name)
        ready_since = {pod.name: pod.ready_since for pod in self.nodes() if pod.is_ready}
        for name, role in self.members.items():
            if not deleted.is_ready or name == deleted.name:
                continue
            since = ready_since.get(name)
            if since is None or time.monotonic() - since < self.pauses[role]:
                self.violations.append(f"{deleted.name} was deleted while {name} was {'down' if since is None else 'within its pause'}")

    def act_as_kubelet(self) -> None:
        while not self.is_over:
            time.sleep(0.5)
            for pod in list(self.pods.values()):
                try:
                    self.advance(pod)
                except urllib.error.HTTPError as error:
                    if error.code not in (404, 409, 422):  # These say that the pod has changed since the last event.
                        self.violations.append(f"{pod.name}: {error}")

    def advance(self, pod: Pod) -> None:
        path, uid = f"{self.path}/pods/{pod.name}", pod.json["metadata"]["uid"]
        if pod.is_terminating:
            if pod.process is not None and pod.process.poll() is None:
                pod.process.terminate()
                if pod.process.wait() == 0 and not pod.reported and "done" not in self.log.read_text().splitlines()[-1]:
                    self.violations.append("an interrupted upgrade exits with 0")
            self.api("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        elif "nodeName" not in pod.json["spec"]:
            self.api("POST", f"{path}/binding", {"metadata": {"name": pod.name, "uid": uid}, "target": {"name": "machine"}})
        elif pod.role == "upgrade":
            self.run_upgrade(pod)
        elif pod.reported != (state := self.state_of(pod)):
            self.report(pod, state)

    def report(self, pod: Pod, state: str) -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        container = {"waiting": {"reason": "CrashLoopBackOff"}} if state == "stopped" else {"running": {"startedAt": now}}
        pod.ready_since = time.monotonic() if state == "ready" else None
        self.api("PATCH", f"{self.path}/pods/{pod.name}/status", {"metadata": {"uid": pod.json["metadata"]["uid"]}, "status": {
            "phase": "Running", "containerStatuses": [{"name": pod.role, "state": container}],
            "conditions": [{"type": "Ready", "status": str(state == "ready"), "lastTransitionTime": now}]}})
        pod.reported = state

    def run_upgrade(self, pod: Pod) -> None:
        """Runs the init container until it succeeds, and then the main one."""
        if pod.process is not None and pod.process.poll() == 0 and not pod.reported:
            self.report(pod, "ready")
            pod.process = None
        elif self.runs_upgrades and (pod.process is None or pod.process.poll()):
            account = self.control.data / f"{self.namespace}.{pod.name}"
            account.mkdir(exist_ok=True)
            token = self.api("POST", f"{self.path}/serviceaccounts/{pod.json['spec']['serviceAccountName']}/token", {"spec": {}})
            (account / "token").write_text(token["status"]["token"])
            (account / "namespace").write_text(self.namespace)
            (account / "ca.crt").write_bytes(self.control.certificate.read_bytes())
            container, = pod.json["spec"]["containers" if pod.reported else "initContainers"]
            words = [word.replace("/var/run/account", str(account)) for word in container["args"]]
            with self.log.open("a") as log:
                pod.process = subprocess.Popen([ROOT / "build/bin/tidectl", *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def nodes(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if pod.role != "upgrade"]

    def upgrade_pods(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if pod.process is not None and pod.process.poll() is None]

    def kill_upgrades(self) -> None:
        for pod in self.upgrade_pods():
            assert pod.process is not None
            pod.process.kill()

    def run(self, *command: str, status: int = 0) -> str:
        result = self.control.attempt(*command, "--namespace", self.namespace)
        assert result.returncode == status, f"{command}: {result.stdout}{result.stderr}"
        return result.stdout + result.stderr

    def install(self, *flags: str, chart: Path = CHART, pod_count: int = 8) -> None:
        self.run("helm", "install", "mq", str(chart), "--set=image.tag=first,apiServer=127.0.0.1:443", *flags)
        wait_until(lambda: sum(pod.is_ready for pod in self.nodes()) == pod_count, "the installation", 120)
        if chart == CHART:
            self.await_end("first")
        self.members = {pod.name: pod.role for pod in self.nodes()}

    def upgrade(self, tag: str, *flags: str, status: int = 0) -> str:
        return self.run("helm", "upgrade", "mq", str(CHART), "--reuse-values", f"--set=image.tag={tag}", *flags, status=status)

    def fail(self, state_of: Callable[[Pod], str]) -> None:
        self.state_of = state_of
        wait_until(lambda: all(pod.is_ready == (state_of(pod) == "ready") for pod in self.nodes()), "the failures", 60)

    def await_end(self, tag: str) -> None:
        def is_complete() -> bool:
            deployment = self.api("GET", f"apis/apps/v1/namespaces/{self.namespace}/deployments/mq-upgrade")
            counts = [deployment["status"].get(name) for name in ("observedGeneration", "replicas", "updatedReplicas", "readyReplicas")]
            return counts == [deployment["metadata"]["generation"], 1, 1, 1]

        wait_until(is_complete, "the upgrade", 900)
        assert all(pod.is_ready and pod.tag == tag for pod in self.nodes()), [(pod.name, pod.tag) for pod in self.nodes()]

    def await_standstill(self, reason: str, restarted: list[str]) -> None:
        wait_until(lambda: reason in self.log.read_text() and len(self.restarted) >= len(restarted), reason, 120)
        time.sleep(4 * SHORT_PAUSE)
        assert sorted(self.restarted) == sorted(restarted), self.restarted


def from_the_earlier_chart(mq: Installation) -> None:
    """This one has the default pauses, and the values of the earlier chart."""
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", f"{EARLIER_COMMIT}:tools/deploy/helm"])
    subprocess.run(["tar", "-x", "-C", mq.control.data], input=archive, check=True)
    mq.pauses = {"meta": 35, "storage": 35, "compute": 60}
    mq.install(chart=mq.control.data / "tidemq")
    mq.upgrade("next")
    mq.await_end("next")
    order = " ".join(mq.restarted).replace("mq-", "")
    assert order == "storage-2 storage-1 storage-0 compute-1 compute-0 meta-2 meta-1 meta-0", order
    assert all(pod.json["spec"]["securityContext"]["runAsUser"] == 9700 for pod in mq.nodes())


def while_pods_stay_down(mq: Installation) -> None:
    down = ["mq-meta-0", "mq-storage-0"]
    mq.install(*SHORT_PAUSES)
    mq.fail(lambda pod: "stopped" if pod.name in down else "ready")
    mq.upgrade("next")
    mq.await_standstill("wait: mq-meta-0 does not run", down)
    mq.state_of = lambda _: "ready"
    mq.await_end("next")
    assert len(mq.restarted) == 8, mq.restarted


def as_the_repair_of_a_lost_quorum(mq: Installation) -> None:
    """Two voters crash, so the third has no leader. All storage pods run without being ready."""
    def state_of(pod: Pod) -> str:
        if pod.tag == "next" or pod.role == "compute":
            return "ready"
        return "stopped" if pod.name in ("mq-meta-0", "mq-meta-1") else "unready"

    mq.install(*SHORT_PAUSES)
    mq.fail(state_of)
    mq.upgrade("next")
    mq.await_end("next")
    assert mq.restarted[:2] == ["mq-meta-0", "mq-meta-1"] and len(mq.restarted) == 8, mq.restarted


def to_a_bad_image_and_back(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES)
    mq.state_of = lambda pod: "stopped" if pod.tag == "bad" else "ready"
    mq.upgrade("bad")
    mq.await_standstill("wait: mq-storage-2 does not run", ["mq-storage-2"])
    mq.run("helm", "rollback", "mq")
    mq.await_end("first")
    assert mq.restarted == ["mq-storage-2"] * 2, mq.restarted


def in_zones_twice_with_killed_upgrades(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES, "--set=zones={US-ASHBURN-AD-1,eu_west.2,c},storage.replicas=4", pod_count=9)
    voter = next(pod.json["spec"] for pod in mq.nodes() if pod.name == "mq-meta-us-ashburn-ad-1-0")
    assert voter["nodeSelector"] == {"topology.kubernetes.io/zone": "US-ASHBURN-AD-1"}
    assert any(word.startswith("--join=mq-meta-us-ashburn-ad-1-0.") for word in voter["containers"][0]["args"])
    mq.upgrade("second")
    wait_until(lambda: mq.restarted, "the first restart", 120)
    mq.upgrade("third")
    wait_until(lambda: len(mq.restarted) >= 3, "three restarts", 120)
    mq.run("kubectl", "delete", "pod", "--wait=false", mq.upgrade_pods()[0].name)
    wait_until(lambda: len(mq.restarted) >= 6, "six restarts", 180)
    mq.kill_upgrades()
    mq.await_end("third")


def within_the_disruption_budget(mq: Installation) -> None:
    budget = f"apis/policy/v1/namespaces/{mq.namespace}/poddisruptionbudgets/mq-storage"
    mq.install(*SHORT_PAUSES)
    mq.runs_upgrades = False
    mq.kill_upgrades()
    mq.upgrade("next")
    mq.api("PATCH", budget, {"spec": {"maxUnavailable": 0}})
    mq.runs_upgrades = True
    mq.await_standstill("wait: mq-storage-2 may not be evicted", [])
    mq.api("PATCH", budget, {"spec": {"maxUnavailable": 1}})
    mq.await_end("next")
    for words in ("delete pod/other", "create pod/other --subresource=eviction", "patch statefulset/mq-meta", "get secret/mq-tokens"):
        mq.run("kubectl", "auth", "can-i", *words.split(), f"--as=system:serviceaccount:{mq.namespace}:mq-upgrade", status=1)


def to_fewer_pods(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES, "--set=storage.replicas=4", pod_count=9)
    for value in ("meta.replicas=1", "zones={a,b,c}"):
        assert "could cost a quorum" in mq.upgrade("first", f"--set={value}", status=1)
    mq.fail(lambda pod: "stopped" if pod.name == "mq-storage-0" else "ready")
    mq.upgrade("first", "--set=storage.replicas=3")  # Only the provisioner stops a storage pod, and none runs here.
    assert mq.api("GET", f"apis/apps/v1/namespaces/{mq.namespace}/statefulsets/mq-storage")["spec"]["replicas"] == 4
    assert not mq.restarted
    mq.fail(lambda pod: "stopped" if pod.name in ("mq-meta-1", "mq-meta-2") else "ready")  # as after `tidectl meta remove`
    mq.upgrade("first", "--set=meta.replicas=1")
    mq.await_end("first")
    assert sorted(mq.restarted) == ["mq-meta-1", "mq-meta-2"], mq.restarted


def with_the_statefulsets_applied_late(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES)
    for template in ("upgrade", "nodes"):
        manifest = mq.control.data / f"{mq.namespace}.{template}.yaml"
        manifest.write_text(mq.run("helm", "template", "mq", str(CHART), "--set=image.tag=next,apiServer=127.0.0.1:443", *SHORT_PAUSES,
                                   f"--show-only=templates/{template}.yaml"))
        mq.run("kubectl", "apply", "-f", str(manifest))
        if template == "upgrade":
            mq.await_standstill("does not have the values of this release yet", [])
    mq.await_end("next")


def with_autoscaling(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES, "--set=autoscaling.enabled=true,autoscaling.maxReplicas=3", pod_count=7)
    mq.run("kubectl", "scale", "statefulset/mq-compute", "--replicas=3")
    wait_until(lambda: sum(pod.is_ready for pod in mq.nodes()) == 9, "three compute pods", 60)
    mq.upgrade("next")
    mq.await_end("next")
    assert len(mq.nodes()) == 9


def failure_of(control: ControlPlane, scenario: Callable[[Installation], None]) -> str:
    mq = Installation(control, scenario.__name__.replace("_", "-"))
    try:
        scenario(mq)
        assert not mq.violations
    except Exception:
        return f"{scenario.__name__}: {traceback.format_exc()}{mq.violations}\n{mq.log.read_text()[-2000:]}\n"
    finally:
        mq.is_over = True
        mq.kubelet.join()  # It may be starting a process.
        mq.kill_upgrades()
    return ""


@pytest.mark.parametrize("tools", [TOOLS, OLDEST_TOOLS], ids=["newest", "oldest"])
def test_scenarios(api_server, tools):
    """The scenarios mostly wait, so all run at the same time, each in a namespace of its own."""
    scenarios = [from_the_earlier_chart, while_pods_stay_down, as_the_repair_of_a_lost_quorum, to_a_bad_image_and_back,
                 in_zones_twice_with_killed_upgrades, within_the_disruption_budget, to_fewer_pods, with_the_statefulsets_applied_late]
    if tools == OLDEST_TOOLS:
        allowed = re.search(r'^kubeVersion: ">=(\d+\.\d+)', (CHART / "Chart.yaml").read_text(), re.M)[1]
        assert api_server.api("GET", "version")["gitVersion"].startswith(f"v{allowed}.")
    else:
        scenarios.append(with_autoscaling)
    with ThreadPoolExecutor(len(scenarios)) as pool:
        failures = "".join(pool.map(lambda scenario: failure_of(api_server, scenario), scenarios))
    if failures:
        pytest.fail(failures, pytrace=False)
