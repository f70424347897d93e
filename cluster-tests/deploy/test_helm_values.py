"""Goal: each value of the chart gives a working cluster, or is refused with its reason.
Method: `helm template` for the refusals, a real API server for the objects, and real kubelets for what the pods must do."""
import base64
import contextlib
import hashlib
import http.client
import json
import re
import shutil
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pytest
from bucket import Proxy, Server
from harness.kubernetes.host import ADDRESS, TOOLS, run, server
from harness.kubernetes.release import CHART, NAMESPACE, Release, flags_of
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("deploy")]
HELM = TOOLS / "bin/helm"
EARLIER_COMMIT = "3af0d277"
ROLE_ARN = "arn:aws:iam::1:role/queue"
MIRROR = {"mirror.enabled": True, "mirror.secret": "keys", "mirror.apache.nameServers": "a:9876"}
SSO = {"sso.issuer": "https://login.example.com", "sso.audience": "tidemq",
       "sso.roles": {"platform": "administrator", "mq-*-readers": "*:viewer", "cn=audit,dc=example": "shop:viewer"}}
BUCKET = {"bucket.url": "https://s3.example.com/queue/prod", "bucket.secret": "s3"}
EXTERNAL = {"external.enabled": True, "external.host": "mq.example.com"}
EVERYTHING = {
    **MIRROR, **SSO, **BUCKET, **EXTERNAL, "zones": ["a", "b", "c"], "autoscaling.enabled": True, "sso.caSecret": "issuer",
    "bucket.webIdentity.roleArn": ROLE_ARN, "bucket.webIdentity.stsEndpoint": "https://sts.example.com", "bucket.passphraseSecret": "pass",
    "backup.enabled": True, "backup.passphraseSecret": "pass", "tls.secret": "clients", "console.tlsSecret": "browsers",
    "ingress.enabled": True, "ingress.host": "console.example.com", "networkPolicy.enabled": True,
    "networkPolicy.egress": [{"ports": [{"port": 443}]}], "networkPolicy.operators": [{"ipBlock": {"cidr": "192.0.2.0/24"}}],
    "commonLabels": {"team": "shop", "cost": 1234567}, "commonAnnotations": {"owner": "a: b"}, "podLabels": {"tier": True},
    "priorityClassName": "high", "compute.priorityClassName": "low", "image.pullSecrets": ["plain", {"name": "object"}],
    "storage.extraVolumes": [{"name": "more", "emptyDir": {}}], "storage.extraVolumeMounts": [{"name": "more", "mountPath": "/more"}]}


def attempt(values, name="mq", chart=CHART):
    return subprocess.run([HELM, "template", name, chart, *flags_of(values)], capture_output=True, text=True, check=False)


def render(values, **options):
    done = attempt(values, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def accepted(mq, values):
    """Returns the objects as the API server would store them, by KIND/NAME. A warning, as of the Pod Security Standard, fails."""
    listed = mq.kubectl("apply", "--dry-run=server", "--warnings-as-errors", "-f", "-", "-o", "json", stdin=mq.template(values))
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in json.loads(listed)["items"]}


@pytest.mark.parametrize("values", [{}, EVERYTHING], ids=["defaults", "everything"])
def test_lint(values):
    assert "0 chart(s) failed" in run(HELM, "lint", "--strict", CHART, *flags_of(values))


