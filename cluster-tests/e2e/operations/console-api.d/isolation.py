"""Tries every route of openapi.json on data that the user must not reach, so a new route is tried without a change here.

A request that names such data must get the same answer as one that names something that does not exist. No answer may contain a
secret name that its request did not have, and no request may change anything.
"""

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from typing import Any

from api_site import OPERATOR, Route, Site
from check import check

# Every name, key and body that the rules hide has "hid" in it, and everything of the other tenant has "rival".
NODES = r"(meta|compute|storage)-\d"
EXPECTED = {HTTPStatus.OK, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND}  # any other status means that the probe tested nothing
NAMING = ["topic", "group", "user", "id", "key"]


def usual_values(route: Route, own: dict[str, str]) -> dict[str, Any]:
    """Returns what a valid request for the user's own data has."""
    values: dict[str, Any] = {"to": "earliest", "outcome": "commit", "actions": "pub", "body": "x", "noWait": True}
    values |= {name: own[name] for name in NAMING if f"{{{name}}}" in route.path}
    name = route.spec["operationId"]
    if name in {"createTopic", "recallMessage", "grantRule", "revokeRule"}:
        values["topic"] = own["topic"]
    values |= {
        "createInstance": {"instance": "new"},
        "createGroup": {"group": own["group"]},
        "createUser": {"user": own["user"]},
        "searchMessages": {"key": own["key"]},
        "resendDeadLetters": {"id": own["id"]},
        "updateTopic": {"queues": 64},
        "updateGroup": {"maxAttempts": 9},
        "updateUser": {"admin": True},
    }.get(name, {})
    return {key: value for key, value in values.items() if key in route.names}


def ask(site: Site, user: str, route: Route, values: dict[str, Any]) -> tuple[int, str]:
    subject = re.findall(r"{(\w+)}", route.path)[-1:]
    if "confirm" in route.names:
        values = values | {"confirm": values.get(subject[0], "default")}
    answer = site.call(user, route.spec["operationId"], None, **values)
    return answer.status, answer.body.decode(errors="replace")


def absent(name: str) -> str:
    """Returns a name or an id of the same form that does not exist."""
    return name[:-4] + "FFFF"


def probes(route: Route, own: dict[str, str], secrets: dict[str, list[str]]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yields valid requests in which one value is secret, with the name of that value."""
    for name in NAMING:
        if name in route.names and not (name == "key" and route.method != "GET"):
            for secret in secrets.get(name, []):
                # No rule and no new topic can have such a name.
                if not (secret.startswith("%") and route.spec.get("x-command", "").startswith(("acl", "topic create"))):
                    yield usual_values(route, own) | {name: secret}, name
            if name == "id" and "topic" in route.names:  # the right topic must not help
                for secret, topic in zip(secrets["id"], secrets["topic of id"], strict=True):
                    yield usual_values(route, own) | {"topic": topic, "id": secret}, name


def changes(site: Site) -> list[Any]:
    return [entry for entry in site.call(OPERATOR, "audit", limit=10000).json if entry["outcome"] == "OK"]


def check_names(site: Site, user: str, own: dict[str, str], secrets: dict[str, list[str]], marker: str) -> None:
    def compare(route: Route, values: dict[str, Any], name: str) -> object:
        # In its own instance, a user may create a thing with a name that another tenant has too.
        if marker == "rival" and re.search("create|grant|revoke", route.spec["operationId"]):
            values["dryRun"] = True
        status, text = ask(site, user, route, values)
        other = ask(site, user, route, values | {name: absent(values[name])})
        echoed = values[name].removeprefix("%DLQ%")
        is_same = (status, text.replace(echoed, absent(echoed))) == other
        return None if is_same and status in EXPECTED else (route.spec["operationId"], values, status, text[:200], other[1][:200])

    before = changes(site)
    cases = [(route, values, name) for route in site.routes.values() for values, name in probes(route, own, secrets)]
    with ThreadPoolExecutor(4) as pool:  # a login may have four tails at once
        faults = [fault for fault in pool.map(lambda case: compare(*case), cases) if fault]
    count = len(cases)
    check(count > len(site.routes) and not faults, f"for {user}, {marker} data looks absent in {count} requests", faults[:3])
    check(changes(site) == before, f"and {user} has changed nothing with them")


def check_answers(site: Site, user: str, own: dict[str, str], marker: str) -> None:
    """Asks every route about the user's own data, which is entangled with the secret data."""
    faults, served = [], 0
    for route in site.routes.values():
        values = usual_values(route, own) | ({} if route.method == "GET" else {"dryRun": True})
        status, text = ask(site, user, route, values)
        served += status == HTTPStatus.OK
        if route.path == "/cluster":  # it tells every user which voter answers, and which one leads
            text = re.sub('"(answeredBy|leader)": ?"[^"]*"', "", text)
        if re.search(f"{marker}|{NODES}", text) or (route.spec.get("x-right") == "operator" and status != HTTPStatus.FORBIDDEN):
            faults.append((route.spec["operationId"], status, text[:400]))
    check(served > len(site.routes) / 3 and not faults, f"no answer to {user} names a node or {marker} data", (served, faults[:3]))


def check_instance(site: Site, user: str, theirs: dict[str, str]) -> None:
    before, faults = changes(site), []
    for route in site.routes.values():
        if "{instance}" in route.path:
            status, text = ask(site, user, route, usual_values(route, theirs) | {"instance": "rival"})
            other = ask(site, user, route, usual_values(route, theirs) | {"instance": "nobody"})
            if status != HTTPStatus.NOT_FOUND or text.replace("rival", "nobody") != other[1]:
                faults.append((route.spec["operationId"], status, text[:200]))
    check(not faults and changes(site) == before, f"for {user}, every route of another instance is 404", faults[:3])
