"""The Helm release `mq` in the namespace `shop`. Like an operator, it uses only helm and kubectl."""
import json
import threading
import time
from pathlib import Path

from harness.kubernetes.cluster import is_ready
from harness.wait import wait_until

CHART = Path(__file__).resolve().parents[3] / "tools/deploy/helm/tidemq"
NAMESPACE = "shop"
ROLES = ("meta", "storage", "compute")


def flags_of(values):
    return [f"--set-json={name}={json.dumps(value)}" for name, value in values.items()]


class Release:
    port_base = 0  # classic.case.Case takes a release in place of a local cluster.

    def __init__(self, kubernetes):
        self.kubernetes, self.chart, self.keys = kubernetes, CHART, None
        # The test's DNS keeps an address for 5 s, not for 30 s. The smaller requests let several pods share a machine with two cores.
        self.values = {"meta.minReadySeconds": 10, "storage.minReadySeconds": 10,
                       **{f"{role}.resources.requests.cpu": "100m" for role in ROLES}}
        self.exits = []  # the pod, the container and the exit code of each container that has ended with its pod
        kubernetes.create_namespace(NAMESPACE)
        threading.Thread(target=self.watch_exits, daemon=True).start()

    def watch_exits(self):
        for kind, pod in self.kubernetes.watch(f"api/v1/namespaces/{NAMESPACE}/pods"):
            if kind == "DELETED":
                self.exits += [(pod["metadata"]["name"], status["name"], status["state"].get("terminated", {}).get("exitCode"))
                               for status in pod["status"].get("containerStatuses", [])]

    def kubectl(self, *words, stdin=""):
        return self.kubernetes.kubectl("--namespace", NAMESPACE, *words, stdin=stdin)

    def may(self, account, *words):
        answer = self.kubernetes.attempt("kubectl", "auth", "can-i", *words, "--namespace", NAMESPACE,
                                         f"--as=system:serviceaccount:{NAMESPACE}:{account}")
        assert answer.stdout.startswith(("yes", "no")), answer.stderr
        return answer.stdout.startswith("yes")

    def upgrade(self, values, *flags):
        """Installs or upgrades the release with these values and all earlier ones."""
        self.values |= values
        self.kubernetes.helm("upgrade", "--install", "mq", self.chart, "--namespace", NAMESPACE, *flags_of(self.values), *flags)

    def template(self, values, *flags):
        return self.kubernetes.helm("template", "mq", self.chart, "--namespace", NAMESPACE, *flags_of(self.values | values), *flags)

    def set_secret(self, name, files):
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": files}
        self.kubectl("apply", "--server-side", "-f", "-", stdin=json.dumps(secret))

    def lose_volume(self, pod):
        """Kills the pod. Its successor gets a new, empty claim."""
        self.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
        self.kubectl("delete", "pod", pod, "--grace-period=1", "--timeout=120s")

    def pods(self, *roles):
        """Returns the nodes' pods by name."""
        pods = self.kubernetes.api("GET", f"api/v1/namespaces/{NAMESPACE}/pods?labelSelector=role")["items"]
        return {pod["metadata"]["name"]: pod for pod in pods if pod["metadata"]["labels"]["role"] in (roles or ROLES)}

    def ready(self, *roles):
        return sorted(name for name, pod in self.pods(*roles).items() if is_ready(pod))

    def wait_for_pods(self, count, seconds=300):
        """Waits until exactly this many pods exist, and all are ready."""
        wait_until(lambda: [is_ready(pod) for pod in self.pods().values()] == [True] * count,
                   lambda: f"{count} pods should be ready:\n{self.kubectl('get', 'pods', '-o', 'wide')}", seconds)

    def wait_for_rollout(self):
        self.kubectl("rollout", "status", "deployment/mq-upgrade", "--timeout=15m")

    def attempt(self, *words, stdin=""):
        """Runs tidectl in a ready metadata pod. It may fail."""
        pod = wait_until(lambda: self.ready("meta"), "no metadata pod is ready")[0]
        return self.kubernetes.attempt("kubectl", "--namespace", NAMESPACE, "exec", "-i", pod, "-c", "tidectl", "--", "tidectl", *words,
                                       stdin=stdin)

    def run(self, *words, stdin=""):
        done = self.attempt(*words, "--timeout", "60s", stdin=stdin)
        assert done.returncode == 0, f"tidectl {' '.join(map(str, words))}: {done.stdout}{done.stderr}"
        return done.stdout

    def query(self, *words):
        return json.loads(self.run(*words, "-o", "json"))

    def wait_for(self, command, condition, seconds=180):
        """Repeats a query, also after a failure, until its result meets the condition."""
        attempts = []

        def is_met():
            attempts[:] = [self.attempt(*command.split(), "-o", "json")]
            if attempts[0].stdout.strip() and condition(json.loads(attempts[0].stdout)):
                return True
            time.sleep(2)  # Each attempt starts a process in a container, which is expensive.
            return False

        wait_until(is_met, lambda: f"tidectl {command}: {attempts[0].stdout[-6000:]}{attempts[0].stderr}", seconds)

    def serving(self):
        """Returns the id of each serving node by its name."""
        return serving_in(self.query("cluster", "status"))

    def add_user(self, name, *flags):
        user = self.query("user", "create", name, *flags)
        return name, user["secretKey"]

    def address(self, port=8081):
        return f"mq.{NAMESPACE}.svc.cluster.local:{port}"


def serving_in(status):
    return {node["name"]: node["id"] for node in status.get("nodes", []) if node["state"] == "serving"}