@pytest.mark.parametrize(("values", "reason"), [
    ({"meta.replicas": 2}, "meta.replicas"),
    ({"storage.replica": 4}, "replica"),
    ({"zones": ["a", "A"]}, "two zones"),
    ({"fullnameOverride": "1mq"}, "cannot name a Service"),
    ({"image.pullPolicy": "always"}, "pullPolicy"),
    ({"storage.volume.size": "100"}, "Give a unit"),
    ({"autoscaling.enabled": True, "autoscaling.maxReplicas": 1}, "at least compute.replicas"),
    ({**MIRROR, "mirror.apache.nameServers": ""}, "exactly one source"),
    ({**MIRROR, "mirror.tidemq.meta": "c:9701"}, "exactly one source"),
    ({**MIRROR, "mirror.secret": ""}, "mirror.secret"),
    ({**MIRROR, "mirror.flags": ["--until-caught-up"]}, "flags"),
    ({"bucket.secretKey": "x"}, "secretKey"),
    ({"bucket.secret": "/etc/keys"}, "bucket.secret"),
    ({**BUCKET, "bucket.secret": ""}, "needs bucket.secret or bucket.webIdentity"),
    ({**BUCKET, "bucket.url": "s3://queue"}, "bucket.url"),
    ({**BUCKET, "bucket.flags": ["--region=x"]}, "sets --region itself"),
    ({**BUCKET, "bucket.uploadWithin": "30s"}, "at least 1m"),
    ({"bucket.webIdentity.roleArn": ROLE_ARN}, "needs both"),
    ({"backup.enabled": True, "image.tag": "0.20.1"}, "newer images"),
    ({"ingress.enabled": True}, "needs ingress.host"),
    ({**SSO, "console.enabled": False}, "needs console.enabled"),
    ({**SSO, "sso.audience": ""}, "needs all of"),
    ({**SSO, "sso.roles": {"team": "*:owner"}}, "a group has one"),
    ({**SSO, "sso.roles": {"team": "admin"}}, "roles.team"),
    ({**SSO, "meta.settings.oidc-audience": "other"}, "sets this flag itself"),
    ({"meta.settings.oidc-audience": "other"}, "needs all of"),
    ({"external.enabled": True}, "needs external.host"),
    ({**EXTERNAL, "external.type": "NodePort"}, "needs external.nodePort"),
    ({"compute.maxReplicas": 8}, "set autoscaling.maxReplicas"),
    ({"meta.settings.max-storage": 6}, "set storage.maxReplicas"),
    ({"compute.remotingAdvertise": "mq:abc"}, "must be host:port"),
    ({"podLabels.role": "queue"}, "sets the label role"),
    ({"meta.extraVolumes": [{"name": "data"}]}, "uses the name data"),
    ({"compute.extraVolumeMounts": [{"name": "more", "mountPath": "/more"}]}, "is not in compute.extraVolumes"),
    ({"meta.settings.http": "0.0.0.0:80"}, "sets this flag itself"),
    ({"compute.settings.Linger_Max": "1m"}, "sets this flag itself"),
    ({"storage.settings.listen": "0.0.0.0:1"}, "0.0.0.0:9711"),
    ({"meta.settings.bootstrap": True}, "creates the cluster"),
    ({"compute.settings.insecure": True}, "only on loopback"),
    ({"storage.settings.allow-clear": True}, "no such setting"),
    ({"compute.settings.allow-clear": "yes"}, "true or false"),
    ({"compute.settings.log-level": "verbose"}, "one of: debug"),
    ({"compute.settings.poll-max": 20}, "a duration with a unit"),
    ({"compute.settings.poll-max": "4m61s"}, "from 1 to 300000 ms"),
    ({"storage.settings.queue-bytes": "2GiB"}, "from 16777216 to 1073741824"),
    ({"storage.replicas": 1, "meta.settings.default-replicas": 3}, "above storage.replicas"),
], ids=lambda value: value if isinstance(value, str) else list(value)[-1])
def test_refusal(values, reason):
    done = attempt(values)
    assert done.returncode != 0 and re.search(reason, done.stderr), done.stderr


def test_settings_reach_the_nodes_unchanged():
    settings = {"meta": {"public-names": "a.example.com", "oidc-name-claim": "a&b", "repair-after": 0, "node-start": "1.5m"},
                "storage": {"repair-rate": "auto", "queue-bytes": 100000000, "read-bytes": "0.5Gi", "index-bytes": "2 GB"},
                "compute": {"listen": "0.0.0.0:8081", "allow-clear": True, "timer-near": "1h30m"}}
    text = render({f"{role}.settings": values for role, values in settings.items()})
    for name, value in (item for values in settings.values() for item in values.items()):
        assert f'"--{name}={json.dumps(value).strip(chr(34))}"' in text, name
    assert "mq-console.default.svc," not in text
    assert "--of-the-future=1" in render({"image.tag": "9.0.0", "meta.settings.of-the-future": 1})


def test_defaults():
    text = render({})
    assert text == render({}), "a tool that compares renderings would always see a change"
    assert not re.search("kind: (Ingress|NetworkPolicy|CronJob|Job)|LoadBalancer|NodePort|bucket|helm.sh/hook", text)


