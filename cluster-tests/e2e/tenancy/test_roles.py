"""Each role may call exactly its routes, every answer matches openapi.json, and a key is rotated without a failed call."""

import base64
import http.client
import itertools
import json
import ssl
import subprocess
from urllib.parse import quote, urlencode

import jsonschema
import pytest
from classic import wire
from harness.cluster import TIDECTL
from harness.wait import wait_until

pytestmark = pytest.mark.merge
PASSWORD = "a password that is long enough"
ADMINISTRATOR = {"administrator"}
OPERATORS = ADMINISTRATOR | {"password"}
CLUSTER = OPERATORS | {"cluster-viewer"}
MANAGERS = OPERATORS | {"owner", "admin"}
USERS = MANAGERS | {"plain"}
ALL = USERS | {"viewer", "cluster-viewer"}
ANYBODY = ALL | {"stranger"}
# Who may call each route on the instance `default`. A route that is missing here fails the test.
RULES = {
    "createInstance deleteInstance": ADMINISTRATOR,
    "updateInstance": ADMINISTRATOR | {"owner"},
    "computeCapacity audit events findings nodes bucket": CLUSTER,
    "deleteTopic purgeTopic deleteGroup": OPERATORS | {"owner"},
    "createTopic updateTopic createGroup updateGroup pauseGroup resumeGroup resetGroup": MANAGERS,
    "createUser updateUser deleteUser rotateUser grantRule revokeRule": MANAGERS,
    "listUsers showUser listRules instanceAudit": ALL - {"plain"},
    "sendMessage resendDeadLetters handleDeadLetters recallMessage resolveTransaction": USERS,
    "capacity usage bill listBills showInstance showEndpoints overview listMirrors listTopics showTopic listGroups showGroup": ALL,
    "searchTopic tailTopic listDeadLetters searchMessages showMessage messageStory messageBody listTransactions": ALL,
    "cluster health instances session login logout": ANYBODY,
}
ALLOWED = {name: roles for names, roles in RULES.items() for name in names.split()}


class Api:
    def __init__(self, cluster):
        self.cluster, self.tls = cluster, ssl.create_default_context(cafile=cluster.folder / "ca.pem")
        self.sources = itertools.cycle(range(2, 250))  # The node limits the requests of each address.
        self.document = self.send(None, "GET", "/openapi.json")[1]
        self.routes = {spec["operationId"]: (method.upper(), path, spec)
                       for path, item in self.document["paths"].items() for method, spec in item.items()}

    def send(self, login, method, path, body=None):
        """`login` is a bearer token, a name with its secret, or None for the port without a login."""
        headers, connection = {"X-TideMQ-Request": "1"}, http.client.HTTPConnection(self.cluster.nodes()["meta-1"]["http"], timeout=60)
        if login is not None:
            is_token = isinstance(login, str)
            headers["Authorization"] = f"Bearer {login}" if is_token else "Basic " + base64.b64encode(":".join(login).encode()).decode()
            connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.port_base + 9, context=self.tls, timeout=60,
                                                     source_address=(f"127.0.0.{next(self.sources)}", 0))
        connection.request(method, f"/api/v1{path}", body, headers)
        answer = connection.getresponse()
        text = answer.read()
        connection.close()
        return answer.status, json.loads(text) if "json" in answer.getheader("Content-Type") else text

    def call(self, login, name, /, **values):
        """Checks the request and the answer against openapi.json."""
        method, path, spec = self.routes[name]
        for key in [key for key in {"instance": None} | values if f"{{{key}}}" in path]:
            path = path.replace(f"{{{key}}}", quote(values.pop(key, "default"), safe=""))
        if "requestBody" in spec:
            self.validate(values, spec["requestBody"])
            status, answer = self.send(login, method, path, json.dumps(values))
        else:
            query = urlencode({key: value if isinstance(value, str) else json.dumps(value) for key, value in values.items()})
            status, answer = self.send(login, method, f"{path}?{query}".rstrip("?"))
        if not isinstance(answer, bytes):
            self.validate(answer, spec["responses"]["200"] if status == 200 else self.document["components"]["responses"]["refusal"])
        return status, answer

    def validate(self, value, described):
        schema = described["content"]["application/json"]["schema"] | {"components": self.document["components"]}
        jsonschema.Draft202012Validator(schema).validate(value)

    def key(self, name, role):
        return self.cluster.query("api-key", "create", name, "--role", role)["key"]


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"meta.https": f"127.0.0.1:{cluster.port_base + 9}"})
    return cluster


