"""Tries every route of openapi.json in ways that must be refused, so a new route is tried without a change here.

A request that names data which the user must not reach gets the same answer as one that names something that does not exist.
No answer may contain a secret name that its request did not have, and no request may change anything.
"""
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from console_site import BOSS, DENIED, NARROW, OPERATOR, SMALL, site_fixture  # noqa: F401

NODES = r"(meta|compute|storage)-\d"
EXPECTED = {200, 403, 404}  # Any other status means that the probe tested nothing.
NAMING = ["topic", "group", "user", "id", "key"]


def usual_values(route, own):
    """Returns what a valid request for the user's own data has."""
    values = {"to": "earliest", "outcome": "commit", "actions": "pub", "body": "x", "noWait": True}
    values |= {name: own[name] for name in NAMING if f"{{{name}}}" in route.path}
    name = route.spec["operationId"]
    if name in {"createTopic", "recallMessage", "grantRule", "revokeRule"}:
        values["topic"] = own["topic"]
    values |= {"createInstance": {"instance": "new"}, "createGroup": {"group": own["group"]}, "createUser": {"user": own["user"]},
               "searchMessages": {"key": own["key"]}, "resendDeadLetters": {"id": own["id"]}, "updateTopic": {"queues": 64},
               "updateGroup": {"maxAttempts": 9}, "updateUser": {"admin": True}}.get(name, {})
    return {key: value for key, value in values.items() if key in route.names}


def ask(site, user, route, values):
    subject = re.findall(r"{(\w+)}", route.path)[-1:]
    if "confirm" in route.names:
        values = values | {"confirm": values.get(subject[0], "default")}
    answer = site.call(user, route.spec["operationId"], None, **values)
    return answer.status, answer.body.decode(errors="replace")


def absent(name):
    """Returns a name or an id of the same form that does not exist."""
    return name[:-4] + "FFFF"


def probes(route, own, secrets):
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


def changes(site):
    return [entry for entry in site.call(OPERATOR, "audit", limit=10000).json if entry["outcome"] == "OK"]


def assert_names_look_absent(site, user, secrets):
    def fault(route, values, name):
        # In its own instance, a user may create a thing with a name that another tenant has too.
        if secrets is site.rival and re.search("create|grant|revoke", route.spec["operationId"]):
            values["dryRun"] = True
        status, text = ask(site, user, route, values)
        other = ask(site, user, route, values | {name: absent(values[name])})
        echoed = values[name].removeprefix("%DLQ%")
        is_same = (status, text.replace(echoed, absent(echoed))) == other
        return None if is_same and status in EXPECTED else (route.spec["operationId"], values, status, text[:200], other[1][:200])

    before = changes(site)
    cases = [(route, values, name) for route in site.routes.values() for values, name in probes(route, site.own, secrets)]
    assert len(cases) > len(site.routes)
    with ThreadPoolExecutor(4) as pool:  # A login may have four tails at once.
        assert not list(filter(None, pool.map(lambda case: fault(*case), cases)))
    assert changes(site) == before


def assert_answers_lack(site, user, pattern):
    """Asks every route about the user's own data, which is entangled with the secret data. No answer may name a node either."""
    served = 0
    for name, route in site.routes.items():
        status, text = ask(site, user, route, usual_values(route, site.own) | ({} if route.method == "GET" else {"dryRun": True}))
        served += status == 200
        if route.path == "/cluster":  # It tells every user which voter answers, and which one leads.
            text = re.sub('"(answeredBy|leader)": ?"[^"]*"', "", text)
        assert not re.search(f"{pattern}|{NODES}", text), name
        assert status == 403 or route.spec.get("x-right") != "operator", name
    assert served > len(site.routes) / 3


@pytest.fixture
def mirrored(site):
    site.add_mirrors()
    site.cluster.run("mirror", "switch", "--all", "--source-gone")


def test_other_instance(site):
    before, theirs = changes(site), {name: values[0] for name, values in site.rival.items()}
    for name, route in site.routes.items():
        if "{instance}" in route.path:
            status, text = ask(site, BOSS, route, usual_values(route, theirs) | {"instance": "rival"})
            _, other = ask(site, BOSS, route, usual_values(route, theirs) | {"instance": "nobody"})
            assert (status, text.replace("rival", "nobody")) == (404, other), name
    assert changes(site) == before


def test_other_tenant(site, mirrored):
    assert_answers_lack(site, BOSS, "rival")
    assert_names_look_absent(site, BOSS, site.rival)


@pytest.mark.parametrize("user", [NARROW, DENIED])
def test_hidden_by_rules(site, mirrored, user):
    for group in "opengroup", "hidgroup":
        site.wait_for_dead_letters(group)
    assert_names_look_absent(site, user, site.hidden)
    assert_answers_lack(site, user, "rival|hid")


def test_former_tenant(site):
    """A new instance does not inherit the audit of its name."""
    site.cluster.run("instance", "delete", "rival", "--yes")
    site.cluster.run("instance", "create", "rival", *SMALL)
    site.add_user("heir", admin=True, instance="rival")
    assert {entry["object"] for entry in site.do("heir", "instanceAudit", instance="rival")} == {"rival", "heir"}


def assert_changes_refused(site, status, login, headers, is_confirmed=True):
    before, statuses = site.newest_entry(), {}
    for name, route in site.routes.items():
        values = usual_values(route, site.own)
        if is_confirmed and "confirm" in route.names:
            values["confirm"] = values.get(route.path.rsplit("{")[-1].split("}")[0], "default")
        needs_name = route.spec.get("x-destructive") and route.spec["x-right"] != "administrator"
        if route.method != "GET" and name not in ("login", "logout") and (is_confirmed or needs_name):
            statuses[name] = site.call(login, name, headers, **values).status
    assert set(statuses.values()) == {status}, statuses
    assert site.newest_entry() == before


def test_confirmation(site):
    """A destructive change needs its name, and so do resending and marking all dead letters."""
    assert_changes_refused(site, 400, OPERATOR, {}, is_confirmed=False)
    for name in "resendDeadLetters", "handleDeadLetters":
        site.refused(400, OPERATOR, name, group="opengroup", all=True, confirm="other")


def test_forged_changes(site):
    """A change needs a login, the header that forms cannot send, and the console's own origin."""
    for headers in {"X-TideMQ-Request": ""}, {"Origin": "https://elsewhere.example"}, {"Sec-Fetch-Site": "cross-site"}:
        assert_changes_refused(site, 403, OPERATOR, headers)
    assert_changes_refused(site, 403, None, {})


def test_bad_requests(site):
    site.refused(400, OPERATOR, "createUser", user="a", secretFile="secret")  # No flag that names a file passes.
    assert site.send(OPERATOR, "PUT", "/instances/default/topics").status == 405
    assert site.send(OPERATOR, "GET", "/instances/default/nothing").status == 404


def test_read_only(site):
    site.restart("--console-read-only")
    assert_changes_refused(site, 403, OPERATOR, {})
    assert site.call(OPERATOR, "login").status == 200