def test_single_values():
    assert not re.search("runAsUser|runAsGroup|fsGroup:", render({"userId": "auto", "groupId": "auto"}))
    monitored = render({"podMonitor.enabled": True})
    assert "kind: PodMonitor" in monitored and 'scrape: "true"' not in monitored
    assert "--default-replicas=1" in render({"storage.replicas": 1})
    assert "--console-open=false" in render({"console.open": False})
    assert "mq-console" not in render({"meta.settings.https": "0.0.0.0:8443"})


def test_old_images_get_no_new_flags():
    assert not re.search("--(console-|password-secret|https|release|operator-secret|checksum)", render({"image.tag": "0.20.1"}))
    assert re.search(r"name: upgrade\s+image: \S+tidectl:(?!0\.12)", render({"image.tag": "0.12.0"}))


def test_as_a_dependency(folder):
    shutil.copytree(CHART, folder / "platform/charts/tidemq")
    (folder / "platform/Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": [
        {"name": "tidemq", "version": "*", "alias": alias, "condition": f"{alias}.enabled"} for alias in ("first", "second")]}))
    values = {"global.team": "shop", "first.fullnameOverride": "one", "second.fullnameOverride": "two", "first.meta.settings.silence": "2s"}
    options = {"name": "a-release-whose-name-is-too-long", "chart": folder / "platform"}
    assert set(re.findall(r'app.kubernetes.io/instance"?: ?"?(\w+)', render(values, **options))) == {"one", "two"}
    assert "two-meta" not in render({**values, "second.enabled": False}, **options)


def test_all_values_together(api_server):
    objects = accepted(Release(api_server), EVERYTHING)
    for name, item in objects.items():
        assert item["metadata"]["labels"]["cost"] == "1234567" and item["metadata"]["annotations"]["owner"] == "a: b", name
        spec = item.get("spec", {})
        if pod := spec.get("jobTemplate", item).get("spec", {}).get("template"):
            assert pod["metadata"]["labels"].items() >= {"team": "shop", "tier": "true"}.items(), name
            assert pod["spec"]["priorityClassName"] == ("low" if "compute" in name else "high"), name
            assert pod["spec"]["imagePullSecrets"] == [{"name": "plain"}, {"name": "object"}], name
            # The API server checks this only when a StatefulSet creates its pods.
            volumes = {volume["name"] for volume in pod["spec"]["volumes"]} | {"data"}
            containers = pod["spec"]["containers"] + pod["spec"].get("initContainers", [])
            assert {mount["name"] for container in containers for mount in container["volumeMounts"]} <= volumes, name
    assert [port["port"] for port in objects["Service/mq-console"]["spec"]["ports"]] == [9703]
    assert objects["Ingress/mq-console"]["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] == "mq-console"
    assert "data" not in objects["Secret/mq-console"]
    rules = [rule for name, item in objects.items() if name.startswith("NetworkPolicy") for rule in item["spec"]["ingress"]]
    assert {port["port"] for rule in rules if "from" not in rule for port in rule["ports"]} == {8081, 9703}
    raft = {"port": 9700, "protocol": "TCP"}
    assert [rule["from"] for rule in rules if raft in rule.get("ports", [])] == [EVERYTHING["networkPolicy.operators"]]


def test_other_volumes_need_a_new_statefulset(api_server):
    def upgrade(values):
        return api_server.attempt("helm", "upgrade", "--install", "mq", CHART, "--namespace", NAMESPACE, *flags_of(values))

    api_server.create_namespace(NAMESPACE)
    assert upgrade({}).returncode == 0
    other = {"meta.volume.storageClass": "fast", "meta.volume.size": "16Gi"}
    assert "storageClass cannot change while the StatefulSet mq-meta exists" in upgrade(other).stderr
    api_server.kubectl("delete", "statefulset", "mq-meta", "--cascade=orphan", "--namespace", NAMESPACE)
    done = upgrade(other)
    assert done.returncode == 0, done.stderr
    claim = api_server.api("GET", f"apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/mq-meta")["spec"]["volumeClaimTemplates"][0]["spec"]
    assert (claim["storageClassName"], claim["resources"]["requests"]["storage"]) == ("fast", "16Gi")


def test_reused_values_of_the_earlier_chart(api_server):
    """They lack all newer defaults, so each feature must work with only the values that turn it on."""
    archive = subprocess.check_output(["git", "archive", f"{EARLIER_COMMIT}:tools/deploy/helm"], cwd=CHART.parents[3])
    subprocess.run(["tar", "-x", "-C", api_server.data], input=archive, check=True)
    api_server.create_namespace(NAMESPACE)

    def upgrade(chart, values):
        api_server.helm("upgrade", "--install", "mq", chart, "--namespace", NAMESPACE, "--reuse-values", *flags_of(values))
        return api_server.kubectl("get", "all,ingresses,networkpolicies", "--namespace", NAMESPACE, "-o", "name").split()

    upgrade(api_server.data / "tidemq", {"meta.settings.log-level": "debug"})
    assert {"service/mq-console", "deployment.apps/mq-upgrade"} <= set(upgrade(CHART, {}))
    names = upgrade(CHART, {name: value for name, value in EVERYTHING.items() if name not in ("zones", "autoscaling.enabled")})
    assert {"service/mq-external", "cronjob.batch/mq-backup", "ingress.networking.k8s.io/mq-console"} <= set(names)
    assert "deployment.apps/mq-upgrade" in upgrade(CHART, {"image.pullPolicy": "Always"})


def test_helm_waits_for_the_pods(api_server):
    api_server.create_namespace(NAMESPACE)
    done = api_server.attempt("helm", "install", "mq", CHART, "--namespace", NAMESPACE, "--wait", "--timeout=10s")
    assert done.returncode != 0 and re.search("deadline|timed out|not ready", done.stderr), done.stdout + done.stderr


class Sts(BaseHTTPRequestHandler):
    """Answers with the bucket's key, and notes the subject and the audience of each token."""

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["content-length"])).decode())
        claims = json.loads(base64.urlsafe_b64decode(form["WebIdentityToken"][0].split(".")[1] + "=="))
        self.server.callers.add((claims["sub"], *claims["aud"], *form["RoleArn"]))
        expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))
        body = (f"<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>admin</AccessKeyId>"
                f"<SecretAccessKey>{self.server.secret}</SecretAccessKey><Expiration>{expiry}</Expiration></Credentials>"
                "</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>").encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def sts_server(secret):
    with ThreadingHTTPServer((ADDRESS, 0), Sts) as sts:
        sts.secret, sts.callers = secret, set()
        threading.Thread(target=sts.serve_forever, daemon=True).start()
        try:
            yield sts
        finally:
            sts.shutdown()