@pytest.fixture
def api(cluster):
    return Api(cluster)


def operator(cluster):
    """Gives the console a password, which the node reads when it starts."""
    (cluster.folder / "meta-1/tls/console.password").write_text(PASSWORD)
    cluster.run("dev", "kill", "meta-1")
    cluster.run("dev", "start", "meta-1")
    cluster.run("instance", "list")
    return "@operator", PASSWORD


def arguments(api, name, message):
    """Returns a valid request. A change is a dry run, so each role finds the same state."""
    method, path, spec = api.routes[name]
    values = {key: value for key, value in {"topic": "demo", "group": "billing", "user": "subject", "id": message}.items()
              if f"{{{key}}}" in path}
    if spec.get("x-destructive"):
        values["confirm"] = [*values.values(), "default"][0]
    if method != "GET" and "x-command" in spec:
        values["dryRun"] = True
    return values | {
        "createInstance": {"instance": "new", "replicas": 1}, "updateInstance": {"maxDelay": "1h30m"},
        "createTopic": {"topic": "new"}, "updateTopic": {"queues": 16}, "sendMessage": {"body": "text"}, "tailTopic": {"noWait": True},
        "createGroup": {"group": "new"}, "updateGroup": {"maxAttempts": 3}, "resetGroup": {"to": "earliest"},
        "resendDeadLetters": {"all": True}, "handleDeadLetters": {"all": True}, "searchMessages": {"key": "k"},
        "recallMessage": {"topic": "demo"}, "resolveTransaction": {"outcome": "commit"},
        "createUser": {"user": "new"}, "updateUser": {"admin": True}, "grantRule": {"topic": "other", "actions": "sub"},
        "revokeRule": {"topic": "demo"},
    }.get(name, {})


def test_every_route_with_every_role(cluster, api):
    cluster.run("instance", "create", "other", "--replicas", 1, "--shards", 1)
    cluster.add_user("subject")
    cluster.run("acl", "grant", "subject", "--topic", "demo", "--actions", "pub")
    message = cluster.query("message", "send", "demo", "order")["receipts"][0]["messageId"]
    cluster.run("message", "receive", "demo", "--group", "billing", "--count", 1)
    logins = {"administrator": api.key("ci", "administrator"), "cluster-viewer": api.key("wall", "viewer"),
              "password": operator(cluster), "owner": cluster.add_user("owner", "--role", "owner"),
              "viewer": cluster.add_user("viewer", "--role", "viewer"), "admin": cluster.add_user("admin", "--admin"),
              "plain": cluster.add_user("plain"), "stranger": cluster.add_user("stranger", "--role", "owner", "--instance", "other")}
    assert set(api.routes) == set(ALLOWED)
    wait_until(lambda: api.call(logins["administrator"], "bill")[0] == 200, "billing has not begun")
    before, wrong = cluster.query("audit", "list"), []
    for name, (role, login) in itertools.product(sorted(set(api.routes) - {"login", "logout"}), logins.items()):
        status, answer = api.call(login, name, **arguments(api, name, message))
        # The message is neither delayed nor a transaction, which only a caller with the right learns.
        done = {400, 404, 409} if name in {"recallMessage", "resolveTransaction"} else {200}
        refused = {403, 404} if role == "stranger" else {403}
        if status not in (done if role in ALLOWED[name] else refused):
            wrong.append((name, role, status, answer))
    assert wrong == []
    assert cluster.query("audit", "list") == before
    for name in ("createInstance", "updateInstance", "deleteInstance"):
        assert api.call(None, name, **arguments(api, name, message))[0] == 403


