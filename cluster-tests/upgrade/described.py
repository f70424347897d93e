"""The items of the interface that a small cluster does not show: the API's routes, the JSON of every command and route, and all metrics.

They come from descriptions that other tests hold equal to the product. test_outputs.py checks the recordings, tools/api/tests/openapi the
API's description, and tools/gendocs the page of metrics. A description can be renewed, but the lists of `interface` cannot, so they
notice an item that a renewal has dropped.
"""
import json
import re
import subprocess
from pathlib import Path

MASKED_NUMBER = re.compile(r'"(?:\\.|[^"\\])*"|(#|\$\w+|<\w+>)')


def fields(value, path=""):
    """(path, type) of everything in a JSON value."""
    kinds = {dict: "object", list: "list", str: "text", bool: "bool", int: "number", float: "number"}
    yield path or ".", "null" if value is None else kinds[type(value)]
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from fields(inner, path + "." + name)
    for inner in value if isinstance(value, list) else []:
        yield from fields(inner, path + "[]")


def described_routes(build, source):
    """Yields each route of the OpenAPI description, with its parameters and the fields of its answer."""
    document = json.loads((source / "tools/console/openapi.json").read_text())
    generated = json.loads(subprocess.check_output([build / "tidectl", "dev", "console-api", "--openapi"]))

    def resolved(part):
        return document["components"][part["$ref"].split("/")[2]][part["$ref"].split("/")[3]] if "$ref" in part else part

    def members(schema, path=""):
        schema = resolved(schema)
        for one in schema.get("anyOf", []):
            yield from members(one, path)
        yield from members(schema["items"], path + "[]") if "items" in schema else ()
        for name, inner in schema.get("properties", {}).items():
            yield f"{path}.{name}"
            yield from members(inner, f"{path}.{name}")

    def members_of(message):
        return members(resolved(message).get("content", {}).get("application/json", {}).get("schema", {}))

    for path in document["paths"] | generated:
        for method, operation in (document["paths"].get(path, {}) | generated.get(path, {})).items():
            route = f"{method.upper()} {path}"
            names = [*(resolved(part)["name"] for part in operation.get("parameters", [])), *members_of(operation.get("requestBody", {}))]
            yield f"route {route}"
            yield from (f"parameter {route} {name}" for name in names)
            yield from (f"answer {name} any {route}" for name in members_of(operation["responses"].get("200", {})))


def subject_of(case, commands, routes):
    """Returns the command or the route that a recorded case calls."""
    if called := re.search(r"(?:^| )tidectl (.*)", case):
        return next((name for name in commands if f"{called[1]} ".startswith(f"{name} ")), None)
    if not (request := re.match(r"\w+ ([A-Z]+) ([^ ?]+)", case)):
        return None
    target = "/" + request[2].replace("~/", "instances/shop/")
    return next((f"{method} {path}" for method, path in routes
                 if method == request[1] and re.fullmatch(re.sub(r"{\w+}", "[^/]+", path), target)), None)


def recorded_fields(recording, commands, routes):
    for block in re.split(r"^\$ ", recording, flags=re.M)[1:]:
        case, outcome, *output = block.split("\n")
        if not re.match(r"exit [09]$|status 200", outcome) or not (subject := subject_of(case, commands, routes)):
            continue
        # `{}` marks a JSON document that was folded into a line. Any other output is JSON if it begins with a member's name.
        for text in (line.split(" ", 1)[1] for line in output if re.match(r'\{\} |\| \[?\{"', line)):
            value = json.loads(MASKED_NUMBER.sub(lambda part: "0" if part[1] else part[0], text.removesuffix("<no newline>")))
            # A member that is null today may get a value, so only its presence is recorded.
            yield from (f"answer {path} {seen} {subject}" for path, kind in fields(value) for seen in {kind, "any"} - {"null"})


def lines(build, source, commands):
    build, source = Path(build), Path(source)
    found = set(described_routes(build, source))
    routes = [line.split(" ")[1:] for line in sorted(found) if line.startswith("route ")]
    for recording in (source / "cluster-tests/upgrade/outputs.d").glob("*.txt"):
        found.update(recorded_fields(recording.read_text("utf-8"), sorted(commands, key=len, reverse=True), routes))
    page = (source / "docs/reference/metrics.md").read_text("utf-8")
    return found | {f"documented {name} {kind}" for name, kind in re.findall(r"^\| `(tidemq_\w+)[^`]*` \| (\w+) \|", page, re.M)}


def without_repeats(found):
    """`any` adds nothing to a line with a type."""
    typed = {re.sub(r"^(answer \S+) \S+", r"\1 any", line) for line in found if re.match(r"answer \S+ (?!any )", line)}
    return found - typed
