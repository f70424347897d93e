"""A cluster whose voter serves the console at --https, and a client that knows its openapi.json."""
import base64
import contextlib
import http.client
import json
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

import pytest
from harness.cluster import Cluster
from harness.processes import Process
from harness.wait import wait_until

OPERATOR, BOSS, NARROW, DENIED = "@operator", "boss", "narrow", "denied"
SMALL = ("--shards", 1, "--replicas", 1)
KINDS = {"null": (type(None),), "boolean": (bool,), "integer": (int,), "number": (int, float), "string": (str,), "array": (list,),
         "object": (dict,)}


@dataclass
class Answer:
    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)


@dataclass
class Route:
    method: str
    path: str
    spec: dict[str, Any]

    @property
    def names(self) -> list[str]:
        """Returns the names of all its parameters, also those in the path and in the body."""
        body = self.spec.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
        listed = [one.get("name", one.get("$ref", "").split("/")[-1]) for one in self.spec.get("parameters", [])]
        return listed + list(body.get("properties", {}))


def ids(rows: list[Any]) -> list[str]:
    return [row["messageId"] for row in rows]


class Site:
    """Every name, key and body that the rules hide from NARROW and DENIED has "hid" in it, and all of the other tenant has "rival"."""

    def __init__(self, cluster: Cluster, spawn: Callable[..., Process]) -> None:
        self.cluster, self.spawn, self.port, self.voter = cluster, spawn, cluster.port_base + 8, None
        self.secrets = {OPERATOR: "a password that is long enough"}
        self.tls = ssl.create_default_context(cafile=cluster.folder / "ca.pem")
        words = Path(f"/proc/{cluster.pid('meta-1')}/cmdline").read_text().split("\0")[1:-1]
        self.words = [word for word in words if not word.startswith("--console-open-changes")]
        self.document = self.send(None, "GET", "/openapi.json").json
        self.routes = {spec["operationId"]: Route(method.upper(), path, spec)
                       for path, item in self.document["paths"].items() for method, spec in item.items()}
        cluster.kill_node("meta-1")
        (cluster.folder / "meta-1/tls/console.password").write_text(self.secrets[OPERATOR])
        self.restart()
        cluster.run("instance", "create", "rival", *SMALL)
        self.opened, self.hidden = self.fill("open", "default"), self.fill("hid", "default")
        self.rival = self.fill("rival", "rival") | {"user": ["rivaladmin"]}
        self.own = {name: values[0] for name, values in self.opened.items()} | {"user": DENIED}
        # Both groups read both topics and acknowledge nothing, so each gets an open and a hidden dead letter.
        for group in "opengroup", "hidgroup":
            for topic in "opentopic", "hidtopic":
                cluster.run("group", "reset", group, "--topic", topic, "--to", "earliest")
                cluster.run("message", "receive", topic, "--group", group, "--invisible", "10s")
        self.add_user("rivaladmin", admin=True, instance="rival")
        self.add_user(BOSS, admin=True)
        self.add_user(NARROW)
        self.add_user(DENIED, admin=True)
        self.do(OPERATOR, "grantRule", user=NARROW, topic="open*", group="open*", actions="all")
        self.do(OPERATOR, "grantRule", user=DENIED, topic="hid*", group="hid*", actions="all", deny=True)

    def restart(self, *flags: str) -> None:
        """Starts the voter by hand, because `dev up` would let it take changes without a login."""
        def is_serving() -> bool:
            with contextlib.suppress(OSError):
                return self.call(OPERATOR, "nodes").status == 200
            return False

        if self.voter:
            self.voter.kill()
        self.voter = self.spawn("voter", self.cluster.programs / "tidemq-meta", *self.words, "--https", f"127.0.0.1:{self.port}", *flags)
        wait_until(is_serving, self.voter.output)

    def send(self, user: str | None, method: str, path: str, body: str | None = None, **headers: str) -> Answer:
        """The tests ask faster than one address may, so they wait when the node tells them to."""
        def admitted() -> Answer | None:
            answer = self.send_once(user, method, path, body, **headers)
            return None if answer.status == 429 and b"from this address" in answer.body else answer

        return wait_until(admitted, "the node keeps refusing requests from this address")

    def send_once(self, user: str | None, method: str, path: str, body: str | None = None, **headers: str) -> Answer:
        """Without a user, the request goes to the port that needs no login."""
        connection = http.client.HTTPConnection(self.cluster.address("meta-1", "http"), timeout=40)
        if user is not None:
            # Each login has an address of its own, as real users do, because the node limits the requests of an address.
            source = (f"127.0.0.{2 + list(self.secrets).index(user)}", 0)
            connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, timeout=40, source_address=source)
            headers.setdefault("Authorization", "Basic " + base64.b64encode(f"{user}:{self.secrets[user]}".encode()).decode())
        headers = {"X-TideMQ-Request": "1"} | {name.replace("_", "-"): text for name, text in headers.items()}
        try:
            connection.request(method, f"/api/v1{path}", body, {name: text for name, text in headers.items() if text})
            response = connection.getresponse()
            return Answer(response.status, {name.lower(): text for name, text in response.getheaders()}, response.read())
        finally:
            connection.close()

    def call(self, login: str | None, name: str, headers: dict[str, str] | None = None, /, **values: Any) -> Answer:
        """Calls the route with this operationId. Values go into its path, and the rest into its query or body."""
        route = self.routes[name]
        path = route.path if name == "createInstance" else route.path.replace("{instance}", values.pop("instance", "default"))
        for key in [key for key in values if f"{{{key}}}" in path]:
            path = path.replace(f"{{{key}}}", quote(values.pop(key), safe=""))
        if route.method in {"POST", "PATCH"}:
            return self.send(login, route.method, path, json.dumps(values), **(headers or {}))
        query = urlencode({key: value if isinstance(value, str) else json.dumps(value) for key, value in values.items()})
        return self.send(login, route.method, f"{path}?{query}".rstrip("?"), **(headers or {}))

    def newest_entry(self) -> Any:
        return self.call(OPERATOR, "audit", limit=1).json[0]

    def do(self, login: str, name: str, /, **values: Any) -> Any:
        """Calls a route that has to work. Its answer must fit the schema, and a change must be in the audit with its user."""
        route = self.routes[name]
        is_change = route.method != "GET" and name != "login" and not values.get("dryRun")
        before = self.newest_entry() if is_change else None
        answer = self.call(login, name, None, **values)
        assert answer.status == 200, f"{name} {str(values)[:200]}: {answer.status} {answer.body[:300]!r}"
        if is_change:
            wait_until(lambda: (entry := self.newest_entry()) != before and entry["user"].split(":")[0] == login, f"{name} is not audited")
        if not answer.headers["content-type"].startswith("application/json"):
            return answer
        if not values.get("dryRun"):
            faults = self.faults(answer.json, route.spec["responses"]["200"]["content"]["application/json"]["schema"], name)
            assert not faults, faults[:9]
        return answer.json

    def refused(self, status: int, login: str, name: str, /, **values: Any) -> None:
        answer = self.call(login, name, None, **values)
        assert answer.status == status and answer.json["error"], f"{name} gives {answer.status}, not {status}: {answer.body[:300]!r}"

    def add_user(self, name: str, **values: Any) -> None:
        self.secrets[name] = self.do(OPERATOR, "createUser", user=name, **values)["secretKey"]

    def fill(self, prefix: str, instance: str) -> dict[str, list[str]]:
        """Makes topics, a group and messages of every kind. Returns their names by the parameter that takes them."""
        topics, ids = [f"{prefix}topic", f"{prefix}delay", f"{prefix}deals"], []
        self.cluster.run("group", "create", f"{prefix}group", "--max-attempts", 1, "--instance", instance)
        kinds = {"normal": {}, "delay": {"delay": "1h"}, "transaction": {"leaveOpen": True}}
        for topic, (kind, more) in zip(topics, kinds.items(), strict=True):
            self.cluster.run("topic", "create", topic, "--type", kind, "--queues", 1, "--instance", instance)
            sent = self.call(OPERATOR, "sendMessage", instance=instance, topic=topic, body=f"{prefix}key", key=[f"{prefix}key", "shared"],
                             **more)
            ids.append(sent.json["receipts"][0]["messageId"])
        return {"topic": [topics[0], f"%DLQ%{prefix}group"], "group": [f"{prefix}group"], "key": [f"{prefix}key"], "id": ids,
                "topic of id": topics}

    def wait_for_dead_letters(self, group: str) -> None:
        def have_died() -> bool:
            for topic in "opentopic", "hidtopic":  # A shard moves a message to the dead letters when its group asks for the next one.
                self.cluster.attempt("message", "receive", topic, "--group", group, "--wait", "100ms")
            return len(self.call(OPERATOR, "listDeadLetters", group=group).json["messages"]) == 2

        wait_until(have_died, f"{group} lacks a dead letter")

    def add_mirrors(self) -> None:
        """Copies one visible and one hidden topic from another instance."""
        cluster = self.cluster
        cluster.run("instance", "create", "origin", *SMALL)
        for topic in "opencopy", "hidcopy":
            cluster.run("topic", "create", topic, "--queues", 1, "--instance", "origin")
            cluster.run("message", "send", topic, "copied", "--instance", "origin")
        cluster.run("mirror", "run", "--from-meta", cluster.address("meta-1", "rpc"), "--from-keys", cluster.folder / "operator",
                    "--from-instance", "origin", "--until-caught-up")

    def pages(self, login: str, name: str, rows: str, **values: Any) -> list[list[Any]]:
        """Reads a list from its newest entry."""
        answers = [self.call(login, name, None, **values, newest=True).json]
        while answers[-1]["more"]:
            assert len(answers) < 100, "the pages do not end"
            answers.append(self.call(login, name, None, **values, before=answers[-1]["older"]).json)
        return [answer[rows] for answer in answers]

    def faults(self, value: Any, schema: dict[str, Any], where: str) -> list[str]:
        """Returns the places in which a value differs from its schema."""
        if "$ref" in schema:
            schema = self.document["components"]["schemas"][schema["$ref"].split("/")[-1]]
        if "anyOf" in schema:
            return min((self.faults(value, one, where) for one in schema["anyOf"]), key=len)
        if "enum" in schema:
            return [] if value in schema["enum"] else [where]
        kinds = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        if not any(type(value) in KINDS[kind] for kind in kinds):
            return [f"{where} is {value!r}"]
        if isinstance(value, list):
            return [fault for item in value for fault in self.faults(item, schema["items"], where)]
        if not isinstance(value, dict):
            return []
        found = [f"{where} lacks {key}" for key in schema.get("required", []) if key not in value]
        for key, inner in schema.get("properties", {}).items():
            found += self.faults(value[key], inner, f"{where}.{key}") if key in value else []
        return found


@pytest.fixture(name="site")
def site_fixture(new_cluster: Callable[[], Cluster], spawn: Callable[..., Process]) -> Site:
    cluster = new_cluster()
    cluster.start({}, "--meta", 1)
    return Site(cluster, spawn)