def test_an_instance_from_creation_to_deletion(cluster, api):
    key = api.key("ci", "administrator")
    status, made = api.call(key, "createInstance", instance="shop", replicas=1, mode="reserved", reserved=2000, ratio=0.8, maxStorage="5Gi")
    assert (status, made["reserved"], made["ratio"], made["maxStorageBytes"]) == (200, 2000, 0.8, 5 << 30)
    owner = ("team", "a given secret")
    assert api.call(key, "createUser", instance="shop", user="team", secretKey=owner[1], role="owner")[1]["secretKey"] is None
    shown = api.call(owner, "showEndpoints", instance="shop")[1]
    assert (shown["endpoints"], shown["ca"]) == ([cluster.address()], (cluster.folder / "ca.pem").read_text())
    assert api.call(owner, "createTopic", instance="shop", topic="orders")[0] == 200
    assert api.call(owner, "sendMessage", instance="shop", topic="orders", body="order")[0] == 200
    for setting in ({"reserved": 4000}, {"mode": "unlimited"}, {"maxStorage": "9Gi"}, {"maxTps": 0}, {"shards": 16}, {"openRoutes": True}):
        assert api.call(owner, "updateInstance", instance="shop", **setting)[0] == 403
    assert "warning" in api.call(owner, "updateInstance", instance="shop", retention="1h30m")[1]
    assert api.call(key, "updateInstance", instance="shop", reserved=4000)[1]["retentionMs"] == 5_400_000
    assert api.call(owner, "deleteTopic", instance="shop", topic="orders", dryRun=True)[1]["removes"] == 1
    assert api.call(key, "deleteInstance", instance="shop", confirm="shop", ifEmpty=True)[0] == 409
    assert api.call(key, "deleteInstance", instance="shop", confirm="shop")[0] == 200
    assert api.call(owner, "session")[0] == 401
    assert {"@key:ci", "team"} <= {entry["user"] for entry in cluster.query("audit", "list")}


def test_nobody_gains_an_owners_rights(cluster, api):
    owner = cluster.add_user("owner", "--role", "owner")
    for login in (cluster.add_user("admin", "--admin"), operator(cluster)):
        assert api.call(login, "createUser", user="new", role="owner")[0] == 403
        assert api.call(login, "updateUser", user="admin", role="owner")[0] == 403
        assert api.call(login, "rotateUser", user="owner", confirm="owner")[0] == 403
    assert api.call(owner, "updateUser", user="admin", role="owner", admin=False)[0] == 200
    shown = api.call(owner, "showUser", user="admin")[1]
    assert (shown["role"], shown["admin"]) == ("owner", False)


def test_a_setting_makes_the_password_an_administrator(new_cluster):
    cluster = new_cluster()
    cluster.start({"meta.https": f"127.0.0.1:{cluster.port_base + 9}", "meta.console-password-admin": "true"})
    login, api = operator(cluster), Api(cluster)
    assert [api.call(one, "createInstance", instance="new", replicas=1)[0] for one in (None, login)] == [403, 200]


def test_a_logout_and_a_revocation_end_access(cluster, api):
    key = api.key("ci", "viewer")
    user = cluster.add_user("plain")
    ended, other = (api.call(user, "login")[1]["token"] for _ in range(2))
    of_key = api.call(("@key", key), "login")[1]["token"]
    brief = cluster.query("api-key", "create", "brief", "--role", "viewer", "--expires", "1s")["key"]
    wait_until(lambda: api.call(brief, "session")[0] == 401, "an expired key still works")
    assert api.call(ended, "logout")[0] == 200
    assert [api.call(token, "session")[0] for token in (ended, other, key, of_key)] == [401, 200, 200, 200]
    cluster.run("api-key", "revoke", "ci", "--yes")
    assert [api.call(token, "session")[0] for token in (key, of_key)] == [401, 401]
    assert not [path for path in cluster.folder.rglob("*") if path.suffix in {".log", ".db"} and key.encode() in path.read_bytes()]


def test_a_key_is_rotated_under_load(cluster):
    name, old = cluster.add_user("shop")
    cluster.run("group", "create", "bench")

    def load(secret, seconds):
        return [subprocess.Popen([TIDECTL.with_name("tidebench"), "--mode", mode, "--endpoint", cluster.address(), "--access-key", name,
                                  "--secret-key", secret, "--topic", "demo", "--connections", "2", "--warmup", "0s", "--seconds", seconds,
                                  *(["--rate", "200"] if "send" in mode else [])], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
                for mode in ("send", "receive", "classic-send", "classic-pull")]

    def is_accepted(secret):
        with wire.Connection(cluster.address(), (name, secret)) as connection:
            return connection.call(wire.ROUTE, topic="demo")["code"] == 0

    loads = load(old, "6s")
    wait_until(lambda: cluster.query("topic", "list", "demo")[0]["messages"], "the load has not begun")
    new = cluster.query("user", "rotate", name, "--keep-old", "1h")["secretKey"]
    assert all(process.poll() is None for process in loads)
    results = [json.loads(process.communicate()[0].splitlines()[-1]) for process in loads + load(new, "2s")]
    assert [(result["failed"], result["messages"] > 0) for result in results] == [(0, True)] * 8
    wait_until(lambda: cluster.query("user", "show", name)["oldSecretLastUsed"], "the old secret's use is not shown")
    cluster.run("user", "update", name, "--drop-old")
    wait_until(lambda: not is_accepted(old), "the old secret still works")
    assert is_accepted(new)
