"""The control plane: etcd, the API server at 127.0.0.1:443, and the controllers."""
import contextlib
import json
import os
import secrets
import ssl
import subprocess
import urllib.request
from http.client import HTTPException

from harness.kubernetes.host import ADDRESS, NODE_TOOLS, SERVICES, TOOLS, run, server
from harness.wait import wait_until

# Without kubelets there are no nodes, and the other controllers would delete the pods that a test has bound to one.
WITHOUT_NODES = "statefulset,deployment,replicaset,job,cronjob,root-ca-cert-publisher,disruption,pvc-protection,garbagecollector"


class ControlPlane:
    def __init__(self, folder, cleanup, tools=TOOLS):
        """Logs go into `folder`, and all else into its subfolder `data`. `cleanup` is the ExitStack that ends the servers."""
        self.folder, self.data, self.cleanup = folder, folder / "data", cleanup
        self.data.mkdir(exist_ok=True)
        self.token, self.certificate, self.kubeconfig = secrets.token_hex(16), self.data / "ca.crt", self.data / "kubeconfig"
        path = [tools / "bin", TOOLS / "bin", NODE_TOOLS / "bin", os.environ["PATH"]]
        self.environment = {"PATH": ":".join(map(str, path)), "HOME": str(self.data), "KUBECONFIG": str(self.kubeconfig)}
        self.opener = None

    def serve(self, program, *words):
        return self.cleanup.enter_context(server(self.folder / f"{program}.log", program, *words, env=self.environment, cwd=self.data))

    def start(self, controllers=WITHOUT_NODES):
        key = self.data / "server.key"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", 2, "-subj", "/CN=kubernetes", "-keyout", key,
            "-out", self.certificate, "-addext", "subjectAltName=DNS:kubernetes.default.svc,IP:127.0.0.1,IP:10.96.0.1")
        (self.data / "users").write_text(f"{self.token},admin,1,system:masters\n")
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1", "certificate-authority": str(self.certificate)}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))
        tls = ssl.create_default_context(cafile=self.certificate)
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # This certificate has no key usages.
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))

        etcd = "http://127.0.0.1:2379"
        self.serve("etcd", "--data-dir=etcd", "--unsafe-no-fsync", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}")
        self.serve("kube-apiserver", f"--etcd-servers={etcd}", "--secure-port=443", f"--advertise-address={ADDRESS}", "--cert-dir=.",
                   f"--tls-cert-file={self.certificate}", f"--tls-private-key-file={key}", "--token-auth-file=users",
                   "--authorization-mode=RBAC", f"--service-cluster-ip-range={SERVICES}", "--kubelet-preferred-address-types=InternalIP",
                   "--service-account-issuer=https://kubernetes.default.svc", f"--service-account-key-file={key}",
                   f"--service-account-signing-key-file={key}")
        wait_until(self.is_ready, f"the API server does not start: see {self.folder}", 180)
        self.serve("kube-controller-manager", f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0",
                   f"--root-ca-file={self.certificate}", f"--service-account-private-key-file={key}", f"--controllers={controllers}",
                   f"--flex-volume-plugin-dir={self.data}/plugins")

    def is_ready(self):
        try:
            self.request("GET", "readyz").close()
        except OSError:
            return False
        return True

    def request(self, method, path, body=None):
        """Returns the open response. Polling with this costs far less CPU time than with kubectl."""
        headers = {"Authorization": f"Bearer {self.token}",
                   "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        data = None if body is None else json.dumps(body).encode()
        return self.opener.open(urllib.request.Request(f"https://127.0.0.1/{path}", data, headers, method=method))

    def api(self, method, path, body=None):
        with self.request(method, path, body) as response:
            return json.load(response)

    def watch(self, path):
        """Yields the type and the object of each event, until the API server ends."""
        query = "watch=true&resourceVersion=0&timeoutSeconds=86400"
        with contextlib.suppress(OSError, HTTPException), self.request("GET", f"{path}?{query}") as events:
            for event in map(json.loads, events):
                assert event["type"] != "ERROR", event
                yield event["type"], event["object"]

    def attempt(self, *words, stdin=""):
        """Runs helm or kubectl, which may fail. Returns a CompletedProcess."""
        return subprocess.run(list(map(str, words)), env=self.environment, input=stdin, capture_output=True, text=True, check=False)

    def kubectl(self, *words, stdin=""):
        return run("kubectl", *words, env=self.environment, input=stdin)

    def helm(self, *words):
        return run("helm", *words, env=self.environment, input="")

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def create_namespace(self, name):
        """Its pods must meet the Pod Security Standard `restricted`."""
        self.api("POST", "api/v1/namespaces", {"metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
