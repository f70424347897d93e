#!/usr/bin/env python3
"""Goal: `helm upgrade` and `helm rollback` never take a quorum down, keep the pause after each pod, and end with every pod up to date.

usage: helm_upgrades.py DIR      run by `cluster-tests/deploy/helm upgrades`, whose control plane has its files in DIR

Method: Helm, the API server, the controllers and the Job's tidectl are real, and the Job has only its service account's rights.
The nodes' pods run nothing: this script sets their status. It watches all pods, and judges each deletion by the state of the other
pods at that moment. Each scenario has a namespace of its own, and all run at the same time.
"""
import json
import ssl
import subprocess
import sys
import threading
import time
import traceback
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

DIR = Path(sys.argv[1])
ROOT = Path(__file__).resolve().parents[2]
CHART = "tools/deploy/helm/tidemq"
EARLIER_COMMIT = "1ea5ba0c"  # 0.11.6, whose chart used rolling updates
SHORT_PAUSE = 4
SHORT_PAUSES = [f"--set={role}.minReadySeconds={SHORT_PAUSE}" for role in ("meta", "storage", "compute")]
TLS = ssl.create_default_context(cafile=DIR / "ca.crt")
TLS.verify_flags &= ~ssl.VERIFY_X509_STRICT  # The CA of this test has no key usages.
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TLS))

Json = dict[str, Any]