def set_certificate(mq, secret):
    """Puts a new certificate into the Secret, and returns its digest."""
    key = mq.kubernetes.data / "new.key"
    pem = run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", 30, "-subj", "/CN=mq", "-keyout", key)
    mq.set_secret(secret, {"tls.crt": pem, "tls.key": key.read_text()})
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).digest()


def certificate_at(host, port):
    with contextlib.suppress(OSError):
        return hashlib.sha256(ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((host, port), timeout=5))).digest()


def status_of(connection, password=None):
    login = {"Authorization": "Basic " + base64.b64encode(f"@operator:{password}".encode()).decode()} if password else {}
    with contextlib.closing(connection), contextlib.suppress(OSError):
        connection.request("GET", "/api/v1/instances", headers={"Host": "localhost", **login})
        return connection.getresponse().status


def console(mq):
    """Only a certificate of the cluster's CA with the Service's name is accepted."""
    host = f"mq-console.{NAMESPACE}.svc.cluster.local"
    authority = base64.b64decode(mq.kubectl("get", "secret", "mq-operator", "-o", r"jsonpath={.data.ca\.pem}")).decode()
    return http.client.HTTPSConnection(host, 9703, timeout=10, context=ssl.create_default_context(cadata=authority))


def password_of(mq):
    return base64.b64decode(mq.kubectl("get", "secret", "mq-console", "-o", "jsonpath={.data.password}")).decode()


def check_console(mq):
    password = password_of(mq)
    assert status_of(console(mq), password) == 200
    assert status_of(console(mq)) == status_of(console(mq), "x" * 48) == 401
    assert status_of(http.client.HTTPConnection(mq.pods()["mq-meta-0"]["status"]["podIP"], 9702, timeout=10)) == 403
    with server(mq.kubernetes.folder / "port-forward.log", "kubectl", "--namespace", NAMESPACE, "port-forward", "mq-meta-0", "9702",
                env=mq.kubernetes.environment):
        wait_until(lambda: status_of(http.client.HTTPConnection("127.0.0.1", 9702, timeout=10)) == 200, "port-forward does not work")


