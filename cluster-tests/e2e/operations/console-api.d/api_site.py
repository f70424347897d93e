"""A dev cluster whose voter serves the console at --https, and a client that knows its openapi.json."""

import base64
import http.client
import json
import signal
import ssl
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

OPERATOR = "@operator"
KINDS: dict[str, tuple[type, ...]] = {
    "null": (type(None),),
    "boolean": (bool,),
    "integer": (int,),
    "number": (int, float),
    "string": (str,),
    "array": (list,),
    "object": (dict,),
}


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


def soon(test: Callable[[], Any], seconds: int = 40) -> Any:
    """Returns the first true result of `test`, or its last one."""
    until = time.monotonic() + seconds
    while not (result := test()) and time.monotonic() < until:
        time.sleep(0.2)
    return result


class Site:
    def __init__(self, programs: Path, directory: Path, port: int) -> None:
        self.programs, self.directory, self.port = programs, directory, port
        self.secrets = {OPERATOR: "a password that is long enough"}
        self.tls = ssl.create_default_context(cafile=directory / "ca.pem")
        self.voter: subprocess.Popen[bytes] | None = None
        node = next(one for one in json.loads((directory / "cluster.json").read_text())["nodes"] if one["name"] == "meta-1")
        self.clear, self.rpc = node["http"], node["rpc"]
        words = Path(f"/proc/{node['pid']}/cmdline").read_text().split("\0")[1:-1]
        self.words = [word for word in words if not word.startswith("--console-open-changes")]
        self.document = self.send(None, "GET", "/openapi.json").json
        self.routes = {
            spec["operationId"]: Route(method.upper(), path, spec)
            for path, item in self.document["paths"].items()
            for method, spec in item.items()
        }

    def output(self, *words: str, is_checked: bool = True) -> bytes:
        command = [str(self.programs / "tidectl"), "--dir", str(self.directory), "-o", "json", *words]
        notes = None if is_checked else subprocess.DEVNULL
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=notes, check=is_checked).stdout

    def tidectl(self, *words: str) -> Any:
        return json.loads(self.output(*words))

    def stop(self) -> None:
        if self.voter is not None:
            self.voter.send_signal(signal.SIGKILL)
            self.voter.wait()

    def restart(self, *more: str) -> None:
        """Starts the voter by hand, because `dev up` gives it no --https."""
        if self.voter is None:
            self.tidectl("dev", "kill", "meta-1")
        self.stop()
        (self.directory / "meta-1/tls/console.password").write_text(self.secrets[OPERATOR])
        with (self.directory / "console.log").open("a") as log:
            command = [str(self.programs / "tidemq-meta"), *self.words, "--https", f"127.0.0.1:{self.port}", *more]
            self.voter = subprocess.Popen(command, stdout=log, stderr=log)
        if not soon(self.is_serving):
            raise RuntimeError("the voter did not start")

    def is_serving(self) -> bool:
        try:
            return self.call(OPERATOR, "nodes").status == http.client.OK
        except OSError:
            return False

    def send(self, user: str | None, method: str, path: str, body: str | None = None, **headers: str) -> Answer:
        """The tests ask faster than one address may, so they wait when the node tells them to."""
        for _ in range(120):
            answer = self.send_once(user, method, path, body, **headers)
            if answer.status != http.client.TOO_MANY_REQUESTS or b"from this address" not in answer.body:
                break
            time.sleep(0.5)
        return answer

    def send_once(self, user: str | None, method: str, path: str, body: str | None = None, **headers: str) -> Answer:
        """Without a user, the request goes to the port that needs no login."""
        connection = http.client.HTTPConnection(self.clear, timeout=40)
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