def request(method: str, path: str, body: Json | None = None) -> Any:
    headers = {"Authorization": "Bearer " + (DIR / "admin.token").read_text().strip(),
               "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
    data = None if body is None else json.dumps(body).encode()
    return DIRECT.open(urllib.request.Request(f"https://127.0.0.1/{path}", data, headers, method=method))


def api(method: str, path: str, body: Json | None = None) -> Any:
    with request(method, path, body) as answer:
        return json.load(answer)


def within(seconds: float, what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"timeout: {what}"
        time.sleep(0.5)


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

    def __init__(self, namespace: str) -> None:
        self.namespace, self.path = namespace, f"api/v1/namespaces/{namespace}"
        self.pods: dict[str, Pod] = {}
        self.state_of: Callable[[Pod], str] = lambda _: "ready"  # or "unready", or "stopped"
        self.runs_jobs = True
        self.pauses = dict.fromkeys(("meta", "storage", "compute"), SHORT_PAUSE)
        self.members: dict[str, str] = {}  # the name and the role of each pod that is judged
        self.restarted: list[str] = []
        self.violations: list[str] = []
        self.log = DIR / f"{namespace}.job.log"
        self.log.touch()
        api("POST", "api/v1/namespaces", {"metadata": {"name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        threading.Thread(target=self.watch, daemon=True).start()
        threading.Thread(target=self.act_as_kubelet, daemon=True).start()

    def watch(self) -> None:
        for line in request("GET", f"{self.path}/pods?watch=true&resourceVersion=0"):
            event = json.loads(line)
            assert event["type"] != "ERROR", event
            metadata = event["object"]["metadata"]
            pod = self.pods.setdefault(metadata["uid"], Pod(event["object"]))
            if pod.name in self.members and not pod.is_terminating and (event["type"] == "DELETED" or "deletionTimestamp" in metadata):
                self.judge(pod)
            pod.json = event["object"]
            if event["type"] == "DELETED":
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
        while True:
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
                if pod.process.wait() == 0 and "done" not in self.log.read_text().splitlines()[-1]:
                    self.violations.append("an interrupted Job exits with 0")
            if pod.role == "upgrade" and pod.reported != "complete":
                api("PATCH", f"{path}/status", {"status": {"phase": "Failed"}})
            api("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        elif "nodeName" not in pod.json["spec"]:
            api("POST", f"{path}/binding", {"metadata": {"name": pod.name, "uid": uid}, "target": {"name": "machine"}})
        elif pod.role == "upgrade":
            self.run_job(pod)
        elif pod.reported != (state := self.state_of(pod)):
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            container = {"waiting": {"reason": "CrashLoopBackOff"}} if state == "stopped" else {"running": {"startedAt": now}}
            pod.ready_since = time.monotonic() if state == "ready" else None
            api("PATCH", f"{path}/status", {"metadata": {"uid": uid}, "status": {
                "phase": "Running", "containerStatuses": [{"name": pod.role, "state": container}],
                "conditions": [{"type": "Ready", "status": str(state == "ready"), "lastTransitionTime": now}]}})
            pod.reported = state

    def run_job(self, pod: Pod) -> None:
        if pod.process is not None and pod.process.poll() == 0 and pod.reported != "complete":
            api("PATCH", f"{self.path}/pods/{pod.name}/status", {"status": {"phase": "Succeeded"}})
            pod.reported = "complete"
        elif self.runs_jobs and (pod.process is None or pod.process.poll()):
            account = DIR / f"{self.namespace}.{pod.name}"
            account.mkdir(exist_ok=True)
            token = api("POST", f"{self.path}/serviceaccounts/{pod.json['spec']['serviceAccountName']}/token", {"spec": {}})
            (account / "token").write_text(token["status"]["token"])
            (account / "namespace").write_text(self.namespace)
            (account / "ca.crt").write_bytes((DIR / "ca.crt").read_bytes())
            words = [word.replace("/var/run/account", str(account)) for word in pod.json["spec"]["containers"][0]["args"]]
            with self.log.open("a") as log:
                pod.process = subprocess.Popen([ROOT / "build/bin/tidectl", *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def nodes(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if pod.role != "upgrade"]

    def job_pods(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if pod.process is not None and pod.process.poll() is None]

    def run(self, *command: str, status: int = 0) -> str:
        result = subprocess.run([*command, "--namespace", self.namespace], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True, check=False)
        assert result.returncode == status, f"{command}: {result.stdout}"
        return result.stdout

    def install(self, *flags: str, chart: Path = ROOT / CHART, pod_count: int = 8) -> None:
        self.run("helm", "install", "mq", str(chart), "--set=image.tag=first,apiServer=127.0.0.1:443", *flags)
        within(120, "the installation", lambda: sum(pod.is_ready for pod in self.nodes()) == pod_count)
        if chart == ROOT / CHART:
            self.await_end("first")
        self.members = {pod.name: pod.role for pod in self.nodes()}

    def upgrade(self, tag: str, *flags: str, status: int = 0) -> str:
        return self.run("helm", "upgrade", "mq", str(ROOT / CHART), "--reuse-values", f"--set=image.tag={tag}", *flags, status=status)

    def fail(self, state_of: Callable[[Pod], str]) -> None:
        self.state_of = state_of
        within(60, "the failures", lambda: all(pod.is_ready == (state_of(pod) == "ready") for pod in self.nodes()))

    def await_end(self, tag: str) -> None:
        def is_complete() -> bool:
            jobs = api("GET", f"apis/batch/v1/namespaces/{self.namespace}/jobs")["items"]
            return [job["status"].get("succeeded") for job in jobs] == [1]

        within(900, "the Job", is_complete)
        assert all(pod.is_ready and pod.tag == tag for pod in self.nodes()), [(pod.name, pod.tag) for pod in self.nodes()]

    def await_standstill(self, reason: str, restarted: list[str]) -> None:
        within(120, reason, lambda: reason in self.log.read_text() and len(self.restarted) >= len(restarted))
        time.sleep(4 * SHORT_PAUSE)
        assert sorted(self.restarted) == sorted(restarted), self.restarted


def from_the_earlier_chart(mq: Installation) -> None:
    """This one has the default pauses, and the values of the earlier chart."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", EARLIER_COMMIT, CHART], stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "-x", "-C", DIR], input=archive, check=True)
    mq.pauses = {"meta": 35, "storage": 35, "compute": 60}
    mq.install(chart=DIR / CHART)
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


def in_zones_twice_with_killed_jobs(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES, "--set=zones={US-ASHBURN-AD-1,eu_west.2,c},storage.replicas=4", pod_count=9)
    voter = next(pod.json["spec"] for pod in mq.nodes() if pod.name == "mq-meta-us-ashburn-ad-1-0")
    assert voter["nodeSelector"] == {"topology.kubernetes.io/zone": "US-ASHBURN-AD-1"}
    assert any(word.startswith("--join=mq-meta-us-ashburn-ad-1-0.") for word in voter["containers"][0]["args"])
    mq.upgrade("second")
    within(120, "the first restart", lambda: mq.restarted)
    mq.upgrade("third")
    within(120, "three restarts", lambda: len(mq.restarted) >= 3)
    mq.run("kubectl", "delete", "pod", "--wait=false", mq.job_pods()[0].name)
    within(180, "six restarts", lambda: len(mq.restarted) >= 6)
    for pod in mq.job_pods():
        assert pod.process is not None
        pod.process.kill()
    mq.await_end("third")


def within_the_disruption_budget(mq: Installation) -> None:
    budget = f"apis/policy/v1/namespaces/{mq.namespace}/poddisruptionbudgets/mq-storage"
    mq.install(*SHORT_PAUSES)
    mq.runs_jobs = False
    mq.upgrade("next")
    api("PATCH", budget, {"spec": {"maxUnavailable": 0}})
    mq.runs_jobs = True
    mq.await_standstill("wait: mq-storage-2 may not be evicted", [])
    api("PATCH", budget, {"spec": {"maxUnavailable": 1}})
    mq.await_end("next")
    for words in ("delete pod/other", "create pod/other --subresource=eviction", "patch statefulset/mq-meta", "get secret/mq-tokens"):
        mq.run("kubectl", "auth", "can-i", *words.split(), f"--as=system:serviceaccount:{mq.namespace}:mq-upgrade", status=1)


def to_fewer_pods(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES, "--set=storage.replicas=4", pod_count=9)
    for value in ("meta.replicas=1", "storage.replicas=2", "zones={a,b,c}"):
        assert "could cost a quorum" in mq.upgrade("first", f"--set={value}", status=1)
    mq.fail(lambda pod: "stopped" if pod.name == "mq-storage-0" else "ready")
    assert "mq-storage-3, mq-storage-0 would be down" in mq.upgrade("first", "--set=storage.replicas=3", status=1)
    assert not mq.restarted
    mq.fail(lambda pod: "stopped" if pod.name in ("mq-meta-1", "mq-meta-2") else "ready")  # as after `tidectl meta remove`
    mq.upgrade("first", "--set=meta.replicas=1")
    mq.await_end("first")
    assert sorted(mq.restarted) == ["mq-meta-1", "mq-meta-2"], mq.restarted


def with_autoscaling(mq: Installation) -> None:
    mq.install(*SHORT_PAUSES, "--set=autoscaling.enabled=true,autoscaling.maxReplicas=3", pod_count=7)
    mq.run("kubectl", "scale", "statefulset/mq-compute", "--replicas=3")
    within(60, "three compute pods", lambda: sum(pod.is_ready for pod in mq.nodes()) == 9)
    mq.upgrade("next")
    mq.await_end("next")
    assert len(mq.nodes()) == 9


def passes(scenario: Callable[[Installation], None]) -> bool:
    mq = Installation(scenario.__name__.replace("_", "-"))
    title = "helm: an upgrade " + scenario.__name__.replace("_", " ")
    try:
        scenario(mq)
        assert not mq.violations
    except Exception:
        print(f"not ok - {title}\n{traceback.format_exc()}{mq.violations}\n{mq.log.read_text()[-2000:]}")
        return False
    finally:
        mq.runs_jobs = False
        for pod in mq.job_pods():
            assert pod.process is not None
            pod.process.kill()
    print(f"ok - {title}")
    return True


def main() -> int:
    scenarios = [from_the_earlier_chart, while_pods_stay_down, as_the_repair_of_a_lost_quorum, to_a_bad_image_and_back,
                 in_zones_twice_with_killed_jobs, within_the_disruption_budget, to_fewer_pods]
    if int(api("GET", "version")["minor"].rstrip("+")) >= 28:
        scenarios.append(with_autoscaling)
    with ThreadPoolExecutor(len(scenarios)) as pool:
        return 0 if all(list(pool.map(passes, scenarios))) else 1


sys.exit(main())