def check_revert(mq):
    """The revert comes when the first pod has the change. A revision of Helm would hide the case, so kubectl applies both."""
    def changed():
        return [name for name, pod in mq.pods("storage").items() if "--log-level=debug" in pod["spec"]["containers"][0]["args"]]

    password = password_of(mq)
    mq.kubectl("apply", "-f", "-", stdin=mq.template({"storage.settings.log-level": "debug"}))
    wait_until(changed, "the change is not rolled out", 180)
    mq.kubectl("apply", "-f", "-", stdin=mq.template({}))
    mq.wait_for_rollout()
    assert not changed() and len(mq.ready()) == 5
    assert password_of(mq) == password and status_of(console(mq), password) == 200


def run_job(mq, name, words=None):
    job = json.loads(mq.kubectl("create", "job", name, "--from=cronjob/mq-backup", "--dry-run=client", "-o", "json"))
    container = job["spec"]["template"]["spec"]["containers"][0]
    container["args"] = words or container["args"]
    mq.kubectl("create", "-f", "-", stdin=json.dumps(job))
    mq.kubectl("wait", "--for=condition=complete", f"job/{name}", "--timeout=120s")


def check_restores(mq, url, sent):
    passphrase = "--passphrase-file=/etc/tidemq/passphrase/passphrase"
    mq.wait_for("bucket status", lambda status: (status.get("restorePoint") or {}).get("withSecrets"))
    run_job(mq, "backup")
    mq.run("instance", "delete", "default", "--yes")
    assert "default" in mq.run("cluster", "restore", url, "--dry-run", passphrase, "--ca-file=/etc/tidemq/bucket/ca.pem",
                               "--credentials-file=/etc/tidemq/bucket/credentials")
    run_job(mq, "restore", ["cluster", "restore", "/backup/cluster", passphrase])
    assert sent in mq.run("message", "query", "demo", "--key", "order-1", "--instance", "default", "-o", "json")


@pytest.mark.alone
@pytest.mark.setup("deploy", "bucket")
@pytest.mark.timeout(1500)
def test_the_pods_do_what_the_values_say(mq):
    first = set_certificate(mq, "clients")
    mq.set_secret("passphrase", {"passphrase": "a passphrase for the test"})
    data = mq.kubernetes.data / "bucket"
    with Server(data) as bucket, Proxy(bucket.port, data, ADDRESS) as proxy, sts_server(bucket.secret) as sts:
        mq.set_secret("s3", {"ca.pem": proxy.ca_file.read_text()})
        mq.upgrade({
            "meta.replicas": 1, "compute.replicas": 1, "compute.minReadySeconds": 10, "tls.secret": "clients", **SSO,
            "external.enabled": True, "external.type": "NodePort", "external.host": ADDRESS, "external.nodePort": 30081,
            "bucket.url": f"{proxy.url}/values", "bucket.secret": "s3", "bucket.privateCa": True, "bucket.passphraseSecret": "passphrase",
            "bucket.webIdentity.roleArn": ROLE_ARN, "bucket.webIdentity.stsEndpoint": f"http://{ADDRESS}:{sts.server_port}/",
            "backup.enabled": True, "backup.passphraseSecret": "passphrase"}, "--wait", "--timeout=10m")
        mq.run("topic", "create", "demo")
        sent = mq.run("message", "send", "demo", "kept", "--key", "order-1", "--instance", "default").split()[0]
        assert mq.query("bucket", "status")["url"] == f"{proxy.url}/values"
        assert sts.callers == {(f"system:serviceaccount:{NAMESPACE}:mq-node", "sts.amazonaws.com", ROLE_ARN)}
        assert certificate_at(ADDRESS, 30081) == first
        second = set_certificate(mq, "clients")
        check_console(mq)
        check_revert(mq)
        wait_until(lambda: certificate_at(ADDRESS, 30081) == second, "the renewed certificate is not used", 150)
        assert [name for name, _, _ in mq.exits if "compute" in name or "meta" in name] == []
        assert "files.open_to_others" not in mq.kubernetes.logs("mq-compute-0", "compute")
        check_restores(mq, f"{proxy.url}/values", sent)
